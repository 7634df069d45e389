//! What is stored of an incident. Like rollups, it has names and figures, but no texts from spans.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use clew_api::changes::Release;
use clew_api::diagnose::{CauseImpact, CauseReport};
use clew_api::incidents::{AlertSeverity, FaultState};
use clew_diagnose::{HarmLevel, HarmSortKey};
use clew_model::id::from_hex;
use clew_model::{TraceId, UnixNanos};
use clew_rollup::{Minute, to_minute, truncate_text};
use serde::{Deserialize, Serialize};

use crate::alert::FaultAlert;
use crate::fault::TrackedFault;
use crate::mute::MuteRule;

/// Maximum number of events in a timeline. The first and the latest ones stay.
const EVENTS_MAX: usize = 20;

/// A random number, written as 16 hexadecimal digits.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct IncidentId(pub u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the ID of an incident has 16 hexadecimal digits")]
pub struct IncidentIdError;

impl fmt::Display for IncidentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for IncidentId {
    type Err = IncidentIdError;

    fn from_str(text: &str) -> Result<IncidentId, IncidentIdError> {
        let bytes = from_hex(text).and_then(|bytes| bytes.try_into().ok());
        bytes.map(u64::from_be_bytes).map(IncidentId).ok_or(IncidentIdError)
    }
}

