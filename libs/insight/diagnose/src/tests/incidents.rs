//! An hour of a small shop, counted from its spans, and a diagnosis without hints: the window is the
//! whole hour, nothing precedes it, and its last minute is incomplete.

#![allow(clippy::cast_possible_truncation, reason = "made-up numbers are small")]

use clew_rollup::{
    CardinalityLimits, FailureSeries, RollupBuilder, RollupParent, RollupSpan, UninstrumentedPeer,
};

use super::traffic::TestRng;
use super::*;

const HOUR: Range<Minute> = FIRST..FIRST + 60;
const MINUTE_MS: f64 = 60_000.0;
const SEEDS: u64 = 3;

/// Each service with its own milliseconds, and the services that it calls in turn.
const SHOP: [(&str, f64, &[&str]); 6] = [
    ("web", 6.0, &["ads", "orders", "search"]),
    ("ads", 2.0, &[]),
    ("search", 25.0, &[]),
    ("orders", 10.0, &["stock", "pay"]),
    ("stock", 8.0, &[]),
    ("pay", 7.0, &[]),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Effect {
    /// Visits take so many milliseconds longer.
    Slow(f64),
    Fails,
    /// Visits fail, and the caller tries again after a pause.
    FailsWithRetries,
    /// The caller gives up after so many milliseconds.
    Timeout(f64),
    /// The service is called so many times.
    Repeated(u32),
    /// Its clock is so many milliseconds ahead, and calls to it have no client span.
    Skew(f64),
    /// Its spans have not arrived yet.
    Pending,
}

/// `effect` strikes this `share` of the visits to `service`, from minute `onset` of the hour.
#[derive(Debug, Clone, Copy)]
struct Fault {
    service: &'static str,
    effect: Effect,
    share: f64,
    onset: u32,
}

const fn fault(service: &'static str, effect: Effect, share: f64, onset: u32) -> Fault {
    Fault { service, effect, share, onset }
}

struct Simulation {
    builder: RollupBuilder,
    rng: TestRng,
    spans: Vec<RollupSpan>,
    faults: Vec<Fault>,
    /// For each fault, the visits that it still owes. So a share is exact, and not left to chance.
    owed: Vec<f64>,
    /// The suffix of the names of services, which tells several shops apart.
    suffix: String,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        Simulation {
            builder: RollupBuilder::new(RollupSelection::ALL),
            rng: TestRng(seed << 32),
            spans: Vec::new(),
            faults: Vec::new(),
            owed: Vec::new(),
            suffix: String::new(),
        }
    }

    /// Adds a shop with so many requests in each minute. The last minute has a third of them.
    fn add_shop(&mut self, suffix: &str, requests: impl Fn(u32) -> u32, faults: &[Fault]) {
        (self.suffix, self.faults) = (suffix.to_owned(), faults.to_vec());
        self.owed = vec![0.5; faults.len()];
        for minute in 0..60 {
            for _ in 0..requests(minute) / if minute == 59 { 3 } else { 1 } {
                let start = (f64::from(minute) + 0.9 * self.rng.next_uniform()) * MINUTE_MS;
                self.spans.clear();
                self.visit("web", RollupParent::Root, start);
                self.builder.add_trace(&self.spans);
            }
        }
    }

    /// The effects that strike a call or visit.
    fn strike(&mut self, service: &str, time: f64, is_wanted: fn(Effect) -> bool) -> Vec<Effect> {
        let mut effects = Vec::new();
        for (fault, owed) in self.faults.iter().zip(&mut self.owed) {
            let has_begun = time >= f64::from(fault.onset) * MINUTE_MS;
            if fault.service == service && has_begun && is_wanted(fault.effect) {
                *owed += fault.share;
                if *owed >= 1.0 {
                    *owed -= 1.0;
                    effects.push(fault.effect);
                }
            }
        }
        effects
    }

    fn has_fault(&self, service: &str, is_wanted: fn(Effect) -> bool) -> bool {
        self.faults.iter().any(|fault| fault.service == service && is_wanted(fault.effect))
    }

    fn begin(&mut self, service: &str, name: &str, kind: u8, parent: RollupParent, at: f64) -> u32 {
        self.spans.push(RollupSpan {
            service: self.builder.service(&format!("{service}{}", self.suffix), ""),
            name: self.builder.operation(name),
            kind,
            status: 0,
            start: ((f64::from(FIRST) * MINUTE_MS + at) * 1e6) as u64,
            nanos: 0,
            bytes: 0,
            parent,
            peer: None,
            dimensions: None,
            traits: Default::default(),
        });
        self.spans.len() as u32 - 1
    }

    fn end(&mut self, span: u32, ms: f64, failed: bool) -> (f64, bool) {
        let span = &mut self.spans[span as usize];
        (span.nanos, span.status) = ((ms * 1e6) as u64, if failed { 2 } else { 0 });
        (ms, failed)
    }

    /// A duration with outliers.
    fn draw_ms(&mut self, median: f64) -> f64 {
        let outlier = if self.rng.next_uniform() < 0.005 { 5.0 } else { 1.0 };
        median * outlier * (0.35 * self.rng.next_normal()).exp()
    }

    /// Returns the milliseconds, and whether the visit failed.
    fn visit(&mut self, service: &str, parent: RollupParent, start: f64) -> (f64, bool) {
        let (_, median, callees) = *SHOP.iter().find(|(name, ..)| *name == service).unwrap();
        let span = self.begin(service, service, 2, parent, start);
        let (mut ms, mut failed) = (self.draw_ms(median), self.rng.next_uniform() < 0.0002);
        let is_own = |of| matches!(of, Effect::Slow(_) | Effect::Fails | Effect::FailsWithRetries);
        for effect in self.strike(service, start, is_own) {
            match effect {
                Effect::Slow(more) => ms += more,
                _ => failed = true,
            }
        }
        for callee in callees {
            let repeats = self.strike(callee, start, |of| matches!(of, Effect::Repeated(_)));
            let calls = if let [Effect::Repeated(calls)] = repeats[..] { calls } else { 1 };
            let retries = self.has_fault(callee, |of| {
                matches!(of, Effect::FailsWithRetries | Effect::Timeout(_))
            });
            for _ in 0..calls {
                let mut outcome = self.call(service, callee, span, start + ms);
                if outcome.1 && retries {
                    ms += outcome.0 + 100.0;
                    outcome = self.call(service, callee, span, start + ms);
                }
                ms += outcome.0;
                // Nobody misses the ads.
                failed |= outcome.1 && *callee != "ads";
            }
        }
        self.end(span, ms, failed)
    }

    fn call(&mut self, caller: &str, callee: &str, parent: u32, start: f64) -> (f64, bool) {
        let is_of_call = |of| matches!(of, Effect::Timeout(_) | Effect::Skew(_) | Effect::Pending);
        let effect = self.strike(callee, start, is_of_call).pop();
        if self.has_fault(callee, |of| matches!(of, Effect::Skew(_))) {
            let skew = if let Some(Effect::Skew(ms)) = effect { ms } else { 0.0 };
            return self.visit(callee, RollupParent::Span(parent), start + skew);
        }
        let span = self.begin(caller, callee, 3, RollupParent::Span(parent), start);
        let name = self.builder.intern_text(callee);
        self.spans[span as usize].peer =
            Some(UninstrumentedPeer { connection: ConnectionType::Virtual, name });
        let (ms, failed) = self.visit(callee, RollupParent::Span(span), start);
        let ms = ms + self.draw_ms(1.0);
        match effect {
            Some(Effect::Timeout(limit)) if ms > limit => return self.end(span, limit, true),
            Some(Effect::Pending) => self.spans.truncate(span as usize + 1),
            _ => {}
        }
        self.end(span, ms, failed)
    }
}

