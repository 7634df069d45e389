//! Reads the metrics of a tenant minute by minute, within the memory budget of reads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_model::{ErrorKind, TenantId};
use clew_promql::{EvalGrid, Labels, PromqlValue, SeriesRow};
use clew_rollup::{FamilySet, Minute, RollupSelection, SeriesFamily, SpanClock};
use clew_runtime::ServiceError;

use super::batch::{WriteBatch, mark_stale, sample_timestamp};
use super::counters::{CumulativeCounters, HourlyCounts, SeriesExposition};
use super::exemplars::OperationExemplars;
use crate::ruler::Ruler;

/// How many times an incomplete minute is read again before it is sent as it is.
const INCOMPLETE_READS_MAX: u32 = 8;

/// Selects all series of SLOs.
const SLO_SERIES: &str = "{__name__=~\"slo:.+|sloth_slo_info\"}";

/// Reads the series of a tenant, and keeps their counters for as long as this querier holds the
/// lease.
pub(super) struct MetricsSource {
    ruler: Arc<Ruler>,
    tenant: TenantId,
    expose: SeriesExposition,
    /// Shared with the thread that counts a rollup.
    counters: Arc<parking_lot::Mutex<CumulativeCounters>>,
    /// The series of SLOs that had a value in the last minute.
    gauges: BTreeSet<Labels>,
    /// Number of consecutive incomplete reads. It keeps growing while incomplete minutes are sent,
    /// so that a lasting gap does not delay each of them.
    incomplete_reads: u32,
    has_overflow: bool,
}

impl MetricsSource {
    pub(super) fn new(ruler: &Arc<Ruler>, tenant: &TenantId, bytes_max: usize) -> MetricsSource {
        let expose = SeriesExposition {
            schema: ruler.coordinator.metric_schema(),
            connector_names: ruler.config.remote_write.connector_names,
        };
        MetricsSource {
            expose: expose.clone(),
            ruler: Arc::clone(ruler),
            tenant: tenant.clone(),
            counters: Arc::new(CumulativeCounters::new(expose, bytes_max).into()),
            gauges: BTreeSet::new(),
            incomplete_reads: 0,
            has_overflow: false,
        }
    }

    /// The memory for its series.
    pub(super) fn bytes(&self) -> usize {
        self.counters.lock().bytes()
    }

    /// Lets all counters start from zero with the next minute.
    pub(super) fn reset(&self) {
        self.counters.lock().reset();
    }

    /// The samples at the end of `minute`, which follows the last one that was read.
    ///
    /// # Errors
    /// [`ServiceError`] if the same minute has to be read again later.
    pub(super) async fn read(&mut self, minute: Minute) -> Result<WriteBatch, ServiceError> {
        let (counts, missing) = Box::pin(self.read_hourly_counts(minute)).await?;
        let (ruler, tenant) = (Arc::clone(&self.ruler), self.tenant.clone());
        let gauges = ruler.read(&tenant, Box::pin(self.read_slos(minute))).await;
        let is_complete = missing.is_none();
        match missing.or_else(|| gauges.as_ref().err().cloned()) {
            None => self.incomplete_reads = 0,
            Some(reason) => {
                self.incomplete_reads = self.incomplete_reads.saturating_add(1);
                if self.incomplete_reads <= INCOMPLETE_READS_MAX {
                    return Err(ServiceError::new(ErrorKind::Unavailable, "partial", reason));
                }
                tracing::warn!(%tenant, reason, "sending incomplete metrics by remote write");
            }
        }
        let spans =
            Box::pin(ruler.coordinator.span_exemplars(std::slice::from_ref(&tenant), minute));
        // Metrics without exemplars are better than none.
        let spans = ruler.read(&tenant, spans).await.unwrap_or_else(|error| {
            tracing::warn!(%tenant, problem = %error, "sending metrics without exemplars");
            Vec::new()
        });
        self.report_overflow(counts.has_overflow);
        let counters = Arc::clone(&self.counters);
        let updates =
            ruler.coordinator.compute(move || counters.lock().advance(counts, is_complete)).await?;
        // Nothing may fail from here on, because the first sample of a counter is only created
        // once.
        let mut gauges = gauges.unwrap_or_default();
        mark_stale(&mut gauges, &mut self.gauges);
        Ok(WriteBatch::new(
            minute,
            self.expose.clone(),
            updates,
            gauges,
            OperationExemplars::new(spans),
        ))
    }

