//! Limits of single tenants.

use super::State;
use super::members::full;
use crate::command::LimitTenant;
use crate::limits::{LIMITED_TENANTS_MAX, TenantLimits};
use crate::outcome::{CommandError, Outcome};

impl State {
    pub(super) fn limit_tenant(&mut self, command: LimitTenant) -> Result<Outcome, CommandError> {
        let LimitTenant { tenant, limits } = command;
        check(&limits)?;
        if limits == TenantLimits::default() {
            let removed = self.limits.remove(&tenant);
            self.note_setting(removed.is_some());
            return Ok(Outcome::TenantSet);
        }
        if self.limits.len() >= LIMITED_TENANTS_MAX && !self.limits.contains_key(&tenant) {
            return Err(full("tenants with limits", LIMITED_TENANTS_MAX as u64));
        }
        let before = self.limits.insert(tenant, limits);
        self.note_setting(before != Some(limits));
        Ok(Outcome::TenantSet)
    }
}

fn check(limits: &TenantLimits) -> Result<(), CommandError> {
    let reason = if limits.burst_bytes == Some(0) || limits.burst_spans == Some(0) {
        "a burst must be 1 or more"
    } else if limits.queries_percent.is_some_and(|percent| percent > 100) {
        "the share of queries must be 100 percent or less"
    } else {
        return Ok(());
    };
    Err(CommandError::Invalid { reason: reason.to_owned() })
}
