//! Columns of numbers, one per row, in blocks of 128 that each use as few bits as their values
//! need. Reading one value or all of them decodes nothing else.
//!
//! Stored form of a column: the number of values (varint); per block the smallest value (8 bytes)
//! and a byte with the bit width of the offsets from it, whose highest bit says that offsets are in
//! thousands (many clocks give microseconds only); then the blocks' bits, each block starting at a
//! byte, value `i` of a block at bits `i * width`, lowest first.
//!
//! A compressed column is its raw length (varint) and a zstd frame (bytes) of that form.

use bytes::Bytes;
use clew_model::wire::put_varint;

use super::codec::{Compressor, Decompressor, SectionReader, put_bytes, to_u32};
use crate::error::BlockError;

const SECTION: &str = "columns";
const BLOCK: usize = 128;
const HEADER_BYTES: usize = 9;
const THOUSANDS: u8 = 0x80;
const ZSTD_LEVEL: i32 = 3;

/// Appends a column.
pub(crate) fn put_column(out: &mut Vec<u8>, values: &[u64]) {
    put_varint(out, values.len() as u64);
    let mut bits = Vec::with_capacity(values.len() * 2);
    for block in values.chunks(BLOCK) {
        let low = block.iter().copied().min().unwrap_or(0);
        let high = block.iter().copied().max().unwrap_or(0);
        let thousands = high > low && block.iter().all(|value| (value - low) % 1000 == 0);
        let (unit, flag) = if thousands { (1000, THOUSANDS) } else { (1, 0) };
        let width = 64 - ((high - low) / unit).leading_zeros();
        out.extend_from_slice(&low.to_le_bytes());
        out.push(width.to_le_bytes()[0] | flag);
        // A constant divisor becomes a multiplication.
        let scale = |offset| if thousands { offset / 1000 } else { offset };
        put_bits(&mut bits, block.iter().map(|value| scale(value - low)), width);
    }
    out.extend_from_slice(&bits);
}

/// Appends a column whose values take whole bytes and have no base, so that zstd finds the sequences
/// that traces of the same shape repeat.
pub(crate) fn put_aligned_column(out: &mut Vec<u8>, values: &[u64]) {
    put_varint(out, values.len() as u64);
    put_aligned_blocks(out, values.iter().copied());
}

#[inline]
#[allow(clippy::cast_possible_truncation, reason = "the values have no more bits")]
fn put_aligned_blocks(out: &mut Vec<u8>, values: impl ExactSizeIterator<Item = u64> + Clone) {
    let highest = values.clone().fold(0, |all, value| all | value);
    let width = (u64::BITS - highest.leading_zeros()).next_multiple_of(8);
    let blocks = values.len().div_ceil(BLOCK);
    out.reserve_exact(blocks * HEADER_BYTES + values.len() * width as usize / 8);
    for _ in 0..blocks {
        out.extend_from_slice(&0u64.to_le_bytes());
        out.push(width as u8);
    }
    match width {
        8 => out.extend(values.map(|value| value as u8)),
        _ => put_bits(out, values, width),
    }
}

/// Appends a compressed column.
pub(crate) fn put_compressed_column(
    out: &mut Vec<u8>,
    values: &[u64],
    zstd: &mut Compressor,
) -> Result<(), BlockError> {
    let mut raw = Vec::with_capacity(values.len() * 3);
    put_aligned_column(&mut raw, values);
    put_varint(out, raw.len() as u64);
    put_bytes(out, &zstd.compress(&raw, ZSTD_LEVEL)?);
    Ok(())
}

fn put_bits(out: &mut Vec<u8>, block: impl Iterator<Item = u64>, width: u32) {
    if width > 0 {
        put_varying_bits(out, block.map(|value| (value, width)));
    }
}

/// Appends values that each fit into their width.
#[inline]
pub(crate) fn put_varying_bits(out: &mut Vec<u8>, values: impl Iterator<Item = (u64, u32)>) {
    let mut pending = 0u128;
    let mut filled = 0;
    // Unlike a `for` loop, this runs nested iterators as nested loops.
    values.for_each(|(value, width)| {
        pending |= u128::from(value) << filled;
        filled += width;
        if filled >= 64 {
            out.extend_from_slice(&pending.to_le_bytes()[..8]);
            pending >>= 64;
            filled -= 64;
        }
    });
    out.extend_from_slice(&pending.to_le_bytes()[..filled.div_ceil(8) as usize]);
}

/// The base, unit and bit width of 128 packed values.
struct PackedBlockHeader {
    low: u64,
    unit: u64,
    width: usize,
}

impl PackedBlockHeader {
    #[inline]
    fn from_bytes(&[low @ .., coded]: &[u8; HEADER_BYTES]) -> PackedBlockHeader {
        PackedBlockHeader {
            low: u64::from_le_bytes(low),
            unit: if coded & THOUSANDS == 0 { 1 } else { 1000 },
            width: usize::from(coded & !THOUSANDS),
        }
    }

