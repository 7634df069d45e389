//! The encodings of what is set for a tenant: the same in commands, snapshots, topologies and jobs.
//! Field 1 of these messages is the tenant.

use std::time::Duration;

use super::adapters::{fixed, inline, packed};
use super::{MessageFields, MessageWriter, Result, WireMessage, ensure, get, messages, put};
use crate::command::{RecordSlo, SetSampling, SetTenant, SetTenantAlias, SetTenantLimits};
use crate::compaction::TenantSettings;
use crate::limits::TenantLimits;
use crate::sampling::{TenantSampling, VersionedSampling};
use crate::state::SloRecord;

messages! {
    TenantSettings { 2: age, 3: bytes }
    TenantLimits {
        2: rate_bytes,
        3: burst_bytes,
        4: rate_spans,
        5: burst_spans,
        6: search_range_max,
        7: metrics_range_max,
        8: series_max,
        9: queries_percent,
    }
    SetTenantLimits { 1: tenant, 2: limits with inline }
    SetTenantAlias { 1: alias, 2: replaces }
    RecordSlo { 1: tenant, 2: key with fixed, 3: record, 4: revision }
    SloRecord { 3: bytes, 5: written_at }
    // Shares its field numbers with the next two messages.
    TenantSampling { 2: rules, 3: ages with packed, 4: bytes_per_day }
    SetSampling { 1: tenant, 5: sampling with unless_removed, 7: replaces }
    VersionedSampling { 2: sampling with inline, 6: since }
}

/// A longer retention is indistinguishable from an unlimited one.
const RETENTION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

impl WireMessage for SetTenant {
    fn write(&self, out: &mut MessageWriter) {
        out.nested(1, |out| {
            put(out, 1, &self.tenant);
            self.settings.write(out);
        });
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        fields.field(1).nested(|fields| {
            let settings = TenantSettings::read(fields)?;
            ensure(settings.age.is_none_or(|age| age <= RETENTION_MAX), "retention")?;
            Ok(SetTenant { tenant: get(fields, 1)?, settings })
        })
    }
}

/// The fields of the rules, or a flag that says that there are none any more.
mod unless_removed {
    use super::*;

    pub(super) fn put(out: &mut MessageWriter, number: u32, sampling: &Option<TenantSampling>) {
        match sampling {
            Some(sampling) => sampling.write(out),
            None => super::put(out, number, &true),
        }
    }

    pub(super) fn get(fields: MessageFields<'_>, number: u32) -> Result<Option<TenantSampling>> {
        let is_removed: bool = super::get(fields, number)?;
        (!is_removed).then(|| TenantSampling::read(fields)).transpose()
    }
}
