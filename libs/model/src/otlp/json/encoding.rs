//! The encoding of JSON text. It has to be UTF-8 (RFC 8259 section 8.1), but not all senders
//! comply: programs on Windows write a byte order mark or UTF-16, and others cut strings inside a
//! character.

use std::borrow::Cow;

use crate::ModelError;
use crate::otlp::request::ScanLimits;

const REPLACEMENT: &str = "\u{fffd}";

enum TextEncoding {
    Utf8,
    /// UTF-8 with some invalid bytes.
    Damaged,
    Utf16(fn([u8; 2]) -> u16),
}

/// Returns the encoding of `body` and the text after its byte order mark. Without a mark, the first
/// character decides, since it is ASCII in JSON.
fn detect_encoding(body: &[u8]) -> (TextEncoding, &[u8]) {
    let (little, big) =
        (TextEncoding::Utf16(u16::from_le_bytes), TextEncoding::Utf16(u16::from_be_bytes));
    match body {
        [0xff, 0xfe, rest @ ..] => (little, rest),
        [0xfe, 0xff, rest @ ..] => (big, rest),
        [1..=255, 0, ..] => (little, body),
        [0, 1..=255, ..] => (big, body),
        _ => {
            let rest = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
            let is_utf8 = std::str::from_utf8(rest).is_ok();
            (if is_utf8 { TextEncoding::Utf8 } else { TextEncoding::Damaged }, rest)
        }
    }
}

/// An upper bound for the size of the copy that [`super::json_to_protobuf`] makes of a body that is
/// not UTF-8.
pub fn json_copy_len(body: &[u8], limits: &ScanLimits) -> usize {
    match detect_encoding(body).0 {
        TextEncoding::Utf8 => 0,
        // A replaced byte becomes three; two of UTF-16 become three at most.
        _ => body.len().saturating_mul(3).min(limits.request_bytes_max),
    }
}

/// The text as UTF-8, with U+FFFD in place of invalid characters.
///
/// # Errors
/// [`ModelError::TooLarge`] when it grows too large.
pub(super) fn as_utf8<'b>(
    body: &'b [u8],
    limits: &ScanLimits,
) -> Result<Cow<'b, [u8]>, ModelError> {
    let bytes_max = limits.request_bytes_max;
    let (encoding, text) = detect_encoding(body);
    let mut out = String::new();
    let mut put = |part: &str| {
        if part.len() > bytes_max - out.len() {
            return Err(ModelError::TooLarge { bytes: out.len() + part.len(), bytes_max });
        }
        out.push_str(part);
        Ok(())
    };
    match encoding {
        TextEncoding::Utf8 => return Ok(Cow::Borrowed(text)),
        TextEncoding::Damaged => {
            for chunk in text.utf8_chunks() {
                put(chunk.valid())?;
                if !chunk.invalid().is_empty() {
                    put(REPLACEMENT)?;
                }
            }
        }
        TextEncoding::Utf16(unit) => {
            let (pairs, odd) = text.as_chunks::<2>();
            for character in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
                let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
                put(character.encode_utf8(&mut [0; 4]))?;
            }
            if !odd.is_empty() {
                put(REPLACEMENT)?;
            }
        }
    }
    Ok(Cow::Owned(out.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_text(body: &[u8]) -> String {
        let limits = ScanLimits::default();
        let text = as_utf8(body, &limits).unwrap();
        let copied = if matches!(text, Cow::Owned(_)) { text.len() } else { 0 };
        assert!(copied <= json_copy_len(body, &limits));
        String::from_utf8(text.into_owned()).unwrap()
    }

    #[test]
    fn every_encoding_gives_the_same_text() {
        let text = "{\"a\": \"café 🚀\"}";
        let units: Vec<u16> = text.encode_utf16().collect();
        let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for body in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", &little[..]].concat(),
            [b"\xfe\xff", &big[..]].concat(),
            little,
            big,
        ] {
            assert_eq!(decode_text(&body), text, "{body:?}");
        }
        assert_eq!(decode_text(b""), "");
    }

    #[test]
    fn invalid_characters_are_replaced() {
        assert_eq!(decode_text(b"\"caf\xc3\""), "\"caf\u{fffd}\"");
        assert_eq!(decode_text(b"\"\0\x00\xd8\"\0"), "\"\u{fffd}\"");
        assert_eq!(decode_text(b"{\0}"), "{\u{fffd}");
        let limits = ScanLimits { request_bytes_max: 8, ..ScanLimits::default() };
        let refused = as_utf8(b"\xff\xff\xff", &limits);
        assert!(matches!(refused, Err(ModelError::TooLarge { .. })));
    }
}
