//! Decides whether the cause of a fault began with a release.

use std::sync::Arc;

use super::releases::ServiceRelease;
use crate::{Cause, CauseKind};

/// A fault may seem to begin this many minutes before its release, and this many after it.
const ONSET_TOLERANCE: (u32, u32) = (2, 5);

impl Cause {
    /// The service whose code could be at fault. No service chooses the requests that it gets. A
    /// database or a host has no releases that Clew sees, and answers what its caller asks.
    pub fn responsible_service(&self) -> Option<&Arc<str>> {
        match self.kind {
            CauseKind::Mix => None,
            CauseKind::MoreCalls => Some(&self.caller),
            _ if !self.is_traced && !self.caller.is_empty() => Some(&self.caller),
            _ => Some(&self.service),
        }
    }

    /// Whether this began when the release did, or while it took over. If spans show that only
    /// the released version is affected, the fault may have taken any time to show.
    pub fn began_with(&self, release: &ServiceRelease) -> bool {
        let (onset, (early, late)) = (self.minutes.start, ONSET_TOLERANCE);
        let is_near = |minute: u32| {
            (minute.saturating_sub(early)..=minute.saturating_add(late)).contains(&onset)
        };
        let start = release.minutes.start;
        let is_taking_over = |majority| is_near(majority) || (start..majority).contains(&onset);
        let field = release.attribute.field();
        let is_specific = self
            .found
            .only
            .iter()
            .any(|only| only.attribute == field && only.value == *release.version);
        self.responsible_service() == Some(&release.service.name)
            && self.admits(&release.service)
            && onset <= release.minutes.end
            && (is_near(start)
                || release.majority_since.is_some_and(is_taking_over)
                || (is_specific && start <= onset))
    }

    /// The words about the release at the end of a sentence, if there is one.
    pub(crate) fn release_clause(&self) -> String {
        let Some(release) = &self.release else { return String::new() };
        let (service, version) = (&release.service.name, &release.version);
        match release.is_rollback {
            true => format!("; it began with the rollback of {service} to {version}"),
            false => format!("; it began with the release of {service} {version}"),
        }
    }
}
