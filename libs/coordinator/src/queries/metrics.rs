//! Runs metrics queries. Leaves count the spans of traces that are in one place, and the root
//! counts those of split traces. Together, they become series.

use async_trait::async_trait;
use clew_block::StepGrid;
use clew_model::TenantId;
use clew_proto::query::v1::{self as query, Inspected};
use clew_query::{MetricsPlan, PartialMetrics, QueryError, SplitSet};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use clew_traceql::ast::{MetricsExpr, MetricsQuery, Query, QueryBody};
use clew_traceql::series::StepSeries;

use super::search::{QueryExplanation, SearchExtent};
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::MetricsLeafQuery;
use crate::fanout::local_blocks::to_service_error;
use crate::fanout::run::{ReadStep, SnapshotRead};
use crate::partial::missing::MissingSources;
use crate::request::RequestRange;
use crate::request::metrics::MetricsRequest;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::batches::{PendingSplitTraces, count_sound};
use crate::{PartialResult, QueryCoordinator, SeriesProgress, StepCost};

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
    pub reach: SearchExtent,
    pub explanation: QueryExplanation,
    /// The memory reserved for it.
    pub reservation: MemoryReservation,
}

/// One function of a query.
struct MetricsSubquery {
    request: query::MetricsRequest,
    plan: MetricsPlan,
}

/// A compiled metrics query. All of its functions read the same cut.
struct MetricsRead<'a> {
    parts: &'a [MetricsSubquery],
    range: RequestRange,
    progress: &'a SeriesProgress,
    shown: Option<&'a MetricsRequest>,
}

/// The results for one tenant, by function.
struct TenantPartials {
    measured: Vec<PartialMetrics>,
    reach: SearchExtent,
    costs: Vec<StepCost>,
    /// The memory reserved for them.
    reservation: MemoryReservation,
}

impl TenantPartials {
    /// Reserves memory for the current state, and for `more` bytes.
    async fn make_room(&mut self, more: u64) -> Result<(), ServiceError> {
        let kept = self.measured.iter().map(PartialMetrics::bytes).sum::<u64>();
        Ok(self.reservation.set(kept.saturating_add(more)).await?)
    }
}

#[async_trait]
impl SnapshotRead for MetricsRead<'_> {
    type Value = TenantPartials;

    async fn read(
        &self,
        root: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TenantPartials>, ServiceError> {
        let range = self.range;
        snapshot.report_known_missing(range, missing);
        let (split, nanos) = root.timed(root.split_set(snapshot, range, missing)).await;
        let split = split?;
        let named = split.ids().len() as u64;
        let listed = StepCost { kept: named, nanos, ..StepCost::new("list split traces", 0) };
        let mut of_tenant = TenantPartials {
            measured: Vec::new(),
            reach: SearchExtent::default(),
            costs: vec![listed],
            reservation: memory_budget::new_reservation(),
        };
        let (progress, shown) = (self.progress, self.shown);
        for part in self.parts {
            let counting = SubqueryRun { root, snapshot, range, last, part, progress, shown };
            let ReadStep::Done(measured) = counting.run(&split, missing, &mut of_tenant).await?
            else {
                return Ok(ReadStep::Moved);
            };
            of_tenant.measured.push(measured);
        }
        Ok(ReadStep::Done(of_tenant))
    }
}

/// One function of a query on one cut.
#[derive(Clone, Copy)]
struct SubqueryRun<'a> {
    root: &'a QueryCoordinator,
    snapshot: &'a TenantSnapshot,
    range: RequestRange,
    last: bool,
    part: &'a MetricsSubquery,
    progress: &'a SeriesProgress,
    /// The request, if its series can be shown while the query runs.
    shown: Option<&'a MetricsRequest>,
}

