//! The CSV that Grafana's inspector downloads. Its delimiter depends on the browser's language.

use std::borrow::Cow;
use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read};

use csv::{ByteRecord, ReaderBuilder};
use serde_json::Value;

use super::row::FrameRow;
use super::{add_row, find_column, has_spans};
use crate::collector::SpanCollector;
use crate::encoding::{NOT_UTF8, decode_text};
use crate::error::ReadError;
use crate::json::raw::VALUE_BYTES_MAX;

const FORMAT: &str = "Grafana CSV";

const DELIMITERS: [u8; 4] = *b",;\t|";

/// Whether the text has the header of a trace. Lines may come before it, such as Excel's `sep=;`.
pub(crate) fn is_csv(head: &[u8]) -> bool {
    head.split(|byte| *byte == b'\n').any(|line| find_delimiter(line).is_some())
}

/// The delimiter with which `line` is the header of a trace.
fn find_delimiter(line: &[u8]) -> Option<u8> {
    let line = String::from_utf8_lossy(line);
    DELIMITERS.into_iter().find(|delimiter| {
        let names = || line.split([char::from(*delimiter), '\r']);
        has_spans(|column| names().any(|name| find_column(name) == Some(column)))
    })
}

pub(crate) fn read_csv(
    input: &mut dyn Read,
    collector: &mut SpanCollector<'_>,
) -> Result<(), ReadError> {
    let row_bytes = Cell::new(0);
    let mut input = BufReader::new(RowLimiter { input, row_bytes: &row_bytes });
    let (mut header, mut lines_before) = (Vec::new(), 0);
    let delimiter = loop {
        header.clear();
        if input.read_until(b'\n', &mut header)? == 0 {
            return Err(ReadError::Truncated);
        }
        match find_delimiter(&header) {
            Some(delimiter) => break delimiter,
            None => lines_before += 1,
        }
    };
    let mut builder = ReaderBuilder::new();
    let mut rows = builder.delimiter(delimiter).flexible(true).from_reader(header.chain(input));
    let names = rows.byte_headers().map_err(io::Error::from)?;
    let columns: Vec<_> = names.iter().map(|name| find_column(&decode_text(name))).collect();
    let mut record = ByteRecord::new();
    while rows.read_byte_record(&mut record).map_err(io::Error::from)? {
        row_bytes.set(0);
        collector.position.line = lines_before + record.position().map_or(0, csv::Position::line);
        if record.iter().all(|cell| cell.trim_ascii().is_empty()) {
            continue;
        }
        let has_extra_cell = record.iter().skip(columns.len()).any(|cell| !cell.is_empty());
        if has_extra_cell || columns.iter().skip(record.len()).any(Option::is_some) {
            let (cells, names) = (record.len(), columns.len());
            let message = format_args!("the row has {cells} cells, but the header has {names}");
            collector.warn("cell_count", message);
        }
        let cells = columns.iter().zip(&record).filter_map(|(name, cell)| {
            let text = decode_text(cell.trim_ascii());
            if let Cow::Owned(_) = text {
                collector.warn("not_utf8", NOT_UTF8);
            }
            Some(((*name)?, Value::from(text)))
        });
        let row = Ok(FrameRow(cells.collect()));
        add_row(FORMAT, row, collector)?;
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
