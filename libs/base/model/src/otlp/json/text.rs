//! JSON strings of OTLP/JSON: field names, text, hexadecimal IDs and base64 bytes.

use std::fmt::{self, Formatter};

use base64::Engine as _;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::de::{DeserializeSeed, Deserializer, Error, Unexpected, Visitor};

use crate::id::from_hex;
use crate::otlp::schema::{FieldDef, MessageDef};

const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, CONFIG);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, CONFIG);

/// The longest name of an unknown field that is kept, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The start of a string, for an error. Serde would quote all of it, at up to six times its size.
pub fn quoted_excerpt(text: &str) -> Unexpected<'_> {
    const CHARS_MAX: usize = 64;
    Unexpected::Str(text.char_indices().nth(CHARS_MAX).map_or(text, |(end, _)| &text[..end]))
}

/// A key of a JSON object.
pub(super) enum JsonKey {
    Known(&'static FieldDef),
    /// The truncated name of an unknown field.
    Unknown(String),
}

/// The name of a field.
pub(super) struct KeySeed {
    pub(super) def: &'static MessageDef,
}

impl<'de> DeserializeSeed<'de> for KeySeed {
    type Value = JsonKey;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_bytes(self)
    }
}

impl Visitor<'_> for KeySeed {
    type Value = JsonKey;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        self.visit_bytes(name.as_bytes())
    }

    fn visit_bytes<E: Error>(self, name: &[u8]) -> Result<Self::Value, E> {
        let field = std::str::from_utf8(name).ok().and_then(|name| self.def.field_by_name(name));
        let unknown = || String::from_utf8_lossy(&name[..name.len().min(NAME_BYTES_MAX)]);
        Ok(field.map_or_else(|| JsonKey::Unknown(unknown().into_owned()), JsonKey::Known))
    }
}

/// How a JSON string is decoded.
#[derive(Clone, Copy)]
pub(super) enum StringFieldFormat {
    Text,
    /// An ID of so many bytes: hexadecimal in OTLP/JSON, base64 in other protobuf-JSON.
    Id {
        bytes: usize,
    },
    Base64,
}

/// Yields the content of a `string` or `bytes` field, or `None` for null.
pub(super) struct BytesSeed {
    pub(super) field: &'static FieldDef,
    pub(super) form: StringFieldFormat,
}

impl<'de> DeserializeSeed<'de> for BytesSeed {
    type Value = Option<Vec<u8>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for BytesSeed {
    type Value = Option<Vec<u8>>;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "a string ({})", self.field.json)
    }

    fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        // With `deserialize_bytes`, the parser also yields strings that are not Unicode, which
        // JavaScript produces when it cuts a string in the middle of a character.
        deserializer.deserialize_bytes(self)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        self.visit_bytes(text.as_bytes())
    }

    fn visit_bytes<E: Error>(self, text: &[u8]) -> Result<Self::Value, E> {
        match self.form {
            StringFieldFormat::Text => Ok(Some(without_lone_surrogates(text))),
            // An invalid ID is passed on, so that the scan rejects this one span.
            StringFieldFormat::Id { bytes } => {
                Ok(Some(parse_id(text, bytes).unwrap_or_else(|| text.to_vec())))
            }
            StringFieldFormat::Base64 => {
                let bytes = from_base64(text)
                    .map_err(|error| E::custom(format_args!("{}: {error}", self.field.json)))?;
                Ok(Some(bytes))
            }
        }
    }
}

fn from_base64(text: &[u8]) -> Result<Vec<u8>, base64::DecodeError> {
    let url_safe = text.iter().any(|byte| matches!(byte, b'-' | b'_'));
    if url_safe { BASE64_URL.decode(text) } else { BASE64.decode(text) }
}

/// The ID in a text. Hexadecimal digits would also be valid base64, but are never read as such.
fn parse_id(text: &[u8], bytes: usize) -> Option<Vec<u8>> {
    if text.iter().all(u8::is_ascii_hexdigit) {
        return std::str::from_utf8(text).ok().and_then(from_hex);
    }
    from_base64(text).ok().filter(|id| id.len() == bytes)
}

/// Replaces lone surrogates, which are not valid in UTF-8, with U+FFFD. Other invalid bytes stay,
/// for the scan to reject.
fn without_lone_surrogates(text: &[u8]) -> Vec<u8> {
    if std::str::from_utf8(text).is_ok() {
        return text.to_vec();
    }
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    loop {
        match rest {
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, remaining @ ..] => {
                out.extend_from_slice("\u{fffd}".as_bytes());
                rest = remaining;
            }
            [byte, remaining @ ..] => {
                out.push(*byte);
                rest = remaining;
            }
            [] => return out,
        }
    }
}