    /// Reads the rollups of the hour that ends with `minute`, and says what is missing from them.
    /// The newest minutes come first, so that active series get the memory.
    async fn read_hourly_counts(
        &mut self,
        minute: Minute,
    ) -> Result<(HourlyCounts, Option<String>), ServiceError> {
        let (mut counts, mut missing) = (HourlyCounts::new(minute), None);
        let (ruler, tenants) = (&self.ruler, std::slice::from_ref(&self.tenant));
        let mut pending = self.selections(&counts);
        while !pending.is_empty() {
            let read = Box::pin(ruler.coordinator.next_rollups(tenants, &mut pending));
            let (selection, read) = match ruler.read(&self.tenant, read).await {
                Ok(Some(read)) => read,
                Ok(None) => break,
                // Waiting for a part that never fits would stop remote write for good.
                Err(error) if error.kind == ErrorKind::Invalid => {
                    missing = Some(error.message);
                    continue;
                }
                Err(error) => return Err(error),
            };
            missing = missing.or_else(|| read.missing.message());
            let (counters, rollups) = (Arc::clone(&self.counters), read.value);
            let is_combined = selection.step == RollupSelection::WHOLE_RANGE;
            let observe = move || {
                let combined_at = is_combined.then_some(selection.minutes.start);
                counters.lock().observe(&mut counts, &rollups.rollup, combined_at);
                drop(rollups);
                counts
            };
            counts = ruler.coordinator.compute(observe).await?;
        }
        Ok((counts, missing))
    }

    /// What to read for an hour, oldest first. Long spans count when they end, because by then the
    /// minute of their start may be out of reach.
    fn selections(&self, counts: &HourlyCounts) -> Vec<RollupSelection> {
        let Range { start, end } = counts.minutes();
        let dimensions = self.expose.schema.dimensions().iter();
        let mut detail = RollupSelection {
            families: FamilySet::from_slice(&[SeriesFamily::Operations, SeriesFamily::Calls]),
            weights: true,
            clock: SpanClock::End,
            ..RollupSelection::ALL
        };
        dimensions.for_each(|dimension| detail.add_label(&dimension.attribute));
        let is_combined = self.counters.lock().accepts_combined(counts);
        let step = if is_combined { RollupSelection::WHOLE_RANGE } else { 1 };
        let (second, newest) = ((start + 1).min(end - 1), end - 1);
        let parts = [(start..second, 1), (second..newest, step), (newest..end, 1)];
        let parts = parts.into_iter().filter(|(minutes, _)| !minutes.is_empty());
        parts.map(|(minutes, step)| RollupSelection { minutes, step, ..detail.clone() }).collect()
    }

    /// The series of SLOs at the end of a minute.
    async fn read_slos(&self, minute: Minute) -> Result<BTreeMap<Labels, f64>, String> {
        let tenants = std::slice::from_ref(&self.tenant);
        if self.ruler.slo_objectives(tenants).await.is_empty() {
            return Ok(BTreeMap::new());
        }
        let (grid, query) = (EvalGrid::instant(sample_timestamp(minute)), SLO_SERIES.to_owned());
        let result = self.ruler.coordinator.evaluate_promql(
            &*self.ruler,
            tenants,
            self.ruler.coordinator.query_limits(),
            query,
            grid,
            |_| Ok::<_, clew_runtime::ServiceError>(()),
        );
        let result = result.await.map_err(|error| format!("series of SLOs: {}", error.message))?;
        let PromqlValue::Vector(rows) = result.value else { return Ok(BTreeMap::new()) };
        let gauge = |row: SeriesRow| Some((row.labels, row.values.first().copied().flatten()?));
        Ok(rows.into_iter().filter_map(gauge).collect())
    }

    fn report_overflow(&mut self, has_overflow: bool) {
        if has_overflow {
            let overflow = &self.ruler.metrics.remote_write_overflow;
            overflow.with_label_values(&[self.tenant.as_str()]).inc();
        }
        if has_overflow && !self.has_overflow {
            tracing::warn!(
                tenant = %self.tenant,
                "remote write has no memory for more series, and adds them up with the label \
                 metric_overflow: raise querier.remote_write.memory_max, or set ingester.replace_ids"
            );
        }
        self.has_overflow = has_overflow;
    }
}
