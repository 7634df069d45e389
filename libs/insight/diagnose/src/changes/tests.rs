//! Tests on an hour of counts without earlier data, as in a new installation.

use std::collections::BTreeMap;

use clew_model::semconv::VersionAttribute;
use clew_rollup::{
    CallSide, ConnectionType, Minute, Rollup, RollupSeries, SeriesDetail, ServiceIdentity,
};

use super::presence::PresenceCandidates;
use super::*;
use crate::{Cause, CauseKind};

const START: Minute = 6_000;

fn timeline() -> ChangeTimeline {
    ChangeTimeline::new(START..START + 60, None)
}

/// Counts by the minute of the window.
fn counts(count: impl Fn(u32) -> u64) -> StepCounts {
    let all = (0..60).map(|at| (timeline().step_at(START + at).unwrap(), count(at)));
    all.filter(|(_, count)| *count > 0).collect()
}

fn during(minutes: std::ops::Range<u32>, count: u64) -> StepCounts {
    counts(|at| if minutes.contains(&at) { count } else { 0 })
}

/// A repeatable number from 0 to 1.
fn noise(seed: u64) -> f64 {
    let mix = |x: u64, factor: u64| (x ^ (x >> 31)).wrapping_mul(factor);
    let mixed =
        mix(mix(mix(seed, 0x9e37_79b9_7f4a_7c15), 0xbf58_476d_1ce4_e5b9), 0x94d0_49bb_1331_11eb);
    (mixed >> 11) as f64 / (1u64 << 53) as f64
}

fn presence(series: &[StepCounts], traffic: &StepCounts) -> Vec<(PresenceTransition, u32)> {
    let mut tests = PresenceCandidates::default();
    series.iter().for_each(|counts| tests.test(&timeline(), &(), counts, 1.0, traffic));
    tests.finish().iter().map(|change| (change.presence, change.at - START)).collect()
}

#[test]
fn long_windows_get_aligned_steps_that_do_not_overlap() {
    let timeline = ChangeTimeline::new(10_007..11_447, None);
    assert_eq!(
        timeline,
        ChangeTimeline { baseline: 8_560..10_000, window: 10_000..11_447, step: 10 }
    );
    assert_eq!(
        [9_999, 10_000, 11_447].map(|at| timeline.step_at(at)),
        [Some(143), Some(144), None]
    );
    let later = ChangeTimeline::new(100..403, Some(403..404));
    assert_eq!((later.step_at(402), later.baseline), (Some(152), 404..405));
}

#[test]
fn what_starts_or_stops_is_found_with_its_minute() {
    let traffic = during(0..60, 500);
    assert_eq!(presence(&[during(0..60, 30)], &traffic), []);
    assert_eq!(presence(&[during(57..60, 30)], &traffic), [(PresenceTransition::Appeared, 57)]);
    assert_eq!(presence(&[during(0..56, 30)], &traffic), [(PresenceTransition::Vanished, 56)]);
    let both = [(PresenceTransition::Appeared, 20), (PresenceTransition::Vanished, 45)];
    assert_eq!(presence(&[during(20..45, 30)], &traffic), both);
}

#[test]
fn nothing_vanishes_for_lack_of_traffic() {
    assert_eq!(presence(&[during(1..59, 30)], &during(0..60, 500)), []);
    assert_eq!(presence(&[during(0..30, 30)], &during(0..30, 500)), []);
    let night = counts(|at| if at < 30 { 5_000 } else { 5 });
    assert_eq!(presence(&[during(0..30, 3)], &night), []);
}

#[test]
fn rare_operations_and_jobs_neither_appear_nor_vanish() {
    let traffic = during(0..60, 5_000);
    let rare = |series: u64| {
        let chance = 0.02 + 0.5 * noise(series);
        counts(|at| 20 * u64::from(noise(series * 60 + u64::from(at) + 9_999) < chance))
    };
    let mut series = Vec::from_iter((0..5_000).map(rare));
    series.push(during(40..60, 10));
    assert_eq!(presence(&series, &traffic), [(PresenceTransition::Appeared, 40)]);
    for job in [during(20..30, 900), during(5..6, 900), counts(|at| 900 * u64::from(at % 30 < 8))] {
        assert_eq!(presence(&[job], &traffic), []);
    }
}

