//! From bytes to text. Files and documents are UTF-8, or UTF-16 with a byte order mark, as programs
//! on Windows save it. No other encoding is guessed, because a wrong guess garbles text.
//!
//! What senders send is repaired instead of refused: invalid bytes become U+FFFD. That can triple
//! the length of a text, so callers can find out the length before anything is allocated.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// Why a file is refused, and how to convert it without losing the original.
pub const UNKNOWN_ENCODING: &str = "the text is neither UTF-8 nor UTF-16 with a byte order mark: \
    save a copy as UTF-8, in an editor or with `iconv -f ITS_ENCODING -t UTF-8 FILE > COPY`";

/// Text in an encoding that Clew does not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {UNKNOWN_ENCODING}")]
pub struct EncodingError {
    /// The first line that shows it, counted from 1.
    pub line: usize,
}

/// The text of a file, without its byte order mark.
///
/// # Errors
/// [`EncodingError`] for invalid bytes, and for NUL, which UTF-32 and unmarked UTF-16 are full of.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _, is_invalid) = UTF_8.decode(bytes);
    match text.find(|c| c == '\0' || (is_invalid && c == char::REPLACEMENT_CHARACTER)) {
        Some(at) => Err(EncodingError { line: text[..at].matches('\n').count() + 1 }),
        None => Ok(text),
    }
}

/// Decodes a file that is too large for [`decode`]. Without the mark of UTF-16, the bytes pass
/// unchecked, so the file may also be binary. Half a character of UTF-16 becomes U+FFFD.
pub fn decode_stream(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}

/// The repaired text of a request, or `None` if a copy is needed that exceeds `bytes_max`.
pub fn decode_lossy(bytes: &[u8], bytes_max: usize) -> Option<Cow<'_, str>> {
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    // The library would allocate three times the size before the limit could be checked.
    if encoding == UTF_8 {
        return repair(&bytes[mark..], bytes_max);
    }
    Some(encoding.decode_with_bom_removal(bytes).0).filter(|text| text.len() <= bytes_max)
}

/// The pieces that make up the repaired text.
pub(crate) fn repaired_pieces(bytes: &[u8]) -> impl Iterator<Item = &str> {
    bytes
        .utf8_chunks()
        .flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "\u{fffd}" }])
}

/// The length of the repaired text, or `None` if it exceeds `bytes_max`.
pub fn repaired_len(bytes: &[u8], bytes_max: usize) -> Option<usize> {
    let add = |sum: usize, piece: &str| Some(sum + piece.len()).filter(|sum| *sum <= bytes_max);
    match str::from_utf8(bytes) {
        Ok(text) => add(0, text),
        Err(_) => repaired_pieces(bytes).try_fold(0, add),
    }
}

/// The repaired text, or `None` if a copy is needed that would exceed `bytes_max`.
pub fn repair(bytes: &[u8], bytes_max: usize) -> Option<Cow<'_, str>> {
    if let Ok(text) = str::from_utf8(bytes) {
        return Some(Cow::Borrowed(text));
    }
    let mut text = String::with_capacity(repaired_len(bytes, bytes_max)?);
    text.extend(repaired_pieces(bytes));
    Some(Cow::Owned(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn utf8_and_marked_utf16_give_the_same_text() {
        for text in ["", "a", "name: Zoë 🚀 \u{fffd}\r\n"] {
            let marked = format!("\u{feff}{text}");
            let (little, big) =
                (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
            for file in [text.as_bytes(), marked.as_bytes(), little.as_slice(), big.as_slice()] {
                assert_eq!(decode(file).unwrap(), text, "{file:?}");
                assert_eq!(decode_lossy(file, 100).unwrap(), text, "{file:?}");
                assert_eq!(std::io::read_to_string(decode_stream(file)).unwrap(), text, "{file:?}");
            }
        }
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        let utf32 = "\u{feff}a\n".chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
        for (file, line) in [
            (b"a: 1\nb: gr\xfcn\n".to_vec(), 2),
            (b"\xff\xfe\n\0\n\0\x00\xd8a\0".to_vec(), 3),
            (utf16("a: 1\n", u16::to_le_bytes), 1),
            (utf16("a: 1\n", u16::to_be_bytes), 1),
            (utf32, 1),
        ] {
            assert_eq!(decode(&file), Err(EncodingError { line }), "{file:?}");
        }
    }

    #[test]
    fn a_request_is_repaired_within_the_limit() {
        assert_eq!(decode_lossy(b"\xef\xbb\xbfcaf\xc3", 6).unwrap(), "caf\u{fffd}");
        assert_eq!(decode_lossy(b"\xff\xfea\0\x00\xd8", 4).unwrap(), "a\u{fffd}");
        assert_eq!(decode_lossy(b"\xff\xfea\0\x00\xd8", 3), None);
    }

    #[test]
    fn the_limit_applies_to_the_repaired_text() {
        for bytes in [&b"caf\xc3"[..], b"\xff\xffa", b"\xf0\x9f\x9a"] {
            let expected = String::from_utf8_lossy(bytes);
            assert_eq!(repair(bytes, expected.len() - 1), None);
            assert_eq!(repair(bytes, expected.len()), Some(expected));
        }
    }
}
