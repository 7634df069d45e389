//! The traces that the prober writes: a root span and two children, with random IDs.

use clew_model::UnixNanos;
use clew_runtime::Rng;
use serde_json::{Value, json};

/// The service name of the traces.
pub(super) const SERVICE: &str = "clew-probe";

/// The attribute whose value is unique for each trace.
pub(super) const ID_ATTRIBUTE: &str = "clew.probe.id";

/// How far in the past a trace is when it is written.
const AGE_NANOS: u64 = 1_000_000_000;

/// A trace, and how to find it.
pub(super) struct ProbeTrace {
    /// 32 hex digits.
    pub(super) trace_id: String,
    /// 16 hex digits each, the root first.
    pub(super) span_ids: [String; 3],
    /// The value of [`ID_ATTRIBUTE`].
    pub(super) id: String,
    /// Unix nanoseconds.
    pub(super) start: u64,
}

impl ProbeTrace {
    pub(super) fn new(rng: &Rng, now: UnixNanos) -> ProbeTrace {
        // An ID must not be zero.
        let part = || rng.next_u64().max(1);
        ProbeTrace {
            trace_id: format!("{:016x}{:016x}", part(), part()),
            span_ids: [(); 3].map(|()| format!("{:016x}", part())),
            id: format!("{:016x}", part()),
            start: now.as_seconds().saturating_mul(1_000_000_000).saturating_sub(AGE_NANOS),
        }
    }

    /// The export request as OTLP/JSON.
    pub(super) fn export(&self) -> Value {
        let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
        let spans = self.span_ids.iter().enumerate().map(|(n, span_id)| {
            let offset = n as u64 * 1_000_000;
            json!({
                "traceId": self.trace_id,
                "spanId": span_id,
                "parentSpanId": if n == 0 { "" } else { self.span_ids[0].as_str() },
                "name": if n == 0 { "probe" } else { "probe child" },
                "kind": if n == 0 { 2 } else { 1 },
                "startTimeUnixNano": (self.start + offset).to_string(),
                "endTimeUnixNano": (self.start + 10_000_000 + offset).to_string(),
                "attributes": [text(ID_ATTRIBUTE, &self.id)],
            })
        });
        json!({"resourceSpans": [{
            "resource": {"attributes": [text("service.name", SERVICE)]},
            "scopeSpans": [{"scope": {"name": "clew probe"}, "spans": spans.collect::<Vec<_>>()}],
        }]})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_one_root_with_two_children() {
        let now = UnixNanos::from_seconds(1_700_000_000);
        let probe_trace = ProbeTrace::new(&Rng::seeded(1), now);
        let export = probe_trace.export();
        let spans = export["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap();
        assert_eq!(spans.len(), 3);
        let roots = spans.iter().filter(|span| span["parentSpanId"] == "");
        assert_eq!(roots.count(), 1);
        assert_eq!(probe_trace.trace_id.len(), 32);
        let other = ProbeTrace::new(&Rng::seeded(2), now);
        assert_ne!(probe_trace.id, other.id);
    }
}
