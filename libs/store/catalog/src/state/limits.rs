//! What every node has to know about a tenant: its limits and its alias.

use super::CatalogState;
use crate::command::{SetTenantAlias, SetTenantLimits};
use crate::limits::{LIMITED_TENANTS_MAX, TenantLimits};
use crate::outcome::{CommandError, CommandOutcome};

impl CatalogState {
    pub(super) fn set_tenant_alias(&mut self, command: SetTenantAlias) -> CommandOutcome {
        if command.replaces {
            self.tenant_alias = None;
        }
        CommandOutcome::TenantAlias(self.tenant_alias.get_or_insert(command.alias).clone())
    }

    pub(super) fn limit_tenant(
        &mut self,
        command: SetTenantLimits,
    ) -> Result<CommandOutcome, CommandError> {
        let SetTenantLimits { tenant, limits } = command;
        validate_limits(&limits)?;
        if limits == TenantLimits::default() {
            let removed = self.limits.remove(&tenant);
            self.record_settings_change(removed.is_some());
            return Ok(CommandOutcome::TenantSet);
        }
        if self.limits.len() >= LIMITED_TENANTS_MAX && !self.limits.contains_key(&tenant) {
            return Err(CommandError::full("tenants with limits", LIMITED_TENANTS_MAX));
        }
        let before = self.limits.insert(tenant, limits);
        self.record_settings_change(before != Some(limits));
        Ok(CommandOutcome::TenantSet)
    }
}

fn validate_limits(limits: &TenantLimits) -> Result<(), CommandError> {
    let reason = if limits.burst_bytes == Some(0) || limits.burst_spans == Some(0) {
        "a burst must be 1 or more"
    } else if limits.queries_percent.is_some_and(|percent| percent > 100) {
        "the share of queries must be 100 percent or less"
    } else {
        return Ok(());
    };
    Err(CommandError::Invalid { reason: reason.to_owned() })
}
