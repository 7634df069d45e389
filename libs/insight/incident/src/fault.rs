//! A fault is the unit of the watcher. It has its own onset, end, baseline, severity, owner and mute,
//! so that nothing else in its incident can hide it.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_api::incidents::{AlertSeverity, FaultState};
use clew_diagnose::{Cause, CauseKind, HarmLevel, Symptom, UserHarm};
use clew_rollup::Minute;
use serde::{Deserialize, Serialize};

use crate::figure::{FaultFigure, FigureKind};
use crate::harm::HarmBudget;

/// Faults at the two ends of a call begin at most this many minutes apart. Such faults share their baseline.
pub(crate) const CASCADE_MINUTES: u32 = 2;

/// A fault in more operations than this is taken to be in all of them.
const OPERATIONS_MAX: usize = 5;

/// One symptom of one service, or the silence of an environment.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrackedFault {
    /// Where the sums show it. Empty for a silence.
    pub service: String,
    pub namespace: String,
    pub environment: String,
    /// Empty unless the fault is in calls.
    pub caller: String,
    pub symptom: Symptom,
    /// From its first to its last bad minute.
    pub minutes: Range<Minute>,
    /// The minutes with which it is compared, however long it lasts.
    pub baseline: Range<Minute>,
    /// Earlier minutes are no longer compared, because they were far worse than the present.
    pub compared_from: Minute,
    pub state: FaultState,
    /// The minute after the last bad one, or that in which it was accepted.
    pub end: Option<Minute>,
    /// When the watcher first noticed it, in seconds since 1970.
    pub opened_at: u64,
    /// How often it has come back soon after an end.
    pub relapses: u32,
    pub description: FaultDescription,
    pub requests_hit: u64,
    /// `requests_hit` is counted up to this minute, which may be later than the end of `minutes`.
    pub counted_until: Minute,
    /// What it did in its latest bad minutes.
    pub harm: HarmLevel,
    pub peak_harm: HarmLevel,
    /// What it did when people were last told. `None` until an event has it.
    pub announced_harm: Option<HarmLevel>,
    /// How many times as much the worst endpoint or a cohort suffers as the average request, as far as
    /// the sums do not show it. Totals have no endpoints, and only spans tell a cohort.
    pub endpoint_factor: f64,
    pub budget: HarmBudget,
    /// For lost traffic, the visits per minute in the baseline.
    pub usual_visits: f64,
    /// Whether those include health checks and polling, because there was nothing else.
    pub counts_background: bool,
    pub burns_slo: bool,
    pub severity: AlertSeverity,
    /// Empty if its service has none. `None` if that is not known, so that it concerns every owner.
    pub owner: Option<String>,
    /// The ID of the rule that mutes it.
    pub mute: Option<String>,
    /// The IDs of the groups of its latest failures. They are only looked up for rules that name one.
    pub error_groups: Vec<String>,
}

/// What the last diagnosis said of a fault, without texts from spans.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultDescription {
    /// The service to blame, which may be at the other end of a call.
    pub service: String,
    pub namespace: String,
    pub caller: String,
    pub symptom: Symptom,
    /// Those that it affects. Empty if they are unknown, or many.
    pub operations: Vec<String>,
    pub headline: String,
    pub verdict: String,
    /// The names that the last two may have.
    pub names: BTreeSet<String>,
    /// The harm of the fault at the time.
    pub harm: HarmLevel,
}

/// The number of bad minutes from `first` on.
pub(crate) fn count_bad_minutes(cause: &Cause, first: Minute) -> usize {
    cause.extent.bad_minutes.iter().filter(|minute| **minute >= first).count()
}

/// The other end of the calls that a cause is about. A producer does not wait for its consumer.
fn caller_of(cause: &Cause) -> &str {
    if cause.kind == CauseKind::Queue { "" } else { &cause.caller }
}

pub(crate) fn operations_of(cause: &Cause) -> Vec<String> {
    let all = cause.extent.operations.iter().chain([&cause.operation]);
    let names = BTreeSet::from_iter(all.filter(|name| !name.is_empty()).map(ToString::to_string));
    if names.len() > OPERATIONS_MAX { Vec::new() } else { Vec::from_iter(names) }
}

