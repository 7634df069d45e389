//! Writes spans in formats that other programs read: Parquet, JSON lines, CSV and OTLP.
//!
//! A [`SpanWriter`] takes a few spans at a time, and returns the file in chunks. So a file may be
//! larger than memory.

mod csv;
mod format;
mod json_lines;
mod options;
mod otlp;
mod parquet;
mod plain_json;
mod table;
mod writer;

pub use format::{ExportFormat, INCOMPLETE_MARKER, UnknownFormat};
pub use options::{ColumnTypeRule, InvalidExportOption, TableOptions, TimestampUnit};
pub use table::{ExtraColumns, SpanRow};
pub use writer::{ExportError, ROW_GROUP_BYTES, SpanWriter};
