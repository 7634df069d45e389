//! Traces in protobuf as the Tempo API sends them.
//!
//! The spans are those that were stored. But clients written in Go distinguish between absent and
//! empty fields, and read some messages without checking. So what Tempo always writes is always
//! there (`resource`, `scope`, `status`, the value of an attribute), and what it never writes is
//! not (scalars that are zero, such as the empty parent ID that collectors give to a root). As in
//! the responses of Tempo, each `ResourceSpans` has one scope.

use std::borrow::Cow;
use std::io;

use super::envelope::{CHILDREN, put_schema_url};
use super::request::VALUE_DEPTH_MAX;
use super::schema::{FieldKind, KEY_VALUE, MessageDef, RESOURCE, SCOPE, SPAN};
use super::to_json::is_zero;
use super::view::{parse_short_key_value, parse_short_scalar};
use crate::trace::{ScopeGroup, Trace, group_spans};
use crate::wire::{
    ProtobufField, ProtobufReader, WireError, WireValue, put_bytes_field, put_len_header,
};

/// Writes the trace as a `tempopb.Trace`, grouped as [`Trace::encode`] does, except that each scope
/// repeats its resource.
///
/// # Errors
/// If stored bytes do not parse, or `sink` fails.
pub fn encode_for_clients(trace: &Trace, sink: &mut dyn io::Write) -> io::Result<()> {
    let (mut header, mut batch) = (Vec::new(), Vec::new());
    for group in group_spans(&trace.spans) {
        let resource = normalize_message(&group.resource.bytes, &RESOURCE, VALUE_DEPTH_MAX)?;
        for scope in &group.scopes {
            batch.clear();
            put_bytes_field(&mut batch, 1, &resource);
            put_bytes_field(&mut batch, CHILDREN, &scope_spans(scope)?);
            put_schema_url(&mut batch, group.resource.schema_url.as_bytes());
            header.clear();
            put_len_header(&mut header, 1, batch.len());
            sink.write_all(&header)?;
            sink.write_all(&batch)?;
        }
    }
    Ok(())
}

fn scope_spans(group: &ScopeGroup<'_>) -> Result<Vec<u8>, WireError> {
    let mut out = Vec::new();
    put_bytes_field(&mut out, 1, &normalize_message(&group.scope.bytes, &SCOPE, VALUE_DEPTH_MAX)?);
    for span in &group.spans {
        put_bytes_field(
            &mut out,
            CHILDREN,
            &normalize_message(&span.bytes, &SPAN, VALUE_DEPTH_MAX)?,
        );
    }
    put_schema_url(&mut out, group.scope.schema_url.as_bytes());
    Ok(out)
}

/// How normalisation changes a field.
enum FieldRewrite {
    Keep,
    Drop,
    Replace(Vec<u8>),
}

/// Adds the fields that Tempo always writes, and drops those that it never writes. Most messages
/// need no change.
fn normalize_message<'a>(
    raw: &'a [u8],
    def: &'static MessageDef,
    depth_left: u32,
) -> Result<Cow<'a, [u8]>, WireError> {
    if std::ptr::eq(def, &KEY_VALUE)
        && parse_short_key_value(raw).is_some_and(|(_, value)| parse_short_scalar(value).is_some())
    {
        return Ok(Cow::Borrowed(raw));
    }
    let depth_left = match (def.any_value, depth_left.checked_sub(1)) {
        (true, None) => return Err(WireError::TooDeep),
        (true, Some(left)) => left,
        (false, _) => depth_left,
    };
    // The message is only copied at the first change.
    let mut changed: Option<Vec<u8>> = None;
    let mut complete = def.always_written == 0;
    let mut reader = ProtobufReader::new(raw);
    loop {
        let start = raw.len() - reader.rest().len();
        let Some(field) = reader.next_field()? else { break };
        let end = raw.len() - reader.rest().len();
        complete |= field.number == def.always_written;
        let rewrite = normalize_field(&field, def, depth_left)?;
        match rewrite {
            FieldRewrite::Keep => {
                if let Some(out) = &mut changed {
                    out.extend_from_slice(&raw[start..end]);
                }
            }
            FieldRewrite::Drop => {
                changed.get_or_insert_with(|| raw[..start].to_vec());
            }
            FieldRewrite::Replace(message) => {
                let out = changed.get_or_insert_with(|| raw[..start].to_vec());
                put_bytes_field(out, field.number, &message);
            }
        }
    }
    if !complete {
        put_bytes_field(changed.get_or_insert_with(|| raw.to_vec()), def.always_written, &[]);
    }
    Ok(changed.map_or(Cow::Borrowed(raw), Cow::Owned))
}

