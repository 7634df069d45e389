//! Columns of values in a page: each column is written in the encoding that compresses best. The
//! output goes to three streams, so that similar data is compressed together: `codes` (small
//! numbers, skewed), `text` (characters), and `plain` (bytes that look random and are not
//! compressed).
//!
//! Byte strings begin with a form byte in `codes`:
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
//!   rest in `plain`.
//!
//! Numbers of values are one byte each up to 256 distinct ones, else two or four planes.

use std::hint::select_unpredictable;

use clew_model::wire::{put_varint, zigzag};

use crate::encoding::codec::to_u32;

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

/// Numbering mostly distinct values pays only if the value dictionary has this many bytes per value.
const SHARED_BYTES_MIN: usize = 4;

/// A column of byte strings, as a dictionary and the ordinal of each value.
#[derive(Debug, Default)]
pub(crate) struct StringColumnWriter {
    /// Where the distinct values lie in the page's buffer.
    pub(crate) distinct: Vec<(u32, u32)>,
    pub(crate) numbers: Vec<u32>,
}

impl StringColumnWriter {
    pub(crate) fn clear(&mut self) {
        self.distinct.clear();
        self.numbers.clear();
    }

    /// Writes the column. `bytes` is the page's buffer, and `share` gives the ordinal of a value in
    /// the value dictionary.
    pub(crate) fn write(
        &self,
        bytes: &[u8],
        mut share: impl FnMut(&[u8]) -> Option<u32>,
        out: &mut PageStreams,
    ) {
        let few = self.distinct.len() * 5 <= self.numbers.len() * 3 || self.distinct.len() < 4;
        if !few && let Some(pattern) = self.hex_pattern(bytes) {
            return self.write_hex(bytes, &pattern, out);
        }
        let (mut own, _) = sort_by_frequency(self.distinct.len(), &self.numbers);
        let (mut shared, mut shared_bytes) = (Vec::new(), 0);
        own.retain(|number| {
            let value = self.value(bytes, *number);
            let Some(ordinal) = share(value) else { return true };
            shared.push((ordinal, *number));
            shared_bytes += value.len();
            false
        });
        if few || shared_bytes >= SHARED_BYTES_MIN * self.numbers.len() {
            shared.sort_unstable();
            self.write_distinct(bytes, &shared, &own, out);
        } else {
            self.write_all(bytes, out);
        }
    }

    #[inline]
    pub(super) fn value<'b>(&self, bytes: &'b [u8], number: u32) -> &'b [u8] {
        let (start, length) = self.distinct[number as usize];
        &bytes[start as usize..][..length as usize]
    }

    /// `shared` has the ordinals and numbers of the values in the value dictionary, and `own` the
    /// numbers of the others.
    fn write_distinct(
        &self,
        bytes: &[u8],
        shared: &[(u32, u32)],
        own: &[u32],
        out: &mut PageStreams,
    ) {
        if shared.is_empty() {
            out.codes.push(FORM_DISTINCT);
        } else {
            out.codes.push(FORM_SHARED);
            put_varint(&mut out.codes, shared.len() as u64);
            let mut next = 0;
            for (ordinal, _) in shared {
                put_varint(&mut out.codes, u64::from(ordinal - next));
                next = ordinal + 1;
            }
        }
        put_varint(&mut out.codes, own.len() as u64);
        for number in own {
            let value = self.value(bytes, *number);
            put_varint(&mut out.codes, value.len() as u64);
            out.text.extend_from_slice(value);
        }
        if self.distinct.len() > 1 {
            let mut ranks = vec![0; self.distinct.len()];
            for (rank, number) in (0..).zip(shared.iter().map(|(_, number)| number).chain(own)) {
                ranks[*number as usize] = rank;
            }
            put_numbers(ranks.len(), self.numbers.iter().map(|at| ranks[*at as usize]), out);
        }
    }

    fn write_all(&self, bytes: &[u8], out: &mut PageStreams) {
        out.codes.push(FORM_ALL);
        let length = |number: &u32| self.distinct[*number as usize].1;
        let first = self.numbers.first().map_or(0, length);
        if self.numbers.iter().all(|number| length(number) == first) {
            put_varint(&mut out.codes, u64::from(first) + 1);
        } else {
            out.codes.push(0);
            for number in &self.numbers {
                put_varint(&mut out.codes, u64::from(length(number)));
            }
        }
        for number in &self.numbers {
            out.text.extend_from_slice(self.value(bytes, *number));
        }
    }

    /// The bytes that all values have in common, zero where they differ, if they differ in lower
    /// case hexadecimal digits only, of which some are letters.
    fn hex_pattern(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let mut pattern = self.value(bytes, 0).to_vec();
        let (mut letters, mut fits) = (false, true);
        let is_digit = |byte: u8| byte.is_ascii_digit() | (b'a'..=b'f').contains(&byte);
        for number in 1..to_u32(self.distinct.len()) {
            let value = self.value(bytes, number);
            // Random digits would make every branch unpredictable.
            for (kept, &byte) in pattern.iter_mut().zip(value) {
                let is_same = *kept == byte;
                letters |= byte.is_ascii_lowercase();
                fits &=
                    (byte != 0) & (is_same | (is_digit(byte) & ((*kept == 0) | is_digit(*kept))));
                *kept = select_unpredictable(is_same, byte, 0);
            }
            if !fits || value.len() != pattern.len() {
                return None;
            }
        }
        let digits = pattern.iter().filter(|byte| **byte == 0).count();
        (letters && digits * 2 >= pattern.len()).then_some(pattern)
    }

    fn write_hex(&self, bytes: &[u8], pattern: &[u8], out: &mut PageStreams) {
        out.codes.push(FORM_HEX);
        put_varint(&mut out.codes, pattern.len() as u64);
        out.text.extend_from_slice(pattern);
        let positions = Vec::from_iter((0..pattern.len()).filter(|at| pattern[*at] == 0));
        let (pairs, odd) = positions.as_chunks();
        for number in &self.numbers {
            let value = self.value(bytes, *number);
            // Only letters have bit 6, and the low bits of `a` are 1.
            let digit = |at: &usize| (value[*at] & 0xf) + 9 * (value[*at] >> 6);
            out.plain.extend(pairs.iter().map(|[high, low]| digit(high) << 4 | digit(low)));
            out.plain.extend(odd.iter().map(|high| digit(high) << 4));
        }
    }
}

