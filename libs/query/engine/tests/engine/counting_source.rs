//! A source that records what a query asks of it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use clew_block::RowSet;
use clew_engine::{
    CandidateTrace, IndexRollup, MetricsPlan, QueryError, RollupPlan, RollupSum, SearchPlan,
    SelectedTraces, SourceInfo, SourceMetrics, SourceSpanTrees, SpanSource, SplitSet, TagField,
    TraceSelection, TraceTest,
};
use clew_model::{Trace, TraceId};
use clew_proto::query::v1::FoundTrace;
use clew_rollup::RollupOptions;
use clew_traceql::plan::AttributeScope;
use clew_traceql::value::Static;
use parking_lot::Mutex;

/// Wraps a source and counts the calls to it.
pub struct CountingSource {
    inner: Arc<dyn SpanSource>,
    pub selects: AtomicUsize,
    /// The number of traces that were assembled, or turned into search results.
    pub fetched: AtomicUsize,
    /// The traces whose spans were assembled, whole or as projections.
    pub assembled: Mutex<BTreeSet<TraceId>>,
}

impl CountingSource {
    pub fn new(inner: Arc<dyn SpanSource>) -> Arc<CountingSource> {
        Arc::new(CountingSource {
            inner,
            selects: AtomicUsize::new(0),
            fetched: AtomicUsize::new(0),
            assembled: Mutex::default(),
        })
    }
}

#[async_trait]
impl SpanSource for CountingSource {
    fn info(&self) -> &SourceInfo {
        self.inner.info()
    }

    fn reads(&self) -> u64 {
        self.inner.reads()
    }

    async fn select(&self, selection: &Arc<TraceSelection>) -> Result<SelectedTraces, QueryError> {
        self.selects.fetch_add(1, Ordering::Relaxed);
        self.inner.select(selection).await
    }

    async fn build_results(
        &self,
        plan: &SearchPlan,
        matches: &Arc<RowSet>,
        ordinals: &[u32],
    ) -> Result<Vec<FoundTrace>, QueryError> {
        self.fetched.fetch_add(ordinals.len(), Ordering::Relaxed);
        self.inner.build_results(plan, matches, ordinals).await
    }

    async fn aggregate_metrics(&self, plan: &MetricsPlan) -> Result<SourceMetrics, QueryError> {
        self.inner.aggregate_metrics(plan).await
    }

    async fn roll_up(&self, plan: &RollupPlan, sum: &RollupSum) -> Result<IndexRollup, QueryError> {
        self.inner.roll_up(plan, sum).await
    }

    async fn span_trees(
        &self,
        ids: &SplitSet,
        options: &RollupOptions,
    ) -> Result<SourceSpanTrees, QueryError> {
        self.inner.span_trees(ids, options).await
    }

    async fn fetch(&self, ordinals: &[u32]) -> Result<Vec<Trace>, QueryError> {
        self.fetched.fetch_add(ordinals.len(), Ordering::Relaxed);
        let traces = self.inner.fetch(ordinals).await?;
        self.assembled.lock().extend(traces.iter().map(|trace| trace.id));
        Ok(traces)
    }

    async fn find(&self, ids: &[TraceId]) -> Result<Vec<Option<u32>>, QueryError> {
        self.inner.find(ids).await
    }

    async fn split_ids(&self) -> Result<Vec<TraceId>, QueryError> {
        self.inner.split_ids().await
    }

    async fn rootless_traces(
        &self,
        is_wanted: TraceTest,
    ) -> Result<Vec<CandidateTrace>, QueryError> {
        self.inner.rootless_traces(is_wanted).await
    }

    async fn tag_names(
        &self,
        scope: Option<AttributeScope>,
    ) -> Result<Vec<(AttributeScope, Arc<str>)>, QueryError> {
        self.inner.tag_names(scope).await
    }

    async fn tag_values(
        &self,
        field: &TagField,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<Option<Vec<Static>>, QueryError> {
        self.inner.tag_values(field, within).await
    }
}
