//! Sampling rules that were set by API. The catalog stores their text, which only compactors parse,
//! and their ages, which the planner needs.

use clew_model::TenantId;

use super::CatalogState;
use crate::command::SetSampling;
use crate::outcome::{CommandError, CommandOutcome};
use crate::sampling::{TenantSampling, VersionedSampling};
use crate::setting_version::SettingVersion;

/// Maximum size in bytes of all rules of a tenant.
pub const SAMPLING_BYTES_MAX: usize = 16 << 10;

/// Maximum number of tenants with rules that were set by API: jobs are planned with all of them.
pub const SAMPLING_TENANTS_MAX: usize = 4_000;

/// Maximum number of ages at which the rules of a tenant remove traces.
const AGES_MAX: usize = 100;

impl CatalogState {
    pub(super) fn set_sampling(
        &mut self,
        command: SetSampling,
    ) -> Result<CommandOutcome, CommandError> {
        let SetSampling { tenant, sampling, replaces } = command;
        let version = |of: Option<&TenantSampling>| {
            of.map_or(SettingVersion::UNSET, |of| {
                SettingVersion::of_sampling(&of.rules, of.bytes_per_day)
            })
        };
        version(self.sampling.get(&tenant).map(|own| &own.sampling))
            .check_change(replaces, version(sampling.as_ref()))?;
        let Some(sampling) = sampling else {
            let removed = self.sampling.remove(&tenant);
            self.record_settings_change(removed.is_some());
            return Ok(CommandOutcome::TenantSet);
        };
        let invalid = |reason: String| Err(CommandError::Invalid { reason });
        if sampling.rules.iter().map(String::len).sum::<usize>() > SAMPLING_BYTES_MAX {
            return invalid(format!("the rules must have {SAMPLING_BYTES_MAX} bytes or less"));
        }
        if sampling.ages.len() > AGES_MAX || !sampling.ages.is_sorted() {
            return invalid(format!("the rules must have {AGES_MAX} ages or less, ascending"));
        }
        if !self.sampling.contains_key(&tenant) && self.sampling.len() >= SAMPLING_TENANTS_MAX {
            return Err(CommandError::full("tenants with sampling rules", SAMPLING_TENANTS_MAX));
        }
        // Unchanged rules keep their revision, so that older traces are not sampled again.
        if self.sampling.get(&tenant).is_none_or(|own| own.sampling != sampling) {
            self.sampling.insert(tenant, VersionedSampling { sampling, since: self.revision });
            self.record_settings_change(true);
        }
        Ok(CommandOutcome::TenantSet)
    }

    /// The tenants with rules that were set by API, ascending.
    pub fn sampling(&self) -> impl Iterator<Item = (&TenantId, &TenantSampling)> {
        self.sampling.iter().map(|(tenant, own)| (tenant, &own.sampling))
    }
}
