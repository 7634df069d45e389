//! The role that answers queries: the servers of the public APIs. `clew_coordinator` runs the
//! queries, and `clew_ruler` the periodic tasks.
//!
//! - [`QuerierConfig::build`] creates a [`Querier`], and [`Querier::router`] has its routes.
//! - `tempo`, `prometheus`, `jaeger`, `diagnose` and `admin` each parse the requests of one API, and
//!   encode its responses. `http` has what they share, and `trace_reader` what Jaeger's and Zipkin's
//!   APIs read.
//! - A response is either complete or says what is missing: in the header `X-Clew-Partial` and, if
//!   the format has room for it, as `status: PARTIAL` with a message. If nothing can be read, the
//!   status is 503.
//!
//! Without `start` and `end`, a search covers all data, newest first, while Tempo only searches the
//! last minutes. Spans with a time in the future are found as well.

mod admin;
mod alert_rules;
mod changes;
mod comparison;
mod config;
mod diagnose;
mod documents;
mod errors;
mod export;
mod http;
mod incidents;
mod jaeger;
mod limits;
mod llm_usage;
mod markers;
mod mcp;
mod metrics;
mod mutes;
mod operation_tree;
mod owners;
mod prometheus;
mod querier;
mod receivers;
mod routes;
mod scope;
mod search_syntax;
mod services;
mod state;
mod tail_sampler;
mod tempo;
mod trace_reader;
mod ui;
mod usage;
mod zipkin;

pub use clew_analysis::usage::RetentionPolicy;
pub use clew_coordinator::{LeaderConnection, LeafService, PeerQuerier, QueryConfig, ReadRouter};
pub use clew_ruler::http_client::{HttpClient, HttpResponse};
pub use clew_ruler::{RemoteWriteConfig, SloConfig};
pub use config::{CompactorSettings, DiskCacheConfig, QuerierBuildError, QuerierConfig};
pub use jaeger::{JaegerUi, JaegerUiError};
pub use mcp::origin::api_base_url;
pub use querier::{Querier, QuerierDeps};
pub use routes::route_access;
pub use state::VersionInfo;
pub use tempo::grpc::StreamingService;