impl SubqueryRun<'_> {
    async fn run(
        self,
        split: &SplitSet,
        missing: &mut MissingSources,
        of_tenant: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let plan = &self.part.plan;
        let split = split.ids().iter().copied();
        if !plan.is_local() {
            return self.run_split_separately(&plan.with_split(split), missing, of_tenant).await;
        }
        let plan = plan.reporting_span_ids(split);
        let ReadStep::Done(measured) = self.query_sources(&plan, missing, of_tenant).await? else {
            return Ok(ReadStep::Moved);
        };
        let repeated = measured.double_counted_traces();
        if repeated.is_empty() {
            return Ok(ReadStep::Done(measured));
        }
        self.run_split_separately(&plan.with_split(repeated), missing, of_tenant).await
    }

    /// Leaves count the traces outside of F, and this process counts those in F.
    async fn run_split_separately(
        self,
        plan: &MetricsPlan,
        missing: &mut MissingSources,
        of_tenant: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let ReadStep::Done(mut measured) = self.query_sources(plan, missing, of_tenant).await?
        else {
            return Ok(ReadStep::Moved);
        };
        let SubqueryRun { root, snapshot, range, last, progress, .. } = self;
        let gathering = SplitMetricsRun {
            root,
            snapshot,
            range,
            last,
            plan,
            progress,
            measured: &mut measured,
        };
        match gathering.run(missing, of_tenant).await? {
            ReadStep::Done(cost) => of_tenant.costs.push(cost),
            ReadStep::Moved => return Ok(ReadStep::Moved),
        }
        Ok(ReadStep::Done(measured))
    }

    /// Counts in all places.
    async fn query_sources(
        self,
        plan: &MetricsPlan,
        missing: &mut MissingSources,
        of_tenant: &mut TenantPartials,
    ) -> Result<ReadStep<PartialMetrics>, ServiceError> {
        let SubqueryRun { root, snapshot, range, last, part, progress, .. } = self;
        let wide = !plan.split().is_empty() && !plan.is_single_filter();
        let blocks = snapshot.remaining_blocks(range, root.horizon(), wide, missing);
        of_tenant.reach = SearchExtent::from_blocks(&blocks);
        progress.add_steps(blocks.len() + snapshot.cuts.len());
        let request = plan.request(&part.request);
        let question = MetricsLeafQuery { request: &request, plan };
        let mut sum = MergedPartials::new(plan, blocks.len());
        let queriers = root.router.queriers().len().max(1);
        let mut rounds = blocks.chunks(BLOCKS_AT_ONCE * queriers);
        let newest = rounds.next().unwrap_or_default();
        let ((of_newest, blocks_nanos), (heads, heads_nanos)) = futures::join!(
            root.timed(root.query_blocks(snapshot, newest, &question, missing)),
            root.timed(root.query_heads(snapshot, &question))
        );
        let ReadStep::Done(heads) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let mut of_heads = StepCost::new("count in heads", heads.len());
        of_heads.nanos = heads_nanos;
        let heads: Vec<PartialMetrics> = heads.into_iter().map(|(_, part)| part).collect();
        heads.iter().for_each(|part| of_heads.add(0, Some(&part.inspected)));
        sum.add(heads, of_tenant).await?;
        progress.advance(snapshot.cuts.len());
        self.add_blocks(&mut sum, of_newest?, blocks_nanos, of_tenant).await?;
        progress.advance(newest.len());
        for blocks in rounds {
            self.publish_progress(&sum.measured).await?;
            let asked = root.query_blocks(snapshot, blocks, &question, missing);
            let (parts, nanos) = root.timed(asked).await;
            self.add_blocks(&mut sum, parts?, nanos, of_tenant).await?;
            progress.advance(blocks.len());
        }
        self.publish_progress(&sum.measured).await?;
        of_tenant.costs.extend([sum.cost, of_heads]);
        Ok(ReadStep::Done(sum.measured))
    }

    async fn add_blocks(
        self,
        sum: &mut MergedPartials,
        parts: Vec<PartialMetrics>,
        nanos: u64,
        of_tenant: &mut TenantPartials,
    ) -> Result<(), ServiceError> {
        sum.cost.nanos = sum.cost.nanos.saturating_add(nanos);
        parts.iter().for_each(|part| sum.cost.add(0, Some(&part.inspected)));
        // There is no limit on spans that were counted by indexes.
        self.root.check_cost(&Inspected { spans: 0, ..sum.cost.inspected })?;
        sum.add(parts, of_tenant).await
    }

    /// Shows the current results to streaming clients.
    async fn publish_progress(self, measured: &PartialMetrics) -> Result<(), ServiceError> {
        let Some(ask) = self.shown.filter(|_| self.progress.is_awaited()) else { return Ok(()) };
        if measured.values().is_ok_and(|values| values <= SHOWN_VALUES_MAX) {
            let (measured, expr, window) = (measured.clone(), ask.expr.clone(), ask.window);
            let finish = move || measured.finish(window).map(|own| expr.combine(vec![own]));
            let mut series = self.root.compute(finish).await?.map_err(to_service_error)?;
            // Clients keep every exemplar that they receive, but better ones may still be found.
            series.iter_mut().for_each(|series| series.exemplars.clear());
            self.progress.publish(series);
        }
        Ok(())
    }
}

