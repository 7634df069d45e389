//! Runs searches, newest hours first.

mod horizon;
mod paused;
pub(crate) mod scan;
mod slices;
mod split_traces;
mod steps;
mod time_limit;

use async_trait::async_trait;
use clew_engine::{SearchAfter, SearchPlan, SortOrder, ValueSelector, merge_search};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_proto::tempopb;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;
use futures::future::BoxFuture;

use self::scan::{LargeSplitTrace, PartialSearch, SearchScan};
use self::slices::SlicedSearch;
pub use self::time_limit::SearchTimeLimit;
use crate::coordinator::QueryCoordinator;
use crate::cost::{StepCost, StepCosts};
use crate::error::ReadResult;
use crate::fanout::resumable::ResumableScope;
use crate::fanout::scope::QueryScope;
use crate::fanout::slow_blocks::SlowBlocks;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SearchProgress;
use crate::request::{SearchRequest, to_leaf_request};
use crate::run::SnapshotRead;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;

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
    pub(crate) selectors: &'a [ValueSelector],
    pub(crate) time_limit: Option<&'a SearchTimeLimit>,
}

#[async_trait]
impl SnapshotRead for SearchRead<'_> {
    type Value = TenantSearchResult;

    fn shards(&self) -> ShardSelection<'_> {
        self.shards
    }

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Value> {
        let SearchRead { plan, search, progress, shards, selectors, time_limit } = *self;
        let QueryScope { context, snapshot, range, .. } = scope;
        snapshot.report_known_missing(range, missing);
        let costs = StepCosts::default();
        let scan = SearchScan {
            request: query::SearchRequest {
                tenant: snapshot.tenant.to_string(),
                ..to_leaf_request(search, &context.config.query)
            },
            plan: plan.clone(),
            progress: progress.clone(),
            exemplars_only: search.exemplars_only,
            skipped: search.skipped_split_traces.iter().copied().collect(),
            slow: time_limit.map(|limit| SlowBlocks::new(limit.0.clone())),
        };
        let sources = ResumableScope::new(scope.with_costs(&costs), shards);
        let (deadline, is_resumed) = (time_limit.map(|it| &it.0), search.searched_after.is_some());
        let (PartialSearch { response, large }, extent, reservation) =
            SlicedSearch { scan, sources, selectors, deadline }
                .run_with_paused_traces(is_resumed, missing)
                .await?;
        let all = snapshot.view.shards.len() as f64;
        let share = snapshot.shards.as_ref().map(|shards| shards.len() as f64 / all);
        let costs = costs.into_steps();
        Ok(TenantSearchResult { response, reservation, extent, costs, large, share })
    }
}

/// If the page of a search for the newest traces is full: no trace that starts earlier can get onto it.
fn page_start(response: &query::SearchResponse, plan: &SearchPlan) -> Option<UnixNanos> {
    let last = response.traces.get(plan.limit().saturating_sub(1))?;
    (plan.page().order == SortOrder::NEWEST_FIRST).then_some(UnixNanos(last.start_unix_nanos))
}

/// Whether no trace that ends before `slice` can get into the response.
fn has_newest(response: &query::SearchResponse, plan: &SearchPlan, slice: TimeRange) -> bool {
    page_start(response, plan).is_some_and(|start| start >= slice.start)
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
        self.search_within(tenants, search, progress, None)
    }

    /// As [`QueryCoordinator::search`]. If a search for the newest traces reaches the time limit, the result
    /// has what it found, and [says how far it got](SearchResult::searched_after).
    ///
    /// # Errors
    /// As [`QueryCoordinator::search`].
    pub fn search_within<'a>(
        &'a self,
        tenants: &'a [TenantId],
        search: &'a SearchRequest,
        progress: &'a SearchProgress,
        time_limit: Option<&'a SearchTimeLimit>,
    ) -> BoxFuture<'a, Result<PartialResult<SearchResult>, ServiceError>> {
        Box::pin(async move {
            let plan = &search.plan(&self.context.config.query)?;
            if plan.is_empty() {
                let response = tempopb::SearchResponse {
                    metrics: Some(tempopb::SearchMetrics::default()),
                    ..tempopb::SearchResponse::default()
                };
                let explanation = QueryExplanation { plan: plan.explain(), steps: Vec::new() };
                let value = SearchResult { response, explanation, ..SearchResult::default() };
                return Ok(PartialResult::complete(value));
            }
            let time_limit = time_limit.filter(|_| plan.page().order == SortOrder::NEWEST_FIRST);
            // Examples are mostly of common values, and come from few blocks.
            let selectors = &match search.exemplars_only {
                true => Vec::new(),
                false => ValueSelector::all_of(&search.query),
            };
            let shards = ShardSelection::All;
            let read = SearchRead { plan, search, progress, shards, selectors, time_limit };
            let (found, mut missing) = match search.range.filter(|_| search.exemplars_only) {
                Some(range) => self.search_sample(tenants, read, range).await?,
                None => self.run(tenants, search.remaining_range(), &read).await?,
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
            let searched_after = time_limit::cut_short(&mut merged, plan, &mut missing);
            let has_next_page = merged.traces.len() > search.limit as usize;
            merged.traces.truncate(search.limit as usize);
            let last = merged.traces.last().filter(|_| has_next_page);
            let next_page = last.and_then(|last| plan.page().order.position(last));
            let metrics = Some(search_metrics(merged.inspected.unwrap_or_default(), blocks));
            let mut traces = Vec::with_capacity(merged.traces.len());
            traces.extend(merged.traces.into_iter().filter_map(|found| Some(*found.metadata?)));
            let response = tempopb::SearchResponse { traces, metrics, ..Default::default() };
            Ok(PartialResult {
                value: SearchResult {
                    response,
                    explanation,
                    reservations,
                    large_split_traces,
                    next_page,
                    searched_after,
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
            let (found, missing) = self.run(tenants, read.search.remaining_range(), &read).await?;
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
    /// If the time ran out: only the traces that start after this time were all searched.
    pub searched_after: Option<UnixNanos>,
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
