//! Finds the structure of JSON in a stream, without parsing its values.
//!
//! `serde_json` parses the values afterwards. It cannot do this part: it has no limit on the size
//! of a value, and cannot continue after an error.

use std::io::{self, Read};

use crate::error::ReadError;

const CHUNK_BYTES: usize = 16 << 10;

/// Longer keys are unknown anyway.
const KEY_BYTES_MAX: usize = 256;

/// How the lines of the collector's file exporter start.
pub(super) const OTLP_LINE: &[&[u8]] = &[b"{\"resourceSpans\"", b"{\"resourceLogs\""];

/// How the messages of Java's logging exporter start.
pub(super) const RESOURCE_LINE: &[&[u8]] = &[b"{\"resource\":"];

/// Text with one of these is a damaged document, and not just a line of a log.
const SPAN_FRAGMENTS: [&[u8]; 5] =
    [b"\"spanId\"", b"\"spanId\\\"", b"\"span_id\"", b"\"end_time\"", b"}]}]"];

/// How far to look for the first element of an array.
const ARRAY_LOOKAHEAD: usize = 64;

/// How far to look into a value for OTLP.
const WRAPPER_LOOKAHEAD: usize = 1_024;

/// How the content of an OTLP request starts, without white space.
const OTLP_MEMBERS: [&[u8]; 3] =
    [b"\"resourceSpans\":[", b"\"resource_spans\":[", b"\"resourceLogs\":["];

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

pub(super) fn is_comment(line: &[u8]) -> bool {
    matches!(line, [b'#', b' ', ..] | [b'/', b'/', b' ', ..] | [b'`', b'`', b'`', ..])
}

/// What was between two documents.
#[derive(Default)]
pub(super) struct SkippedText {
    /// The first line without a document.
    pub(super) other_line: Option<u64>,
    /// The first line with a part of a span.
    pub(super) damaged_line: Option<u64>,
}

pub(super) struct JsonScanner<'a> {
    input: &'a mut dyn Read,
    buffer: Vec<u8>,
    at: usize,
    /// Counted from 1.
    pub(super) line: u64,
    /// Inside an OTLP request, how the next one would start. Such a line shows that the previous
    /// one was cut off.
    pub(super) next_request: Option<&'static [&'static [u8]]>,
    /// Whether the document follows the prefix of a logger, so that it must end in its line.
    pub(super) is_in_log_line: bool,
    /// Whether the last error left the position at the start of a line.
    is_at_line_start: bool,
    /// An error that occurred while looking ahead. What is before it can still be read.
    later_error: Option<io::Error>,
}