/// Faults that people would take for one problem.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Incident {
    pub id: IncidentId,
    pub environment: String,
    pub onset: Minute,
    /// That of its last fault.
    pub end: Option<Minute>,
    /// That of its first fault.
    pub baseline: Range<Minute>,
    pub verdict: String,
    /// The most urgent first. Its series is the chart of the incident.
    pub causes: Vec<CauseReport>,
    pub endpoints: Vec<CauseImpact>,
    /// An estimate of the requests that were slower, failed, late or missing.
    pub requests_hit: u64,
    /// The SLOs whose budget it has burnt, as `service/name`.
    pub slos: Vec<String>,
    /// Whether its diagnosis lacked some source.
    pub partial: bool,
    pub timeline: Vec<IncidentEvent>,
    /// Whether it was only ever seen long after the fact, so that nobody is notified.
    pub is_historical: bool,
    /// The sequence number of the last event that each receiver has got. For PagerDuty, the entry
    /// `NAME.alert` has that of the event after which its alert is named.
    pub deliveries: BTreeMap<String, u32>,
    /// It lasts as long as any of these.
    pub faults: Vec<TrackedFault>,
    /// False in the records of releases up to 0.4.0, until they are decoded.
    #[serde(default)]
    pub has_fault_states: bool,
    /// The end of the minutes that `verdict`, `causes` and `endpoints` are about.
    pub diagnosed_until: Minute,
    /// When its harm last fell. While it is open, earlier minutes no longer describe it.
    #[serde(default)]
    pub eased_at: Minute,
    /// The most that it has done.
    #[serde(default)]
    pub harm: HarmLevel,
    /// The severity of the most urgent fault, which the next two fields describe, too. Once the
    /// incident has ended, the highest severity that it had.
    #[serde(default)]
    pub severity: AlertSeverity,
    /// Empty if it has none.
    #[serde(default)]
    pub owner: String,
    #[serde(default)]
    pub mute: Option<MuteRule>,
    /// If all traffic has stopped: the usual visits per minute in each environment that fell silent.
    #[serde(default)]
    pub silent_environments: BTreeMap<String, f64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct IncidentEvent {
    /// Counts from 1, without regard to events that were dropped.
    pub sequence: u32,
    /// When it was noticed, in seconds since 1970.
    pub at: u64,
    pub kind: IncidentEventKind,
    /// That of the fault that it is about, like the next six.
    pub verdict: String,
    pub service: String,
    pub namespace: String,
    #[serde(default)]
    pub severity: AlertSeverity,
    #[serde(default)]
    pub owner: String,
    #[serde(default)]
    pub harm: HarmLevel,
    #[serde(default)]
    pub is_muted: bool,
    /// Whether the faults of its owner were accepted, while those of others stay open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_acceptance: bool,
    /// Who did it. Empty for the watcher.
    pub caller: String,
    /// The names that `verdict` may have.
    pub names: BTreeSet<String>,
    /// Those that are active after it.
    #[serde(default)]
    pub alerts: Vec<FaultAlert>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IncidentEventKind {
    Opened,
    /// A fault has begun, ended or eased while the incident goes on.
    CauseChanged,
    Ended,
    /// The fault came back soon after the end.
    Reopened,
    /// It is the new normal, which ends it for good.
    Accepted,
    /// A fault has become a page, or does far more harm.
    Worsened,
    Muted,
    Unmuted,
}

impl IncidentEventKind {
    pub const fn is_end(self) -> bool {
        matches!(self, IncidentEventKind::Ended | IncidentEventKind::Accepted)
    }
}

impl Incident {
    pub(crate) fn new(id: IncidentId, fault: TrackedFault) -> Incident {
        Incident {
            id,
            environment: fault.environment.clone(),
            onset: fault.minutes.start,
            baseline: fault.baseline.clone(),
            faults: vec![fault],
            has_fault_states: true,
            ..Incident::default()
        }
    }

    pub const fn is_open(&self) -> bool {
        self.end.is_none()
    }

    pub fn is_accepted(&self) -> bool {
        self.timeline.iter().any(|event| event.kind == IncidentEventKind::Accepted)
    }

    /// Whether it is about all traffic having stopped.
    pub fn is_silence(&self) -> bool {
        !self.silent_environments.is_empty()
    }

    /// Only a silence may have several.
    pub fn environments(&self) -> impl Iterator<Item = &str> {
        let others = self.silent_environments.keys().filter(|name| **name != self.environment);
        std::iter::once(&self.environment).chain(others).map(String::as_str)
    }

    /// What is wrong now, or what happened, in at most 100 characters.
    pub fn headline(&self) -> String {
        let stored = match self.lead_fault().filter(|lead| self.is_open() && !self.leads(lead)) {
            Some(lead) => Some(&lead.description.headline),
            None => self.causes.first().map(|cause| &cause.headline),
        };
        // Releases up to 0.3.0 stored none.
        let stored = stored.filter(|headline| !headline.is_empty());
        stored.cloned().unwrap_or_else(|| clew_diagnose::headline_of(&self.verdict))
    }

    /// The key of every list of incidents, the greatest first. Open ones count by the harm that their
    /// headline describes, so they keep their places from minute to minute. The others count by their end.
    pub fn urgency(&self) -> impl Ord + use<> {
        let harm = self.lead_fault().map_or(self.harm, |lead| match lead.is_silence() {
            true => lead.harm,
            false => lead.description.harm,
        });
        let open = (self.mute.is_none(), self.severity, HarmSortKey::new(harm.per_minute));
        (self.is_open().then_some(open), self.end, self.onset, self.id)
    }

    /// The fault that matters most now.
    pub fn lead_fault(&self) -> Option<&TrackedFault> {
        self.faults.iter().rev().max_by_key(|fault| self.precedence(fault))
    }

    /// Among equally urgent faults, the diagnosis decides.
    pub(crate) fn precedence(&self, fault: &TrackedFault) -> impl Ord + use<> {
        (fault.urgency(), self.leads(fault))
    }

    /// Whether the first cause and the verdict are about this fault.
    pub fn leads(&self, fault: &TrackedFault) -> bool {
        match self.causes.first() {
            Some(cause) => fault.is_described_by(cause),
            None => self.is_silence(),
        }
    }

    /// Makes the description begin with the most urgent open fault.
    pub(crate) fn put_lead_first(&mut self) {
        let lead = self.lead_fault().filter(|lead| lead.is_open() && !self.leads(lead)).cloned();
        let Some(lead) = lead else { return };
        if let Some(at) = self.causes.iter().position(|cause| lead.is_described_by(cause)) {
            self.causes[..=at].rotate_right(1);
        }
        self.verdict = lead.description.verdict;
    }

    /// Derives from its faults what is stored for the whole incident.
    pub(crate) fn sum_up_faults(&mut self) {
        let ends: Option<Vec<Minute>> = self.faults.iter().map(|fault| fault.end).collect();
        self.end = ends.and_then(|ends| ends.into_iter().max());
        // The faults of an incident mostly hit the same requests.
        let hit = self.faults.iter().map(|fault| fault.requests_hit);
        self.requests_hit = hit.fold(self.requests_hit, u64::max);
        self.harm = self.faults.iter().map(|fault| fault.peak_harm).fold(self.harm, HarmLevel::max);
    }

    /// That of its latest event.
    pub fn sequence(&self) -> u32 {
        self.timeline.last().map_or(0, |event| event.sequence)
    }

    /// The minute after the last one that is known to be bad.
    pub fn bad_until(&self) -> Minute {
        self.faults.iter().map(|fault| fault.minutes.end).max().unwrap_or(self.onset)
    }

    /// The release with which it began.
    pub fn release(&self) -> Option<&Release> {
        self.causes.iter().find_map(|cause| cause.release.as_ref())
    }

    /// The traces that its causes refer to, the most telling first.
    pub fn example_traces(&self) -> Vec<TraceId> {
        let pairs =
            self.causes.iter().flat_map(|of| of.examples.bad.iter().chain(&of.examples.normal));
        let others =
            self.causes.iter().flat_map(|of| of.slow_traces.iter().chain(&of.normal_traces));
        let (ids, mut seen) = (pairs.map(|span| &span.trace_id).chain(others), BTreeSet::new());
        ids.filter_map(|id| TraceId::parse_padded(id).ok()).filter(|id| seen.insert(*id)).collect()
    }

    /// Accepts its open faults as the new normal. Returns `false` if it has none.
    pub fn accept(&mut self, caller: &str, now: UnixNanos) -> bool {
        let (was_open, end) = (self.is_open(), to_minute(now.0).max(self.bad_until()));
        if was_open {
            let open = self.faults.iter_mut().filter(|fault| fault.is_open());
            open.for_each(|fault| fault.close(FaultState::Accepted, end));
            self.end = Some(end);
            self.record(IncidentEventKind::Accepted, None, Vec::new(), caller, now);
        }
        was_open
    }

    /// Adds an event about the fault at a position, or else about the most urgent one.
    pub(crate) fn record(
        &mut self,
        kind: IncidentEventKind,
        fault: Option<usize>,
        alerts: Vec<FaultAlert>,
        caller: &str,
        now: UnixNanos,
    ) {
        let fault = fault.map(|at| &self.faults[at]).or(self.lead_fault());
        let fault = fault.cloned().unwrap_or_default();
        let (mut verdict, mut names) = (fault.description.verdict.clone(), BTreeSet::new());
        names.extend(fault.description.names.iter().cloned());
        if self.leads(&fault) {
            verdict.clone_from(&self.verdict);
            names.extend(self.causes.iter().flat_map(names_in).cloned());
        }
        self.timeline.push(IncidentEvent {
            sequence: self.sequence() + 1,
            at: now.as_seconds(),
            kind,
            verdict,
            service: fault.description.service,
            namespace: fault.description.namespace,
            severity: fault.severity,
            owner: fault.owner.unwrap_or_default(),
            harm: fault.harm,
            is_muted: fault.mute.is_some(),
            is_acceptance: false,
            caller: truncate_text(caller).to_owned(),
            names,
            alerts,
        });
        if self.timeline.len() > EVENTS_MAX {
            self.timeline.remove(1);
        }
    }

    /// All names from spans that it has, so that a deletion of one can find it.
    pub fn names(&self) -> BTreeSet<&String> {
        let mut names = BTreeSet::from([&self.environment, &self.owner]);
        names.extend(self.silent_environments.keys());
        names.extend(self.causes.iter().flat_map(names_in));
        names.extend(self.endpoints.iter().flat_map(|of| [&of.service, &of.operation]));
        names.extend(self.faults.iter().flat_map(TrackedFault::names));
        for event in &self.timeline {
            names.extend(event.names.iter().chain([&event.owner]));
            for alert in &event.alerts {
                names.extend([&alert.service, &alert.namespace].into_iter().chain(&alert.owner));
            }
        }
        names.retain(|name| !name.is_empty());
        names
    }
}

pub(crate) fn names_in(cause: &CauseReport) -> impl Iterator<Item = &String> {
    let release =
        cause.release.iter().flat_map(|of| [&of.service, &of.version, &of.previous_version]);
    [&cause.service, &cause.scope.namespace, &cause.operation, &cause.caller]
        .into_iter()
        .chain([&cause.callee, &cause.queue, &cause.slow_span].into_iter().flatten())
        .chain(cause.affected.iter().flat_map(|of| [&of.service, &of.operation]))
        .chain(release)
        .filter(|name| !name.is_empty())
}
