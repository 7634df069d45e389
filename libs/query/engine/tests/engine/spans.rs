//! Small random traces as plain values, and encoded as OTLP.

use bytes::Bytes;
use clew_block::SpanTable;
use clew_model::otlp::AnyValueView;
use clew_model::otlp::writer::{EncodeValue, SpanWriter, encode_request, encode_resource};
use proptest::prelude::*;

/// Attribute values.
#[derive(Debug, Clone, PartialEq)]
pub enum AttributeValue {
    Text(String),
    Int(i64),
    Truth(bool),
    Texts(Vec<String>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Resource {
    pub service: Option<String>,
    pub a: Option<AttributeValue>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    pub name: String,
    pub e: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SpanModel {
    pub id: u8,
    /// 0 for a root.
    pub parent: u8,
    pub kind: u8,
    pub status: u8,
    pub start: u64,
    pub duration: u64,
    pub name: String,
    pub a: Option<AttributeValue>,
    pub b: Option<AttributeValue>,
    pub resource: Resource,
    pub events: Vec<Event>,
    /// The sample weight in its trace state, or 0 if there is none.
    pub weight: u64,
}

impl SpanModel {
    /// Empty if it has none.
    pub fn service(&self) -> String {
        self.resource.service.clone().unwrap_or_default()
    }

    /// The sample weight, from `attribute` if that names one.
    pub fn weight(&self, attribute: &str) -> u64 {
        match &self.b {
            Some(AttributeValue::Int(weight)) if attribute == "b" => {
                u64::try_from(*weight).unwrap().max(1)
            }
            _ => self.weight.max(1),
        }
    }
}

#[derive(Debug, Clone)]
pub struct TraceModel {
    pub id: u8,
    /// With distinct IDs, sorted by (start, ID).
    pub spans: Vec<SpanModel>,
}

impl TraceModel {
    pub fn start(&self) -> u64 {
        self.spans.iter().map(|span| span.start).min().unwrap()
    }

    pub fn end(&self) -> u64 {
        self.spans.iter().map(|span| span.start + span.duration).max().unwrap()
    }

    /// The sample weight of the trace.
    pub fn weight(&self, attribute: &str) -> u64 {
        self.spans.iter().map(|span| span.weight(attribute)).min().unwrap()
    }

    pub fn root(&self) -> Option<&SpanModel> {
        self.spans.iter().find(|span| span.parent == 0)
    }
}

pub fn word() -> impl Strategy<Value = String> {
    prop::sample::select(vec!["x", "y", "xy", ""]).prop_map(str::to_owned)
}

fn value() -> impl Strategy<Value = AttributeValue> {
    prop_oneof![
        4 => word().prop_map(AttributeValue::Text),
        3 => (0i64..4).prop_map(AttributeValue::Int),
        1 => any::<bool>().prop_map(AttributeValue::Truth),
        1 => prop::collection::vec(word(), 1..3).prop_map(AttributeValue::Texts),
    ]
}

fn resource() -> impl Strategy<Value = Resource> {
    (prop::option::weighted(0.9, word()), prop::option::weighted(0.3, value()))
        .prop_map(|(service, a)| Resource { service, a })
}

fn span(id: u8) -> impl Strategy<Value = SpanModel> {
    let event = (word(), prop::option::of(word())).prop_map(|(name, e)| Event { name, e });
    (
        (0u8..6, 0u8..6, 0u8..3),
        // A start of 0 means that none was sent. The model has its own tests for that.
        (1u64..100, 0u64..30),
        word(),
        (prop::option::of(value()), prop::option::of(value())),
        resource(),
        prop::collection::vec(event, 0..3),
        prop::sample::select(vec![0, 2, 4]),
    )
        .prop_map(move |(ids, (start, duration), name, (a, b), resource, events, weight)| {
            let (parent, kind, status) = ids;
            // A span cannot be its own parent. Clients with this bug have their own tests.
            let parent = if parent == id { 0 } else { parent };
            SpanModel {
                id,
                parent,
                kind,
                status,
                start,
                duration,
                name,
                a,
                b,
                resource,
                events,
                weight,
            }
        })
}

pub fn traces() -> impl Strategy<Value = Vec<TraceModel>> {
    let spans = (1u8..7).prop_flat_map(|count| (1..=count).map(span).collect::<Vec<_>>());
    (prop::collection::vec(spans, 0..7), 0..3).prop_map(|(mut traces, weighted)| {
        // Most senders do not sample.
        if weighted > 0 {
            traces.iter_mut().flatten().for_each(|span| span.weight = 0);
        }
        (1u8..)
            .zip(traces)
            .map(|(id, mut spans)| {
                spans.sort_by_key(|span| (span.start, span.id));
                TraceModel { id, spans }
            })
            .collect()
    })
}

/// A table of all spans of the traces.
pub fn span_table<'a>(traces: impl IntoIterator<Item = &'a TraceModel>) -> SpanTable {
    let mut table = SpanTable::new(3);
    for trace in traces {
        for span in &trace.spans {
            table.push(&encode(trace.id, span)).unwrap();
        }
    }
    table
}

/// One span of a trace as a separate `TracesData`.
pub fn encode(trace: u8, span: &SpanModel) -> Bytes {
    let mut out = SpanWriter::new([trace; 16], [span.id; 8]);
    if span.weight > 0 {
        out.trace_state(format!("other=x,ot=rv:0;th:{}", if span.weight == 2 { "8" } else { "c" }));
    }
    out.parent([span.parent; 8])
        .name(span.name.as_bytes())
        .kind(span.kind.into())
        .times(span.start, span.start + span.duration)
        .attributes(span.a.iter().map(|a| ("a", a)))
        .attributes(span.b.iter().map(|b| ("b", b)));
    for event in &span.events {
        out.event(0, event.name.as_bytes(), event.e.iter().map(|e| ("e", e)));
    }
    out.status(span.status.into(), "");
    let mut resource =
        encode_resource(span.resource.service.iter().map(|name| ("service.name", name)));
    resource.extend(encode_resource(span.resource.a.iter().map(|a| ("a", a))));
    encode_request(&resource, [out.finish()]).into()
}

/// A span that no query may see.
pub fn later_span() -> SpanModel {
    SpanModel {
        id: 77,
        parent: 0,
        kind: 1,
        status: 2,
        // A start of 0 would mean that none was sent.
        start: 1,
        duration: 1000,
        name: "later".to_owned(),
        a: Some(AttributeValue::Text("later".to_owned())),
        b: None,
        resource: Resource { service: Some("later".to_owned()), a: None },
        events: Vec::new(),
        weight: 0,
    }
}

impl EncodeValue for AttributeValue {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match self {
            AttributeValue::Text(text) => text.encode_value(out),
            AttributeValue::Truth(truth) => AnyValueView::Bool(*truth).encode_value(out),
            AttributeValue::Int(number) => AnyValueView::Int(*number).encode_value(out),
            AttributeValue::Texts(texts) => texts.encode_value(out),
        }
    }
}
