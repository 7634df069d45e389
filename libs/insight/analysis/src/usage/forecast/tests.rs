//! Proposals, with their queries evaluated on spans.

use std::sync::Arc;

use clew_model::TraceId;
use clew_model::otlp::view::{AnyValueView, kind};
use clew_model::otlp::writer::{SpanWriter, encode_resource};
use clew_model::trace::{ResourceRecord, SpanRecord};

use super::*;

/// Fifty traces of one span, which is a root if `parent` is zero.
fn requests(parent: u8, name: &str, change: impl Fn(&mut SpanWriter)) -> Vec<Trace> {
    let bytes = encode_resource([("service.name", "shop")]).into();
    let resource = Arc::new(ResourceRecord { bytes, ..ResourceRecord::default() });
    let trace = |id: u8| {
        let mut span = SpanWriter::new([id; 16], [1; 8]);
        let start = 1_700_000_000_000_000_000;
        span.parent([parent; 8]).name(name).kind(kind::SERVER).times(start, start + 1_000);
        change(&mut span);
        let (resource, bytes) = (Arc::clone(&resource), span.finish().into());
        let spans = vec![SpanRecord { resource, scope: Arc::default(), bytes }];
        Trace { id: TraceId([id; 16]), spans }
    };
    (1..=50).map(trace).collect()
}

fn with_sample<T>(traces: &[Trace], run: impl FnOnce(&mut TraceSample<'_>) -> T) -> T {
    let matcher = |query: &Query, at: &[usize]| match_spans(traces, query, at, &|| false);
    let described = describe_traces(traces, RollupOptions::DEFAULT);
    let mut sample = TraceSample::new(&described, 0.0, &matcher);
    run(&mut sample)
}

#[test]
fn a_proposal_spares_new_endpoints_and_failures_with_and_without_roots() {
    const ORDER: &str = "POST /orders/8123";
    for parent in [0, 9] {
        let texts = with_sample(&requests(parent, ORDER, |_| {}), |sample| {
            let age = Duration::from_secs(7_200);
            sample.propose(0.3, age, &TenantSamplingRules::default()).unwrap()
        });
        let rules = SamplingRuleSet::parse(&texts).unwrap().declared_for(None);
        let kept = |traces: Vec<Trace>| {
            with_sample(&traces, |sample| sample.forecast(&rules).stages[0].kept.traces)
        };
        for (end, is_id) in [
            ("7", true),
            ("4bf92f35-77b3-4da6-a3ce-929d0e0e4736", true),
            ("refund", false),
            ("v2", false),
            ("7/refund", false),
            ("7:cancel", false),
        ] {
            let count = kept(requests(parent, &format!("POST /orders/{end}"), |_| {}));
            assert_eq!(count < 50, is_id, "{end}: {texts:?}");
        }
        let with_number = requests(parent, ORDER, |span| {
            span.attribute("http.response.status_code", AnyValueView::Int(500));
        });
        let with_text = requests(parent, ORDER, |span| {
            span.attribute("http.status_code", "503");
        });
        let with_record = requests(parent, ORDER, |span| {
            span.event(1, "log", [("log.severity_number", AnyValueView::Int(17))]);
        });
        assert_eq!([with_number, with_text, with_record].map(kept), [50; 3], "{texts:?}");
    }
}
