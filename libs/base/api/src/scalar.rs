//! Values that JSON has no type for.

use std::fmt;
use std::str::FromStr;

use clew_model::SpanId;
use clew_model::id::from_hex;
use serde::de::value::{Error as ValueError, StrDeserializer};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Number, Value};

/// A signed 64-bit integer as a string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(as = "String"))]
#[cfg_attr(test, schemars(with = "String", extend("pattern" = "^-?[0-9]+$")))]
pub struct Int64(#[serde(serialize_with = "as_text", deserialize_with = "parse_number")] pub i64);

/// An unsigned 64-bit integer as a string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(as = "String"))]
#[cfg_attr(test, schemars(with = "String", extend("pattern" = "^[0-9]+$")))]
pub struct Uint64(#[serde(serialize_with = "as_text", deserialize_with = "parse_number")] pub u64);

/// A number, or `NaN`, `Infinity` or `-Infinity` as a string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[cfg_attr(test, schemars(with = "NumberOrText"), ts(type = "number | string"))]
pub struct Double(#[serde(deserialize_with = "parse_number")] pub f64);

impl Double {
    /// The string that stands for a number which JSON lacks.
    #[inline]
    pub fn non_finite_name(self) -> Option<&'static str> {
        match self.0 {
            f64::INFINITY => Some("Infinity"),
            f64::NEG_INFINITY => Some("-Infinity"),
            number => number.is_nan().then_some("NaN"),
        }
    }
}

impl Serialize for Double {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.non_finite_name() {
            Some(name) => serializer.serialize_str(name),
            None => serializer.serialize_f64(self.0),
        }
    }
}

/// The ID of a span, as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[cfg_attr(test, schemars(with = "String"), ts(as = "String"))]
pub struct HexSpanId(#[serde(serialize_with = "as_text")] pub SpanId);

impl<'de> Deserialize<'de> for HexSpanId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = from_hex(&String::deserialize(deserializer)?);
        let id = bytes.and_then(|bytes| bytes.try_into().ok()).map(SpanId);
        id.map(HexSpanId).ok_or_else(|| D::Error::custom("expected 16 hexadecimal digits"))
    }
}

/// A number or a string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(untagged)]
#[serde(expecting = "expected a number or a string")]
pub enum NumberOrText {
    Number(#[cfg_attr(test, ts(type = "number"))] Number),
    Text(String),
}

impl Default for NumberOrText {
    fn default() -> Self {
        NumberOrText::Text(String::new())
    }
}

impl fmt::Display for NumberOrText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NumberOrText::Number(number) => number.fmt(f),
            NumberOrText::Text(text) => text.fmt(f),
        }
    }
}

fn as_text<S: Serializer>(value: &impl fmt::Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

/// Protobuf-JSON allows every number with or without quotes.
fn parse_number<'de, D: Deserializer<'de>, T: FromStr<Err: fmt::Display>>(
    deserializer: D,
) -> Result<T, D::Error> {
    NumberOrText::deserialize(deserializer)?.to_string().parse().map_err(D::Error::custom)
}

/// Protobuf-JSON leaves out zeros.
pub(crate) fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// The name that a variant without fields has in JSON.
pub fn variant_name(variant: impl Serialize) -> String {
    match serde_json::to_value(variant) {
        Ok(Value::String(name)) => name,
        _ => String::new(),
    }
}

/// The variant that has this name in JSON.
pub fn parse_variant<T: DeserializeOwned>(name: &str) -> Option<T> {
    T::deserialize(StrDeserializer::<ValueError>::new(name)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extreme_values_survive() {
        let json = r#"["-9223372036854775808","18446744073709551615",[0.1,"NaN","-Infinity"],"00000000000000a1"]"#;
        let read: (Int64, Uint64, Vec<Double>, HexSpanId) = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), json);
    }

    #[test]
    fn what_is_no_count_is_not_read_as_zero() {
        for json in ["null", r#""""#, r#""-1""#, "1.5", "[]"] {
            assert!(serde_json::from_str::<Uint64>(json).is_err(), "{json}");
        }
    }
}
