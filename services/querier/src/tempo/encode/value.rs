//! Attribute values and 64-bit integers in protobuf-JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clew_api::Double;
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, KeyValue};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::raw_json::{put, put_str};

/// Maximum depth of nested arrays and maps. Deeper ones are left out.
const DEPTH_MAX: usize = 32;

/// A 64-bit integer, which protobuf-JSON writes as a string.
pub(super) struct Int64Json<T>(pub(super) T);

impl<T: std::fmt::Display> Serialize for Int64Json<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// Attributes as `[{"key":…,"value":{…}}]`.
pub(super) struct AttributesJson<'a>(pub(super) &'a [KeyValue]);

impl Serialize for AttributesJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|attribute| AttributeJson(attribute, 0)))
    }
}

/// Writes one element of [`AttributesJson`]. Strings, which most values are, bypass the serializer.
pub(super) fn put_attribute(out: &mut Vec<u8>, attribute: &KeyValue) -> serde_json::Result<()> {
    put_str(out, r#"{"key":"#, &attribute.key)?;
    if let Some(AnyValue { value: Some(Value::StringValue(text)) }) = &attribute.value {
        put_str(out, r#","value":{"stringValue":"#, text)?;
        out.push(b'}');
    } else {
        put(out, r#","value":"#, &AnyValueJson(attribute.value.as_ref(), 0))?;
    }
    out.push(b'}');
    Ok(())
}

struct AttributeJson<'a>(&'a KeyValue, usize);

impl Serialize for AttributeJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("key", &self.0.key)?;
        map.serialize_entry("value", &AnyValueJson(self.0.value.as_ref(), self.1))?;
        map.end()
    }
}

struct AnyValueJson<'a>(Option<&'a AnyValue>, usize);

impl Serialize for AnyValueJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        let below = self.1 + 1;
        match self.0.and_then(|any| any.value.as_ref()) {
            None => {}
            Some(Value::StringValue(text)) => map.serialize_entry("stringValue", text)?,
            Some(Value::BoolValue(flag)) => map.serialize_entry("boolValue", flag)?,
            Some(Value::IntValue(number)) => map.serialize_entry("intValue", &Int64Json(number))?,
            Some(Value::DoubleValue(number)) => {
                map.serialize_entry("doubleValue", &Double(*number))?
            }
            Some(Value::BytesValue(bytes)) => {
                map.serialize_entry("bytesValue", &STANDARD.encode(bytes))?;
            }
            Some(Value::ArrayValue(_) | Value::KvlistValue(_)) if below > DEPTH_MAX => {}
            Some(Value::ArrayValue(array)) => {
                let values = array.values.iter().map(|value| AnyValueJson(Some(value), below));
                map.serialize_entry("arrayValue", &ValuesJson { values: values.collect() })?;
            }
            Some(Value::KvlistValue(list)) => {
                let values = list.values.iter().map(|pair| AttributeJson(pair, below));
                map.serialize_entry("kvlistValue", &ValuesJson { values: values.collect() })?;
            }
        }
        map.end()
    }
}

#[derive(serde::Serialize)]
struct ValuesJson<T> {
    values: Vec<T>,
}

#[cfg(test)]
mod tests {
    use clew_proto::common::v1::{ArrayValue, KeyValueList};

    use super::*;
    use crate::tempo::encode::assert_reads_as;

    fn any(value: Value) -> AnyValue {
        AnyValue { value: Some(value) }
    }

    #[test]
    fn values_are_written_by_type() {
        let array = ArrayValue { values: vec![any(Value::IntValue(1)), AnyValue { value: None }] };
        let list = KeyValueList {
            values: vec![KeyValue {
                key: "k".to_owned(),
                value: Some(any(Value::BoolValue(false))),
            }],
        };
        for (value, json) in [
            (Value::StringValue("a\"".to_owned()), r#"{"stringValue":"a\""}"#),
            (Value::IntValue(i64::MIN), r#"{"intValue":"-9223372036854775808"}"#),
            (Value::DoubleValue(1.5), r#"{"doubleValue":1.5}"#),
            (Value::DoubleValue(f64::NEG_INFINITY), r#"{"doubleValue":"-Infinity"}"#),
            (Value::BytesValue(vec![1, 255].into()), r#"{"bytesValue":"Af8="}"#),
            (Value::ArrayValue(array), r#"{"arrayValue":{"values":[{"intValue":"1"},{}]}}"#),
            (
                Value::KvlistValue(list),
                r#"{"kvlistValue":{"values":[{"key":"k","value":{"boolValue":false}}]}}"#,
            ),
        ] {
            assert_eq!(serde_json::to_string(&AnyValueJson(Some(&any(value)), 0)).unwrap(), json);
            assert_reads_as::<clew_api::AnyValue>(json.as_bytes());
        }
    }

    #[test]
    fn deep_values_are_cut() {
        let mut value = any(Value::IntValue(1));
        for _ in 0..1_000 {
            value = any(Value::ArrayValue(ArrayValue { values: vec![value] }));
        }
        let json = serde_json::to_string(&AnyValueJson(Some(&value), 0)).unwrap();
        assert_eq!(json.matches("arrayValue").count(), DEPTH_MAX);
    }
}
