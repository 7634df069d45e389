//! Reads Zipkin's JSON. Like Zipkin, it takes `null` for a missing field, numbers in quotes, and
//! tags that are not strings.

use std::collections::BTreeMap;
use std::fmt::{self, Formatter};
use std::marker::PhantomData;

use clew_model::otlp::json::quoted_excerpt;
use clew_model::otlp::writer::OtlpRequest;
use clew_model::utf8;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::span::{PARTS_MAX, ZipkinAnnotation, ZipkinSpan};
use crate::to_otlp::{RequestBuilder, ZipkinError};

/// The longest message about malformed JSON, which may quote the input.
const MESSAGE_CHARS_MAX: usize = 300;

/// Translates a list of spans, a list of such lists, or a single span.
///
/// # Errors
/// [`ZipkinError`] if the JSON is something else, or the result would exceed `bytes_max`.
pub fn json_to_otlp(json: &[u8], bytes_max: usize) -> Result<OtlpRequest, ZipkinError> {
    // One bad byte in a tag must not cost the whole batch.
    let text = utf8::decode_lossy(json, bytes_max).ok_or(ZipkinError::TooLarge)?;
    let mut reader = serde_json::Deserializer::from_str(&text);
    let mut builder = RequestBuilder::new(bytes_max);
    match SpanSink(&mut builder).deserialize(&mut reader).and_then(|()| reader.end()) {
        Ok(()) => Ok(builder.finish()),
        Err(_) if builder.is_too_large() => Err(ZipkinError::TooLarge),
        Err(error) => {
            Err(ZipkinError::Malformed(error.to_string().chars().take(MESSAGE_CHARS_MAX).collect()))
        }
    }
}

/// Translates each span as soon as it is read. `serde_json` limits the depth of lists.
struct SpanSink<'a>(&'a mut RequestBuilder);

impl<'de> DeserializeSeed<'de> for SpanSink<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for SpanSink<'_> {
    type Value = ();

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a span or a list of spans")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(SpanSink(self.0))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<(), A::Error> {
        let span = ZipkinSpan::deserialize(MapAccessDeserializer::new(fields))?;
        if span.binary_annotations.is_some() {
            return Err(A::Error::custom("binaryAnnotations belong to API v1: send version 2"));
        }
        if span.trace_id.is_none() && span.id.is_none() {
            return Err(A::Error::custom("an object has neither traceId nor id"));
        }
        self.0.add(span).map_err(A::Error::custom)
    }
}

/// A string, number or boolean as text, or `None` for `null`.
struct ScalarText(Option<String>);

impl<'de> Deserialize<'de> for ScalarText {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<ScalarText, D::Error> {
        from.deserialize_any(ScalarVisitor).map(ScalarText)
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Option<String>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a number")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Some(value.to_owned()))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }
}

/// Grafana writes fractions, which are rounded. A negative time is unknown, as in Zipkin.
#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
pub(crate) fn micros<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
    let Some(text) = ScalarText::deserialize(from)?.0 else { return Ok(0) };
    let rounded = |_| text.parse::<f64>().map(|number| number.round() as u64);
    text.parse().or_else(rounded).map_err(|_| D::Error::custom("a time is not a number"))
}

/// Clients send -1 or 0 for an unknown port.
pub(crate) fn port<'de, D: Deserializer<'de>>(from: D) -> Result<u16, D::Error> {
    Ok(ScalarText::deserialize(from)?.0.and_then(|text| text.parse().ok()).unwrap_or(0))
}

pub(crate) fn non_text<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Option<T>, D::Error> {
    NonTextSeed(PhantomData).deserialize(from)
}

/// Reads an optional object or boolean. Unlike a derived visitor, it quotes only the start of a
/// string that it finds instead.
struct NonTextSeed<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> DeserializeSeed<'de> for NonTextSeed<T> {
    type Value = Option<T>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Option<T>, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for NonTextSeed<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("an object, or a boolean for a flag")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_unit<E>(self) -> Result<Option<T>, E> {
        Ok(None)
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<Option<T>, E> {
        T::deserialize(flag.into_deserializer()).map(Some)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Option<T>, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields)).map(Some)
    }
}

pub(crate) fn tags<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    from.deserialize_any(TagsVisitor)
}

struct TagsVisitor;

impl<'de> Visitor<'de> for TagsVisitor {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("an object of tags")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(BTreeMap::new())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut tags = BTreeMap::new();
        while let Some((key, ScalarText(value))) = entries.next_entry()? {
            if tags.len() <= PARTS_MAX {
                tags.extend(value.map(|value| (key, value)));
            }
        }
        Ok(tags)
    }
}

pub(crate) fn annotations<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<ZipkinAnnotation>, D::Error> {
    from.deserialize_any(AnnotationsVisitor)
}

struct AnnotationsVisitor;

impl<'de> Visitor<'de> for AnnotationsVisitor {
    type Value = Vec<ZipkinAnnotation>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a list of annotations")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(quoted_excerpt(text), &self))
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Vec::new())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut annotations = Vec::new();
        while let Some(annotation) = list.next_element_seed(NonTextSeed(PhantomData))? {
            if annotations.len() <= PARTS_MAX {
                annotations.extend(annotation);
            }
        }
        Ok(annotations)
    }
}