/// The kind, service and onset of each cause, as of the end of minute `end` of the hour.
fn causes_until(rollup: &Rollup, end: u32) -> Vec<(CauseKind, String, u32)> {
    let window = FIRST + end - 60..FIRST + end;
    let query = DiagnosisQuery::new(window);
    let causes = diagnose_rollup(rollup, &query).causes.into_iter();
    causes
        .map(|cause| (cause.kind, cause.service.to_string(), cause.minutes.start - FIRST))
        .collect()
}

fn simulate(seed: u64, faults: &[Fault]) -> Rollup {
    let mut simulation = Simulation::new(seed);
    simulation.add_shop("", |_| 30 + 30 * (seed % 3) as u32, faults);
    simulation.builder.take()
}

/// Each cause must be found, in this order and with about this onset, and no other.
#[track_caller]
fn assert_causes(rollup: &Rollup, end: u32, expected: &[(CauseKind, &str, u32)], tolerance: u32) {
    let found = causes_until(rollup, end);
    let is_right = found.len() == expected.len()
        && found.iter().zip(expected).all(|((kind, service, onset), expected)| {
            (*kind, &**service) == (expected.0, expected.1)
                && onset.abs_diff(expected.2) <= tolerance
        });
    assert!(is_right, "until minute {end}: {found:?}, expected {expected:?}");
}

