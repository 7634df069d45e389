//! The outermost object of a body: a request, a response that wraps one, or another format.

use std::fmt::{self, Formatter};

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::message::{RepeatedSeed, TranscodeOutput};
use super::text::{JsonKey, KeySeed, quoted_excerpt};
use crate::otlp::Signal;
use crate::otlp::schema::{LOGS_DATA, MessageDef, TRACES_DATA};

/// The fields in which query APIs return OTLP: version 2 of Tempo's, and version 3 of Jaeger's.
const WRAPPERS: [&str; 2] = ["trace", "result"];

/// Fields by which other formats are recognised, each with what to do instead.
const OTHER_FORMATS: [(&str, &str); 6] = [
    ("data", "it looks like Jaeger's JSON: convert it to OTLP"),
    ("traces", "it looks like the result of a search: send the traces themselves"),
    ("resourceSpans", "it has spans: send them to /v1/traces"),
    ("resourceLogs", "it has logs: send them to /v1/logs"),
    ("resourceMetrics", "it has metrics, and this server only stores traces and their logs"),
    ("resourceProfiles", "it has profiles, and this server only stores traces and their logs"),
];

/// The detected format of a top-level object.
#[derive(Clone, Copy)]
pub(super) enum JsonEnvelope {
    /// It has the resources of the expected signal, even if they are empty.
    Otlp,
    /// Another format, with advice for the sender.
    Other(&'static str),
    /// It is empty, or only has unknown fields.
    Unknown,
}

/// Appends the content of a request.
pub(super) struct RequestSeed<'o> {
    pub(super) out: &'o mut TranscodeOutput,
}

impl RequestSeed<'_> {
    fn def(&self) -> &'static MessageDef {
        match self.out.signal {
            Signal::Traces => &TRACES_DATA,
            Signal::Logs => &LOGS_DATA,
        }
    }
}

impl<'de> Visitor<'de> for RequestSeed<'_> {
    type Value = JsonEnvelope;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "an object with {}", self.def().fields[0].json)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<JsonEnvelope, A::Error> {
        let def = self.def();
        let RequestSeed { out } = self;
        let (items_before, mut is_otlp) = (out.items, false);
        let (mut unknown, mut other) = (None, None);
        while let Some(key) = map.next_key_seed(KeySeed { def })? {
            match key {
                JsonKey::Known(field) => {
                    map.next_value_seed(RepeatedSeed { field, out })?;
                    is_otlp = true;
                }
                JsonKey::Unknown(name) if WRAPPERS.contains(&&*name) => {
                    match map.next_value_seed(WrappedSeed { out })? {
                        JsonEnvelope::Otlp => is_otlp = true,
                        _ => unknown = unknown.or(Some(name)),
                    }
                }
                JsonKey::Unknown(name) => {
                    map.next_value::<IgnoredAny>()?;
                    match OTHER_FORMATS.iter().find(|(field, _)| *field == name) {
                        Some(format) => other = other.or(Some(format)),
                        None => unknown = unknown.or(Some(name)),
                    }
                }
            }
        }
        let unknown = unknown.as_deref().filter(|_| out.items == items_before);
        // These hold data, so they deserve a warning even next to spans.
        if let Some(name) = other.map(|(name, _)| *name).or(unknown) {
            out.ignored.add(def.name, format_args!("{name:?}"));
        }
        Ok(match other {
            _ if is_otlp => JsonEnvelope::Otlp,
            Some((_, advice)) => JsonEnvelope::Other(advice),
            None => JsonEnvelope::Unknown,
        })
    }
}

/// The value of a wrapping field. If it is not an object, it is ignored like any unknown field.
struct WrappedSeed<'o> {
    out: &'o mut TranscodeOutput,
}

impl<'de> DeserializeSeed<'de> for WrappedSeed<'_> {
    type Value = JsonEnvelope;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<JsonEnvelope, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for WrappedSeed<'_> {
    type Value = JsonEnvelope;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<JsonEnvelope, A::Error> {
        RequestSeed { out: self.out }.visit_map(map)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<JsonEnvelope, A::Error> {
        IgnoredAny.visit_seq(elements).map(|_| JsonEnvelope::Unknown)
    }

    fn visit_unit<E: Error>(self) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<JsonEnvelope, E> {
        Ok(JsonEnvelope::Unknown)
    }
}
