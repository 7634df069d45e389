//! The second in which each span starts. Every metrics query needs it, and it takes about a
//! seventieth of the bytes of the columns, because most traces start and end within one second.
//!
//! Adjacent rows with the same second form a *run*. Stored form: a bit for each row that is set if
//! the row begins a run, in words of 8 bytes; then a [column](crate::encoding::bitpacking) with the
//! second of each run. Like steps, seconds include their end and are named after it.

use std::ops::Range;

use bytes::Bytes;
use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x32, u32x8};

use super::step_grid::StepGrid;
use crate::encoding::bitpacking::{PackedColumn, put_column};
use crate::encoding::codec::SectionReader;
use crate::encoding::simd::with_simd_dispatch;
use crate::error::BlockError;

const SECTION: &str = "seconds";
const NANOS: u64 = 1_000_000_000;

/// Shuffle masks that expand run values to eight rows. Bit `n` of the index is set if row `n + 1`
/// starts a new run.
static RUN_SHUFFLE_MASKS: [[u8; 32]; 128] = {
    let (mut table, mut at) = ([[0; 32]; 128], 0usize);
    while at < 128 * 32 {
        let (run_starts, byte) = (at / 32, at % 32);
        let run = (run_starts & ((1 << (byte / 4)) - 1)).count_ones() as usize;
        table[run_starts][byte] = (run * 4 + byte % 4).to_le_bytes()[0];
        at += 1;
    }
    table
};

pub(crate) const fn to_second(nanos: u64) -> u64 {
    nanos.div_ceil(NANOS)
}

#[derive(Debug, Default)]
pub(crate) struct StartSecondsWriter {
    rows: usize,
    run_starts: Vec<u64>,
    seconds: Vec<u64>,
}

impl StartSecondsWriter {
    /// Adds the next row, whose span starts at this many nanoseconds since 1970.
    pub(crate) fn push(&mut self, start: u64) {
        if self.rows.is_multiple_of(64) {
            self.run_starts.push(0);
        }
        if self.seconds.last() != Some(&to_second(start)) {
            self.seconds.push(to_second(start));
            self.run_starts[self.rows / 64] |= 1 << (self.rows % 64);
        }
        self.rows += 1;
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        let mut out = self.run_starts.into_iter().flat_map(u64::to_le_bytes).collect();
        put_column(&mut out, &self.seconds);
        out
    }
}

#[derive(Debug)]
pub(crate) struct StartSecondsColumn {
    /// A bit for the first row of each run.
    run_starts: Vec<u64>,
    /// Number of bits that are set before each word.
    runs_before: Vec<u32>,
    earliest: u32,
    latest: u32,
    /// The second of each run, clamped to `u32::MAX`. No
    /// [grid](StartSecondsColumn::grid_in_seconds) reaches that time.
    run_values: Vec<u32>,
}

