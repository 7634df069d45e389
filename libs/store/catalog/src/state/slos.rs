//! SLOs that were set by API. The catalog stores their documents, which only queriers parse.

use clew_model::TenantId;

use super::CatalogState;
use crate::command::SetSlo;
use crate::outcome::{CommandError, CommandOutcome};
use crate::setting_version::SettingVersion;

/// Maximum number of SLOs of a tenant.
pub const TENANT_SLOS_MAX: usize = 200;

/// Maximum number of SLOs of all tenants: the catalog keeps them in memory, and queriers read them
/// in one message.
pub const SLOS_MAX: usize = 4_000;

/// Maximum length of the name of an SLO, in bytes.
pub const SLO_NAME_BYTES_MAX: usize = 256;

/// Maximum length of the document of an SLO, in bytes.
pub const SLO_BYTES_MAX: usize = 4 << 10;

impl CatalogState {
    pub(super) fn set_slo(&mut self, command: SetSlo) -> Result<CommandOutcome, CommandError> {
        let SetSlo { tenant, name, document, replaces } = command;
        let invalid = |reason: String| Err(CommandError::Invalid { reason });
        if name.is_empty() || name.len() > SLO_NAME_BYTES_MAX {
            return invalid(format!(
                "the name of an SLO must have 1 to {SLO_NAME_BYTES_MAX} bytes"
            ));
        }
        if document.len() > SLO_BYTES_MAX {
            return invalid(format!("an SLO must have {SLO_BYTES_MAX} bytes or less"));
        }
        let key = (tenant, name);
        let stored = SettingVersion::of_slo(self.slos.get(&key).map_or("", String::as_str));
        stored.check_change(replaces, SettingVersion::of_slo(&document))?;
        if document.is_empty() {
            let removed = self.slos.remove(&key);
            self.record_settings_change(removed.is_some());
            return Ok(CommandOutcome::TenantSet);
        }
        if !self.slos.contains_key(&key) {
            let own = self.slos.keys().filter(|(tenant, _)| *tenant == key.0).count();
            for (count, what, limit) in
                [(own, "SLOs of a tenant", TENANT_SLOS_MAX), (self.slos.len(), "SLOs", SLOS_MAX)]
            {
                if count >= limit {
                    return Err(CommandError::full(what, limit));
                }
            }
        }
        self.record_settings_change(self.slos.get(&key) != Some(&document));
        self.slos.insert(key, document);
        Ok(CommandOutcome::TenantSet)
    }

    /// The SLOs that were set by API: tenant, name and document, ascending.
    pub fn slos(&self) -> impl Iterator<Item = (&TenantId, &str, &str)> {
        self.slos
            .iter()
            .map(|((tenant, name), document)| (tenant, name.as_str(), document.as_str()))
    }
}
