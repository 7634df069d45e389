//! What is stored of an incident. Like rollups, it has names and figures, but no texts from spans.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use clew_api::changes::Release;
use clew_api::diagnose::{CauseImpact, CauseReport};
use clew_api::incidents::AlertSeverity;
use clew_diagnose::HarmLevel;
use clew_model::id::from_hex;
use clew_model::{TraceId, UnixNanos};
use clew_rollup::{Minute, to_minute, truncate_text};
use serde::{Deserialize, Serialize};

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

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Incident {
    pub id: IncidentId,
    pub environment: String,
    pub onset: Minute,
    /// The minute after the last bad one, or that in which it was accepted.
    pub end: Option<Minute>,
    /// The minutes with which it is compared, however long it lasts.
    pub baseline: Range<Minute>,
    pub verdict: String,
    /// The first one leads, and its series is the chart.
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
    /// The sequence number of the last event that each receiver has got.
    pub deliveries: BTreeMap<String, u32>,
    /// It lasts as long as any of these.
    pub faults: Vec<TrackedFault>,
    /// The end of the minutes that `verdict`, `causes` and `endpoints` are about.
    pub diagnosed_until: Minute,
    /// The most that it has done.
    #[serde(default)]
    pub harm: HarmLevel,
    /// It never falls.
    #[serde(default)]
    pub severity: AlertSeverity,
    /// Empty if it has none.
    #[serde(default)]
    pub owner: String,
    #[serde(default)]
    pub mute: Option<MuteRule>,
    /// The IDs of the groups of its latest failures. They are only looked up for rules that name one.
    #[serde(default)]
    pub error_groups: Vec<String>,
    /// If all traffic has stopped: the usual visits per minute in each environment that is silent.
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
    pub verdict: String,
    /// That of the leading cause at the time, like `namespace`.
    pub service: String,
    pub namespace: String,
    /// Who did it. Empty for the watcher.
    pub caller: String,
    /// The names that `verdict` may have.
    pub names: BTreeSet<String>,
    /// That of the incident after the event, like the next three.
    #[serde(default)]
    pub severity: AlertSeverity,
    #[serde(default)]
    pub owner: String,
    #[serde(default)]
    pub harm: HarmLevel,
    #[serde(default)]
    pub is_muted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IncidentEventKind {
    Opened,
    CauseChanged,
    Ended,
    /// The fault came back soon after the end.
    Reopened,
    /// Somebody declared it the new normal, which ends it for good.
    Accepted,
    /// It has become a page, or does far more harm. This and the next two need feature level 7.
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

    /// What happened, in at most 100 characters.
    pub fn headline(&self) -> String {
        // Earlier releases stored none.
        let stored = self.causes.first().map(|lead| &lead.headline).filter(|of| !of.is_empty());
        stored.cloned().unwrap_or_else(|| clew_diagnose::headline_of(&self.verdict))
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

    /// Accepts the change as the new normal. Returns `false` if the incident is not open.
    pub fn accept(&mut self, caller: &str, now: UnixNanos) -> bool {
        let was_open = self.is_open();
        if was_open {
            self.end = Some(to_minute(now.0).max(self.bad_until()));
            self.record(IncidentEventKind::Accepted, caller, now);
        }
        was_open
    }

    /// Adds an event to the timeline.
    pub fn record(&mut self, kind: IncidentEventKind, caller: &str, now: UnixNanos) {
        let lead = self.causes.first();
        self.timeline.push(IncidentEvent {
            sequence: self.sequence() + 1,
            at: now.as_seconds(),
            kind,
            verdict: self.verdict.clone(),
            service: lead.map(|lead| lead.service.clone()).unwrap_or_default(),
            namespace: lead.map(|lead| lead.scope.namespace.clone()).unwrap_or_default(),
            caller: truncate_text(caller).to_owned(),
            names: self.causes.iter().flat_map(names_in).cloned().collect(),
            severity: self.severity,
            owner: self.owner.clone(),
            harm: self.harm,
            is_muted: self.mute.is_some(),
        });
        if self.timeline.len() > EVENTS_MAX {
            self.timeline.remove(1);
        }
    }

    /// All names from spans that it has, so that a deletion of one can find it.
    pub fn names(&self) -> BTreeSet<&String> {
        let mut names = BTreeSet::from([&self.environment, &self.owner]);
        names.extend(self.silent_environments.keys());
        names.extend(self.timeline.iter().map(|event| &event.owner));
        names.extend(self.causes.iter().flat_map(names_in));
        let impacts =
            self.causes.iter().filter_map(|of| of.affected.as_ref()).chain(&self.endpoints);
        names.extend(impacts.flat_map(|of| [&of.service, &of.operation]));
        names.extend(self.faults.iter().flat_map(|of| [&of.service, &of.namespace, &of.caller]));
        names.extend(self.timeline.iter().flat_map(|event| &event.names));
        names.retain(|name| !name.is_empty());
        names
    }
}

fn names_in(cause: &CauseReport) -> impl Iterator<Item = &String> {
    let release =
        cause.release.iter().flat_map(|of| [&of.service, &of.version, &of.previous_version]);
    [&cause.service, &cause.scope.namespace, &cause.operation, &cause.caller]
        .into_iter()
        .chain([&cause.callee, &cause.queue, &cause.slow_span].into_iter().flatten())
        .chain(release)
        .filter(|name| !name.is_empty())
}
