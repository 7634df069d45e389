//! OTLP/JSON to protobuf.
//!
//! The mapping is the JSON mapping of protobuf with the changes of OTLP: IDs are hexadecimal, and
//! enums are numbers. The reader is generous, as the specification asks: it skips unknown fields,
//! and accepts the original names of fields and enums, 64-bit integers as numbers or strings, IDs
//! in base64 as in other protobuf JSON, and text that is not UTF-8.
//!
//! The body is read as a stream and written as protobuf in one pass. An ID in neither form is
//! written as it came, so that the scan rejects that span, and not the whole request. JSON that is
//! nested deeper than 127 levels is refused (about 29 levels of attribute values).

mod encoding;
mod number;
mod request;
mod text;

use std::fmt::{self, Formatter};

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use self::number::NumberSeed;
use self::request::{JsonEnvelope, RequestSeed};
use self::text::{BytesSeed, JsonKey, KeySeed, StringFieldFormat};
use super::IgnoredFields;
use super::request::ScanLimits;
use super::schema::{FieldDef, FieldKind, MessageDef, RESOURCE_SPANS, SCOPE_SPANS, SPAN};
use crate::ModelError;
use crate::wire::{begin_message, end_message, put_bytes_field};

pub use self::encoding::json_copy_len;

/// The longest error message; parser messages may quote the input.
const MESSAGE_BYTES_MAX: usize = 300;

/// Rewrites an OTLP/JSON `ExportTraceServiceRequest` as protobuf bytes. Checking the spans is left
/// to [`super::request::scan`]. Also returns the unknown fields that may have had spans.
///
/// # Errors
/// [`ModelError::TooLarge`]; [`ModelError::Json`] with line and column when the body is not JSON or
/// a known field has a value of another type; [`ModelError::OtherFormat`] for a well-known format
/// that is not OTLP traces.
pub fn transcode_json(
    body: &[u8],
    limits: &ScanLimits,
) -> Result<(Vec<u8>, IgnoredFields), ModelError> {
    if body.len() > limits.request_bytes_max {
        let bytes_max = limits.request_bytes_max;
        return Err(ModelError::TooLarge { bytes: body.len(), bytes_max });
    }
    let body = encoding::as_utf8(body, limits)?;
    // Protobuf is shorter than the JSON of the same data.
    let mut out =
        TranscodeOutput { bytes: Vec::with_capacity(body.len() / 2), ..TranscodeOutput::default() };
    let mut parser = serde_json::Deserializer::from_slice(&body);
    let format = parser
        .deserialize_any(RequestSeed { out: &mut out })
        .and_then(|format| parser.end().map(|()| format))
        .map_err(|error| json_error(&error))?;
    match format {
        JsonEnvelope::Other(advice) => Err(ModelError::OtherFormat(advice.to_owned())),
        JsonEnvelope::Otlp | JsonEnvelope::Unknown => Ok((out.bytes, out.ignored)),
    }
}

/// Only the protobuf of [`transcode_json`].
///
/// # Errors
/// Those of [`transcode_json`].
pub fn json_to_protobuf(body: &[u8], limits: &ScanLimits) -> Result<Vec<u8>, ModelError> {
    transcode_json(body, limits).map(|(protobuf, _)| protobuf)
}

#[derive(Default)]
struct TranscodeOutput {
    bytes: Vec<u8>,
    /// Number of spans in `bytes`.
    spans: u64,
    ignored: IgnoredFields,
}

fn json_error(error: &serde_json::Error) -> ModelError {
    let (line, column) = (error.line(), error.column());
    let mut message = error.to_string();
    // The position has fields of its own.
    let suffix = format!(" at line {line} column {column}");
    if let Some(stripped) = message.strip_suffix(&suffix) {
        message.truncate(stripped.len());
    }
    if message.len() > MESSAGE_BYTES_MAX {
        let cut = (0..=MESSAGE_BYTES_MAX).rev().find(|at| message.is_char_boundary(*at));
        message.truncate(cut.unwrap_or_default());
        message.push('…');
    }
    ModelError::Json { message, line, column }
}

/// Appends the content of one message.
struct MessageSeed<'o> {
    def: &'static MessageDef,
    out: &'o mut TranscodeOutput,
}

