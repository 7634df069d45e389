//! Runs TraceQL metrics queries. Leaves count the spans of traces that are in a single source, and
//! the coordinator counts those of split traces. The merged counts become series.

mod passes;

use async_trait::async_trait;
use clew_block::StepGrid;
use clew_catalog::FeatureLevel;
use clew_model::TenantId;
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_query::{MetricsPlan, PartialMetrics, QueryError, SplitSet};
use clew_rollup::LONG_SPAN_NANOS;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use clew_traceql::ast::{MetricsExpr, MetricsQuery, Query, QueryBody};
use clew_traceql::series::StepSeries;

use super::search::{QueryExplanation, SearchExtent};
use crate::coordinator::QueryCoordinator;
use crate::cost::StepCost;
use crate::error::to_service_error;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::MetricsLeafQuery;
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SeriesProgress;
use crate::request::RequestRange;
use crate::request::metrics::MetricsRequest;
use crate::snapshot::coverage::SpanCoverage;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};

/// Number of blocks per querier that are read at a time. Their results are merged, and shown to
/// streaming clients, before the next ones are read.
const BLOCKS_AT_ONCE: usize = 128;

/// Series with more values than this are not shown while the query runs, only in the final
/// response.
const SHOWN_VALUES_MAX: u64 = 40_000;

/// The result of a metrics query.
#[derive(Debug)]
pub struct MetricsOutput {
    pub series: Vec<StepSeries>,
    pub inspected: Inspected,
    pub extent: SearchExtent,
    /// Where the series lack spans that are no longer stored.
    pub coverage: SpanCoverage,
    pub explanation: QueryExplanation,
    /// The memory reserved for it.
    pub reservation: MemoryReservation,
}

/// Which spans to [count](QueryCoordinator::count_spans).
#[derive(Debug, Clone)]
pub struct SpanCountQuery {
    /// A TraceQL span filter without its braces.
    pub condition: String,
    /// Whether every span counts once, regardless of its sample weight.
    pub as_stored: bool,
}

/// One metrics function of a query, such as one side of a division.
struct MetricsSubquery {
    request: query::MetricsRequest,
    plan: MetricsPlan,
}

/// A compiled metrics query. All of its subqueries read the same snapshot.
struct MetricsRead<'a> {
    parts: &'a [MetricsSubquery],
    range: RequestRange,
    progress: &'a SeriesProgress,
    streamed: Option<&'a MetricsRequest>,
}

/// The partial results for one tenant, one per subquery.
struct TenantPartials {
    partials: Vec<PartialMetrics>,
    extent: SearchExtent,
    coverage: SpanCoverage,
    costs: Vec<StepCost>,
    /// The memory reserved for them.
    reservation: MemoryReservation,
}

impl TenantPartials {
    /// Reserves memory for the current state, and for `more` bytes.
    async fn reserve_more(&mut self, more: u64) -> Result<(), ServiceError> {
        let kept = self.partials.iter().map(PartialMetrics::bytes).sum::<u64>();
        Ok(self.reservation.set(kept.saturating_add(more)).await?)
    }
}

#[async_trait]
impl SnapshotRead for MetricsRead<'_> {
    type Value = TenantPartials;

    async fn read(
        &self,
        coordinator: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TenantPartials>, ServiceError> {
        for part in self.parts {
            coordinator.check_text_search(&part.request.query)?;
        }
        let range = self.range;
        snapshot.report_known_missing(range, missing);
        let (split, nanos) =
            coordinator.timed(coordinator.split_set(snapshot, range, missing)).await;
        let split = split?;
        let split_count = split.ids().len() as u64;
        let listed = StepCost { kept: split_count, nanos, ..StepCost::new("list split traces", 0) };
        let coverage = snapshot.coverage(range);
        let mut tenant_partials = TenantPartials {
            partials: Vec::new(),
            extent: SearchExtent::default(),
            coverage: SpanCoverage { expired: coverage.expired, ..SpanCoverage::default() },
            costs: vec![listed],
            reservation: memory_budget::new_reservation(),
        };
        let (progress, streamed) = (self.progress, self.streamed);
        for part in self.parts {
            let run = SubqueryRun { coordinator, snapshot, range, last, part, progress, streamed };
            let mut plan = part.plan.clone();
            let partials = loop {
                match run.run(&plan, &split, missing, &mut tenant_partials).await? {
                    ReadStep::Moved => return Ok(ReadStep::Moved),
                    // A removed trace may be in the rollup of one block, and in the weights of another. So
                    // if one thinned block cannot use its rollup, none may.
                    ReadStep::Done(partials)
                        if plan.uses_rollups() && partials.thinned.is_known() =>
                    {
                        plan = plan.without_rollups()
                    }
                    ReadStep::Done(partials) => break partials,
                }
            };
            if !plan.uses_rollups() {
                tenant_partials
                    .coverage
                    .add_thinned(partials.thinned.covering(coverage.thinned), range);
            }
            tenant_partials.partials.push(partials);
        }
        Ok(ReadStep::Done(tenant_partials))
    }
}

