//! Columns of values in a page: each column is written in the encoding that compresses best. The
//! output goes to three streams, so that similar data is compressed together: `codes` (small
//! numbers, skewed), `text` (characters), and `plain` (bytes that look random and are not
//! compressed).
//!
//! Byte strings begin with a form byte in `codes`. Format 4 only has the forms 1 and 2.
//! - 0, few distinct values: their number (varint), each one's length (varint) in `codes` and bytes
//!   in `text`, the most frequent first; then per value its number, unless there is only one.
//! - 1, mostly distinct: 1 plus the common length (varint) or 0 and each length; bytes in `text`.
//! - 2, distinct, of one length, alike but for hexadecimal digits: the length (varint) in `codes`,
//!   the pattern in `text` with a zero for each digit, and the digits, two in a byte, in `plain`.
//! - 3, some in the [value dictionary](super::value_dictionary): their number, and the gaps between
//!   their ascending ordinals (varints); then as form 0, whose values are numbered after these.
//!
//! Numbers begin with a form byte too:
//! - 0, all the same: the number (zigzag varint).
//! - 1, at most 256 distinct: their number less 1 (one byte), each (zigzag varint), the most
//!   frequent first; then per value its number (one byte).
//! - 2, others: the smallest (8 bytes), the width w in bytes (1), then the offsets from the
//!   smallest in w planes, the lowest byte of all values first; the highest plane in `codes`, the
//!   rest in `plain`. Only before format 4.
//! - 3, others: the smallest (zigzag varint); per value 0 if it equals the one before, or else one plus
//!   the code of its offset as a [`VaryingNumber`]; the length of their bits (varint), which are in `plain`.
//! - 4, others, of both signs: per value twice the code of its magnitude, plus one if it is negative; then
//!   their bits, as in form 3. The magnitude of a negative number is its complement.
//!
//! Numbers of values are one byte each up to 256 distinct ones, else two or four planes.

use std::hint::select_unpredictable;

use clew_model::wire::{put_varint, zigzag};

use crate::encoding::bitpacking::put_varying_bits;
use crate::encoding::codec::to_u32;
use crate::encoding::varying_number::VaryingNumber;

/// The streams of a page.
#[derive(Debug, Default)]
pub(crate) struct PageStreams {
    pub(crate) codes: Vec<u8>,
    pub(crate) text: Vec<u8>,
    pub(crate) plain: Vec<u8>,
}

impl PageStreams {
    pub(crate) fn clear(&mut self) {
        self.codes.clear();
        self.text.clear();
        self.plain.clear();
    }
}

pub(crate) const FORM_DISTINCT: u8 = 0;
pub(crate) const FORM_ALL: u8 = 1;
pub(crate) const FORM_HEX: u8 = 2;
pub(crate) const FORM_SHARED: u8 = 3;
pub(crate) const FORM_ONE: u8 = 0;
pub(crate) const FORM_FEW: u8 = 1;
pub(crate) const FORM_PLANES: u8 = 2;
pub(crate) const FORM_WIDTHS: u8 = 3;
pub(crate) const FORM_SIGNED: u8 = 4;

/// Writes strings that hardly repeat.
pub(super) fn write_own_strings(values: &[&[u8]], out: &mut PageStreams) {
    match hex_pattern(values) {
        _ if values.is_empty() => {}
        Some(pattern) => write_hex(values, &pattern, out),
        None => write_all(values, out),
    }
}

pub(super) fn write_all(values: &[&[u8]], out: &mut PageStreams) {
    out.codes.push(FORM_ALL);
    let first = values.first().map_or(0, |value| value.len());
    if values.iter().all(|value| value.len() == first) {
        put_varint(&mut out.codes, first as u64 + 1);
    } else {
        out.codes.push(0);
        values.iter().for_each(|value| put_varint(&mut out.codes, value.len() as u64));
    }
    values.iter().for_each(|value| out.text.extend_from_slice(value));
}

