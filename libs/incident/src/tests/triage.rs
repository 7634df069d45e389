//! Severities and mute rules, as incidents go on.

use clew_api::incidents::AlertSeverity::{self, Page, Ticket};
use serde_json::{Value, json};

use super::*;
use crate::IncidentEventKind::{Muted, Unmuted, Worsened};

impl WatchedSystem {
    pub(super) fn triage(&self, incident: &mut Incident) {
        let stored = self.records.get(&incident.id).and_then(|bytes| Incident::decode(bytes));
        let (severity, now) = (incident.assess(|name| name != "staging"), self.system.now());
        let mute = incident.find_mute(&self.mutes, now);
        incident.triage(stored.map_or(0, |of| of.sequence()), severity, mute, now);
    }

    fn mute(&mut self, request: Value) -> &mut Self {
        let (request, now) = (serde_json::from_value(request).unwrap(), self.system.now());
        let mut rule = MuteRule::new("1".to_owned(), request, now).unwrap();
        rule.tolerate(&self.incidents(), now);
        self.mutes.push(rule);
        self
    }

    /// The events of the first incident of which a new receiver would be told.
    fn told(&self) -> Vec<IncidentEventKind> {
        self.incidents()[0].undelivered_events(0, |_| true).iter().map(|of| of.kind).collect()
    }
}

#[test]
fn severity_follows_the_harm_and_the_environment() {
    let severity = |services, environment, effect| -> AlertSeverity {
        let mut watched = WatchedSystem::new(services, &[(1..2, effect, 2..30)]);
        watched.system.environments = vec![environment];
        watched.run_until(20).incidents()[0].severity
    };
    assert_eq!(severity(4, "production", Failing(0.5)), Page);
    assert_eq!(severity(4, "production", SlowerByMs(2_000.0)), Page);
    assert_eq!(severity(10, "production", SlowerByMs(60.0)), Ticket);
    assert_eq!(severity(4, "staging", Failing(0.5)), Ticket);
}

#[test]
fn an_outage_in_a_service_with_a_lasting_incident_is_news() {
    let faults = [(1..2, Failing(0.1), 2..200), (1..2, Failing(0.9), 100..200)];
    let mut watched = WatchedSystem::new(4, &faults);
    watched.system.visits = 300.0;
    assert_eq!(watched.run_until(100).told(), [Opened]);
    assert_eq!(watched.run_until(103).told(), [Opened, Worsened]);
    assert!(watched.incidents()[0].diagnosed_until > START + 100);
}

#[test]
fn a_mute_lasts_until_it_gets_worse() {
    let faults = [(1..2, Failing(0.2), 2..200), (1..2, Failing(0.5), 100..110)];
    let mut watched = WatchedSystem::new(4, &faults);
    watched.run_until(10).mute(json!({"filter": {"service": "service-1"}, "until_worse": true}));
    assert!(watched.run_until(100).incidents()[0].mute.is_some());
    // It does not return when things get better.
    assert!(watched.run_until(130).incidents()[0].mute.is_none());
    assert!(matches!(watched.events()[1..], [(Muted, 11), (Unmuted, 101..=103)]));
}

#[test]
fn after_a_maintenance_only_a_fault_that_goes_on_is_news() {
    for (end, expected) in [(20, vec![]), (30, vec![Unmuted, Ended])] {
        let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.5), 5..end)]);
        watched.mute(json!({"filter": {"environment": "production"}, "duration": "20m"}));
        assert_eq!(watched.run_until(50).told(), expected);
    }
    let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.5), 5..20)]);
    watched.mute(json!({"filter": {"service": "service-2"}, "duration": "1h"}));
    assert_eq!(watched.run_until(50).told(), [Opened, Ended]);
}