/// Runs one subquery on one snapshot.
#[derive(Clone, Copy)]
struct SubqueryRun<'a> {
    coordinator: &'a QueryCoordinator,
    snapshot: &'a TenantSnapshot,
    range: RequestRange,
    last: bool,
    part: &'a MetricsSubquery,
    progress: &'a SeriesProgress,
    /// The request, if its series can be streamed while the query runs.
    streamed: Option<&'a MetricsRequest>,
}

impl SubqueryRun<'_> {
    async fn run(
        self,
        plan: &MetricsPlan,
        split: &SplitSet,
        missing: &mut MissingSources,
        tenant_partials: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let split = split.ids().iter().copied();
        if !plan.is_local() {
            return self
                .run_split_separately(&plan.with_split(split), missing, tenant_partials)
                .await;
        }
        let plan = plan.reporting_span_ids(split);
        let ReadStep::Done(partials) = self.query_sources(&plan, missing, tenant_partials).await?
        else {
            return Ok(ReadStep::Moved);
        };
        let repeated = partials.double_counted_traces();
        if repeated.is_empty() {
            return Ok(ReadStep::Done(partials));
        }
        self.run_split_separately(&plan.with_split(repeated), missing, tenant_partials).await
    }

    /// Leaves count the traces outside of the split set, and this process counts those in it.
    async fn run_split_separately(
        self,
        plan: &MetricsPlan,
        missing: &mut MissingSources,
        tenant_partials: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let ReadStep::Done(mut partials) =
            self.query_sources(plan, missing, tenant_partials).await?
        else {
            return Ok(ReadStep::Moved);
        };
        let SubqueryRun { coordinator, snapshot, range, last, progress, .. } = self;
        let run = SplitMetricsRun {
            coordinator,
            snapshot,
            range,
            last,
            plan,
            progress,
            partials: &mut partials,
        };
        match run.run(missing, tenant_partials).await? {
            ReadStep::Done(cost) => tenant_partials.costs.push(cost),
            ReadStep::Moved => return Ok(ReadStep::Moved),
        }
        Ok(ReadStep::Done(partials))
    }

    /// Runs the subquery on all blocks and heads, and merges their results.
    async fn query_sources(
        self,
        plan: &MetricsPlan,
        missing: &mut MissingSources,
        tenant_partials: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let SubqueryRun { coordinator, snapshot, range, last, part, progress, .. } = self;
        let wide = !plan.split().is_empty() && !plan.is_single_filter();
        let mut blocks = snapshot.remaining_blocks(range, coordinator.horizon(), wide, missing);
        if plan.uses_rollups() {
            blocks.extend(snapshot.sampled_out_in(range));
        }
        tenant_partials.extent = SearchExtent::from_blocks(&blocks);
        progress.add_steps(blocks.len() + snapshot.cuts.len());
        let mut sum = MergedPartials::new(plan, blocks.len());
        let queriers = coordinator.router.queriers().len().max(1);
        // All responses arrive together. Those of blocks get half as much memory as the sum, and so
        // do those of heads.
        let [block_plan, head_plan] =
            [queriers, snapshot.cuts.len()].map(|leaves| plan.with_memory_share(2 * leaves));
        let [request, head_request] = [&block_plan, &head_plan].map(|of| of.request(&part.request));
        let leaf_query = MetricsLeafQuery { request: &request, plan: &block_plan };
        let head_query = MetricsLeafQuery { request: &head_request, plan: &head_plan };
        let mut rounds = blocks.chunks(BLOCKS_AT_ONCE * queriers);
        let newest = rounds.next().unwrap_or_default();
        let ((newest_parts, blocks_nanos), (heads, heads_nanos)) = futures::join!(
            coordinator.timed(coordinator.query_blocks(snapshot, newest, &leaf_query, missing)),
            coordinator.timed(coordinator.query_heads(snapshot, &head_query))
        );
        let ReadStep::Done(heads) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let mut heads_cost = StepCost::new("count in heads", heads.len());
        heads_cost.nanos = heads_nanos;
        let heads: Vec<PartialMetrics> = heads.into_iter().map(|(_, part)| part).collect();
        heads.iter().for_each(|part| heads_cost.add(0, Some(&part.inspected)));
        sum.add(heads, tenant_partials).await?;
        progress.advance(snapshot.cuts.len());
        self.add_blocks(&mut sum, newest_parts?, blocks_nanos, tenant_partials).await?;
        progress.advance(newest.len());
        for blocks in rounds {
            self.publish_progress(&sum.partials).await?;
            let pending_parts = coordinator.query_blocks(snapshot, blocks, &leaf_query, missing);
            let (parts, nanos) = coordinator.timed(pending_parts).await;
            self.add_blocks(&mut sum, parts?, nanos, tenant_partials).await?;
            progress.advance(blocks.len());
        }
        self.publish_progress(&sum.partials).await?;
        tenant_partials.costs.extend([sum.cost, heads_cost]);
        Ok(ReadStep::Done(sum.partials))
    }

    async fn add_blocks(
        self,
        sum: &mut MergedPartials,
        parts: Vec<PartialMetrics>,
        nanos: u64,
        tenant_partials: &mut TenantPartials,
    ) -> Result<(), ServiceError> {
        sum.cost.nanos = sum.cost.nanos.saturating_add(nanos);
        parts.iter().for_each(|part| sum.cost.add(0, Some(&part.inspected)));
        // The span limit does not apply to spans that were counted from indexes.
        self.coordinator.check_cost(&Inspected { spans: 0, ..sum.cost.inspected })?;
        sum.add(parts, tenant_partials).await
    }

    /// Shows the current results to streaming clients.
    async fn publish_progress(self, partials: &PartialMetrics) -> Result<(), ServiceError> {
        let Some(metrics) = self.streamed.filter(|_| self.progress.is_update_due()) else {
            return Ok(());
        };
        if partials.values().is_ok_and(|values| values <= SHOWN_VALUES_MAX) {
            let (partials, expr, window) = (partials.clone(), metrics.expr.clone(), metrics.window);
            let finish = move || partials.finish(window).map(|own| expr.combine(vec![own]));
            let mut series = self.coordinator.compute(finish).await?.map_err(to_service_error)?;
            // Clients keep every exemplar that they receive, but better ones may still be found.
            series.iter_mut().for_each(|series| series.exemplars.clear());
            self.progress.publish(series);
        }
        Ok(())
    }
}

