//! Explains how a query ran.

use clew_api::stats::{ExplainedQuery, ExplainedStep};
use clew_coordinator::{QueryExplanation, StepCost};

/// The plan, and the cost of each step.
pub(crate) fn explain_query(query: String, explanation: &QueryExplanation) -> ExplainedQuery {
    ExplainedQuery {
        query,
        plan: explanation.plan.clone(),
        steps: explanation.steps.iter().map(explain_step).collect(),
    }
}

fn explain_step(cost: &StepCost) -> ExplainedStep {
    let inspected = &cost.inspected;
    ExplainedStep {
        step: cost.step.to_owned(),
        places: cost.sources,
        candidates: inspected.candidates,
        kept: cost.kept,
        inspected_traces: inspected.traces,
        inspected_spans: inspected.spans,
        inspected_bytes: inspected.bytes,
        reads: inspected.reads,
        read_bytes: inspected.read_bytes,
        micros: cost.nanos / 1_000,
    }
}
