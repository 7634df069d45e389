//! The query coordinator: plans a query, fans it out to the leaves, and merges their responses. It
//! knows nothing of HTTP.
//!
//! - [`request`]: what the APIs ask for.
//! - `snapshot`: fixes what a query reads. These are the objects in one view of the catalog and,
//!   from the log of every shard, the entries after that view's watermark, up to an index that the
//!   leader returned. No wall clock decides where data is read.
//! - `fanout`: sends a leaf query to the leaders of shards, and to the queriers that cache the
//!   blocks.
//! - `split`: evaluates traces that have spans in several sources.
//! - `shard_groups`: divides a query with many such traces by shard and by time.
//! - `checkpoints`: keeps running sums of the rollups of the last hours.
//! - `merged_rollups`: keeps the sums of the rollups of all blocks, by hour and by day.
//! - `evidence`: keeps copies of traces, for incidents and pins.
//! - [`queries`]: one module per kind of query, which puts these steps together.
//! - `partial`: records what could not be read, in [`MissingSources`]. So a response is either
//!   complete, or says what is missing.

mod admin;
mod checkpoints;
mod config;
mod coordinator;
mod cost;
mod error;
mod evidence;
mod fanout;
mod merged_rollups;
mod metrics;
mod partial;
mod progress;
pub mod queries;
pub mod request;
mod shard_groups;
mod snapshot;
mod split;
mod timeout;
mod trace_index;

pub use admin::deletion::{DeletionHook, DeletionResult};
pub use admin::series_deletion::SeriesDeletionRequest;
pub use admin::slos::{RecountBounds, StoredRecords};
pub use checkpoints::checkpointer::RollupCheckpointer;
pub use config::{CoordinatorConfig, QueryConfig};
pub use coordinator::QueryCoordinator;
pub use cost::StepCost;
pub use error::{TenantLimit, is_evaluation_error, promql_error};
pub use fanout::block_placer::PeerQuerier;
pub use fanout::leaf_service::LeafService;
pub use fanout::shard_clients::{LeaderConnection, ReadRouter};
pub use merged_rollups::merger::RollupMerger;
pub use partial::missing::{ESTIMATED, EXPIRED, MissingSources, PartialResult, THINNED};
pub use partial::quarantine::DamageReporter;
pub use progress::{ProgressUpdate, SearchProgress, SeriesProgress};
pub use queries::metrics::{MetricsOutput, SpanCountQuery};
pub use queries::rollups::{PEER_LOOKBACK, TenantRollups};
pub use queries::search::{QueryExplanation, SearchResult, search_metrics};
pub use queries::tags::{TagNamesResult, TagValuesResult};
pub use queries::trace_by_id::TraceLookupResult;
pub use snapshot::coverage::SpanCoverage;
