//! The watcher on a [simulated system](system).

mod days;
mod masking;
mod migration;
mod routines;
mod silence;
mod system;
mod triage;
mod weeks;

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use clew_api::incidents::AlertSeverity::Page;
use clew_rollup::Minute;

use self::system::FaultEffect::{self, Failing, Gone, SlowDatabase, SlowerByMs};
use self::system::{DAY, InjectedFault, MESSAGE, SimulatedSystem};
use crate::IncidentEventKind::{Accepted, CauseChanged, Ended, Opened, Reopened, Worsened};
use crate::*;

/// Tests count their minutes from here.
const START: Minute = 20_000 * DAY + 120;

const SLOW: FaultEffect = SlowerByMs(300.0);

struct WatchedSystem {
    system: SimulatedSystem,
    watcher: TenantWatcher,
    records: BTreeMap<IncidentId, Incident>,
    texts: IncidentTexts,
    routines: RoutineLog,
    mutes: Vec<MuteRule>,
}

impl WatchedSystem {
    fn new(services: u32, faults: &[(Range<u32>, FaultEffect, Range<Minute>)]) -> WatchedSystem {
        let faults = faults.iter().cloned().map(|(services, effect, minutes)| InjectedFault {
            services,
            effect,
            minutes: START + minutes.start..START + minutes.end,
            environment: 0,
        });
        WatchedSystem {
            system: SimulatedSystem::new(services, faults.collect(), START),
            watcher: TenantWatcher::new(0, usize::MAX),
            records: BTreeMap::new(),
            texts: IncidentTexts::default(),
            routines: RoutineLog::default(),
            mutes: Vec::new(),
        }
    }

    /// One service that has these effects in these minutes of consecutive days, and is watched on the last.
    fn with_days(days: &[(FaultEffect, Range<Minute>)], visits: f64) -> WatchedSystem {
        let faults = days
            .iter()
            .zip(0..)
            .map(|((effect, of), day)| (0..1, *effect, day * DAY + of.start..day * DAY + of.end));
        let mut watched = WatchedSystem::new(1, &Vec::from_iter(faults));
        watched.system.now += DAY * Minute::try_from(days.len() - 1).unwrap();
        watched.system.visits = visits;
        watched
    }

    fn judge(&mut self, from: Minute) -> usize {
        let stored = self.incidents();
        let policy =
            TriagePolicy { mutes: &self.mutes, ticket_environments: &["staging".to_owned()] };
        let records = WatchedRecords { incidents: &stored, routines: &mut self.routines, policy };
        let judging = self.watcher.judge(&self.system, records, from..self.system.now);
        let updates = finish(judging);
        let count = updates.len();
        let open = stored.into_iter().filter(Incident::is_open);
        let mut incidents = BTreeMap::from_iter(open.map(|incident| (incident.id, incident)));
        for IncidentUpdate { incident, texts, .. } in updates {
            incidents.insert(incident.id, incident);
            texts.into_iter().for_each(|texts| self.texts = texts);
        }
        for mut incident in incidents.into_values() {
            // Each service is its own owner.
            for fault in incident.faults.iter_mut().filter(|fault| !fault.is_silence()) {
                fault.owner = Some(fault.description.service.clone());
            }
            incident.triage(policy, self.system.now());
            self.records.insert(incident.id, incident);
        }
        count
    }

    fn run_until(&mut self, minute: Minute) -> &mut Self {
        while self.system.now < START + minute {
            self.system.tick();
            self.judge(self.system.now - 1);
        }
        self
    }

    fn incidents(&self) -> Vec<Incident> {
        self.records.values().cloned().collect()
    }

    /// Replaces the watcher with one that has only what is stored.
    fn fail_over(&mut self) -> &mut Self {
        self.watcher = TenantWatcher::new(0, usize::MAX);
        self.routines = RoutineLog::decode(&self.routines.encode(usize::MAX)).unwrap();
        for incident in self.records.values_mut() {
            *incident = Incident::decode(&incident.encode(usize::MAX)).unwrap();
        }
        self
    }

    /// The minutes in which a receiver is paged, each with the service.
    fn pages(&self, takes: impl Fn(&FaultAlert) -> bool) -> Vec<(Minute, String)> {
        let mut pages = Vec::new();
        for incident in self.records.values() {
            let all = incident.undelivered_notifications(0, |of| of.severity == Page && takes(of));
            pages.extend(all.iter().filter(|of| !of.kind.is_end()).map(|of| {
                (Minute::try_from(of.event.at / 60).unwrap() - START, of.alert.service.clone())
            }));
        }
        pages.sort();
        pages
    }

    fn page_minutes(&self) -> Vec<Minute> {
        self.pages(|_| true).into_iter().map(|(minute, _)| minute).collect()
    }