#[test]
fn messages_that_still_wait_are_no_new_dependency() {
    let service = |name: &str| ServiceIdentity::named(name);
    let spans = |name| {
        let (service, detail) = (service(name), SeriesDetail::default());
        RollupSeries::Operation { service, name: "".into(), kind: 2, status: 0, detail }
    };
    let messages = |receiver| RollupSeries::Call {
        client: service("orders"),
        server: service(receiver),
        connection: ConnectionType::Messaging,
        side: CallSide::Client,
        detail: SeriesDetail::default(),
    };
    for (still_consumed, changes) in [(10, 0), (30, 1)] {
        let mut rollup = Rollup::default();
        for at in 0..60 {
            let (consumed, waiting) = if at < 50 { (30, 0) } else { (still_consumed, 20) };
            for (series, count) in [
                (spans("orders"), 60),
                (spans("mail"), 30),
                (messages("mail"), consumed),
                (messages("queue"), waiting),
            ] {
                rollup.stats_mut(START + at, &series).count = count;
            }
        }
        let (mut counts, mut calls) = (ServiceCounts::default(), DependencyChanges::default());
        counts.add(&timeline(), &rollup);
        let traffic = ServiceTraffic::new(&timeline(), counts);
        calls.add(&traffic, &rollup);
        let found = calls.finish(&traffic);
        assert_eq!(found.len(), changes, "{found:?}");
    }
}

fn releases(versions: &[(&str, StepCounts)]) -> Vec<ServiceRelease> {
    releases_in(&timeline(), versions)
}

fn releases_in(timeline: &ChangeTimeline, versions: &[(&str, StepCounts)]) -> Vec<ServiceRelease> {
    let mut traffic = VersionTraffic::new(VersionAttribute::SERVICE_VERSION, true);
    versions.iter().for_each(|(version, counts)| traffic.add(version, true, counts.clone(), 1.0));
    let mut table = VersionTable::default();
    table.fill_in(BTreeMap::from([(ServiceIdentity::named("cart"), traffic)]));
    find_releases(timeline, &table)
}

fn described(versions: &[(&str, StepCounts)]) -> Vec<String> {
    let describe = |release: &ServiceRelease| {
        let ServiceRelease { previous_version, version, minutes, share, .. } = release;
        let arrow = if release.is_rollback { "back to" } else { "to" };
        format!("{previous_version} {arrow} {version} at {}, {share:.1}", minutes.start - START)
    };
    releases(versions).iter().map(describe).collect()
}

#[test]
fn releases_canaries_and_rollbacks_are_found() {
    let replaced = [("1", during(0..30, 40)), ("2", during(30..60, 40))];
    assert_eq!(described(&replaced), ["1 to 2 at 30, 1.0"]);
    let just_now = [("1", during(0..60, 30)), ("2", during(59..60, 30))];
    assert_eq!(described(&just_now), ["1 to 2 at 59, 0.5"]);
    let canary = [("1", during(0..60, 36)), ("2", during(40..60, 4))];
    assert_eq!(described(&canary), ["1 to 2 at 40, 0.1"]);
    let old = counts(|at| if (20..30).contains(&at) { 0 } else { 40 });
    let rolled_back = [("1", old), ("2", during(20..30, 40))];
    assert_eq!(described(&rolled_back), ["2 back to 1 at 30, 1.0", "1 to 2 at 20, 0.0"]);
    let is_new = |at: u32| (20..23).contains(&at) || at >= 40;
    let retried = [false, true].map(|new| counts(|at| 40 * u64::from(is_new(at) == new)));
    let expected = ["1 to 2 at 40, 1.0", "2 back to 1 at 23, 0.0", "1 to 2 at 20, 1.0"];
    assert_eq!(described(&[("1", retried[0].clone()), ("2", retried[1].clone())]), expected);
    let promoted = [("1", during(0..45, 38)), ("2", counts(|at| if at < 45 { 2 } else { 40 }))];
    assert_eq!(described(&promoted), ["1 to 2 at 45, 1.0"]);
    let job = |minutes: std::ops::Range<u32>| {
        counts(|at| u64::from(at % 5 == 0 && minutes.contains(&at)))
    };
    assert_eq!(described(&[("1", job(0..30)), ("2", job(30..60))]), ["1 to 2 at 30, 1.0"]);
}

