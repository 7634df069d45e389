//! `/api/incidents`: the faults that Clew has noticed by itself.

use serde::{Deserialize, Serialize};

use crate::changes::Release;
use crate::diagnose::{CauseImpact, CauseReport, Symptom};
use crate::mutes::MuteReport;
use crate::params::{LimitBounds, TimeRangeParams};
use crate::text::join_parts;
use crate::{ApiQuery, ScopeQuery, variant_name};

pub const INCIDENTS_LIMIT: LimitBounds = LimitBounds { default: 50, max: 1_000 };

/// List incidents
///
/// With a time range, only those that overlap it. Unlike in other routes, the range has no default.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct IncidentsQuery {
    #[serde(flatten)]
    pub range: TimeRangeParams,
    #[serde(flatten)]
    pub scope: ScopeQuery,
    /// Only those with this service as a cause, as its caller, or among the affected endpoints.
    pub service: Option<String>,
    /// Only those that involve this SLO: `NAME`, or `SERVICE/NAME`.
    pub slo: Option<String>,
    /// Only those in this state.
    pub state: Option<IncidentState>,
    /// Only those with a fault of this owner. `<none>` selects those without one.
    pub owner: Option<String>,
    /// Only those of this severity.
    pub severity: Option<AlertSeverity>,
    /// Only those that are muted, or only the others.
    pub muted: Option<bool>,
    /// The number of incidents to return.
    #[cfg_attr(test, schemars(range(min = 1, max = INCIDENTS_LIMIT.max)))]
    #[cfg_attr(test, schemars(extend("default" = INCIDENTS_LIMIT.default)))]
    pub limit: Option<usize>,
}

impl ApiQuery for IncidentsQuery {
    const PATH: &str = "/api/incidents";
    type Response = IncidentsResponse;
}

/// The incidents that match. Those after the first 20 come without texts from spans.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct IncidentsResponse {
    /// The open ones by their severity and harm, with the muted ones last. Then the others, those
    /// that ended last first.
    pub incidents: Vec<IncidentReport>,
    /// How many match, including those beyond the limit.
    pub total: usize,
    /// How many of these are open and muted.
    #[serde(default)]
    pub muted: usize,
    /// The changes that recur, and so opened no incident: the last time of each, the latest first. Only the
    /// time range, the scope and `service` select among them.
    #[serde(default)]
    pub routines: Vec<RoutineReport>,
    /// Why incidents may be missing or out of date at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum IncidentState {
    Open,
    Ended,
    /// Somebody has accepted the change as the new normal, or it was harmless for a day.
    Accepted,
}

/// How urgent an incident or the alert of an SLO is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum AlertSeverity {
    /// It can wait for working hours.
    Ticket,
    // Every incident of an earlier release was a page.
    /// Somebody has to look now.
    #[default]
    Page,
}

/// Faults that belong together, with their causes and their impact.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct IncidentReport {
    /// 16 hexadecimal digits.
    pub id: String,
    /// Only with multitenancy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Empty if the spans name none.
    pub environment: String,
    pub state: IncidentState,
    /// That of its most urgent open fault. After its end, the highest that it had.
    #[serde(default)]
    pub severity: AlertSeverity,
    /// The owner of its most urgent fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Only if all of its open faults are muted, or were at its end: the rule of the most urgent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mute: Option<MuteReport>,
    /// Only if all traffic has stopped: in which environments. Such an incident has no causes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_environments: Option<Vec<String>>,
    /// What is wrong now or, after its end, what happened. It has at most 100 characters.
    #[serde(default)]
    pub headline: String,
    /// What happened, in one sentence.
    pub verdict: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub onset: String,
    /// Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: Option<String>,
    /// From the onset to the end, or to the current minute.
    pub duration_seconds: u64,
    /// The normal time that it is compared with for as long as it lasts.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_start: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub baseline_end: String,
    /// In the order in which they were noticed.
    #[serde(default)]
    pub faults: Vec<FaultReport>,
    /// The most urgent first. Its `series` is the chart of the incident.
    pub causes: Vec<CauseReport>,
    /// The endpoints that are affected most.
    pub endpoints: Vec<CauseImpact>,
    /// An estimate of the requests that were slower, failed, late or missing.
    pub requests_hit: u64,
    /// The release with which it began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    /// The SLOs that are involved, each as `SERVICE/NAME`.
    pub slos: Vec<String>,
    /// The earliest first.
    pub timeline: Vec<IncidentTimelineEntry>,
    /// What is missing from this report, as sentences.
    pub notes: Vec<String>,
}

/// One symptom of one service, or the silence of an environment. Receivers and mute rules go by faults.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct FaultReport {
    /// Empty if all traffic has stopped.
    pub service: String,
    pub namespace: String,
    pub environment: String,
    pub symptom: Symptom,
    pub state: FaultState,
    pub severity: AlertSeverity,
    /// The owner of its service. For a database or a host, that of the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The ID of the rule that mutes it, or did at its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mute: Option<String>,
    /// What that rule says, as long as it exists. Lists of incidents leave it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub muted_by: Option<String>,
    pub headline: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub onset: String,
    /// Absent while it is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: Option<String>,
}

/// Such as `cart is 500 ms slower (open, page, owner checkout, since 2026-01-31T12:00:00Z)`.
impl std::fmt::Display for FaultReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = [
            ("", &*variant_name(self.state)),
            ("", &variant_name(self.severity)),
            ("", if self.mute.is_some() { "muted" } else { "" }),
            ("owner ", self.owner.as_deref().unwrap_or_default()),
            ("since ", &self.onset),
        ];
        write!(f, "{} ({})", self.headline, join_parts(&parts, ", "))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum FaultState {
    #[default]
    Open,
    Ended,
    /// It is the new normal.
    Accepted,
    /// Traffic seemed to be missing, but its spans have arrived since.
    Retracted,
}

/// A change that opened no incident, because it recurs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct RoutineReport {
    /// Only with multitenancy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Empty for a pause of all traffic.
    pub service: String,
    pub namespace: String,
    pub environment: String,
    pub symptom: Symptom,
    pub headline: String,
    /// Absent for a pause of which history knows too little.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<RoutinePeriod>,
    /// Why it is no incident.
    pub reason: String,
    /// When it last began.
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub onset: String,
    /// Whether Clew is still waiting for it to end in time.
    pub ongoing: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum RoutinePeriod {
    Hour,
    Day,
    Week,
}

/// Something that happened in an incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct IncidentTimelineEntry {
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub at: String,
    /// What the spans show: `release`, `onset` or `recovery`. Or what Clew or a user did, such as
    /// `opened`, `cause_changed`, `worsened`, `muted`, `unmuted`, `ended`, `reopened` or `accepted`.
    /// Or the type of a marker: `deploy`, `flag` or `note`.
    pub kind: String,
    pub text: String,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<IncidentsQuery>("listIncidents", "Incidents");
}
