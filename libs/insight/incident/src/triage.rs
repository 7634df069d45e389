//! Decides for each fault how urgent it is and whether it is muted, and turns what has changed into
//! events.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use clew_api::incidents::{AlertSeverity, FaultState};
use clew_diagnose::{Cause, HarmLevel, Symptom};
use clew_model::time::DAY_MINUTES;
use clew_model::{UnixNanos, inject_bug};
use clew_rollup::to_minute;

use crate::alert::FaultAlert;
use crate::fault::TrackedFault;
use crate::harm::{CLEARLY_WORSE, has_grown};
use crate::incident::{Incident, IncidentEventKind, IncidentId};
use crate::mute::{MuteRule, MuteSubject};
use crate::routine::RoutineLog;

/// People are told again if the harm has grown by this factor since they last were.
const WORSENED_FACTOR: f64 = 5.0;

/// Who accepts a harmless change that nobody else has.
const WATCHER_NAME: &str = "Clew";

/// The settings by which faults are triaged.
#[derive(Debug, Clone, Copy, Default)]
pub struct TriagePolicy<'a> {
    pub mutes: &'a [MuteRule],
    /// The environments that never page.
    pub ticket_environments: &'a [String],
}

impl<'a> TriagePolicy<'a> {
    pub(crate) fn may_page(&self, environment: &str) -> bool {
        !self.ticket_environments.iter().any(|name| name.trim().eq_ignore_ascii_case(environment))
    }

    /// A rule that mutes a fault, if there is one for each of its subjects. After the end of a rule,
    /// only another bad minute unmutes it: it takes five minutes to end after a maintenance.
    pub(crate) fn find_mute(
        &self,
        incident: Option<&Incident>,
        fault: &TrackedFault,
        now: UnixNanos,
    ) -> Option<&'a MuteRule> {
        let opened_at =
            incident.and_then(|of| of.faults.first()).map_or(0, |first| first.opened_at);
        let last_bad = UnixNanos::from_seconds(u64::from(fault.minutes.end.saturating_sub(1)) * 60);
        let applies = |rule: &&MuteRule| {
            // Whoever muted an incident did not know of the faults that have joined it since.
            let was_known =
                rule.filter.incident.is_none() || fault.opened_at <= rule.start.max(opened_at);
            was_known
                && (rule.is_active(now) || rule.is_active(last_bad.min(now)))
                && !rule.is_exceeded_by(fault)
        };
        let find = |subject: MuteSubject<'_>| {
            let matching = self.mutes.iter().filter(|rule| rule.matches(&subject));
            matching.filter(applies).max_by_key(|rule| rule.end)
        };
        let found: Option<Vec<_>> =
            fault.subjects(incident.map(|of| of.id)).into_iter().map(find).collect();
        found?.into_iter().min_by_key(|rule| rule.end)
    }

    /// Whether nobody is to be told of the cause of a diagnosis, because it is muted or a routine. If it
    /// is a fault of one of the incidents, the triage of that fault decides.
    pub fn expects(
        &self,
        cause: &Cause,
        incidents: &[Incident],
        routines: &RoutineLog,
        now: UnixNanos,
    ) -> bool {
        let faults = incidents.iter().flat_map(|incident| &incident.faults);
        let own = faults.filter(|fault| fault.is_same(cause) && fault.is_explained_by(cause));
        match own.max_by_key(|fault| fault.minutes.end) {
            Some(fault) => fault.mute.is_some(),
            None => {
                routines.includes(cause)
                    || self.find_mute(None, &TrackedFault::of(cause), now).is_some()
            }
        }
    }

    pub(crate) fn rule_of(&self, fault: &TrackedFault) -> Option<&'a MuteRule> {
        self.mutes.iter().find(|rule| Some(&rule.id) == fault.mute.as_ref())
    }
}