fn normalize_field(
    field: &ProtobufField<'_>,
    def: &'static MessageDef,
    depth_left: u32,
) -> Result<FieldRewrite, WireError> {
    let Some((_, known)) = def.field(field.number) else { return Ok(FieldRewrite::Keep) };
    Ok(match (known.kind, field.value) {
        (FieldKind::Message(inner), WireValue::Bytes(bytes)) => {
            match normalize_message(bytes, inner, depth_left)? {
                Cow::Borrowed(_) => FieldRewrite::Keep,
                Cow::Owned(message) => FieldRewrite::Replace(message),
            }
        }
        // Members of a `oneof` are significant even if they are zero.
        _ if !known.repeated && !def.any_value && is_zero(field, known) => FieldRewrite::Drop,
        _ => FieldRewrite::Keep,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;
    use crate::TraceId;
    use crate::trace::{ScopeRecord, SpanRecord};

    fn span(scope: &'static [u8], bytes: &'static [u8]) -> SpanRecord {
        let scope = ScopeRecord { bytes: Bytes::from_static(scope), ..Default::default() };
        SpanRecord {
            resource: Arc::default(),
            scope: Arc::new(scope),
            bytes: Bytes::from_static(bytes),
        }
    }

    fn encoded(spans: Vec<SpanRecord>) -> Vec<u8> {
        let mut out = Vec::new();
        encode_for_clients(&Trace { id: TraceId([1; 16]), spans }, &mut out).unwrap();
        out
    }

    #[test]
    fn what_go_clients_dereference_is_there() {
        // Resource, scope and status, none of which was sent; the empty parent ID goes.
        let root = span(b"", b"\x12\x01i\x22\x00\x2a\x01n");
        assert_eq!(
            encoded(vec![root]),
            b"\x0a\x10\x0a\x00\x12\x0c\x0a\x00\x12\x08\x12\x01i\x2a\x01n\x7a\x00"
        );
        // Missing attribute values are added, also in a list. An explicit zero stays.
        let pairs = span(
            b"",
            b"\x4a\x03\x0a\x01k\x4a\x0b\x12\x09\x32\x07\x0a\x05\x0a\x01l\x10\x00\x7a\x00",
        );
        let out = encoded(vec![pairs]);
        assert!(out.windows(7).any(|part| part == b"\x4a\x05\x0a\x01k\x12\x00"));
        let zero = span(b"", b"\x4a\x07\x0a\x01k\x12\x02\x18\x00\x7a\x00");
        assert!(encoded(vec![zero]).ends_with(b"\x4a\x07\x0a\x01k\x12\x02\x18\x00\x7a\x00"));
    }

    #[test]
    fn every_batch_has_one_scope() {
        let spans = vec![
            span(b"\x0a\x01a", b"\x7a\x00"),
            span(b"\x0a\x01b", b"\x7a\x00"),
            span(b"\x0a\x01a", b"\x2a\x01x\x7a\x00"),
        ];
        assert_eq!(
            encoded(spans),
            [
                &b"\x0a\x14\x0a\x00\x12\x10\x0a\x03\x0a\x01a\x12\x02\x7a\x00\x12\x05\x2a\x01x\x7a\x00"[..],
                b"\x0a\x0d\x0a\x00\x12\x09\x0a\x03\x0a\x01b\x12\x02\x7a\x00",
            ]
            .concat()
        );
    }

    #[test]
    fn damage_is_an_error() {
        let trace = Trace { id: TraceId([1; 16]), spans: vec![span(b"", b"\x0a\x09")] };
        let error = encode_for_clients(&trace, &mut io::sink()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
