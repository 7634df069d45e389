//! Decodes the varints of a sparse posting list, which are the distances between its rows.
//!
//! A branch on the length of a varint would be unpredictable. So every byte is treated alike: it
//! adds its part to a running total, and only the last byte of a varint makes that total a row.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x16, u16x8, u32x8};

/// Set in every byte of a varint but the last.
const CONTINUES: u8 = 0x80;

/// Number of bytes that are decoded at a time.
const CHUNK: usize = 16;

/// Decoding may overwrite this many entries after the last row.
pub(super) const SPARE: usize = CHUNK + 8;

/// Fills `rows` except for the [spare](SPARE) entries. `None` unless there are exactly that many
/// varints, and their sum has 32 bits.
pub(super) fn decode_deltas(bytes: &[u8], rows: &mut [u32]) -> Option<()> {
    if bytes.last().is_some_and(|byte| *byte >= CONTINUES) {
        return None;
    }
    // The first distance is often long, which would slow down a whole chunk.
    let first = bytes.iter().position(|byte| *byte < CONTINUES).map_or(0, |last| last + 1);
    let (chunks, rest) = bytes[first..].as_chunks::<CHUNK>();
    let mut last = [0; CHUNK];
    last[..rest.len()].copy_from_slice(rest);
    let DeltaDecoderState { row, used, .. } = dispatch!(Level::new(), simd => {
        let mut total = DeltaDecoderState::default();
        total = total.add_long_varints(&bytes[..first], rows)?;
        for chunk in chunks {
            total.add_chunk(simd, chunk, rows)?;
        }
        total.add_chunk(simd, &last, rows).map(|()| total)
    })?;
    // Each byte of padding has added a row.
    let used = used - (CHUNK - rest.len());
    (used + SPARE == rows.len() && row <= u32::MAX.into()).then_some(())
}

#[derive(Clone, Copy, Default)]
struct DeltaDecoderState {
    row: u64,
    /// Number of bits of the current varint that have been read.
    shift: u32,
    /// Number of rows that are complete.
    used: usize,
}

#[allow(clippy::cast_possible_truncation, reason = "the total is checked at the end")]
impl DeltaDecoderState {
    #[inline(always)]
    fn add_chunk<S: Simd>(&mut self, simd: S, chunk: &[u8; CHUNK], rows: &mut [u32]) -> Option<()> {
        let (bytes, is_open) = (u8x16::load_array_ref(simd, chunk), self.shift > 0);
        let continues = bytes.simd_ge(CONTINUES).to_bitmask();
        if self.shift > 7 || continues & (continues << 1 | u64::from(is_open)) != 0 {
            *self = self.add_long_varints(chunk, rows)?;
            return Some(());
        }
        let before = bytes.shift_elements_right::<1>(u8::from(is_open) << 7).widen();
        let bytes = bytes.widen();
        self.add_short_varints(simd, bytes.0, before.0, rows)?;
        self.add_short_varints(simd, bytes.1, before.1, rows)?;
        self.shift = if continues >> (CHUNK - 1) == 0 { 0 } else { 7 };
        Some(())
    }

    /// Adds eight bytes of varints with up to two bytes. Their sum has at most 16 bits.
    #[inline(always)]
    fn add_short_varints<S: Simd>(
        &mut self,
        simd: S,
        bytes: u16x8<S>,
        before: u16x8<S>,
        rows: &mut [u32],
    ) -> Option<()> {
        let continues = u16::from(CONTINUES);
        let (bits, is_last) = (bytes & (continues - 1), bytes.simd_lt(continues));
        let mut sums = before.simd_lt(continues).select(bits, bits << 7);
        sums += sums.shift_elements_right::<1>(0);
        sums += sums.shift_elements_right::<2>(0);
        sums += sums.shift_elements_right::<4>(0);
        let (low, high) = sums.compress(is_last).widen();
        let eight = low.combine(high) + u32x8::splat(simd, self.row as u32);
        eight.store_array(rows.get_mut(self.used..)?.first_chunk_mut()?);
        self.used = self.used.wrapping_add(is_last.to_bitmask().count_ones() as usize);
        self.row = self.row.wrapping_add(sums[7].into());
        Some(())
    }

    /// Adds bytes of varints of any length. If this were inlined, chunks would be loaded byte by
    /// byte.
    #[inline(never)]
    fn add_long_varints(mut self, bytes: &[u8], rows: &mut [u32]) -> Option<DeltaDecoderState> {
        for byte in bytes {
            if self.shift > u32::BITS {
                return None;
            }
            let is_last = *byte < CONTINUES;
            self.row = self.row.saturating_add(u64::from(byte & !CONTINUES) << self.shift);
            *rows.get_mut(self.used)? = self.row as u32;
            self.used = self.used.wrapping_add(is_last.into());
            self.shift = if is_last { 0 } else { self.shift + 7 };
        }
        (self.row <= u32::MAX.into()).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use clew_model::wire::put_varint;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn decode(bytes: &[u8], count: usize) -> Option<Vec<u32>> {
        let mut rows = vec![0; count + SPARE];
        decode_deltas(bytes, &mut rows).map(|()| rows[..count].to_vec())
    }

    fn encode(distances: &[u32]) -> Vec<u8> {
        let mut bytes = Vec::new();
        distances.iter().for_each(|distance| put_varint(&mut bytes, (*distance).into()));
        bytes
    }

    proptest! {
        #[test]
        fn distances_of_every_length_are_read(
            distances in prop_oneof![
                vec(prop_oneof![99 => 0u32..300, 20 => 0u32..1 << 14, 1 => 0u32..1 << 23], 0..400),
                vec(prop::sample::select(vec![127, 16_383]), 0..40),
            ],
        ) {
            let (bytes, mut row) = (encode(&distances), 0);
            let rows = Vec::from_iter(distances.iter().map(|distance| { row += distance; row }));
            prop_assert_eq!(decode(&bytes, rows.len() + 1), None);
            for more in [1, CONTINUES] {
                prop_assert_eq!(decode(&[&*bytes, &[more]].concat(), rows.len()), None);
            }
            prop_assert_eq!(decode(&bytes, rows.len()), Some(rows));
        }
    }

    #[test]
    fn rows_beyond_32_bits_are_rejected() {
        assert_eq!(decode(&encode(&[u32::MAX]), 1), Some(vec![u32::MAX]));
        assert_eq!(decode(&encode(&[u32::MAX, 1]), 2), None);
        assert_eq!(decode(&encode(&[[u32::MAX - 20].as_slice(), &[1; 21]].concat()), 22), None);
        assert_eq!(decode(&[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1], 1), None);
    }
}
