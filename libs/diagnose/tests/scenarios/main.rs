//! Scores diagnoses on [random systems with random faults](clew_workload::scenario).
//!
//! `make score-diagnose` runs more seeds, and prints the score by kind of fault and each miss.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod evidence;
mod sentences;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use clew_diagnose::{
    Diagnosis, DiagnosisInput, DiagnosisQuery, SegmentRollup, TimeSegment, TrafficLoss, diagnose,
    find_suspects,
};
use clew_model::otlp::view::kind;
use clew_rollup::SeriesFamily::{self, Calls, Gaps, OwnTimes, Requests};
use clew_rollup::{
    ConnectionType, FamilySet, MINUTE_NANOS, Minute, Rollup, RollupBuilder, RollupParent,
    RollupSelection, RollupSpan, ServiceSet, SpanTraits, UninstrumentedPeer,
};
use clew_workload::WorkloadRng;
use clew_workload::scenario::{FaultEffect, FaultImpact, Scenario};

/// The minute at which every scenario begins.
const START: Minute = 30_000_000;

const HEALTHY: &str = "healthy";

fn count_traffic(scenario: &Scenario) -> (Rollup, FaultImpact) {
    clew_workload::scenario::count_traffic(scenario, START, |_| None)
}

fn select(families: &[SeriesFamily], services: ServiceSet) -> RollupSelection {
    let families = FamilySet::from_slice(families);
    RollupSelection { families, histograms: families, services, ..RollupSelection::ALL }
}

/// The two rounds of a diagnosis that read rollups.
fn diagnose_window(window: &Range<Minute>, all: &Rollup) -> Diagnosis {
    let query = DiagnosisQuery::new(START + window.start..START + window.end);
    let minutes = START..query.window.end;
    let read = |selection: RollupSelection| {
        let mut rollup = all.clone();
        rollup.retain_minutes(&minutes);
        rollup.project(&selection);
        SegmentRollup { segment: TimeSegment { minutes: minutes.clone(), step: 1 }, rollup }
    };
    let totals = select(&[Requests, OwnTimes, Gaps, Calls], ServiceSet::All);
    let totals =
        RollupSelection { names: false, histograms: totals.families.without(Calls), ..totals };
    let mut input =
        DiagnosisInput { totals: vec![read(totals)], now: Some(minutes.end), ..Default::default() };
    let suspects = find_suspects(&input, &query);
    input.details = vec![
        read(select(&[Requests], ServiceSet::All)),
        read(select(&[OwnTimes, Gaps], suspects.services.clone())),
        read(select(&[Calls], ServiceSet::Named(suspects.clients))),
    ];
    diagnose(&input, &query, &suspects.services)
}

/// The kind of a scenario, and a description if its diagnosis is wrong. `None` if users would not
/// have noticed its faults.
fn judge(seed: u64) -> Option<(&'static str, Option<String>)> {
    let scenario = Scenario::generate(seed);
    let (rollup, impact) = count_traffic(&scenario);
    let mut faults = scenario.faults.iter().filter(|of| of.effect != FaultEffect::WithoutTelemetry);
    let kind = match &scenario.faults[..] {
        [] => HEALTHY,
        // Lost telemetry may be reported, as what it is.
        [fault] if fault.effect == FaultEffect::WithoutTelemetry => fault.effect.name(),
        _ if !impact.is_noticeable() => return None,
        [fault] => fault.effect.name(),
        _ => "two faults",
    };
    let diagnosis = diagnose_window(&scenario.window, &rollup);
    sentences::check_figures(seed, &diagnosis);
    let system = &scenario.system;
    let is_right = match diagnosis.causes.first() {
        first if kind == FaultEffect::WithoutTelemetry.name() => {
            first.is_none_or(|cause| cause.loss == TrafficLoss::SpansMissing)
        }
        Some(cause) => faults.any(|fault| system.nodes[fault.node].name == *cause.service),
        None => kind == HEALTHY,
    };
    let describe = || {
        let faults = scenario.faults.iter().map(|of| {
            let course = if of.is_gradual { " gradual" } else { "" };
            let link = if of.is_on_link { "link to " } else { "" };
            let minutes = of.seconds.start / 60.0..of.seconds.end / 60.0;
            let name = &system.nodes[of.node].name;
            format!("{link}{name} {:.0?} {:.2?} {minutes:.1?}{course}", of.effect, of.target)
        });
        format!(
            "seed {seed}: {:.0}/s, noise {}, {:?}, {:?}, {impact:.2?}\n    {}",
            system.requests_per_second,
            system.host_noise,
            scenario.window,
            Vec::from_iter(faults),
            diagnosis.verdict(),
        )
    };
    Some((kind, (!is_right).then(describe)))
}

