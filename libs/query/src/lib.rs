//! The query engine: runs the leaves of a query on their sources, and merges their responses.
//!
//! - [`SearchPlan`]: a search, parsed and compiled once, in TraceQL or as legacy tags.
//! - [`Engine`]: [search](Engine::search), [fetch by ID](Engine::fetch), [names](Engine::tag_names)
//!   and [values](Engine::tag_values) of attributes, [metrics](Engine::metrics) and
//!   [rollups](Engine::roll_up) over [`SpanSource`]s. [`Engine::answer`] handles any of these
//!   requests from another process.
//! - [`TableSource`] (a head) and [`BlockSource`] (a block in the bucket).
//! - [`merge_search`], [`merge_tag_names`] and [`merge_tag_values`] merge the responses of leaves
//!   at the root.
//!
//! A trace that is stored in one source is evaluated there, as a whole. For traces that may have
//! spans in several places, the set F, leaves return only the IDs. The root then asks all places
//! what their indexes know about these traces, combines the [pieces](Engine::pieces) and
//! [evaluates](judge_pieces) them. If that is not sufficient, it fetches the fragments from all
//! places, [merges](merge_traces) them and [evaluates](Engine::search_traces) the result. So no
//! response depends on where spans happen to be stored, and every span counts once.
//!
//! If a source cannot be read, the query does not fail. The [`Outcome`] names the source, and the
//! root tells the user that the response is partial.

mod block;
mod decisive;
mod engine;
mod error;
mod explain;
mod fetch;
mod found;
mod ids;
mod leaf;
mod matches;
mod merge;
mod metrics;
mod outline;
mod piece;
mod pipeline;
mod plan;
mod prune;
mod rollup;
mod search;
mod select;
mod selection;
mod senders;
mod source;
mod structure;
mod table;
mod tags;
mod view;
mod weight;

pub use block::{BlockCache, BlockReader, BlockRef, BlockSource, DiskCache, DiskCacheOptions};
pub use engine::{Engine, Outcome, QueryLimits, SourceFailure};
pub use error::{QueryError, TOO_MANY_SERIES};
pub use fetch::{Fetched, add_weights, fetched_bytes};
pub use found::{message_of, multiply_weights};
pub use ids::{SplitSet, decode_ids, encode_ids};
pub use matches::Matches;
pub use merge::{merge_search, merge_traces};
pub use metrics::{Measured, MetricsPlan, OfSource};
pub use outline::Outline;
pub use piece::judge_pieces;
pub use plan::SearchPlan;
pub use prune::Prune;
pub use rollup::{
    DELETED_NAME, DeletedNames, FoundSkeletons, OfIndex, RolledUp, RollupPlan, RollupSum,
    count_skeletons, count_trace,
};
pub use search::search_traces;
pub use selection::{Candidate, Selected, Selection, TimeRange};
pub use senders::Senders;
pub use source::{Pieces, SourceInfo, SourceKind, SpanSource};
pub use table::TableSource;
pub use tags::{TagField, merge_tag_names, merge_tag_values, tag_query_needs_traces};
pub use view::{SpanRef, TraceView, span_values};
pub use weight::{answer_bytes, traces_bytes};