    /// The culprit and the minutes of each incident.
    fn summary(&self) -> Vec<String> {
        let line = |of: &Incident| {
            let end = of.end.map(|end| (end - START).to_string()).unwrap_or_default();
            let culprit = of.causes.first().map_or("silence", |lead| &lead.service);
            format!("{culprit} {}..{end}", i64::from(of.onset) - i64::from(START))
        };
        self.incidents().iter().map(line).collect()
    }

    /// What happened to the first incident, and in which minute.
    fn events(&self) -> Vec<(IncidentEventKind, u64)> {
        self.incidents()[0]
            .timeline
            .iter()
            .map(|of| (of.kind, of.at / 60 - u64::from(START)))
            .collect()
    }
}

fn finish<T>(work: impl Future<Output = Result<T, ()>>) -> T {
    let Poll::Ready(Ok(output)) = pin!(work).poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("the simulated system never waits");
    };
    output
}

/// The kinds of the notifications for a receiver that has had the events up to `delivered`.
fn told(
    incident: &Incident,
    delivered: u32,
    takes: impl Fn(&FaultAlert) -> bool,
) -> Vec<IncidentEventKind> {
    incident.undelivered_notifications(delivered, takes).iter().map(|of| of.kind).collect()
}

#[test]
fn a_fault_opens_after_two_minutes_and_ends_five_after_it_is_over() {
    for effect in [SLOW, Failing(0.8)] {
        let mut watched = WatchedSystem::new(4, &[(1..2, effect, 5..15)]);
        assert_eq!(watched.run_until(40).summary(), ["service-1 5..15"], "{effect:?}");
        assert_eq!(watched.events(), [(Opened, 7), (Ended, 20)], "{effect:?}");
        let incident = &watched.incidents()[0];
        assert_eq!(incident.endpoints[0].service, "gateway-0");
        assert!(!incident.is_historical && incident.causes[0].ended == Some(true));
    }
}

#[test]
fn more_tokens_are_a_ticket_of_their_own_until_the_version_is_gone() {
    let faults = [(0..1, FaultEffect::MoreTokens, 5..50), (0..1, Failing(0.8), 10..15)];
    let mut watched = WatchedSystem::new(2, &faults);
    assert_eq!(watched.run_until(40).fail_over().summary(), ["service-0 5..", "service-0 10..15"]);
    assert_eq!(watched.run_until(90).summary(), ["service-0 5..50", "service-0 10..15"]);
    assert_eq!(watched.events(), [(Opened, 6), (Ended, 56)]);
    assert!(watched.page_minutes().is_empty());
}

#[test]
fn more_tokens_are_accepted_after_a_day_and_not_reported_again() {
    let mut watched = WatchedSystem::new(1, &[(0..1, FaultEffect::MoreTokens, 5..2 * DAY)]);
    assert_eq!(watched.run_until(DAY + 60).incidents().len(), 1);
    assert_eq!(watched.events(), [(Opened, 6), (Accepted, u64::from(DAY) + 6)]);
}

#[test]
fn a_fault_opens_although_no_diagnosis_can_read_its_baseline() {
    for effect in [SLOW, Failing(0.8), Gone] {
        let mut watched = WatchedSystem::new(4, &[(1..2, effect, 5..15)]);
        watched.run_until(5).system.readable_from = START + 5;
        assert_eq!(watched.run_until(9).summary(), ["service-1 5.."], "{effect:?}");
        assert!(effect == SLOW || watched.page_minutes().len() == 1, "{effect:?}");
        assert!(watched.incidents()[0].partial);
        assert_eq!(watched.run_until(40).summary(), ["service-1 5..15"], "{effect:?}");
    }
}

#[test]
fn in_a_large_system_a_clear_fault_does_not_wait_for_its_turn() {
    let faults = [(1..2, SLOW, 1..9), (102..103, Failing(0.8), 3..9)];
    let mut watched = WatchedSystem::new(350, &faults);
    assert_eq!(watched.run_until(4).summary(), ["service-1 1.."]);
    assert_eq!(watched.run_until(6).summary(), ["service-1 1..", "service-102 3.."]);
}

#[test]
fn the_requests_that_were_hit_count_once() {
    let incident =
        &WatchedSystem::new(4, &[(1..2, Failing(0.5), 5..55)]).run_until(65).incidents()[0];
    let failed = incident.endpoints[0].failed.unwrap();
    assert!(
        incident.requests_hit.abs_diff(failed) < failed / 10,
        "{} of {failed}",
        incident.requests_hit
    );
}

