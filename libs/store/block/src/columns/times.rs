//! The columns of starts and durations from version 3 on. Each time is a [`VaryingNumber`], which is added
//! to one of a few *references*: zero, the time before it, and in the starts of version 4 also the end
//! of the span's previous sibling, or the start of its parent if it has none.
//!
//! Stored form: a code for each time, which is the code of its number times the number of references, plus
//! the reference; then the bits of all numbers (bytes). In version 3, the codes are a compressed column. From
//! version 4 on they are a compressed stream with a byte for each, and another from [`LONG_CODE`] on.

use bytes::Bytes;

use super::{ParentLocation, SECTION};
use crate::encoding::bitpacking::{PackedColumn, put_column, put_varying_bits};
use crate::encoding::codec::{Compressor, SectionReader, put_bytes, read_compressed, to_u32};
use crate::encoding::varying_number::{VaryingNumber, VaryingNumberReader};
use crate::error::BlockError;

/// Such codes are rare: they stand for times of hours.
const LONG_CODE: u8 = u8::MAX;

/// The parent and duration columns of a page.
#[derive(Clone, Copy)]
pub(super) struct CallTrees<'a> {
    pub(super) parents: &'a [u64],
    pub(super) durations: &'a [u64],
}

/// Yields the references of one row after the other.
struct TimeReferences<'a> {
    trees: Option<CallTrees<'a>>,
    before: u64,
    /// For each row so far, the end of its latest child, or else its own start.
    resumed: Vec<u64>,
}

impl<'a> TimeReferences<'a> {
    fn new(trees: Option<CallTrees<'a>>) -> TimeReferences<'a> {
        let resumed = Vec::with_capacity(trees.map_or(0, |trees| trees.parents.len()));
        TimeReferences { trees, before: 0, resumed }
    }

    /// Passes the references of the next row to `resolve`, which returns the row's time.
    #[inline(always)]
    fn next(&mut self, resolve: impl FnOnce(&[u64]) -> u64) -> u64 {
        let Some(CallTrees { parents, durations }) = self.trees else {
            self.before = resolve(&[0, self.before]);
            return self.before;
        };
        let at = self.resumed.len();
        let parent = match parents.get(at).and_then(|it| ParentLocation::decode(to_u32(at), *it)) {
            Some(ParentLocation::Row(parent)) => self.resumed.get_mut(parent as usize),
            _ => None,
        };
        self.before = resolve(&[0, self.before, parent.as_deref().copied().unwrap_or(0)]);
        if let (Some(resumed), Some(duration)) = (parent, durations.get(at)) {
            *resumed = self.before.wrapping_add(*duration);
        }
        self.resumed.push(self.before);
        self.before
    }
}

/// The codes and the bits of a column. Unless its times `ascend` within traces, they only refer to zero.
pub(super) fn encode_times(
    times: &[u64],
    ascend: bool,
    trees: Option<CallTrees<'_>>,
) -> (Vec<u64>, Vec<u8>) {
    let (mut codes, mut references) = (Vec::with_capacity(times.len()), TimeReferences::new(trees));
    let values = times.iter().map(|&time| {
        let mut bits = (0, 0);
        references.next(|references| {
            let usable = (0..).zip(references).take(if ascend { usize::MAX } else { 1 });
            let nearest = usable.filter(|(_, it)| **it <= time).max_by_key(|(_, it)| **it);
            let (index, reference) = nearest.unwrap_or((0, &0));
            let number = VaryingNumber::new(time - reference);
            codes.push(u64::from(number.code) * references.len() as u64 + index);
            bits = number.bits;
            time
        });
        bits
    });
    let mut bits = Vec::with_capacity(times.len() * 4);
    put_varying_bits(&mut bits, values);
    (codes, bits)
}

/// Appends the starts of a page if there are `trees`, and otherwise its durations.
pub(super) fn put_times(
    out: &mut Vec<u8>,
    times: &[u64],
    trees: Option<CallTrees<'_>>,
    zstd: &mut Compressor,
) -> Result<(), BlockError> {
    let (codes, bits) = encode_times(times, trees.is_some(), trees);
    let mut bytes = Vec::with_capacity(codes.len());
    for code in codes {
        match code.checked_sub(LONG_CODE.into()) {
            None => bytes.push(code.to_le_bytes()[0]),
            Some(rest) => bytes.extend([LONG_CODE, rest.to_le_bytes()[0]]),
        }
    }
    zstd.put_compressed(out, &[&bytes])?;
    put_bytes(out, &bits);
    Ok(())
}

/// Reads a column into a form with random access.
pub(super) fn parse_times(
    bytes: &Bytes,
    rows: u32,
    trees: Option<CallTrees<'_>>,
) -> Result<PackedColumn, BlockError> {
    let mut reader = SectionReader::new(SECTION, bytes);
    let raw = read_compressed(&mut reader, 2 * rows as usize)?;
    let (mut bytes, mut codes) = (raw.iter().copied(), Vec::with_capacity(raw.len()));
    while let Some(byte) = bytes.next() {
        let rest = if byte == LONG_CODE { bytes.next() } else { None };
        codes.push(u64::from(byte) + rest.map_or(0, u64::from));
    }
    decode_times(codes, reader, rows, trees)
}

pub(super) fn parse_v3_times(bytes: &Bytes, rows: u32) -> Result<PackedColumn, BlockError> {
    let ((column, rest), mut codes) = (PackedColumn::parse_compressed(bytes, rows)?, Vec::new());
    column.unpack(&mut codes);
    decode_times(codes, SectionReader::new(SECTION, &rest), rows, None)
}

/// Turns codes into times, with the bits that `reader` has next.
fn decode_times(
    mut times: Vec<u64>,
    mut reader: SectionReader<'_>,
    rows: u32,
    trees: Option<CallTrees<'_>>,
) -> Result<PackedColumn, BlockError> {
    let mut bits = VaryingNumberReader::new(reader.bytes()?);
    let mut references = TimeReferences::new(trees);
    for time in &mut times {
        let code = *time;
        *time = references.next(|references| {
            let count = references.len() as u64;
            let reference = references[usize::try_from(code % count).unwrap_or(0)];
            reference.wrapping_add(bits.read(code / count))
        });
    }
    if !bits.is_at_end() {
        return Err(reader.corrupt("its times do not fit their bits"));
    }
    let mut packed = Vec::new();
    put_column(&mut packed, &times);
    Ok(PackedColumn::parse(&packed.into(), rows)?.0)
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
        fn times_round_trip(
            rows in prop::collection::vec((time(), 0u64..12, time()), 0..300),
            uses_trees: bool,
        ) {
            let (times, parents, durations): (Vec<_>, Vec<_>, Vec<_>) = rows.into_iter().collect();
            let trees = uses_trees.then_some(CallTrees { parents: &parents, durations: &durations });
            let (mut stored, mut read) = (Vec::new(), Vec::new());
            put_times(&mut stored, &times, trees, &mut Compressor::default()).unwrap();
            stored.push(7);
            parse_times(&stored.into(), to_u32(times.len()), trees).unwrap().unpack(&mut read);
            prop_assert_eq!(read, times);
        }
    }
}
