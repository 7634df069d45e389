//! A search of the sources of one scope, and its result so far.

use clew_model::{TimeRange, TraceId};
use clew_proto::query::v1::{SearchRequest, SearchResponse};
use clew_query::{SearchDeadline, SearchPlan, SplitSet};
use clew_runtime::ServiceError;

use crate::cost::StepCost;
use crate::error::to_service_error;
use crate::fanout::context::QueryContext;
use crate::fanout::leaf_query::SearchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::progress::SearchProgress;

pub(crate) struct SearchScan {
    pub(crate) request: SearchRequest,
    pub(crate) plan: SearchPlan,
    pub(crate) progress: SearchProgress,
    /// See [`crate::request::SearchRequest`] for both.
    pub(super) exemplars_only: bool,
    pub(super) skipped: SplitSet,
    /// When the leaves stop reading blocks.
    pub(super) deadline: Option<SearchDeadline>,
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
        let plan = SearchPlan::from_request(&request).map_err(to_service_error)?;
        Ok(SearchScan {
            deadline: context.blocks.engine().deadline_for(&request),
            request,
            plan,
            progress: SearchProgress::default(),
            exemplars_only: false,
            skipped: SplitSet::default(),
        })
    }

    pub(crate) fn leaf_query(&self) -> SearchLeafQuery<'_> {
        SearchLeafQuery {
            request: &self.request,
            plan: &self.plan,
            deadline: self.deadline.as_ref(),
        }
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
