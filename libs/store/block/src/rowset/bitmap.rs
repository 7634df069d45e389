//! Rows as plain bits. Testing and visiting them is several times quicker than in a [`RowSet`], but
//! they take a bit for every row of the source.

use std::borrow::Cow;

use crate::encoding::codec::SectionReader;
use crate::encoding::simd::with_simd_dispatch;
use crate::error::BlockError;

/// In Roaring's portable format: the first word, and the maximum size of an array container.
pub(crate) const COOKIE: u32 = 12_346;
pub(crate) const ARRAY_MAX: usize = 4096;

const SECTION: &str = "postings";

/// In roaring's portable format: the first 16 bits if there are containers of runs, and the number
/// of containers from which their offsets are listed even then.
const COOKIE_WITH_RUNS: u32 = 12_347;
const OFFSETS_FROM: usize = 4;

const CONTAINER_WORDS: usize = 1024;

/// A set of rows, with a bit for each.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RowBitmap {
    pub(super) words: Vec<u64>,
    pub(super) len: usize,
}

impl RowBitmap {
    pub(crate) fn new(words: Vec<u64>) -> RowBitmap {
        let add = |len: usize, word: &u64| len.wrapping_add(word.count_ones() as usize);
        let len = with_simd_dispatch(
            #[inline(always)]
            || words.iter().fold(0, add),
        );
        RowBitmap { words, len }
    }

    /// Reads a bitmap in roaring's portable format. Rows from `rows` on are left out.
    pub(crate) fn read(bytes: &[u8], rows: u32) -> Result<RowBitmap, BlockError> {
        let mut reader = SectionReader::new(SECTION, bytes);
        let mut words = vec![0; (rows as usize).div_ceil(64)];
        for container in read_header(&mut reader)? {
            let own = words.chunks_mut(CONTAINER_WORDS).nth(container.number);
            let own = own.ok_or_else(|| reader.corrupt("a bitmap is longer than the block"))?;
            container.read(&mut reader, own)?;
        }
        if let Some(last) = words.get_mut(rows as usize / 64) {
            *last &= (1 << (rows % 64)) - 1;
        }
        Ok(RowBitmap::new(words))
    }

    pub const fn len(&self) -> usize {
        self.len
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    pub fn contains(&self, row: u32) -> bool {
        self.words.get(row as usize / 64).is_some_and(|word| word >> (row % 64) & 1 == 1)
    }

    /// Adds a row above all others.
    #[inline]
    pub(crate) fn push(&mut self, row: u32) {
        let word = row as usize / 64;
        while self.words.len() <= word {
            self.words.push(0);
        }
        self.words[word] |= 1 << (row % 64);
        self.len += 1;
    }

    /// The rows below `rows_max`.
    pub(crate) fn below(&self, rows_max: u32) -> Cow<'_, RowBitmap> {
        let last = rows_max as usize / 64;
        let Some(words) = self.words.get(..=last) else { return Cow::Borrowed(self) };
        let mut words = words.to_vec();
        words[last] &= (1 << (rows_max % 64)) - 1;
        words.truncate((rows_max as usize).div_ceil(64));
        Cow::Owned(RowBitmap::new(words))
    }

    pub(crate) fn to_vec(&self) -> Vec<u32> {
        let mut all = Vec::with_capacity(self.len);
        self.for_each_batch(&mut |rows| all.extend_from_slice(rows));
        all
    }

    /// Each word has 64 rows, the lowest first.
    pub fn words(&self) -> &[u64] {
        &self.words
    }

    #[must_use]
    pub fn intersection(&self, other: &RowBitmap) -> RowBitmap {
        RowBitmap::new(
            self.words.iter().zip(&other.words).map(|(own, other)| own & other).collect(),
        )
    }

    /// The other rows below `rows`.
    #[must_use]
    pub fn complement(&self, rows: usize) -> RowBitmap {
        let all = self.words.iter().chain(std::iter::repeat(&0));
        let mut words: Vec<u64> = all.take(rows.div_ceil(64)).map(|word| !word).collect();
        if let Some(last) = words.get_mut(rows / 64) {
            *last &= (1 << (rows % 64)) - 1;
        }
        RowBitmap::new(words)
    }

    /// Calls `visit` with the rows in ascending order, some at a time.
    pub(crate) fn for_each_batch(&self, visit: &mut dyn FnMut(&[u32])) {
        const WORDS: usize = 16;
        let (mut batch, mut first) = ([0; 64 * WORDS], 0u32);
        for words in self.words.chunks(WORDS) {
            let mut used = 0;
            for mut word in words.iter().copied() {
                while word != 0 {
                    batch[used % (64 * WORDS)] = first | word.trailing_zeros();
                    (used, word) = (used.wrapping_add(1), word & (word - 1));
                }
                first = first.wrapping_add(64);
            }
            if used > 0 {
                visit(&batch[..used]);
            }
        }
    }
}

