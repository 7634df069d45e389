//! Answers SLOs that need spans: from their stored records, and from the spans that have arrived
//! since. See `docs/design/slo-records.md`.

use std::collections::BTreeMap;

use clew_block::Grid;
use clew_model::{ErrorKind, TenantId};
use clew_node::Problem;
use clew_promql::Reading;
use clew_rollup::MINUTE_NANOS;
use clew_slo::{Outcome, Part, Record, Slo};

use super::known::ANSWERED_WITHIN;
use crate::http::Api;
use crate::root::{Extent, Missing, StoredRecords};

/// Counts spans into the record of one SLO.
pub(super) struct Counting<'a> {
    pub(super) api: &'a Api,
    pub(super) tenant: &'a TenantId,
    pub(super) slo: &'a Slo,
    pub(super) record: &'a mut Record,
    pub(super) missing: &'a mut Missing,
}

impl Counting<'_> {
    /// Brings the record up to date.
    pub(super) async fn catch_up(&mut self, extent: Extent) -> Result<(), Problem> {
        for part in self.record.advance(self.api.next_minute()) {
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

    pub(super) async fn count(&mut self, part: &Part, as_stored: bool) -> Result<(), Problem> {
        let nanos = |minutes: u32| u64::from(minutes).saturating_mul(MINUTE_NANOS);
        let steps = (part.end - part.start) / part.step;
        let grid = Grid::new(nanos(part.start), nanos(part.step), steps)
            .ok_or_else(|| Problem::new(ErrorKind::Internal, "slo", "the clock is out of range"))?;
        let filters = self.slo.filters();
        let counted = self.api.root.count_spans(self.tenant, &filters, grid, as_stored).await?;
        self.missing.merge(counted.missing);
        let [good, total] = counted.value;
        let outcome = |(good, total)| Outcome { good: whole(good), total: whole(total) };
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

impl Api {
    /// The current records of those `slos` that need one, by key. An SLO that cannot be counted is
    /// reported as missing, and does not affect the others.
    pub(super) async fn records(
        &self,
        tenant: &TenantId,
        slos: &[Slo],
        extent: Extent,
        missing: &mut Missing,
    ) -> BTreeMap<u64, Record> {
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
                Record::new(self.next_minute())
            });
            let mut counting = Counting { api: self, tenant, slo, record: &mut record, missing };
            if let Err(problem) = counting.catch_up(extent).await {
                missing.add("slo", place(), problem.message);
            }
            records.insert(key, record);
        }
        records
    }

    pub(super) async fn stored_records(&self, tenant: &TenantId) -> Result<StoredRecords, Problem> {
        let asked =
            self.deps.clock.timeout(ANSWERED_WITHIN, self.root.stored_records(tenant)).await;
        asked.ok_or_else(|| {
            Problem::new(ErrorKind::Unavailable, "metastore", "the metastore does not respond")
        })?
    }

    /// The stored record with this key, or a new one.
    pub(super) fn record_in(&self, stored: &StoredRecords, key: u64) -> Result<Record, Problem> {
        let Some(bytes) = stored.by_key.get(&key) else {
            return Ok(Record::new(self.next_minute()));
        };
        Record::decode(bytes).ok_or_else(|| {
            Problem::new(ErrorKind::Internal, "slo", "this release cannot read its record")
        })
    }

    /// Gives a PromQL query the records that it reads.
    ///
    /// # Errors
    /// [`Problem`] if nothing can be read.
    pub(crate) async fn add_records(
        &self,
        tenants: &[TenantId],
        mut reading: Reading,
        missing: &mut Missing,
    ) -> Result<Reading, Problem> {
        let [tenant] = tenants else { return Ok(reading) };
        let mut slos = self.slos_of(tenant).await;
        slos.retain(|slo| slo.needs_spans() && reading.reads_record(slo.key()));
        if slos.is_empty() {
            return Ok(reading);
        }
        let extent = self.root.extent(tenant).await?;
        let records = Box::pin(self.records(tenant, &slos, extent, missing)).await;
        let add = move || {
            for (key, record) in records {
                for (minute, step, Outcome { good, total }) in record.history().steps() {
                    reading.add_recorded(key, minute, step, (good, total));
                }
            }
            reading
        };
        self.root.compute(add).await
    }
}