/// The bytes that all values have in common, zero where they differ, if they differ in lower case
/// hexadecimal digits only, and these are at least half of their bytes.
pub(super) fn hex_pattern(values: &[&[u8]]) -> Option<Vec<u8>> {
    let (first, others) = values.split_first()?;
    let (mut pattern, mut fits) = (first.to_vec(), !first.contains(&0));
    let is_digit = |byte: u8| byte.is_ascii_digit() | (b'a'..=b'f').contains(&byte);
    for value in others {
        // Random digits would make every branch unpredictable.
        for (kept, &byte) in pattern.iter_mut().zip(*value) {
            let is_same = *kept == byte;
            fits &= (byte != 0) & (is_same | (is_digit(byte) & ((*kept == 0) | is_digit(*kept))));
            *kept = select_unpredictable(is_same, byte, 0);
        }
        if !fits || value.len() != pattern.len() {
            return None;
        }
    }
    let digits = pattern.iter().filter(|byte| **byte == 0).count();
    (fits && digits > 0 && digits * 2 >= pattern.len()).then_some(pattern)
}

pub(super) fn write_hex(values: &[&[u8]], pattern: &[u8], out: &mut PageStreams) {
    out.codes.push(FORM_HEX);
    put_varint(&mut out.codes, pattern.len() as u64);
    out.text.extend_from_slice(pattern);
    let positions = Vec::from_iter((0..pattern.len()).filter(|at| pattern[*at] == 0));
    let (pairs, odd) = positions.as_chunks();
    for value in values {
        // Only letters have bit 6, and the low bits of `a` are 1.
        let digit = |at: &usize| (value[*at] & 0xf) + 9 * (value[*at] >> 6);
        out.plain.extend(pairs.iter().map(|[high, low]| digit(high) << 4 | digit(low)));
        out.plain.extend(odd.iter().map(|high| digit(high) << 4));
    }
}

/// The ordinals sorted by descending frequency, and the rank of each ordinal in that order.
pub(super) fn sort_by_frequency(distinct: usize, numbers: &[u32]) -> (Vec<u32>, Vec<u32>) {
    let mut counts = vec![0u32; distinct];
    for number in numbers {
        counts[*number as usize] += 1;
    }
    let mut order: Vec<u32> = (0..to_u32(distinct)).collect();
    order.sort_by_key(|number| std::cmp::Reverse(counts[*number as usize]));
    let mut ranks = vec![0; distinct];
    for (rank, number) in (0u32..).zip(&order) {
        ranks[*number as usize] = rank;
    }
    (order, ranks)
}

/// The width in bytes of an ordinal in a dictionary with `distinct` entries.
pub(crate) const fn ordinal_width(distinct: usize) -> usize {
    match distinct {
        0..=0x100 => 1,
        0x101..=0x1_0000 => 2,
        _ => 4,
    }
}

/// A small hash table that assigns ordinals to distinct integers. It is cheaper than sorting, and
/// too small for collisions to be expensive.
pub(super) struct SmallDictionary {
    /// One plus an index into `distinct`, or 0 for an empty slot.
    slots: [u16; SmallDictionary::SLOTS],
    distinct: Vec<i64>,
}

impl SmallDictionary {
    const SLOTS: usize = 1024;
    const DISTINCT_MAX: usize = 256;

    /// The distinct values in ascending order and each value's number among them; `None` if there
    /// are more than 256, or more than `most`.
    pub(super) fn assign_ordinals(values: &[i64], most: usize) -> Option<(Vec<i64>, Vec<u32>)> {
        let mut few = SmallDictionary { slots: [0; SmallDictionary::SLOTS], distinct: Vec::new() };
        let most = SmallDictionary::DISTINCT_MAX.min(most);
        let mut numbers: Vec<u32> = Vec::with_capacity(values.len());
        let mut before = None;
        for value in values {
            let number = match before {
                Some((known, number)) if known == *value => number,
                _ => few.ordinal(*value),
            };
            if few.distinct.len() > most {
                return None;
            }
            before = Some((*value, number));
            numbers.push(number);
        }
        let mut sorted = few.distinct.clone();
        sorted.sort_unstable();
        let rank = |value: &i64| to_u32(sorted.binary_search(value).unwrap_or(0));
        let ranks: Vec<u32> = few.distinct.iter().map(rank).collect();
        for number in &mut numbers {
            *number = ranks[*number as usize];
        }
        Some((sorted, numbers))
    }