    #[inline]
    const fn value(&self, bits: u64) -> u64 {
        self.low.wrapping_add(bits.wrapping_mul(self.unit))
    }
}

/// A bit-packed column in its stored form.
#[derive(Debug, Clone)]
pub(crate) struct PackedColumn {
    length: u32,
    /// The headers, the bits and any trailing bytes, which avoid a special case near the end.
    bytes: Bytes,
}

impl PackedColumn {
    pub(crate) const fn empty() -> &'static PackedColumn {
        static EMPTY: PackedColumn = PackedColumn { length: 0, bytes: Bytes::new() };
        &EMPTY
    }

    /// A column in memory whose values take whole bytes, which is the quickest to make.
    #[inline]
    pub(crate) fn aligned(values: impl ExactSizeIterator<Item = u64> + Clone) -> PackedColumn {
        let (length, mut bytes) = (to_u32(values.len()), Vec::new());
        put_aligned_blocks(&mut bytes, values);
        PackedColumn { length, bytes: bytes.into() }
    }

    /// Reads a column from the front of `bytes`, and returns it with the bytes after it.
    pub(crate) fn parse(bytes: &Bytes, length: u32) -> Result<(PackedColumn, Bytes), BlockError> {
        let mut reader = SectionReader::new(SECTION, bytes);
        let stated = reader.varint_u32()?;
        if stated != length {
            return Err(reader.corrupt("a column has a different number of values than rows"));
        }
        let column =
            PackedColumn { length, bytes: bytes.slice(bytes.len() - reader.remaining()..) };
        let headers = reader.take(column.len().div_ceil(BLOCK) * HEADER_BYTES)?;
        for (block, header) in
            headers.as_chunks().0.iter().map(PackedBlockHeader::from_bytes).enumerate()
        {
            if header.width > 64 {
                return Err(reader.corrupt("a column is too wide"));
            }
            reader.take((BLOCK.min(column.len() - block * BLOCK) * header.width).div_ceil(8))?;
        }
        Ok((column, bytes.slice(bytes.len() - reader.remaining()..)))
    }

    /// As [`PackedColumn::parse`], for a compressed column.
    pub(crate) fn parse_compressed(
        bytes: &Bytes,
        length: u32,
    ) -> Result<(PackedColumn, Bytes), BlockError> {
        let mut reader = SectionReader::new(SECTION, bytes);
        let raw_length = reader.varint_u32()? as usize;
        // Beyond the first header, a value takes less than nine bytes.
        if raw_length / HEADER_BYTES > length as usize + 2 {
            return Err(reader.corrupt("a column is too wide"));
        }
        let raw = Decompressor::default().decompress(SECTION, reader.bytes()?, raw_length)?;
        Ok((PackedColumn::parse(&raw, length)?.0, bytes.slice_ref(reader.rest())))
    }

    pub(crate) const fn len(&self) -> usize {
        self.length as usize
    }

    /// Includes the bytes that follow the column.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    fn headers_and_bits(&self) -> (&[[u8; HEADER_BYTES]], &[u8]) {
        let (headers, bits) = self.bytes.split_at(self.len().div_ceil(BLOCK) * HEADER_BYTES);
        (headers.as_chunks().0, bits)
    }

    /// The value of a row; `None` past the end. A page has only a few blocks, so adding up their
    /// widths is quicker than a cache miss in a table of offsets.
    #[inline]
    pub(crate) fn get(&self, row: u32) -> Option<u64> {
        if row >= self.length {
            return None;
        }
        let (headers, bits) = self.headers_and_bits();
        let (own, before) = headers.get(..=row as usize / BLOCK)?.split_last()?;
        let before = before
            .iter()
            .map(|header| PackedBlockHeader::from_bytes(header).width)
            .fold(0, usize::wrapping_add);
        let own = PackedBlockHeader::from_bytes(own);
        Some(own.value(bits_at(bits, before * BLOCK + row as usize % BLOCK * own.width, own.width)))
    }

    /// Appends all values to `out`.
    pub(crate) fn unpack(&self, out: &mut Vec<u64>) {
        out.reserve(self.len());
        self.for_each_block(|values| out.extend_from_slice(values));
    }

    /// Calls `visit` with every row and its value.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(u32, u64)) {
        let mut row = 0;
        self.for_each_block(|values| {
            for value in values {
                visit(row, *value);
                row += 1;
            }
        });
    }

    /// Calls `visit` with all values in order, one block at a time.
    pub(crate) fn for_each_block(&self, mut visit: impl FnMut(&[u64])) {
        let mut values = [0; BLOCK];
        let (headers, mut bits) = self.headers_and_bits();
        for (block, header) in headers.iter().map(PackedBlockHeader::from_bytes).enumerate() {
            unpack_block(bits, &header, &mut values);
            visit(&values[..BLOCK.min(self.len() - block * BLOCK)]);
            bits = bits.get(BLOCK / 8 * header.width..).unwrap_or_default();
        }
    }
}

/// Numbers in memory, each with as many bits as the largest one needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PackedList {
    width: usize,
    /// Padded, so that a whole word can be read at every number.
    bits: Vec<u8>,
}

