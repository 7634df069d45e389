//! What a span says about the tokens and the cost of calls to a language model. Beside OpenTelemetry's
//! names, the tables have those of OpenInference, OpenLLMetry, Pydantic AI and LiteLLM.

use super::AttributeList;
use crate::otlp::{AnyValueView, SpanView};

pub const INPUT_TOKENS: &[&str] = &[
    "gen_ai.usage.input_tokens",
    "gen_ai.usage.prompt_tokens",
    "llm.token_count.prompt",
    "llm.usage.prompt_tokens",
];
pub const OUTPUT_TOKENS: &[&str] = &[
    "gen_ai.usage.output_tokens",
    "gen_ai.usage.completion_tokens",
    "llm.token_count.completion",
    "llm.usage.completion_tokens",
];
pub const TOTAL_TOKENS: &[&str] =
    &["gen_ai.usage.total_tokens", "llm.token_count.total", "llm.usage.total_tokens"];
pub const COST: &[&str] = &[
    "gen_ai.usage.cost",
    "gen_ai.usage.total_cost",
    "gen_ai.cost.total_cost",
    "litellm.cost.total",
    "llm.cost.total",
    "operation.cost",
];
const MODEL: &[&str] = &["gen_ai.response.model", "gen_ai.request.model", "llm.model_name"];
const RESPONSE_ID: &[&str] = &["gen_ai.response.id"];
const OPERATION: &[&str] = &["gen_ai.operation.name", "openinference.span.kind"];
const AGENT_OPERATIONS: [&str; 4] = ["invoke_agent", "invoke_workflow", "AGENT", "CHAIN"];

/// A span without any of these has no [`UsageReport`].
pub fn usage_attributes() -> impl Iterator<Item = &'static str> {
    [INPUT_TOKENS, OUTPUT_TOKENS, TOTAL_TOKENS, COST].into_iter().flatten().copied()
}

/// All attributes that this module reads.
pub fn attributes() -> impl Iterator<Item = &'static str> {
    usage_attributes().chain([MODEL, RESPONSE_ID, OPERATION].into_iter().flatten().copied())
}

/// The usage that one span reports. Other spans may report the same.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct UsageReport<'a> {
    pub input_tokens: i64,
    pub output_tokens: i64,
    pub tokens: i64,
    pub cost: Option<f64>,
    pub model: Option<&'a str>,
    pub response_id: Option<&'a str>,
    /// Whether the span is the work of an agent, which may take any number of calls.
    pub is_of_agent: bool,
}

/// The report of a span, and whether the span runs a tool. A failed attempt that used nothing has none.
pub fn read_usage<'a>(span: &SpanView<'a>) -> (Option<UsageReport<'a>>, bool) {
    let attributes = AttributeList::new(span.attributes());
    let number = |names: &[&str]| {
        let values = names.iter().filter_map(|name| match attributes.get(name)? {
            AnyValueView::Int(number) => Some(number as f64),
            AnyValueView::Double(number) => Some(number),
            AnyValueView::String(text) => text.trim().parse().ok(),
            _ => None,
        });
        let valid = values.filter(|value| value.is_finite() && *value >= 0.0);
        valid.reduce(|first, next| if first > 0.0 { first } else { next })
    };
    #[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
    let [input_tokens, output_tokens, total] = [INPUT_TOKENS, OUTPUT_TOKENS, TOTAL_TOKENS]
        .map(|names| number(names).unwrap_or(0.0) as i64);
    let operation = attributes.first_string(OPERATION);
    let sum = input_tokens.saturating_add(output_tokens);
    let report = UsageReport {
        input_tokens,
        output_tokens,
        tokens: if sum > 0 { sum } else { total },
        cost: number(COST),
        model: attributes.first_string(MODEL),
        response_id: attributes.first_string(RESPONSE_ID),
        is_of_agent: operation.is_some_and(|name| AGENT_OPERATIONS.contains(&name)),
    };
    // Other programs have costs, too.
    let has_cost = report.cost > Some(0.0) && report.model.or(operation).is_some();
    let is_tool = matches!(operation, Some("execute_tool" | "TOOL"));
    ((report.tokens > 0 || has_cost).then_some(report), is_tool)
}