    #[inline]
    fn ordinal(&mut self, value: i64) -> u32 {
        let hash = value.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 54;
        let mut slot = usize::try_from(hash).unwrap_or(0) % SmallDictionary::SLOTS;
        loop {
            match self.slots[slot] {
                0 => {
                    self.distinct.push(value);
                    let number = to_u32(self.distinct.len());
                    // The dictionary exceeds its limit by at most one entry, so this fits.
                    self.slots[slot] = u16::try_from(number).unwrap_or(u16::MAX);
                    return number - 1;
                }
                known if self.distinct[usize::from(known) - 1] == value => {
                    return u32::from(known) - 1;
                }
                _ => slot = (slot + 1) % SmallDictionary::SLOTS,
            }
        }
    }
}

/// Writes a column of numbers if it has few distinct ones, and returns whether it has.
pub(super) fn write_repeated_ints(values: &[i64], out: &mut PageStreams) -> bool {
    let Some(first) = values.first() else { return true };
    if values.iter().all(|value| value == first) {
        out.codes.push(FORM_ONE);
        put_varint(&mut out.codes, zigzag(*first));
        return true;
    }
    if let Some((distinct, numbers)) = SmallDictionary::assign_ordinals(values, values.len() / 2) {
        let (order, ranks) = sort_by_frequency(distinct.len(), &numbers);
        out.codes.push(FORM_FEW);
        out.codes.push((distinct.len() - 1).to_le_bytes()[0]);
        for number in order {
            put_varint(&mut out.codes, zigzag(distinct[number as usize]));
        }
        let ranks = numbers.iter().map(|number| ranks[*number as usize]);
        out.codes.extend(ranks.map(|rank| rank.to_le_bytes()[0]));
        return true;
    }
    false
}

/// Writes a column of numbers.
pub(super) fn write_varying_ints(values: &[i64], out: &mut PageStreams) {
    if write_repeated_ints(values, out) {
        return;
    }
    let low = values.iter().copied().min().unwrap_or(0);
    if low < 0 && values.iter().any(|value| *value >= 0) {
        return write_signed_ints(values, out);
    }
    out.codes.push(FORM_WIDTHS);
    put_varint(&mut out.codes, zigzag(low));
    let (mut before, mut bits) = (None, Vec::with_capacity(values.len() * 4));
    let offsets = values.iter().map(|value| {
        if before.replace(*value) == Some(*value) {
            out.codes.push(0);
            return (0, 0);
        }
        let number = VaryingNumber::new(value.wrapping_sub(low).cast_unsigned());
        out.codes.push(1 + number.code);
        number.bits
    });
    put_varying_bits(&mut bits, offsets);
    put_varint(&mut out.codes, bits.len() as u64);
    out.plain.append(&mut bits);
}

fn write_signed_ints(values: &[i64], out: &mut PageStreams) {
    out.codes.push(FORM_SIGNED);
    let mut bits = Vec::with_capacity(values.len() * 4);
    let magnitudes = values.iter().map(|value| {
        let number = VaryingNumber::new((value ^ (value >> 63)).cast_unsigned());
        out.codes.push(2 * number.code + u8::from(*value < 0));
        number.bits
    });
    put_varying_bits(&mut bits, magnitudes);
    put_varint(&mut out.codes, bits.len() as u64);
    out.plain.append(&mut bits);
}
