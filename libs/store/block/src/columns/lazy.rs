//! A column of a page that is decoded on first use. Most queries need only one or two of the seven.

use std::sync::OnceLock;

use bytes::Bytes;

use super::SECTION;
use super::times::{CallTrees, parse_times};
use crate::encoding::bitpacking::PackedColumn;
use crate::encoding::codec::SectionReader;
use crate::error::BlockError;

/// The usual size of a decoded start or duration.
const DECODED_TIME_BYTES: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnEncoding {
    /// Needs no decoding.
    Packed,
    Compressed,
    Times,
    /// Times that refer to the parents and durations of their rows.
    CallTimes,
}

#[derive(Debug, Clone)]
pub(crate) struct LazyColumn {
    stored: Bytes,
    encoding: ColumnEncoding,
    rows: u32,
    /// About how much memory decoding adds.
    decoded_bytes: usize,
    /// `None` if the column is malformed.
    decoded: OnceLock<Option<PackedColumn>>,
}

impl LazyColumn {
    /// Takes a column from the front of `rest`.
    pub(super) fn take(
        rest: &mut Bytes,
        rows: u32,
        encoding: ColumnEncoding,
    ) -> Result<LazyColumn, BlockError> {
        let mut reader = SectionReader::new(SECTION, rest);
        let (remaining, decoded_bytes) = match encoding {
            ColumnEncoding::Packed => (PackedColumn::parse(rest, rows)?.1.len(), 0),
            ColumnEncoding::Compressed => {
                let (raw_length, _frame) = (reader.varint_u32()?, reader.bytes()?);
                (reader.remaining(), raw_length as usize)
            }
            ColumnEncoding::Times | ColumnEncoding::CallTimes => {
                let (_length, _codes, _bits) =
                    (reader.varint_u32()?, reader.bytes()?, reader.bytes()?);
                (reader.remaining(), rows as usize * DECODED_TIME_BYTES)
            }
        };
        // The bytes that follow a packed column make unpacking its last values faster.
        let after = rest.slice(rest.len() - remaining..);
        let stored = std::mem::replace(rest, after);
        Ok(LazyColumn { stored, encoding, rows, decoded_bytes, decoded: OnceLock::new() })
    }

    /// The values. A malformed column has none, and fails [`LazyColumn::check`] from then on.
    #[inline]
    pub(crate) fn values(&self) -> &PackedColumn {
        self.values_with(Default::default)
    }

    /// As [`LazyColumn::values`], for a column that may need the parents and the durations.
    #[inline]
    pub(super) fn values_with(&self, trees: impl FnOnce() -> [Vec<u64>; 2]) -> &PackedColumn {
        static EMPTY: PackedColumn = PackedColumn::empty();
        self.decoded.get_or_init(|| self.decode(trees).ok()).as_ref().unwrap_or(&EMPTY)
    }

    /// Decodes the column now, and releases its stored form.
    pub(super) fn decode_eagerly(&mut self) -> Result<(), BlockError> {
        self.values();
        self.stored = Bytes::new();
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), BlockError> {
        match self.decoded.get() {
            Some(None) => Err(BlockError::corrupt(SECTION, "a column cannot be decoded")),
            Some(Some(_)) | None => Ok(()),
        }
    }

    pub(super) const fn decoded_bytes(&self) -> usize {
        self.decoded_bytes
    }

    fn decode(&self, trees: impl FnOnce() -> [Vec<u64>; 2]) -> Result<PackedColumn, BlockError> {
        let LazyColumn { stored, rows, .. } = self;
        match self.encoding {
            ColumnEncoding::Packed => Ok(PackedColumn::parse(stored, *rows)?.0),
            ColumnEncoding::Compressed => Ok(PackedColumn::parse_compressed(stored, *rows)?.0),
            ColumnEncoding::Times => parse_times(stored, *rows, None),
            ColumnEncoding::CallTimes => {
                let [parents, durations] = &trees();
                parse_times(stored, *rows, Some(CallTrees { parents, durations }))
            }
        }
    }
}
