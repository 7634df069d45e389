//! Counts the requests that rollups do not know: from stored records, and from the spans that have
//! arrived since.

use std::collections::BTreeMap;

use clew_block::StepGrid;
use clew_coordinator::{MissingSources, RecountBounds, SpanCountQuery, StoredRecords};
use clew_model::otlp::round_count;
use clew_model::time::HOUR_MINUTES;
use clew_model::{ErrorKind, TenantId};
use clew_promql::SeriesLoader;
use clew_rollup::MINUTE_NANOS;
use clew_runtime::ServiceError;
use clew_slo::{MinuteRange, RecordedHistory, Slo, SloHistory, StepCounts, StoredSpanCounts};
use clew_traceql::FieldExpr;

use super::deletions::deleted_key;
use super::histories::by_key;
use super::state::SloHistories;
use crate::documents::METASTORE_TIMEOUT;
use crate::ruler::Ruler;

/// Counts spans into the record of one SLO.
pub(super) struct SloRecordUpdate<'a> {
    pub(super) ruler: &'a Ruler,
    pub(super) tenant: &'a TenantId,
    pub(super) slo: &'a Slo,
    /// What rollups know, if they have the fields of the SLO.
    pub(super) rollups: Option<&'a SloHistory>,
    pub(super) record: &'a mut RecordedHistory,
    /// The requests in deleted traces.
    pub(super) deleted: &'a RecordedHistory,
    pub(super) missing: &'a mut MissingSources,
}

impl SloRecordUpdate<'_> {
    /// Brings the record up to date.
    pub(super) async fn catch_up(&mut self, bounds: RecountBounds) -> Result<(), ServiceError> {
        let until = self.rollups.map_or_else(|| self.ruler.next_minute(), SloHistory::until);
        let mut parts = self.record.advance(until);
        if bounds.is_small {
            parts = self.record.all_ranges().collect();
        }
        for part in parts {
            self.count(&part).await?;
        }
        Ok(())
    }

    pub(super) async fn count(&mut self, part: &MinuteRange) -> Result<(), ServiceError> {
        let Some(rollups) = self.rollups else {
            let steps = self.count_spans(part, None).await?.into_iter().map(|step| step.requests);
            self.record.count(part, self.deleted.added_to(part, steps));
            return Ok(());
        };
        let stored = match rollups.unknown_range(part) {
            Some(unknown) => {
                unknown.starts().zip(self.count_spans(&unknown, None).await?).collect()
            }
            None => BTreeMap::new(),
        };
        self.record.count_with_rollups(part, rollups, &stored);
        Ok(())
    }

    /// The counts of each step, of the spans that also meet the condition `only`. The spans of
    /// services are only counted to compare them with rollups.
    pub(super) async fn count_spans(
        &mut self,
        part: &MinuteRange,
        only: Option<&FieldExpr>,
    ) -> Result<Vec<StoredSpanCounts>, ServiceError> {
        let nanos = |minutes: u32| u64::from(minutes).saturating_mul(MINUTE_NANOS);
        let steps = (part.end - part.start) / part.step;
        let grid = StepGrid::new(nanos(part.start), nanos(part.step), steps).ok_or_else(|| {
            ServiceError::new(ErrorKind::Internal, "slo", "the clock is out of range")
        })?;
        let restrict = |filter| FieldExpr::and([filter].into_iter().chain(only.cloned()));
        let [good, total] = self.slo.filters().map(restrict);
        let services = self.rollups.map(|_| (self.slo.indicator().services_filter(), true));
        let queries: Vec<SpanCountQuery> = [(good, false), (total.clone(), false), (total, true)]
            .into_iter()
            .chain(services)
            .map(|(filter, as_stored)| SpanCountQuery { filter, as_stored })
            .collect();
        let counted = self.ruler.coordinator.count_spans(self.tenant, &queries, grid).await?;
        self.missing.merge(counted.missing);
        let step = |at: usize| {
            let [good, total, spans, service_spans] =
                std::array::from_fn(|query| counted.value.get(query).map_or(0.0, |all| all[at]));
            let requests = StepCounts { good, total, spans: round_count(spans), unknown: 0 };
            StoredSpanCounts { requests, service_spans: round_count(service_spans) }
        };
        Ok((0..steps as usize).map(step).collect())
    }
}

