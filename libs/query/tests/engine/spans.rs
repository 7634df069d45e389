//! Small random traces as plain values, and encoded as OTLP.

use bytes::Bytes;
use clew_model::wire::{put_bytes_field, put_fixed64_field, put_varint_field};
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

fn word() -> impl Strategy<Value = String> {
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

fn any_value(value: &AttributeValue) -> Vec<u8> {
    let mut raw = Vec::new();
    match value {
        AttributeValue::Text(text) => put_bytes_field(&mut raw, 1, text.as_bytes()),
        AttributeValue::Truth(truth) => put_varint_field(&mut raw, 2, u64::from(*truth)),
        AttributeValue::Int(number) => put_varint_field(&mut raw, 3, number.cast_unsigned()),
        AttributeValue::Texts(texts) => {
            let mut array = Vec::new();
            for text in texts {
                put_bytes_field(&mut array, 1, &any_value(&AttributeValue::Text(text.clone())));
            }
            put_bytes_field(&mut raw, 5, &array);
        }
    }
    raw
}

fn put_attribute(out: &mut Vec<u8>, field: u32, key: &str, value: &AttributeValue) {
    let mut pair = Vec::new();
    put_bytes_field(&mut pair, 1, key.as_bytes());
    put_bytes_field(&mut pair, 2, &any_value(value));
    put_bytes_field(out, field, &pair);
}

/// One span of a trace as a separate `TracesData`.
pub fn encode(trace: &TraceModel, span: &SpanModel) -> Bytes {
    let mut raw = Vec::new();
    put_bytes_field(&mut raw, 1, &[trace.id; 16]);
    put_bytes_field(&mut raw, 2, &[span.id; 8]);
    if span.weight > 0 {
        let state = format!("other=x,ot=rv:0;th:{}", if span.weight == 2 { "8" } else { "c" });
        put_bytes_field(&mut raw, 3, state.as_bytes());
    }
    if span.parent != 0 {
        put_bytes_field(&mut raw, 4, &[span.parent; 8]);
    }
    put_bytes_field(&mut raw, 5, span.name.as_bytes());
    put_varint_field(&mut raw, 6, u64::from(span.kind));
    put_fixed64_field(&mut raw, 7, span.start);
    put_fixed64_field(&mut raw, 8, span.start + span.duration);
    for (key, value) in [("a", &span.a), ("b", &span.b)] {
        if let Some(value) = value {
            put_attribute(&mut raw, 9, key, value);
        }
    }
    for event in &span.events {
        let mut message = Vec::new();
        put_bytes_field(&mut message, 2, event.name.as_bytes());
        if let Some(e) = &event.e {
            put_attribute(&mut message, 3, "e", &AttributeValue::Text(e.clone()));
        }
        put_bytes_field(&mut raw, 11, &message);
    }
    let mut status = Vec::new();
    put_varint_field(&mut status, 3, u64::from(span.status));
    put_bytes_field(&mut raw, 15, &status);

    let mut resource = Vec::new();
    if let Some(service) = &span.resource.service {
        put_attribute(&mut resource, 1, "service.name", &AttributeValue::Text(service.clone()));
    }
    if let Some(a) = &span.resource.a {
        put_attribute(&mut resource, 1, "a", a);
    }
    let mut scope_spans = Vec::new();
    put_bytes_field(&mut scope_spans, 2, &raw);
    let mut resource_spans = Vec::new();
    put_bytes_field(&mut resource_spans, 1, &resource);
    put_bytes_field(&mut resource_spans, 2, &scope_spans);
    let mut traces_data = Vec::new();
    put_bytes_field(&mut traces_data, 1, &resource_spans);
    Bytes::from(traces_data)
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
