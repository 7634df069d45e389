//! A search of the sources of one scope, and its result so far.

use clew_engine::{SLOW_BLOCKS_MAX, SearchDeadline, SearchPlan, SplitSet};
use clew_model::{TimeRange, TraceId};
use clew_proto::query::v1::{SearchRequest, SearchResponse};
use clew_runtime::ServiceError;

use crate::cost::StepCost;
use crate::fanout::context::QueryContext;
use crate::fanout::leaf_query::SearchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::fanout::slow_blocks::SlowBlocks;
use crate::progress::SearchProgress;

pub(crate) struct SearchScan {
    pub(crate) request: SearchRequest,
    pub(crate) plan: SearchPlan,
    pub(crate) progress: SearchProgress,
    /// See [`crate::request::SearchRequest`] for both.
    pub(super) exemplars_only: bool,
    pub(super) skipped: SplitSet,
    /// Set if the search has a deadline.
    pub(super) slow: Option<SlowBlocks>,
}

#[derive(Default)]
pub(crate) struct PartialSearch {
    pub(crate) response: SearchResponse,
    /// Those that this process has evaluated.
    pub(crate) large: Vec<LargeSplitTrace>,
}

/// A split trace that is expensive to evaluate. Every search within the trace horizon does that, so
/// callers that search many adjacent ranges skip it where they can.
#[derive(Debug, Clone, Copy)]
pub struct LargeSplitTrace {
    pub id: TraceId,
    /// From the start of its first span to the start of its last one.
    pub starts: TimeRange,
}

impl SearchScan {
    pub(crate) fn new(
        context: &QueryContext,
        request: SearchRequest,
    ) -> Result<SearchScan, ServiceError> {
        let plan = SearchPlan::from_request(&request)?;
        Ok(SearchScan {
            slow: context.blocks.engine().deadline_for(&request).map(SlowBlocks::new),
            request,
            plan,
            progress: SearchProgress::default(),
            exemplars_only: false,
            skipped: SplitSet::default(),
        })
    }

    pub(crate) fn leaf_query(&self) -> SearchLeafQuery<'_> {
        SearchLeafQuery { request: &self.request, plan: &self.plan, deadline: None }
    }

    /// The deadline of a step that may take this share of the remaining time.
    pub(super) fn deadline(&self, share: f64) -> Option<SearchDeadline> {
        self.slow.as_ref().map(|slow| slow.deadline.share(share))
    }

    pub(super) fn has_slow_blocks(&self) -> bool {
        self.slow.as_ref().is_some_and(|slow| slow.count() > 0)
    }

    /// Says in `response` that the slow blocks were not searched.
    pub(super) fn note_slow_blocks(&self, response: &mut SearchResponse) {
        let Some((slow, end)) = self.slow.as_ref().and_then(|it| Some((it, it.latest_end()?)))
        else {
            return;
        };
        let after = response.searched_after_unix_nanos;
        response.lacks_only_slow_blocks =
            slow.count() <= SLOW_BLOCKS_MAX && (after == 0 || response.lacks_only_slow_blocks);
        response.searched_after_unix_nanos = after.max(end.0).max(1);
    }

    /// Completes steps, and shows the traces so far to streaming clients.
    pub(crate) fn report(&self, scope: QueryScope<'_>, steps: usize, response: &SearchResponse) {
        match scope.is_whole {
            true => self.progress.report(steps, response),
            false => self.progress.advance(steps),
        }
    }
}

pub(super) fn leaf_cost(
    step: &'static str,
    sources: usize,
    nanos: u64,
    responses: &[SearchResponse],
) -> StepCost {
    let mut cost = StepCost { nanos, ..StepCost::new(step, sources) };
    responses.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
    cost
}
