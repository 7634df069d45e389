//! Writes traces as the file exporter of the OpenTelemetry Collector does.

use clew_model::otlp::{IdStyle, write_resource_spans_json_as};
use clew_model::{Trace, TraceId};

use crate::table::SpanRow;
use crate::writer::ExportError;

/// A trace is divided into messages with about this many bytes of spans, so that each can be sent
/// as a request. The collector reads lines of up to 1 MiB by default, and JSON is larger.
const MESSAGE_BYTES: usize = 128 << 10;

/// Enum fields, the prefix of their names, and the rest of the names in the order of their numbers.
const ENUMS: [(&str, &str, &[&str]); 2] = [
    (
        "\"kind\":",
        "\"SPAN_KIND_",
        &["UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"],
    ),
    ("\"code\":", "\"STATUS_CODE_", &["UNSET", "OK", "ERROR"]),
];

pub(crate) fn write_json(
    id: TraceId,
    rows: &[SpanRow],
    out: &mut Vec<u8>,
) -> Result<(), ExportError> {
    for message in messages(id, rows) {
        let mut json = String::new();
        write_resource_spans_json_as(&message, IdStyle::Hex, &mut json)?;
        out.extend_from_slice(b"{\"resourceSpans\":");
        out.extend_from_slice(with_enum_numbers(json).as_bytes());
        out.extend_from_slice(b"}\n");
    }
    Ok(())
}

pub(crate) fn write_protobuf(
    id: TraceId,
    rows: &[SpanRow],
    out: &mut Vec<u8>,
) -> Result<(), ExportError> {
    for message in messages(id, rows) {
        let encoded = message.encode();
        let length = u32::try_from(encoded.len()).map_err(|_| ExportError::SpanTooLarge)?;
        out.extend(length.to_be_bytes());
        out.extend(encoded);
    }
    Ok(())
}

fn messages(id: TraceId, mut rows: &[SpanRow]) -> impl Iterator<Item = Trace> {
    std::iter::from_fn(move || {
        let (mut spans, mut bytes) = (Vec::new(), 0);
        while bytes < MESSAGE_BYTES
            && let Some(SpanRow { span, .. }) = rows.split_off_first()
        {
            bytes += span.bytes.len() + span.resource.bytes.len();
            spans.push(span.clone());
        }
        (!spans.is_empty()).then_some(Trace { id, spans })
    })
}

/// OTLP requires enums as numbers, while protobuf JSON has their names. The patterns cannot occur
/// within a string, where quotes are escaped.
fn with_enum_numbers(mut json: String) -> String {
    for (key, prefix, names) in ENUMS {
        let pattern = format!("{key}{prefix}");
        let mut parts = json.split(&pattern);
        let mut replaced = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('"').unwrap_or_default();
            match names.iter().position(|known| *known == name) {
                Some(number) => replaced.extend([key, &number.to_string(), rest]),
                None => replaced.extend([&pattern, part]),
            }
        }
        json = replaced;
    }
    json
}
