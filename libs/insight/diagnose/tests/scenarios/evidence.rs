//! The evidence for a cause must show its fault.

use std::ops::Range;

use clew_diagnose::{
    Cause, CauseKind, EvidenceSample, add_evidence, candidate_query, observe, suspect_query,
};
use clew_engine::{SearchPlan, search_traces};
use clew_model::Trace;
use clew_rollup::{MINUTE_NANOS, Minute, RollupOptions};
use clew_workload::scenario::{FaultEffect, FaultTarget, Scenario, ScenarioEncoder};

use super::{START, StepPlan, count_traffic, diagnose_window};

/// About so many traces of each period are encoded.
const TRACES: f64 = 2_000.0;
const SAMPLE_TRACES: usize = 200;

struct LabelledTrace {
    trace: Trace,
    /// Whether a fault has touched it.
    is_hit: bool,
}

/// Evenly spaced traces from each of two periods.
fn collect_traces(scenario: &Scenario, periods: [&Range<Minute>; 2]) -> [Vec<LabelledTrace>; 2] {
    let mut encoder = ScenarioEncoder::new(scenario, u64::from(START) * MINUTE_NANOS);
    let (mut all, mut credits) = ([Vec::new(), Vec::new()], [0.0; 2]);
    scenario.run(|spans| {
        let minute = START + Minute::try_from(spans[0].start / MINUTE_NANOS).unwrap();
        let Some(at) = periods.iter().position(|period| period.contains(&minute)) else { return };
        credits[at] +=
            TRACES / (scenario.system.requests_per_second * 60.0 * periods[at].len() as f64);
        if credits[at] >= 1.0 {
            credits[at] -= 1.0;
            let is_hit = spans.iter().any(|span| span.is_hit);
            all[at].push(LabelledTrace { trace: encoder.encode(spans), is_hit });
        }
    });
    all
}

fn search<'a>(query: &str, traces: &'a [LabelledTrace]) -> Vec<&'a LabelledTrace> {
    let plan = SearchPlan::for_single_traces(&clew_traceql::parse(query).unwrap()).unwrap();
    let matches = |of: &&LabelledTrace| {
        !search_traces(std::slice::from_ref(&of.trace), &plan).unwrap().traces.is_empty()
    };
    traces.iter().filter(matches).collect()
}

/// Samples as a querier does.
fn explain(cause: &mut Cause, [now, before]: &[Vec<LabelledTrace>; 2]) {
    let sample_of =
        |query: &str, traces: &[LabelledTrace], offset: usize| {
            let found = search(query, traces);
            let step = found.len().div_ceil(SAMPLE_TRACES).max(2);
            let chosen = found.into_iter().skip(offset).step_by(step);
            Vec::from_iter(chosen.flat_map(|of| {
                observe(cause, &of.trace, &(0..u64::MAX), &RollupOptions::default())
            }))
        };
    let query = candidate_query(cause);
    let mut sample = EvidenceSample {
        now: sample_of(&query, now, 0),
        baseline: sample_of(&query, before, 0),
        ..EvidenceSample::default()
    };
    if let Some(query) = suspect_query(cause, &sample).filter(|_| sample.needs_suspects(cause).0) {
        sample.suspects = sample_of(&query, now, 1);
    }
    add_evidence(cause, &sample);
}

#[test]
fn the_query_of_a_cause_finds_its_fault_and_no_symptom_explains_it() {
    let mut checked = 0;
    for scenario in (0..30).map(Scenario::generate) {
        let [fault] = &scenario.faults[..] else { continue };
        let (rollup, _) = count_traffic(&scenario);
        let Some(mut cause) = diagnose_window(&scenario.window, &rollup, StepPlan::ByMinute)
            .causes
            .into_iter()
            .next()
        else {
            continue;
        };
        if *cause.service != scenario.system.nodes[fault.node].name
            || cause.kind == CauseKind::Traffic
        {
            continue;
        }
        let traces = collect_traces(&scenario, [&cause.minutes, &cause.normal_minutes]);
        explain(&mut cause, &traces);
        let context = format!("seed {}: {:#?}", scenario.seed, cause.found);
        let hit_share = |traces: &[&LabelledTrace]| {
            traces.iter().filter(|of| of.is_hit).count() as f64 / traces.len() as f64
        };
        let (of_found, of_all) = (
            hit_share(&search(&cause.found.query, &traces[0])),
            hit_share(&Vec::from_iter(&traces[0])),
        );
        assert!(of_found > 0.0 && of_found >= of_all.min(0.9), "{of_found} of {of_all}, {context}");
        let is_symptom = |name: &str| {
            ["level", "exception", "output_tokens", "result.items"]
                .iter()
                .any(|of| name.contains(of))
        };
        assert!(!cause.found.only.iter().any(|of| is_symptom(&of.attribute)), "{context}");
        checked += 1;
    }
    assert!(checked >= 8, "{checked}");
}

#[test]
fn a_cohort_is_named_although_only_the_root_marks_it() {
    let is_suitable = |of: &Scenario| {
        let is_inner = |node: usize| node + 1 < of.system.nodes.len();
        (2.0..6.0).contains(&of.system.requests_per_second)
            && matches!(&of.faults[..], [fault] if is_inner(fault.node))
    };
    let effects = [FaultEffect::SlowerByMs(1_500.0), FaultEffect::FailsAtOnce].into_iter().cycle();
    let mut checked = 0;
    for (mut scenario, effect) in
        (0..).map(Scenario::generate).filter(is_suitable).zip(effects).take(8)
    {
        let fault = &mut scenario.faults[0];
        (fault.effect, fault.target) = (effect, FaultTarget::Customer(0.1));
        (fault.is_on_link, fault.is_gradual) = (false, false);
        let (rollup, impact) = count_traffic(&scenario);
        if impact.requests_hit < 40 {
            continue;
        }
        let mut cause =
            diagnose_window(&scenario.window, &rollup, StepPlan::ByMinute).causes.remove(0);
        let traces = collect_traces(&scenario, [&cause.minutes, &cause.normal_minutes]);
        explain(&mut cause, &traces);
        let conditions = format!("{:?}", cause.found.only);
        assert!(conditions.contains("c-0"), "seed {}: {:#?}", scenario.seed, cause.found);
        assert!(!conditions.contains("result.items"), "seed {}: {conditions}", scenario.seed);
        checked += 1;
    }
    assert!(checked >= 3, "{checked}");
}
