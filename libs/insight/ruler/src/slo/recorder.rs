//! Stores the records of SLOs before their spans expire, and backfills the history of new SLOs. One
//! querier at a time does this, under a separate lease, so that a long backfill delays no alert.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_catalog::RecordSlo;
use clew_coordinator::{MissingSources, StoredRecords, TaskLease};
use clew_model::{ErrorKind, TenantId};
use clew_rollup::Minute;
use clew_runtime::{ServiceError, StopToken};
use clew_slo::{Slo, SloHistory};

use super::deletions::deleted_key;
use super::records::{SloRecordUpdate, recorded_slos};
use super::state::SloHistories;
use crate::ruler::Ruler;

const LEASE: &str = "slo-records";

/// A querier that does not renew its lease for this long loses it.
const LEASE_DURATION: Duration = Duration::from_secs(45);

/// The pause between two rounds, and how often the lease is renewed during one.
const PAUSE: Duration = Duration::from_secs(10);

/// How long one SLO is backfilled before moving on to the next.
const BACKFILL_SLICE: Duration = Duration::from_secs(5);

/// Keeps the records up to date until `stop`.
pub(crate) async fn run(ruler: &Ruler, stop: &StopToken) {
    let lease = ruler.coordinator.lease(LEASE, LEASE_DURATION, PAUSE);
    let mut recorder = SloRecorder { ruler, lease, checked_at: BTreeMap::new() };
    let rounds = async {
        loop {
            if let Err(error) = recorder.round().await {
                tracing::info!(reason = %error.message, "cannot record SLOs without the metastore");
            }
            ruler.deps.clock.sleep(PAUSE).await;
        }
    };
    stop.run_until_stopped(Box::pin(rounds)).await;
    recorder.lease.release(0).await;
}

struct SloRecorder<'a> {
    ruler: &'a Ruler,
    lease: TaskLease,
    /// When the rollups of each tenant were last found to decide everything.
    checked_at: BTreeMap<TenantId, Minute>,
}

impl SloRecorder<'_> {
    async fn round(&mut self) -> Result<(), ServiceError> {
        for tenant in self.ruler.tenants_with_slos().await {
            let mut slos = self.ruler.tenant_slos(&tenant).await;
            let minute = self.ruler.next_minute();
            let is_checked = self.checked_at.get(&tenant) == Some(&minute);
            slos.retain(|slo| match is_checked {
                true => self.ruler.rollup_indicator(slo).is_none(),
                false => self.ruler.may_need_spans(slo),
            });
            if slos.is_empty() {
                continue;
            }
            if self.lease.hold(0).await?.is_none() {
                break;
            }
            let stored = self.ruler.stored_records(&tenant).await?;
            let read = Box::pin(self.histories(&tenant, &slos));
            let histories = match self.ruler.read(&tenant, read).await {
                Ok((histories, is_small)) => {
                    if !is_small && histories.values().all(SloHistory::is_complete) {
                        self.checked_at.insert(tenant.clone(), minute);
                    }
                    histories
                }
                Err(error) => {
                    tracing::warn!(%tenant, reason = error.message, "cannot read the rollups of SLOs");
                    slos.retain(|slo| self.ruler.rollup_indicator(slo).is_none());
                    SloHistories::new()
                }
            };
            for (key, slo) in recorded_slos(&slos, &histories) {
                if self.lease.hold(0).await?.is_none() {
                    return Ok(());
                }
                let update = Box::pin(self.update(&tenant, slo, histories.get(&key), &stored));
                if let Err(error) = self.ruler.read(&tenant, update).await {
                    self.ruler.metrics.slo_records.with_label_values(&["failed"]).inc();
                    let reason = error.message;
                    tracing::warn!(%tenant, slo = slo.name, reason, "cannot record an SLO");
                }
            }
        }
        Ok(())
    }

    /// The histories from rollups, and whether the tenant is small.
    async fn histories(
        &self,
        tenant: &TenantId,
        slos: &[Slo],
    ) -> Result<(SloHistories, bool), ServiceError> {
        let (bounds, mut missing) =
            (self.ruler.coordinator.recount_bounds(tenant).await?, MissingSources::default());
        let histories = self.ruler.update_histories(tenant, slos, bounds, &mut missing).await?;
        check_complete(&missing)?;
        Ok((histories, bounds.is_small))
    }

    async fn update(
        &self,
        tenant: &TenantId,
        slo: &Slo,
        rollups: Option<&SloHistory>,
        stored: &StoredRecords,
    ) -> Result<(), ServiceError> {
        let (ruler, key) = (self.ruler, slo.key());
        let before = ruler.decode_record(stored, key)?;
        if !before.is_due(ruler.next_minute()) {
            return Ok(());
        }
        let deleted = ruler.decode_record(stored, deleted_key(key))?;
        let (mut record, missing) = (before.clone(), &mut MissingSources::default());
        let mut update = SloRecordUpdate {
            ruler,
            tenant,
            slo,
            rollups,
            record: &mut record,
            deleted: &deleted,
            missing,
        };
        update.catch_up(ruler.coordinator.recount_bounds(tenant).await?).await?;
        check_complete(update.missing)?;
        let backfilled = backfill(&mut update).await;
        if record != before {
            let (tenant, record, revision) = (tenant.clone(), record.encode(), stored.revision);
            ruler.coordinator.store_record(RecordSlo { tenant, key, record, revision }).await?;
            ruler.metrics.slo_records.with_label_values(&["stored"]).inc();
        }
        backfilled
    }
}

/// Backfills more of the history. After a failure, the record keeps the ranges that were completed.
async fn backfill(update: &mut SloRecordUpdate<'_>) -> Result<(), ServiceError> {
    let clock = &update.ruler.deps.clock;
    let end = clock.monotonic() + BACKFILL_SLICE;
    while let Some(part) = update.record.next_backfill_range().filter(|_| clock.monotonic() < end) {
        let before = update.record.clone();
        let counted = update.count(&part).await;
        if let Err(error) = counted.and_then(|()| check_complete(update.missing)) {
            *update.record = before;
            if error.kind == ErrorKind::Invalid {
                // The range exceeds a query limit, and would do so in every round.
                update.record.abandon_backfill();
            }
            return Err(error);
        }
    }
    Ok(())
}

/// Fails if a source is temporarily unreadable. A stored range is never counted again, so its
/// counts would stay too low.
pub(super) fn check_complete(missing: &MissingSources) -> Result<(), ServiceError> {
    match missing.message().filter(|_| missing.is_temporary()) {
        Some(message) => Err(ServiceError::new(ErrorKind::Unavailable, "partial", message)),
        None => Ok(()),
    }
}
