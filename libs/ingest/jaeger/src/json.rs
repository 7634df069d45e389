//! Decodes a trace in the JSON of Jaeger's query API, as Jaeger's UI and Grafana save it.
//!
//! Grafana writes fractions of microseconds, tags without a type, and `null` for empty lists.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clew_model::TraceId;
use clew_model::otlp::RejectReason;
use clew_model::otlp::writer::OtlpRequest;
use serde_json::Value;

use crate::JaegerError;
use crate::model::{
    DecodedLog, DecodedProcess, DecodedReference, DecodedSpan, DecodedTag, ReferenceType, TagValue,
};
use crate::to_otlp::OtlpBuilder;

/// Why a span is left out.
type SpanRejection = (RejectReason, &'static str);

/// Translates one trace in UTF-8: an object with `spans` and `processes`. The text is parsed as a
/// whole, so the caller must limit its size.
///
/// # Errors
/// The text is no such object, or has more than about `bytes_max` bytes as OTLP.
pub fn json_to_otlp(json: &[u8], bytes_max: usize) -> Result<OtlpRequest, JaegerError> {
    let trace: Value = serde_json::from_slice(json).map_err(JaegerError::malformed)?;
    if !matches!(trace.get("spans"), Some(Value::Array(_) | Value::Null)) {
        return Err(JaegerError::malformed("the trace has no list of spans"));
    }
    let mut builder = OtlpBuilder::new(bytes_max);
    let mut processes = BTreeMap::new();
    for (id, process) in trace["processes"].as_object().into_iter().flatten() {
        processes.insert(id.as_str(), builder.add_process(&read_process(process))?);
    }
    for span in read_list(&trace["spans"]) {
        let process = match span["processID"].as_str().and_then(|id| processes.get(id)) {
            Some(process) => *process,
            None => builder.add_process(&read_process(&span["process"]))?,
        };
        match read_span(span, &trace["traceID"]) {
            Ok(span) => builder.add_span(process, &span)?,
            Err((reason, cause)) => builder.reject(reason, cause),
        }
    }
    Ok(builder.finish())
}

fn read_process(process: &Value) -> DecodedProcess<'_> {
    let service_name = read_text(&process["serviceName"]);
    DecodedProcess { service_name, tags: read_tags(&process["tags"]) }
}

fn read_span<'a>(span: &'a Value, trace_id: &Value) -> Result<DecodedSpan<'a>, SpanRejection> {
    let trace_id = read_id(span.get("traceID").unwrap_or(trace_id)).unwrap_or(0);
    let references = read_list(&span["references"]).iter();
    let logs = read_list(&span["logs"]).iter().map(|log| {
        let time_nanos = read_micros_as_nanos(&log["timestamp"])?;
        Ok(DecodedLog { time_nanos, fields: read_tags(&log["fields"]) })
    });
    Ok(DecodedSpan {
        trace_id,
        span_id: read_id(&span["spanID"]).unwrap_or(0),
        parent_span_id: read_id(&span["parentSpanID"])
            .ok_or((RejectReason::InvalidSpanId, "parentSpanID is not up to 16 hex digits"))?,
        operation_name: read_text(&span["operationName"]),
        references: references
            .map(|reference| read_reference(reference, trace_id))
            .collect::<Option<_>>()
            .ok_or((RejectReason::InvalidLink, "an ID of a reference is malformed"))?,
        flags: read_flags(&span["flags"]),
        start_nanos: read_micros_as_nanos(&span["startTime"])?,
        duration_nanos: read_micros_as_nanos(&span["duration"])?,
        tags: read_tags(&span["tags"]),
        logs: logs.collect::<Result<_, SpanRejection>>()?,
    })
}

fn read_reference(reference: &Value, own_trace_id: u128) -> Option<DecodedReference> {
    let follows = read_text(&reference["refType"]).eq_ignore_ascii_case(b"FOLLOWS_FROM");
    Some(DecodedReference {
        ref_type: if follows { ReferenceType::FollowsFrom } else { ReferenceType::ChildOf },
        trace_id: reference.get("traceID").map_or(Some(own_trace_id), read_id)?,
        span_id: read_id(&reference["spanID"])?,
    })
}

fn read_tags(tags: &Value) -> Vec<DecodedTag<'_>> {
    let tags = read_list(tags).iter().map(|tag| {
        let value = &tag["value"];
        let value = read_typed_value(read_text(&tag["type"]), value)
            .unwrap_or_else(|| read_untyped_value(value));
        DecodedTag { key: read_text(&tag["key"]), value }
    });
    tags.collect()
}

/// The values whose JSON does not show their type.
fn read_typed_value(value_type: &[u8], value: &Value) -> Option<TagValue<'static>> {
    match (value_type.to_ascii_lowercase().as_slice(), value) {
        (b"bool", Value::String(text)) => text.parse().ok().map(TagValue::Bool),
        (b"int64", Value::String(text)) => text.parse().ok().map(TagValue::Int),
        (b"float64", Value::String(text)) => text.parse().ok().map(TagValue::Double),
        (b"float64", Value::Number(number)) => number.as_f64().map(TagValue::Double),
        (b"binary", Value::String(text)) => {
            STANDARD.decode(text).ok().map(|bytes| TagValue::Binary(bytes.into()))
        }
        _ => None,
    }
}

fn read_untyped_value(value: &Value) -> TagValue<'_> {
    match value {
        Value::Bool(value) => TagValue::Bool(*value),
        Value::Null | Value::String(_) => TagValue::String(read_text(value).into()),
        _ => match (value.as_i64(), value.as_f64()) {
            (Some(integer), _) => TagValue::Int(integer),
            (None, Some(double)) if value.is_f64() => TagValue::Double(double),
            _ => TagValue::String(value.to_string().into_bytes().into()),
        },
    }
}

/// A file that has passed through a table may have `1.0` or `"1"`.
fn read_flags(flags: &Value) -> u64 {
    let spelled = || flags.to_string().trim_matches('"').trim_end_matches(".0").parse().ok();
    flags.as_u64().or_else(spelled).unwrap_or(0)
}

/// Hex digits, perhaps without leading zeros. A missing ID is zero.
fn read_id<T: TryFrom<u128>>(id: &Value) -> Option<T> {
    let text = if id.is_null() { "" } else { id.as_str()? };
    let id = match text.trim_start_matches('0') {
        "" => 0,
        digits => u128::from_be_bytes(TraceId::parse_padded(digits).ok()?.0),
    };
    T::try_from(id).ok()
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "casts saturate, and the range is checked later"
)]
fn read_micros_as_nanos(micros: &Value) -> Result<i128, SpanRejection> {
    let whole = micros.as_i64().or_else(|| micros.as_str()?.parse().ok());
    match (whole, micros.as_f64()) {
        (Some(whole), _) => Ok(i128::from(whole) * 1_000),
        // The product of the whole number would have more digits than a double.
        (None, Some(micros)) => {
            Ok(i128::from(micros as i64) * 1_000 + (micros.fract() * 1e3).round() as i128)
        }
        _ if micros.is_null() => Ok(0),
        _ => Err((RejectReason::Malformed, "a time is not a number of microseconds")),
    }
}

fn read_list(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn read_text(text: &Value) -> &[u8] {
    text.as_str().unwrap_or_default().as_bytes()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn flags_may_be_decimals_or_text() {
        let flags = [json!(1), json!(10.0), json!("3"), json!(null)];
        assert_eq!(flags.each_ref().map(read_flags), [1, 10, 3, 0]);
    }
}
