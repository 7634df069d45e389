//! What recurs opens no incident, and what creeps does.

use super::*;

const BACKUP: FaultEffect = SlowerByMs(600.0);

fn with_days(days: &[(FaultEffect, Range<Minute>)]) -> WatchedSystem {
    WatchedSystem::with_days(days, 40.0)
}

fn pages(days: &[(FaultEffect, Range<Minute>)]) -> Vec<Minute> {
    let mut watched = with_days(days);
    let start = watched.system.now - START;
    watched.run_until(start + 120).page_minutes().into_iter().map(|minute| minute - start).collect()
}

#[test]
fn a_nightly_delay_is_routine_also_in_summer_time() {
    for today in [10..50, 70..110] {
        let mut watched = with_days(&[(BACKUP, 10..50), (BACKUP, today)]);
        assert_eq!(watched.run_until(DAY + 130).summary(), [""; 0]);
        let routine = watched.routines.reports().remove(0);
        assert_eq!(routine.reason, "the same happened at about this time the day before");
        assert!(routine.headline.contains("service-0 is") && !routine.ongoing, "{routine:?}");
    }
}

#[test]
fn the_cause_of_a_routine_is_expected_so_home_leaves_it_out() {
    let mut watched = with_days(&[(BACKUP, 10..50), (BACKUP, 10..50)]);
    watched.run_until(DAY + 30);
    let query = clew_diagnose::DiagnosisQuery::new(START + DAY..START + DAY + 30);
    let (diagnosis, _) = finish(watched.system.diagnose(query));
    let is_expected = |routines: &RoutineLog| {
        TriagePolicy::default().expects(&diagnosis.causes[0], &[], routines, watched.system.now())
    };
    assert!(is_expected(&watched.routines));
    assert!(!is_expected(&RoutineLog::default()));
}

#[test]
fn a_routine_pages_when_it_is_worse_or_longer() {
    assert!(matches!(pages(&[(BACKUP, 10..50), (SlowerByMs(2_000.0), 10..50)])[..], [12..=13]));
    assert!(matches!(pages(&[(BACKUP, 10..50), (BACKUP, 10..200)])[..], [60..=70]));
    let mut watched = with_days(&[(BACKUP, 10..50), (BACKUP, 10..50)]);
    let minutes = START + DAY + 25..START + DAY + 50;
    watched.system.faults.push(InjectedFault {
        services: 0..1,
        effect: SlowerByMs(900.0),
        minutes,
        environment: 0,
    });
    let pages = watched.run_until(DAY + 60).page_minutes();
    assert!(matches!(pages[..], [minute] if (26..=32).contains(&(minute - DAY))), "{pages:?}");
}

#[test]
fn failures_need_two_precedents() {
    let failing = (Failing(0.4), 10..30);
    assert!(matches!(pages(&[failing.clone(), failing.clone()])[..], [12..=13]));
    assert_eq!(pages(&[failing.clone(), failing.clone(), failing]), [0; 0]);
}

#[test]
fn what_began_before_the_recent_minutes_is_found_by_comparing_with_yesterday() {
    for effect in [SlowerByMs(900.0), Failing(0.25)] {
        let mut watched = WatchedSystem::new(1, &[(0..1, effect, DAY - 300..DAY + 40)]);
        watched.system.now += DAY;
        assert_eq!(watched.run_until(DAY + 20).page_minutes(), [DAY + 1], "{effect:?}");
        let verdict = watched.incidents().remove(0).verdict;
        assert!(verdict.contains("yesterday"), "{verdict}");
        assert!(matches!(
            watched.run_until(DAY + 90).incidents()[..],
            [Incident { end: Some(_), .. }]
        ));
    }
}

#[test]
fn an_accepted_change_is_not_found_again_by_comparing_with_yesterday() {
    let mut watched = WatchedSystem::new(1, &[(0..1, BACKUP, DAY + 5..3 * DAY)]);
    watched.system.now += DAY;
    let now = watched.run_until(DAY + 15).system.now();
    assert!(watched.records.values_mut().all(|incident| incident.accept("jo", now)));
    assert_eq!(watched.run_until(DAY + 90).incidents().len(), 1);
}

#[test]
fn less_traffic_is_a_ticket_and_none_is_a_page() {
    let faults = [(3..4, Gone, 40..60), (3..4, FaultEffect::Thinned(0.25), 10..90)];
    let mut watched = WatchedSystem::new(4, &faults);
    watched.system.visits = 300.0;
    assert_eq!(watched.run_until(40).summary(), ["service-3 10.."]);
    assert!(matches!(watched.run_until(50).page_minutes()[..], [43..=44]));
}

#[test]
fn a_stopped_service_does_not_get_worse_when_the_others_get_quiet() {
    let faults = [(3..4, Gone, 10..200), (0..3, FaultEffect::Thinned(0.1), 40..200)];
    let mut watched = WatchedSystem::new(4, &faults);
    watched.system.visits = 300.0;
    let pages = watched.run_until(90).pages(|alert| alert.service == "service-3");
    assert_eq!(pages.len(), 1, "{pages:?}");
}

#[test]
fn a_few_quiet_minutes_do_not_turn_less_traffic_into_an_outage() {
    let mut watched =
        WatchedSystem::new(1, &[(0..1, FaultEffect::Thinned(0.23), DAY + 10..2 * DAY)]);
    watched.system.now += DAY;
    assert_eq!(watched.run_until(DAY + 180).summary().len(), 1);
    assert_eq!(watched.page_minutes(), [0; 0]);
}
