//! Serde visitors that transcode JSON objects and arrays to protobuf, driven by the schema.

use std::fmt::{self, Formatter};

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::number::NumberSeed;
use super::presence::FieldPresence;
use super::text::{BytesSeed, JsonKey, KeySeed, StringFieldFormat, quoted_excerpt};
use crate::otlp::schema::{
    FieldDef, FieldKind, LOG_RECORD, MessageDef, RESOURCE_LOGS, RESOURCE_SPANS, SCOPE_LOGS,
    SCOPE_SPANS, SPAN,
};
use crate::otlp::{IgnoredFields, Signal};
use crate::wire::{begin_message, end_message, put_bytes_field};

#[derive(Default)]
pub(super) struct TranscodeOutput {
    pub(super) signal: Signal,
    pub(super) bytes: Vec<u8>,
    /// Number of spans or log records in `bytes`.
    pub(super) items: u64,
    pub(super) ignored: IgnoredFields,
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

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let is = |def: &MessageDef| std::ptr::eq(self.def, def);
        let (items_before, mut unknown) = (self.out.items, None);
        self.out.items += u64::from(is(&SPAN) || is(&LOG_RECORD));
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
            && [&RESOURCE_SPANS, &SCOPE_SPANS, &RESOURCE_LOGS, &SCOPE_LOGS].into_iter().any(is)
            && self.out.items == items_before
        {
            self.out.ignored.add(self.def.name, format_args!("{name:?}"));
        }
        Ok(())
    }
}

/// Appends every element of a repeated field.
pub(super) struct RepeatedSeed<'o> {
    pub(super) field: &'static FieldDef,
    pub(super) out: &'o mut TranscodeOutput,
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

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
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

/// A nullable message. Yields whether it was present.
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