/// The sum of the results so far.
struct MergedPartials {
    measured: PartialMetrics,
    /// The cost of blocks.
    cost: StepCost,
}

impl MergedPartials {
    fn new(plan: &MetricsPlan, blocks: usize) -> MergedPartials {
        MergedPartials {
            measured: PartialMetrics::empty(plan),
            cost: StepCost::new("count in blocks", blocks),
        }
    }

    async fn add(
        &mut self,
        parts: Vec<PartialMetrics>,
        of: &mut TenantPartials,
    ) -> Result<(), ServiceError> {
        let more = parts.iter().map(PartialMetrics::bytes).sum::<u64>();
        of.make_room(self.measured.bytes().saturating_add(more)).await?;
        for part in parts {
            self.measured.merge(part).map_err(to_service_error)?;
        }
        of.make_room(self.measured.bytes()).await
    }
}

/// The traces in F, for one function.
struct SplitMetricsRun<'a> {
    root: &'a QueryCoordinator,
    snapshot: &'a TenantSnapshot,
    range: RequestRange,
    last: bool,
    plan: &'a MetricsPlan,
    progress: &'a SeriesProgress,
    measured: &'a mut PartialMetrics,
}

impl SplitMetricsRun<'_> {
    /// Gathers them a few at a time, and counts their spans.
    async fn run(
        self,
        missing: &mut MissingSources,
        of_tenant: &mut TenantPartials,
    ) -> Result<ReadStep<StepCost>, ServiceError> {
        let SplitMetricsRun { root, snapshot, range, last, plan, progress, measured } = self;
        let mut ids = std::mem::take(&mut measured.split);
        ids.sort_unstable();
        ids.dedup();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut waiting = PendingSplitTraces::new(&ids);
        progress.add_steps(waiting.steps());
        loop {
            let next = root.next_whole_traces(snapshot, &mut waiting, range, last, missing);
            let (next, nanos) = root.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let whole = match next? {
                ReadStep::Done(Some(whole)) => whole,
                ReadStep::Done(None) => return Ok(ReadStep::Done(cost)),
                ReadStep::Moved => return Ok(ReadStep::Moved),
            };
            let count =
                |traces| root.blocks.engine().metrics_from_traces(traces, &whole.weights, plan);
            for part in count_sound(whole.traces, missing, count).await? {
                cost.add(0, Some(&part.inspected));
                root.check_cost(&cost.inspected)?;
                measured.merge(part).map_err(to_service_error)?;
            }
            of_tenant.make_room(measured.bytes()).await?;
            progress.advance(1);
        }
    }
}

