//! Reads the [skeletons](SpanTrees) of split traces from indexes, and counts them.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_model::TraceId;
use clew_rollup::{
    FamilySet, LinkedSpan, Rollup, RollupBuilder, RollupParent, RollupSelection, SERIES_MAX,
    SpanTrees,
};
use futures::stream::{self, StreamExt};

use super::RollupPlan;
use super::rows::RollupColumns;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, failures};
use crate::select::{RowIndex, TraceRows};
use crate::source::SpanSource;
use crate::{FetchedTraces, QueryError, SplitSet};

/// What one source has of some traces.
#[derive(Debug, Clone, Default)]
pub struct SourceSpanTrees {
    /// Each trace is in only one of them.
    pub(crate) skeletons: Vec<Arc<SpanTrees>>,
    /// Traces that are there, but have to be decoded.
    pub(crate) undecided: Vec<TraceId>,
}

impl SourceSpanTrees {
    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> usize {
        self.skeletons.iter().map(|skeletons| skeletons.bytes()).sum()
    }
}

pub(crate) fn find_span_trees(
    index: &impl RowIndex,
    ids: &[TraceId],
) -> Result<SourceSpanTrees, BlockError> {
    let here: Vec<_> = ids.iter().filter_map(|id| Some((*id, index.find(id)?))).collect();
    let mut rows = RowSet::new();
    here.iter().for_each(|(_, ordinal)| index.add_rows(*ordinal, &mut rows));
    index.require(&rows.to_vec());
    if here.is_empty() || index.is_missing_index_parts() {
        return Ok(SourceSpanTrees::default());
    }
    let mut names = RollupBuilder::new(RollupSelection::ALL);
    let known = RollupColumns::from_index(index, rows, FamilySet::ALL, &mut names)?;
    let unknown = index.traces_with_rows(&known.unknown);
    let (mut traces, mut undecided) = (Vec::new(), Vec::new());
    for (id, ordinal) in here {
        let rows = index.trace_rows(ordinal).filter(|_| !unknown.contains(ordinal));
        match rows.and_then(|rows| linked_spans(&known, rows.as_ref())) {
            Some(spans) => traces.push((id, spans)),
            None => undecided.push(id),
        }
    }
    Ok(SourceSpanTrees { skeletons: vec![Arc::new(SpanTrees::new(names, traces))], undecided })
}

/// `None` if the block is from a release that did not store the IDs of missing parents.
fn linked_spans(known: &RollupColumns, rows: &dyn TraceRows) -> Option<Vec<LinkedSpan>> {
    let mut spans = Vec::with_capacity(rows.count() as usize);
    for at in 0..rows.count() {
        let span = known.span(rows, at)?;
        let parent_id = match span.parent {
            RollupParent::Missing => u64::from_be_bytes(rows.absent_parent(at)?),
            _ => 0,
        };
        spans.push(LinkedSpan { span, id: u64::from_be_bytes(rows.span_id(at)?), parent_id });
    }
    Some(spans)
}

/// Counts the traces that `is_wanted`, given their skeletons from all places. Also returns those
/// that have to be decoded instead.
pub fn count_span_trees(
    skeletons: &[Arc<SpanTrees>],
    plan: &RollupPlan,
    is_wanted: impl Fn(&TraceId) -> bool,
) -> (Rollup, Vec<TraceId>) {
    let mut counter = plan.new_builder();
    let unjoined = counter.add_span_trees(skeletons, is_wanted);
    let mut rollup = counter.take();
    rollup.bound(SERIES_MAX);
    (rollup, unjoined)
}

impl QueryEngine {
    /// Reads the skeletons of the traces with these IDs.
    ///
    /// # Errors
    /// [`QueryError::LimitExceeded`] if the limit on fetched bytes is exceeded. Sources that cannot be
    /// read are reported in the outcome.
    pub async fn span_trees(
        &self,
        sources: &[Arc<dyn SpanSource>],
        ids: &[TraceId],
    ) -> Result<LeafOutcome<FetchedTraces>, QueryError> {
        let ids: &SplitSet = &ids.iter().copied().collect();
        let meter = QueryMeter::new(&self.limits, sources);
        let (mut fetched, mut failed) = (FetchedTraces::default(), BTreeMap::new());
        let (mut reservation, mut bytes) = (clew_runtime::memory_budget::new_reservation(), 0);
        let mut answers = stream::iter(0..sources.len())
            .map(|at| async move { (at, sources[at].span_trees(ids).await) })
            .buffer_unordered(self.limits.sources_at_once.max(1));
        while let Some((at, answer)) = answers.next().await {
            match answer {
                Ok(found) => {
                    bytes += found.bytes() as u64;
                    fetched.skeletons.extend(found.skeletons);
                    fetched.unjudged.extend(found.undecided);
                }
                Err(error) => drop(failed.insert(at, error.into_source_error()?)),
            }
            let limit = self.limits.fetched_bytes_max;
            if bytes > limit {
                return Err(QueryError::LimitExceeded { what: "bytes of traces", limit });
            }
            reservation.set(bytes).await?;
        }
        fetched.inspected = meter.finish();
        Ok(LeafOutcome { response: fetched, failed: failures(sources, failed) })
    }
}
