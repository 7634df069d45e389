//! Where a page and its columns are in a block.

use std::ops::Range;

use clew_model::TraceId;

use super::footer::FormatVersion;

/// An entry of the page directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageEntry {
    /// The ID of its first trace.
    pub first_trace: TraceId,
    /// Its first row.
    pub first_row: u32,
    /// How many rows it has.
    pub rows: u32,
    /// The ordinal of its first trace in the trace table.
    pub first_ordinal: u32,
    /// The page's bytes, counted from the beginning of the block.
    pub bytes: Range<u64>,
    /// The bytes of its columns, counted from the beginning of the block.
    pub columns: Range<u64>,
    /// The total size of its spans as OTLP.
    pub raw_length: u32,
    pub(crate) version: FormatVersion,
    pub(crate) crc32c: u32,
    pub(crate) columns_crc32c: u32,
}
