//! Runs a metrics query in passes. Most need one. If the groups before `topk`, `bottomk`, `count`
//! or a comparison do not fit into memory, each pass counts a [partition](GroupPartition) of them.
//!
//! Every group is counted in one pass. So each pass can read its own snapshot, and a flush repeats
//! only the pass that it interrupts.

use clew_engine::{GroupPartition, MetricsEvaluator, PartialMetrics, SeriesOptions};
use clew_model::TenantId;
use clew_proto::query::v1 as query;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation, is_too_large};

use super::{MetricsOutput, MetricsRead, MetricsScan, TenantPartials};
use crate::coordinator::QueryCoordinator;
use crate::cost::StepCost;
use crate::error::invalid_request;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SeriesProgress;
use crate::queries::search::{QueryExplanation, SearchExtent};
use crate::request::metrics::{MetricsRequest, MetricsSampling};
use crate::snapshot::coverage::SpanCoverage;

/// Maximum number of passes of a query.
const PASSES_MAX: usize = 1_000;

/// The groups of a pass get the memory for reads divided by this. That is a quarter of what one
/// query may have, and leaves room for the responses of leaves and for decoded pages.
const PARTITION_MEMORY_DIVISOR: u64 = 8;

/// If a pass needs more memory than it may have, it is repeated with this many times less for its
/// groups. That happens if the tenant has only a share, or if a leaf has less than the root.
const RETRY_MEMORY_DIVISOR: usize = 4;

/// What the passes so far have read.
#[derive(Default)]
struct PassTotals {
    passes: usize,
    extent: SearchExtent,
    coverage: SpanCoverage,
    steps: Vec<StepCost>,
    cost: StepCost,
    missing: MissingSources,
}

