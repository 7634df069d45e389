//! The habits of real programs must not change what is counted, or who is blamed.

use clew_rollup::{CallSide, Rollup, RollupSeries};
use clew_workload::scenario::{
    ClientLayers, FaultEffect, FaultTarget, NodeKind, ProgramHabits, Scenario, UntidyScenario,
};

use super::{HEALTHY, START, ScenarioScore, StepPlan, judge, quiet_scenarios, tidy};

/// The number of calls, and of those that failed.
fn count_calls(rollup: &Rollup) -> (u64, u64) {
    let cells = rollup.minutes().flat_map(|(_, cells)| cells);
    let calls =
        cells.filter(|(of, _)| matches!(of, RollupSeries::Call { side: CallSide::Client, .. }));
    calls.fold((0, 0), |sum, (_, stats)| (sum.0 + stats.count, sum.1 + stats.errors))
}

#[test]
fn a_call_counts_once_however_many_spans_describe_it() {
    for scenario in quiet_scenarios().take(4) {
        let count = |layers| {
            let habits = ProgramHabits { layers, ..ProgramHabits::default() };
            count_calls(&UntidyScenario { habits, ..tidy(scenario.clone()) }.count(START).0)
        };
        let expected = count(None);
        for layers in [ClientLayers::Wrapper, ClientLayers::Transport] {
            assert_eq!(count(Some(layers)), expected, "seed {}, {layers:?}", scenario.seed);
        }
    }
}

#[test]
fn an_upstream_that_is_gone_is_the_cause_although_its_proxy_renames_spans() {
    let has_proxy = |of: &Scenario| of.system.nodes.last().unwrap().kind == NodeKind::Proxy;
    for mut scenario in quiet_scenarios().filter(|of| has_proxy(of) && of.faults.len() == 1).take(4)
    {
        let (upstream, fault) = (scenario.system.nodes.len() - 2, &mut scenario.faults[0]);
        (fault.node, fault.is_on_link, fault.is_gradual) = (upstream, false, false);
        (fault.effect, fault.target) = (FaultEffect::Absent, FaultTarget::Visits(1.0));
        let habits = ProgramHabits { has_renaming_proxy: true, ..ProgramHabits::default() };
        let case = UntidyScenario { habits, ..tidy(scenario) };
        assert_eq!(judge(&case, StepPlan::ByMinute), Some(("absent", None)));
    }
}

#[test]
fn pauses_between_retries_are_blamed_on_the_node_that_fails() {
    let with_pauses = |seed| {
        let mut scenario = Scenario::generate(seed);
        let fault = &mut scenario.faults[0];
        (fault.effect, fault.target) = (FaultEffect::FailsAtOnce, FaultTarget::Visits(0.3));
        (fault.is_on_link, fault.is_gradual) = (false, false);
        let habits = ProgramHabits { retry_pause_ms: 1_000.0, ..ProgramHabits::default() };
        UntidyScenario { habits, ..tidy(scenario) }
    };
    let faulty = quiet_scenarios().filter(|of| of.faults.len() == 1);
    let seeds = Vec::from_iter(faulty.take(10).map(|of| of.seed));
    let score = ScenarioScore::measure_cases(with_pauses, &seeds, 1, StepPlan::ByMinute);
    assert!(matches!(score.faults(), (6.., 0)), "{}", score.report());
}

#[test]
fn most_faults_are_found_in_programs_with_habits() {
    let seeds = Vec::from_iter(quiet_scenarios().take(30).map(|of| of.seed));
    let generate = UntidyScenario::generate_with_habits;
    let score = ScenarioScore::measure_cases(generate, &seeds, 1, StepPlan::ByMinute);
    let (cases, misses) = score.faults();
    assert!(cases >= 10 && misses * 10 <= cases, "{}", score.report());
    assert!(score.0[HEALTHY].1.is_empty(), "{}", score.report());
}
