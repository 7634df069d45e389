//! Scores diagnoses on [random systems with random faults](clew_workload::scenario).
//!
//! `make score-diagnose` runs more seeds, and prints the score by kind of fault and each miss.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod evidence;
mod figures;
mod habits;
mod sentences;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use clew_diagnose::{
    COARSE_STEPS_MAX, CauseKind, Diagnosis, DiagnosisInput, DiagnosisQuery, SegmentRollup,
    TimeSegment, TrafficLoss, diagnose, find_suspects,
};
use clew_model::otlp::view::kind;
use clew_rollup::SeriesFamily::{self, Calls, Gaps, OwnTimes, Requests};
use clew_rollup::{
    ConnectionType, FamilySet, MINUTE_NANOS, Minute, Rollup, RollupBuilder, RollupParent,
    RollupSelection, RollupSpan, ServiceSet, SpanTraits, UninstrumentedPeer,
};
use clew_workload::WorkloadRng;
use clew_workload::scenario::{
    BackgroundWork, FaultEffect, FaultImpact, ProgramHabits, Scenario, TraceSampler, UntidyScenario,
};

/// The minute at which every scenario begins.
const START: Minute = 30_000_000;

/// A large system that has run for less is diagnosed by the minute, because it has few cells.
const COARSE_BASELINE_MINUTES: u32 = 30;

const HEALTHY: &str = "healthy";
const IDLE_ENDPOINT: &str = "idle endpoint";

fn count_traffic(scenario: &Scenario) -> (Rollup, FaultImpact) {
    clew_workload::scenario::count_traffic(scenario, START, |_| None)
}

fn select(families: &[SeriesFamily], services: ServiceSet) -> RollupSelection {
    let families = FamilySet::from_slice(families);
    RollupSelection {
        families,
        histograms: families,
        services,
        weights: true,
        ..RollupSelection::ALL
    }
}

/// How the totals are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StepPlan {
    ByMinute,
    /// Like those of a large system, when somebody asks about the last hour.
    Coarse,
}

fn read_segments(
    all: &Rollup,
    segments: &[TimeSegment],
    selection: &RollupSelection,
) -> Vec<SegmentRollup> {
    let read = |segment: &TimeSegment| {
        let TimeSegment { minutes, step } = segment.clone();
        let rollup = all.select(&RollupSelection { minutes, step, ..selection.clone() });
        SegmentRollup { segment: segment.clone(), rollup }
    };
    segments.iter().map(read).collect()
}

/// The rounds of a diagnosis that read rollups.
fn diagnose_window(window: &Range<Minute>, all: &Rollup, plan: StepPlan) -> Diagnosis {
    let (end, is_coarse) = (START + window.end, plan == StepPlan::Coarse);
    let query = DiagnosisQuery::new(if is_coarse { end - 60 } else { START + window.start }..end);
    let mut segments = match plan {
        StepPlan::ByMinute => vec![TimeSegment { minutes: START..end, step: 1 }],
        StepPlan::Coarse => TimeSegment::coarse(&query.window, None, end, COARSE_STEPS_MAX[0]),
    };
    let totals = select(&[Requests, OwnTimes, Gaps, Calls], ServiceSet::All);
    let totals =
        RollupSelection { names: false, histograms: totals.families.without(Calls), ..totals };
    let read_totals = |segments: &[TimeSegment]| {
        let mut parts = read_segments(all, segments, &totals);
        parts.iter_mut().filter(|_| is_coarse).for_each(|part| part.rollup.coarsen());
        parts
    };
    let mut input = DiagnosisInput {
        totals: read_totals(&segments),
        is_coarse,
        now: Some(end),
        ..Default::default()
    };
    let suspects = find_suspects(&input, &query);
    for change in &suspects.vague {
        let own = RollupSelection {
            services: ServiceSet::Named(change.services.clone()),
            ..totals.clone()
        };
        let totals = read_segments(all, &[change.segment(Minute::MAX)], &own);
        for border in
            change.locate(&DiagnosisInput { totals, now: Some(end), ..Default::default() }, &query)
        {
            if let Some(at) = segments.iter().position(|of| of.divides_step_at(border)) {
                let TimeSegment { minutes, step } = segments[at].clone();
                let halves = [minutes.start..border, border..minutes.end];
                segments.splice(at..=at, halves.map(|minutes| TimeSegment { minutes, step }));
                input.totals = read_totals(&segments);
            }
        }
    }
    let read = |selection: RollupSelection| read_segments(all, &segments, &selection);
    input.details = [
        read(select(&[Requests], ServiceSet::All)),
        read(select(&[OwnTimes, Gaps], suspects.services.clone())),
        read(select(&[Calls], ServiceSet::Named(suspects.clients))),
    ]
    .concat();
    diagnose(&input, &query, &suspects.services)
}

