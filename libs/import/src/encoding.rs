//! Text that is not UTF-8, as programs on Windows save it.

use std::borrow::Cow;
use std::io::{self, Read};

const CHUNK_BYTES: u64 = 16 << 10;

/// The characters 0x80 to 0x9f of Windows-1252. The others are those of Latin-1.
const WINDOWS_1252: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// UTF-16 or UTF-32.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WideEncoding {
    unit_bytes: usize,
    is_big_endian: bool,
}

impl WideEncoding {
    /// Without a byte order mark, the first characters decide, which are ASCII in all formats.
    pub(crate) fn detect(head: &[u8]) -> Option<WideEncoding> {
        let (unit_bytes, is_big_endian) = match head {
            [0xff, 0xfe, 0, 0, ..] | [9..=126, 0, 0, 0, 9..=126, 0, 0, 0, ..] => (4, false),
            [0, 0, 0xfe, 0xff, 0, ..] | [0, 0, 0, 9..=126, 0, 0, 0, 9..=126, ..] => (4, true),
            [0xff, 0xfe, ..] | [9..=126, 0, 9..=126, 0, 9..=126, 0, ..] => (2, false),
            [0xfe, 0xff, ..] | [0, 9..=126, 0, 9..=126, 0, 9..=126, ..] => (2, true),
            _ => return None,
        };
        Some(WideEncoding { unit_bytes, is_big_endian })
    }

    fn decode_unit(self, bytes: &[u8]) -> u32 {
        let push = |unit: u32, byte: &u8| unit << 8 | u32::from(*byte);
        match self.is_big_endian {
            true => bytes.iter().fold(0, push),
            false => bytes.iter().rev().fold(0, push),
        }
    }
}

/// Reads UTF-16 or UTF-32 as UTF-8. Invalid characters become U+FFFD.
pub(crate) struct Utf8Transcoder<'a> {
    input: &'a mut dyn Read,
    encoding: WideEncoding,
    /// The first half of a surrogate pair, which may be in an earlier chunk than the second.
    high_surrogate: Option<u32>,
    decoded: io::Cursor<String>,
}

impl<'a> Utf8Transcoder<'a> {
    pub(crate) fn new(input: &'a mut dyn Read, encoding: WideEncoding) -> Utf8Transcoder<'a> {
        Utf8Transcoder { input, encoding, high_surrogate: None, decoded: io::Cursor::default() }
    }

    fn decode_chunk(&mut self, chunk: &[u8]) -> String {
        let mut text = String::with_capacity(chunk.len());
        for bytes in chunk.chunks_exact(self.encoding.unit_bytes) {
            let mut unit = self.encoding.decode_unit(bytes);
            match (self.high_surrogate.take(), unit) {
                (Some(high), 0xdc00..=0xdfff) => {
                    unit = 0x10000 + ((high - 0xd800) << 10) + (unit - 0xdc00);
                }
                (Some(_), _) => text.push(char::REPLACEMENT_CHARACTER),
                (None, _) => {}
            }
            match unit {
                0xd800..=0xdbff => self.high_surrogate = Some(unit),
                _ => text.push(char::from_u32(unit).unwrap_or(char::REPLACEMENT_CHARACTER)),
            }
        }
        text
    }
}

impl Read for Utf8Transcoder<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.position() == self.decoded.get_ref().len() as u64 {
            let mut chunk = Vec::new();
            (&mut *self.input).take(CHUNK_BYTES).read_to_end(&mut chunk)?;
            self.decoded = io::Cursor::new(self.decode_chunk(&chunk));
        }
        self.decoded.read(buffer)
    }
}

/// The warning for text that [`decode_text`] had to change.
pub(crate) const NOT_UTF8: &str = "bytes that are not UTF-8 were read as Windows-1252";

/// The text, in which bytes that are not UTF-8 are read as Windows-1252. Owned only in that case.
pub(crate) fn decode_text(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| {
            WINDOWS_1252.chars().nth(usize::from(byte & 0x7f)).unwrap_or(char::from(*byte))
        }));
    }
    Cow::Owned(text)
}
