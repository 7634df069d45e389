//! Realistic traffic: durations over several orders of magnitude, a few requests with most of the
//! spans, and operations that are hardly ever called. Without a fault, no service may be blamed,
//! and faults must be found.

#![allow(clippy::cast_possible_truncation, reason = "made-up numbers are small")]

use super::*;

/// Minutes before the window, and in it.
const MINUTES: (u32, u32) = (12, 3);

/// Too few minutes to know how much they usually differ.
const FEW: (u32, u32) = (3, 3);

/// Random numbers (SplitMix64).
struct Dice(u64);

impl Dice {
    fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((bits ^ (bits >> 31)) >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn normal(&mut self) -> f64 {
        let radius = (-2.0 * (1.0 - self.unit()).ln()).sqrt();
        radius * (std::f64::consts::TAU * self.unit()).cos()
    }

    /// One of the first `count` numbers, with low ones much more likely.
    fn skewed(&mut self, count: usize) -> usize {
        let unit = self.unit();
        (count as f64 * unit * unit * unit) as usize
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Wrong {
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

/// Some requests of a minute, each with the visits that it leads to.
fn minute(rollup: &mut Rollup, minute: Minute, requests: usize, wrong: Wrong, dice: &mut Dice) {
    for _ in 0..requests {
        let class = RequestClass {
            service: "web".into(),
            operation: format!("page {}", "abcdefghijkl".split_at(dice.skewed(12)).0).into(),
        };
        let size = (6.0 * (1.2 * dice.normal()).exp()).min(1_000.0);
        let whole = 40.0 * (0.9 * dice.normal()).exp() * (1.0 + size / 40.0);
        let (mut added, mut failed) = (0.0, false);
        for _ in 0..size as usize {
            let to = 1 + dice.skewed(SERVICES - 1);
            let from = dice.skewed(to);
            let is_culprit = to == CULPRIT;
            let times = if is_culprit && wrong == Wrong::Repeated { 10 } else { 1 };
            for _ in 0..times {
                let call = whole * (0.02 + 0.95 * dice.unit().powi(2));
                let (mut gap, mut own) = (call * 0.1 * dice.unit(), call * dice.unit());
                let mut fails = dice.unit() < 0.005;
                match wrong {
                    Wrong::SlowService(share) if is_culprit && dice.unit() < share => own += DELAY,
                    Wrong::SlowCall if is_culprit => gap += DELAY,
                    Wrong::Failing if is_culprit => fails = true,
                    _ => {}
                }
                added += if is_culprit && wrong != Wrong::Nothing { DELAY } else { 0.0 };
                failed |= fails;
                let name = |at: usize| service(&format!("service {}", char::from(b'a' + at as u8)));
                let operation = format!("do {}", "abcdef".split_at(dice.skewed(6)).0);
                let mut count = |series: RollupSeries, ms: f64, fails: bool| {
                    rollup.stats_mut(minute, &series).count((ms * 1e6) as u64, fails, 0);
                };
                let (client, server) = (name(from), name(to));
                count(
                    RollupSeries::Own {
                        class: class.clone(),
                        service: server.clone(),
                        operation: operation.clone().into(),
                    },
                    own,
                    fails,
                );
                count(
                    RollupSeries::Gap {
                        class: class.clone(),
                        client: client.clone(),
                        server: server.clone(),
                        operation: operation.into(),
                    },
                    gap,
                    false,
                );
                let (connection, side) = (ConnectionType::Direct, CallSide::Client);
                count(RollupSeries::Call { client, server, connection, side }, gap + own, fails);
            }
        }
        let own = RollupSeries::Own {
            class: class.clone(),
            service: service("service a"),
            operation: "serve".into(),
        };
        rollup.stats_mut(minute, &own).count((whole * dice.unit() * 1e6) as u64, false, 0);
        let stats = rollup.stats_mut(minute, &RollupSeries::Request(class));
        stats.count(((whole + added) * 1e6) as u64, failed, 0);
    }
}

fn ask(seed: u64, requests: usize, (before, during): (u32, u32), wrong: Wrong) -> Diagnosis {
    let mut dice = Dice(seed << 32);
    let mut rollup = Rollup::default();
    let window = FIRST + before..FIRST + before + during;
    for at in FIRST..window.end {
        let wrong = if window.contains(&at) { wrong } else { Wrong::Nothing };
        minute(&mut rollup, at, requests, wrong, &mut dice);
    }
    let question =
        DiagnosisQuery { window, baseline: None, about: None, quantile: 0.99, service: None };
    diagnose(&rollup, &question)
}

#[test]
fn chance_accuses_nobody() {
    // Requests per minute, the minutes, and the number of attempts.
    for (requests, minutes, seeds) in [
        (5, MINUTES, 40),
        (20, MINUTES, 20),
        (10, (20, 1), 20),
        (20, (1, 3), 20),
        (3, (20, 20), 20),
    ] {
        let accused: Vec<String> = (0..seeds)
            .map(|seed| ask(seed, requests, minutes, Wrong::Nothing))
            .filter(|found| !found.causes.is_empty())
            .map(|found| found.verdict())
            .collect();
        let most = usize::try_from(seeds / 20).unwrap();
        assert!(accused.len() <= most, "{requests} requests, {minutes:?}: {accused:#?}");
    }
}

#[test]
fn plain_faults_are_found_with_few_minutes_to_compare_with() {
    for (wrong, kind) in
        [(Wrong::SlowService(1.0), CauseKind::OwnTime), (Wrong::SlowCall, CauseKind::Call)]
    {
        let found = ask(1, 100, FEW, wrong);
        let first = found.causes.first().map(|first| (first.kind, &*first.service));
        assert_eq!(first, Some((kind, "service c")), "{wrong:?}: {}", found.verdict());
    }
}

#[test]
fn faults_are_found_in_it() {
    let culprit = format!("service {}", char::from(b'a' + CULPRIT as u8));
    for (wrong, kind) in [
        (Wrong::SlowService(1.0), CauseKind::OwnTime),
        (Wrong::SlowService(0.3), CauseKind::OwnTime),
        (Wrong::SlowCall, CauseKind::Call),
        (Wrong::Failing, CauseKind::Error),
        (Wrong::Repeated, CauseKind::MoreCalls),
    ] {
        for seed in 0..2 {
            let found = ask(seed, 150, MINUTES, wrong);
            let first = found.causes.first().map(|first| (first.kind, first.service.to_string()));
            assert_eq!(first, Some((kind, culprit.clone())), "{wrong:?}: {}", found.verdict());
        }
    }
}