impl StartSecondsColumn {
    pub(crate) fn parse(section: &Bytes, rows: u32) -> Result<StartSecondsColumn, BlockError> {
        let mut reader = SectionReader::new(SECTION, section);
        let words = reader.take((rows as usize).div_ceil(64) * 8)?;
        let run_starts: Vec<u64> =
            words.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        if run_starts.first().is_some_and(|word| word & 1 == 0) {
            return Err(reader.corrupt("the first row does not begin a run"));
        }
        let (mut runs_before, mut runs) = (Vec::with_capacity(run_starts.len()), 0u32);
        for word in &run_starts {
            runs_before.push(runs);
            runs = runs.saturating_add(word.count_ones());
        }
        let (column, _) = PackedColumn::parse(&section.slice(words.len()..), runs)?;
        let mut run_values = Vec::with_capacity(column.len());
        column.for_each(|_, second| run_values.push(u32::try_from(second).unwrap_or(u32::MAX)));
        let earliest = run_values.iter().copied().min().unwrap_or(0);
        let latest = run_values.iter().copied().max().unwrap_or(0);
        Ok(StartSecondsColumn { run_starts, runs_before, earliest, latest, run_values })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.run_starts)
            + size_of_val(&*self.runs_before)
            + size_of_val(&*self.run_values)
    }

    /// The same steps, counted in seconds. `None` if they divide seconds, or end after the year
    /// 2105.
    pub(crate) fn grid_in_seconds(grid: &StepGrid) -> Option<StepGrid> {
        let is_whole = grid.after().is_multiple_of(NANOS) && grid.step().is_multiple_of(NANOS);
        let seconds = StepGrid::new(grid.after() / NANOS, grid.step() / NANOS, grid.count());
        seconds.filter(|seconds| is_whole && seconds.until() < u32::MAX.into())
    }

    /// The steps in which spans of the block start, in a [grid of
    /// seconds](StartSecondsColumn::grid_in_seconds).
    pub(crate) fn step_range(&self, grid: &StepGrid) -> Range<u32> {
        grid.steps_between(self.earliest.into(), self.latest.into())
    }

    /// The steps of ascending rows of the block, in a [grid of
    /// seconds](StartSecondsColumn::grid_in_seconds).
    pub(crate) fn steps(&self, rows: &[u32], grid: &StepGrid) -> Vec<u32> {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return Vec::new() };
        if ((last - first) as usize) >= rows.len() {
            return grid.steps_at(&self.seconds_for_rows(rows));
        }
        let runs = self.run_at(*first) as usize..=self.run_at(*last) as usize;
        let run_values = grid.steps_at(&self.run_values[runs]);
        self.expand_runs(&run_values, *first as usize, rows.len())
    }

    fn seconds_for_rows(&self, rows: &[u32]) -> Vec<u32> {
        let mut runs = vec![0; rows.len()];
        with_simd_dispatch(
            #[inline(always)]
            || runs.iter_mut().zip(rows).for_each(|(run, row)| *run = self.run_at(*row)),
        );
        // A separate loop lets more cache misses overlap.
        let run_values = &*self.run_values;
        runs.into_iter().map(|run| run_values[run as usize]).collect()
    }

    /// Repeats the value of each run for its rows, for `count` rows from `first` on. A loop over
    /// the rows of a run would be unpredictable, so this takes eight rows at a time.
    fn expand_runs(&self, run_values: &[u32], first: usize, count: usize) -> Vec<u32> {
        let skipped = first % 8;
        let bytes = Vec::from_iter(
            self.run_starts[first / 64..(first + count).div_ceil(64)]
                .iter()
                .map(|word| word.to_le_bytes()),
        );
        let bytes = &bytes.as_flattened()[first / 8 % 8..];
        // The rows of the first byte that precede `first` may belong to earlier runs.
        let earlier = (bytes[0] << (7 - skipped)).count_ones() as usize;
        let padded = [&[0; 8][..earlier], run_values, &[0; 16]].concat();
        let mut values = vec![[0; 8]; (skipped + count).div_ceil(8)];
        dispatch!(Level::new(), simd => {
            let mut run = 0usize;
            for (eight, run_starts) in values.iter_mut().zip(bytes) {
                let near = padded.get(run.wrapping_add((run_starts & 1).into())..);
                let Some(near) = near.and_then(<[u32]>::first_chunk) else { break };
                let shuffle = u8x32::load_array_ref(simd, &RUN_SHUFFLE_MASKS[usize::from(run_starts >> 1)]);
                u32x8::load_array_ref(simd, near).swizzle_dyn(shuffle).store_array(eight);
                run = run.wrapping_add(run_starts.count_ones() as usize);
            }
        });
        let mut values = values.into_flattened();
        values.truncate(skipped + count);
        values.drain(..skipped);
        values
    }

    #[inline(always)]
    fn run_at(&self, row: u32) -> u32 {
        let word = row as usize / 64;
        let begun = (self.run_starts[word] << (!row % 64)).count_ones();
        self.runs_before[word].wrapping_add(begun).wrapping_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// A few need more than 32 bits.
    fn seconds() -> impl Strategy<Value = u64> {
        prop_oneof![50 => 0u64..20, 1 => Just((1 << 32) + 5)]
    }

    proptest! {
        #[test]
        fn steps_are_those_of_the_exact_starts(
            runs in vec((seconds(), 0u64..3, 1usize..40), 1..20),
            (after, step, count) in (0u64..10, 1u64..4, 1u32..6),
            skipped in 0usize..70,
            stride in prop::sample::select(vec![1, 2, 50]),
        ) {
            let near = |second, nanos| u64::saturating_sub(second * NANOS + nanos, 1);
            let starts: Vec<u64> =
                runs.into_iter().flat_map(|(at, nanos, rows)| vec![near(at, nanos); rows]).collect();
            let mut writer = StartSecondsWriter::default();
            starts.iter().for_each(|start| writer.push(*start));
            let all = u32::try_from(starts.len()).unwrap();
            let seconds = StartSecondsColumn::parse(&writer.finish().into(), all).unwrap();
            let grid = StepGrid::new(after * NANOS, step * NANOS, count).unwrap();
            let rows: Vec<u32> = (0..all).skip(skipped).step_by(stride).collect();
            let exact: Vec<_> = rows.iter().map(|row| grid.step_at(starts[*row as usize])).collect();
            prop_assert_eq!(seconds.steps(&rows, &StartSecondsColumn::grid_in_seconds(&grid).unwrap()), exact);
        }

        #[test]
        fn a_damaged_section_is_refused_or_has_every_row(at: prop::sample::Index, byte: u8) {
            let mut writer = StartSecondsWriter::default();
            (0..100).for_each(|row| writer.push(row / 7 * NANOS));
            let mut bytes = writer.finish();
            *at.get_mut(&mut bytes) = byte;
            if let Ok(seconds) = StartSecondsColumn::parse(&bytes.into(), 100) {
                let steps = seconds.steps(&Vec::from_iter(0..100), &StepGrid::new(0, 1, 9).unwrap());
                prop_assert_eq!(steps.len(), 100);
            }
        }
    }

    #[test]
    fn steps_that_divide_seconds_or_are_far_away_need_the_exact_starts() {
        for (after, step) in
            [(1, NANOS), (NANOS, NANOS / 2), (0, 3 * NANOS / 2), (NANOS << 32, NANOS)]
        {
            assert_eq!(
                StartSecondsColumn::grid_in_seconds(&StepGrid::new(after, step, 2).unwrap()),
                None
            );
        }
    }
}
