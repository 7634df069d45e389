//! Runs searches, newest hours first.

mod horizon;
pub(crate) mod scan;
pub(crate) mod split_traces;

use async_trait::async_trait;
use clew_model::{TenantId, TimeRange};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_proto::tempopb;
use clew_query::{SearchAfter, SearchPlan, SortOrder, merge_search};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::future::BoxFuture;

use self::scan::{PartialSearch, SearchScan};
use crate::coordinator::QueryCoordinator;
use crate::cost::{StepCost, StepCosts};
use crate::error::{ReadResult, to_service_error};
use crate::fanout::resumable::ResumableScope;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SearchProgress;
use crate::queries::search::split_traces::LargeSplitTrace;
use crate::request::{SearchRequest, leaf_bounds, to_leaf_request};
use crate::run::SnapshotRead;
use crate::shard_groups::ShardQuery;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// The result of a search for one tenant.
pub(crate) struct TenantSearchResult {
    pub(crate) response: query::SearchResponse,
    reservation: MemoryReservation,
    extent: SearchExtent,
    costs: Vec<StepCost>,
    large: Vec<LargeSplitTrace>,
    /// The share of the shards that was read, unless that is all.
    share: Option<f64>,
}

/// A compiled search.
pub(crate) struct SearchRead<'a> {
    pub(crate) plan: &'a SearchPlan,
    pub(crate) search: &'a SearchRequest,
    pub(crate) progress: &'a SearchProgress,
    pub(crate) shards: ShardSelection<'a>,
}

#[async_trait]
impl SnapshotRead for SearchRead<'_> {
    type Value = TenantSearchResult;

    fn shards(&self) -> ShardSelection<'_> {
        self.shards
    }

    async fn read(
        &self,
        coordinator: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Value> {
        let SearchRead { plan, search, progress, .. } = self;
        let range = search.range.unwrap_or(TimeRange::ALL);
        snapshot.report_known_missing(range, missing);
        let (costs, mut extent) = (StepCosts::default(), SearchExtent::default());
        let scope = QueryScope::new(&coordinator.context, snapshot, range, last).with_costs(&costs);
        let mut scan = SearchScan {
            request: query::SearchRequest {
                tenant: snapshot.tenant.to_string(),
                ..to_leaf_request(search, &coordinator.context.config.query)
            },
            plan: SearchPlan::clone(plan),
            progress: SearchProgress::clone(progress),
            exemplars_only: search.exemplars_only,
            skipped: search.skipped_split_traces.iter().copied().collect(),
        };
        let (mut found, mut reservation) = (None, memory_budget::new_reservation());
        let mut sources = ResumableScope::new(scope, self.shards);
        for slice in scope.time_slices() {
            if slice != range {
                (scan.request.start_unix_nanos, scan.request.end_unix_nanos) =
                    leaf_bounds(Some(slice));
                scan.plan = SearchPlan::from_request(&scan.request).map_err(to_service_error)?;
            }
            extent.add(SearchExtent::from_blocks(&snapshot.blocks_in(slice, 0, false)));
            let mut part = loop {
                let scope = sources.current().with_range(slice);
                let part = scope.evaluate(&scan, &scan.skipped, missing).await;
                // There is no progress to keep yet.
                if found.is_none() {
                    break part?;
                }
                if let Some(part) = sources.finish_step(part, missing).await? {
                    break part;
                }
            };
            if let Some(newer) = found.take() {
                part = scan.merge(scope, [newer, part]).await?;
            }
            reservation.set(SearchScan::bytes(&part)).await?;
            if has_newest(&found.insert(part).response, plan, slice) {
                break;
            }
        }
        let PartialSearch { response, large } = found.unwrap_or_default();
        let all = snapshot.view.shards.len() as f64;
        let share = snapshot.shards.as_ref().map(|shards| shards.len() as f64 / all);
        Ok(TenantSearchResult {
            response,
            reservation,
            extent,
            costs: costs.into_steps(),
            large,
            share,
        })
    }
}

/// Whether no trace that ends before `slice` can get into the response.
fn has_newest(response: &query::SearchResponse, plan: &SearchPlan, slice: TimeRange) -> bool {
    let last = response.traces.get(plan.limit().saturating_sub(1));
    plan.page().order == SortOrder::NEWEST_FIRST
        && last.is_some_and(|last| last.start_unix_nanos >= slice.start.0)
}

impl QueryCoordinator {
    /// The matching traces of `tenants`: the newest, or the requested page.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid, or if nothing can be read.
    pub fn search<'a>(
        &'a self,
        tenants: &'a [TenantId],
        search: &'a SearchRequest,
        progress: &'a SearchProgress,
    ) -> BoxFuture<'a, Result<PartialResult<SearchResult>, ServiceError>> {
        Box::pin(async move {
            let request = to_leaf_request(search, &self.context.config.query);
            let plan = &SearchPlan::from_request(&request).map_err(to_service_error)?;
            if plan.is_empty() {
                let response = tempopb::SearchResponse {
                    metrics: Some(tempopb::SearchMetrics::default()),
                    ..tempopb::SearchResponse::default()
                };
                let explanation = QueryExplanation { plan: plan.explain(), steps: Vec::new() };
                let value = SearchResult { response, explanation, ..SearchResult::default() };
                return Ok(PartialResult { value, missing: MissingSources::default() });
            }
            let read = SearchRead { plan, search, progress, shards: ShardSelection::All };
            let (found, missing) = match search.range.filter(|_| search.exemplars_only) {
                Some(range) => self.search_sample(tenants, read, range).await?,
                None => self.run(tenants, &read).await?,
            };
            let mut blocks = SearchExtent::default();
            let mut explanation = QueryExplanation { plan: plan.explain(), steps: Vec::new() };
            let mut large_split_traces = Vec::new();
            let (mut responses, mut reservations) = (Vec::new(), Vec::new());
            for TenantSearchResult { response, reservation, extent, costs, large, .. } in found {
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
        })
    }

    /// Searches one shard, and then as many as it takes to reach the limit.
    async fn search_sample(
        &self,
        tenants: &[TenantId],
        read: SearchRead<'_>,
        range: TimeRange,
    ) -> Result<(Vec<TenantSearchResult>, MissingSources), ServiceError> {
        let mut share = 0.0;
        loop {
            let read = SearchRead { shards: ShardSelection::Sample(share, range), ..read };
            let (found, missing) = self.run(tenants, &read).await?;
            let traces: usize = found.iter().map(|of| of.response.traces.len()).sum();
            match found.iter().filter_map(|of| of.share).reduce(f64::max) {
                // Twice as many as should do, so that a third attempt is rare.
                Some(read_share) if traces < read.plan.limit() => {
                    share = read_share * 2.0 * read.plan.limit() as f64 / traces as f64;
                }
                _ => return Ok((found, missing)),
            }
        }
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
