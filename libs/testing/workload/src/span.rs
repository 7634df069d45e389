//! Generated spans and traces, before they are encoded.

use std::borrow::Cow;

use clew_model::{SpanId, TraceId};

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq)]
pub enum GeneratedValue<'w> {
    Text(Cow<'w, str>),
    /// A 64-bit integer.
    Int(i64),
    Double(f64),
    Bool(bool),
    /// An array of strings.
    Texts(&'static [&'static str]),
}

impl From<String> for GeneratedValue<'_> {
    fn from(text: String) -> Self {
        GeneratedValue::Text(Cow::Owned(text))
    }
}

impl<'w> From<&'w str> for GeneratedValue<'w> {
    fn from(text: &'w str) -> Self {
        GeneratedValue::Text(Cow::Borrowed(text))
    }
}

impl From<i64> for GeneratedValue<'_> {
    fn from(number: i64) -> Self {
        GeneratedValue::Int(number)
    }
}

impl From<bool> for GeneratedValue<'_> {
    fn from(flag: bool) -> Self {
        GeneratedValue::Bool(flag)
    }
}

/// A key and its value.
pub type GeneratedAttribute<'w> = (&'static str, GeneratedValue<'w>);

/// A span event.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedEvent<'w> {
    /// When, in nanoseconds since the epoch.
    pub time: u64,
    pub name: &'static str,
    pub attributes: Vec<GeneratedAttribute<'w>>,
}

/// A link to a span of the same or another trace.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedLink<'w> {
    pub trace_id: TraceId,
    pub span_id: SpanId,
    pub attributes: Vec<GeneratedAttribute<'w>>,
}

/// A span. Its strings borrow from the topology.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedSpan<'w> {
    pub span_id: SpanId,
    /// `None` for the root.
    pub parent: Option<SpanId>,
    pub name: Cow<'w, str>,
    /// Kind, as OTLP numbers it.
    pub kind: i32,
    /// Start, in nanoseconds since the epoch.
    pub start: u64,
    /// End, in nanoseconds since the epoch.
    pub end: u64,
    pub attributes: Vec<GeneratedAttribute<'w>>,
    pub events: Vec<GeneratedEvent<'w>>,
    pub links: Vec<GeneratedLink<'w>>,
    /// Status code, as OTLP numbers it.
    pub status: i32,
    /// Status message; empty when there is none.
    pub status_message: Cow<'w, str>,
    /// The index of its resource in the topology.
    pub resource: usize,
    /// The index of its instrumentation scope in the topology.
    pub scope: usize,
}

impl<'w> GeneratedSpan<'w> {
    /// The value of an attribute of the span itself.
    pub fn attribute(&self, key: &str) -> Option<&GeneratedValue<'w>> {
        find(&self.attributes, key)
    }
}

/// The value under `key`.
pub fn find<'a, 'w>(
    attributes: &'a [GeneratedAttribute<'w>],
    key: &str,
) -> Option<&'a GeneratedValue<'w>> {
    attributes.iter().find(|(name, _)| *name == key).map(|(_, value)| value)
}

/// A whole trace.
#[derive(Debug, Clone, PartialEq)]
pub struct GeneratedTrace<'w> {
    pub id: TraceId,
    /// Its spans, the root first and parents before their children.
    pub spans: Vec<GeneratedSpan<'w>>,
}

impl GeneratedTrace<'_> {
    /// The earliest start of a span, in nanoseconds since the epoch.
    pub fn start(&self) -> u64 {
        self.spans.iter().map(|span| span.start).min().unwrap_or(0)
    }

    /// The latest end of a span, in nanoseconds since the epoch.
    pub fn end(&self) -> u64 {
        self.spans.iter().map(|span| span.end).max().unwrap_or(0)
    }
}
