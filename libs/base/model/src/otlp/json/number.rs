//! JSON numbers of OTLP/JSON: integers (also as strings), doubles, booleans and enums.

use std::fmt::{self, Formatter};

use serde::de::{DeserializeSeed, Deserializer, Error, Unexpected, Visitor};

use super::presence::FieldPresence;
use super::text::quoted_excerpt;
use crate::otlp::schema::{FieldDef, FieldKind};
use crate::wire::{put_fixed32_field, put_fixed64_field, put_varint_field};

/// 2^64 and 2^63: the exclusive upper bounds of `u64` and `i64` as doubles.
const U64_END: f64 = 18_446_744_073_709_551_616.0;
const I64_END: f64 = 9_223_372_036_854_775_808.0;

/// Appends one numeric field.
pub(super) struct NumberSeed<'o> {
    pub(super) field: &'static FieldDef,
    pub(super) presence: FieldPresence,
    pub(super) out: &'o mut Vec<u8>,
}

/// A JSON value before it is fitted into the field's type.
#[derive(Clone, Copy)]
enum JsonNumber {
    Unsigned(u64),
    Signed(i64),
    Double(f64),
}

impl<'de> DeserializeSeed<'de> for NumberSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl Visitor<'_> for NumberSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let what = match self.field.kind {
            FieldKind::Bool => "true or false",
            FieldKind::Int64 => "a signed 64-bit integer",
            FieldKind::Uint32 | FieldKind::Fixed32 => "an unsigned 32-bit integer",
            FieldKind::Fixed64 => "an unsigned 64-bit integer",
            FieldKind::Enum(_) => "an enum's number or name",
            _ => "a number",
        };
        write!(f, "{what} ({})", self.field.json)
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        if self.presence == FieldPresence::Element {
            self.put(JsonNumber::Unsigned(0))
        } else {
            Ok(())
        }
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        match self.field.kind {
            FieldKind::Bool => self.put_bits(u64::from(value)),
            _ => return Err(E::invalid_type(Unexpected::Bool(value), &self)),
        }
        Ok(())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.put(JsonNumber::Unsigned(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.put(JsonNumber::Signed(value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        self.put(JsonNumber::Double(value))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        if let FieldKind::Enum(names) = self.field.kind
            && let Some((_, value)) = names.iter().find(|(name, _)| matches_enum_name(name, text))
        {
            return self.put(JsonNumber::Signed(i64::from(*value)));
        }
        let number = match self.field.kind {
            FieldKind::Bool => None,
            FieldKind::Double => parse_double(text),
            _ => parse_integer(text),
        };
        match number {
            Some(number) => self.put(number),
            None => Err(E::invalid_value(quoted_excerpt(text), &self)),
        }
    }
}

/// Whether `text` matches the enum value `name`, ignoring case and with an optional prefix:
/// `Server` matches `SPAN_KIND_SERVER`.
fn matches_enum_name(name: &str, text: &str) -> bool {
    let Some(before) = name.len().checked_sub(text.len()) else { return false };
    let (before, rest) = name.as_bytes().split_at(before);
    rest.eq_ignore_ascii_case(text.as_bytes()) && before.last().is_none_or(|last| *last == b'_')
}

impl NumberSeed<'_> {
    /// Fits `number` into the field's type and appends it.
    fn put<E: Error>(self, number: JsonNumber) -> Result<(), E> {
        let bits = match self.field.kind {
            FieldKind::Double => Some(as_double(number).to_bits()),
            FieldKind::Fixed64 => as_unsigned(number),
            FieldKind::Uint32 | FieldKind::Fixed32 => {
                as_unsigned(number).filter(|value| u32::try_from(*value).is_ok())
            }
            // Both are sent as the 64-bit pattern of the sign-extended number.
            FieldKind::Int64 => as_signed(number).map(i64::cast_unsigned),
            FieldKind::Enum(_) => as_signed(number)
                .filter(|value| i32::try_from(*value).is_ok())
                .map(i64::cast_unsigned),
            _ => None,
        };
        let Some(bits) = bits else {
            let unexpected = match number {
                JsonNumber::Unsigned(value) => Unexpected::Unsigned(value),
                JsonNumber::Signed(value) => Unexpected::Signed(value),
                JsonNumber::Double(value) => Unexpected::Float(value),
            };
            return Err(E::invalid_value(unexpected, &self));
        };
        self.put_bits(bits);
        Ok(())
    }

    fn put_bits(self, bits: u64) {
        if bits == 0 && self.presence == FieldPresence::NonZero {
            return;
        }
        let NumberSeed { field, out, .. } = self;
        match field.kind {
            FieldKind::Double | FieldKind::Fixed64 => put_fixed64_field(out, field.number, bits),
            #[allow(clippy::cast_possible_truncation, reason = "the range was checked in `put`")]
            FieldKind::Fixed32 => put_fixed32_field(out, field.number, bits as u32),
            _ => put_varint_field(out, field.number, bits),
        }
    }
}

fn parse_integer(text: &str) -> Option<JsonNumber> {
    let unsigned = text.parse().ok().map(JsonNumber::Unsigned);
    let signed = || text.parse().ok().map(JsonNumber::Signed);
    // The protobuf JSON mapping also accepts "1.0" and "1e3" as integers.
    let double = || text.parse().ok().map(JsonNumber::Double);
    unsigned.or_else(signed).or_else(double)
}

fn parse_double(text: &str) -> Option<JsonNumber> {
    let value = match text {
        "NaN" => f64::NAN,
        "Infinity" => f64::INFINITY,
        "-Infinity" => f64::NEG_INFINITY,
        // The standard library also accepts words such as "inf", which JSON does not.
        _ if text.bytes().any(|b| b.is_ascii_alphabetic() && !matches!(b, b'e' | b'E')) => {
            return None;
        }
        _ => text.parse().ok()?,
    };
    Some(JsonNumber::Double(value))
}

#[allow(clippy::cast_precision_loss, reason = "a double is what was asked for")]
fn as_double(number: JsonNumber) -> f64 {
    match number {
        JsonNumber::Unsigned(value) => value as f64,
        JsonNumber::Signed(value) => value as f64,
        JsonNumber::Double(value) => value,
    }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "whole and in range, as checked"
)]
fn as_unsigned(number: JsonNumber) -> Option<u64> {
    match number {
        JsonNumber::Unsigned(value) => Some(value),
        JsonNumber::Signed(value) => u64::try_from(value).ok(),
        JsonNumber::Double(value) => {
            (value.fract() == 0.0 && (0.0..U64_END).contains(&value)).then_some(value as u64)
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "whole and in range, as checked")]
fn as_signed(number: JsonNumber) -> Option<i64> {
    match number {
        JsonNumber::Unsigned(value) => i64::try_from(value).ok(),
        JsonNumber::Signed(value) => Some(value),
        JsonNumber::Double(value) => {
            (value.fract() == 0.0 && (-I64_END..I64_END).contains(&value)).then_some(value as i64)
        }
    }
}
