//! A table in CSV. Its delimiter depends on the language of the browser or spreadsheet that saved it.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read};

use csv::{ByteRecord, ReaderBuilder};
use serde_json::Value;

use super::{TableLayout, TableRow, clickhouse};
use crate::collector::SpanCollector;
use crate::error::ReadError;
use crate::json::raw::VALUE_BYTES_MAX;

const DELIMITERS: [u8; 4] = *b",;\t|";

/// Whether the text has a header of spans. Lines may come before it, such as Excel's `sep=;`.
pub(crate) fn is_csv(head: &[u8]) -> bool {
    head.split(|byte| *byte == b'\n').any(|line| recognise_header(line).is_some())
}

/// The delimiter with which `line` is a header of spans, and their layout.
fn recognise_header(line: &[u8]) -> Option<(u8, TableLayout)> {
    let line = String::from_utf8_lossy(line);
    DELIMITERS.into_iter().find_map(|delimiter| {
        let names = Vec::from_iter(line.split([char::from(delimiter), '\r', '\n']));
        Some((delimiter, TableLayout::closest(&names)?.0))
    })
}

pub(crate) fn read_csv(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let row_bytes = Cell::new(0);
    let mut input = BufReader::new(RowLimiter { input, row_bytes: &row_bytes });
    let (mut header, mut lines_before) = (Vec::new(), 0);
    let (delimiter, layout) = loop {
        header.clear();
        if input.read_until(b'\n', &mut header)? == 0 {
            return Err(ReadError::Truncated);
        }
        match recognise_header(&header) {
            Some(found) => break found,
            None => lines_before += 1,
        }
    };
    let has_escapes =
        layout == TableLayout::ClickHouse && delimiter == b'\t' && !header.contains(&b'"');
    // Spaces belong to a name, unless the header shows that they follow every delimiter.
    let is_padded = header.windows(2).any(|pair| pair == [delimiter, b' ']);
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).quoting(!has_escapes).flexible(true);
    let mut rows = builder.from_reader(header.chain(input));
    let names = rows.byte_headers().map_err(io::Error::from)?.iter();
    let find_key = |name: &[u8]| layout.signature().find_key(str::from_utf8(name).ok()?);
    let columns = Vec::from_iter(names.map(find_key));
    collector.position.line = lines_before + 1;
    let names = Vec::from_iter(columns.iter().flatten().copied());
    layout.check_columns(&names, collector).map_err(ReadError::Malformed)?;
    let mut record = ByteRecord::new();
    while rows.read_byte_record(&mut record).map_err(io::Error::from)? {
        row_bytes.set(0);
        collector.position.line = lines_before + record.position().map_or(0, csv::Position::line);
        // The fence ends a table that was copied from Markdown.
        if record.iter().all(|cell| matches!(cell.trim_ascii(), b"" | b"```")) {
            continue;
        }
        // Files that were joined repeat the header, and ClickHouse may put the types below it.
        let is_header = |(column, cell): (&Option<&str>, &[u8])| {
            *column == layout.signature().required.first().copied()
                && (cell == b"String" || find_key(cell) == *column)
        };
        if columns.iter().zip(&record).any(is_header) {
            continue;
        }
        if record.iter().any(|cell| str::from_utf8(cell).is_err()) {
            collector.skip(ReadError::NotUtf8.reason(), 1, ReadError::NotUtf8);
            continue;
        }
        let has_extra_cell = record.iter().skip(columns.len()).any(|cell| !cell.is_empty());
        if has_extra_cell || columns.iter().skip(record.len()).any(Option::is_some) {
            let (cells, names) = (record.len(), columns.len());
            let message = format!("the row has {cells} cells, but the header has {names}");
            // The last columns of these tables have the attributes.
            if layout != TableLayout::Grafana {
                collector.skip("malformed_span", 1, message);
                continue;
            }
            collector.warn("cell_count", message);
        }
        let cells = columns.iter().zip(&record).filter_map(|(name, cell)| {
            let cell = if is_padded { cell.trim_ascii() } else { cell };
            let (name, text) = ((*name)?, str::from_utf8(cell).ok()?);
            let cell = match layout {
                TableLayout::Grafana => Value::from(text.trim_ascii()),
                // The apostrophe keeps a spreadsheet from running the text as a formula.
                TableLayout::Export => Value::from(text.strip_prefix('\'').unwrap_or(text)),
                TableLayout::ClickHouse if has_escapes => {
                    clickhouse::unescape_cell(name, text).into()
                }
                TableLayout::ClickHouse => text.into(),
            };
            Some((name, cell))
        });
        let row = TableRow(cells.collect());
        layout.add_row(Ok(row), collector)?;
    }
    Ok(())
}

/// Fails if a row gets too long, as it does after a quote that is never closed.
struct RowLimiter<'a> {
    input: &'a mut dyn Read,
    row_bytes: &'a Cell<usize>,
}

impl Read for RowLimiter<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.row_bytes.get() > VALUE_BYTES_MAX {
            return Err(io::Error::other(format!("a row has more than {VALUE_BYTES_MAX} bytes")));
        }
        let count = self.input.read(buffer)?;
        self.row_bytes.set(self.row_bytes.get() + count);
        Ok(count)
    }
}