impl TrackedFault {
    /// A fault that has no bad minutes yet.
    pub(crate) fn new(cause: &Cause) -> TrackedFault {
        let (service, namespace) = (cause.service.to_string(), cause.namespace.to_string());
        TrackedFault {
            description: FaultDescription {
                service: service.clone(),
                namespace: namespace.clone(),
                symptom: cause.about(),
                operations: operations_of(cause),
                ..FaultDescription::default()
            },
            service,
            namespace,
            environment: cause.environment.to_string(),
            caller: caller_of(cause).to_owned(),
            symptom: cause.about(),
            minutes: cause.minutes.start..cause.minutes.start,
            ..TrackedFault::default()
        }
    }

    /// The fault with all bad minutes of a cause.
    pub(crate) fn of(cause: &Cause) -> TrackedFault {
        let mut fault = TrackedFault::new(cause);
        fault.extend(cause);
        fault
    }

    pub const fn is_open(&self) -> bool {
        self.end.is_none()
    }

    /// Whether it is about all traffic of its environment having stopped.
    pub fn is_silence(&self) -> bool {
        self.symptom == Symptom::Traffic && self.service.is_empty()
    }

    /// The figure in which lost traffic shows.
    pub(crate) fn visits(&self) -> FaultFigure {
        let kind = if self.counts_background { FigureKind::AllVisits } else { FigureKind::Visits };
        FaultFigure {
            kind,
            ..FaultFigure::visits(&self.environment, &self.service, &self.namespace)
        }
    }

    pub(crate) const fn close(&mut self, state: FaultState, end: Minute) {
        (self.state, self.end) = (state, Some(end));
    }

    /// Adds the bad minutes that are new, so a minute that is judged again counts once.
    #[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
    pub(crate) fn extend(&mut self, cause: &Cause) {
        let Some(last) = cause.extent.bad_minutes.last() else { return };
        if *last < self.minutes.end {
            return;
        }
        let share = count_bad_minutes(cause, self.minutes.end.max(self.counted_until)) as f64
            / cause.extent.bad_minutes.len() as f64;
        let added = (share * cause.extent.requests).round() as u64;
        self.requests_hit = self.requests_hit.saturating_add(added);
        (self.minutes.end, self.harm) = (last + 1, cause.extent.harm);
        self.peak_harm = self.peak_harm.max(self.harm);
        self.charge(cause);
    }

    /// Charges the budget for the bad minutes that it has not counted yet.
    pub(crate) fn charge(&mut self, cause: &Cause) {
        let learnt =
            UserHarm::new(self.symptom, self.endpoint_factor * cause.extent.harm.per_request);
        let harm = cause.harm_to_users().max(learnt);
        for minute in &cause.extent.bad_minutes {
            self.budget.charge(self.symptom, *minute, harm);
        }
    }

    /// `diagnosed` must have its evidence. `has_names` says whether the watcher's sums have endpoints.
    pub(crate) fn learn_endpoint_factor(&mut self, diagnosed: &Cause, has_names: bool) {
        let per_request = diagnosed.extent.harm.per_request;
        if per_request > 0.0
            && self.symptom == diagnosed.about()
            && diagnosed.kind != CauseKind::Queue
        {
            let harm = match has_names {
                true => diagnosed.harm_to_cohort(),
                false => diagnosed.possible_harm().of(self.symptom),
            };
            self.endpoint_factor = harm / per_request;
        }
    }

    pub(crate) fn has_service_of(&self, cause: &Cause) -> bool {
        *self.service == *cause.service
            && *self.namespace == *cause.namespace
            && *self.environment == *cause.environment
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

    /// The causes that describe it. Those of a neighbour only do if it has none of its own, because
    /// otherwise they are another fault.
    pub(crate) fn explaining<'a>(&self, causes: &'a [Cause]) -> Vec<&'a Cause> {
        let mut found = Vec::from_iter(causes.iter().filter(|cause| self.is_explained_by(cause)));
        if found.iter().any(|cause| self.is_same(cause)) {
            found.retain(|cause| self.has_service_of(cause));
        }
        found
    }

    pub(crate) const fn onset_distance(&self, cause: &Cause) -> u32 {
        self.minutes.start.abs_diff(cause.minutes.start)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        let FaultDescription { service, namespace, caller, operations, names, .. } =
            &self.description;
        let own = [&self.service, &self.namespace, &self.environment, &self.caller];
        let described = [service, namespace, caller].into_iter().chain(operations).chain(names);
        own.into_iter().chain(described).chain(&self.owner)
    }
}
