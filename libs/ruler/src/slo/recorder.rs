//! Stores the records of SLOs before their spans expire, and counts the past of new ones. One
//! querier at a time does this. It is a duty of its own, so that a long past delays no alert.

use std::time::Duration;

use crate::Ruler;
use clew_catalog::RecordSlo;
use clew_coordinator::{MissingSources, StoredRecords};
use clew_model::{ErrorKind, TenantId};
use clew_runtime::{ServiceError, StopToken};
use clew_slo::Slo;

use super::records::{SloRecordUpdate, by_key};

const DUTY: &str = "slo-records";

/// A querier that is silent for this long loses the duty.
const HELD_FOR: Duration = Duration::from_secs(45);

/// The pause between two rounds, and how often the duty is renewed during one.
const PAUSE: Duration = Duration::from_secs(10);

/// After this time with the past of one SLO, it is the turn of the next.
const BACKFILL_TURN: Duration = Duration::from_secs(5);

/// Keeps the records up to date until `stop`.
pub(crate) async fn record(ruler: &Ruler, stop: &StopToken) {
    let mut recorder = SloRecorder { ruler, held_at: None };
    let rounds = async {
        loop {
            if let Err(problem) = recorder.round().await {
                tracing::info!(reason = %problem.message, "cannot record SLOs without the metastore");
            }
            ruler.deps.clock.sleep(PAUSE).await;
        }
    };
    stop.run_until_stopped(Box::pin(rounds)).await;
    if recorder.held_at.is_some() {
        // Release the duty, so that another querier can continue immediately.
        let _ = ruler.coordinator.acquire_lease(DUTY, Duration::ZERO, 0).await;
    }
}

struct SloRecorder<'a> {
    ruler: &'a Ruler,
    /// When the duty was last renewed, on the monotonic clock.
    held_at: Option<Duration>,
}

impl SloRecorder<'_> {
    async fn round(&mut self) -> Result<(), ServiceError> {
        if !self.ruler.coordinator.keeps_records() {
            return Ok(());
        }
        for tenant in self.ruler.tenants_with_slos().await {
            let slos = self.ruler.tenant_slos(&tenant).await;
            if !slos.iter().any(Slo::needs_spans) {
                continue;
            }
            if !self.has_duty().await? {
                break;
            }
            let stored = self.ruler.stored_records(&tenant).await?;
            for slo in by_key(&slos).into_values() {
                if !self.has_duty().await? {
                    return Ok(());
                }
                let update = Box::pin(self.update(&tenant, slo, &stored));
                if let Err(problem) = self.ruler.deps.reads.run_root(tenant.as_str(), update).await
                {
                    self.ruler.metrics.slo_records.with_label_values(&["failed"]).inc();
                    let reason = problem.message;
                    tracing::warn!(%tenant, slo = slo.name, reason, "cannot record an SLO");
                }
            }
        }
        Ok(())
    }

    async fn has_duty(&mut self) -> Result<bool, ServiceError> {
        let now = self.ruler.deps.clock.monotonic();
        if self.held_at.is_none_or(|held_at| now.saturating_sub(held_at) >= PAUSE) {
            self.held_at =
                self.ruler.coordinator.acquire_lease(DUTY, HELD_FOR, 0).await?.map(|_| now);
        }
        Ok(self.held_at.is_some())
    }

    async fn update(
        &self,
        tenant: &TenantId,
        slo: &Slo,
        stored: &StoredRecords,
    ) -> Result<(), ServiceError> {
        let (ruler, key) = (self.ruler, slo.key());
        let before = ruler.record_in(stored, key)?;
        if !before.is_due(ruler.next_minute()) {
            return Ok(());
        }
        let (mut record, missing) = (before.clone(), &mut MissingSources::default());
        let mut counting = SloRecordUpdate { ruler, tenant, slo, record: &mut record, missing };
        counting.catch_up(ruler.coordinator.extent(tenant).await?).await?;
        check_complete(counting.missing)?;
        let backfilled = backfill(&mut counting).await;
        if record != before {
            let (tenant, record, revision) = (tenant.clone(), record.encode(), stored.revision);
            ruler.coordinator.store_record(RecordSlo { tenant, key, record, revision }).await?;
            ruler.metrics.slo_records.with_label_values(&["stored"]).inc();
        }
        backfilled
    }
}

/// Counts more of the past. After a failure, the record has what was complete before it.
async fn backfill(counting: &mut SloRecordUpdate<'_>) -> Result<(), ServiceError> {
    let clock = &counting.ruler.deps.clock;
    let end = clock.monotonic() + BACKFILL_TURN;
    while let Some(part) = counting.record.past().filter(|_| clock.monotonic() < end) {
        let before = counting.record.clone();
        let counted = counting.count(&part, false).await;
        if let Err(problem) = counted.and_then(|()| check_complete(counting.missing)) {
            *counting.record = before;
            if problem.kind == ErrorKind::Invalid {
                // It exceeds a limit of queries, and would do so in every round.
                counting.record.cut_past();
            }
            return Err(problem);
        }
    }
    Ok(())
}

/// What is stored counts as done, so nothing may be missing that can still be read later.
fn check_complete(missing: &MissingSources) -> Result<(), ServiceError> {
    match missing.message().filter(|_| missing.is_temporary()) {
        Some(message) => Err(ServiceError::new(ErrorKind::Unavailable, "partial", message)),
        None => Ok(()),
    }
}
