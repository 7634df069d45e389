//! Keeps the requests of deleted traces in the SLOs that are counted from spans.
//!
//! A stored step is never lowered, so the record is stored before the deletion. Steps that still get
//! spans are counted again afterwards. For these, a second record has the deleted requests.

use std::time::Duration;

use async_trait::async_trait;
use clew_catalog::RecordSlo;
use clew_coordinator::{DeletionHook, MissingSources};
use clew_model::{TenantId, TraceId};
use clew_runtime::ServiceError;
use clew_slo::{MinuteRange, RecordedHistory, Slo};
use clew_traceql::{FieldExpr, FieldRef, Intrinsic};
use futures::future::BoxFuture;

use super::histories::by_key;
use super::recorder::check_complete;
use super::records::SloRecordUpdate;
use crate::ruler::Ruler;

/// The number of trace IDs in one query.
const IDS_AT_ONCE: usize = 1_000;

/// Deleted requests are counted in so many of the last minutes, unless the tenant is small.
const RECENT_MINUTES: u32 = 60;

/// A deletion does not wait longer for SLOs.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(10);

/// The key of the record with the deleted requests of the record `key`.
pub(super) const fn deleted_key(key: u64) -> u64 {
    !key
}

#[async_trait]
impl DeletionHook for Ruler {
    async fn run_deletion(
        &self,
        tenant: &TenantId,
        ids: &[TraceId],
        deletion: BoxFuture<'_, Result<Vec<u64>, ServiceError>>,
    ) -> Result<Vec<u64>, ServiceError> {
        if ids.is_empty() {
            return deletion.await;
        }
        let (mut slos, mut records) = (self.tenant_slos(tenant).await, Vec::new());
        slos.retain(|slo| self.rollup_indicator(slo).is_none());
        // Erasing data matters more than these counts, so no failure stops the deletion.
        let warn = |reason: &str| tracing::warn!(%tenant, reason, "a deletion may lower SLOs");
        let count = async {
            for slo in by_key(&slos).into_values() {
                match self.count_deleted_requests(tenant, slo, ids).await {
                    Ok(record) => records.extend(record),
                    Err(error) => warn(&error.message),
                }
            }
        };
        if self.deps.clock.timeout(COUNTING_TIME_MAX, Box::pin(count)).await.is_none() {
            warn("counting their requests takes too long");
        }
        let deletions = deletion.await?;
        // Only now, or the requests would count twice in between.
        for record in records {
            if let Err(error) = self.coordinator.store_record(record).await {
                warn(&error.message);
            }
        }
        Ok(deletions)
    }
}

impl Ruler {
    /// Stores the current record of an SLO. Returns its record of deleted requests with those of these
    /// traces added, if they have any.
    async fn count_deleted_requests(
        &self,
        tenant: &TenantId,
        slo: &Slo,
        ids: &[TraceId],
    ) -> Result<Option<RecordSlo>, ServiceError> {
        let (stored, key) = (self.stored_records(tenant).await?, slo.key());
        let command = |key, record: &RecordedHistory| RecordSlo {
            tenant: tenant.clone(),
            key,
            record: record.encode(),
            revision: stored.revision,
        };
        let (mut record, bounds) =
            (self.decode_record(&stored, key)?, self.coordinator.recount_bounds(tenant).await?);
        let mut deleted = self.decode_record(&stored, deleted_key(key))?;
        let until = self.next_minute();
        deleted.advance(until);
        let (before, missing) = (deleted.clone(), &mut MissingSources::default());
        let mut update = SloRecordUpdate {
            ruler: self,
            tenant,
            slo,
            rollups: None,
            record: &mut record,
            deleted: &before,
            missing,
        };
        update.catch_up(bounds).await?;
        check_complete(update.missing)?;
        self.coordinator.store_record(command(key, update.record)).await?;
        let recent =
            MinuteRange { start: until.saturating_sub(RECENT_MINUTES), end: until, step: 1 };
        let parts = if bounds.is_small { before.all_ranges().collect() } else { vec![recent] };
        for ids in ids.chunks(IDS_AT_ONCE) {
            let traces = FieldExpr::or(ids.iter().map(|id| {
                FieldExpr::equals(FieldRef::intrinsic(Intrinsic::TraceId), &id.to_string())
            }));
            for part in &parts {
                let steps = update.count_spans(part, Some(&traces)).await?;
                deleted.add(part, steps.into_iter().map(|step| step.requests));
            }
        }
        Ok((deleted != before).then(|| command(deleted_key(key), &deleted)))
    }
}
