//! The query engine: runs the leaves of a query on their sources, and merges their responses.
//!
//! - [`SearchPlan`]: a search, parsed and compiled once, in TraceQL or as legacy tags.
//! - [`QueryEngine`]: [search](QueryEngine::search), [fetch by ID](QueryEngine::fetch),
//!   [names](QueryEngine::tag_names) and [values](QueryEngine::tag_values) of attributes,
//!   [metrics](QueryEngine::metrics) and [rollups](QueryEngine::roll_up) over [`SpanSource`]s.
//!   [`QueryEngine::execute`] handles any of these requests from another process.
//! - [`TableSource`] (a head) and [`BlockSource`] (a block in the bucket).
//! - [`merge_search`], [`merge_tag_names`] and [`merge_tag_values`] merge the responses of leaves
//!   at the root.
//!
//! A trace that is stored in one source is evaluated there, as a whole. For traces that may have
//! spans in several sources, the [split set](SplitSet), leaves return only the IDs. The root then
//! fetches the fields that the query [names](Projection) from all sources,
//! [merges](merge_projections) the fragments and [evaluates](QueryEngine::search_traces) the
//! result. So no response depends on where spans happen to be stored, and every span counts once.
//!
//! If a source cannot be read, the query does not fail. The [`LeafOutcome`] names the source, and
//! the root tells the user that the response is partial.

mod columns;
mod engine;
mod error;
mod eval;
mod explain;
mod export;
mod leaf;
mod logs;
mod memory_size;
mod metrics;
mod plan;
mod projection;
mod rollup;
mod search;
mod select;
mod source;
mod split;
mod tags;
mod trace;

pub use engine::{LeafOutcome, QueryEngine, QueryLimits, SourceFailure};
pub use error::{QueryError, SCAN_LIMIT, TOO_MANY_SERIES};
pub use eval::sample_weights::SampleWeightSource;
pub use eval::trace_view::{SpanRef, TraceView, span_values};
pub use export::{CandidateRows, ExportPlan, ExportedSpan, PartialTraces};
pub use logs::LogPlan;
pub use memory_size::{envelope_bytes, response_bytes, traces_bytes};
pub use metrics::{
    GroupPartition, MatchedSpans, MetricsEvaluator, MetricsPlan, PartialMetrics, RollupEstimator,
    SeriesOptions, SourceMetrics,
};
pub use plan::{IndexedSearch, SearchPlan, ValueSelector, may_look_for_id};
pub use projection::{Projection, merge_projections};
pub use rollup::{
    CountedFailure, DELETED_NAME, DeletedNames, IndexRollup, LocatedFailure, PartialRollup,
    RecountedCalls, RollupPlan, RollupSum, SourceSpanTrees, count_failures, count_span_trees,
    count_trace, count_trace_with_logs, encode_rollup_options, locate_failures, recount_calls,
};
pub use search::deadline::{SLOW_BLOCKS_MAX, SearchDeadline};
pub use search::merge::{merge_search, merge_traces};
pub use search::order::{SearchAfter, SearchPage, SortField, SortOrder};
pub use search::search_traces;
pub use search::trace_match::{multiply_weights, to_any_value};
pub use select::candidate_trace::CandidateTrace;
pub use select::candidates::{SelectedTraces, TraceSelection, TraceTest};
pub use source::SpanSource;
pub use source::block::{
    BlockCache, BlockLocation, BlockReader, BlockSource, DiskCache, DiskCacheOptions,
};
pub use source::head::TableSource;
pub use source::head::rollup::{SettledRollup, TableRows};
pub use source::info::SourceInfo;
pub use split::fetch::{FetchedTraces, add_weights, fetched_bytes};

pub use split::ranking::SplitCandidateQueue;
pub use split::split_set::{SplitSet, decode_ids, encode_ids};
pub use tags::{
    TagField, merge_tag_names, merge_tag_values, tag_query_has_filter, tag_query_log_plan,
    tag_query_needs_traces,
};
pub use trace::alignment::SpanAlignment;
pub use trace::log_list::{LoggedEvent, list_logs};
pub use trace::messages::{ConsumedMessage, MessageOrigin, MessageProducer, MessagingSpans};
pub use trace::origin::failure_origins;
pub use trace::outline::TraceOutline;
pub use trace::prune::SpanPruner;