/// The kind of a scenario, and a description if its diagnosis is wrong. `None` if users would not
/// have noticed its faults.
fn judge(case: &UntidyScenario, plan: StepPlan) -> Option<(&'static str, Option<String>)> {
    let UntidyScenario { scenario, background, sampler, idle_endpoint, habits } = case;
    let (seed, (rollup, impact)) = (scenario.seed, case.count(START));
    let mut faults = scenario.faults.iter().filter(|of| of.effect != FaultEffect::WithoutTelemetry);
    let kind = match &scenario.faults[..] {
        [] if idle_endpoint.is_none() => HEALTHY,
        // Lost telemetry may be reported, as what it is.
        [fault] if fault.effect == FaultEffect::WithoutTelemetry => fault.effect.name(),
        _ if !impact.is_noticeable() => return None,
        [] => IDLE_ENDPOINT,
        [fault] => fault.effect.name(),
        _ => "two faults",
    };
    let diagnosis = diagnose_window(&scenario.window, &rollup, plan);
    sentences::check_figures(seed, &diagnosis);
    let system = &scenario.system;
    let is_right = match diagnosis.causes.first() {
        first if kind == FaultEffect::WithoutTelemetry.name() => {
            first.is_none_or(|cause| cause.loss == TrafficLoss::SpansMissing)
        }
        Some(cause) if kind == IDLE_ENDPOINT => {
            cause.kind == CauseKind::Traffic && system.nodes.last().unwrap().name == *cause.service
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
            "seed {seed}: {:.0}/s, noise {}, {:?}, {:?}, {idle_endpoint:.0?}, {impact:.2?}, {background:?}, {sampler:?}, {habits:.0?}\n    {}",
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
    fn measure(seeds: &[u64], threads: usize, plan: StepPlan) -> ScenarioScore {
        ScenarioScore::measure_cases(UntidyScenario::generate, seeds, threads, plan)
    }

    fn measure_cases(
        generate: fn(u64) -> UntidyScenario,
        seeds: &[u64],
        threads: usize,
        plan: StepPlan,
    ) -> ScenarioScore {
        let next = AtomicUsize::new(0);
        let work = || {
            let own = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            Vec::from_iter(
                own.map_while(|at| seeds.get(at)).filter_map(|seed| judge(&generate(*seed), plan)),
            )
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

    /// The floors that the guide promises.
    fn meets_floors(&self) -> bool {
        let (cases, misses) = self.faults();
        let percent_max = |kind: &str| if kind == HEALTHY { 1 } else { 25 };
        let is_good = |(kind, (cases, misses)): (&&str, &(usize, Vec<String>))| {
            100 * misses.len() <= percent_max(kind) * cases
        };
        10 * misses <= cases && self.0.iter().all(is_good)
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
    let score = ScenarioScore::measure(&Vec::from_iter(0..30), 1, StepPlan::ByMinute);
    let (cases, misses) = score.faults();
    assert!(cases >= 12 && misses * 10 <= cases, "{}", score.report());
    assert!(score.0[HEALTHY].1.is_empty(), "{}", score.report());
}

fn with_long_baseline(seeds: Range<u64>) -> Vec<u64> {
    seeds.filter(|seed| Scenario::generate(*seed).window.start >= COARSE_BASELINE_MINUTES).collect()
}

#[test]
fn the_long_steps_of_a_large_system_find_them_too() {
    let score = ScenarioScore::measure(&with_long_baseline(0..40), 1, StepPlan::Coarse);
    let (cases, misses) = score.faults();
    assert!(cases >= 8 && misses * 8 <= cases, "{}", score.report());
    assert!(score.0[HEALTHY].1.is_empty(), "{}", score.report());
}

fn quiet_scenarios() -> impl Iterator<Item = Scenario> {
    (0..).map(Scenario::generate).filter(|of| of.system.requests_per_second < 3.0)
}

fn tidy(scenario: Scenario) -> UntidyScenario {
    UntidyScenario {
        scenario,
        background: Vec::new(),
        sampler: None,
        idle_endpoint: None,
        habits: ProgramHabits::default(),
    }
}

#[test]
fn background_work_does_not_change_the_first_cause() {
    let mut causes = 0;
    for scenario in quiet_scenarios().take(12) {
        let first_cause = |background: &[BackgroundWork]| {
            let case = UntidyScenario { background: background.to_vec(), ..tidy(scenario.clone()) };
            let diagnosis =
                diagnose_window(&scenario.window, &case.count(START).0, StepPlan::ByMinute);
            diagnosis.causes.into_iter().next().map(|cause| (cause.kind, cause.service))
        };
        let expected = first_cause(&[]);
        assert_eq!(first_cause(&BackgroundWork::ALL), expected, "seed {}", scenario.seed);
        causes += usize::from(expected.is_some());
    }
    assert!(causes >= 5, "{causes}");
}

#[test]
fn a_new_sampling_rate_is_no_cause() {
    for case in [22, 312].map(UntidyScenario::generate) {
        assert!(matches!(case.sampler, Some(TraceSampler::HeadFromWindow(_))));
        assert_eq!(judge(&case, StepPlan::ByMinute), Some((HEALTHY, None)));
    }
}

#[test]
fn the_calls_that_return_after_an_outage_are_no_cause() {
    for seed in [134, 450] {
        assert_eq!(
            judge(&tidy(Scenario::generate(seed)), StepPlan::ByMinute),
            Some(("failing at once", None))
        );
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
        let verdict = diagnose_window(&window, &spread, StepPlan::ByMinute).verdict();
        assert_eq!(verdict, "db answers api more slowly (0.2 % of the calls take 1.5 s)");
        assert_eq!(diagnose_window(&window, &together, StepPlan::ByMinute).causes, []);
    }
}

#[test]
#[ignore = "a benchmark: make score-diagnose"]
#[allow(clippy::disallowed_methods, clippy::print_stdout, reason = "it is run by hand")]
fn score() {
    let number = |name: &str| std::env::var(name).unwrap().parse::<u64>().unwrap();
    let seeds = number("FIRST_SEED")..number("FIRST_SEED") + number("SEEDS");
    let threads = std::thread::available_parallelism().unwrap().get();
    if std::env::var_os("COARSE").is_none() {
        let (generate, all) = (UntidyScenario::generate_with_habits, Vec::from_iter(seeds.clone()));
        let score = ScenarioScore::measure_cases(generate, &all, threads, StepPlan::ByMinute);
        println!("{}", score.report());
        // Fewer seeds have too few cases of each kind.
        return assert!(seeds.count() < 1_000 || score.meets_floors());
    }
    let seeds = with_long_baseline(seeds);
    for plan in [StepPlan::ByMinute, StepPlan::Coarse] {
        println!("{plan:?}\n{}", ScenarioScore::measure(&seeds, threads, plan).report());
    }
}
