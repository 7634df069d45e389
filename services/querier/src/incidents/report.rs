//! An incident as a response.

use clew_api::incidents::{
    AlertSeverity, FaultReport, FaultState, IncidentReport, IncidentState, IncidentTimelineEntry,
};
use clew_api::text::join_parts;
use clew_incident::{Incident, IncidentEvent, IncidentEventKind, MuteRule, TrackedFault};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::to_minute;

use crate::state::QuerierState;
use clew_diagnose::encode::time;

const PARTIAL_NOTE: &str = "Not all data was available, so figures and evidence may be incomplete.";

const UNROUTED_NOTE: &str =
    "No receiver takes one of its pages, so nobody was told of it: see `clew receivers`.";

pub(super) fn state_of(incident: &Incident) -> IncidentState {
    match (incident.is_open(), incident.is_accepted()) {
        (true, _) => IncidentState::Open,
        (false, true) => IncidentState::Accepted,
        (false, false) => IncidentState::Ended,
    }
}

pub(super) fn build_report(
    api: &QuerierState,
    tenant: &TenantId,
    incident: Incident,
    note: Option<&str>,
) -> IncidentReport {
    let until = incident.end.unwrap_or_else(|| to_minute(api.deps.clock.now_unix().0));
    let mut alerts = incident.timeline.last().into_iter().flat_map(|event| &event.alerts);
    let is_unrouted =
        alerts.any(|of| of.severity == AlertSeverity::Page && api.ruler.is_unrouted(tenant, of));
    IncidentReport {
        id: incident.id.to_string(),
        tenant: api.config.multitenancy_enabled.then(|| tenant.to_string()),
        state: state_of(&incident),
        severity: incident.severity,
        owner: Some(incident.owner.clone()).filter(|owner| !owner.is_empty()),
        mute: incident.mute.as_ref().map(MuteRule::to_report),
        silent_environments: incident
            .is_silence()
            .then(|| incident.environments().map(str::to_owned).collect()),
        onset: time(incident.onset),
        end: incident.end.map(time),
        duration_seconds: u64::from(until.saturating_sub(incident.onset)) * 60,
        baseline_start: time(incident.baseline.start),
        baseline_end: time(incident.baseline.end),
        release: incident.release().cloned(),
        timeline: build_timeline(&incident),
        notes: note
            .into_iter()
            .chain(incident.partial.then_some(PARTIAL_NOTE))
            .chain(is_unrouted.then_some(UNROUTED_NOTE))
            .map(str::to_owned)
            .collect(),
        faults: incident.faults.iter().map(describe_fault).collect(),
        headline: incident.headline(),
        environment: incident.environment,
        verdict: incident.verdict,
        causes: incident.causes,
        endpoints: incident.endpoints,
        requests_hit: incident.requests_hit,
        slos: incident.slos,
    }
}

fn describe_fault(fault: &TrackedFault) -> FaultReport {
    FaultReport {
        service: fault.description.service.clone(),
        namespace: fault.description.namespace.clone(),
        environment: fault.environment.clone(),
        symptom: fault.description.symptom,
        state: fault.state,
        severity: fault.severity,
        owner: fault.owner.clone().filter(|owner| !owner.is_empty()),
        mute: fault.mute.clone(),
        muted_by: None,
        headline: fault.description.headline.clone(),
        onset: time(fault.minutes.start),
        end: fault.end.map(time),
    }
}

/// What the spans show, merged with what Clew and its users did about it.
fn build_timeline(incident: &Incident) -> Vec<IncidentTimelineEntry> {
    let releases = incident.causes.iter().filter_map(|cause| cause.release.as_ref());
    let releases = releases.map(|release| {
        let what = if release.rollback { "Rollback" } else { "Release" };
        entry(release.since.clone(), "release", &format!("{what} of {release}"))
    });
    let what =
        if incident.is_silence() { "Spans stop arriving" } else { "The first requests are hit" };
    let onset = Some(entry(time(incident.onset), "onset", what));
    let end = incident.end.filter(|_| !incident.is_accepted());
    let is_retracted = incident.faults.iter().all(|fault| fault.state == FaultState::Retracted);
    let what =
        if is_retracted { "The last of the spans that arrived late" } else { "Back to normal" };
    let recovery = end.map(|end| entry(time(end), "recovery", what));
    let mut timeline = Vec::from_iter(releases.chain(onset).chain(recovery));
    timeline.extend(incident.timeline.iter().map(|event| describe_event(event, incident)));
    // All are whole seconds in UTC, so they sort as texts.
    timeline.sort_by(|a, b| a.at.cmp(&b.at));
    // Several causes may have begun with one release.
    timeline.dedup();
    timeline
}

fn describe_event(event: &IncidentEvent, incident: &Incident) -> IncidentTimelineEntry {
    // Without causes, the verdict is all that the incident says, and it has said it already.
    let is_repeated = incident.causes.is_empty() && event.verdict == incident.verdict;
    let verdict = if is_repeated { "" } else { event.verdict.as_str() };
    let (kind, what, verdict) = match event.kind {
        _ if event.is_acceptance => ("accepted", "One part accepted as the new normal", verdict),
        IncidentEventKind::Opened if event.is_muted => {
            ("opened", "Incident opened, and muted", verdict)
        }
        IncidentEventKind::Opened => ("opened", "Incident opened", verdict),
        IncidentEventKind::Worsened => ("worsened", "Got worse", verdict),
        IncidentEventKind::Muted => ("muted", "Muted", ""),
        IncidentEventKind::Unmuted => ("unmuted", "No longer muted", ""),
        IncidentEventKind::CauseChanged => ("cause_changed", "Cause changed", verdict),
        IncidentEventKind::Reopened => ("reopened", "Incident reopened", verdict),
        IncidentEventKind::Ended => ("ended", "Incident ended", ""),
        IncidentEventKind::Accepted => ("accepted", "Accepted as the new normal", ""),
    };
    let text = join_parts(&[("", what), (" by ", &event.caller), (": ", verdict)], "");
    entry(format_rfc3339(UnixNanos::from_seconds(event.at)), kind, &text)
}

fn entry(at: String, kind: &str, text: &str) -> IncidentTimelineEntry {
    IncidentTimelineEntry { at, kind: kind.to_owned(), text: text.to_owned() }
}

#[cfg(test)]
mod tests {
    use clew_incident::{FaultDescription, TriagePolicy};

    use super::*;

    #[test]
    fn the_timeline_of_an_incident_without_a_cause_does_not_repeat_its_verdict() {
        let verdict = "all traffic stopped".to_owned();
        let description = FaultDescription { verdict: verdict.clone(), ..Default::default() };
        let faults = vec![TrackedFault { description, burns_slo: true, ..Default::default() }];
        let mut incident = Incident { onset: 8, verdict, faults, ..Incident::default() };
        incident.triage(TriagePolicy::default(), UnixNanos::from_seconds(600));
        let last_text = |incident: &Incident| build_timeline(incident).pop().unwrap().text;
        assert_eq!(last_text(&incident), "Incident opened");
        incident.verdict = "some traffic is back".to_owned();
        assert_eq!(last_text(&incident), "Incident opened: all traffic stopped");
    }
}
