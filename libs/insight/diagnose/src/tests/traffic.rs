//! Realistic traffic: durations over several orders of magnitude, a few requests with most of the
//! spans, and operations that are hardly ever called. Without a fault, no service may be blamed,
//! and faults must be found.

#![allow(clippy::cast_possible_truncation, reason = "made-up numbers are small")]

use std::collections::BTreeSet;

use clew_model::hash::{GOLDEN_GAMMA, splitmix64};

use super::*;

/// Minutes before the window, and in it.
const MINUTES: (u32, u32) = (12, 3);

/// Too few minutes to know how much they usually differ.
const FEW: (u32, u32) = (3, 3);

/// Random numbers (SplitMix64).
pub(super) struct TestRng(pub(super) u64);

impl TestRng {
    pub(super) fn next_uniform(&mut self) -> f64 {
        let bits = splitmix64(self.0);
        self.0 = self.0.wrapping_add(GOLDEN_GAMMA);
        (bits >> 11) as f64 / (1_u64 << 53) as f64
    }

    pub(super) fn next_normal(&mut self) -> f64 {
        let radius = (-2.0 * (1.0 - self.next_uniform()).ln()).sqrt();
        radius * (std::f64::consts::TAU * self.next_uniform()).cos()
    }

    /// A number below `count`, with low ones much more likely.
    fn next_skewed(&mut self, count: usize) -> usize {
        let unit = self.next_uniform();
        (count as f64 * unit * unit * unit) as usize
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum InjectedFault {
    Nothing,
    /// This share of the visits takes longer.
    SlowService(f64),
    SlowCall,
    Failing,
    Repeated,
}

const SERVICES: usize = 10;
const CULPRIT: usize = 2;
const DELAY: f64 = 300.0;

/// Simulates the requests of one minute, each with its downstream visits.
fn simulate_minute(
    rollup: &mut Rollup,
    minute: Minute,
    requests: usize,
    fault: InjectedFault,
    rng: &mut TestRng,
) {
    for _ in 0..requests {
        let class =
            endpoint("web", &format!("page {}", "abcdefghijkl".split_at(rng.next_skewed(12)).0));
        let size = (6.0 * (1.2 * rng.next_normal()).exp()).min(1_000.0);
        let whole = 40.0 * (0.9 * rng.next_normal()).exp() * (1.0 + size / 40.0);
        let (mut added, mut failed, mut seen) = (0.0, false, BTreeSet::new());
        for _ in 0..size as usize {
            let to = 1 + rng.next_skewed(SERVICES - 1);
            let from = rng.next_skewed(to);
            let is_culprit = to == CULPRIT;
            let times = if is_culprit && fault == InjectedFault::Repeated { 10 } else { 1 };
            for _ in 0..times {
                let call = whole * (0.02 + 0.95 * rng.next_uniform().powi(2));
                let (mut gap, mut own) =
                    (call * 0.1 * rng.next_uniform(), call * rng.next_uniform());
                let mut fails = rng.next_uniform() < 0.005;
                match fault {
                    InjectedFault::SlowService(share)
                        if is_culprit && rng.next_uniform() < share =>
                    {
                        own += DELAY
                    }
                    InjectedFault::SlowCall if is_culprit => gap += DELAY,
                    InjectedFault::Failing if is_culprit => fails = true,
                    _ => {}
                }
                added += if is_culprit && fault != InjectedFault::Nothing { DELAY } else { 0.0 };
                failed |= fails;
                let name = |at: usize| format!("service {}", char::from(b'a' + at as u8));
                let operation = format!("do {}", "abcdef".split_at(rng.next_skewed(6)).0);
                let mut count = |series: RollupSeries, ms: f64, fails: bool| {
                    let stats = rollup.stats_mut(minute, &series);
                    stats.count((ms * 1e6) as u64, fails, 0);
                    stats.repeated += u64::from(!seen.insert(series));
                };
                let (client, server) = (name(from), name(to));
                let ends = [client.as_str(), server.as_str()];
                count(visit_series(&class, &server, &operation), own, fails);
                count(gap_series(&class, ends, &operation), gap, false);
                count(
                    call_series(ends, ConnectionType::Direct, CallSide::Client),
                    gap + own,
                    fails,
                );
            }
        }
        let own = visit_series(&class, "service a", "serve");
        rollup.stats_mut(minute, &own).count((whole * rng.next_uniform() * 1e6) as u64, false, 0);
        let stats = rollup.stats_mut(minute, &request_series(class));
        stats.count(((whole + added) * 1e6) as u64, failed, 0);
    }
}

fn diagnose_case(
    seed: u64,
    requests: usize,
    (before, during): (u32, u32),
    fault: InjectedFault,
) -> Diagnosis {
    let mut rng = TestRng(seed << 32);
    let mut rollup = Rollup::default();
    let window = FIRST + before..FIRST + before + during;
    for at in FIRST..window.end {
        let fault = if window.contains(&at) { fault } else { InjectedFault::Nothing };
        simulate_minute(&mut rollup, at, requests, fault, &mut rng);
    }
    let query = DiagnosisQuery::new(window);
    diagnose_rollup(&rollup, &query)
}

#[test]
fn random_noise_rarely_blames_a_service() {
    // Requests per minute, the minutes, and the number of attempts.
    for (requests, minutes, seeds) in [
        (5, MINUTES, 40),
        (20, MINUTES, 20),
        (10, (20, 1), 20),
        (20, (1, 3), 20),
        (3, (20, 20), 20),
    ] {
        let accused: Vec<String> = (0..seeds)
            .map(|seed| diagnose_case(seed, requests, minutes, InjectedFault::Nothing))
            .filter(|found| !found.causes.is_empty())
            .map(|found| found.verdict())
            .collect();
        let most = usize::try_from(seeds / 20).unwrap();
        assert!(accused.len() <= most, "{requests} requests, {minutes:?}: {accused:#?}");
    }
}

#[test]
fn plain_faults_are_found_with_few_minutes_to_compare_with() {
    for (fault, kind) in [
        (InjectedFault::SlowService(1.0), CauseKind::OwnTime),
        (InjectedFault::SlowCall, CauseKind::Call),
    ] {
        let found = diagnose_case(1, 100, FEW, fault);
        let first = found.causes.first().map(|first| (first.kind, &*first.service));
        assert_eq!(first, Some((kind, "service c")), "{fault:?}: {}", found.verdict());
    }
}

#[test]
fn faults_are_found_in_realistic_traffic() {
    let culprit = format!("service {}", char::from(b'a' + CULPRIT as u8));
    for (fault, kind) in [
        (InjectedFault::SlowService(1.0), CauseKind::OwnTime),
        (InjectedFault::SlowService(0.3), CauseKind::OwnTime),
        (InjectedFault::SlowCall, CauseKind::Call),
        (InjectedFault::Failing, CauseKind::Error),
        (InjectedFault::Repeated, CauseKind::MoreCalls),
    ] {
        for seed in 0..2 {
            let found = diagnose_case(seed, 150, MINUTES, fault);
            let first = found.causes.first().map(|first| (first.kind, first.service.to_string()));
            assert_eq!(first, Some((kind, culprit.clone())), "{fault:?}: {}", found.verdict());
        }
    }
}