/// For each kind of scenario: how many there were, and the misses.
#[derive(Default)]
struct ScenarioScore(BTreeMap<&'static str, (usize, Vec<String>)>);

impl ScenarioScore {
    fn measure(seeds: Range<u64>, threads: usize) -> ScenarioScore {
        let next = AtomicU64::new(seeds.start);
        let work = || {
            let own = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            Vec::from_iter(own.take_while(|seed| *seed < seeds.end).filter_map(judge))
        };
        let mut score = ScenarioScore::default();
        std::thread::scope(|scope| {
            let workers = Vec::from_iter((0..threads).map(|_| scope.spawn(work)));
            for (kind, miss) in workers.into_iter().flat_map(|worker| worker.join().unwrap()) {
                let (cases, misses) = score.0.entry(kind).or_default();
                *cases += 1;
                misses.extend(miss);
            }
        });
        score
    }

    /// The cases with faults, and how many of them were missed.
    fn faults(&self) -> (usize, usize) {
        let harmless = [HEALTHY, FaultEffect::WithoutTelemetry.name()];
        let kinds = self.0.iter().filter(|(kind, _)| !harmless.contains(kind));
        kinds.fold((0, 0), |sum, (_, (cases, misses))| (sum.0 + cases, sum.1 + misses.len()))
    }

    fn report(&self) -> String {
        let mut text = String::new();
        self.0
            .values()
            .flat_map(|(_, misses)| misses)
            .for_each(|miss| writeln!(text, "{miss}").unwrap());
        let kinds = self.0.iter().map(|(kind, (cases, misses))| (*kind, (*cases, misses.len())));
        for (kind, (cases, misses)) in kinds.chain([("all faults", self.faults())]) {
            let percent = 100.0 * (cases - misses) as f64 / cases as f64;
            writeln!(text, "{kind:<18} {:>4} of {cases:>4} right {percent:>6.1} %", cases - misses)
                .unwrap();
        }
        text
    }
}

#[test]
fn most_faults_are_found_and_healthy_systems_have_no_cause() {
    let score = ScenarioScore::measure(0..30, 1);
    let (cases, misses) = score.faults();
    assert!(cases >= 12 && misses * 10 <= cases, "{}", score.report());
    assert!(score.0[HEALTHY].1.is_empty(), "{}", score.report());
}

#[test]
fn the_calls_that_return_after_an_outage_are_no_cause() {
    for seed in [134, 450] {
        assert_eq!(judge(seed), Some(("failing at once", None)));
    }
}

/// An hour in which each request makes nine queries of 1 to 4 ms. In the last five minutes,
/// `is_stalled` says by their numbers which query of which request takes 1.5 s.
fn count_queries(is_stalled: impl Fn(u64, u64) -> bool) -> Rollup {
    const MS: u64 = 1_000_000;
    const REQUESTS_PER_MINUTE: u64 = 9 * 60;
    let mut builder =
        RollupBuilder::new(select(&[Requests, OwnTimes, Gaps, Calls], ServiceSet::All));
    let database = UninstrumentedPeer {
        connection: ConnectionType::Database,
        name: builder.intern_text("db"),
    };
    let (mut rng, query) = (WorkloadRng::new(1, 0), builder.operation("SELECT"));
    let root = RollupSpan {
        service: builder.service("api", ""),
        name: builder.operation("GET /"),
        kind: u8::try_from(kind::SERVER).unwrap(),
        status: 0,
        start: 0,
        nanos: 0,
        bytes: 0,
        parent: RollupParent::Root,
        peer: None,
        dimensions: None,
        traits: SpanTraits::default(),
    };
    for request in 0..60 * REQUESTS_PER_MINUTE {
        let start = u64::from(START) * MINUTE_NANOS + request * MINUTE_NANOS / REQUESTS_PER_MINUTE;
        let mut spans = vec![RollupSpan { start, nanos: 2 * MS, ..root }];
        // The queries of a request are slow or quick together.
        let usual = rng.between(MS, 3 * MS);
        for number in 0..9 {
            let is_slow = request >= 55 * REQUESTS_PER_MINUTE && is_stalled(request, number);
            let nanos = if is_slow { 1_500 * MS } else { usual + rng.below(MS) };
            let (kind, parent) = (u8::try_from(kind::CLIENT).unwrap(), RollupParent::Span(0));
            let start = start + spans[0].nanos;
            spans.push(RollupSpan {
                name: query,
                kind,
                start,
                nanos,
                parent,
                peer: Some(database),
                ..root
            });
            spans[0].nanos += nanos;
        }
        builder.add_trace(&spans);
    }
    builder.take()
}

#[test]
fn fifty_stalls_are_a_finding_unless_they_are_in_a_few_requests() {
    let spread = count_queries(|request, query| request % 50 == 0 && query == 4);
    let together = count_queries(|request, _| request % 900 == 0);
    for window in [0..60, 45..60, 55..60] {
        let verdict = diagnose_window(&window, &spread).verdict();
        assert_eq!(verdict, "db answers api more slowly (0.2 % of the calls take 1.5 s)");
        assert_eq!(diagnose_window(&window, &together).causes, []);
    }
}

#[test]
#[ignore = "a benchmark: make score-diagnose"]
#[allow(clippy::disallowed_methods, clippy::print_stdout, reason = "it is run by hand")]
fn score() {
    let number = |name: &str| std::env::var(name).unwrap().parse::<u64>().unwrap();
    let seeds = number("FIRST_SEED")..number("FIRST_SEED") + number("SEEDS");
    let threads = std::thread::available_parallelism().unwrap().get();
    println!("{}", ScenarioScore::measure(seeds, threads).report());
}
