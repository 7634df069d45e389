//! Divides a `TracesData` into its spans, without reading the spans.

use std::borrow::Cow;

use clew_model::otlp::envelope::{CHILDREN, MESSAGE, RESOURCES, SCHEMA_URL};
use clew_model::otlp::view::messages;
use clew_model::wire::{ProtobufReader, WireError};

use crate::typed_batch::SpanEnvelope;

/// The resource and scope of a group of spans.
#[derive(Debug)]
pub(crate) struct ResourceScopeRef<'a> {
    pub(super) resource: Cow<'a, [u8]>,
    pub(super) resource_schema_url: &'a str,
    pub(super) scope: Cow<'a, [u8]>,
    pub(super) scope_schema_url: &'a str,
}

impl ResourceScopeRef<'_> {
    /// The resource and the scope.
    pub(crate) fn envelopes(&self) -> [SpanEnvelope<'_>; 2] {
        [(&self.resource, self.resource_schema_url), (&self.scope, self.scope_schema_url)].map(
            |(message, schema_url)| SpanEnvelope { message, schema_url: schema_url.as_bytes() },
        )
    }
}

/// Where a span is in its batch, and the index of its resource and scope.
#[derive(Debug)]
pub(crate) struct BatchedSpan {
    /// Its offset in OTLP, or its position in a typed batch.
    pub(super) at: usize,
    /// Its size as OTLP.
    pub(super) length: usize,
    pub(crate) frame: usize,
    /// See [`SpanBatch::set_received_sizes`](super::SpanBatch::set_received_sizes).
    pub(super) envelope_bytes: u32,
    pub(super) record_bytes: u32,
}

impl BatchedSpan {
    pub(super) const fn new(at: usize, length: usize, frame: usize) -> BatchedSpan {
        BatchedSpan { at, length, frame, envelope_bytes: 0, record_bytes: 0 }
    }

    /// Its bytes in the OTLP of its batch.
    pub(crate) fn bytes<'a>(&self, body: &'a [u8]) -> &'a [u8] {
        &body[self.at..][..self.length]
    }
}

/// Locates the resources and scopes, and the spans, in an encoded `TracesData`.
///
/// # Errors
/// [`WireError`] when a message that holds spans is damaged.
pub(crate) fn read_batch_layout(
    body: &[u8],
) -> Result<(Vec<ResourceScopeRef<'_>>, Vec<BatchedSpan>), WireError> {
    let (mut frames, mut spans) = (Vec::new(), Vec::new());
    for resource_spans in messages(body, RESOURCES) {
        let raw = resource_spans?;
        let (resource, resource_schema_url) = read_envelope(raw)?;
        for scope_spans in messages(raw, CHILDREN) {
            let raw = scope_spans?;
            let (scope, scope_schema_url) = read_envelope(raw)?;
            let frame = frames.len();
            let spans_before = spans.len();
            for span in messages(raw, CHILDREN) {
                let span = span?;
                spans.push(BatchedSpan::new(offset_in(body, span), span.len(), frame));
            }
            if spans.len() > spans_before {
                frames.push(ResourceScopeRef {
                    resource: resource.clone(),
                    resource_schema_url,
                    scope,
                    scope_schema_url,
                });
            }
        }
    }
    Ok((frames, spans))
}

/// Returns the resource or scope message and the schema URL. Repeated occurrences of the message
/// are concatenated, as protobuf requires.
fn read_envelope(raw: &[u8]) -> Result<(Cow<'_, [u8]>, &str), WireError> {
    let mut message = Cow::Borrowed(&[][..]);
    let mut schema_url = "";
    let mut reader = ProtobufReader::new(raw);
    while let Some(field) = reader.next_field()? {
        match field.number {
            MESSAGE if message.is_empty() => message = Cow::Borrowed(field.bytes()?),
            MESSAGE => message.to_mut().extend_from_slice(field.bytes()?),
            SCHEMA_URL => schema_url = field.text()?,
            _ => {}
        }
    }
    Ok((message, schema_url))
}

/// Where `part`, a slice of `body`, begins in it.
fn offset_in(body: &[u8], part: &[u8]) -> usize {
    part.as_ptr().addr().saturating_sub(body.as_ptr().addr())
}

#[cfg(test)]
mod tests {
    use clew_model::wire::put_bytes_field;

    use super::*;

    fn nested(parts: &[(u32, &[u8])]) -> Vec<u8> {
        let mut out = Vec::new();
        for (number, bytes) in parts {
            put_bytes_field(&mut out, *number, bytes);
        }
        out
    }

    #[test]
    fn spans_are_found_whatever_the_order_of_fields() {
        let scope = nested(&[(2, b"first"), (1, b"sc"), (3, b"su"), (2, b"second"), (1, b"ope")]);
        let resource = nested(&[(3, b"ru"), (2, &scope), (1, b"res")]);
        let body = nested(&[(1, &resource)]);
        let (frames, spans) = read_batch_layout(&body).unwrap();
        let spans: Vec<_> = spans.iter().map(|span| span.bytes(&body)).collect();
        assert_eq!(spans, [&b"first"[..], b"second"]);
        let frame = &frames[0];
        assert_eq!((&frame.resource[..], frame.resource_schema_url), (&b"res"[..], "ru"));
        assert_eq!((&frame.scope[..], frame.scope_schema_url), (&b"scope"[..], "su"));
    }

    #[test]
    fn scopes_without_spans_leave_no_frame() {
        let resource = nested(&[(2, &nested(&[(1, b"x")])), (2, &nested(&[(2, b"span")]))]);
        let body = nested(&[(1, &resource)]);
        let (frames, spans) = read_batch_layout(&body).unwrap();
        assert_eq!((frames.len(), spans[0].frame), (1, 0));
    }

    #[test]
    fn damage_is_an_error() {
        assert!(read_batch_layout(b"\x0a\x09x").is_err());
    }
}