#[test]
fn the_predecessor_is_the_version_that_was_replaced() {
    for after in [10, 40, 120] {
        let beside = [
            ("1.0", during(0..30, 40)),
            ("1.1", during(30..60, after)),
            ("7.0", during(0..60, 400)),
        ];
        assert_eq!(&*releases(&beside)[0].previous_version, "1.0", "{after}");
    }
    let at_once = [
        ("1.0", during(0..30, 40)),
        ("1.1", during(30..60, 40)),
        ("7.0", during(0..30, 360)),
        ("7.1", during(30..60, 360)),
    ];
    assert_eq!(described(&at_once), ["1.0 to 1.1 at 30, 0.1", "7.0 to 7.1 at 30, 0.9"]);
    let rolling = counts(|at| if at < 30 { 95 } else { 20 });
    let after_canary = [("1", rolling), ("2-rc", during(0..30, 5)), ("2", during(30..60, 80))];
    assert_eq!(described(&after_canary), ["1 to 2 at 30, 0.8"]);
}

#[test]
fn versions_side_by_side_are_no_release() {
    for seed in 0..100 {
        let chance = 0.02 + noise(seed + 1) * 0.9;
        let rare = counts(|at| 8 * u64::from(noise(seed * 60 + u64::from(at) + 777) < chance));
        assert_eq!(described(&[("1", during(0..60, 40)), ("2", rare)]), [""; 0], "{seed}");
    }
    assert_eq!(described(&[("2", during(30..60, 40))]), [""; 0]);
}

#[test]
fn a_canary_is_compared_with_the_same_minutes() {
    let canary = &releases(&[("1", during(0..60, 36)), ("2", during(40..60, 4))])[0];
    assert_eq!(canary.previous_minutes, START + 40..START + 60);
    let replaced = &releases(&[("1", during(0..30, 40)), ("2", during(30..60, 40))])[0];
    assert!(replaced.previous_minutes.contains(&START));
}

#[test]
fn a_release_before_the_window_matters_while_it_is_a_canary_or_worse() {
    let window = START + 50..START + 60;
    let last = ChangeTimeline::new(window.clone(), None);
    let during = |minutes: std::ops::Range<u32>, count: u64| {
        StepCounts::from_iter(minutes.map(|at| (last.step_at(START + at).unwrap(), count)))
    };
    let matters = |old, new| {
        let found = releases_in(&last, &[("1", old), ("2", new)]);
        assert!(found.iter().all(|of| &*of.version == "2" && of.minutes.start == START + 30));
        [ReleaseVerdict::Same, ReleaseVerdict::Slower]
            .map(|verdict| found.iter().any(|of| of.matters_in(&window, verdict)))
    };
    assert_eq!(matters(during(0..60, 36), during(30..60, 4)), [true, true]);
    assert_eq!(matters(during(0..30, 40), during(30..60, 40)), [false, true]);
    assert_eq!(matters(during(0..60, 36), during(30..45, 4)), [false, false]);
}

#[test]
fn a_slow_database_began_with_the_release_of_its_caller() {
    let release = &releases(&[("1", during(0..30, 40)), ("2", during(30..60, 40))])[0];
    let began = |is_traced| {
        let (caller, minutes) = ("cart".into(), START + 30..START + 60);
        Cause { caller, minutes, is_traced, ..Cause::new(CauseKind::Call, "db".into()) }
            .began_with(release)
    };
    assert_eq!([false, true].map(began), [true, false]);
}