impl MuteRule {
    /// Makes an "until it gets worse" relative to the worst matching fault of the last day.
    pub fn tolerate(&mut self, incidents: &[Incident], now: UnixNanos) {
        let is_recent =
            |of: &&TrackedFault| of.end.is_none_or(|end| end + DAY_MINUTES > to_minute(now.0));
        let faults = incidents.iter().flat_map(|of| self.matching_faults(of)).filter(is_recent);
        let worst = faults.map(|fault| fault.peak_harm).fold(HarmLevel::default(), HarmLevel::max);
        self.tolerated_harm = self.tolerated_harm.and(Some(worst));
    }

    /// Whether an open fault that it matches has got worse than it allows.
    pub fn is_exceeded_in(&self, incident: &Incident) -> bool {
        self.matching_faults(incident).any(|fault| fault.is_open() && self.is_exceeded_by(fault))
    }

    fn matching_faults<'a>(
        &self,
        incident: &'a Incident,
    ) -> impl Iterator<Item = &'a TrackedFault> {
        let subjects = |fault: &'a TrackedFault| fault.subjects(Some(incident.id));
        incident.faults.iter().filter(move |of| subjects(of).iter().any(|of| self.matches(of)))
    }

    fn is_exceeded_by(&self, fault: &TrackedFault) -> bool {
        let is_worse = |harm| has_grown(harm, fault.peak_harm, CLEARLY_WORSE);
        self.tolerated_harm.is_some_and(is_worse)
    }
}

impl TrackedFault {
    /// One for each of its operations and error groups.
    fn subjects(&self, incident: Option<IncidentId>) -> Vec<MuteSubject<'_>> {
        fn each(names: &[String]) -> impl Iterator<Item = Option<&str>> {
            names.iter().map(|name| Some(name.as_str())).chain(names.is_empty().then_some(None))
        }
        let (description, has_service) = (&self.description, !self.is_silence());
        let subjects = each(&description.operations).flat_map(|operation| {
            each(&self.error_groups).map(move |error_group| MuteSubject {
                incident,
                error_group,
                service: has_service.then_some(description.service.as_str()),
                operation,
                namespace: has_service.then_some(description.namespace.as_str()),
                environment: Some(&self.environment),
                owner: self.owner.as_deref(),
            })
        });
        subjects.collect()
    }

    pub(crate) const fn urgency(&self) -> (bool, bool, AlertSeverity) {
        (self.is_open(), self.mute.is_none(), self.severity)
    }

    /// Whether it is open, or has ended before anybody was told.
    pub fn needs_triage(&self) -> bool {
        self.is_open() || self.announced_harm.is_none()
    }
}

/// An alert that differs from the last event's.
struct AlertChange {
    alert: FaultAlert,
    /// The position of its fault.
    fault: usize,
    kind: IncidentEventKind,
    /// Whether those who know of the alert are told again.
    is_news: bool,
}

impl Incident {
    /// Triages its faults, and adds an event for each change that people should know of.
    pub fn triage(&mut self, policy: TriagePolicy<'_>, now: UnixNanos) {
        let has_alerts = self.timeline.last().is_some_and(|event| !event.alerts.is_empty());
        if !has_alerts && !self.faults.iter().any(TrackedFault::needs_triage) {
            return;
        }
        let mutes =
            Vec::from_iter(self.faults.iter().map(|of| policy.find_mute(Some(self), of, now)));
        for (fault, mute) in self.faults.iter_mut().zip(mutes).filter(|of| of.0.needs_triage()) {
            let is_felt = fault.budget.is_exhausted || fault.burns_slo;
            fault.severity = match is_felt && policy.may_page(&fault.environment) {
                true => AlertSeverity::Page,
                false => AlertSeverity::Ticket,
            };
            fault.mute = mute.map(|rule| rule.id.clone());
            // After a recovery, the next rise is news again.
            if fault.announced_harm.is_some_and(|told| has_grown(fault.harm, told, WORSENED_FACTOR))
            {
                fault.announced_harm = Some(fault.harm);
            }
        }
        inject_bug!("bug::mute_covers_incident", {
            let any = self.faults.iter().find_map(|fault| fault.mute.clone());
            self.faults.iter_mut().for_each(|fault| fault.mute.clone_from(&any));
        });
        self.follow_lead(policy);
        // A fault in history may be over before anybody is told of it.
        self.announce(TrackedFault::needs_triage, policy, now);
        self.announce(TrackedFault::is_open, policy, now);
        if !self.is_open() {
            self.severity =
                self.timeline.iter().map(|of| of.severity).fold(self.severity, Ord::max);
        }
    }

