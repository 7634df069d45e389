//! The columns of starts and durations in version 3. Times spread over many orders of magnitude, and
//! one trace may have clocks of several precisions, so each value has a width and a unit of its own.
//!
//! Stored form: a compressed column with a code for each value, which is four times its bit width
//! plus flags; then the bits of all values without their leading ones (bytes).

use bytes::Bytes;

use super::SECTION;
use crate::encoding::bitpacking::{
    PackedColumn, bits_at, put_column, put_compressed_column, put_varying_bits,
};
use crate::encoding::codec::{Compressor, SectionReader, put_bytes};
use crate::error::BlockError;

/// The value is added to the previous one.
const DELTA: u64 = 1;
const THOUSANDS: u64 = 2;
const WIDTH_SHIFT: u32 = 2;

/// Appends a column. `uses_deltas` suits values that mostly ascend.
pub(super) fn put_times(
    out: &mut Vec<u8>,
    times: &[u64],
    uses_deltas: bool,
    zstd: &mut Compressor,
) -> Result<(), BlockError> {
    let (mut codes, mut before) = (Vec::with_capacity(times.len()), 0);
    let values = times.iter().map(|&time| {
        let (mut value, mut flags) = (time, 0);
        if uses_deltas && time >= before {
            (value, flags) = (time - before, DELTA);
        }
        if value % 1000 == 0 {
            (value, flags) = (value / 1000, flags | THOUSANDS);
        }
        before = time;
        codes.push(u64::from(u64::BITS - value.leading_zeros()) << WIDTH_SHIFT | flags);
        value.checked_ilog2().map_or((0, 0), |width| (value ^ (1 << width), width))
    });
    let mut bits = Vec::with_capacity(times.len() * 4);
    put_varying_bits(&mut bits, values);
    put_compressed_column(out, &codes, zstd)?;
    put_bytes(out, &bits);
    Ok(())
}

/// Reads a column into a form with random access, and returns it with the bytes after it.
pub(super) fn parse_times(bytes: &Bytes, rows: u32) -> Result<(PackedColumn, Bytes), BlockError> {
    let (codes, rest) = PackedColumn::parse_compressed(bytes, rows)?;
    let mut reader = SectionReader::new(SECTION, &rest);
    let (bits, mut times) = (reader.bytes()?, Vec::new());
    codes.unpack(&mut times);
    let (mut at, mut before) = (0, 0);
    for time in &mut times {
        let code = *time;
        let value: u64 = match usize::try_from(code >> WIDTH_SHIFT) {
            Ok(0) => 0,
            Ok(width @ 1..=64) => {
                let low = bits_at(bits, at, width - 1);
                at += width - 1;
                1 << (width - 1) | low
            }
            _ => return Err(reader.corrupt("a column is too wide")),
        };
        let value = if code & THOUSANDS == 0 { value } else { value.wrapping_mul(1000) };
        *time = if code & DELTA == 0 { value } else { value.wrapping_add(before) };
        before = *time;
    }
    if at.div_ceil(8) != bits.len() {
        return Err(reader.corrupt("its times have a different length than stated"));
    }
    let mut packed = Vec::new();
    put_column(&mut packed, &times);
    Ok((PackedColumn::parse(&packed.into(), rows)?.0, rest.slice_ref(reader.rest())))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn time() -> impl Strategy<Value = u64> {
        (any::<u64>(), 0..64u32, prop_oneof![Just(1u64), Just(1000)])
            .prop_map(|(bits, shift, unit)| (bits >> shift) / unit * unit)
    }

    proptest! {
        #[test]
        fn times_round_trip(times in prop::collection::vec(time(), 0..300), uses_deltas: bool) {
            let (mut stored, mut read) = (Vec::new(), Vec::new());
            put_times(&mut stored, &times, uses_deltas, &mut Compressor::default()).unwrap();
            stored.push(7);
            let rows = u32::try_from(times.len()).unwrap();
            let (column, rest) = parse_times(&stored.into(), rows).unwrap();
            column.unpack(&mut read);
            prop_assert_eq!((read, rest.to_vec()), (times, vec![7]));
        }
    }
}
