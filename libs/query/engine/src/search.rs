//! Finds the first matching traces in the sources of one leaf, while decoding as few as possible.
//!
//! The trace table of a source ranks its candidates. They are evaluated best first, until no other
//! can get into the response.
//!
//! For the newest traces, sources are queried in descending order of their latest time, and a
//! candidate waits until no remaining source can have a newer one. So if new blocks have enough
//! matches, older ones are not even opened. The slowest or largest trace can be in any source, so
//! all are queried, and the candidates of each wave are evaluated before the next.
//!
//! For split traces, only the IDs are returned, and the extents that the root ranks them by.

pub(crate) mod deadline;
pub(crate) mod highlight;
mod leaf_search;
pub(crate) mod merge;
pub(crate) mod order;
pub(crate) mod row_results;
pub(crate) mod trace_match;
pub(crate) mod value_budget;
mod waves;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::Trace;
use clew_proto::query::v1::{FoundTrace, SearchResponse};

use self::deadline::SearchDeadline;
use self::leaf_search::LeafSearch;
use self::order::{SortOrder, TraceRank};
use self::trace_match::evaluate_trace;
use self::value_budget::within_value_budget;
use self::waves::open_ahead;
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine};
use crate::error::GATHERED_TRACES;
use crate::plan::SearchPlan;
use crate::source::SpanSource;

/// Found traces by rank.
pub(crate) type RankedTraces = BTreeMap<TraceRank, FoundTrace>;

impl QueryEngine {
    /// The first matching traces that are not split, up to the limit of the plan, and the IDs of
    /// split traces with a fragment here that may match.
    ///
    /// # Errors
    /// [`QueryError`] if the query fails as a whole, because it cannot be evaluated on the data or
    /// exceeds a limit. Sources that cannot be read are reported in the outcome.
    pub async fn search(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &SearchPlan,
    ) -> Result<LeafOutcome<SearchResponse>, QueryError> {
        self.search_until(sources, plan, None).await
    }

    /// As [`QueryEngine::search`]. A search for the newest traces stops at the `deadline`, and its response
    /// says how far it got.
    ///
    /// # Errors
    /// As [`QueryEngine::search`].
    pub async fn search_until(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &SearchPlan,
        deadline: Option<&SearchDeadline>,
    ) -> Result<LeafOutcome<SearchResponse>, QueryError> {
        let deadline = deadline.filter(|_| plan.page().order == SortOrder::NEWEST_FIRST);
        if plan.is_empty() {
            return Ok(LeafOutcome { response: SearchResponse::default(), failed: Vec::new() });
        }
        within_value_budget(plan, |plan| self.search_sources(sources, plan, deadline)).await
    }

    async fn search_sources(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: SearchPlan,
        deadline: Option<&SearchDeadline>,
    ) -> Result<LeafOutcome<SearchResponse>, QueryError> {
        let mut leaf = LeafSearch::new(self, sources, &plan, deadline);
        leaf.run_beside(open_ahead(sources, &plan, &self.limits)).await?;
        if !leaf.needs_unlimited_pass {
            return Ok(leaf.finish());
        }
        drop(leaf);
        let plan = plan.without_limit();
        let mut leaf = LeafSearch::new(self, sources, &plan, deadline);
        leaf.run_beside(async {}).await?;
        Ok(leaf.finish())
    }

    /// Evaluates whole, merged traces: the last step of a search, for the split traces that the
    /// root has fetched from all sources.
    ///
    /// # Errors
    /// [`QueryError`] if the query cannot be evaluated on the data or a trace is damaged.
    pub async fn search_traces(
        &self,
        traces: Vec<Trace>,
        plan: &SearchPlan,
    ) -> Result<SearchResponse, QueryError> {
        let traces = Arc::new(traces);
        let search = |plan: SearchPlan| {
            let traces = Arc::clone(&traces);
            async move { self.tasks.compute(move || search_traces(&traces, &plan)).await? }
        };
        within_value_budget(plan, search).await
    }
}

/// Evaluates whole, merged traces, and keeps the first matches up to the limit.
///
/// # Errors
/// [`QueryError`] if the query cannot be evaluated on the data or a trace is damaged.
pub fn search_traces(traces: &[Trace], plan: &SearchPlan) -> Result<SearchResponse, QueryError> {
    let mut ranked = RankedTraces::new();
    let mut inspected = clew_proto::query::v1::Inspected::default();
    for trace in traces {
        inspected.traces += 1;
        inspected.spans += trace.spans.len() as u64;
        inspected.bytes += crate::engine::trace_bytes(trace);
        let found =
            evaluate_trace(trace, plan).map_err(|error| error.in_source(GATHERED_TRACES))?;
        let Some(found) = found else { continue };
        let rank = plan.page().order.rank(trace.id, &found);
        if !plan.page().is_passed(rank) {
            ranked.insert(rank, found);
        }
        if ranked.len() > plan.limit() {
            ranked.pop_last();
        }
    }
    let traces = ranked.into_values().collect();
    Ok(SearchResponse { traces, inspected: Some(inspected), ..SearchResponse::default() })
}

/// The entries of the matching traces of one source.
pub(crate) fn evaluate_traces(
    traces: &[Trace],
    plan: &SearchPlan,
    source: &str,
) -> Result<Vec<FoundTrace>, QueryError> {
    let evaluated = traces.iter().map(|trace| evaluate_trace(trace, plan).transpose());
    evaluated.flatten().collect::<Result<_, _>>().map_err(|error| error.in_source(source))
}
