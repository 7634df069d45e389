//! Computes SLOs that need spans: from their stored records, and from the spans that have arrived
//! since. See `docs/design/slo-records.md`.

use std::collections::BTreeMap;

use clew_block::StepGrid;
use clew_coordinator::{MissingSources, RecountBounds, StoredRecords};
use clew_model::{ErrorKind, TenantId};
use clew_promql::SeriesLoader;
use clew_rollup::MINUTE_NANOS;
use clew_runtime::ServiceError;
use clew_slo::{MinuteRange, RecordedHistory, RequestCounts, Slo};

use super::registry::METASTORE_TIMEOUT;
use crate::ruler::Ruler;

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
    pub(super) async fn catch_up(&mut self, bounds: RecountBounds) -> Result<(), ServiceError> {
        for part in self.record.advance(self.ruler.next_minute()) {
            self.count(&part, false).await?;
        }
        if bounds.is_small {
            // Estimates from traces that have since been downsampled must not replace exact counts.
            let as_stored = self.record.uncounted_before().is_none();
            for part in self.record.all_ranges() {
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
        let counts =
            |(good, total)| RequestCounts { good: round_count(good), total: round_count(total) };
        self.record.count(part, good.into_iter().zip(total).map(counts));
        Ok(())
    }
}

#[allow(clippy::cast_possible_truncation, reason = "saturates, and no value becomes 0")]
fn round_count(count: f64) -> u64 {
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
        bounds: RecountBounds,
        missing: &mut MissingSources,
    ) -> BTreeMap<u64, RecordedHistory> {
        let (slos, mut records) = (by_key(slos), BTreeMap::new());
        if slos.is_empty() {
            return records;
        }
        let stored = self.stored_records(tenant).await.unwrap_or_else(|error| {
            missing.add("metastore", "the records of SLOs".to_owned(), error.message);
            StoredRecords::default()
        });
        for (key, slo) in slos {
            let source = || format!("SLO {}", slo.name);
            let mut record = self.decode_record(&stored, key).unwrap_or_else(|error| {
                missing.add("slo", source(), error.message);
                RecordedHistory::new(self.next_minute())
            });
            let mut update =
                SloRecordUpdate { ruler: self, tenant, slo, record: &mut record, missing };
            if let Err(error) = update.catch_up(bounds).await {
                missing.add("slo", source(), error.message);
            }
            records.insert(key, record);
        }
        records
    }

    pub(super) async fn stored_records(
        &self,
        tenant: &TenantId,
    ) -> Result<StoredRecords, ServiceError> {
        let response = self
            .deps
            .clock
            .timeout(METASTORE_TIMEOUT, self.coordinator.stored_records(tenant))
            .await;
        response.ok_or_else(|| {
            ServiceError::new(ErrorKind::Unavailable, "metastore", "the metastore does not respond")
        })?
    }

    /// The stored record with this key, or a new one.
    pub(super) fn decode_record(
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
        mut loader: SeriesLoader,
        missing: &mut MissingSources,
    ) -> Result<SeriesLoader, ServiceError> {
        let [tenant] = tenants else { return Ok(loader) };
        let mut slos = self.tenant_slos(tenant).await;
        slos.retain(|slo| slo.needs_spans() && loader.reads_record(slo.key()));
        if slos.is_empty() {
            return Ok(loader);
        }
        let bounds = self.coordinator.recount_bounds(tenant).await?;
        let records = Box::pin(self.records(tenant, &slos, bounds, missing)).await;
        let add = move || {
            for (key, record) in records {
                for (minute, step, RequestCounts { good, total }) in record.history().steps() {
                    loader.add_recorded(key, minute, step, (good, total));
                }
            }
            loader
        };
        self.coordinator.compute(add).await
    }
}