impl PackedList {
    pub(crate) fn new(values: impl ExactSizeIterator<Item = u64> + Clone) -> PackedList {
        let width = u64::BITS - values.clone().fold(0, |all, value| all | value).leading_zeros();
        let mut bits = Vec::with_capacity((values.len() * width as usize).div_ceil(8) + 8);
        put_bits(&mut bits, values, width);
        bits.extend([0; 8]);
        PackedList { width: width as usize, bits }
    }

    /// Zero past the end.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> u64 {
        bits_at(&self.bits, at.wrapping_mul(self.width), self.width)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bits.len()
    }
}

/// Unpacks a whole block. If it is the last one, the values past its end are unspecified.
fn unpack_block(bits: &[u8], header: &PackedBlockHeader, values: &mut [u64; BLOCK]) {
    macro_rules! by_width {
        ($($width:literal)*) => {
            match header.width {
                0 => return values.fill(header.low),
                // A whole word must be readable at the last value.
                width if bits.len() < BLOCK / 8 * width + 8 => {}
                $($width => return unpack_fixed::<$width>(bits, header, values),)*
                _ => {}
            }
        };
    }
    by_width!(1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32
        33 34 35 36);
    for (at, value) in values.iter_mut().enumerate() {
        *value = header.value(bits_at(bits, at * header.width, header.width));
    }
}

/// Eight values take `WIDTH` bytes, so all offsets and shifts within them are constants.
fn unpack_fixed<const WIDTH: usize>(
    bits: &[u8],
    header: &PackedBlockHeader,
    values: &mut [u64; BLOCK],
) {
    for (group, eight) in values.as_chunks_mut::<8>().0.iter_mut().enumerate() {
        let near = &bits[group * WIDTH..][..WIDTH + 8];
        for (at, value) in eight.iter_mut().enumerate() {
            let word = near[at * WIDTH / 8..].first_chunk().unwrap_or(&[0; 8]);
            *value =
                header.value(u64::from_le_bytes(*word) >> (at * WIDTH % 8) & ((1 << WIDTH) - 1));
        }
    }
}

/// The `width` bits that begin at bit `at`. Bytes past the end are read as zero.
#[inline]
pub(crate) fn bits_at(bytes: &[u8], at: usize, width: usize) -> u64 {
    let from = at / 8;
    // Eight bytes hold 57 bits from any bit of the first one on. This takes a quarter of the time.
    if width <= 57
        && let Some(word) = bytes.get(from..).and_then(<[u8]>::first_chunk::<8>)
    {
        return u64::from_le_bytes(*word) >> (at % 8) & ((1 << width) - 1);
    }
    wide_bits_at(bytes, at, width)
}

/// The slow path of [`bits_at`], for any width and near the end of the bytes.
#[cold]
fn wide_bits_at(bytes: &[u8], at: usize, width: usize) -> u64 {
    let rest = bytes.get(at / 8..).unwrap_or_default();
    let near = &rest[..rest.len().min(9)];
    let mut word = [0u8; 16];
    word[..near.len()].copy_from_slice(near);
    let shifted = u128::from_le_bytes(word) >> (at % 8);
    #[allow(clippy::cast_possible_truncation, reason = "masked to at most 64 bits")]
    let value = (shifted & ((1u128 << width) - 1)) as u64;
    value
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn columns_round_trip(
            values in proptest::collection::vec(
                prop_oneof![any::<u64>(), 0u64..10, Just(7u64), 1u64 << 40..1 << 41], 0..400),
            unit in prop_oneof![Just(1u64), Just(1000)],
            trailing: Vec<u8>,
        ) {
            let values: Vec<u64> = values.into_iter().map(|value| value / unit * unit).collect();
            let mut bytes = Vec::new();
            put_column(&mut bytes, &values);
            bytes.extend_from_slice(&trailing);
            let length = u32::try_from(values.len()).unwrap();
            let (column, rest) = PackedColumn::parse(&Bytes::from(bytes), length).unwrap();
            prop_assert_eq!(&rest[..], trailing);
            let mut all = Vec::new();
            column.for_each(|row, value| {
                assert_eq!(row as usize, all.len());
                all.push(value);
            });
            prop_assert_eq!(&all, &values);
            for (row, value) in (0..).zip(&values) {
                prop_assert_eq!(column.get(row), Some(*value));
            }
            prop_assert_eq!(column.get(length), None);
        }

        #[test]
        fn any_bytes_are_a_column_or_an_error(bytes: Vec<u8>, length in 0u32..300, row: u32) {
            if let Ok((column, _)) = PackedColumn::parse(&Bytes::from(bytes), length) {
                let _ = column.get(row);
                column.for_each(|_, _| {});
            }
        }
    }

    #[test]
    fn constant_columns_take_no_bits() {
        let mut bytes = Vec::new();
        put_column(&mut bytes, &[5; 1280]);
        assert_eq!(bytes.len(), 2 + 10 * HEADER_BYTES);
    }
}
