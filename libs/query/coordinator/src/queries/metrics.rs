//! Runs TraceQL metrics queries: from rollups as far as these give the same answer, and otherwise from
//! spans. The merged counts become series.

mod block_sample;
mod estimate;
mod from_rollups;
mod passes;
mod recent_steps;
mod sampling;
pub(crate) mod scan;
mod shared_rollups;

use async_trait::async_trait;
use clew_block::StepGrid;
use clew_engine::{PartialMetrics, RollupEstimator, RollupPlan, ValueSelector};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::Inspected;
use clew_rollup::{LONG_SPAN_NANOS, RollupOptions};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use clew_traceql::ast::{MetricsFunction, MetricsQuery, Query};
use clew_traceql::series::StepSeries;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, ParsedQuery, Static};
use futures::future::BoxFuture;

use self::scan::{MetricsScan, MetricsSum, with_grid};
use super::search::{QueryExplanation, SearchExtent};
use crate::coordinator::QueryCoordinator;
use crate::cost::{StepCost, StepCosts};
use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::freshness::ReadFreshness;
use crate::narrowing::{MatchLocation, ThinnedBlocks};
use crate::partial::missing::{MissingSources, PartialResult};
use crate::request::grid_range;
use crate::request::metrics::MetricsSampling;
use crate::rollup_cache::{RollupReader, RollupStore};
use crate::run::SnapshotRead;
use crate::snapshot::coverage::SpanCoverage;
use crate::split::paused::{PauseQuery, PausedTraces};

/// The result of a metrics query.
#[derive(Debug)]
pub struct MetricsOutput {
    pub series: Vec<StepSeries>,
    pub inspected: Inspected,
    pub extent: SearchExtent,
    /// Where the series lack spans that are no longer stored.
    pub coverage: SpanCoverage,
    /// Whether the request has allowed an [estimate](MetricsSampling::Estimate), and got one.
    pub is_estimate: bool,
    pub explanation: QueryExplanation,
    /// The memory reserved for it.
    pub reservation: MemoryReservation,
}

/// Which spans to [count](QueryCoordinator::count_spans).
#[derive(Debug, Clone)]
pub struct SpanCountQuery {
    pub filter: FieldExpr,
    /// Whether every span counts once, regardless of its sample weight.
    pub as_stored: bool,
}

/// A compiled metrics query. All of its subqueries read the same snapshot.
struct MetricsRead<'a> {
    store: &'a RollupStore,
    parts: &'a [MetricsScan<'a>],
    sampling: MetricsSampling,
    options: RollupOptions,
    freshness: ReadFreshness,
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

#[async_trait]
impl SnapshotRead for MetricsRead<'_> {
    type Value = TenantPartials;

    fn only_rollups(&self, range: TimeRange) -> Option<(Vec<RollupPlan>, &ReadFreshness)> {
        let plan = |MetricsScan { plan, .. }: &MetricsScan<'_>| {
            let selection = match self.sampling {
                MetricsSampling::Exemplars => return None,
                MetricsSampling::Estimate => {
                    RollupEstimator::new(plan, &self.options)?.selection().clone()
                }
                _ => plan.select_rollup(&self.options)?,
            };
            // The seconds before or after whole minutes are counted from spans.
            Some(RollupPlan::new(selection).with_options(self.options.clone()))
                .filter(|plan| plan.range() == range)
        };
        Some((self.parts.iter().map(plan).collect::<Option<_>>()?, &self.freshness))
    }

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<TenantPartials> {
        let QueryScope { snapshot, range, .. } = scope;
        snapshot.report_known_missing(range, missing);
        let (costs, mut reservation) = (StepCosts::default(), memory_budget::new_reservation());
        let scope = scope.with_costs(&costs);
        let mut coverage =
            SpanCoverage { expired: snapshot.coverage(range).expired, ..SpanCoverage::default() };
        let mut partials = Vec::new();
        for scan in self.parts {
            let partial = Box::pin(self.count(scope, scan, &mut coverage, missing)).await?;
            reservation.grow(partial.bytes()).await?;
            partials.push(partial);
        }
        let extent = SearchExtent::from_blocks(&snapshot.blocks_in(range));
        Ok(TenantPartials { partials, extent, coverage, costs: costs.into_steps(), reservation })
    }
}

impl<'a> MetricsRead<'a> {
    fn new(
        coordinator: &'a QueryCoordinator,
        parts: &'a [MetricsScan<'a>],
        sampling: MetricsSampling,
    ) -> Self {
        let options = coordinator.rollup_options();
        let freshness = ReadFreshness::current(coordinator.clock());
        MetricsRead { store: &coordinator.rollup_store, parts, sampling, options, freshness }
    }

    async fn count(
        &self,
        scope: QueryScope<'_>,
        scan: &MetricsScan<'_>,
        coverage: &mut SpanCoverage,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let max_age = self.freshness.max_age().unwrap_or_default();
        let reader = RollupReader { store: self.store, scope, max_age };
        match self.sampling {
            MetricsSampling::Never | MetricsSampling::IfNeeded(_) => {}
            MetricsSampling::Estimate => {
                let estimate = Box::pin(scan.estimate_from_rollups(reader, missing));
                return match estimate.await? {
                    Some(partial) => Ok(partial),
                    None => count_stored(scope, scan, self.sampling, coverage, missing).await,
                };
            }
            MetricsSampling::Exemplars => return scan.count_exemplars(scope).await,
        }
        let of_rollups = Box::pin(scan.count_rollups(reader, missing)).await?;
        let Some((counted, partial)) = of_rollups else {
            return count_stored(scope, scan, self.sampling, coverage, missing).await;
        };
        let mut sum = MetricsSum::new(&scan.plan);
        sum.add(scope, vec![partial]).await?;
        let before = TimeRange { end: UnixNanos(counted.start.0 - 1), ..scope.range };
        let after = TimeRange { start: UnixNanos(counted.end.0.saturating_add(1)), ..scope.range };
        // These are mostly less than a minute, which needs no rollups and no sample.
        let scan = MetricsScan { plan: scan.plan.without_rollups(), ..scan.clone() };
        for rest in [before, after] {
            if rest.start <= rest.end {
                let (scope, sampling) = (scope.with_range(rest), MetricsSampling::Never);
                let part = count_stored(scope, &scan, sampling, coverage, missing).await?;
                sum.add(scope, vec![part]).await?;
            }
        }
        Ok(sum.partial)
    }
}