    /// Takes over what is shown for the whole incident from its most urgent fault.
    fn follow_lead(&mut self, policy: TriagePolicy<'_>) {
        self.put_lead_first();
        if let Some(lead) = self.lead_fault().cloned() {
            (self.severity, self.owner) = (lead.severity, lead.owner.clone().unwrap_or_default());
            self.mute = policy.rule_of(&lead).cloned();
        }
    }

    /// The owners of its open faults. The empty one stands for the faults that have none.
    pub fn open_owners(&self) -> BTreeSet<&str> {
        let open = self.faults.iter().filter(|fault| fault.is_open());
        open.map(|fault| fault.owner.as_deref().unwrap_or_default()).collect()
    }

    /// Accepts the open faults of one of its [owners](Self::open_owners) as the new normal. Those of
    /// others stay open.
    pub fn accept_for(
        &mut self,
        owner: &str,
        caller: &str,
        policy: TriagePolicy<'_>,
        now: UnixNanos,
    ) {
        let is_own =
            |of: &TrackedFault| of.is_open() && of.owner.as_deref().unwrap_or_default() == owner;
        let Some(first) = self.faults.iter().position(is_own) else { return };
        if self.open_owners().len() == 1 {
            self.accept(caller, now);
            return;
        }
        let end = to_minute(now.0).max(self.bad_until());
        let own = self.faults.iter_mut().filter(|fault| is_own(fault));
        own.for_each(|fault| fault.close(FaultState::Accepted, end));
        self.follow_lead(policy);
        let mut alerts = self.timeline.last().map(|event| event.alerts.clone()).unwrap_or_default();
        alerts.retain(|alert| self.fault_of(alert).is_some_and(TrackedFault::is_open));
        self.record(IncidentEventKind::CauseChanged, Some(first), alerts, caller, now);
        if let Some(event) = self.timeline.last_mut() {
            event.is_acceptance = true;
        }
    }

    /// Records events until the last one has the alerts of the active faults.
    fn announce(
        &mut self,
        is_active: fn(&TrackedFault) -> bool,
        policy: TriagePolicy<'_>,
        now: UnixNanos,
    ) {
        let active = self.active_alerts(is_active);
        let mut alerts = self.timeline.last().map(|event| event.alerts.clone()).unwrap_or_default();
        let (count, sequence) = (alerts.len(), self.sequence());
        alerts.retain(|known| active.iter().any(|(_, alert)| alert.has_subject_of(known)));
        let has_lost_alerts = alerts.len() < count;
        let changes = active.into_iter().filter_map(|(at, alert)| self.compare(at, alert, &alerts));
        let mut changes = Vec::from_iter(changes);
        while let Some(first) = changes.first() {
            // One message is about one owner, because receivers may route by that label.
            let key = |of: &AlertChange| {
                (of.kind, of.alert.owner.clone(), of.alert.severity, of.alert.is_muted)
            };
            let (lead, lead_key) = (first.fault, key(first));
            for change in changes.extract_if(.., |change| key(change) == lead_key) {
                self.apply(change, &mut alerts);
            }
            let kind = match self.timeline.last() {
                None => IncidentEventKind::Opened,
                Some(last) if last.kind.is_end() => IncidentEventKind::Reopened,
                Some(_) => lead_key.0,
            };
            let rule = policy.rule_of(&self.faults[lead]);
            let author = rule.filter(|_| kind == IncidentEventKind::Muted).map(|of| &*of.author);
            self.record(kind, Some(lead), alerts.clone(), author.unwrap_or_default(), now);
        }
        if has_lost_alerts && self.sequence() == sequence {
            self.record_end_of_faults(alerts, now);
        }
        for fault in self.faults.iter_mut().filter(|fault| is_active(fault)) {
            fault.announced_harm.get_or_insert(fault.harm);
        }
    }

