//! The watcher on days of [random systems with many faults](Scenario::generate_hours).

use clew_model::otlp::view::kind;
use clew_rollup::MINUTE_NANOS;
use clew_workload::scenario::{
    FaultEffect as Effect, FaultTarget, NodeKind, Scenario, ScenarioFault, SkeletonSpan,
    count_traffic,
};

use super::*;

/// An incident is that of a fault if their onsets are at most so many minutes apart.
const ONSET_MINUTES_MAX: f64 = 3.0;

fn watch(
    scenario: &Scenario,
    change: impl Fn(&[SkeletonSpan]) -> Option<Vec<SkeletonSpan>>,
) -> WatchedSystem {
    let (all, _) = count_traffic(scenario, START, change);
    let minutes = START..START + scenario.window.end;
    let mut watched = WatchedSystem::new(0, &[]);
    let by_minute = minutes.map(|minute| (minute, all.subset(&(minute..minute + 1), |_| true)));
    watched.system.record(by_minute.collect());
    watched.run_until(scenario.window.end);
    watched
}

/// Whether somebody would expect an incident, if it were the only fault: it hits ten requests a minute,
/// and doubles the p50 or the p99 of an endpoint or fails a twentieth of its requests.
fn deserves_incident(scenario: &Scenario, fault: &ScenarioFault) -> bool {
    let faults = vec![ScenarioFault { seconds: 0.0..300.0, ..fault.clone() }];
    let impact = Scenario { faults, window: 0..5, ..scenario.clone() }.run(|_| {});
    fault.effect != Effect::WithoutTelemetry
        && impact.requests_hit >= 50
        && (impact.latency_growth >= 2.0 || impact.failed_share >= 0.05)
}

/// What went right and wrong in some days.
#[derive(Debug, Default)]
struct DayScore {
    faults: usize,
    missed: Vec<String>,
    repeated: Vec<String>,
    /// Incidents without a fault, or for missing telemetry.
    unfounded: Vec<String>,
    /// Incidents that were still open half an hour after their fault.
    lingering: Vec<String>,
}

impl DayScore {
    fn add(&mut self, seed: u64, hours: u32) {
        let scenario = Scenario::generate_hours(seed, hours);
        let minutes = |fault: &ScenarioFault| fault.seconds.start / 60.0..fault.seconds.end / 60.0;
        let name = |fault: &ScenarioFault| &scenario.system.nodes[fault.node].name;
        let describe = |fault: &ScenarioFault| {
            let (effect, target, link) = (fault.effect, fault.target, fault.is_on_link);
            let (name, minutes) = (name(fault), minutes(fault));
            format!("seed {seed}: {name} {effect:.0?} {target:.2?} link {link} {minutes:.1?}")
        };
        let mut counts = vec![0; scenario.faults.len()];
        let watched = watch(&scenario, |_| None);
        for (incident, summary) in watched.incidents().iter().zip(watched.summary()) {
            let onset = f64::from(incident.onset - START);
            let is_named =
                |of: &ScenarioFault| incident.faults.iter().any(|at| at.service == *name(of));
            let faults = scenario.faults.iter().enumerate().filter(|(_, of)| {
                (minutes(of).start - 2.0..minutes(of).end).contains(&onset)
                    && of.effect != Effect::WithoutTelemetry
                    && (is_named(of) || onset <= minutes(of).start + ONSET_MINUTES_MAX)
            });
            let line = format!("seed {seed}: {summary}: {}", incident.timeline[0].verdict);
            let Some((at, fault)) = faults.max_by_key(|(_, of)| is_named(of)) else {
                self.unfounded.push(line);
                continue;
            };
            counts[at] += 1;
            let ended = incident.timeline.last().filter(|event| event.kind == Ended);
            let ended = ended.map_or(f64::INFINITY, |of| (of.at / 60 - u64::from(START)) as f64);
            if ended > minutes(fault).end + 30.0 {
                self.lingering.push(format!("{line} ({})", describe(fault)));
            }
        }
        for (fault, count) in scenario.faults.iter().zip(counts) {
            let is_expected = deserves_incident(&scenario, fault);
            self.faults += usize::from(is_expected);
            match count {
                0 if is_expected => self.missed.push(describe(fault)),
                2.. => self.repeated.push(describe(fault)),
                _ => {}
            }
        }
        if parameter("VERBOSE", 0) > 0 {
            scenario.faults.iter().for_each(|fault| println!("{}", describe(fault)));
            for (incident, summary) in watched.incidents().iter().zip(watched.summary()) {
                let faults = incident.faults.iter().map(|of| {
                    (&of.service, of.symptom, of.minutes.start - START..of.minutes.end - START)
                });
                println!("{summary}: {} {:?}", incident.verdict, Vec::from_iter(faults));
            }
        }
    }