/// The ordinals sorted by descending frequency, and the rank of each ordinal in that order.
fn sort_by_frequency(distinct: usize, numbers: &[u32]) -> (Vec<u32>, Vec<u32>) {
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

fn put_numbers(distinct: usize, numbers: impl Iterator<Item = u32> + Clone, out: &mut PageStreams) {
    for plane in 0..ordinal_width(distinct) {
        out.codes.extend(numbers.clone().map(|number| number.to_le_bytes()[plane]));
    }
}

/// A small hash table that assigns ordinals to distinct integers. It is cheaper than sorting, and
/// too small for collisions to be expensive.
struct SmallDictionary {
    /// One plus an index into `distinct`, or 0 for an empty slot.
    slots: [u16; SmallDictionary::SLOTS],
    distinct: Vec<i64>,
}

impl SmallDictionary {
    const SLOTS: usize = 1024;
    const DISTINCT_MAX: usize = 256;

    /// The distinct values in ascending order and each value's number among them; `None` if there
    /// are more than 256, or more than half as many as there are values.
    fn assign_ordinals(values: &[i64]) -> Option<(Vec<i64>, Vec<u32>)> {
        let mut few = SmallDictionary { slots: [0; SmallDictionary::SLOTS], distinct: Vec::new() };
        let most = SmallDictionary::DISTINCT_MAX.min(values.len() / 2);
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

/// Writes a column of numbers.
pub(crate) fn write_ints(values: &[i64], out: &mut PageStreams) {
    let (Some(&low), Some(&high)) = (values.iter().min(), values.iter().max()) else { return };
    if low == high {
        out.codes.push(FORM_ONE);
        put_varint(&mut out.codes, zigzag(low));
        return;
    }
    if let Some((distinct, numbers)) = SmallDictionary::assign_ordinals(values) {
        let (order, ranks) = sort_by_frequency(distinct.len(), &numbers);
        out.codes.push(FORM_FEW);
        out.codes.push((distinct.len() - 1).to_le_bytes()[0]);
        for number in order {
            put_varint(&mut out.codes, zigzag(distinct[number as usize]));
        }
        let ranks = numbers.iter().map(|number| ranks[*number as usize]);
        out.codes.extend(ranks.map(|rank| rank.to_le_bytes()[0]));
        return;
    }
    let above = |value: i64| value.wrapping_sub(low).cast_unsigned();
    let width = (64 - above(high).leading_zeros()).div_ceil(8) as usize;
    out.codes.push(FORM_PLANES);
    out.codes.extend_from_slice(&low.to_le_bytes());
    out.codes.push(width.to_le_bytes()[0]);
    for plane in 0..width {
        let into = if plane + 1 == width { &mut out.codes } else { &mut out.plain };
        into.extend(values.iter().map(|value| above(*value).to_le_bytes()[plane]));
    }
}
