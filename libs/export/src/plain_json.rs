//! Attributes, events and links as plain JSON, without the type wrappers of OTLP.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clew_model::id::to_hex;
use clew_model::otlp::view::{AnyValueView, KeyValueView, SpanView, array_elements, list_entries};
use clew_model::wire::WireError;
use serde_json::{Map, Value, json};

/// Maximum nesting of values. Ingest accepts less.
const DEPTH_MAX: u32 = 64;

pub(crate) fn events(span: &SpanView<'_>) -> Result<Value, WireError> {
    let events = span.events().map(|event| {
        let event = event?;
        let attributes = attributes(event.attributes())?;
        Ok(json!({
            "time_unix_nano": event.time_unix_nanos,
            "name": event.name,
            "attributes": attributes,
        }))
    });
    events.collect::<Result<Vec<_>, _>>().map(Value::Array)
}

pub(crate) fn links(span: &SpanView<'_>) -> Result<Value, WireError> {
    let links = span.links().map(|link| {
        let link = link?;
        let attributes = attributes(link.attributes())?;
        Ok(json!({
            "trace_id": to_hex(link.trace_id),
            "span_id": to_hex(link.span_id),
            "attributes": attributes,
        }))
    });
    links.collect::<Result<Vec<_>, _>>().map(Value::Array)
}

/// Attributes as an object. If a name occurs several times, the last value counts.
pub(crate) fn attributes<'a>(
    pairs: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
) -> Result<Value, WireError> {
    let mut object = Map::new();
    for pair in pairs {
        let KeyValueView { key, value, .. } = pair?;
        object.insert(key.to_owned(), plain_json(value, DEPTH_MAX)?);
    }
    Ok(Value::Object(object))
}

/// The value as plain JSON, with bytes in base64 and infinities and NaN as strings.
pub(crate) fn value(value: AnyValueView<'_>) -> Result<Value, WireError> {
    plain_json(value, DEPTH_MAX)
}

fn plain_json(value: AnyValueView<'_>, depth_left: u32) -> Result<Value, WireError> {
    let depth_left = depth_left.checked_sub(1).ok_or(WireError::TooDeep)?;
    Ok(match value {
        AnyValueView::Empty => Value::Null,
        AnyValueView::String(text) => json!(text),
        AnyValueView::Bool(truth) => json!(truth),
        AnyValueView::Int(number) => json!(number),
        AnyValueView::Double(number) if number.is_finite() => json!(number),
        AnyValueView::Double(number) => json!(number.to_string()),
        AnyValueView::Bytes(bytes) => json!(BASE64.encode(bytes)),
        AnyValueView::Array(raw) => {
            let elements = array_elements(raw).map(|element| plain_json(element?, depth_left));
            Value::Array(elements.collect::<Result<_, _>>()?)
        }
        AnyValueView::KeyValueList(raw) => {
            let mut object = Map::new();
            for entry in list_entries(raw) {
                let KeyValueView { key, value, .. } = entry?;
                object.insert(key.to_owned(), plain_json(value, depth_left)?);
            }
            Value::Object(object)
        }
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use clew_model::Trace;
    use clew_model::otlp::{ScanLimits, json_to_protobuf};
    use clew_model::trace::SpanRecord;

    use super::*;

    const REQUEST: &str = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[{
      "traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"00000000000000ff",
      "startTimeUnixNano":"5","endTimeUnixNano":"7","kind":9,
      "attributes":[{"key":"i","value":{"intValue":"9223372036854775807"}},
        {"key":"d","value":{"doubleValue":1.5}},{"key":"n","value":{"doubleValue":"NaN"}},
        {"key":"f","value":{"boolValue":false}},{"key":"e","value":{}},
        {"key":"b","value":{"bytesValue":"AP8="}},
        {"key":"l","value":{"kvlistValue":{"values":[{"key":"x","value":{"stringValue":"y"}}]}}},
        {"key":"a","value":{"arrayValue":{"values":[{"intValue":1},{"stringValue":"two"}]}}}],
      "events":[{"timeUnixNano":"6","name":"ev","attributes":[{"key":"k","value":{"intValue":1}}]}],
      "links":[{"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"00000000000000fe"}]
      }]}]}]}"#;

    pub(crate) fn span() -> SpanRecord {
        let body = json_to_protobuf(REQUEST.as_bytes(), &ScanLimits::default()).unwrap();
        Trace::decode(&body.into()).unwrap().remove(0).spans.remove(0)
    }

    #[test]
    fn attributes_are_plain_json() {
        let span = span();
        let view = SpanView::parse(&span.bytes).unwrap();
        let expected = json!({
            "i": i64::MAX, "d": 1.5, "n": "NaN", "f": false, "e": null, "b": "AP8=",
            "l": {"x": "y"}, "a": [1, "two"],
        });
        assert_eq!(attributes(view.attributes()).unwrap(), expected);
        let event = json!([{"time_unix_nano": 6, "name": "ev", "attributes": {"k": 1}}]);
        assert_eq!(events(&view).unwrap(), event);
        let link = json!([{
            "trace_id": "0102030405060708090a0b0c0d0e0f10",
            "span_id": "00000000000000fe",
            "attributes": {},
        }]);
        assert_eq!(links(&view).unwrap(), link);
    }
}