    fn mistakes(&self) -> usize {
        self.missed.len() + self.repeated.len() + self.unfounded.len() + self.lingering.len()
    }
}

#[test]
fn each_fault_of_a_day_has_one_incident_that_ends_with_it() {
    let mut score = DayScore::default();
    (0..3).for_each(|seed| score.add(seed, 12));
    assert!(score.faults >= 10 && score.mistakes() == 0, "{score:#?}");
}

#[test]
#[ignore = "a benchmark: make score-incidents"]
fn score() {
    let (mut score, first) = (DayScore::default(), parameter("FIRST_SEED", 0));
    for seed in first..first + parameter("SEEDS", 10) {
        score.add(seed.into(), parameter("HOURS", 24));
    }
    println!("{score:#?}");
    let DayScore { faults, missed, repeated, unfounded, lingering } = &score;
    for (what, found, percent_max) in [
        ("missed", missed, 5),
        ("repeated", repeated, 5),
        ("unfounded", unfounded, 5),
        ("lingering", lingering, 2),
    ] {
        let most = (faults * percent_max).div_ceil(100);
        assert!(found.len() <= most, "{} {what} among {faults} faults", found.len());
    }
}

/// The first systems that meet a condition, without faults.
fn healthy_systems(is_wanted: impl Fn(&Scenario) -> bool) -> impl Iterator<Item = Scenario> {
    let all = (0..).map(|seed| Scenario { window: 0..70, ..Scenario::generate_hours(seed, 0) });
    all.filter(is_wanted).take(3)
}

#[test]
fn a_service_without_telemetry_opens_nothing() {
    let mut cases = 0;
    for system in healthy_systems(|of| of.system.nodes.len() > 5) {
        let nodes = &system.system.nodes;
        // Only callers can tell that it still works. A mere consumer looks like one that has stopped.
        let mut is_called = vec![false; nodes.len()];
        Scenario { window: 0..1, ..system.clone() }.run(|trace| {
            trace.iter().for_each(|span| is_called[span.node] |= span.kind == kind::SERVER);
        });
        for node in (0..nodes.len() - 1).filter(|at| is_called[*at]).rev().take(3) {
            for target in [FaultTarget::Visits(1.0), FaultTarget::Visits(0.5)] {
                let faults = vec![ScenarioFault {
                    node,
                    is_on_link: false,
                    effect: Effect::WithoutTelemetry,
                    target,
                    seconds: 1_830.0..2_730.0,
                    is_gradual: false,
                }];
                let incidents = watch(&Scenario { faults, ..system.clone() }, |_| None).incidents();
                let verdicts = Vec::from_iter(
                    incidents.iter().map(|of| (&of.verdict, &of.faults, of.timeline[0].at / 60)),
                );
                assert!(
                    verdicts.is_empty(),
                    "seed {}, {node}, {target:?}: {verdicts:?}",
                    system.seed
                );
                cases += 1;
            }
        }
    }
    assert!(cases >= 12);
}

#[test]
fn the_traffic_that_returns_after_a_proxy_has_answered_404_is_no_fault() {
    let has_proxy = |of: &Scenario| of.system.nodes.iter().any(|node| node.kind == NodeKind::Proxy);
    for system in healthy_systems(has_proxy) {
        for start in [0, 1, 2, 3, 5, 8, 30] {
            let minutes = start..start + 4;
            let watched = watch(&system, |trace| {
                let root = SkeletonSpan { nanos: 300_000, is_error: false, ..trace[0] };
                minutes.contains(&(root.start / MINUTE_NANOS)).then(|| vec![root])
            });
            for incident in watched.incidents() {
                let is_outage = minutes.contains(&u64::from(incident.onset - START))
                    && incident.end.is_some_and(|end| u64::from(end - START) <= minutes.end + 1);
                let found = (watched.summary(), incident.faults, incident.timeline);
                assert!(is_outage, "seed {}, from {start}: {found:?}", system.seed);
            }
            assert!(start < 30 || watched.incidents().len() == 1, "{:?}", watched.summary());
        }
    }
}