/// The sum of the results so far.
struct MergedPartials {
    partials: PartialMetrics,
    /// The cost of blocks.
    cost: StepCost,
}

impl MergedPartials {
    fn new(plan: &MetricsPlan, blocks: usize) -> MergedPartials {
        MergedPartials {
            partials: PartialMetrics::empty(plan),
            cost: StepCost::new("count in blocks", blocks),
        }
    }

    async fn add(
        &mut self,
        parts: Vec<PartialMetrics>,
        tenant_partials: &mut TenantPartials,
    ) -> Result<(), ServiceError> {
        let more = parts.iter().map(PartialMetrics::bytes).sum::<u64>();
        tenant_partials.reserve_more(self.partials.bytes().saturating_add(more)).await?;
        for part in parts {
            self.partials.merge(part).map_err(to_service_error)?;
        }
        tenant_partials.reserve_more(self.partials.bytes()).await
    }
}

/// Runs one subquery on the traces in the split set.
struct SplitMetricsRun<'a> {
    coordinator: &'a QueryCoordinator,
    snapshot: &'a TenantSnapshot,
    range: RequestRange,
    last: bool,
    plan: &'a MetricsPlan,
    progress: &'a SeriesProgress,
    partials: &'a mut PartialMetrics,
}

impl SplitMetricsRun<'_> {
    /// Fetches the traces in batches, and counts their spans.
    async fn run(
        self,
        missing: &mut MissingSources,
        tenant_partials: &mut TenantPartials,
    ) -> Result<ReadStep<StepCost>, ServiceError> {
        let SplitMetricsRun { coordinator, snapshot, range, last, plan, progress, partials } = self;
        let mut ids = std::mem::take(&mut partials.split);
        ids.sort_unstable();
        ids.dedup();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut pending = PendingSplitTraces::new(&ids);
        progress.add_steps(pending.steps());
        loop {
            let next = coordinator.next_whole_traces(snapshot, &mut pending, range, last, missing);
            let (next, nanos) = coordinator.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let mut whole = match next? {
                ReadStep::Done(Some(whole)) => whole,
                ReadStep::Done(None) => return Ok(ReadStep::Done(cost)),
                ReadStep::Moved => return Ok(ReadStep::Moved),
            };
            // The rollups already count the dropped traces that a weight stands for.
            if plan.uses_rollups() {
                whole.weights.clear();
            }
            let count = |traces| {
                coordinator.blocks.engine().metrics_from_traces(traces, &whole.weights, plan)
            };
            for part in count_skipping_damaged(whole.traces, missing, count).await? {
                cost.add(0, Some(&part.inspected));
                coordinator.check_cost(&cost.inspected)?;
                partials.merge(part).map_err(to_service_error)?;
            }
            tenant_partials.reserve_more(partials.bytes()).await?;
            progress.advance(1);
        }
    }
}

