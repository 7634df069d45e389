//! Runs searches. Leaves evaluate traces that are in a single source, and the coordinator evaluates
//! split traces. The response has the first matches of both.

use async_trait::async_trait;
use clew_catalog::FeatureLevel;
use clew_model::{ErrorKind, TenantId};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_proto::tempopb;
use clew_query::{
    SearchAfter, SearchPlan, SplitCandidateQueue, SplitSet, decode_ids, encode_ids, merge_search,
    response_bytes,
};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use crate::coordinator::QueryCoordinator;
use crate::cost::StepCost;
use crate::error::to_service_error;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::{SearchLeafQuery, SplitIdsLeafQuery};
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SearchProgress;
use crate::request::{RequestRange, SearchRequest, to_leaf_request};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::search::{LargeSplitTrace, SplitSearch};

/// The result of a search for one tenant.
struct TenantSearchResult {
    response: query::SearchResponse,
    reservation: MemoryReservation,
    extent: SearchExtent,
    costs: Vec<StepCost>,
    large: Vec<LargeSplitTrace>,
}

/// A compiled search.
struct SearchRead<'a> {
    plan: &'a SearchPlan,
    search: &'a SearchRequest,
    progress: &'a SearchProgress,
}

#[async_trait]
impl SnapshotRead for SearchRead<'_> {
    type Value = TenantSearchResult;

    async fn read(
        &self,
        coordinator: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<Self::Value>, ServiceError> {
        let SearchRead { plan, search, progress } = self;
        let range = search.range.unwrap_or(RequestRange::ALL);
        snapshot.report_known_missing(range, missing);
        let mut costs = Vec::new();
        let (split, nanos) =
            coordinator.timed(coordinator.split_set(snapshot, range, missing)).await;
        let split = split?;
        let split_count = split.ids().len() as u64;
        costs.push(StepCost { kept: split_count, nanos, ..StepCost::new("list split traces", 0) });
        let plan = plan.with_split(split.ids().iter().copied());
        let wide = !split.is_empty() && !search.exemplars_only;
        let blocks = snapshot.remaining_blocks(range, coordinator.horizon(), wide, missing);
        let request = query::SearchRequest {
            tenant: snapshot.tenant.to_string(),
            split_ids: encode_ids(split.ids()).into(),
            ..to_leaf_request(search, &coordinator.config.query)
        };
        let leaves = blocks.len() + snapshot.cuts.len();
        progress.add_steps(leaves);
        let leaf_query = SearchLeafQuery { request: &request, plan: &plan };
        let ((block_responses, blocks_nanos), (heads, heads_nanos)) = futures::join!(
            coordinator.timed(coordinator.query_blocks(snapshot, &blocks, &leaf_query, missing)),
            coordinator.timed(coordinator.query_heads(snapshot, &leaf_query))
        );
        let mut responses = block_responses?;
        let mut cost = StepCost::new("search blocks", blocks.len());
        cost.nanos = blocks_nanos;
        responses.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
        coordinator.check_cost(&cost.inspected)?;
        costs.push(cost);
        let ReadStep::Done(heads) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let heads: Vec<_> = heads.into_iter().map(|(_, response)| response).collect();
        let mut cost = StepCost::new("search heads", heads.len());
        cost.nanos = heads_nanos;
        heads.iter().for_each(|part| cost.add(part.traces.len(), part.inspected.as_ref()));
        costs.push(cost);
        responses.extend(heads);
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(responses.iter().map(response_bytes).sum()).await?;
        let mut merged = merge_search(responses, &plan);
        reservation.shrink(response_bytes(&merged));
        let candidates = std::mem::take(&mut merged.split_candidates);
        let mut candidates = decode_ids(&candidates).map_err(to_service_error)?;
        candidates.retain(|id| !search.skipped_split_traces.contains(id));
        let extents = std::mem::take(&mut merged.split_extents);
        let mut candidates = SplitCandidateQueue::new(candidates, extents, &plan);
        progress.report(leaves, &merged);
        let plan = &plan;
        let mut split = SplitSearch {
            coordinator,
            snapshot,
            range,
            last,
            plan,
            progress,
            merged,
            reservation,
            large: Vec::new(),
        };
        let mut ids = candidates.next_batch(&split.merged, plan);
        loop {
            let rest = split.evaluate_partial_matches(ids, search, missing, &mut costs).await?;
            let ReadStep::Done(rest) = rest else { return Ok(ReadStep::Moved) };
            if let ReadStep::Moved = split.evaluate_gathered(&rest, missing, &mut costs).await? {
                return Ok(ReadStep::Moved);
            }
            ids = candidates.next_batch(&split.merged, plan);
            if ids.is_empty() {
                break;
            }
        }
        let SplitSearch { merged: response, reservation, large, .. } = split;
        Ok(ReadStep::Done(TenantSearchResult {
            response,
            reservation,
            extent: SearchExtent::from_blocks(&blocks),
            costs,
            large,
        }))
    }
}

