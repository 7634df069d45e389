//! The second in which each span starts. Every metrics query needs it, and it takes about a seventieth of
//! the bytes of the columns, because most traces start and end within one second.
//!
//! Adjacent rows with the same second form a *run*. Stored form: a bit for each row that is set if
//! the row begins a run, in words of 8 bytes; then a [column](crate::packed) with the second of
//! each run. Like steps, seconds include their end and are named after it.

use std::ops::Range;

use bytes::Bytes;

use crate::codec::ByteReader;
use crate::error::BlockError;
use crate::grid::Grid;
use crate::packed::{Column, PackedList, put_column};

const SECTION: &str = "seconds";
const NANOS: u64 = 1_000_000_000;

pub(crate) const fn second_of(nanos: u64) -> u64 {
    nanos.div_ceil(NANOS)
}

#[derive(Debug, Default)]
pub(crate) struct SecondsWriter {
    rows: usize,
    firsts: Vec<u64>,
    seconds: Vec<u64>,
}

impl SecondsWriter {
    /// Adds the next row, whose span starts at this many nanoseconds since 1970.
    pub(crate) fn push(&mut self, start: u64) {
        if self.rows.is_multiple_of(64) {
            self.firsts.push(0);
        }
        if self.seconds.last() != Some(&second_of(start)) {
            self.seconds.push(second_of(start));
            self.firsts[self.rows / 64] |= 1 << (self.rows % 64);
        }
        self.rows += 1;
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        let mut out = self.firsts.into_iter().flat_map(u64::to_le_bytes).collect();
        put_column(&mut out, &self.seconds);
        out
    }
}

#[derive(Debug)]
pub(crate) struct Seconds {
    /// A bit for the first row of each run.
    firsts: Vec<u64>,
    /// Number of bits that are set before each word.
    before: Vec<u32>,
    earliest: u64,
    latest: u64,
    /// For each run, the seconds since the earliest.
    later: PackedList,
}

