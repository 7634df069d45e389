//! The requests that were counted for SLOs which rollups cannot answer. The catalog keeps each
//! record as bytes, and queriers know what they mean.

use std::time::Duration;

use clew_model::TenantId;

use super::{CatalogState, SloRecord};
use crate::command::RecordSlo;
use crate::document::{DocumentKind, DocumentLimits};
use crate::outcome::{CommandError, CommandOutcome};

/// Each SLO of a tenant can have a record.
const TENANT_RECORDS_MAX: usize = DocumentLimits::of(DocumentKind::Slo).per_tenant;

/// Maximum number of records of all tenants.
const RECORDS_MAX: usize = 2_000;

/// Maximum size of a record.
pub const SLO_RECORD_BYTES_MAX: usize = 16 << 10;

/// Records in use are written every few minutes. After this time, one may be evicted.
const UNUSED_AFTER: Duration = Duration::from_secs(3_600);

impl CatalogState {
    pub(super) fn record_slo(
        &mut self,
        command: RecordSlo,
    ) -> Result<CommandOutcome, CommandError> {
        let RecordSlo { tenant, key, record, revision } = command;
        if record.len() > SLO_RECORD_BYTES_MAX {
            let reason = format!("the record of an SLO has more than {SLO_RECORD_BYTES_MAX} bytes");
            return Err(CommandError::Invalid { reason });
        }
        if self.was_removed_since(&tenant, revision) {
            return Ok(CommandOutcome::TenantSet);
        }
        let key = (tenant, key);
        if !self.slo_records.contains_key(&key) {
            self.make_room_for_record(&key.0)?;
        }
        self.slo_records.insert(key, SloRecord { bytes: record, written_at: self.now });
        Ok(CommandOutcome::TenantSet)
    }

    /// Records are only dropped to make room, so that an SLO which was missing from its file for a
    /// while keeps its past.
    fn make_room_for_record(&mut self, tenant: &TenantId) -> Result<(), CommandError> {
        let is_tenant_full = self.slo_records(tenant).count() >= TENANT_RECORDS_MAX;
        if !is_tenant_full && self.slo_records.len() < RECORDS_MAX {
            return Ok(());
        }
        let unused = self.slo_records.iter().filter(|((of, _), record)| {
            (!is_tenant_full || of == tenant) && self.now.since(record.written_at) >= UNUSED_AFTER
        });
        let oldest = unused.min_by_key(|(_, record)| record.written_at).map(|(key, _)| key.clone());
        let oldest = oldest.ok_or_else(|| match is_tenant_full {
            true => CommandError::full("SLO records of a tenant", TENANT_RECORDS_MAX),
            false => CommandError::full("SLO records", RECORDS_MAX),
        })?;
        self.slo_records.remove(&oldest);
        Ok(())
    }

    /// The records of a tenant's SLOs, by key.
    pub fn slo_records(&self, tenant: &TenantId) -> impl Iterator<Item = (u64, &[u8])> {
        let own = self.slo_records.range((tenant.clone(), 0)..=(tenant.clone(), u64::MAX));
        own.map(|((_, key), record)| (*key, record.bytes.as_slice()))
    }
}
