//! JSON documents, one after another. Arrays, and the objects in which APIs wrap their results, are
//! streamed. Any other object is a record, which is recognised by its keys. The documents may be
//! part of the output of a program, between the other lines of its log.

mod elasticsearch;
mod go;
mod jaeger;
pub(crate) mod otlp;
pub(crate) mod plain;
mod python;
pub(crate) mod raw;
mod record;
mod scanner;
pub(crate) mod transcode;

use std::borrow::Cow;
use std::io::Read;

use clew_model::otlp::Signal;

use self::plain::as_list;
use self::raw::{RawJson, VALUE_BYTES_MAX, parse_value};
use self::record::JsonRecord;
use self::scanner::{JsonScanner, is_comment};
use crate::collector::SpanCollector;
use crate::container::UNKNOWN_FORMAT;
use crate::error::ReadError;
use crate::table::{TableLayout, TableRow};

/// How deeply arrays and wrappers may be nested around records.
const DEPTH_MAX: u32 = 16;

/// Further columns of a table are left out. Every row is compared with their names.
const COLUMNS_MAX: usize = 300;

/// Whether `text` starts with a document, apart from comments, or has nothing else.
pub(crate) fn is_json(text: &[u8]) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_start);
    let first = lines.find(|line| !line.is_empty() && !is_comment(line));
    matches!(first, None | Some([b'{' | b'[', ..]))
}

pub(crate) fn read_documents(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    JsonReader { scanner: JsonScanner::new(input), collector, is_log: false }.read_all()
}

struct JsonReader<'i, 'c, 's> {
    scanner: JsonScanner<'i>,
    collector: &'c mut SpanCollector<'s>,
    /// Whether spans were printed by an SDK, so that other text is to be expected.
    is_log: bool,
}