#[test]
fn the_baseline_stays_frozen_also_for_the_next_watcher() {
    for effect in [SLOW, Failing(0.3), Gone] {
        let mut watched = WatchedSystem::new(4, &[(1..2, effect, 5..100)]);
        for minute in [6, 10, 90] {
            watched.run_until(minute).fail_over();
        }
        assert_eq!(watched.run_until(110).summary(), ["service-1 5..100"], "{effect:?}");
        let events = watched.events();
        assert!(matches!(
            events[..],
            [(Opened, _), (Ended, _)] | [(Opened, _), (Worsened, _), (Ended, _)]
        ));
    }
}

#[test]
fn twenty_victims_are_one_incident() {
    assert_eq!(
        WatchedSystem::new(20, &[(0..20, SlowDatabase, 2..9)]).run_until(15).summary(),
        ["database-0 2..9"]
    );
    // As if they shared a host.
    let found = WatchedSystem::new(20, &[(0..20, SLOW, 2..40)]).run_until(46).summary();
    assert_eq!(found.len(), 1, "{found:?}");
}

#[test]
fn independent_faults_are_apart_and_stay_in_their_environment() {
    let mut watched = WatchedSystem::new(4, &[(1..2, SLOW, 2..12), (2..3, Failing(0.5), 6..30)]);
    watched.system.environments.push("staging");
    assert_eq!(watched.run_until(20).summary(), ["service-1 2..12", "service-2 6.."]);
    assert!(
        watched.incidents().iter().all(|of| of.environment == "production" && of.causes.len() == 1)
    );
}

#[test]
fn a_failing_service_and_its_slow_database_are_two_incidents_although_they_begin_together() {
    let faults = [(0..1, Failing(0.5), 5..30), (0..1, SlowDatabase, 5..15)];
    let mut watched = WatchedSystem::new(1, &faults);
    let mut found = watched.run_until(25).summary();
    found.sort();
    assert_eq!(found, ["database-0 5..15", "service-0 5.."]);
    for Incident { causes, faults, .. } in watched.incidents() {
        assert_eq!((causes.len(), faults.len()), (1, 1));
    }
}

#[test]
fn only_faults_with_one_cause_are_one_incident() {
    let onsets = [(1, 2), (2, 2), (3, 3), (4, 4), (5, 5)];
    let effect = |number: u32| [SLOW, Failing(0.5)][number as usize % 2];
    let mut faults = Vec::from(onsets.map(|(at, onset)| (at..at + 1, effect(at), 3 * onset..20)));
    // The same service, but after its first fault.
    faults.push((1..2, SLOW, 24..30));
    assert_eq!(WatchedSystem::new(8, &faults).run_until(40).summary().len(), 6);
}

#[test]
fn a_fault_that_flaps_is_one_incident() {
    for (bad, period) in [(1, 2), (2, 4), (3, 6), (4, 8)] {
        let faults =
            Vec::from_iter((0..48).step_by(period).map(|at| (1..2, Failing(0.5), at..at + bad)));
        let mut watched = WatchedSystem::new(4, &faults);
        let found = watched.run_until(60).summary();
        assert_eq!(found.len(), 1, "{bad} of {period}: {found:?}");
        let events = watched.events();
        assert!(
            matches!(events[..], [(Opened, ..=10), (Ended, 49..)]),
            "{bad} of {period}: {events:?}"
        );
    }
    let mut watched =
        WatchedSystem::new(4, &[2..8, 20..26, 70..76].map(|minutes| (1..2, SLOW, minutes)));
    assert_eq!(watched.run_until(85).summary(), ["service-1 2..26", "service-1 70..76"]);
    assert_eq!(watched.events(), [(Opened, 4), (Ended, 13), (Reopened, 22), (Ended, 36)]);
}

#[test]
fn a_slow_service_that_starts_to_fail_changes_the_cause() {
    let mut watched = WatchedSystem::new(4, &[(1..2, SLOW, 2..20), (1..2, Failing(0.9), 10..20)]);
    assert_eq!(watched.run_until(30).summary(), ["service-1 2..20"]);
    // The delay takes longer to become a page.
    assert_eq!(watched.events(), [(Opened, 4), (CauseChanged, 12), (Worsened, 16), (Ended, 25)]);
}

#[test]
fn an_accepted_change_is_the_new_normal() {
    let mut watched =
        WatchedSystem::new(4, &[(1..2, SLOW, 2..200), (1..2, SlowerByMs(2_000.0), 40..50)]);
    let mut incident = watched.run_until(6).incidents().remove(0);
    assert!(
        incident.accept("jo", watched.system.now()) && !incident.accept("jo", watched.system.now())
    );
    watched.records.insert(incident.id, incident);
    assert_eq!(watched.run_until(70).summary(), ["service-1 2..6", "service-1 40..50"]);
    assert_eq!(watched.events(), [(Opened, 4), (Accepted, 6)]);
}