#[track_caller]
fn assert_incident(faults: &[Fault], expected: &[(CauseKind, &str, u32)]) {
    for seed in 0..SEEDS {
        let rollup = simulate(seed, faults);
        [59, 60, 61].into_iter().for_each(|end| assert_causes(&rollup, end, expected, 1));
    }
}

#[test]
fn a_quiet_hour_has_no_cause_at_any_minute() {
    for seed in 0..SEEDS {
        let rollup = simulate(seed, &[]);
        (1..=61).step_by(3).for_each(|end| assert_causes(&rollup, end, &[], 0));
    }
}

#[test]
fn ten_slow_requests_are_enough() {
    for (seed, (share, onset)) in
        (0..).zip([(10.0 / 60.0, 58), (10.0 / 180.0, 56), (10.0 / 360.0, 53)])
    {
        let mut simulation = Simulation::new(seed);
        simulation.add_shop("", |_| 60, &[fault("stock", Effect::Slow(200.0), share, onset)]);
        let rollup = simulation.builder.take();
        for end in [59, 60, 61] {
            assert_causes(&rollup, end, &[(CauseKind::OwnTime, "stock", onset)], 1);
        }
    }
}

#[test]
fn a_fault_may_fill_most_of_the_hour() {
    assert_incident(&[fault("pay", Effect::Slow(50.0), 1.0, 8)], &[(CauseKind::OwnTime, "pay", 8)]);
}

#[test]
fn a_large_change_hides_a_small_one() {
    let faults =
        [fault("ads", Effect::Slow(4.0), 1.0, 40), fault("pay", Effect::Slow(530.0), 0.3, 56)];
    assert_incident(&faults, &[(CauseKind::OwnTime, "pay", 56)]);
}

#[test]
fn one_failure_in_a_hundred_is_found_even_if_the_caller_ignores_it() {
    for (seed, onset) in [(1, 43), (2, 48), (4, 43)] {
        for service in ["stock", "ads"] {
            let rollup = simulate(seed, &[fault(service, Effect::Fails, 0.01, onset)]);
            assert_causes(&rollup, 60, &[(CauseKind::Error, service, onset)], 3);
        }
    }
}