impl JsonReader<'_, '_, '_> {
    fn read_all(mut self) -> Result<(), ReadError> {
        let (mut has_document, mut other_line) = (false, None);
        while self.scanner.peek_document()?.is_some() {
            if self.scanner.is_at_document()? {
                has_document = true;
                self.read_document()?;
                continue;
            }
            let text = self.scanner.skip_text()?;
            match text.damaged_line {
                Some(line) => {
                    self.collector.position.line = line;
                    let message = "invalid JSON: a span is not part of a whole document";
                    self.collector.skip("malformed", 0, message);
                }
                None => other_line = other_line.or(text.other_line),
            }
        }
        let Some(line) = other_line else { return Ok(()) };
        if !has_document {
            return Err(ReadError::UnknownFormat(UNKNOWN_FORMAT));
        }
        self.collector.position.line = line;
        match self.is_log {
            true => self.collector.warn("other_text", "lines without spans are left out"),
            false => {
                self.collector.skip("malformed", 0, "invalid JSON: expected an object or an array")
            }
        }
        Ok(())
    }

    fn read_document(&mut self) -> Result<(), ReadError> {
        let result = self.read_value(0);
        self.is_log |= std::mem::take(&mut self.scanner.is_in_log_line);
        let Err(error) = result else { return Ok(()) };
        self.collector.position.line = self.scanner.error_line();
        if !matches!(error, ReadError::Malformed(_) | ReadError::NotUtf8) {
            return Err(error);
        }
        self.collector.skip(error.reason(), 0, error);
        Ok(self.scanner.skip_damaged_document()?)
    }

    fn read_value(&mut self, depth: u32) -> Result<(), ReadError> {
        if depth > DEPTH_MAX {
            return Err(ReadError::Malformed("the JSON is nested too deeply".to_owned()));
        }
        if self.scanner.enter(b'{')? {
            return self.read_object(depth);
        }
        if !self.scanner.enter(b'[')? {
            self.collector.position.line = self.scanner.line;
            if self.scanner.read_value(4)?.is_none_or(|value| value != b"null") {
                self.collector.skip("unknown_format", 0, "a value is neither a span nor a trace");
            }
            return Ok(());
        }
        while self.scanner.next_element()? {
            self.read_value(depth + 1)?;
        }
        Ok(())
    }

    fn read_object(&mut self, depth: u32) -> Result<(), ReadError> {
        let (line, mut record) = (self.scanner.line, JsonRecord::default());
        while let Some(key) = self.scanner.next_key()? {
            match (&*normalize_key(&key), self.scanner.peek()?) {
                // ClickHouse's `JSONCompact` has the names of its columns apart from the rows.
                ("data", b'[') if record.members.contains_key("meta") => self.read_rows(&record.members["meta"], depth)?,
                ("resourcespans" | "batches", b'[') => self.read_resources(Signal::Traces)?,
                ("resourcelogs", b'[') => self.read_resources(Signal::Logs)?,
                ("scopespans" | "instrumentationlibraryspans", b'[') => {
                    return self.read_bare_resource(Signal::Traces, record);
                }
                ("scopelogs", b'[') => return self.read_bare_resource(Signal::Logs, record),
                // Tempo, Jaeger's API v3, and Grafana's query inspector.
                ("trace" | "result" | "response", b'{')
                // Elasticsearch's responses, and their documents.
                | ("hits", b'{' | b'[') | ("source", b'{')
                // Jaeger, Tempo's search, and Grafana's responses and panel data.
                | ("data" | "traces" | "frames" | "series", b'[') => self.read_value(depth + 1)?,
                // Grafana's responses, by the name of the query.
                ("results", b'{') => {
                    self.scanner.enter(b'{')?;
                    while self.scanner.next_key()?.is_some() {
                        self.read_value(depth + 1)?;
                    }
                }
                // Any other API that wraps OTLP, under whatever key.
                (name, b'{' | b'[') if name != "resource" && self.scanner.is_at_otlp_wrapper() => self.read_value(depth + 1)?,
                (name, _) => {
                    let room = self.collector.limits.record_bytes_max.saturating_sub(record.bytes());
                    let value = match JsonRecord::is_other_signal(name) {
                        true => self.scanner.skip_value().map(|()| Some("null".to_owned()))?,
                        false => self.read_text(room)?,
                    };
                    record.add(key, value, room);
                    continue;
                }
            }
            record.is_wrapper = true;
        }
        self.scanner.next_request = None;
        self.is_log |= python::is_span(&record.members) || go::is_span(&record.members);
        self.collector.position.line = line;
        record.convert(self.collector)
    }

    /// Reads an array of records, or of rows whose cells are those of the `columns`.
    fn read_rows(&mut self, columns: &str, depth: u32) -> Result<(), ReadError> {
        let columns = RawJson::new(columns).into_iter().flat_map(RawJson::elements);
        let names = Vec::from_iter(
            columns
                .map(|it| it.get("name").and_then(RawJson::as_name).unwrap_or_default())
                .take(COLUMNS_MAX),
        );
        let Some((layout, _)) = TableLayout::closest(&names) else {
            return self.read_value(depth + 1);
        };
        self.scanner.enter(b'[')?;
        while self.scanner.next_element()? {
            if self.scanner.peek()? != b'[' {
                self.read_value(depth + 1)?;
                continue;
            }
            let text = self.read_text(VALUE_BYTES_MAX)?;
            let row = layout.check_columns(&names, self.collector).and_then(|()| {
                let cells = parse_value(&text.ok_or("the row is too large")?)?;
                Ok(TableRow::new(
                    layout,
                    names.iter().copied().zip(as_list(&cells, "a row")?.iter().cloned()),
                ))
            });
            layout.add_row(row, self.collector)?;
        }
        Ok(())
    }

    /// The text of the next value, unless it is longer than `bytes_max`.
    fn read_text(&mut self, bytes_max: usize) -> Result<Option<String>, ReadError> {
        self.scanner.peek()?;
        self.collector.position.line = self.scanner.line;
        let bytes = self.scanner.read_value(bytes_max)?;
        bytes.map(String::from_utf8).transpose().map_err(|_| ReadError::NotUtf8)
    }
}

/// Protobuf's JSON has keys in lowerCamelCase or snake_case, and Go's encoder in UpperCamelCase.
fn normalize_key(key: &str) -> Cow<'_, str> {
    match key.bytes().any(|byte| byte == b'_' || byte.is_ascii_uppercase()) {
        true => key.replace('_', "").to_ascii_lowercase().into(),
        false => key.into(),
    }
}