impl PassTotals {
    /// Records a pass, and returns the sum of all tenants for each subquery, with its memory.
    fn add_pass(
        &mut self,
        parts: &[MetricsScan<'_>],
        tenants: Vec<TenantPartials>,
    ) -> Result<(Vec<PartialMetrics>, Vec<MemoryReservation>), ServiceError> {
        let mut sums = Vec::from_iter(parts.iter().map(|part| PartialMetrics::empty(&part.plan)));
        let mut reservations = Vec::new();
        for TenantPartials { partials, extent, coverage, costs, reservation } in tenants {
            self.coverage.merge(coverage);
            if self.passes == 0 {
                self.extent.add(extent);
            }
            reservations.push(reservation);
            costs.into_iter().for_each(|cost| self.add_step(cost));
            for (sum, partials) in sums.iter_mut().zip(partials) {
                sum.merge(partials)?;
            }
        }
        sums.iter().for_each(|sum| self.cost.add(0, Some(&sum.inspected)));
        self.passes += 1;
        Ok((sums, reservations))
    }

    /// Later passes add to the steps of the first.
    fn add_step(&mut self, cost: StepCost) {
        match self.steps.iter_mut().find(|known| self.passes > 0 && known.step == cost.step) {
            Some(known) => {
                known.add(0, Some(&cost.inspected));
                known.nanos = known.nanos.saturating_add(cost.nanos);
            }
            None => self.steps.push(cost),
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
        metrics: &MetricsRequest,
        progress: &SeriesProgress,
    ) -> Result<PartialResult<MetricsOutput>, ServiceError> {
        let requested_grid = metrics.grid;
        let planned;
        let metrics = match metrics.sampling {
            MetricsSampling::Estimate => {
                planned = self.plan_estimate(tenants, metrics).await?;
                &planned
            }
            _ => metrics,
        };
        let mut is_estimate = metrics.grid != requested_grid;
        let streamed = (tenants.len() == 1 && metrics.is_monotonic()).then_some(metrics);
        let mut parts = Vec::new();
        for subquery in metrics.expr.queries() {
            let request = query::MetricsRequest {
                exemplars: metrics.exemplars,
                series_max: metrics.series_max,
                as_stored: metrics.as_stored,
                without_rollups: metrics.without_rollups,
                ..query::MetricsRequest::default()
            };
            let scan = self.compile_subquery(subquery.clone(), request, metrics.grid)?;
            parts.push(MetricsScan { progress: progress.clone(), streamed, ..scan });
        }
        let mut evaluator = MetricsEvaluator::new(&metrics.expr, self.series_options(metrics));
        let mut partition = self.first_partition(evaluator.partitionable(), tenants.len());
        let mut reservation = memory_budget::new_reservation();
        let mut totals = PassTotals::default();
        while totals.passes == 0 || partition.is_some() {
            if totals.passes == PASSES_MAX {
                return Err(too_many_passes_error());
            }
            for (part, is_partitionable) in parts.iter_mut().zip(evaluator.partitionable()) {
                part.plan = part.plan.with_partition(partition.filter(|_| *is_partitionable));
            }
            let read = MetricsRead::new(self, &parts, metrics.sampling);
            let smaller = partition.map(|partition| partition.divide_memory(RETRY_MEMORY_DIVISOR));
            let (partials, missing) = match self.run(tenants, metrics.range(), &read).await {
                Err(error) if is_too_large(&error) && smaller != partition => {
                    partition = smaller;
                    continue;
                }
                outcome => outcome?,
            };
            totals.missing.merge(missing);
            let (sums, sum_reservations) = totals.add_pass(&parts, partials)?;
            is_estimate |= metrics.sampling == MetricsSampling::Estimate
                && sums.iter().any(PartialMetrics::is_estimate);
            reservation.set(evaluator.bytes_to_add(&sums)?).await?;
            let add = move || evaluator.add(sums).map(|covered| (evaluator, covered));
            let covered;
            (evaluator, covered) = self.compute(add).await??;
            drop(sum_reservations);
            reservation.set(evaluator.bytes()).await?;
            partition = covered.and_then(GroupPartition::next);
        }
        let series = self.compute(move || evaluator.finish()).await??;
        let PassTotals { passes, extent, coverage, steps, cost, missing } = totals;
        let mut explanation = explain(&parts, passes);
        explanation.steps = steps;
        let inspected = cost.inspected;
        let value = MetricsOutput {
            series,
            inspected,
            extent,
            coverage,
            is_estimate,
            explanation,
            reservation,
        };
        Ok(PartialResult { value, missing })
    }

    fn series_options(&self, metrics: &MetricsRequest) -> SeriesOptions {
        SeriesOptions {
            steps: metrics.grid.count() as usize,
            window: metrics.window,
            series_max: metrics.series_max as usize,
            samples_max: self.context.config.query.samples_max,
        }
    }

    /// `None` if the query has to count all groups at once, within the limit on series.
    fn first_partition(&self, partitionable: &[bool], tenants: usize) -> Option<GroupPartition> {
        let queries = partitionable.iter().filter(|is_partitionable| **is_partitionable).count();
        let bytes = usize::try_from(self.context.reads.limit() / PARTITION_MEMORY_DIVISOR);
        let all = GroupPartition::all(bytes.unwrap_or(usize::MAX));
        (queries > 0).then(|| all.divide_memory(queries.saturating_mul(tenants)))
    }
}

fn explain(parts: &[MetricsScan<'_>], passes: usize) -> QueryExplanation {
    let mut explanation = QueryExplanation::default();
    for part in parts {
        if parts.len() > 1 {
            explanation.plan.push(format!("for {}", part.request.query));
        }
        explanation.plan.extend(part.plan.explain());
    }
    if passes > 1 {
        explanation.plan.push(format!("the groups do not fit into memory: {passes} passes"));
    }
    explanation
}

fn too_many_passes_error() -> ServiceError {
    invalid_request(format!(
        "the query has too many groups: they need more than {PASSES_MAX} passes with the memory \
         that it may use (read_memory_max); use a shorter time range, a longer step, or a filter"
    ))
}
