//! Events and links as plain JSON, without the type wrappers of OTLP.

use clew_model::id::to_hex;
use clew_model::otlp::plain_json::format_attributes;
use clew_model::otlp::view::SpanView;
use clew_model::wire::WireError;
use serde_json::Value;

pub(crate) fn events(span: &SpanView<'_>) -> Result<String, WireError> {
    format_array(span.events().map(|event| {
        let event = event?;
        let (time, name) = (event.time_unix_nanos, Value::from(event.name));
        let attributes = format_attributes(event.attributes())?;
        Ok(format!(r#"{{"time_unix_nano":{time},"name":{name},"attributes":{attributes}}}"#))
    }))
}

pub(crate) fn links(span: &SpanView<'_>) -> Result<String, WireError> {
    format_array(span.links().map(|link| {
        let link = link?;
        let (trace, span) = (to_hex(link.trace_id), to_hex(link.span_id));
        let attributes = format_attributes(link.attributes())?;
        Ok(format!(r#"{{"trace_id":"{trace}","span_id":"{span}","attributes":{attributes}}}"#))
    }))
}

fn format_array(
    elements: impl Iterator<Item = Result<String, WireError>>,
) -> Result<String, WireError> {
    Ok(format!("[{}]", elements.collect::<Result<Vec<_>, _>>()?.join(",")))
}

#[cfg(test)]
pub(crate) mod tests {
    use clew_model::Trace;
    use clew_model::otlp::{ScanLimits, json_to_protobuf};
    use clew_model::trace::SpanRecord;
    use serde_json::json;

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
        assert_eq!(format_attributes(view.attributes()).unwrap(), expected.to_string());
        let event = json!([{"time_unix_nano": 6, "name": "ev", "attributes": {"k": 1}}]);
        assert_eq!(events(&view).unwrap(), event.to_string());
        let link = json!([{
            "trace_id": "0102030405060708090a0b0c0d0e0f10",
            "span_id": "00000000000000fe",
            "attributes": {},
        }]);
        assert_eq!(links(&view).unwrap(), link.to_string());
    }
}
