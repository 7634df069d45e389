//! Answers SLOs that need spans: from their stored records, and from the spans that have arrived
//! since. See `docs/design/slo-records.md`.

use std::collections::BTreeMap;

use crate::Ruler;
use clew_block::StepGrid;
use clew_coordinator::{MissingSources, RecountBounds, StoredRecords};
use clew_model::{ErrorKind, TenantId};
use clew_promql::SeriesLoader;
use clew_rollup::MINUTE_NANOS;
use clew_runtime::ServiceError;
use clew_slo::{MinuteRange, RecordedHistory, RequestCounts, Slo};

use super::registry::ANSWERED_WITHIN;

/// Counts spans into the record of one SLO.
pub(super) struct SloRecordUpdate<'a> {
    pub(super) ruler: &'a Ruler,
    pub(super) tenant: &'a TenantId,
    pub(super) slo: &'a Slo,
    pub(super) record: &'a mut RecordedHistory,
    pub(super) missing: &'a mut MissingSources,
}

impl SloRecordUpdate<'_> {
    /// Brings the record up to date.
    pub(super) async fn catch_up(&mut self, extent: RecountBounds) -> Result<(), ServiceError> {
        for part in self.record.advance(self.ruler.next_minute()) {
            self.count(&part, false).await?;
        }
        if extent.is_small {
            // Estimates for traces that were thinned out since must not replace exact counts.
            let as_stored = self.record.uncounted_before().is_none();
            for part in self.record.whole() {
                self.count(&part, as_stored).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn count(
        &mut self,
        part: &MinuteRange,
        as_stored: bool,
    ) -> Result<(), ServiceError> {
        let nanos = |minutes: u32| u64::from(minutes).saturating_mul(MINUTE_NANOS);
        let steps = (part.end - part.start) / part.step;
        let grid = StepGrid::new(nanos(part.start), nanos(part.step), steps).ok_or_else(|| {
            ServiceError::new(ErrorKind::Internal, "slo", "the clock is out of range")
        })?;
        let filters = self.slo.filters();
        let counted =
            self.ruler.coordinator.count_spans(self.tenant, &filters, grid, as_stored).await?;
        self.missing.merge(counted.missing);
        let [good, total] = counted.value;
        let outcome = |(good, total)| RequestCounts { good: whole(good), total: whole(total) };
        self.record.count(part, good.into_iter().zip(total).map(outcome));
        Ok(())
    }
}

#[allow(clippy::cast_possible_truncation, reason = "saturates, and no value becomes 0")]
fn whole(count: f64) -> u64 {
    count.round() as u64
}

/// One SLO for each record that `slos` need.
pub(super) fn by_key(slos: &[Slo]) -> BTreeMap<u64, &Slo> {
    slos.iter().filter(|slo| slo.needs_spans()).map(|slo| (slo.key(), slo)).collect()
}

impl Ruler {
    /// The current records of those `slos` that need one, by key. An SLO that cannot be counted is
    /// reported as missing, and does not affect the others.
    pub(super) async fn records(
        &self,
        tenant: &TenantId,
        slos: &[Slo],
        extent: RecountBounds,
        missing: &mut MissingSources,
    ) -> BTreeMap<u64, RecordedHistory> {
        let (slos, mut records) = (by_key(slos), BTreeMap::new());
        if slos.is_empty() {
            return records;
        }
        let stored = self.stored_records(tenant).await.unwrap_or_else(|problem| {
            missing.add("metastore", "the records of SLOs".to_owned(), problem.message);
            StoredRecords::default()
        });
        for (key, slo) in slos {
            let place = || format!("SLO {}", slo.name);
            let mut record = self.record_in(&stored, key).unwrap_or_else(|problem| {
                missing.add("slo", place(), problem.message);
                RecordedHistory::new(self.next_minute())
            });
            let mut counting =
                SloRecordUpdate { ruler: self, tenant, slo, record: &mut record, missing };
            if let Err(problem) = counting.catch_up(extent).await {
                missing.add("slo", place(), problem.message);
            }
            records.insert(key, record);
        }
        records
    }

    pub(super) async fn stored_records(
        &self,
        tenant: &TenantId,
    ) -> Result<StoredRecords, ServiceError> {
        let asked =
            self.deps.clock.timeout(ANSWERED_WITHIN, self.coordinator.stored_records(tenant)).await;
        asked.ok_or_else(|| {
            ServiceError::new(ErrorKind::Unavailable, "metastore", "the metastore does not respond")
        })?
    }

    /// The stored record with this key, or a new one.
    pub(super) fn record_in(
        &self,
        stored: &StoredRecords,
        key: u64,
    ) -> Result<RecordedHistory, ServiceError> {
        let Some(bytes) = stored.by_key.get(&key) else {
            return Ok(RecordedHistory::new(self.next_minute()));
        };
        RecordedHistory::decode(bytes).ok_or_else(|| {
            ServiceError::new(ErrorKind::Internal, "slo", "this release cannot read its record")
        })
    }

    /// Gives a PromQL query the records that it reads.
    ///
    /// # Errors
    /// [`ServiceError`] if nothing can be read.
    pub(crate) async fn load_records(
        &self,
        tenants: &[TenantId],
        mut reading: SeriesLoader,
        missing: &mut MissingSources,
    ) -> Result<SeriesLoader, ServiceError> {
        let [tenant] = tenants else { return Ok(reading) };
        let mut slos = self.tenant_slos(tenant).await;
        slos.retain(|slo| slo.needs_spans() && reading.reads_record(slo.key()));
        if slos.is_empty() {
            return Ok(reading);
        }
        let extent = self.coordinator.extent(tenant).await?;
        let records = Box::pin(self.records(tenant, &slos, extent, missing)).await;
        let add = move || {
            for (key, record) in records {
                for (minute, step, RequestCounts { good, total }) in record.history().steps() {
                    reading.add_recorded(key, minute, step, (good, total));
                }
            }
            reading
        };
        self.coordinator.compute(add).await
    }
}
