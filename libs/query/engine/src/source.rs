//! The interface between the engine and the sources of spans: blocks and heads.
//!
//! A source belongs to one tenant and does not change while a query runs. From its indexes, it
//! finds a superset of the matching traces. It can also return whole fragments of traces, and list
//! its attribute names and values.

pub(crate) mod block;
pub(crate) mod head;
pub(crate) mod info;

use std::sync::Arc;

use async_trait::async_trait;
use clew_block::RowSet;
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::FoundTrace;
use clew_rollup::RollupOptions;
use clew_traceql::plan::AttributeScope;
use clew_traceql::value::Static;
use futures::FutureExt;

use self::block::BlockSource;
use self::info::SourceInfo;
use crate::metrics::{MetricsPlan, SourceMetrics};
use crate::plan::SearchPlan;
use crate::projection::Projection;
use crate::rollup::{IndexRollup, RollupPlan, RollupSum, SourceSpanTrees};
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::{SelectedTraces, TraceSelection, TraceTest};
use crate::split::split_set::trace_ids;
use crate::tags::TagField;
use crate::{QueryError, SplitSet};

/// The spans of one tenant in a block, or in a head up to some log index.
#[async_trait]
pub trait SpanSource: Send + Sync {
    fn info(&self) -> &SourceInfo;

    /// For what only blocks have: caches, a trace table, and weights from downsampling.
    fn as_block(&self) -> Option<&BlockSource> {
        None
    }

    /// The [carriers](clew_model::logs) of its log records, as a source of their own. The split
    /// traces of that are the detached ones, which have no span here.
    fn logs(&self) -> Option<Arc<dyn SpanSource>> {
        None
    }

    /// Number of range reads from the object store so far.
    fn reads(&self) -> u64 {
        0
    }

    /// Number of bytes that these reads returned.
    fn read_bytes(&self) -> u64 {
        0
    }

    /// A superset of the matching traces, in no particular order.
    async fn select(&self, selection: &Arc<TraceSelection>) -> Result<SelectedTraces, QueryError>;

    /// Creates search entries for the traces with these ordinals. `matches` contains their matching
    /// rows. Traces that the plan rejects are left out.
    async fn build_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError>;

    /// Runs a metrics query, except for traces that have to be decoded.
    async fn aggregate_metrics(&self, plan: &MetricsPlan) -> Result<SourceMetrics, QueryError>;

    /// Counts spans, calls and requests, except for traces that have to be decoded. If nothing
    /// else can fail, the source may add its rollup to `sum` instead of returning it.
    async fn roll_up(&self, plan: &RollupPlan, sum: &RollupSum) -> Result<IndexRollup, QueryError>;

    /// The span trees of the traces with these IDs. A source with a stored rollup follows the options of
    /// that, so that these traces count like its others.
    async fn span_trees(
        &self,
        ids: &SplitSet,
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError>;

    /// The traces with these ordinals in no particular order, each merged from all its spans here.
    async fn fetch(&self, ordinals: &[u32]) -> Result<Vec<Trace>, QueryError>;

    /// Like [`fetch`](SpanSource::fetch), but spans may lack the fields that are not in the projection.
    async fn project(
        &self,
        ordinals: &[u32],
        _projection: &Arc<Projection>,
    ) -> Result<Vec<Trace>, QueryError> {
        self.fetch(ordinals).await
    }

    /// Whether it has spans from Zipkin, whose other parts may have any time or none.
    async fn has_span_parts(&self) -> Result<bool, QueryError> {
        Ok(false)
    }

    /// Those of the traces that it may have, as far as that is cheap to tell.
    async fn possible_traces(&self, ids: &SplitSet) -> Result<SplitSet, QueryError> {
        Ok(ids.clone())
    }

    /// The ordinal of each trace, or `None` if it has no spans here.
    async fn find(&self, ids: &[TraceId]) -> Result<Vec<Option<u32>>, QueryError>;

    /// Traces that may have spans elsewhere, in ascending order.
    async fn split_ids(&self) -> Result<Vec<TraceId>, QueryError>;

    /// The wanted traces that have spans here, but no root.
    async fn rootless_traces(
        &self,
        is_wanted: TraceTest,
    ) -> Result<Vec<CandidateTrace>, QueryError>;

    /// All attribute names with their scopes, or only those of `scope`.
    async fn tag_names(
        &self,
        scope: Option<AttributeScope>,
    ) -> Result<Vec<(AttributeScope, Arc<str>)>, QueryError>;

    /// All values of the field. Arrays count as their elements, and other compound values are left
    /// out. If there is a selection, it must have a single filter, and only
    /// values on matching spans are returned. `None` if spans would have to be decoded.
    async fn tag_values(
        &self,
        field: &TagField,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<Option<Vec<Static>>, QueryError>;
}

/// The downsampling weight of each trace. Empty if all are 1.
pub(crate) async fn downsampling_weights(
    source: &dyn SpanSource,
    traces: &[Trace],
) -> Result<Vec<u64>, QueryError> {
    match source.as_block() {
        Some(block) => block.weights(trace_ids(traces)).boxed().await,
        None => Ok(Vec::new()),
    }
}
