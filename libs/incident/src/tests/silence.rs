//! All traffic stops.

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
    watched.run_until(100).watcher = TenantWatcher::new(0, usize::MAX);
    assert_eq!(watched.run_until(250).summary(), ["silence 10..200", "silence 220..230"]);
    assert_eq!(watched.events(), [(Opened, 13), (Ended, 205)]);
    assert_eq!(Vec::from_iter(watched.incidents()[1].environments()), ["production"]);
}

#[test]
fn a_night_like_the_last_and_a_usual_pause_open_nothing() {
    let mut nightly =
        WatchedSystem::new(4, &[(0..4, Gone, 30..500), (0..4, Gone, DAY + 10..DAY + 500)]);
    nightly.system.now += DAY;
    assert_eq!(nightly.run_until(DAY + 60).summary(), [""; 0]);
    assert!(!nightly.watcher.expects_spans());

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