impl QueryCoordinator {
    /// The series of a metrics query over the spans of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid or exceeds a limit, or if nothing can be read.
    pub async fn metrics(
        &self,
        tenants: &[TenantId],
        ask: &MetricsRequest,
        progress: &SeriesProgress,
    ) -> Result<PartialResult<MetricsOutput>, ServiceError> {
        let parts = ask.expr.queries().into_iter().map(|query| self.subquery_for(query, ask));
        let parts = parts.collect::<Result<Vec<_>, _>>().map_err(to_service_error)?;
        let shown = (tenants.len() == 1 && ask.is_monotonic()).then_some(ask);
        let measuring = MetricsRead { parts: &parts, range: ask.range(), progress, shown };
        let (of_tenants, missing) = self.run(tenants, &measuring).await?;
        let (mut reach, mut explanation) = (SearchExtent::default(), QueryExplanation::default());
        for part in &parts {
            if parts.len() > 1 {
                explanation.plan.push(format!("for {}", part.request.query));
            }
            explanation.plan.extend(part.plan.explain());
        }
        let mut sums: Vec<PartialMetrics> =
            parts.iter().map(|part| PartialMetrics::empty(&part.plan)).collect();
        let mut reservations = Vec::new();
        for TenantPartials { measured, reach: of_tenant, costs, reservation } in of_tenants {
            reach.add(of_tenant);
            reservations.push(reservation);
            explanation.steps.extend(costs);
            for (sum, measured) in sums.iter_mut().zip(measured) {
                sum.merge(measured).map_err(to_service_error)?;
            }
        }
        let mut inspected = StepCost::new("all", 0);
        sums.iter().for_each(|sum| inspected.add(0, Some(&sum.inspected)));
        let values = sums.iter().map(PartialMetrics::values).sum::<Result<u64, _>>();
        let mut reservation = memory_budget::new_reservation();
        reservation
            .grow(values.map_err(to_service_error)?.saturating_mul(size_of::<f64>() as u64))
            .await?;
        let (expr, window) = (ask.expr.clone(), ask.window);
        let finish = move || {
            let each: Result<_, _> = sums.into_iter().map(|sum| sum.finish(window)).collect();
            each.map(|each| expr.combine(each))
        };
        let series: Vec<StepSeries> = self.compute(finish).await?.map_err(to_service_error)?;
        drop(reservations);
        let inspected = inspected.inspected;
        let value = MetricsOutput { series, inspected, reach, explanation, reservation };
        Ok(PartialResult { value, missing })
    }

    /// For each filter, the number of spans that pass it in each step. All read the same cut.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub async fn count_spans<const N: usize>(
        &self,
        tenant: &TenantId,
        filters: &[String; N],
        grid: StepGrid,
        as_stored: bool,
    ) -> Result<PartialResult<[Vec<f64>; N]>, ServiceError> {
        let part = |filter: &String| {
            let query = format!("{filter} | count_over_time()");
            let request =
                query::MetricsRequest { query, series_max: 1, as_stored, ..Default::default() };
            self.compile_subquery(request, grid).map_err(to_service_error)
        };
        let parts = filters.iter().map(part).collect::<Result<Vec<_>, _>>()?;
        let (range, progress) = (RequestRange::from_grid(grid), &SeriesProgress::default());
        let measuring = MetricsRead { parts: &parts, range, progress, shown: None };
        let (of_tenants, missing) = self.run(std::slice::from_ref(tenant), &measuring).await?;
        let measured = of_tenants.into_iter().flat_map(|of_tenant| of_tenant.measured);
        let series: Result<Vec<_>, _> = measured.map(|one| one.finish(grid.step())).collect();
        let mut series = series.map_err(to_service_error)?.into_iter();
        let mut next = || Some(series.next()?.pop()?.values);
        Ok(PartialResult { value: std::array::from_fn(|_| next().unwrap_or_default()), missing })
    }

    fn subquery_for(
        &self,
        query: &MetricsQuery,
        ask: &MetricsRequest,
    ) -> Result<MetricsSubquery, QueryError> {
        let expr = MetricsExpr::Query(Box::new(query.clone()));
        let request = query::MetricsRequest {
            query: Query { body: QueryBody::Metrics(expr), hints: Vec::new() }.to_string(),
            exemplars: ask.exemplars,
            series_max: ask.series_max,
            as_stored: ask.as_stored,
            ..query::MetricsRequest::default()
        };
        self.compile_subquery(request, ask.grid)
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
