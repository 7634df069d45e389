//! Writes OTLP protobuf, for the translators of other formats, for generators and for tests.
//!
//! Fields are written in the order of the calls, and those with a default value are left out. Texts
//! are taken as bytes, because a translator passes on invalid UTF-8 for ingest to repair.

use serde_json::Value;

use super::{AnyValueView, Rejections};
use crate::wire::{
    begin_message, end_message, put_bytes_field, put_fixed32_field, put_fixed64_field,
    put_unless_empty, put_varint_field,
};

/// The result of a translation from another format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtlpRequest {
    /// An encoded `ExportTraceServiceRequest`.
    pub bytes: Vec<u8>,
    /// The spans that were left out, such as for an invalid ID.
    pub rejected: Rejections,
}

/// Something that can be the value of an attribute.
pub trait EncodeValue {
    /// Appends the content of an `AnyValue`.
    fn encode_value(&self, out: &mut Vec<u8>);
}

/// A string that may not be valid UTF-8.
#[derive(Debug, Clone, Copy)]
pub struct RawString<'a>(pub &'a [u8]);

/// For an event or a link without attributes.
pub const NO_ATTRIBUTES: [(&str, &str); 0] = [];

/// Writes the fields of a `Span`.
#[derive(Debug)]
pub struct SpanWriter(Vec<u8>);

impl SpanWriter {
    pub fn new(trace_id: [u8; 16], span_id: [u8; 8]) -> SpanWriter {
        SpanWriter::after(Vec::new(), trace_id, span_id)
    }

    /// Like [`SpanWriter::new`], but appends to `buffer`, which [`SpanWriter::finish`] returns.
    pub fn after(mut buffer: Vec<u8>, trace_id: [u8; 16], span_id: [u8; 8]) -> SpanWriter {
        put_bytes_field(&mut buffer, 1, &trace_id);
        put_bytes_field(&mut buffer, 2, &span_id);
        SpanWriter(buffer)
    }

    pub fn trace_state(&mut self, state: impl AsRef<[u8]>) -> &mut Self {
        put_unless_empty(&mut self.0, 3, state.as_ref());
        self
    }

    /// Zero means that there is none.
    pub fn parent(&mut self, span_id: [u8; 8]) -> &mut Self {
        if span_id != [0; 8] {
            put_bytes_field(&mut self.0, 4, &span_id);
        }
        self
    }

    pub fn name(&mut self, name: impl AsRef<[u8]>) -> &mut Self {
        put_unless_empty(&mut self.0, 5, name.as_ref());
        self
    }

    pub fn kind(&mut self, kind: i32) -> &mut Self {
        put_unless_zero(&mut self.0, 6, kind.into());
        self
    }

    /// In nanoseconds since 1970. Zeros are written, too.
    pub fn times(&mut self, start: u64, end: u64) -> &mut Self {
        put_fixed64_field(&mut self.0, 7, start);
        put_fixed64_field(&mut self.0, 8, end);
        self
    }

    pub fn attribute(&mut self, key: impl AsRef<[u8]>, value: impl EncodeValue) -> &mut Self {
        self.attributes([(key, value)])
    }

    pub fn attributes(&mut self, attributes: impl IntoIterator<Item: KeyValuePair>) -> &mut Self {
        put_attributes(&mut self.0, 9, attributes);
        self
    }

    pub fn event(
        &mut self,
        time: u64,
        name: impl AsRef<[u8]>,
        attributes: impl IntoIterator<Item: KeyValuePair>,
    ) -> &mut Self {
        put_message(&mut self.0, 11, |out| {
            put_fixed64_field(out, 1, time);
            put_unless_empty(out, 2, name.as_ref());
            put_attributes(out, 3, attributes);
        });
        self
    }

    pub fn link(
        &mut self,
        trace_id: [u8; 16],
        span_id: [u8; 8],
        attributes: impl IntoIterator<Item: KeyValuePair>,
    ) -> &mut Self {
        put_message(&mut self.0, 13, |out| {
            put_bytes_field(out, 1, &trace_id);
            put_bytes_field(out, 2, &span_id);
            put_attributes(out, 4, attributes);
        });
        self
    }

    /// How many attributes, events and links the sender left out.
    pub fn dropped_counts(&mut self, counts: [u32; 3]) -> &mut Self {
        for (number, count) in [10, 12, 14].into_iter().zip(counts) {
            put_unless_zero(&mut self.0, number, count.into());
        }
        self
    }

    /// Writes a `Status` even if it is empty, as most SDKs do.
    pub fn status(&mut self, code: i32, message: impl AsRef<[u8]>) -> &mut Self {
        put_message(&mut self.0, 15, |out| {
            put_unless_empty(out, 2, message.as_ref());
            put_unless_zero(out, 3, code.into());
        });
        self
    }

    pub fn flags(&mut self, flags: u32) -> &mut Self {
        put_fixed32_field(&mut self.0, 16, flags);
        self
    }

    /// Takes what has been written.
    pub fn finish(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0)
    }
}

/// The spans of one `ScopeSpans`.
#[derive(Debug, Default)]
pub struct SpanList(Vec<u8>);

impl SpanList {
    /// Writes a span in place, and returns by how many bytes the list grew.
    pub fn push(
        &mut self,
        trace_id: [u8; 16],
        span_id: [u8; 8],
        write: impl FnOnce(&mut SpanWriter),
    ) -> usize {
        let before = self.0.len();
        put_message(&mut self.0, 2, |out| {
            let mut span = SpanWriter::after(std::mem::take(out), trace_id, span_id);
            write(&mut span);
            *out = span.finish();
        });
        self.0.len() - before
    }

