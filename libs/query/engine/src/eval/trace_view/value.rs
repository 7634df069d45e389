//! Converts OTLP values to those of TraceQL, and to messages of the search API.

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::{array_elements, kind, list_entries, status};
use clew_model::wire::WireError;
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, ArrayValue, KeyValue, KeyValueList};
use clew_traceql::value::{SpanKind, SpanStatus, Static};

/// Maximum depth of nested values in a response. Deeper values are left out, and rejected on ingest
/// anyway.
const DEPTH_MAX: u32 = 32;

/// The value as TraceQL compares it: a scalar, or an array of scalars. Bytes and key-value lists
/// become an empty array, because they exist but do not equal anything. `None` if no value was
/// sent.
pub(crate) fn to_static(value: &AnyValueView<'_>) -> Result<Option<Static>, WireError> {
    Ok(match value {
        AnyValueView::Empty => None,
        AnyValueView::Array(raw) => {
            let mut elements = Vec::new();
            for element in array_elements(raw) {
                elements.extend(Static::from_scalar(&element?));
            }
            Some(Static::Array(elements))
        }
        AnyValueView::KeyValueList(_) | AnyValueView::Bytes(_) => Some(Static::Array(Vec::new())),
        scalar => Static::from_scalar(scalar),
    })
}

/// Unknown codes count as unset.
pub(crate) const fn status_from_code(code: i32) -> SpanStatus {
    match code {
        status::OK => SpanStatus::Ok,
        status::ERROR => SpanStatus::Error,
        _ => SpanStatus::Unset,
    }
}

/// Unknown numbers count as unspecified.
pub(crate) const fn kind_from_code(number: i32) -> SpanKind {
    match number {
        kind::INTERNAL => SpanKind::Internal,
        kind::SERVER => SpanKind::Server,
        kind::CLIENT => SpanKind::Client,
        kind::PRODUCER => SpanKind::Producer,
        kind::CONSUMER => SpanKind::Consumer,
        _ => SpanKind::Unspecified,
    }
}

pub(crate) fn any_value_message(value: &AnyValueView<'_>) -> Result<AnyValue, WireError> {
    Ok(AnyValue { value: message_value(value, DEPTH_MAX)? })
}

fn message_value(value: &AnyValueView<'_>, depth: u32) -> Result<Option<Value>, WireError> {
    let Some(depth) = depth.checked_sub(1) else { return Ok(None) };
    Ok(Some(match value {
        AnyValueView::Empty => return Ok(None),
        AnyValueView::String(text) => Value::StringValue((*text).to_owned()),
        AnyValueView::Bool(truth) => Value::BoolValue(*truth),
        AnyValueView::Int(number) => Value::IntValue(*number),
        AnyValueView::Double(number) => Value::DoubleValue(*number),
        AnyValueView::Bytes(bytes) => Value::BytesValue(bytes.to_vec().into()),
        AnyValueView::Array(raw) => {
            let mut values = Vec::new();
            for element in array_elements(raw) {
                values.push(AnyValue { value: message_value(&element?, depth)? });
            }
            Value::ArrayValue(ArrayValue { values })
        }
        AnyValueView::KeyValueList(raw) => {
            let mut values = Vec::new();
            for entry in list_entries(raw) {
                let entry = entry?;
                let value = AnyValue { value: message_value(&entry.value, depth)? };
                values.push(KeyValue { key: entry.key.to_owned(), value: Some(value) });
            }
            Value::KvlistValue(KeyValueList { values })
        }
    }))
}
