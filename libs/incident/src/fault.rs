//! A cause as the sums show it, and the rules by which causes belong to one incident.

use std::ops::Range;

use clew_diagnose::{Cause, CauseExtent, CauseKind, Symptom};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

use crate::incident::Incident;

/// A fault that comes back within this many minutes reopens its incident.
pub(crate) const FLAP_MINUTES: u32 = 30;

/// Faults with one cause begin at most this many minutes apart.
const COINCIDENCE_MINUTES: u32 = 1;

/// The same for faults at the two ends of a call.
const CASCADE_MINUTES: u32 = 2;

/// If so many services get the same symptom together, they share something that spans do not show,
/// such as a host.
const WIDESPREAD_SERVICES_MIN: usize = 3;

/// What the watcher looks for in each new minute of an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedFault {
    pub service: String,
    pub namespace: String,
    /// Empty unless the fault is in calls.
    pub caller: String,
    pub symptom: Symptom,
    /// From its first to its last bad minute.
    pub minutes: Range<Minute>,
    pub requests_hit: u64,
    /// A diagnosis has counted the requests up to this minute, which may be after the last known one.
    #[serde(default)]
    pub counted_until: Minute,
}

/// The number of bad minutes from `first` on.
pub(crate) fn count_bad_minutes(cause: &Cause, first: Minute) -> usize {
    cause.extent.bad_minutes.iter().filter(|minute| **minute >= first).count()
}

/// The other end of the calls that a cause is about. A producer does not wait for its consumer.
fn caller_of(cause: &Cause) -> &str {
    if cause.kind == CauseKind::Queue { "" } else { &cause.caller }
}

/// Whether a cause is one of many among `all` that began alike.
pub(crate) fn is_widespread(cause: &Cause, all: &[Cause]) -> bool {
    let alike = all.iter().filter(|of| {
        of.environment == cause.environment
            && of.about() == cause.about()
            && of.minutes.start.abs_diff(cause.minutes.start) <= COINCIDENCE_MINUTES
    });
    alike.count() >= WIDESPREAD_SERVICES_MIN
}

impl TrackedFault {
    pub(crate) fn new(cause: &Cause) -> TrackedFault {
        let mut fault = TrackedFault {
            service: cause.service.to_string(),
            namespace: cause.namespace.to_string(),
            caller: caller_of(cause).to_owned(),
            symptom: cause.about(),
            minutes: cause.minutes.start..cause.minutes.start,
            requests_hit: 0,
            counted_until: 0,
        };
        fault.extend(cause);
        fault
    }

    /// Adds the bad minutes that are new, so a minute that is judged again counts once.
    #[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
    pub(crate) fn extend(&mut self, cause: &Cause) {
        let Some(last) = cause.extent.bad_minutes.last() else { return };
        let share = count_bad_minutes(cause, self.minutes.end.max(self.counted_until)) as f64
            / cause.extent.bad_minutes.len() as f64;
        let added = (share * cause.extent.requests).round() as u64;
        self.requests_hit = self.requests_hit.saturating_add(added);
        self.minutes.end = self.minutes.end.max(last + 1);
    }

    pub(crate) fn has_service_of(&self, cause: &Cause) -> bool {
        *self.service == *cause.service && *self.namespace == *cause.namespace
    }

    pub(crate) fn is_same(&self, cause: &Cause) -> bool {
        self.has_service_of(cause) && self.symptom == cause.about()
    }

    /// Whether a cause may be this fault. More data can move the blame to the other end of a call.
    pub(crate) fn is_related(&self, cause: &Cause) -> bool {
        let is_neighbour = *self.caller == *cause.service
            || [caller_of(cause), &*cause.callee].contains(&&*self.service);
        self.has_service_of(cause)
            || (is_neighbour && self.onset_distance(cause) <= CASCADE_MINUTES)
    }

    pub(crate) fn is_explained_by(&self, cause: &Cause) -> bool {
        self.is_related(cause)
            && cause.minutes.start < self.minutes.end
            && self.minutes.start < cause.minutes.end
    }

    /// Whether a cause is this fault again, another symptom of it, or its consequence.
    fn shares_cause_with(&self, cause: &Cause, is_widespread: bool) -> bool {
        if self.is_same(cause) {
            return cause.minutes.start < self.minutes.end + FLAP_MINUTES;
        }
        let CauseExtent { upstream, downstream, .. } = &cause.extent;
        let is_on_path = upstream.iter().chain(downstream).any(|name| **name == *self.service);
        // If a caller stops calling one service, the others get a larger share of its calls.
        let is_diverted = !self.caller.is_empty()
            && *self.caller == *cause.caller
            && [self.symptom, cause.about()].contains(&Symptom::Traffic);
        // Each namespace may have its own people on call.
        let namespaces = [&*self.namespace, &*cause.namespace];
        let coincides = self.onset_distance(cause) <= COINCIDENCE_MINUTES
            && (namespaces[0] == namespaces[1] || namespaces.contains(&""))
            && (is_on_path || is_diverted || is_widespread && self.symptom == cause.about());
        coincides || self.is_related(cause) && cause.minutes.start <= self.minutes.end
    }

    pub(crate) const fn onset_distance(&self, cause: &Cause) -> u32 {
        self.minutes.start.abs_diff(cause.minutes.start)
    }
}

impl Incident {
    /// Whether a cause is a part of this incident, or its return.
    pub(crate) fn includes(&self, cause: &Cause, is_widespread: bool) -> bool {
        let grace = if self.is_accepted() { 0 } else { FLAP_MINUTES };
        *self.environment == *cause.environment
            && !self.is_silence()
            && self.onset < cause.minutes.end
            && self.end.is_none_or(|end| cause.minutes.start < end + grace)
            && self.faults.iter().any(|fault| fault.shares_cause_with(cause, is_widespread))
    }

    pub(crate) fn tracks(&self, cause: &Cause) -> bool {
        *self.environment == *cause.environment
            && self.faults.iter().any(|fault| fault.is_same(cause))
    }
}