#[test]
fn history_pages_only_for_what_goes_on_and_can_be_judged_again() {
    let mut watched = WatchedSystem::new(4, &[(1..2, SLOW, 18..26), (2..3, Failing(0.5), 48..99)]);
    (0..60).for_each(|_| watched.system.tick());
    assert_eq!([watched.judge(START), watched.judge(START + 3)], [2, 0]);
    assert_eq!(watched.summary(), ["service-1 18..26", "service-2 48.."]);
    assert_eq!(
        Vec::from_iter(watched.incidents().iter().map(|of| of.is_historical)),
        [true, false]
    );
}

#[test]
fn silence_is_no_recovery() {
    let mut watched = WatchedSystem::new(4, &[(1..2, SLOW, 2..10), (0..4, Gone, 10..200)]);
    assert_eq!(watched.run_until(129).summary(), ["service-1 2..", "silence 10.."]);
    assert_eq!(watched.run_until(130).summary(), ["service-1 2..10", "silence 10.."]);
}

#[test]
fn an_hourly_delay_is_routine_until_it_lasts_longer() {
    let mut watched =
        WatchedSystem::new(4, &[0..5, 60..65, 120..140].map(|minutes| (1..2, SLOW, minutes)));
    watched.system.now += 55;
    assert_eq!(watched.run_until(130).summary(), ["service-1 120.."]);
}

#[test]
fn a_quiet_minute_is_read_once_and_memory_is_bounded() {
    let mut watched = WatchedSystem::new(4, &[]);
    let bytes = watched.run_until(1).watcher.bytes();
    watched.watcher = TenantWatcher::new(0, bytes * 2 / 3);
    watched.run_until(2).system.minutes_read.store(0, Ordering::Relaxed);
    assert!(watched.run_until(22).watcher.bytes() <= bytes * 2 / 3);
    assert_eq!(
        [&watched.system.minutes_read, &watched.system.diagnoses]
            .map(|of| of.load(Ordering::Relaxed)),
        [20, 0]
    );
}

#[test]
fn a_record_has_no_texts_and_is_bounded() {
    let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.5), 1..9)]);
    let mut incident = watched.run_until(5).incidents().remove(0);
    assert!(!format!("{incident:?}").contains(MESSAGE));
    assert!(incident.with_texts(&watched.texts).verdict.contains(MESSAGE));
    assert_eq!(Vec::from_iter(incident.names()), ["GET /", "gateway-0", "production", "service-1"]);
    (0..100)
        .for_each(|_| incident.record(CauseChanged, None, Vec::new(), "", watched.system.now()));
    let bytes = incident.encode(4_000);
    let small = Incident::decode(&bytes).unwrap();
    assert!(bytes.len() <= 4_000 && incident.timeline.len() == 20);
    assert_eq!((small.timeline[0].kind, small.sequence()), (Opened, 101));
}

fn assert_false_alarms(seed: u32, services: u32, hours: u32, most: usize) {
    let mut watched = WatchedSystem::new(services, &[]);
    watched.system.seed = seed;
    for hour in 1..=hours {
        let found = Vec::from_iter(
            watched.run_until(60 * hour).incidents().into_iter().map(|of| (of.verdict, of.faults)),
        );
        println!(
            "hour {hour}: {} incidents, {:?} diagnoses",
            found.len(),
            watched.system.diagnoses
        );
        assert!(found.len() <= most, "{found:?}");
    }
}

#[test]
fn two_healthy_hours_of_fifty_services_open_nothing() {
    assert_false_alarms(1, 50, 2, 0);
}

/// A number from the environment of a benchmark.
#[allow(clippy::disallowed_methods, reason = "it is run by hand")]
fn parameter(name: &str, default: u32) -> u32 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[test]
#[ignore = "a benchmark: make bench-report PARTS=false-alarms"]
fn a_healthy_day_of_a_thousand_services_opens_at_most_one() {
    assert_false_alarms(parameter("FIRST_SEED", 2), 1_000, 24, 1);
}

/// Shows what the watcher made of a system whose test has failed.
impl Drop for WatchedSystem {
    fn drop(&mut self) {
        for incident in self.records.values().filter(|_| std::thread::panicking()).take(30) {
            println!("incident {}: {}", incident.id, incident.verdict);
            for TrackedFault { service, minutes, state, description, harm, .. } in &incident.faults
            {
                let minutes = [minutes.start, minutes.end].map(|at| at.wrapping_sub(START));
                println!("  {service} {minutes:?} {state:?} {}: {harm:.3?}", description.headline);
            }
            for IncidentEvent { at, kind, service, severity, .. } in &incident.timeline {
                println!("  at {}: {kind:?} {service} {severity:?}", at / 60 - u64::from(START));
            }
        }
    }
}
