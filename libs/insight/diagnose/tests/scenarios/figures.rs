//! The figure of a cause must be that of the spans which it names. It is computed again here, from the
//! spans of the scenario and without rollups.

use std::ops::Range;

use clew_diagnose::{Cause, CauseKind, CauseUnit};
use clew_model::otlp::view::kind;
use clew_rollup::{Minute, to_minute};
use clew_workload::scenario::{Scenario, SkeletonSpan};

use super::{START, StepPlan, count_traffic, diagnose_window, quiet_scenarios};

/// The time for which the span at `at` waited for none of its calls.
fn own_ms(trace: &[SkeletonSpan], at: usize) -> f64 {
    let period = |span: &SkeletonSpan| (span.start, span.start + span.nanos);
    let mut calls = Vec::from_iter(trace.iter().filter(|of| of.parent == Some(at)).map(period));
    calls.sort_unstable();
    let ((mut until, end), mut own) = (period(&trace[at]), 0);
    for (from, to) in calls.into_iter().chain([(end, end)]) {
        own += from.min(end).saturating_sub(until);
        until = until.max(to);
    }
    own as f64 / 1e6
}

/// What the span at `at` contributes to the figure of a cause, if it is one of those that it names.
fn value_of(cause: &Cause, scenario: &Scenario, trace: &[SkeletonSpan], at: usize) -> Option<f64> {
    let (span, nodes) = (&trace[at], &scenario.system.nodes);
    let name = |span: &SkeletonSpan| nodes[span.target.0].operation_names().nth(span.target.1);
    let children = || trace.iter().filter(move |of| of.parent == Some(at));
    let is_of_endpoint =
        cause.endpoint.as_ref().is_none_or(|of| name(&trace[0]) == Some(&of.operation));
    let is_named =
        nodes[span.target.0].name == *cause.service && name(span) == Some(&cause.operation);
    let (is_visit, is_of_caller) = (
        matches!(span.kind, kind::SERVER | kind::CONSUMER),
        nodes[span.node].name == *cause.caller,
    );
    match cause.kind {
        _ if !is_of_endpoint => None,
        CauseKind::OwnTime => (is_visit && is_named).then(|| own_ms(trace, at)),
        CauseKind::Call => (span.kind == kind::CLIENT && is_of_caller && is_named)
            .then(|| span.nanos.saturating_sub(children().map(|of| of.nanos).sum()) as f64 / 1e6),
        CauseKind::MoreCalls => (is_visit && is_of_caller).then(|| {
            children().filter(|of| nodes[of.target.0].name == *cause.service).count() as f64
        }),
        _ => None,
    }
}

fn mean_during(cause: &Cause, scenario: &Scenario, minutes: &Range<Minute>) -> f64 {
    let (mut sum, mut count) = (0.0, 0.0);
    scenario.run(|trace| {
        for at in
            (0..trace.len()).filter(|at| minutes.contains(&(START + to_minute(trace[*at].start))))
        {
            if let Some(value) = value_of(cause, scenario, trace, at) {
                (sum, count) = (sum + value, count + 1.0);
            }
        }
    });
    sum / count
}

#[test]
fn the_figure_of_a_delay_is_the_mean_of_all_spans_that_it_names() {
    let mut checked = 0;
    for scenario in quiet_scenarios().take(30) {
        let diagnosis =
            diagnose_window(&scenario.window, &count_traffic(&scenario).0, StepPlan::ByMinute);
        for cause in diagnosis.causes.iter().filter(|of| {
            matches!(of.unit, CauseUnit::Ms | CauseUnit::Calls)
                && of.kind != CauseKind::Queue
                && (of.kind == CauseKind::OwnTime || !of.caller.is_empty())
        }) {
            let mean = mean_during(cause, &scenario, &cause.minutes);
            // A call counts in the minute in which it starts, which may be after that of its visit.
            assert!(
                (cause.each.1 / mean - 1.0).abs() < 0.02,
                "seed {}: {mean}, {cause:#?}",
                scenario.seed
            );
            checked += 1;
        }
    }
    assert!(checked >= 8, "{checked}");
}
