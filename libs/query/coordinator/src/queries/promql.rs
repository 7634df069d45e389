//! Evaluates PromQL over rollups and the series of SLOs.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use clew_engine::RollupPlan;
use clew_model::TenantId;
use clew_promql::{
    EvalGrid, MetricSchema, PromqlLimits, PromqlPlan, PromqlValue, QueryBudget, RollupRead,
    SeriesLoader, SloObjective, join_slices,
};
use clew_rollup::{FamilySet, RollupSelection, SeriesFamily};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{MemoryReservation, is_too_large};
use futures::future::BoxFuture;

use super::budgeted::BudgetedState;
use crate::config::{CoordinatorConfig, QueryConfig};
use crate::coordinator::QueryCoordinator;
use crate::error::{PROMQL_VALUES, promql_error};
use crate::freshness::ReadFreshness;
use crate::partial::missing::MissingSources;

/// A query that ends at most this long ago is treated as a query for the current time.
const PRESENT_MILLIS: i64 = 1_000;

/// A slice of a query that does not fit is divided by this, unless the query has that many slices already.
const SLICE_DIVISOR: usize = 3;
const SLICES_MAX: usize = 64;

/// Gives PromQL queries the series of SLOs.
#[async_trait]
pub trait SloProvider: Sync {
    /// The SLOs of a tenant. Several tenants together have none.
    async fn objectives(&self, tenants: &[TenantId]) -> Vec<SloObjective>;

    /// Adds the recorded counts of those SLOs that the query reads and that cannot be computed from
    /// rollups.
    ///
    /// # Errors
    /// If nothing can be read.
    async fn add_records(
        &self,
        tenants: &[TenantId],
        loader: SeriesLoader,
        missing: &mut MissingSources,
    ) -> Result<SeriesLoader, ServiceError>;
}

/// The result of a query, what is missing from it, and the memory reserved for it.
pub struct PromqlResult {
    pub value: PromqlValue,
    pub missing: MissingSources,
    /// Why some of its values are not exact, although everything could be read.
    pub warnings: Vec<String>,
    pub reservation: MemoryReservation,
}

impl QueryCoordinator {
    /// Evaluates a query at the times of `grid`. `check` may reject it before anything is read.
    ///
    /// # Errors
    /// If the query is invalid or exceeds `limits`, or nothing can be read.
    pub async fn evaluate_promql<E: From<ServiceError>>(
        &self,
        slos: &dyn SloProvider,
        tenants: &[TenantId],
        limits: &QueryConfig,
        query: String,
        grid: EvalGrid,
        check: impl Fn(&[RollupSelection]) -> Result<(), E>,
    ) -> Result<PromqlResult, E> {
        let limits = PromqlLimits {
            series_max: usize::try_from(limits.promql_series_max()).unwrap_or(usize::MAX),
            values_max: limits.samples_max,
        };
        // A query for the current time has to count all of the current minute, although some time
        // has passed since it was sent.
        let now = self.now_millis();
        let (now, grid) = match Box::pin(self.choose_head_sums(tenants)).await {
            // Rates would seem to fall after the end of the sums.
            Some(age) => (now - age, grid.until(now - age)),
            None if (now - PRESENT_MILLIS..now).contains(&grid.last()) => (grid.last(), grid),
            None => (now, grid),
        };
        let objectives = slos.objectives(tenants).await.into();
        let evaluation =
            PromqlEvaluation { coordinator: self, slos, tenants, objectives, now, limits };
        let plan = self.compile_promql(query.clone(), grid).await?;
        let can_be_sliced = plan.can_be_sliced();
        let loader = evaluation.start(plan).await?;
        check(&Vec::from_iter(loader.1.iter().map(|read| read.selection.clone())))?;
        Ok(match evaluation.finish(loader).await {
            Err(error) if can_be_sliced && has_too_many_values(&error) => {
                Box::pin(evaluation.in_slices(query.into(), grid, error)).await?
            }
            result => result?,
        })
    }

    /// Decides whether the reads of this request use head sums, and returns their age in milliseconds.
    async fn choose_head_sums(&self, tenants: &[TenantId]) -> Option<i64> {
        let (freshness, store) = (ReadFreshness::current(self.clock()), &self.rollup_store);
        let families = FamilySet::from_slice(&[SeriesFamily::Operations, SeriesFamily::Calls]);
        let plan =
            RollupPlan::new(RollupSelection { families, minutes: 0..0, ..RollupSelection::ALL });
        let sums = match tenants {
            [tenant] => store.head_sums.snapshot(&self.context, tenant, &[plan], &freshness).await,
            // The sums of several tenants end at different times, but a query has only one.
            _ => None,
        };
        let Some((_, complete_at)) = sums else {
            // If a later read found sums, they would end before the query does.
            freshness.require_current();
            return None;
        };
        i64::try_from(self.clock().monotonic().saturating_sub(complete_at).as_millis()).ok()
    }

