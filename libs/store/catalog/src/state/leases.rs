//! Commands about leases, each of which has one holder at a time.

use super::CatalogState;
use crate::command::AcquireLease;
use crate::lease::{LEASE_DURATION_MAX, LEASE_NAME_BYTES_MAX, LEASES_MAX, Lease};
use crate::outcome::{CommandError, CommandOutcome, LeaseOutcome};

impl CatalogState {
    pub(super) fn acquire_lease(
        &mut self,
        command: AcquireLease,
    ) -> Result<CommandOutcome, CommandError> {
        let AcquireLease { name, node, time, progress } = command;
        if name.is_empty() || name.len() > LEASE_NAME_BYTES_MAX || time > LEASE_DURATION_MAX {
            return Err(CommandError::Invalid { reason: format!("no such duty: {name:.20}") });
        }
        let now = self.now;
        let until = now.saturating_add(time);
        if let Some(lease) = self.leases.get_mut(&name) {
            if lease.holder != node && lease.until > now {
                return Ok(CommandOutcome::Lease(LeaseOutcome::Taken));
            }
            let progress = lease.progress.max(progress);
            *lease = Lease { holder: node, until, progress };
            return Ok(CommandOutcome::Lease(LeaseOutcome::Held { progress }));
        }
        if self.leases.len() >= LEASES_MAX {
            return Err(CommandError::full("duties", LEASES_MAX));
        }
        self.leases.insert(name, Lease { holder: node, until, progress });
        Ok(CommandOutcome::Lease(LeaseOutcome::Held { progress }))
    }

    /// Every lease that was ever acquired, by name.
    pub fn leases(&self) -> impl Iterator<Item = (&String, &Lease)> {
        self.leases.iter()
    }
}