impl Seconds {
    pub(crate) fn parse(section: &Bytes, rows: u32) -> Result<Seconds, BlockError> {
        let mut reader = ByteReader::new(SECTION, section);
        let words = reader.take((rows as usize).div_ceil(64) * 8)?;
        let firsts: Vec<u64> =
            words.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        if firsts.first().is_some_and(|word| word & 1 == 0) {
            return Err(reader.corrupt("the first row does not begin a run"));
        }
        let (mut before, mut runs) = (Vec::with_capacity(firsts.len()), 0u32);
        for word in &firsts {
            before.push(runs);
            runs = runs.saturating_add(word.count_ones());
        }
        let mut seconds = Vec::new();
        Column::parse(&section.slice(words.len()..), runs)?.0.unpack(&mut seconds);
        let earliest = seconds.iter().copied().min().unwrap_or(0);
        let latest = seconds.iter().copied().max().unwrap_or(0);
        let later = PackedList::new(seconds.iter().map(|second| second - earliest));
        Ok(Seconds { firsts, before, earliest, latest, later })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.firsts) + size_of_val(&*self.before) + self.later.memory_bytes()
    }

    /// The same steps, counted in seconds. `None` if they divide seconds.
    pub(crate) fn grid_of(grid: &Grid) -> Option<Grid> {
        let is_whole = grid.after().is_multiple_of(NANOS) && grid.step().is_multiple_of(NANOS);
        Grid::new(grid.after() / NANOS, grid.step() / NANOS, grid.count()).filter(|_| is_whole)
    }

    /// The steps in which spans of the block start, in a [grid of seconds](Seconds::grid_of).
    pub(crate) fn step_range(&self, grid: &Grid) -> Range<u32> {
        grid.steps_between(self.earliest, self.latest)
    }

    /// The steps of ascending rows of the block, in a [grid of seconds](Seconds::grid_of).
    pub(crate) fn steps(&self, rows: &[u32], grid: &Grid) -> Vec<u32> {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return Vec::new() };
        let runs = self.run_of(*first)..self.run_of(*last) + 1;
        if runs.len() > rows.len() {
            return self.steps_of_runs(rows.iter().map(|row| self.run_of(*row)), grid);
        }
        let of_runs = self.steps_of_runs(runs.clone(), grid);
        if ((last - first) as usize) >= rows.len() {
            return rows.iter().map(|row| of_runs[self.run_of(*row) - runs.start]).collect();
        }
        self.repeat(&of_runs, *first as usize, rows.len())
    }

    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "only if the latest second fits")]
    fn steps_of_runs(&self, runs: impl Iterator<Item = usize>, grid: &Grid) -> Vec<u32> {
        let seconds = runs.map(|run| self.earliest.wrapping_add(self.later.get(run)));
        match u32::try_from(self.latest) {
            Ok(_) => grid.steps_of(&Vec::from_iter(seconds.map(|second| second as u32))),
            Err(_) => seconds.map(|second| grid.step_of(second)).collect(),
        }
    }

    /// Repeats the value of each run for its rows, for `count` rows from `first` on.
    fn repeat(&self, of_runs: &[u32], first: usize, count: usize) -> Vec<u32> {
        /// Runs are written in steps of this length, and the next one overwrites the excess. That
        /// is quicker than loops whose length cannot be predicted.
        const STRIDE: usize = 32;
        let (mut values, mut row, end) = (vec![0; count + STRIDE], first, first + count);
        for value in of_runs {
            let next = self.next_first(row, end);
            while row < next {
                values[row - first..][..STRIDE].fill(*value);
                row += STRIDE;
            }
            row = next;
        }
        values.truncate(count);
        values
    }

    /// The first row after `row` that begins a run, or at most `end`.
    #[inline]
    fn next_first(&self, row: usize, end: usize) -> usize {
        let mut at = row + 1;
        while at < end {
            match self.firsts[at / 64] >> (at % 64) {
                0 => at += 64 - at % 64,
                bits => return end.min(at + bits.trailing_zeros() as usize),
            }
        }
        end
    }

    #[inline]
    fn run_of(&self, row: u32) -> usize {
        let word = row as usize / 64;
        self.before[word] as usize + (self.firsts[word] << (63 - row % 64)).count_ones() as usize
            - 1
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
            let mut writer = SecondsWriter::default();
            starts.iter().for_each(|start| writer.push(*start));
            let all = u32::try_from(starts.len()).unwrap();
            let seconds = Seconds::parse(&writer.finish().into(), all).unwrap();
            let grid = Grid::new(after * NANOS, step * NANOS, count).unwrap();
            let rows: Vec<u32> = (0..all).skip(skipped).step_by(stride).collect();
            let exact: Vec<_> = rows.iter().map(|row| grid.step_of(starts[*row as usize])).collect();
            prop_assert_eq!(seconds.steps(&rows, &Seconds::grid_of(&grid).unwrap()), exact);
        }

        #[test]
        fn a_damaged_section_is_refused_or_has_every_row(at: prop::sample::Index, byte: u8) {
            let mut writer = SecondsWriter::default();
            (0..100).for_each(|row| writer.push(row / 7 * NANOS));
            let mut bytes = writer.finish();
            *at.get_mut(&mut bytes) = byte;
            if let Ok(seconds) = Seconds::parse(&bytes.into(), 100) {
                let steps = seconds.steps(&Vec::from_iter(0..100), &Grid::new(0, 1, 9).unwrap());
                prop_assert_eq!(steps.len(), 100);
            }
        }
    }

    #[test]
    fn steps_that_divide_seconds_need_the_exact_starts() {
        for (after, step) in [(1, NANOS), (NANOS, NANOS / 2), (0, 3 * NANOS / 2)] {
            assert_eq!(Seconds::grid_of(&Grid::new(after, step, 2).unwrap()), None);
        }
    }
}