impl QueryCoordinator {
    /// For each query, the number of matching spans in each step. All read the same snapshot. As in
    /// rollups, [long](LONG_SPAN_NANOS) spans count when they end.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub async fn count_spans(
        &self,
        tenant: &TenantId,
        queries: &[SpanCountQuery],
        grid: StepGrid,
    ) -> Result<PartialResult<Vec<Vec<f64>>>, ServiceError> {
        let duration = |op: &str| format!(" && duration {op} {LONG_SPAN_NANOS}ns");
        let classes = match self.router.feature_level() >= FeatureLevel::PARTITIONED_ROLLUPS {
            true => vec![(duration("<="), false), (duration(">"), true)],
            false => vec![(String::new(), false)],
        };
        let mut parts = Vec::new();
        for SpanCountQuery { condition, as_stored } in queries {
            for (class, by_end) in &classes {
                let request = query::MetricsRequest {
                    query: format!("{{ ({condition}){class} }} | count_over_time()"),
                    series_max: 1,
                    as_stored: *as_stored,
                    by_end: *by_end,
                    ..Default::default()
                };
                parts.push(self.compile_subquery(request, grid).map_err(to_service_error)?);
            }
        }
        let (range, progress) = (RequestRange::from_grid(grid), &SeriesProgress::default());
        let read = MetricsRead { parts: &parts, range, progress, streamed: None };
        let (all_partials, missing) = self.run(std::slice::from_ref(tenant), &read).await?;
        let partials =
            all_partials.into_iter().flat_map(|tenant_partials| tenant_partials.partials);
        let mut sums = vec![vec![0.0; grid.count() as usize]; queries.len()];
        for (at, partial) in partials.enumerate() {
            for series in partial.finish(grid.step()).map_err(to_service_error)? {
                let steps = sums[at / classes.len()].iter_mut().zip(series.values);
                steps.filter(|(_, count)| !count.is_nan()).for_each(|(sum, count)| *sum += count);
            }
        }
        Ok(PartialResult { value: sums, missing })
    }

    fn subquery_for(
        &self,
        query: &MetricsQuery,
        metrics: &MetricsRequest,
    ) -> Result<MetricsSubquery, QueryError> {
        let expr = MetricsExpr::Query(Box::new(query.clone()));
        let request = query::MetricsRequest {
            query: Query { body: QueryBody::Metrics(expr), hints: Vec::new() }.to_string(),
            exemplars: metrics.exemplars,
            series_max: metrics.series_max,
            as_stored: metrics.as_stored,
            without_rollups: metrics.without_rollups,
            ..query::MetricsRequest::default()
        };
        self.compile_subquery(request, metrics.grid)
    }

    fn compile_subquery(
        &self,
        request: query::MetricsRequest,
        grid: StepGrid,
    ) -> Result<MetricsSubquery, QueryError> {
        let limits = &self.config.query;
        let request = query::MetricsRequest {
            after_unix_nanos: grid.after(),
            step_nanos: grid.step(),
            steps: grid.count(),
            weight_attribute: limits.weight_attribute.clone(),
            ..request
        };
        let plan = MetricsPlan::from_request(&request, limits.samples_max)?;
        Ok(MetricsSubquery { request, plan })
    }
}