/// Counts what each source has, and records where that lacks the spans that sampling has removed.
async fn count_stored(
    scope: QueryScope<'_>,
    scan: &MetricsScan<'_>,
    sampling: MetricsSampling,
    coverage: &mut SpanCoverage,
    missing: &mut MissingSources,
) -> ReadResult<PartialMetrics> {
    let with_heads = scope.snapshot_with_heads(missing).await?;
    let scope = scope.narrowed_to(with_heads.as_ref().unwrap_or(scope.snapshot));
    let selectors = ValueSelector::all_of(&scan.query);
    let location = match scan.plan.uses_rollups() {
        true => MatchLocation::Anywhere,
        false => Box::pin(scope.locate_matches(&selectors, ThinnedBlocks::Reported)).await?,
    };
    let reads_logs = scan.plan.log_plan().is_some();
    let paused = match (sampling, scan.plan.is_local()) {
        // An estimate counts each fragment on its own anyway.
        (MetricsSampling::Estimate, _) => PausedTraces::default(),
        (_, true) => Box::pin(scope.traces_with_long_spans(reads_logs, missing)).await?,
        (_, false) => {
            let query = PauseQuery { reads_logs, ..PauseQuery::of_range(scope.range, &selectors) };
            scope.paused_traces(query, missing).await?
        }
    };
    let (whole, scope) = (scope, location.narrow(scope));
    let mut scan = MetricsScan { skipped: paused.ids(), ..scan.clone() };
    loop {
        let partial = Box::pin(scan.count_or_sample(scope, sampling, missing)).await?;
        if !scan.plan.uses_rollups() {
            coverage.add_thinned(
                partial.thinned.covering(scope.snapshot.coverage(scope.range).thinned),
                scope.range,
            );
        } else if partial.thinned.is_known() {
            // A removed trace may be in the rollup of one block, and in the weights of another. So
            // if one thinned block cannot use its rollup, none may.
            scan.plan = scan.plan.without_rollups();
            continue;
        }
        return Box::pin(scan.add_paused_traces(whole, &paused, partial, missing)).await;
    }
}

impl QueryCoordinator {
    /// For each query, the number of matching spans in each step. All read the same snapshot. As in
    /// rollups, [long](LONG_SPAN_NANOS) spans count when they end.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if nothing can be read.
    pub fn count_spans<'a>(
        &'a self,
        tenant: &'a TenantId,
        queries: &'a [SpanCountQuery],
        grid: StepGrid,
    ) -> BoxFuture<'a, Result<PartialResult<Vec<Vec<f64>>>, ServiceError>> {
        Box::pin(async move {
            let duration = |op| {
                let long = Static::Duration(LONG_SPAN_NANOS.cast_signed());
                FieldExpr::compare(FieldRef::intrinsic(Intrinsic::Duration), op, long)
            };
            let classes = [(duration(CompareOp::Le), false), (duration(CompareOp::Gt), true)];
            let mut parts = Vec::new();
            for SpanCountQuery { filter, as_stored } in queries {
                for (class, by_end) in &classes {
                    let filter = FieldExpr::and([filter.clone(), class.clone()]);
                    let count = MetricsQuery::new(filter, MetricsFunction::CountOverTime);
                    let request = query::MetricsRequest {
                        series_max: 1,
                        as_stored: *as_stored,
                        by_end: *by_end,
                        ..Default::default()
                    };
                    parts.push(self.compile_subquery(count, request, grid)?);
                }
            }
            let read = MetricsRead::new(self, &parts, MetricsSampling::Never);
            let (of_tenants, missing) =
                self.run(std::slice::from_ref(tenant), grid_range(grid), &read).await?;
            let partials = of_tenants.into_iter().flat_map(|of| of.partials);
            let mut sums = vec![vec![0.0; grid.count() as usize]; queries.len()];
            for (at, partial) in partials.enumerate() {
                for series in partial.finish(grid.step())? {
                    let steps = sums[at / classes.len()].iter_mut().zip(series.values);
                    steps
                        .filter(|(_, count)| !count.is_nan())
                        .for_each(|(sum, count)| *sum += count);
                }
            }
            Ok(PartialResult { value: sums, missing })
        })
    }

    fn compile_subquery(
        &self,
        subquery: MetricsQuery,
        request: query::MetricsRequest,
        grid: StepGrid,
    ) -> Result<MetricsScan<'static>, ServiceError> {
        let weight_attribute = self.context.config.query.weight_attribute.clone();
        let parsed = ParsedQuery::from(Query::metrics(subquery));
        let request = query::MetricsRequest {
            query: parsed.text().to_owned(),
            weight_attribute,
            split_by_result: true,
            ..with_grid(request, grid)
        };
        MetricsScan::new(&self.context, parsed, request)
    }
}
