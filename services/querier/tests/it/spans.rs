//! Spans for tests, as OTLP bytes.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{kind, status};
use clew_model::otlp::writer::{
    NO_ATTRIBUTES, SpanList, SpanWriter, encode_resource, encode_scope, put_resource_spans,
};
use serde_json::Value;

/// In nanoseconds.
pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const MILLI: u64 = 1_000_000;

type Attributes = Vec<(String, Value)>;

/// A span with its resource.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpanDraft {
    pub(crate) trace_id: [u8; 16],
    pub(crate) id: [u8; 8],
    pub(crate) parent: [u8; 8],
    pub(crate) service: String,
    pub(crate) name: String,
    pub(crate) kind: i32,
    pub(crate) status: i32,
    pub(crate) message: String,
    pub(crate) start: u64,
    pub(crate) nanos: u64,
    pub(crate) library: &'static str,
    pub(crate) trace_state: &'static str,
    pub(crate) link: Option<([u8; 16], [u8; 8])>,
    pub(crate) attributes: Attributes,
    /// Further attributes, whose values JSON may lack.
    pub(crate) otlp_attributes: Vec<(&'static str, AnyValueView<'static>)>,
    /// Besides the service name.
    pub(crate) resource: Attributes,
    pub(crate) exception: Option<[String; 3]>,
    /// The attributes of other events. They are 1.5 ms apart, and the first is 1.5 ms after the start.
    pub(crate) events: Vec<Vec<(&'static str, &'static str)>>,
}

impl SpanDraft {
    /// The number of a trace that began with [`root`].
    pub(crate) fn trace(&self) -> u64 {
        u128::from_be_bytes(self.trace_id).try_into().unwrap()
    }

    pub(crate) fn service(self, service: &str) -> Self {
        SpanDraft { service: service.to_owned(), ..self }
    }

    pub(crate) fn name(self, name: impl Into<String>) -> Self {
        SpanDraft { name: name.into(), ..self }
    }

    pub(crate) fn kind(self, kind: i32) -> Self {
        SpanDraft { kind, ..self }
    }

    pub(crate) fn client(self) -> Self {
        self.kind(kind::CLIENT)
    }

    pub(crate) fn ms(self, ms: u64) -> Self {
        self.nanos(ms * MILLI)
    }

    pub(crate) fn nanos(self, nanos: u64) -> Self {
        SpanDraft { nanos, ..self }
    }

    pub(crate) fn later(self, ms: i64) -> Self {
        SpanDraft { start: self.start.saturating_add_signed(ms * 1_000_000), ..self }
    }

    pub(crate) fn failed_if(self, has_failed: bool) -> Self {
        SpanDraft { status: if has_failed { status::ERROR } else { 0 }, ..self }
    }

    pub(crate) fn failed(self) -> Self {
        self.failed_if(true)
    }

    pub(crate) fn message(self, message: &str) -> Self {
        SpanDraft { message: message.to_owned(), ..self }
    }

    /// Moves it into the trace of `parent`, to start with that.
    pub(crate) fn below(self, parent: &SpanDraft) -> Self {
        SpanDraft { trace_id: parent.trace_id, parent: parent.id, start: parent.start, ..self }
    }

    pub(crate) fn throws(self, class: &str, message: &str, stack: &str) -> Self {
        SpanDraft { exception: Some([class, message, stack].map(str::to_owned)), ..self.failed() }
    }

    /// The sender has kept one in so many traces: 1, 4 or 16.
    pub(crate) fn weight(self, weight: u64) -> Self {
        let states = BTreeMap::from([(1, ""), (4, "ot=th:c"), (16, "ot=th:f")]);
        SpanDraft { trace_state: states[&weight], ..self }
    }

    pub(crate) fn with(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.attributes.push((key.to_owned(), value.into()));
        self
    }

    pub(crate) fn without_attributes(self) -> Self {
        SpanDraft { attributes: Vec::new(), ..self }
    }

    pub(crate) fn resource(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.resource.push((key.to_owned(), value.into()));
        self
    }

    fn write(&self, out: &mut SpanWriter) {
        out.trace_state(self.trace_state).parent(self.parent).name(&self.name).kind(self.kind);
        out.times(self.start, self.start + self.nanos).attributes(&self.attributes);
        out.attributes(&self.otlp_attributes);
        for (at, attributes) in (1..).zip(&self.events) {
            out.event(self.start + at * 1_500_000, "", attributes);
        }
        if let Some(values) = &self.exception {
            let keys = ["exception.type", "exception.message", "exception.stacktrace"];
            out.event(self.start, "exception", keys.into_iter().zip(values));
        }
        if let Some((trace_id, span_id)) = self.link {
            out.link(trace_id, span_id, NO_ATTRIBUTES);
        }
        if self.status != 0 {
            out.status(self.status, &self.message);
        }
    }
}

/// A request in which spans share their resources.
pub(crate) fn encode(spans: &[SpanDraft]) -> Vec<u8> {
    let mut lists: BTreeMap<_, SpanList> = BTreeMap::new();
    for span in spans {
        let mut resource = encode_resource([("service.name", &span.service)]);
        resource.extend(encode_resource(&span.resource));
        let list = lists.entry((resource, span.library)).or_default();
        list.push(span.trace_id, span.id, |out| span.write(out));
    }
    let mut request = Vec::new();
    for ((resource, library), list) in lists {
        put_resource_spans(&mut request, &resource, [(encode_scope(library, ""), list)], "");
    }
    request
}

/// A request in which each span has a resource of its own.
pub(crate) fn encode_apart(spans: &[SpanDraft]) -> Bytes {
    spans.chunks(1).flat_map(encode).collect()
}

pub(crate) fn trace_id(trace: u64) -> TraceId {
    TraceId(u128::from(trace).to_be_bytes())
}

/// The root of a trace has the number 1.
pub(crate) fn span_id(trace: u64, number: u64) -> [u8; 8] {
    (trace * 1_000 + number).to_be_bytes()
}

/// A root span of trace `trace` that starts at second `at` and lasts one second.
pub(crate) fn root(trace: u64, at: u64) -> SpanDraft {
    let (trace_id, id) = (trace_id(trace).0, span_id(trace, 1));
    let span = SpanDraft { trace_id, id, start: at * SECOND, ..SpanDraft::default() };
    let span = span.service("shop").name(format!("GET /{trace}")).kind(kind::SERVER);
    span.nanos(SECOND).with("http.status_code", 200)
}

/// A child of `parent` with the same start, end and status.
pub(crate) fn child(parent: &SpanDraft, number: u64) -> SpanDraft {
    let span = SpanDraft { id: span_id(parent.trace(), number), ..parent.clone() };
    let span = span.below(parent).service("db").name(format!("child {number}")).client();
    span.without_attributes().with("db.system", "postgres")
}
