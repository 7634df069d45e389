//! Stores the records of SLOs before their spans expire, and backfills the history of new SLOs. One
//! querier at a time does this, under a separate lease, so that a long backfill delays no alert.

use std::time::Duration;

use clew_catalog::RecordSlo;
use clew_coordinator::{MissingSources, StoredRecords};
use clew_model::{ErrorKind, TenantId};
use clew_runtime::{ServiceError, StopToken};
use clew_slo::Slo;

use super::records::{SloRecordUpdate, by_key};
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
    let mut recorder = SloRecorder { ruler, renewed_at: None };
    let rounds = async {
        loop {
            if let Err(error) = recorder.round().await {
                tracing::info!(reason = %error.message, "cannot record SLOs without the metastore");
            }
            ruler.deps.clock.sleep(PAUSE).await;
        }
    };
    stop.run_until_stopped(Box::pin(rounds)).await;
    if recorder.renewed_at.is_some() {
        // Release the lease, so that another querier can continue immediately.
        let _ = ruler.coordinator.acquire_lease(LEASE, Duration::ZERO, 0).await;
    }
}

struct SloRecorder<'a> {
    ruler: &'a Ruler,
    /// When the lease was last renewed, on the monotonic clock.
    renewed_at: Option<Duration>,
}

impl SloRecorder<'_> {
    async fn round(&mut self) -> Result<(), ServiceError> {
        if !self.ruler.coordinator.supports_slo_records() {
            return Ok(());
        }
        for tenant in self.ruler.tenants_with_slos().await {
            let slos = self.ruler.tenant_slos(&tenant).await;
            if !slos.iter().any(Slo::needs_spans) {
                continue;
            }
            if !self.hold_lease().await? {
                break;
            }
            let stored = self.ruler.stored_records(&tenant).await?;
            for slo in by_key(&slos).into_values() {
                if !self.hold_lease().await? {
                    return Ok(());
                }
                let update = Box::pin(self.update(&tenant, slo, &stored));
                if let Err(error) = self.ruler.deps.reads.run_root(tenant.as_str(), update).await {
                    self.ruler.metrics.slo_records.with_label_values(&["failed"]).inc();
                    let reason = error.message;
                    tracing::warn!(%tenant, slo = slo.name, reason, "cannot record an SLO");
                }
            }
        }
        Ok(())
    }

    async fn hold_lease(&mut self) -> Result<bool, ServiceError> {
        let now = self.ruler.deps.clock.monotonic();
        if self.renewed_at.is_none_or(|renewed_at| now.saturating_sub(renewed_at) >= PAUSE) {
            self.renewed_at =
                self.ruler.coordinator.acquire_lease(LEASE, LEASE_DURATION, 0).await?.map(|_| now);
        }
        Ok(self.renewed_at.is_some())
    }

    async fn update(
        &self,
        tenant: &TenantId,
        slo: &Slo,
        stored: &StoredRecords,
    ) -> Result<(), ServiceError> {
        let (ruler, key) = (self.ruler, slo.key());
        let before = ruler.decode_record(stored, key)?;
        if !before.is_due(ruler.next_minute()) {
            return Ok(());
        }
        let (mut record, missing) = (before.clone(), &mut MissingSources::default());
        let mut update = SloRecordUpdate { ruler, tenant, slo, record: &mut record, missing };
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
        let counted = update.count(&part, false).await;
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
fn check_complete(missing: &MissingSources) -> Result<(), ServiceError> {
    match missing.message().filter(|_| missing.is_temporary()) {
        Some(message) => Err(ServiceError::new(ErrorKind::Unavailable, "partial", message)),
        None => Ok(()),
    }
}