#[test]
fn a_doubtful_rise_in_failures_is_confirmed_by_a_new_exception() {
    let faults =
        [fault("stock", Effect::Fails, 0.002, 0), fault("stock", Effect::Fails, 0.008, 38)];
    let rollup = simulate(0, &faults);
    let query = DiagnosisQuery::new(HOUR);
    let input = input_of(&rollup, &query);
    assert_eq!(find_suspects(&input, &query).doubtful, ["stock".into()]);
    let confirm = |minutes: &[u32]| {
        let group = RollupSeries::Failure(Box::new(FailureSeries {
            service: service("stock"),
            ..FailureSeries::default()
        }));
        let mut failures = Rollup::default();
        minutes
            .iter()
            .for_each(|minute| failures.stats_mut(FIRST + minute, &group).count(0, true, 0));
        let input = DiagnosisInput { failures: by_minute(&failures), ..input.clone() };
        let diagnosis = diagnose(&input, &query, &ServiceSet::All);
        let causes = diagnosis.causes.iter().map(|of| (of.service.to_string(), of.minutes.start));
        (Vec::from_iter(causes), diagnosis.changed.about)
    };
    let confirmed = (vec![("stock".to_owned(), FIRST + 40)], Symptom::Errors);
    assert_eq!(confirm(&[40, 44, 48, 52, 56, 58]), confirmed);
    assert_eq!(confirm(&[8, 25, 40, 44, 52, 58]), (Vec::new(), Symptom::Latency));
}

#[test]
fn failures_and_unrelated_slowness_have_their_own_onsets() {
    // The slow service also calls the one that fails.
    let faults =
        [fault("pay", Effect::Fails, 0.2, 55), fault("orders", Effect::Slow(150.0), 1.0, 45)];
    assert_incident(&faults, &[(CauseKind::Error, "pay", 55), (CauseKind::OwnTime, "orders", 45)]);
}

#[test]
fn retries_and_their_pauses_are_no_second_cause() {
    let faults = [fault("stock", Effect::FailsWithRetries, 0.4, 52)];
    assert_incident(&faults, &[(CauseKind::Error, "stock", 52)]);
}

#[test]
fn timeouts_are_the_fault_of_the_service_that_is_slow() {
    let faults = [
        fault("stock", Effect::Slow(900.0), 0.5, 52),
        fault("orders", Effect::Timeout(500.0), 1.0, 0),
    ];
    assert_incident(&faults, &[(CauseKind::OwnTime, "stock", 52)]);
}

#[test]
fn a_few_requests_with_many_calls_are_found() {
    let faults = [fault("stock", Effect::Repeated(30), 0.06, 52)];
    assert_incident(&faults, &[(CauseKind::MoreCalls, "stock", 52)]);
}

#[test]
fn growth_skew_and_spans_on_their_way_are_no_faults() {
    assert_incident(&[fault("search", Effect::Skew(800.0), 1.0, 50)], &[]);
    assert_incident(&[fault("search", Effect::Pending, 0.6, 59)], &[]);
    let mut simulation = Simulation::new(1);
    simulation.add_shop("", |minute| if minute < 50 { 30 } else { 120 }, &[]);
    assert_causes(&simulation.builder.take(), 60, &[], 0);
}

#[test]
fn a_fault_does_not_drown_among_a_thousand_services() {
    let mut simulation = Simulation::new(1);
    let faults =
        [fault("pay", Effect::Fails, 0.05, 52), fault("search", Effect::Slow(200.0), 0.1, 57)];
    simulation.add_shop("", |_| 60, &faults);
    let letter = |at: u8| char::from(b'g' + at);
    for shop in 0..167 {
        simulation.add_shop(&format!(" {}{}", letter(shop / 16), letter(shop % 16)), |_| 3, &[]);
    }
    let mut rollup = simulation.builder.take();
    let expected = [(CauseKind::Error, "pay", 52), (CauseKind::OwnTime, "search", 57)];
    assert_causes(&rollup, 60, &expected, 1);
    // Series beyond the limit lose their names, but not their service.
    let limits = CardinalityLimits { diagnosis_series: 3, ..CardinalityLimits::DEFAULT };
    rollup.limit_cardinality_to(&limits);
    assert_causes(&rollup, 60, &expected, 1);
}
