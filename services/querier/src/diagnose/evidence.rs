//! What spans add to a cause, as JSON.

use clew_diagnose::{AttributeOwner, Cause, CauseKind, DistinguishingAttribute, SpanLocation};
use clew_model::TraceId;
use serde_json::{Map, Value, json};

use super::encode::rounded;

/// Adds the fields of the evidence to the object of a cause.
pub(super) fn add_evidence(shown: &mut Map<String, Value>, cause: &Cause) {
    let found = &cause.found;
    let mut add = |name: &str, value: Value| shown.insert(name.to_owned(), value);
    if cause.kind == CauseKind::Error || found.retried {
        add("exception", json!(found.exception));
        add("status", json!(found.status));
        add("message", json!(found.message));
        add("retried", json!(found.retried));
    }
    if let Some(timeout) = found.timeout_ms {
        add("timeout_ms", json!(rounded(timeout, 2)));
    }
    if let Some(span) = &found.slow_span {
        add("slow_span", json!(&**span));
    }
    add("only", found.only.iter().map(attribute).collect());
    add("combination", json!(found.combination));
    add("query", json!(found.query));
    let examples = [("bad", found.bad_example), ("normal", found.normal_example)].into_iter();
    add("examples", examples.filter_map(|(name, span)| Some((name, location(span?)))).collect());
    let ids = |ids: &[TraceId]| ids.iter().map(|id| id.to_short_hex()).collect();
    add("slow_traces", ids(&found.slow_traces));
    add("normal_traces", ids(&found.normal_traces));
}

fn location(span: SpanLocation) -> Value {
    json!({ "trace_id": span.trace_id.to_short_hex(), "span_id": span.span_id.to_string() })
}

fn attribute(only: &DistinguishingAttribute) -> Value {
    let on = match only.on {
        AttributeOwner::Span => "span",
        AttributeOwner::Request => "request",
        AttributeOwner::Trace => "trace",
    };
    let mut shown = json!({
        "attribute": only.attribute,
        "value": only.value,
        "lift": rounded(only.lift, 2),
        "on": on,
        "service": &*only.service,
    });
    if let Some((before, now)) = only.frequency {
        shown["from_share"] = json!(rounded(before, 4));
        shown["to_share"] = json!(rounded(now, 4));
    }
    shown
}
