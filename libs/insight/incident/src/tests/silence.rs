//! All traffic stops.

use clew_api::incidents::FaultState;

use super::system::FaultEffect::Unheard;
use super::*;

#[test]
fn environments_that_fall_silent_together_are_one_incident() {
    let mut watched = WatchedSystem::new(4, &[(0..4, Unheard, 10..200), (0..4, Gone, 220..230)]);
    watched.system.environments.push("staging");
    let incident = watched.run_until(13).incidents().remove(0);
    assert_eq!(incident.headline(), "all traffic stopped in 2 environments");
    assert!(incident.verdict.contains("collectors") && !incident.is_historical);
    // The next watcher ends it.
    watched.run_until(100).fail_over();
    assert_eq!(watched.run_until(250).summary(), ["silence 10..200", "silence 220..230"]);
    // Staging is a ticket.
    assert_eq!(watched.events(), [(Opened, 13), (CauseChanged, 13), (Ended, 205)]);
    assert_eq!(Vec::from_iter(watched.incidents()[1].environments()), ["production"]);
}

/// A system that is silent in these minutes after each of some midnights, and is watched on the last day.
fn with_nights(nights: &[Range<Minute>]) -> WatchedSystem {
    WatchedSystem::with_days(&Vec::from_iter(nights.iter().map(|of| (Gone, of.clone()))), 30.0)
}

#[test]
fn one_precedent_excuses_no_outage() {
    assert_eq!(with_nights(&[30..60, 10..100]).run_until(DAY + 20).page_minutes(), [DAY + 13]);
}

#[test]
fn a_usual_night_is_routine_until_it_lasts_too_long() {
    let mut watched = with_nights(&[30..200, 10..200, 20..900]);
    assert_eq!(watched.run_until(2 * DAY + 60).summary(), [""; 0]);
    let routine = watched.routines.reports().remove(0);
    assert_eq!(
        routine.reason,
        "the same happened 2 times before, such as at about this time the day before"
    );
    assert!(routine.ongoing && !watched.watcher.expects_spans());
    let pages = watched.fail_over().run_until(2 * DAY + 300).page_minutes();
    assert!(
        matches!(pages[..], [minute] if (201..=280).contains(&(minute - 2 * DAY))),
        "{pages:?}"
    );
    assert!(watched.incidents()[0].verdict.starts_with("traffic has not resumed in production"));
}

#[test]
fn an_environment_that_stays_off_hides_no_other() {
    let mut watched =
        WatchedSystem::new(2, &[9..900, 10..20, 50..60].map(|minutes| (0..2, Gone, minutes)));
    watched.system.environments.push("preview");
    watched.system.faults[0].environment = 1;
    assert_eq!(watched.run_until(40).incidents()[0].headline(), "all traffic stopped in preview");
    let pages = watched.run_until(70).pages(|alert| alert.environment == "production");
    assert_eq!(Vec::from_iter(pages.iter().map(|of| of.0)), [13, 53]);
}

#[test]
fn spans_that_arrive_late_correct_the_record() {
    for services in [0..4, 1..2] {
        let mut watched = WatchedSystem::new(4, &[(services, Gone, 10..20)]);
        assert_eq!(watched.run_until(40).incidents()[0].faults[0].state, FaultState::Ended);
        watched.system.faults.clear();
        watched.system.sums.clear();
        watched.judge(START + 10);
        let incident = watched.incidents().remove(0);
        assert_eq!((incident.faults[0].state, incident.requests_hit), (FaultState::Retracted, 0));
        assert!(incident.headline().ends_with("arrived late") && incident.timeline.len() == 2);
    }
}

#[test]
fn spans_that_clew_refuses_are_no_drop() {
    let mut watched = WatchedSystem::new(4, &[(1..2, Gone, 10..20)]);
    watched.run_until(10).system.is_down = true;
    watched.run_until(22).system.is_down = false;
    assert_eq!(watched.run_until(50).summary(), [""; 0]);
}

#[test]
fn the_pauses_between_jobs_open_nothing() {
    let pauses = Vec::from_iter((0..8).map(|at| (0..4, Gone, 30 * at + 20..30 * at + 30)));
    let mut with_jobs = WatchedSystem::new(4, &pauses);
    with_jobs.system.now += 120;
    assert_eq!(with_jobs.run_until(240).summary(), [""; 0]);
}

#[test]
fn the_end_of_an_import_is_no_silence() {
    let mut watched = WatchedSystem::new(4, &[(0..4, Gone, 62..200)]);
    (0..60).for_each(|_| watched.system.tick());
    watched.judge(START);
    assert_eq!(watched.run_until(90).summary(), [""; 0]);
}

#[test]
fn the_downtime_of_clew_is_no_silence() {
    let faults = [(0..4, Gone, 10..25)];
    // Senders take a while to try again.
    let mut refusing = WatchedSystem::new(4, &faults);
    refusing.run_until(10).system.is_down = true;
    refusing.run_until(12).system.is_down = false;
    assert_eq!(refusing.run_until(40).summary(), [""; 0]);

    for is_restarted in [false, true] {
        let mut stopped = WatchedSystem::new(4, &faults);
        stopped.run_until(10);
        (0..5).for_each(|_| stopped.system.tick());
        if is_restarted {
            stopped.watcher = TenantWatcher::new(0, usize::MAX);
        }
        assert_eq!(stopped.run_until(40).summary(), [""; 0]);
    }
}

/// Traffic stops in minute 10. The watcher fails in one minute, and the next one begins in the following.
fn with_failover(minute: Minute) -> WatchedSystem {
    let mut watched = WatchedSystem::new(4, &[(0..4, Gone, 10..25)]);
    watched.run_until(minute).fail_over().system.tick();
    watched.watcher.inherit_live_minutes((START..=START + minute.min(9)).collect());
    watched
}

#[test]
fn a_silence_that_begins_around_a_failover_pages() {
    for (failover, page) in [(8, 13), (9, 13), (10, 13), (11, 13), (12, 14)] {
        let mut watched = with_failover(failover);
        assert_eq!(watched.run_until(40).summary(), ["silence 10..25"], "{failover}");
        assert_eq!(watched.page_minutes(), [page], "{failover}");
    }
}

#[test]
fn a_new_watcher_is_quiet_while_clew_refuses_spans() {
    let mut watched = with_failover(10);
    watched.system.is_down = true;
    watched.run_until(13).system.is_down = false;
    assert_eq!(watched.run_until(40).summary(), [""; 0]);
}
