//! Spans for tests, as OTLP bytes.

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::writer::{EncodeValue, SpanWriter, encode_request, encode_resource};

/// A second in nanoseconds.
pub(crate) const SECOND: u64 = 1_000_000_000;

/// An attribute value.
#[derive(Debug, Clone)]
pub(crate) enum Value {
    Text(&'static str),
    Int(i64),
    Double(f64),
    Bytes(&'static [u8]),
    /// An array of strings.
    Array(&'static [&'static str]),
}

/// Attributes by name.
pub(crate) type Attributes = Vec<(&'static str, Value)>;

/// A span to be written.
#[derive(Debug, Clone)]
pub(crate) struct TestSpan {
    pub(crate) trace: u64,
    pub(crate) id: u64,
    /// 0 for a root.
    pub(crate) parent: u64,
    pub(crate) name: String,
    pub(crate) service: &'static str,
    /// As in OTLP: 2 server, 3 client.
    pub(crate) kind: u64,
    /// As in OTLP: 2 error.
    pub(crate) status: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) attributes: Attributes,
    /// Resource attributes besides the service name.
    pub(crate) resource: Attributes,
    /// The attributes of each event. Events are 1.5 ms apart, and the first is 1.5 ms after the
    /// start.
    pub(crate) events: Vec<Attributes>,
}

/// The id of trace number `trace`.
pub(crate) fn trace_id(trace: u64) -> TraceId {
    let mut id = [0; 16];
    id[8..].copy_from_slice(&trace.to_be_bytes());
    TraceId(id)
}

/// A root span of trace `trace` that starts at second `at` and lasts one second.
pub(crate) fn root(trace: u64, at: u64) -> TestSpan {
    TestSpan {
        trace,
        id: trace * 1_000 + 1,
        parent: 0,
        name: format!("GET /{trace}"),
        service: "shop",
        kind: 2,
        status: 0,
        start: at * SECOND,
        end: (at + 1) * SECOND,
        attributes: vec![("http.status_code", Value::Int(200))],
        resource: Vec::new(),
        events: Vec::new(),
    }
}

/// A child of `parent` with the same start and end.
pub(crate) fn child(parent: &TestSpan, number: u64) -> TestSpan {
    TestSpan {
        id: parent.trace * 1_000 + number,
        parent: parent.id,
        name: format!("child {number}"),
        service: "db",
        kind: 3,
        attributes: vec![("db.system", Value::Text("postgres"))],
        ..parent.clone()
    }
}

/// The spans as an encoded TracesData, a resource for each.
pub(crate) fn encode(spans: &[TestSpan]) -> Bytes {
    let request = |span: &TestSpan| {
        let mut resource = encode_resource([("service.name", span.service)]);
        resource.extend(encode_resource(&span.resource));
        encode_request(&resource, [span_bytes(span)])
    };
    spans.iter().flat_map(request).collect()
}

fn span_bytes(span: &TestSpan) -> Vec<u8> {
    let mut out = SpanWriter::new(trace_id(span.trace).0, span.id.to_be_bytes());
    out.parent(span.parent.to_be_bytes())
        .name(span.name.as_bytes())
        .kind(span.kind.try_into().unwrap())
        .times(span.start, span.end)
        .attributes(&span.attributes);
    for (at, attributes) in (1..).zip(&span.events) {
        out.event(span.start + at * 1_500_000, "", attributes);
    }
    if span.status != 0 {
        out.status(span.status.try_into().unwrap(), "");
    }
    out.finish()
}

impl EncodeValue for Value {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match self {
            Value::Text(text) => text.encode_value(out),
            Value::Int(number) => AnyValueView::Int(*number).encode_value(out),
            Value::Double(number) => AnyValueView::Double(*number).encode_value(out),
            Value::Bytes(bytes) => AnyValueView::Bytes(bytes).encode_value(out),
            Value::Array(texts) => texts.encode_value(out),
        }
    }
}
