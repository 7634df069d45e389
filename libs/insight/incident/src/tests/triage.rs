//! Severities and mute rules, as incidents go on.

use clew_api::incidents::AlertSeverity::{self, Ticket};
use serde_json::{Value, json};

use super::*;
use crate::IncidentEventKind::{Muted, Unmuted};

impl WatchedSystem {
    pub(super) fn mute(&mut self, request: Value) -> &mut Self {
        let (request, now) = (serde_json::from_value(request).unwrap(), self.system.now());
        let mut rule = MuteRule::new(self.mutes.len().to_string(), request, now).unwrap();
        rule.tolerate(&self.incidents(), now);
        self.mutes.push(rule);
        self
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
fn open_incidents_come_first_by_mute_severity_and_harm_and_ended_ones_by_their_end() {
    let incident = |severity, harm: f64, end| {
        let mut incident = Incident { severity, end, ..Incident::default() };
        incident.harm.per_minute = harm;
        incident
    };
    let mut watched = WatchedSystem::new(1, &[]);
    let mute = watched.mute(json!({"filter": {"service": "a"}, "duration": "1h"})).mutes.pop();
    let ordered = [
        incident(Page, 20.0, None),
        Incident { onset: 5, ..incident(Page, 10.0, None) },
        incident(Ticket, 30.0, None),
        Incident { mute, ..incident(Page, 40.0, None) },
        incident(Ticket, 1.0, Some(9)),
        incident(Page, 50.0, Some(8)),
    ];
    assert!(ordered.is_sorted_by(|a, b| a.urgency() > b.urgency()));
}

#[test]
fn an_outage_in_a_service_with_a_lasting_incident_is_news() {
    let faults = [(1..2, Failing(0.1), 2..200), (1..2, Failing(0.9), 100..200)];
    let mut watched = WatchedSystem::new(4, &faults);
    watched.system.visits = 300.0;
    assert!(matches!(watched.run_until(100).page_minutes()[..], [4..=8]));
    assert!(matches!(watched.run_until(103).page_minutes()[..], [_, 101..=103]));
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
        assert_eq!(told(&watched.run_until(50).incidents()[0], 0, |_| true), expected);
    }
    let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.5), 5..20)]);
    watched.mute(json!({"filter": {"service": "service-2"}, "duration": "1h"}));
    assert_eq!(told(&watched.run_until(50).incidents()[0], 0, |_| true), [Opened, Ended]);
}

#[test]
fn a_small_fault_only_pages_if_it_lasts() {
    let pages = |effect, minutes| {
        WatchedSystem::new(1, &[(0..1, effect, minutes)]).run_until(40).page_minutes()
    };
    assert_eq!(pages(Failing(0.5), 5..40), [7]);
    assert!(matches!(pages(SLOW, 5..40)[..], [11..=16]));
    assert_eq!([pages(SLOW, 5..10), pages(SlowerByMs(60.0), 5..40)], [[0; 0]; 2]);
}

#[test]
fn a_page_ends_although_a_ticket_goes_on_and_the_next_one_is_news() {
    let faults = [
        (SlowerByMs(60.0), 2..200),
        (SlowerByMs(3_000.0), 40..50),
        (SlowerByMs(3_000.0), 120..130),
    ];
    let mut watched =
        WatchedSystem::new(1, &faults.map(|(effect, minutes)| (0..1, effect, minutes)));
    let incident = watched.run_until(110).incidents().remove(0);
    let paged = incident.undelivered_notifications(0, |alert| alert.severity == Page);
    assert_eq!(Vec::from_iter(paged.iter().map(|of| of.kind)), [Worsened, Ended]);
    let open =
        Vec::from_iter(paged.iter().map(|of| {
            incident.delivered_severity(of.event.sequence, |alert| alert.severity == Page)
        }));
    assert_eq!(open, [Some(Page), None]);
    assert!(
        incident.severity == Ticket && incident.headline().ends_with(" ms slower"),
        "{}",
        incident.headline()
    );
    assert!(matches!(watched.run_until(140).page_minutes()[..], [41..=44, 121..=124]));
}

#[test]
fn a_harmless_change_becomes_the_new_normal() {
    for effect in [SlowerByMs(60.0), Gone] {
        let mut watched = WatchedSystem::new(4, &[(1..2, effect, 5..3 * DAY)]);
        watched.run_until(15).system.now += DAY - 30;
        assert!(watched.run_until(DAY).incidents()[0].is_open(), "{effect:?}");
        let incidents = watched.run_until(DAY + 60).incidents();
        assert!(incidents.len() == 1 && incidents[0].is_accepted(), "{effect:?}: {incidents:?}");
    }
}

#[test]
fn only_who_was_told_of_a_fault_is_told_of_its_end() {
    let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.5), 2..20)]);
    watched.run_until(10).mute(json!({"filter": {"service": "service-1"}, "duration": "1h"}));
    let incident = watched.run_until(30).incidents().remove(0);
    let told = |delivered| told(&incident, delivered, |_| true);
    assert_eq!((told(1), told(0)), (vec![Ended], vec![]));
}