impl<'de> DeserializeSeed<'de> for MessageSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for MessageSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "an object ({})", self.def.name)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let is = |def: &MessageDef| std::ptr::eq(self.def, def);
        let (spans_before, mut unknown) = (self.out.spans, None);
        self.out.spans += u64::from(is(&SPAN));
        while let Some(key) = map.next_key_seed(KeySeed { def: self.def })? {
            match key {
                JsonKey::Unknown(name) => {
                    map.next_value::<IgnoredAny>()?;
                    unknown = unknown.or(Some(name));
                }
                JsonKey::Known(field) if field.repeated => {
                    map.next_value_seed(RepeatedSeed { field, out: self.out })?;
                }
                JsonKey::Known(field) => {
                    let presence = if self.def.any_value {
                        FieldPresence::Explicit
                    } else {
                        FieldPresence::NonZero
                    };
                    map.next_value_seed(ValueSeed { field, presence, out: self.out })?;
                }
            }
        }
        if let Some(name) = unknown
            && (is(&RESOURCE_SPANS) || is(&SCOPE_SPANS))
            && self.out.spans == spans_before
        {
            self.out.ignored.add(self.def.name, format_args!("{name:?}"));
        }
        Ok(())
    }
}

/// Appends every element of a repeated field.
struct RepeatedSeed<'o> {
    field: &'static FieldDef,
    out: &'o mut TranscodeOutput,
}

impl<'de> DeserializeSeed<'de> for RepeatedSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RepeatedSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "an array ({})", self.field.json)
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let RepeatedSeed { field, out } = self;
        loop {
            let seed = ValueSeed { field, presence: FieldPresence::Element, out: &mut *out };
            if elements.next_element_seed(seed)?.is_none() {
                return Ok(());
            }
        }
    }
}

/// When a value is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldPresence {
    /// Zero values are the same as absent ones and left out.
    NonZero,
    /// A member of a `oneof`: written also when zero, absent when null.
    Explicit,
    /// An element of an array: always written, null as zero.
    Element,
}

/// Appends one field with one value.
struct ValueSeed<'o> {
    field: &'static FieldDef,
    presence: FieldPresence,
    out: &'o mut TranscodeOutput,
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let ValueSeed { field, presence, out } = self;
        let form = match field.kind {
            FieldKind::Message(def) => return put_message(field, def, presence, out, deserializer),
            FieldKind::Text => StringFieldFormat::Text,
            FieldKind::Bytes => StringFieldFormat::Base64,
            FieldKind::TraceId => StringFieldFormat::Id { bytes: 16 },
            FieldKind::SpanId => StringFieldFormat::Id { bytes: 8 },
            _ => {
                return NumberSeed { field, presence, out: &mut out.bytes }
                    .deserialize(deserializer);
            }
        };
        let content = BytesSeed { field, form }.deserialize(deserializer)?;
        let written = match &content {
            Some(content) => presence != FieldPresence::NonZero || !content.is_empty(),
            None => presence == FieldPresence::Element,
        };
        if written {
            put_bytes_field(&mut out.bytes, field.number, content.as_deref().unwrap_or_default());
        }
        Ok(())
    }
}

/// Appends a message as a length-delimited field.
fn put_message<'de, D: Deserializer<'de>>(
    field: &'static FieldDef,
    def: &'static MessageDef,
    presence: FieldPresence,
    out: &mut TranscodeOutput,
    deserializer: D,
) -> Result<(), D::Error> {
    let field_start = out.bytes.len();
    let start = begin_message(&mut out.bytes, field.number);
    let sent = OptionalMessage { def, out }.deserialize(deserializer)?;
    if !sent && presence != FieldPresence::Element {
        out.bytes.truncate(field_start);
        return Ok(());
    }
    end_message(&mut out.bytes, start);
    Ok(())
}

/// A message that may be null. Yields whether it was there.
struct OptionalMessage<'o> {
    def: &'static MessageDef,
    out: &'o mut TranscodeOutput,
}

impl<'de> DeserializeSeed<'de> for OptionalMessage<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for OptionalMessage<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "an object ({})", self.def.name)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        MessageSeed { def: self.def, out: self.out }.deserialize(deserializer)?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
