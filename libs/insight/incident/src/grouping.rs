//! The rules by which faults are shown as one incident. They never decide who is told.

use std::collections::BTreeSet;

use clew_api::incidents::FaultState;
use clew_diagnose::{Cause, CauseExtent, CauseKind, Symptom};

use crate::fault::TrackedFault;
use crate::harm::is_harmful;
use crate::incident::Incident;

/// A fault that comes back within this many minutes is the same one.
pub(crate) const FLAP_MINUTES: u32 = 30;

/// Faults with one cause begin at most this many minutes apart.
const COINCIDENCE_MINUTES: u32 = 1;

/// If so many services get the same symptom together, they share something that spans do not show,
/// such as a host.
const WIDESPREAD_SERVICES_MIN: usize = 3;

/// With more faults, or longer names, a record would not fit into the catalog.
const FAULTS_MAX: usize = 24;
const NAME_BYTES_MAX: usize = 4 << 10;

/// Whether a cause is one of many among `all` that began alike.
pub(crate) fn is_widespread(cause: &Cause, all: &[Cause]) -> bool {
    let alike = all.iter().filter(|of| {
        of.environment == cause.environment
            && of.about() == cause.about()
            && !of.is_overshadowed
            && of.minutes.start.abs_diff(cause.minutes.start) <= COINCIDENCE_MINUTES
    });
    alike.count() >= WIDESPREAD_SERVICES_MIN
}

/// Whether two causes of one screening are two problems. Attribution has found that neither follows from the
/// other. But it cannot trace every shift of load, nor every slight side effect in the same requests.
fn are_independent(causes: [&Cause; 2]) -> bool {
    let shifts_load = |of: &&Cause| {
        matches!(of.kind, CauseKind::Traffic | CauseKind::Queue | CauseKind::MoreCalls)
    };
    let [first, second] = causes.map(|cause| {
        BTreeSet::from_iter(cause.extent.endpoints.iter().map(|of| (&of.service, &of.operation)))
    });
    let hit_other_requests = !first.is_empty() && !second.is_empty() && first.is_disjoint(&second);
    // Where spans of a service are missing, what it passes on from below shows in the calls to it.
    let may_pass_on = |[calls, below]: [&Cause; 2]| {
        calls.is_traced
            && !calls.caller.is_empty()
            && calls.about() == below.about()
            && below.extent.upstream.contains(&calls.service)
    };
    !causes.iter().any(shifts_load)
        && !may_pass_on(causes)
        && !may_pass_on([causes[1], causes[0]])
        && (hit_other_requests || causes.iter().all(|of| is_harmful(of) && !of.is_overshadowed))
}

impl TrackedFault {
    /// Whether a cause is this fault, or its return soon after it has ended.
    pub(crate) fn is_continued_by(&self, cause: &Cause) -> bool {
        let is_soon = cause.minutes.start < self.minutes.end + FLAP_MINUTES;
        self.is_same(cause) && (self.is_open() || self.state == FaultState::Ended && is_soon)
    }

    /// Whether a cause is this fault again, another symptom of it, or its consequence. It is one of `all`.
    fn shares_cause_with(&self, cause: &Cause, all: &[Cause], is_widespread: bool) -> bool {
        if self.is_same(cause) {
            return self.is_continued_by(cause);
        }
        let own = all.iter().find(|of| self.is_same(of) && self.is_explained_by(of));
        let is_apart =
            !self.has_service_of(cause) && own.is_some_and(|own| are_independent([own, cause]));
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
            && (is_on_path && !is_apart
                || is_diverted
                || is_widespread && self.symptom == cause.about());
        coincides || !is_apart && self.is_related(cause) && cause.minutes.start <= self.minutes.end
    }
}

impl Incident {
    /// Whether a cause is a part of this incident, or its return.
    pub(crate) fn includes(&self, cause: &Cause, all: &[Cause], is_widespread: bool) -> bool {
        *self.environment == *cause.environment
            && !self.is_silence()
            && !self.is_about_tokens()
            && !self.is_accepted()
            && self.onset < cause.minutes.end
            && self.end.is_none_or(|end| cause.minutes.start < end + FLAP_MINUTES)
            && self.faults.iter().any(|fault| fault.shares_cause_with(cause, all, is_widespread))
            && (self.has_room() || self.continued_fault(cause).is_some())
    }

    /// The position of the fault that a cause continues.
    pub(crate) fn continued_fault(&self, cause: &Cause) -> Option<usize> {
        self.faults.iter().rposition(|fault| fault.is_continued_by(cause))
    }

    pub(crate) fn has_room(&self) -> bool {
        let names = self.faults.iter().flat_map(TrackedFault::names);
        self.faults.len() < FAULTS_MAX && names.map(String::len).sum::<usize>() < NAME_BYTES_MAX
    }
}
