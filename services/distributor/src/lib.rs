//! The distributor accepts OTLP over gRPC and HTTP, checks and limits them, divides them by
//! trace among the shards, and acknowledges what is durable.
//!
//! - [`DistributorConfig::build`] makes a [`Distributor`]; its router serves OTLP, its
//!   [`DistributorHandle`] takes spans from inside the process.
//! - [`WriteRouter`] tells where shards are.
//!
//! Rules:
//! - A success means that every span except those in `partial_success` is durable in its shard. An
//!   invalid span is rejected alone. If any shard fails, the whole request gets an error that
//!   clients retry. Storing a span twice does no harm, because readers keep one per identity.
//! - All spans of a trace in a request go to the same shard: its home, or a fallback while the home
//!   cannot be written to.
//! - Concurrent requests of a tenant share batches, but each has its own outcome.
//! - Where that is cheaper, batches go through the bucket, and shards get references to them.
//! - Bodies, decompressed bytes, nesting, spans, requests and bytes in progress are limited. A
//!   request that does not fit now is refused at once with a retry hint, never queued.
//! - Log records take the same path, with memory and rate limits of their own.
//! - Requests are not traced: Clew's own spans would multiply here.

mod admission;
mod append;
mod attributes;
mod body;
mod combine;
mod compression;
mod config;
mod content_encoding;
mod context;
mod deliver;
mod distributor;
mod error;
mod failure_rules;
mod filtered_logs;
mod grpc;
mod http;
mod jaeger;
mod logs;
mod metrics;
mod misdirected;
mod pack;
mod payloads;
mod pending;
mod plan;
mod push;
mod rate;
mod rate_unit;
mod receive;
mod redaction;
mod refusals;
mod request_sizes;
mod response;
mod ring_cache;
mod router;
mod tenant;
mod tenant_types;
mod translator;
mod uploads;
mod zipkin;

pub use config::{
    DistributorBuildError, DistributorConfig, LogsConfig, PayloadMode, RedactionConfig,
};
pub use distributor::{Distributor, DistributorDeps, DistributorHandle};
pub use push::PushOutcome;
pub use rate::TenantRates;
pub use router::{LeaderNode, ShardLayout, WriteRouter};
