//! A column of a page that is decoded on first use. Most queries need only one or two.

use std::sync::OnceLock;

use bytes::Bytes;

use super::SECTION;
use super::times::{CallTrees, parse_times, parse_v3_times};
use crate::encoding::bitpacking::PackedColumn;
use crate::encoding::codec::{SectionReader, read_compressed};
use crate::error::BlockError;

/// The usual size of a decoded start or duration.
const DECODED_TIME_BYTES: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnEncoding {
    /// Needs no decoding.
    Packed,
    Compressed,
    /// A compressed stream of varints.
    Varints,
    V3Times,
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
            ColumnEncoding::Compressed | ColumnEncoding::Varints => {
                let (raw_length, _frame) = (reader.varint_u32()?, reader.bytes()?);
                (reader.remaining(), raw_length as usize)
            }
            ColumnEncoding::V3Times | ColumnEncoding::Times | ColumnEncoding::CallTimes => {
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
        self.decoded
            .get_or_init(|| self.decode(trees).ok())
            .as_ref()
            .unwrap_or(PackedColumn::empty())
    }

    /// Decodes the column now, and releases its stored form.
    pub(super) fn decode_eagerly(&mut self) -> Result<(), BlockError> {
        self.values();
        self.stored = Bytes::new();
        self.check()
    }

    pub(super) fn check(&self) -> Result<(), BlockError> {
        check_decoded(&self.decoded)
    }

    pub(super) const fn decoded_bytes(&self) -> usize {
        self.decoded_bytes
    }

    fn decode(&self, trees: impl FnOnce() -> [Vec<u64>; 2]) -> Result<PackedColumn, BlockError> {
        let LazyColumn { stored, rows, .. } = self;
        match self.encoding {
            ColumnEncoding::Packed => Ok(PackedColumn::parse(stored, *rows)?.0),
            ColumnEncoding::Compressed => Ok(PackedColumn::parse_compressed(stored, *rows)?.0),
            ColumnEncoding::Varints => {
                let (rows, mut reader) = (*rows as usize, SectionReader::new(SECTION, stored));
                let (raw, mut values) = (read_compressed(&mut reader, 10 * rows)?, vec![0; rows]);
                SectionReader::new(SECTION, &raw).varints(&mut values)?;
                Ok(PackedColumn::aligned(values.into_iter()))
            }
            ColumnEncoding::V3Times => parse_v3_times(stored, *rows),
            ColumnEncoding::Times => parse_times(stored, *rows, None),
            ColumnEncoding::CallTimes => {
                let [parents, durations] = &trees();
                parse_times(stored, *rows, Some(CallTrees { parents, durations }))
            }
        }
    }
}

/// Fails if decoding was tried, and found the bytes malformed.
pub(super) fn check_decoded<T>(decoded: &OnceLock<Option<T>>) -> Result<(), BlockError> {
    match decoded.get() {
        Some(None) => Err(BlockError::corrupt(SECTION, "a column cannot be decoded")),
        Some(Some(_)) | None => Ok(()),
    }
}