#[test]
fn a_cause_began_with_a_release_of_its_service_at_its_onset() {
    let release = &releases(&[("1", during(0..30, 40)), ("2", during(30..60, 40))])[0];
    let began = |kind, service: &str, caller: &str, onset: u32| {
        let (caller, minutes) = (caller.into(), START + onset..START + 60);
        Cause { caller, minutes, ..Cause::new(kind, service.into()) }.began_with(release)
    };
    assert!(
        began(CauseKind::OwnTime, "cart", "", 31) && began(CauseKind::MoreCalls, "db", "cart", 30)
    );
    assert!(
        !began(CauseKind::OwnTime, "cart", "", 20) && !began(CauseKind::OwnTime, "cart", "", 45)
    );
    assert!(
        !began(CauseKind::OwnTime, "db", "", 30) && !began(CauseKind::MoreCalls, "cart", "web", 30)
    );
}

/// Requests of about `ms` milliseconds.
fn requests(seed: u64, requests: u64, errors: u64, ms: f64) -> RequestStats {
    let durations =
        (0..requests - errors).map(|at| ms * (2.0 * noise(seed << 20 | at) - 1.0).exp());
    let successes = DurationDistribution::from_quantiles(durations.collect(), requests - errors);
    RequestStats { requests, errors, successes, ..RequestStats::default() }
}

/// The verdict on operations that are given by their requests, errors and milliseconds.
fn verdict(seed: u64, old: &[(u64, u64, f64)], new: &[(u64, u64, f64)]) -> ReleaseVerdict {
    let stats = |side: u64, operations: &[(u64, u64, f64)]| {
        let stats = |(at, &(count, errors, ms)): (u64, _)| {
            (at.to_string().into(), requests(seed * 100 + side + at, count, errors, ms))
        };
        (0..).zip(operations).map(stats).collect()
    };
    ReleaseComparison::new(stats(1, old), stats(50, new)).verdict
}

#[test]
fn a_verdict_needs_a_significant_and_sizeable_difference() {
    use ReleaseVerdict::{Faster, FewerErrors, MoreErrors, Same, Slower, TooFewRequests};
    let old = [(2_000, 2, 10.0), (200, 0, 300.0)];
    assert_eq!(verdict(0, &old, &[(2_000, 2, 10.0), (15, 0, 1_500.0)]), Slower);
    assert_eq!(verdict(0, &old, &[(500, 0, 5.0), (50, 0, 300.0)]), Faster);
    assert_eq!(verdict(0, &old, &[(1_000, 12, 5.0), (50, 0, 300.0)]), MoreErrors);
    assert_eq!(verdict(0, &[(500, 100, 10.0)], &[(500, 1, 10.0)]), FewerErrors);
    assert_eq!(verdict(0, &old, &[(3, 1, 12.0)]), TooFewRequests);
    assert_eq!(verdict(0, &[(50_000, 500, 100.0)], &[(50_000, 600, 108.0)]), Same);
    // Only the mix differs.
    for seed in 0..50 {
        assert_eq!(verdict(seed, &old, &[(30, 0, 10.0), (300, 0, 300.0)]), Same, "{seed}");
    }
}

#[test]
fn extrapolated_requests_are_no_evidence() {
    let against = |successes, errors| {
        let sample = Some(RequestCounts { successes, errors });
        let old = RequestStats { sample, ..requests(1, 2_000, 20, 10.0) };
        let [old, new] =
            [old, requests(2, 2_000, 80, 10.0)].map(|stats| [("op".into(), stats)].into());
        ReleaseComparison::new(old, new).verdict
    };
    assert_eq!(against(198, 20), ReleaseVerdict::MoreErrors);
    assert_eq!(against(99, 1), ReleaseVerdict::Same);
    assert_eq!(against(0, 0), ReleaseVerdict::TooFewRequests);
}