impl QueryCoordinator {
    /// The matching traces of `tenants`: the newest, or the requested page.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid, or if nothing can be read.
    pub async fn search(
        &self,
        tenants: &[TenantId],
        search: &SearchRequest,
        progress: &SearchProgress,
    ) -> Result<PartialResult<SearchResult>, ServiceError> {
        if search.page.is_some() {
            self.check_sorting_supported()?;
        }
        let request = to_leaf_request(search, &self.config.query);
        let plan = &SearchPlan::from_request(&request).map_err(to_service_error)?;
        self.check_text_search(&search.query)?;
        if plan.is_empty() {
            let response = tempopb::SearchResponse {
                metrics: Some(tempopb::SearchMetrics::default()),
                ..tempopb::SearchResponse::default()
            };
            let explanation = QueryExplanation { plan: plan.explain(), steps: Vec::new() };
            let value = SearchResult { response, explanation, ..SearchResult::default() };
            return Ok(PartialResult { value, missing: MissingSources::default() });
        }
        let (found, missing) = self.run(tenants, &SearchRead { plan, search, progress }).await?;
        let mut blocks = SearchExtent::default();
        let mut explanation = QueryExplanation { plan: plan.explain(), steps: Vec::new() };
        let mut large_split_traces = Vec::new();
        let (mut responses, mut reservations) = (Vec::new(), Vec::new());
        for TenantSearchResult { response, reservation, extent, costs, large } in found {
            large_split_traces.extend(large);
            blocks.add(extent);
            responses.push(response);
            reservations.push(reservation);
            explanation.steps.extend(costs);
        }
        let mut merged = match <[_; 1]>::try_from(responses) {
            Ok([of_one_tenant]) => of_one_tenant,
            Err(responses) => merge_search(responses, plan),
        };
        let has_next_page = merged.traces.len() > search.limit as usize;
        merged.traces.truncate(search.limit as usize);
        let last = merged.traces.last().filter(|_| has_next_page);
        let next_page = last.and_then(|last| plan.page().order.position(last));
        let response = to_tempo_response(merged, blocks);
        Ok(PartialResult {
            value: SearchResult {
                response,
                explanation,
                reservations,
                large_split_traces,
                next_page,
            },
            missing,
        })
    }

    /// Leaves of earlier releases would ignore the page, and return their newest traces.
    fn check_sorting_supported(&self) -> Result<(), ServiceError> {
        let (level, needs) = (self.router.feature_level(), FeatureLevel::SORTED_SEARCH);
        if level >= needs {
            return Ok(());
        }
        let message = format!(
            "sorting and paging a search need feature level {needs}, but the cluster is at \
             {level}: see `clew cluster status`"
        );
        Err(ServiceError::new(ErrorKind::Conflict, "feature_level", message))
    }

    /// The split set: the traces that may have spans in several sources, and may overlap `range`.
    pub(crate) async fn split_set(
        &self,
        snapshot: &TenantSnapshot,
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<SplitSet, ServiceError> {
        let blocks: Vec<_> = snapshot
            .blocks_in(range, self.horizon(), true)
            .into_iter()
            .filter(|block| block.block.splits > 0)
            .collect();
        let lists = self.query_blocks(snapshot, &blocks, &SplitIdsLeafQuery, missing).await?;
        let ids = lists.into_iter().flatten().chain(snapshot.head_split_ids.iter().copied());
        Ok(ids.collect())
    }
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct SearchResult {
    pub response: tempopb::SearchResponse,
    pub explanation: QueryExplanation,
    /// The memory reserved for it.
    pub reservations: Vec<MemoryReservation>,
    /// The large split traces that were evaluated, whether they matched or not.
    pub large_split_traces: Vec<LargeSplitTrace>,
    /// Where the next page starts, if the request has a page and more traces match.
    pub next_page: Option<SearchAfter>,
}

/// How a search ran.
#[derive(Debug, Clone, Default)]
pub struct QueryExplanation {
    /// The plan, one line per step.
    pub plan: Vec<String>,
    /// The cost of each step, for one tenant after the other.
    pub steps: Vec<StepCost>,
}

/// The number and size of the blocks in a query's range, for the metrics in its response.
#[derive(Debug, Clone, Copy, Default)]
pub struct SearchExtent {
    pub blocks: u64,
    pub bytes: u64,
}

impl SearchExtent {
    pub(crate) fn from_blocks(blocks: &[BlockRef]) -> SearchExtent {
        let bytes = blocks.iter().map(|block| block.block.length).sum();
        SearchExtent { blocks: blocks.len() as u64, bytes }
    }

    pub(crate) fn add(&mut self, other: SearchExtent) {
        self.blocks += other.blocks;
        self.bytes += other.bytes;
    }
}

/// How much data a query read, as a message.
pub fn search_metrics(inspected: Inspected, extent: SearchExtent) -> tempopb::SearchMetrics {
    let Inspected { traces, spans, bytes, reads, read_bytes, .. } = inspected;
    let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
    tempopb::SearchMetrics {
        inspected_traces: small(traces),
        inspected_bytes: bytes,
        inspected_spans: spans,
        total_blocks: small(extent.blocks),
        total_block_bytes: extent.bytes,
        backend_reads: reads,
        backend_bytes: read_bytes,
        // Grafana shows the share of completed jobs, so a finished query reports one of one.
        completed_jobs: 1,
        total_jobs: 1,
        ..tempopb::SearchMetrics::default()
    }
}

fn to_tempo_response(
    response: query::SearchResponse,
    extent: SearchExtent,
) -> tempopb::SearchResponse {
    let metrics = search_metrics(response.inspected.unwrap_or_default(), extent);
    let mut traces = Vec::with_capacity(response.traces.len());
    traces.extend(response.traces.into_iter().filter_map(|found| Some(*found.metadata?)));
    tempopb::SearchResponse { traces, metrics: Some(metrics), ..Default::default() }
}
