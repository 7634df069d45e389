//! The watcher on [two ordinary weeks](RandomWeeks) of random systems.

use clew_workload::scenario::{PageExpectation, RandomWeeks, WeekEvent};

use super::*;

const DAYS: u32 = 14;

/// To save time, the watcher gets so many minutes at once while no fault begins.
const STRIDE_MINUTES: u32 = 2;

/// A page may come this long after the end of its event.
const LAG_MINUTES: u32 = 10;

const UNWANTED_PAGES_MAX: usize = 3;

fn check_weeks(seed: u32) {
    let (weeks, mut watched) =
        (RandomWeeks::generate(seed.into(), DAYS), WatchedSystem::new(0, &[]));
    watched.system.record((0..DAYS * DAY).map(|at| (START + at, weeks.sums(at, START))).collect());
    let mut pages = std::collections::BTreeSet::new();
    while watched.system.now < START + DAYS * DAY {
        (0..STRIDE_MINUTES).for_each(|_| watched.system.tick());
        if watched.judge(watched.system.now - STRIDE_MINUTES) > 0 {
            pages.extend(watched.pages(|_| true));
        }
    }
    let covers = |event: &WeekEvent, minute| {
        (event.minutes.start..event.minutes.end + LAG_MINUTES).contains(&minute)
    };
    let missed = weeks.events.iter().filter(|event| {
        let PageExpectation::Required { within_minutes } = event.expectation else { return false };
        !pages
            .iter()
            .any(|(at, _)| covers(event, *at) && *at <= event.minutes.start + within_minutes)
    });
    let missed = Vec::from_iter(missed);
    let unwanted = pages.iter().filter(|(at, _)| {
        *at >= 7 * DAY
            && !weeks
                .events
                .iter()
                .any(|of| of.expectation != PageExpectation::Unwanted && covers(of, *at))
    });
    let unwanted = Vec::from_iter(unwanted.map(|(at, service)| {
        let during = weeks.events.iter().filter(|event| covers(event, *at));
        (at, service, Vec::from_iter(during.map(|event| &event.name)))
    }));
    let stale = watched
        .records
        .values()
        .filter(|of| of.is_open() && of.onset + 3 * DAY < watched.system.now);
    println!(
        "seed {seed}: {} pages, {} unwanted in week two: {unwanted:?}",
        pages.len(),
        unwanted.len()
    );
    assert!(missed.is_empty(), "seed {seed}: {missed:#?} {:?}", watched.summary());
    assert!(unwanted.len() <= UNWANTED_PAGES_MAX && stale.count() == 0, "seed {seed}");
}

#[test]
fn a_system_that_is_always_open_pages_for_its_faults_and_little_else() {
    check_weeks(0);
}

#[test]
fn an_office_pages_for_its_faults_and_little_else() {
    check_weeks(1);
}

#[test]
#[ignore = "a benchmark: make score-incidents"]
fn score() {
    let first = parameter("FIRST_SEED", 0);
    let seeds = first..first + parameter("SEEDS", 10);
    let count = seeds.len();
    let failed = seeds.filter(|seed| std::panic::catch_unwind(|| check_weeks(*seed)).is_err());
    let failed = Vec::from_iter(failed);
    println!("seeds with a missed fault, or too many pages: {failed:?}");
    assert!(failed.len() <= count.div_ceil(5), "{} of {count} seeds", failed.len());
}