/// Describes 65,536 rows of a stored bitmap.
struct RoaringContainer {
    number: usize,
    count: usize,
    has_runs: bool,
}

fn read_header(reader: &mut SectionReader<'_>) -> Result<Vec<RoaringContainer>, BlockError> {
    let cookie = reader.u32()?;
    let (count, runs) = match (cookie & 0xffff, (cookie >> 16) as usize + 1) {
        (COOKIE_WITH_RUNS, count) => (count, Some(reader.take(count.div_ceil(8))?)),
        _ if cookie == COOKIE => (reader.u32()? as usize, None),
        _ => return Err(reader.corrupt("a bitmap is damaged")),
    };
    let described = reader.take(count.saturating_mul(4))?;
    if runs.is_none() || count >= OFFSETS_FROM {
        reader.take(described.len())?;
    }
    let container = |(at, pair): (usize, (usize, usize))| RoaringContainer {
        number: pair.0,
        count: pair.1 + 1,
        has_runs: runs.is_some_and(|runs| runs[at / 8] >> (at % 8) & 1 == 1),
    };
    Ok(u16_pairs(described).enumerate().map(container).collect())
}

/// Pairs of 16-bit numbers.
fn u16_pairs(bytes: &[u8]) -> impl Iterator<Item = (usize, usize)> {
    let number = |bytes| usize::from(u16::from_le_bytes(bytes));
    bytes.as_chunks().0.iter().map(move |&[a, b, c, d]| (number([a, b]), number([c, d])))
}

impl RoaringContainer {
    fn read(&self, reader: &mut SectionReader<'_>, words: &mut [u64]) -> Result<(), BlockError> {
        if self.has_runs {
            let count = usize::from(reader.u16()?);
            u16_pairs(reader.take(4 * count)?)
                .for_each(|(row, more)| set_bit_range(words, row, row + more));
        } else if self.count <= ARRAY_MAX {
            for row in reader.take(2 * self.count)?.as_chunks().0 {
                let row = usize::from(u16::from_le_bytes(*row));
                words.get_mut(row / 64).into_iter().for_each(|word| *word |= 1 << (row % 64));
            }
        } else {
            let stored = reader.take(8 * CONTAINER_WORDS)?.as_chunks().0;
            words
                .iter_mut()
                .zip(stored)
                .for_each(|(word, bytes)| *word = u64::from_le_bytes(*bytes));
        }
        Ok(())
    }
}

/// Sets the bits from `first` to `last`, as far as there are words for them.
fn set_bit_range(words: &mut [u64], first: usize, last: usize) {
    let (from_first, to_last) = (u64::MAX << (first % 64), u64::MAX >> (63 - last % 64));
    match words.get_mut(first / 64..=last / 64).unwrap_or_default() {
        [] => {}
        [only] => *only |= from_first & to_last,
        [low, between @ .., high] => {
            (*low, *high) = (*low | from_first, *high | to_last);
            between.fill(u64::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::rowset::row_set::RowSet;

    fn collect_rows(bits: &RowBitmap) -> Vec<u32> {
        let rows = bits.to_vec();
        assert_eq!(rows.len(), bits.len());
        rows
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Different strides produce run, bitmap and array containers.
        #[test]
        fn bitmaps_of_roaring_are_read(
            ranges in vec((0u32..300_000, 1u32..70_000, prop_oneof![1usize..4, 20usize..900]), 1..6),
            unused in 0u32..130,
        ) {
            let rows = ranges.iter().flat_map(|(from, more, by)| (*from..from + more).step_by(*by));
            let (mut set, mut bytes) = (RowSet::from_iter(rows), Vec::new());
            set.0.optimize();
            set.0.serialize_into(&mut bytes).unwrap();
            let count = set.0.max().unwrap() + 1 + unused;
            let bits = RowBitmap::read(&bytes, count).unwrap();
            prop_assert_eq!(collect_rows(&bits), set.to_vec());
            prop_assert!(RowBitmap::read(&bytes[..bytes.len() - 1], count).is_err());

            let others = bits.complement(count as usize);
            prop_assert!(collect_rows(&others).into_iter().eq((0..count).filter(|row| !set.contains(*row))));
            prop_assert!(others.intersection(&RowBitmap::from(&set)).is_empty());
            prop_assert_eq!(bits.intersection(&RowBitmap::from(&set)).len(), bits.len());
        }
    }

    proptest! {
        #[test]
        fn damaged_bitmaps_have_only_rows_of_the_block(
            cookie in prop::sample::select(vec![&[0x3a, 0x30, 0, 0, 1, 0, 0, 0][..], &[0x3b, 0x30, 0, 0, 1]]),
            rest in vec(prop_oneof![3 => 0u8..2, 1 => any::<u8>()], 0..40),
            rows in 0u32..700,
        ) {
            if let Ok(bits) = RowBitmap::read(&[cookie, &rest].concat(), rows) {
                prop_assert!(collect_rows(&bits).iter().all(|row| *row < rows));
            }
        }
    }
}
