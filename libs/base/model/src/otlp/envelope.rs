//! `ResourceSpans` and `ScopeSpans` have the same shape: a resource or scope (field 1), repeated
//! children (field 2) and a schema URL (field 3). So do `ResourceLogs` and `ScopeLogs`.

use bytes::Bytes;

use super::schema::INSTRUMENTATION_LIBRARY_SPANS;
use crate::wire::{self, ProtobufReader, WireError};

/// The field of a request that has its `ResourceSpans` or `ResourceLogs`.
pub const RESOURCES: u32 = 1;
/// The field of the resource or scope.
pub const MESSAGE: u32 = 1;
/// The scopes of a resource, and the spans or log records of a scope.
pub const CHILDREN: u32 = 2;
pub const SCHEMA_URL: u32 = 3;

/// The fields of a `ResourceSpans` or `ScopeSpans` other than its children.
#[derive(Debug, Clone, Default)]
pub(crate) struct Envelope {
    /// The encoded `Resource` or `InstrumentationScope`; empty when none was sent.
    pub(crate) message: Bytes,
    /// The schema URL as it was sent, not checked for UTF-8.
    pub(crate) schema_url: Bytes,
    /// Whether it has the deprecated field `instrumentation_library_spans`.
    pub(crate) has_old_children: bool,
}

impl Envelope {
    /// Reads the envelope of `raw`, which is a part of `body`. Fields may come in any order, so
    /// this is a separate pass before the children are visited.
    ///
    /// Repeated occurrences of the resource or scope are concatenated, as protobuf requires.
    pub(crate) fn read(body: &Bytes, raw: &[u8]) -> Result<Envelope, WireError> {
        let mut first: &[u8] = &[];
        let mut joined = Vec::new();
        let mut schema_url: &[u8] = &[];
        let mut has_old_children = false;
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            match field.number {
                MESSAGE if first.is_empty() => first = field.bytes()?,
                MESSAGE => {
                    if joined.is_empty() {
                        joined.extend_from_slice(first);
                    }
                    joined.extend_from_slice(field.bytes()?);
                }
                SCHEMA_URL => schema_url = field.bytes()?,
                INSTRUMENTATION_LIBRARY_SPANS => has_old_children = true,
                _ => {}
            }
        }
        let message =
            if joined.is_empty() { shared_slice(body, first) } else { Bytes::from(joined) };
        Ok(Envelope { message, schema_url: shared_slice(body, schema_url), has_old_children })
    }
}

/// `part` as a slice that shares the memory of `body`.
pub(crate) fn shared_slice(body: &Bytes, part: &[u8]) -> Bytes {
    // An empty slice may point anywhere, but `slice_ref` requires it to be inside the body.
    if part.is_empty() { Bytes::new() } else { body.slice_ref(part) }
}

/// Content length of an envelope without its children.
pub fn envelope_len(message: &[u8], schema_url: &[u8]) -> usize {
    let field = |number, bytes: &[u8]| match bytes.len() {
        0 => 0,
        length => wire::bytes_field_len(number, length),
    };
    field(MESSAGE, message) + field(SCHEMA_URL, schema_url)
}

/// Appends the resource or scope, unless it is empty.
pub fn put_message(out: &mut Vec<u8>, message: &[u8]) {
    wire::put_unless_empty(out, MESSAGE, message);
}

/// Appends the schema URL, if there is one.
pub fn put_schema_url(out: &mut Vec<u8>, schema_url: &[u8]) {
    wire::put_unless_empty(out, SCHEMA_URL, schema_url);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_in_pieces_is_joined_and_fields_come_in_any_order() {
        let mut raw = Vec::new();
        wire::put_bytes_field(&mut raw, SCHEMA_URL, b"url");
        wire::put_bytes_field(&mut raw, MESSAGE, b"ab");
        wire::put_bytes_field(&mut raw, CHILDREN, b"child");
        wire::put_bytes_field(&mut raw, MESSAGE, b"cd");
        wire::put_bytes_field(&mut raw, MESSAGE, b"ef");
        let body = Bytes::from(raw);
        let envelope = Envelope::read(&body, &body).unwrap();
        assert_eq!(&envelope.message[..], b"abcdef");
        assert_eq!(&envelope.schema_url[..], b"url");
    }

    #[test]
    fn nothing_sent_is_empty() {
        let envelope = Envelope::read(&Bytes::new(), &[]).unwrap();
        assert!(envelope.message.is_empty() && envelope.schema_url.is_empty());
        assert_eq!(envelope_len(b"", b""), 0);
    }
}
