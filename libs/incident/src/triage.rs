//! Decides how urgent an incident is and whether it is muted, and which of its events a receiver gets.
//! Each event keeps the result, so any node can send the notifications from the timeline alone.

use clew_api::incidents::AlertSeverity;
use clew_model::UnixNanos;

use crate::incident::{Incident, IncidentEvent, IncidentEventKind};
use crate::mute::{MuteRule, has_grown};

/// An incident pages if it is as bad as the failure of this share of an endpoint's requests.
const PAGE_HARM_MIN: f64 = 0.02;

/// People are told again if the harm has grown by this factor since they last were.
const WORSENED_FACTOR: f64 = 5.0;

impl Incident {
    /// The severity that its harm and its environments call for.
    pub fn assess(&self, may_page: impl Fn(&str) -> bool) -> AlertSeverity {
        let is_felt = self.harm.per_endpoint_request >= PAGE_HARM_MIN || !self.slos.is_empty();
        match is_felt && self.environments().any(may_page) {
            true => AlertSeverity::Page,
            false => AlertSeverity::Ticket,
        }
    }

    /// Takes over a severity and a mute. The events after the sequence number `stored` get these. If
    /// there are none, a change that people should know of becomes an event.
    pub fn triage(
        &mut self,
        stored: u32,
        severity: AlertSeverity,
        mute: Option<&MuteRule>,
        now: UnixNanos,
    ) {
        let Some(last) = self.timeline.last() else { return };
        let (has_events, was_muted) = (last.sequence > stored, last.is_muted);
        if !has_events && !self.is_open() {
            return;
        }
        // The events of earlier releases have no harm.
        let is_worse = severity > last.severity
            || last.harm.per_request > 0.0 && has_grown(last.harm, self.harm, WORSENED_FACTOR);
        self.severity = if stored == 0 { severity } else { severity.max(self.severity) };
        self.mute = mute.cloned();
        for event in self.timeline.iter_mut().filter(|event| event.sequence > stored) {
            (event.severity, event.harm) = (self.severity, self.harm);
            (event.owner, event.is_muted) = (self.owner.clone(), mute.is_some());
        }
        match (mute, was_muted) {
            _ if has_events => {}
            (Some(rule), false) => self.record(IncidentEventKind::Muted, &rule.author, now),
            _ if is_worse => self.record(IncidentEventKind::Worsened, "", now),
            (None, true) => self.record(IncidentEventKind::Unmuted, "", now),
            _ => {}
        }
    }

    /// The events that a receiver lacks, if it has those up to `delivered`. Whoever was told of an
    /// incident is also told of its end, even if it was muted or passed to another owner since.
    pub fn undelivered_events(
        &self,
        delivered: u32,
        is_wanted: impl Fn(&IncidentEvent) -> bool,
    ) -> Vec<&IncidentEvent> {
        let last_muted = self.timeline.iter().rfind(|event| event.is_muted);
        // What a receiver had not taken before a mute is dropped.
        let dropped = delivered + 1..=last_muted.map_or(0, |event| event.sequence);
        let mut is_told = false;
        let mut events = Vec::from_iter(self.timeline.iter().filter(|event| {
            if event.kind.is_end() {
                return std::mem::take(&mut is_told);
            }
            let is_due = !event.is_muted && !dropped.contains(&event.sequence) && is_wanted(event);
            is_told |= is_due;
            is_due
        }));
        events.retain(|event| event.sequence > delivered);
        events
    }
}

#[cfg(test)]
mod tests {
    use IncidentEventKind::{CauseChanged, Ended, Muted, Opened, Reopened, Unmuted};

    use super::*;

    /// The events that a receiver for the owner `a` gets, of those with these owners and mutes.
    fn due(events: &[(IncidentEventKind, &str, bool)], delivered: u32) -> Vec<u32> {
        let mut incident = Incident::default();
        for (at, (kind, owner, is_muted)) in events.iter().enumerate() {
            incident.owner = (*owner).to_owned();
            incident.record(*kind, "", UnixNanos(0));
            incident.timeline[at].is_muted = *is_muted;
        }
        let events = incident.undelivered_events(delivered, |event| event.owner == "a");
        events.iter().map(|event| event.sequence).collect()
    }

    #[test]
    fn only_who_was_told_of_an_incident_is_told_of_its_end() {
        let muted_later = [(Opened, "a", false), (Muted, "a", true), (Ended, "a", true)];
        assert_eq!((due(&muted_later, 1), due(&muted_later, 0)), (vec![3], vec![]));
        let unmuted = [(Opened, "a", true), (Unmuted, "a", false), (Ended, "a", false)];
        assert_eq!(due(&unmuted, 0), [2, 3]);
        let passed_on = [
            (Opened, "a", false),
            (CauseChanged, "b", false),
            (Ended, "b", false),
            (Reopened, "b", false),
            (Ended, "b", false),
        ];
        assert_eq!(due(&passed_on, 0), [1, 3]);
    }
}