    fn record_end_of_faults(&mut self, remaining: Vec<FaultAlert>, now: UnixNanos) {
        let last = self.faults.iter().max_by_key(|fault| fault.end);
        let (kind, caller) = match last.map(|fault| fault.state) {
            _ if !remaining.is_empty() => (IncidentEventKind::CauseChanged, ""),
            Some(FaultState::Accepted) => (IncidentEventKind::Accepted, WATCHER_NAME),
            _ => (IncidentEventKind::Ended, ""),
        };
        self.record(kind, None, remaining, caller, now);
    }

    /// Each with the position of its fault, the most urgent first. Faults with one culprit and symptom
    /// share an alert.
    fn active_alerts(&self, is_active: fn(&TrackedFault) -> bool) -> Vec<(usize, FaultAlert)> {
        let mut faults =
            Vec::from_iter(self.faults.iter().enumerate().filter(|of| is_active(of.1)));
        faults.sort_by_key(|(_, fault)| Reverse(self.precedence(fault)));
        let mut alerts = Vec::<(usize, FaultAlert)>::new();
        for (at, alert) in faults.into_iter().map(|(at, fault)| (at, FaultAlert::of(fault))) {
            if !alerts.iter().any(|(_, known)| known.has_subject_of(&alert)) {
                alerts.push((at, alert));
            }
        }
        alerts
    }

    fn compare(&self, at: usize, alert: FaultAlert, last: &[FaultAlert]) -> Option<AlertChange> {
        let fault = &self.faults[at];
        let Some(known) = last.iter().find(|known| known.has_subject_of(&alert)) else {
            let kind = IncidentEventKind::CauseChanged;
            return Some(AlertChange { alert, fault: at, kind, is_news: true });
        };
        // The events of earlier releases may have no harm. The share of lost traffic grows by itself
        // whenever the rest of the system gets quiet.
        let told = fault
            .announced_harm
            .filter(|told| told.per_request > 0.0 && fault.symptom != Symptom::Traffic);
        let is_worse = alert.severity > known.severity
            || told.is_some_and(|told| has_grown(told, fault.harm, WORSENED_FACTOR));
        let (kind, is_news) = match (known.is_muted, alert.is_muted) {
            (false, true) => (IncidentEventKind::Muted, false),
            _ if is_worse => (IncidentEventKind::Worsened, true),
            (true, false) => (IncidentEventKind::Unmuted, true),
            _ if (&alert.owner, alert.severity) == (&known.owner, known.severity) => return None,
            _ => (IncidentEventKind::CauseChanged, false),
        };
        let alert = FaultAlert { sequence: known.sequence, ..alert };
        Some(AlertChange { alert, fault: at, kind, is_news })
    }

    /// Applies a change to the alerts of the next event.
    fn apply(&mut self, change: AlertChange, alerts: &mut Vec<FaultAlert>) {
        let (mut alert, next) = (change.alert, self.sequence() + 1);
        let mut earlier = self.timeline.iter().flat_map(|event| &event.alerts);
        let first = earlier.find(|known| known.has_service_of(&alert));
        alert.first_sequence = first.map_or(next, |known| known.first_sequence);
        if change.is_news {
            let fault = &mut self.faults[change.fault];
            (alert.sequence, fault.announced_harm) = (next, Some(fault.harm));
        }
        alerts.retain(|known| !known.has_subject_of(&alert));
        alerts.push(alert);
    }
}