    pub fn reserve(&mut self, bytes: usize) {
        self.0.reserve(bytes);
    }
}

/// An encoded `Resource`.
pub fn encode_resource(attributes: impl IntoIterator<Item: KeyValuePair>) -> Vec<u8> {
    let mut out = Vec::new();
    put_attributes(&mut out, 1, attributes);
    out
}

/// An encoded `InstrumentationScope`.
pub fn encode_scope(name: impl AsRef<[u8]>, version: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    put_unless_empty(&mut out, 1, name.as_ref());
    put_unless_empty(&mut out, 2, version.as_ref());
    out
}

/// Appends a `ResourceSpans` to a request. The resource and the scopes are already encoded.
pub fn put_resource_spans(
    request: &mut Vec<u8>,
    resource: &[u8],
    scopes: impl IntoIterator<Item = (Vec<u8>, SpanList)>,
    scope_schema_url: &str,
) {
    put_message(request, 1, |out| {
        put_unless_empty(out, 1, resource);
        for (scope, spans) in scopes {
            put_message(out, 2, |out| {
                put_unless_empty(out, 1, &scope);
                out.extend_from_slice(&spans.0);
                put_unless_empty(out, 3, scope_schema_url.as_bytes());
            });
        }
    });
}

/// A request with encoded spans of one resource. Requests can be concatenated.
pub fn encode_request(resource: &[u8], spans: impl IntoIterator<Item: AsRef<[u8]>>) -> Vec<u8> {
    let (mut request, mut list) = (Vec::new(), SpanList::default());
    spans.into_iter().for_each(|span| put_bytes_field(&mut list.0, 2, span.as_ref()));
    put_resource_spans(&mut request, resource, [(Vec::new(), list)], "");
    request
}

/// An attribute: a tuple of its name and value, or a reference to one.
pub trait KeyValuePair {
    fn parts(&self) -> (&[u8], &dyn EncodeValue);
}

impl<K: AsRef<[u8]>, V: EncodeValue> KeyValuePair for (K, V) {
    fn parts(&self) -> (&[u8], &dyn EncodeValue) {
        (self.0.as_ref(), &self.1)
    }
}

impl<T: KeyValuePair> KeyValuePair for &T {
    fn parts(&self) -> (&[u8], &dyn EncodeValue) {
        T::parts(self)
    }
}

impl EncodeValue for AnyValueView<'_> {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match *self {
            AnyValueView::Empty => {}
            AnyValueView::String(text) => text.encode_value(out),
            AnyValueView::Bool(truth) => put_varint_field(out, 2, truth.into()),
            AnyValueView::Int(number) => put_varint_field(out, 3, number.cast_unsigned()),
            AnyValueView::Double(number) => put_fixed64_field(out, 4, number.to_bits()),
            AnyValueView::Array(encoded) => put_bytes_field(out, 5, encoded),
            AnyValueView::KeyValueList(encoded) => put_bytes_field(out, 6, encoded),
            AnyValueView::Bytes(bytes) => put_bytes_field(out, 7, bytes),
        }
    }
}

impl EncodeValue for RawString<'_> {
    fn encode_value(&self, out: &mut Vec<u8>) {
        put_bytes_field(out, 1, self.0);
    }
}

impl EncodeValue for str {
    fn encode_value(&self, out: &mut Vec<u8>) {
        RawString(self.as_bytes()).encode_value(out);
    }
}

impl EncodeValue for String {
    fn encode_value(&self, out: &mut Vec<u8>) {
        self.as_str().encode_value(out);
    }
}

impl<T: EncodeValue> EncodeValue for [T] {
    fn encode_value(&self, out: &mut Vec<u8>) {
        put_message(out, 5, |out| {
            for element in self {
                put_message(out, 1, |out| element.encode_value(out));
            }
        });
    }
}

impl<T: EncodeValue + ?Sized> EncodeValue for &T {
    fn encode_value(&self, out: &mut Vec<u8>) {
        T::encode_value(self, out);
    }
}

impl EncodeValue for Value {
    fn encode_value(&self, out: &mut Vec<u8>) {
        match (self, self.as_i64(), self.as_f64()) {
            (Value::String(text), ..) => text.encode_value(out),
            (Value::Bool(truth), ..) => AnyValueView::Bool(*truth).encode_value(out),
            (_, Some(integer), _) => AnyValueView::Int(integer).encode_value(out),
            (_, _, Some(float)) => AnyValueView::Double(float).encode_value(out),
            (Value::Array(elements), ..) => elements.encode_value(out),
            (Value::Object(members), ..) => {
                put_message(out, 6, |out| put_attributes(out, 1, members));
            }
            _ => {}
        }
    }
}

/// Appends each attribute as a `KeyValue` in field `number`.
pub fn put_attributes(out: &mut Vec<u8>, number: u32, all: impl IntoIterator<Item: KeyValuePair>) {
    for attribute in all {
        let (key, value) = attribute.parts();
        put_message(out, number, |out| {
            put_bytes_field(out, 1, key);
            put_message(out, 2, |out| value.encode_value(out));
        });
    }
}

fn put_message(out: &mut Vec<u8>, number: u32, put_fields: impl FnOnce(&mut Vec<u8>)) {
    let start = begin_message(out, number);
    put_fields(out);
    end_message(out, start);
}

fn put_unless_zero(out: &mut Vec<u8>, number: u32, value: i64) {
    if value != 0 {
        put_varint_field(out, number, value.cast_unsigned());
    }
}