/// One SLO for each record that `slos` need: those without a complete history from rollups.
pub(super) fn recorded_slos<'a>(
    slos: &'a [Slo],
    histories: &SloHistories,
) -> BTreeMap<u64, &'a Slo> {
    let mut slos = by_key(slos);
    slos.retain(|key, _| !histories.get(key).is_some_and(SloHistory::is_complete));
    slos
}

/// Gives a query what a record adds to rollups.
fn add_record(
    loader: &mut SeriesLoader,
    key: u64,
    record: &RecordedHistory,
    rollups: Option<&SloHistory>,
) {
    for (minute, step, known) in rollups.unwrap_or(record.history()).steps() {
        let (steps, counted) = match rollups {
            None => (vec![(minute, known)], StepCounts::default()),
            Some(_) if known.unknown == 0 => continue,
            Some(rollups) => (record.complete_step(minute, step, known, rollups), known),
        };
        for (minute, all) in steps {
            let added =
                (round_count(all.good - counted.good), round_count(all.total - counted.total));
            loader.add_recorded(key, minute, step, added);
            if all.unknown > 0 {
                // Rollups move expired spans to the first minute of their hour.
                let may_be_moved = rollups.is_some() && minute.is_multiple_of(HOUR_MINUTES);
                let length = if may_be_moved { step.max(HOUR_MINUTES) } else { step };
                loader.mark_incomplete(key, minute, length);
            }
        }
    }
}

impl Ruler {
    /// The current records of those `slos` that need one, by key. An SLO that cannot be counted is
    /// reported as missing, and does not affect the others.
    pub(super) async fn records(
        &self,
        tenant: &TenantId,
        slos: &[Slo],
        histories: &SloHistories,
        bounds: RecountBounds,
        missing: &mut MissingSources,
    ) -> BTreeMap<u64, RecordedHistory> {
        let (slos, mut records) = (recorded_slos(slos, histories), BTreeMap::new());
        if slos.is_empty() {
            return records;
        }
        let stored = self.stored_records(tenant).await.unwrap_or_else(|error| {
            missing.add("metastore", "the records of SLOs".to_owned(), error.message);
            StoredRecords::default()
        });
        for (key, slo) in slos {
            let source = || format!("SLO {}", slo.name);
            let [mut record, deleted] = [key, deleted_key(key)].map(|key| {
                self.decode_record(&stored, key).unwrap_or_else(|error| {
                    missing.add("slo", source(), error.message);
                    RecordedHistory::new(self.next_minute())
                })
            });
            let rollups = histories.get(&key);
            let mut update = SloRecordUpdate {
                ruler: self,
                tenant,
                slo,
                rollups,
                record: &mut record,
                deleted: &deleted,
                missing,
            };
            if let Err(error) = update.catch_up(bounds).await {
                missing.add("slo", source(), error.message);
            }
            records.insert(key, record);
        }
        records
    }

    pub(crate) async fn stored_records(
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
        slos.retain(|slo| loader.reads_record(slo.key()) && self.may_need_spans(slo));
        if slos.is_empty() {
            return Ok(loader);
        }
        let bounds = self.coordinator.recount_bounds(tenant).await?;
        let histories = self.update_histories(tenant, &slos, bounds, missing).await?;
        let records = Box::pin(self.records(tenant, &slos, &histories, bounds, missing)).await;
        let add = move || {
            for (key, record) in records {
                add_record(&mut loader, key, &record, histories.get(&key));
            }
            loader
        };
        self.coordinator.compute(add).await
    }
}
