//! Opens a ticket for a release that uses far more tokens. It ends when the version is gone, or uses no
//! more than the old one. Sums have no tokens, so such a fault has an incident to itself.

use clew_api::incidents::FaultState;
use clew_diagnose::{Cause, Diagnosis, DiagnosisQuery, Symptom};

use super::tracking::HARMLESS_MINUTES;
use super::{IncidentUpdate, WatchStep};
use crate::fault::TrackedFault;
use crate::incident::Incident;
use crate::source::WatchSource;
use crate::sums::RECENT_MINUTES;

/// While a ticket is open, releases are only compared this often.
const FOLLOW_MINUTES: u32 = 5;

impl Incident {
    pub(crate) fn is_about_tokens(&self) -> bool {
        self.faults.first().is_some_and(|fault| fault.symptom == Symptom::Tokens)
    }

    /// A longer window has longer steps, in which a release has another start.
    fn is_about_release_of(&self, cause: &Cause) -> bool {
        let version = cause.release.as_ref().map(|release| &*release.version);
        self.faults
            .first()
            .is_some_and(|of| of.is_same(cause) && cause.minutes.start < of.minutes.end)
            && self.release().map(|release| release.version.as_str()) == version
    }
}

impl<S: WatchSource> WatchStep<'_, S> {
    pub(super) async fn watch_tokens(&mut self) {
        let (now, is_followed) =
            (self.minutes.end, |of: &Incident| of.is_open() && of.is_about_tokens());
        let open = self.incidents.iter().filter(|of| is_followed(&of.incident));
        let onset = open.map(|of| of.incident.onset).min();
        // News of other faults does not wait for this.
        if self.incidents.iter().any(|of| of.texts.is_some())
            || onset.is_some() && now < self.watcher.tokens_compared_at + FOLLOW_MINUTES
        {
            return;
        }
        let window = onset.unwrap_or(now).min(now.saturating_sub(RECENT_MINUTES))..now;
        let Some(causes) = self.source.token_causes(DiagnosisQuery::new(window.clone())).await
        else {
            return;
        };
        self.watcher.tokens_compared_at = now;
        for IncidentUpdate { incident, .. } in
            self.incidents.iter_mut().filter(|of| is_followed(&of.incident))
        {
            let cause = causes.iter().find(|cause| incident.is_about_release_of(cause));
            let fault = &mut incident.faults[0];
            cause.into_iter().for_each(|cause| fault.extend(cause));
            if cause.is_none_or(|cause| cause.is_over) {
                fault.close(FaultState::Ended, fault.minutes.end);
            } else if now >= fault.minutes.start + HARMLESS_MINUTES {
                fault.close(FaultState::Accepted, now);
            }
            incident.sum_up_faults();
        }
        for cause in causes.into_iter().filter(|cause| !cause.is_over) {
            let (baseline, opened_at) =
                (cause.normal_minutes.clone(), self.source.now().as_seconds());
            let fault = TrackedFault { baseline, opened_at, ..TrackedFault::of(&cause) };
            if !self.incidents.iter().any(|of| of.incident.is_about_release_of(&cause))
                && self.may_open_incident(self.expected_severity(&fault, false))
            {
                let mut update = IncidentUpdate::from(Incident::new(self.source.new_id(), fault));
                update.describe(&(Diagnosis::of_cause(cause, window.clone()), false), false);
                self.incidents.push(update);
            }
        }
    }
}
