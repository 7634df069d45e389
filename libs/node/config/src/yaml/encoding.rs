//! From bytes to text. Editors on Windows save UTF-8 with a byte order mark, and UTF-16.

use std::borrow::Cow;

use super::YamlError;

/// Stands for bytes that are not text.
pub(super) const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// The text in `bytes`. Bytes that are not UTF-8 become [`REPLACEMENT`], which is harmless in a
/// comment and refused elsewhere. The last line always ends, which the parser relies on.
pub(super) fn decode(bytes: &[u8]) -> Result<String, YamlError> {
    let text: Cow<'_, str> = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8_lossy(rest),
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes).into(),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes).into(),
        // Without a mark: a document begins with an ASCII character.
        [first, 0, ..] if *first != 0 => decode_utf16(bytes, u16::from_le_bytes).into(),
        [0, second, ..] if *second != 0 => decode_utf16(bytes, u16::from_be_bytes).into(),
        _ => String::from_utf8_lossy(bytes),
    };
    if let Some(at) = text.find('\0') {
        let line = text[..at].lines().count().max(1);
        return Err(YamlError::new(line, "this is not text: save the file as UTF-8"));
    }
    let mut text = text.into_owned();
    text.push('\n');
    Ok(text)
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().map(|pair| unit(*pair));
    let mut text: String =
        char::decode_utf16(units).map(|decoded| decoded.unwrap_or(REPLACEMENT)).collect();
    if !rest.is_empty() {
        text.push(REPLACEMENT);
    }
    text
}