impl<'a> JsonScanner<'a> {
    pub(super) fn new(input: &'a mut dyn Read) -> JsonScanner<'a> {
        let buffer = Vec::new();
        JsonScanner {
            input,
            buffer,
            at: 0,
            line: 1,
            next_request: None,
            is_in_log_line: false,
            is_at_line_start: false,
            later_error: None,
        }
    }

    /// The first byte of the next document, if there is one.
    pub(super) fn peek_document(&mut self) -> Result<Option<u8>, ReadError> {
        self.next_request = None;
        loop {
            match self.skip_whitespace()? {
                // Files that were concatenated each bring their own mark.
                Some(0xef) if self.starts_with(UTF8_BOM)? => self.at += UTF8_BOM.len(),
                // Separators of `application/json-seq` and of pasted documents; padding.
                Some(0x1e | b',' | 0 | 0x1a) => self.at += 1,
                // Comments, and the fences of a block that was copied from Markdown.
                Some(b'#' | b'/' | b'`') if self.is_at_comment()? => {
                    while self.fill(1)? && self.buffer[self.at] != b'\n' {
                        self.at += 1;
                    }
                }
                next => {
                    self.next_request =
                        self.starts_with_any(RESOURCE_LINE)?.then_some(RESOURCE_LINE);
                    return Ok(next);
                }
            }
        }
    }

    /// The first byte of the next token.
    pub(super) fn peek(&mut self) -> Result<u8, ReadError> {
        self.skip_whitespace()?.ok_or(ReadError::Truncated)
    }

    /// Consumes `bracket` if it comes next.
    pub(super) fn enter(&mut self, bracket: u8) -> Result<bool, ReadError> {
        let is_next = self.peek()? == bracket;
        self.at += usize::from(is_next);
        Ok(is_next)
    }

    /// Moves to the next element of an array, or past its end.
    pub(super) fn next_element(&mut self) -> Result<bool, ReadError> {
        self.enter(b',')?;
        Ok(!self.enter(b']')?)
    }

    /// Moves to the next value of an object and returns its key, or moves past its end.
    pub(super) fn next_key(&mut self) -> Result<Option<String>, ReadError> {
        self.enter(b',')?;
        if self.enter(b'}')? {
            return Ok(None);
        }
        if self.peek()? != b'"' {
            return Err(self.unexpected("a key in quotes"));
        }
        let key = self.read_value(KEY_BYTES_MAX)?;
        if !self.enter(b':')? {
            return Err(self.unexpected("a colon"));
        }
        Ok(Some(key.and_then(|key| serde_json::from_slice(&key).ok()).unwrap_or_default()))
    }

    pub(super) fn skip_value(&mut self) -> Result<(), ReadError> {
        self.read_value(0).map(drop)
    }

    /// Consumes a value, and returns its text unless that is longer than `bytes_max`.
    pub(super) fn read_value(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, ReadError> {
        if matches!(self.peek()?, b'}' | b']' | b',' | b':') {
            return Err(self.unexpected("a value"));
        }
        let (mut value, mut state) = (Some(Vec::new()), ValueState::default());
        loop {
            if !self.fill(1)? {
                return Err(ReadError::Truncated);
            }
            let rest = &self.buffer[self.at..];
            let (length, stop) = state.advance(rest);
            value = value.filter(|value| value.len() + length <= bytes_max);
            if let Some(value) = &mut value {
                value.extend_from_slice(&rest[..length]);
            }
            self.at += length;
            match stop {
                ValueStop::End => return Ok(value),
                ValueStop::LineFeed => self.pass_line_feed(state.is_in_string)?,
                ValueStop::MoreInput => {}
            }
        }
    }

    /// Whether an object or an array starts here, and not a line such as `[main] INFO`.
    pub(super) fn is_at_document(&mut self) -> io::Result<bool> {
        if !self.starts_with(b"[")? {
            return self.starts_with(b"{");
        }
        self.fill(ARRAY_LOOKAHEAD)?;
        let element = self.buffer[self.at + 1..].trim_ascii_start();
        Ok(matches!(element, [] | [b'{' | b'[' | b']' | b'"', ..]) || element.starts_with(b"null"))
    }

    /// Whether the next value has an OTLP request near its start.
    pub(super) fn is_at_otlp_wrapper(&mut self) -> bool {
        self.later_error = self.fill(WRAPPER_LOOKAHEAD).err().or(self.later_error.take());
        let ahead = &self.buffer[self.at..self.buffer.len().min(self.at + WRAPPER_LOOKAHEAD)];
        let (mut state, mut end) = (ValueState::default(), 0);
        loop {
            let (length, stop) = state.advance(&ahead[end..]);
            end += length;
            let ValueStop::LineFeed = stop else { break };
            end += 1;
        }
        let text =
            Vec::from_iter(ahead[..end].iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
        (0..text.len()).any(|at| {
            text[at] == b'"' && OTLP_MEMBERS.iter().any(|member| text[at..].starts_with(member))
        })
    }

    /// After an error, moves to the next document in a later line.
    pub(super) fn skip_damaged_document(&mut self) -> io::Result<()> {
        if !std::mem::take(&mut self.is_at_line_start) {
            while self.fill(1)? && self.buffer[self.at] != b'\n' {
                self.at += 1;
            }
        } else if self.is_at_document()? {
            return Ok(());
        }
        self.skip_text().map(drop)
    }

    /// Moves to the next document at the start of a line, or to OTLP after the prefix of a logger.
    pub(super) fn skip_text(&mut self) -> io::Result<SkippedText> {
        let (mut text, mut previous) = (SkippedText::default(), b'\n');
        while self.fill(1)? {
            let byte = self.buffer[self.at];
            // An element of an array is part of a document whose start is missing.
            if byte == b'{'
                && !matches!(previous, b',' | b'[')
                && (self.starts_with_any(OTLP_LINE)? || self.starts_with_any(RESOURCE_LINE)?)
            {
                self.is_in_log_line = true;
                return Ok(text);
            }
            if matches!(byte, b'"' | b'}') && self.starts_with_any(&SPAN_FRAGMENTS)? {
                text.damaged_line.get_or_insert(self.line);
            }
            self.at += 1;
            previous = if byte == b' ' { previous } else { byte };
            if byte == b'\n' {
                text.other_line.get_or_insert(self.line);
                self.line += 1;
                if self.is_at_document()? {
                    break;
                }
            }
        }
        text.other_line.get_or_insert(self.line);
        Ok(text)
    }

    /// The line in which the last error is.
    pub(super) fn error_line(&self) -> u64 {
        self.line - u64::from(self.is_at_line_start)
    }

    pub(super) fn unexpected(&self, expected: &str) -> ReadError {
        let found = self.buffer.get(self.at).copied().unwrap_or_default().escape_ascii();
        ReadError::Malformed(format!("invalid JSON: expected {expected}, found `{found}`"))
    }

    fn skip_whitespace(&mut self) -> Result<Option<u8>, ReadError> {
        while self.fill(1)? {
            match self.buffer[self.at] {
                b'\n' => self.pass_line_feed(false)?,
                b' ' | b'\t' | b'\r' => self.at += 1,
                byte => return Ok(Some(byte)),
            }
        }
        Ok(None)
    }

    fn pass_line_feed(&mut self, is_in_string: bool) -> Result<(), ReadError> {
        self.at += 1;
        self.line += 1;
        let starts_request =
            self.next_request.map_or(Ok(false), |start| self.starts_with_any(start))?;
        if is_in_string || self.is_in_log_line || starts_request {
            self.is_at_line_start = true;
            return Err(ReadError::Malformed("invalid JSON: the line is cut off".to_owned()));
        }
        Ok(())
    }

    fn is_at_comment(&mut self) -> io::Result<bool> {
        self.fill(3)?;
        Ok(is_comment(&self.buffer[self.at..]))
    }

    fn starts_with(&mut self, prefix: &[u8]) -> io::Result<bool> {
        Ok(self.fill(prefix.len())? && self.buffer[self.at..].starts_with(prefix))
    }

    fn starts_with_any(&mut self, prefixes: &[&[u8]]) -> io::Result<bool> {
        prefixes.iter().try_fold(false, |found, prefix| Ok(found || self.starts_with(prefix)?))
    }

    /// Returns whether `count` more bytes are in the buffer.
    #[inline]
    fn fill(&mut self, count: usize) -> io::Result<bool> {
        while self.buffer.len() - self.at < count {
            self.later_error.take().map_or(Ok(()), Err)?;
            self.buffer.drain(..self.at);
            self.at = 0;
            let kept = self.buffer.len();
            self.buffer.resize(kept + CHUNK_BYTES, 0);
            let read = self.input.read(&mut self.buffer[kept..]);
            self.buffer.truncate(kept + read.as_ref().map_or(0, |count| *count));
            match read {
                Ok(0) => return Ok(false),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(true)
    }
}

/// Where the scanner is within a value.
#[derive(Default)]
struct ValueState {
    depth: u64,
    is_in_string: bool,
    is_escaped: bool,
}

enum ValueStop {
    End,
    LineFeed,
    MoreInput,
}

impl ValueState {
    /// Returns how many of `bytes` belong to the value, up to the next line feed.
    fn advance(&mut self, bytes: &[u8]) -> (usize, ValueStop) {
        for (at, byte) in bytes.iter().enumerate() {
            let is_outermost = self.depth == 0;
            match (self.is_in_string, *byte) {
                (false, b',' | b'}' | b']' | b' ' | b'\t' | b'\r' | b'\n') if is_outermost => {
                    return (at, ValueStop::End);
                }
                (_, b'\n') => return (at, ValueStop::LineFeed),
                (true, _) if self.is_escaped => self.is_escaped = false,
                (true, b'\\') => self.is_escaped = true,
                (true, b'"') if is_outermost => return (at + 1, ValueStop::End),
                (_, b'"') => self.is_in_string = !self.is_in_string,
                (false, b'{' | b'[') => self.depth += 1,
                (false, b'}' | b']') if self.depth == 1 => return (at + 1, ValueStop::End),
                (false, b'}' | b']') => self.depth -= 1,
                _ => {}
            }
        }
        (bytes.len(), ValueStop::MoreInput)
    }
}
