//! Explains as JSON how a search ran.

use clew_coordinator::{QueryExplanation, StepCost};
use serde_json::{Value, json};

/// The plan, and the cost of each step.
pub(crate) fn explanation_json(query: &str, explanation: &QueryExplanation) -> Value {
    // The query as it was parsed, not as it was written.
    let query = clew_traceql::parse(query).map_or_else(|_| query.to_owned(), |q| q.to_string());
    let steps: Vec<Value> = explanation.steps.iter().map(step_json).collect();
    json!({ "query": query, "plan": explanation.plan, "steps": steps })
}

fn step_json(cost: &StepCost) -> Value {
    let inspected = &cost.inspected;
    json!({
        "step": cost.step,
        "places": cost.sources,
        "candidates": inspected.candidates,
        "kept": cost.kept,
        "inspectedTraces": inspected.traces,
        "inspectedSpans": inspected.spans,
        "inspectedBytes": inspected.bytes,
        "reads": inspected.reads,
        "readBytes": inspected.read_bytes,
        "micros": cost.nanos / 1_000,
    })
}
