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
    let (mut spans, mut bytes) = (Vec::new(), 0);
    let (mut resources, mut scopes) = (BTreeSet::new(), BTreeSet::new());
    while bytes < MESSAGE_BYTES
        && let Some(SpanRow { span, .. }) = rows.split_off_first()
    {
        let SpanRecord { resource, scope, .. } = span;
        let mut envelope_bytes = 0;
        if resources.insert(Arc::as_ptr(resource)) {
            envelope_bytes += resource.bytes.len() + resource.schema_url.len();
        }
        if scopes.insert((Arc::as_ptr(resource), Arc::as_ptr(scope))) {
            envelope_bytes += scope.bytes.len() + scope.schema_url.len();
        }
        // The first does not count, or a huge one would be written again with every span.
        bytes += if spans.is_empty() { 0 } else { envelope_bytes };
        bytes += span.bytes.len();
        spans.push(span.clone());
    }
    Trace { id, spans }
}
