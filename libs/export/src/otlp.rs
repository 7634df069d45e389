//! Writes traces as the file exporter of the OpenTelemetry Collector does.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::otlp::{IdStyle, write_resource_spans_json_as};
use clew_model::trace::SpanRecord;
use clew_model::{Trace, TraceId};

use crate::table::SpanRow;
use crate::writer::ExportError;

/// A trace is divided into messages with about this many bytes of spans, so that each can be sent
/// as a request. The collector reads lines of up to 1 MiB by default, and JSON is larger.
const MESSAGE_BYTES: usize = 128 << 10;

pub(crate) fn write_json(message: &Trace, out: &mut Vec<u8>) -> Result<(), ExportError> {
    let mut json = String::from("{\"resourceSpans\":");
    write_resource_spans_json_as(message, IdStyle::HexWithEnumNumbers, &mut json)?;
    out.extend_from_slice(json.as_bytes());
    out.extend_from_slice(b"}\n");
    Ok(())
}

pub(crate) fn write_protobuf(message: &Trace, out: &mut Vec<u8>) -> Result<(), ExportError> {
    let encoded = message.encode();
    let length = u32::try_from(encoded.len()).map_err(|_| ExportError::SpanTooLarge)?;
    out.extend(length.to_be_bytes());
    out.extend(encoded);
    Ok(())
}

/// Takes the spans of the next message from the front of `rows`.
pub(crate) fn take_message(id: TraceId, rows: &mut &[SpanRow]) -> Trace {
    let (mut spans, mut envelopes, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    while bytes < MESSAGE_BYTES
        && let Some(SpanRow { span, .. }) = rows.split_off_first()
    {
        let SpanRecord { resource, scope, .. } = span;
        // The first does not count, or a huge one would be written again with every span.
        if envelopes.insert((Arc::as_ptr(resource), Arc::as_ptr(scope))) && !spans.is_empty() {
            bytes += resource.bytes.len() + resource.schema_url.len();
            bytes += scope.bytes.len() + scope.schema_url.len();
        }
        bytes += span.bytes.len();
        spans.push(span.clone());
    }
    Trace { id, spans }
}