    /// Compiles a query on the compute threads.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn compile_promql(
        &self,
        query: String,
        grid: EvalGrid,
    ) -> BoxFuture<'_, Result<PromqlPlan, ServiceError>> {
        Box::pin(async move {
            let schema = self.metric_schema();
            self.compute(move || PromqlPlan::with_schema(&query, grid, schema))
                .await?
                .map_err(promql_error)
        })
    }

    /// The labels and histogram bounds that the settings give to series.
    pub fn metric_schema(&self) -> MetricSchema {
        let CoordinatorConfig { rollups, span_buckets, call_buckets, .. } = &self.context.config;
        MetricSchema::new(&rollups.dimensions, span_buckets, call_buckets)
    }

    /// Milliseconds since 1970.
    pub fn now_millis(&self) -> i64 {
        i64::try_from(self.context.clock.now_unix().0 / 1_000_000).unwrap_or(i64::MAX)
    }
}

fn has_too_many_values(error: &ServiceError) -> bool {
    error.reason == PROMQL_VALUES || is_too_large(error)
}

/// A query that has read nothing yet, and the rollups that it needs.
type StartedQuery = (BudgetedState<SeriesLoader>, Vec<RollupRead>);

/// What all slices of a query have in common.
struct PromqlEvaluation<'a> {
    coordinator: &'a QueryCoordinator,
    slos: &'a dyn SloProvider,
    tenants: &'a [TenantId],
    objectives: Arc<[SloObjective]>,
    /// Milliseconds since 1970.
    now: i64,
    limits: PromqlLimits,
}

impl PromqlEvaluation<'_> {
    async fn start(&self, plan: PromqlPlan) -> Result<StartedQuery, ServiceError> {
        let (objectives, now, limits) = (Arc::clone(&self.objectives), self.now, self.limits);
        let start = move |(): &mut (), budget: &mut QueryBudget| {
            let loader = SeriesLoader::new(&plan, &objectives, now, limits, budget)?;
            Ok((loader.required_reads(), loader))
        };
        let (budgeted, (reads, loader)) =
            BudgetedState::new(()).run(self.coordinator, start).await?;
        Ok((budgeted.with_state(loader), reads))
    }

    async fn finish(
        &self,
        (mut loader, reads): StartedQuery,
    ) -> Result<PromqlResult, ServiceError> {
        let PromqlEvaluation { coordinator, slos, tenants, .. } = *self;
        if let Some((consumers, time)) = loader.state.required_queue_waits() {
            let waits = coordinator.sample_queue_waits(tenants, &consumers, time).await?;
            loader.state.set_queue_waits(waits);
        }
        let mut missing = MissingSources::default();
        loader.state = slos.add_records(tenants, loader.state, &mut missing).await?;
        for read in reads {
            let mut pending = vec![read.selection.clone()];
            while let Some((selection, part)) =
                coordinator.next_rollups(tenants, &mut pending).await?
            {
                missing.merge(part.missing);
                let (read, rollups) = (read.with_selection(selection), part.value);
                let add = move |loader: &mut SeriesLoader, budget: &mut QueryBudget| {
                    // The closure owns the reservation of the rollup, too.
                    let rollups = &rollups;
                    loader.add(&rollups.rollup, &read, budget)
                };
                (loader, ()) = loader.run(coordinator, add).await?;
            }
        }
        let (loader, value) =
            loader.run(coordinator, |loader, budget| loader.finish(budget)).await?;
        let (loader, mut reservation) = loader.into_parts();
        let warnings = loader.warnings();
        drop(loader);
        reservation.shrink(value.bytes() as u64);
        Ok(PromqlResult { value, missing, warnings, reservation })
    }

    /// Evaluates a query that was `refused` as a whole. A slice that does not fit makes the rest shorter, too.
    async fn in_slices(
        &self,
        query: Arc<str>,
        whole: EvalGrid,
        refused: ServiceError,
    ) -> Result<PromqlResult, ServiceError> {
        let (coordinator, times) = (self.coordinator, whole.count());
        let (mut first, mut length, mut refused) = (0, times, Some(refused));
        let (mut slices, mut reservations) = (Vec::new(), Vec::new());
        let (mut missing, mut warnings) = (MissingSources::default(), BTreeSet::new());
        while first < times {
            if let Some(error) = refused.take() {
                if length <= times.div_ceil(SLICES_MAX) {
                    return Err(error);
                }
                length = length.div_ceil(SLICE_DIVISOR);
            }
            let (query, schema) = (Arc::clone(&query), coordinator.metric_schema());
            let compile =
                move || PromqlPlan::slice(&query, whole, whole.slice(first, length), schema);
            let plan = coordinator.compute(compile).await?.map_err(promql_error)?;
            match self.finish(self.start(plan).await?).await {
                Err(error) if has_too_many_values(&error) => refused = Some(error),
                result => {
                    let result = result?;
                    slices.push((first, result.value));
                    reservations.push(result.reservation);
                    missing.merge(result.missing);
                    warnings.extend(result.warnings);
                    first += length;
                }
            }
        }
        let values_max = self.limits.values_max;
        let join = move |slices: &mut Vec<_>, budget: &mut QueryBudget| {
            join_slices(slices, times, values_max, budget)
        };
        let (joined, value) = BudgetedState::new(slices).run(coordinator, join).await?;
        let (_, reservation) = joined.into_parts();
        Ok(PromqlResult { value, missing, warnings: Vec::from_iter(warnings), reservation })
    }
}
