//! Duties: one node at a time holds each of them.

use clew_model::UnixNanos;

use super::State;
use super::members::full;
use crate::command::HoldDuty;
use crate::duty::{DUTIES_MAX, DUTY_NAME_BYTES_MAX, DUTY_TIME_MAX, Duty};
use crate::outcome::{CommandError, DutyOutcome, Outcome};

impl State {
    pub(super) fn hold_duty(&mut self, command: HoldDuty) -> Result<Outcome, CommandError> {
        let HoldDuty { duty: name, node, time, progress } = command;
        if name.is_empty() || name.len() > DUTY_NAME_BYTES_MAX || time > DUTY_TIME_MAX {
            return Err(CommandError::Invalid { reason: format!("no such duty: {name:.20}") });
        }
        let now = self.now;
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let until = UnixNanos(now.0.saturating_add(nanos));
        if let Some(duty) = self.duties.get_mut(&name) {
            if duty.holder != node && duty.until > now {
                return Ok(Outcome::Duty(DutyOutcome::Taken));
            }
            let progress = duty.progress.max(progress);
            *duty = Duty { holder: node, until, progress };
            return Ok(Outcome::Duty(DutyOutcome::Held { progress }));
        }
        if self.duties.len() >= DUTIES_MAX {
            return Err(full("duties", DUTIES_MAX as u64));
        }
        self.duties.insert(name, Duty { holder: node, until, progress });
        Ok(Outcome::Duty(DutyOutcome::Held { progress }))
    }

    /// Every duty that was ever held, by name.
    pub fn duties(&self) -> impl Iterator<Item = (&String, &Duty)> {
        self.duties.iter()
    }
}
