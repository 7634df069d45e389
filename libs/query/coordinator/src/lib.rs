//! The query coordinator: plans a query, fans it out to the leaves, and merges their responses. It
//! knows nothing of HTTP.
//!
//! Each of these modules only uses those before it:
//!
//! - [`request`] and `freshness`: what the APIs ask for, and how old the result may be.
//! - `partial`: records what could not be read, in [`MissingSources`]. So a response is either
//!   complete, or says what is missing.
//! - `routing`: finds and calls the leaders of shards.
//! - `snapshot`: fixes what a query reads. These are the objects in one view of the catalog and,
//!   from the log of every shard, the entries after that view's watermark, up to an index that the
//!   leader returned. No wall clock decides where data is read.
//! - `skip_index`: rules out blocks with the trace and value indexes in the bucket.
//! - `fanout`: sends a leaf query to the leaders of shards, and to the queriers that cache the
//!   blocks.
//! - `narrowing`: finds the few sources that a query for a rare value needs.
//! - `split`: fetches traces that have spans in several sources.
//! - `shard_groups`: divides a query with many such traces by shard and by time.
//! - `rollup_scan`: adds up the rollups of blocks and heads.
//! - `rollup_cache`: keeps these sums in the bucket, and reads them from there.
//! - `coordinator` and `run`: hold all this together, and run a query for each tenant.
//! - [`queries`]: one module per kind of query.
//! - `evidence` and `admin`: keep copies of traces, and change the catalog.
//! - `leaf_service`: serves the coordinators of other queriers.

mod admin;
mod batch;
mod cache;
mod config;
mod coordinator;
mod cost;
mod error;
mod evidence;
mod fanout;
mod freshness;
mod leaf_service;
mod lease;
mod metrics;
mod narrowing;
mod partial;
mod progress;
pub mod queries;
pub mod request;
mod rollup_cache;
mod rollup_scan;
mod routing;
mod run;
mod shard_groups;
mod skip_index;
mod snapshot;
mod split;
mod timeout;

pub use admin::deletion::{DeletionHook, DeletionResult};
pub use admin::named_values::{NameDeletionResult, NameFilter};
pub use admin::series_deletion::SeriesDeletionRequest;
pub use admin::slos::{RecountBounds, StoredRecords};
pub use batch::QueryBatch;
pub use cache::{CacheBudget, CacheKind, MemoryCache};
pub use config::{CoordinatorConfig, QueryConfig};
pub use coordinator::QueryCoordinator;
pub use cost::StepCost;
pub use error::{TenantLimit, is_evaluation_error, promql_error};
pub use evidence::quotes::DeletedValues;
pub use freshness::{MAX_AGE_LIMIT, ReadFreshness};
pub use leaf_service::LeafService;
pub use lease::TaskLease;
pub use partial::missing::{ESTIMATED, EXPIRED, MissingSources, PartialResult, THINNED};
pub use partial::quarantine::DamageReporter;
pub use progress::{ProgressUpdate, SearchProgress, SeriesProgress};
pub use queries::metrics::{MetricsOutput, SpanCountQuery};
pub use queries::rollups::{PEER_LOOKBACK, TenantRollups};
pub use queries::search::{QueryExplanation, SearchResult, SearchTimeLimit, search_metrics};
pub use queries::tags::{TagNamesResult, TagValuesResult};
pub use queries::trace_by_id::TraceLookupResult;
pub use rollup_cache::RollupCacheWriter;
pub use routing::{LeaderConnection, PeerQuerier, ReadRouter};
pub use snapshot::coverage::SpanCoverage;
