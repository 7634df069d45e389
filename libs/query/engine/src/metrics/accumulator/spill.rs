//! Keeps an accumulator within the memory of its partition. When its hash table is full, it spills
//! the groups into [compressed chunks](PackedGroups). Only when these are full does it narrow the
//! partition, which costs another pass over the spans.

use super::{CELL_BYTES, SeriesAccumulator, SeriesLimits};
use crate::QueryError;
use crate::metrics::packed_groups::{PackedGroups, unpack};
use crate::metrics::partition::{GroupPartition, partition_hash};
use crate::metrics::series_wire::decode_series;

/// Maximum size of the groups of a partition in one message.
const MESSAGE_BYTES_MAX: usize = 48 << 20;

/// The hash table always gets the memory of the partition divided by this.
const TABLE_DIVISOR: usize = 4;

/// The uncompressed size of the chunks that are unpacked together is the memory of the partition
/// divided by this. A hash table of their groups is several times larger.
const RANGE_DIVISOR: usize = 16;

/// A chunk at the end of a range is unpacked twice, so a range should have many.
const CHUNKS_PER_RANGE: usize = 128;

/// Smaller chunks hardly compress.
const CHUNK_RAW_BYTES_MIN: usize = 2 << 10;

impl SeriesAccumulator {
    fn bytes_max(&self) -> usize {
        self.partition.map_or(usize::MAX, GroupPartition::bytes_max)
    }

    fn packed_bytes_max(&self) -> usize {
        self.bytes_max() - self.bytes_max() / TABLE_DIVISOR
    }

    fn range_raw_bytes(&self) -> usize {
        (self.bytes_max() / RANGE_DIVISOR).min(MESSAGE_BYTES_MAX / TABLE_DIVISOR)
    }

    pub(super) fn spill_if_full(&mut self) -> Result<(), QueryError> {
        let room = self.bytes_max() - self.packed.bytes().min(self.packed_bytes_max());
        if self.partition.is_some()
            && (self.table_bytes() > room
                || self.cells > self.bounds.cells
                || self.names + self.cells * CELL_BYTES > MESSAGE_BYTES_MAX)
        {
            let packed = self.pack_table()?;
            self.add_packed(packed)?;
        }
        Ok(())
    }

    /// Adds the groups that are in the partition.
    pub(in crate::metrics) fn add_packed(
        &mut self,
        mut packed: PackedGroups,
    ) -> Result<(), QueryError> {
        let Some(partition) = self.partition.filter(|_| !packed.is_empty()) else { return Ok(()) };
        self.packed.merge(packed.take_below(partition.end()));
        // A group that many sources have is in many chunks. As these must have doubled since the
        // last merge, all merges together take linear time.
        if self.packed.bytes() > self.packed_bytes_max().max(2 * self.merged_bytes) {
            self.merge_chunks(|_| {})?;
        }
        if let Some(end) = self.packed.end_within_bytes(self.packed_bytes_max()) {
            self.truncate(end);
        }
        Ok(())
    }

    /// Empties the hash table.
    fn pack_table(&mut self) -> Result<PackedGroups, QueryError> {
        self.positions.clear();
        (self.cells, self.names) = (0, 0);
        let chunk_raw_bytes = self.chunk_raw_bytes();
        let groups = std::mem::take(&mut self.groups).into_iter();
        PackedGroups::pack(groups.map(|(_, group, series)| (group, series)), chunk_raw_bytes)
    }

    fn chunk_raw_bytes(&self) -> usize {
        (self.range_raw_bytes() / CHUNKS_PER_RANGE).max(CHUNK_RAW_BYTES_MIN)
    }

    /// If any groups are packed, packs each once, after `change` has seen it in a hash table.
    pub(super) fn merge_chunks(
        &mut self,
        change: impl Fn(&mut SeriesAccumulator),
    ) -> Result<(), QueryError> {
        let mut merged = PackedGroups::default();
        while let Some(end) = self.next_range_end() {
            let mut part = self.take_below(end)?;
            change(&mut part);
            merged.merge(PackedGroups::pack(part.into_groups(), self.chunk_raw_bytes())?);
        }
        (self.merged_bytes, self.packed) = (merged.bytes(), merged);
        Ok(())
    }

    /// The hash up to which groups can be [unpacked](Self::take_below) together. `None` if all are
    /// in the hash table.
    pub(in crate::metrics) fn next_range_end(&self) -> Option<u64> {
        let partition = self.partition.filter(|_| !self.packed.is_empty())?;
        Some(self.packed.end_within_raw_bytes(self.range_raw_bytes()).unwrap_or(partition.end()))
    }

    /// About how much memory a range takes once it is unpacked.
    pub(in crate::metrics) fn unpacked_range_bytes(&self) -> usize {
        if self.packed.is_empty() { 0 } else { self.range_raw_bytes() * RANGE_DIVISOR / 2 }
    }

    /// Takes the groups whose hash is below `end`. The result has them all in its hash table.
    pub(in crate::metrics) fn take_below(
        &mut self,
        end: u64,
    ) -> Result<SeriesAccumulator, QueryError> {
        let packed = self.pack_table()?;
        self.packed.merge(packed);
        let bounds = SeriesLimits { series: usize::MAX, cells: usize::MAX, ..self.bounds };
        let mut part = SeriesAccumulator { bounds, partition: None, ..self.empty_clone() };
        for chunk in self.packed.take_below(end).into_chunks() {
            let hashes = chunk.hash_start..chunk.hash_end;
            for message in unpack(&chunk)? {
                let (group, series) =
                    decode_series(message, chunk.step_offset, self.bounds.steps, self.fold)?;
                if hashes.contains(&partition_hash(&group).into()) {
                    part.add_series(&group, series)?;
                }
            }
        }
        Ok(part)
    }

    /// Divides the groups for a message: those of the first range in a hash table, the end of that
    /// range, and as many of the others as fit. Afterwards, the partition ends with these.
    pub(in crate::metrics) fn take_for_message(
        &mut self,
    ) -> Result<(SeriesAccumulator, u64, PackedGroups), QueryError> {
        if self.packed.is_empty() {
            let (end, empty) = (self.partition.map_or(0, GroupPartition::end), self.empty_clone());
            return Ok((std::mem::replace(self, empty), end, PackedGroups::default()));
        }
        let packed = self.pack_table()?;
        self.packed.merge(packed);
        if let Some(end) = self.packed.end_within_bytes(MESSAGE_BYTES_MAX - self.range_raw_bytes())
        {
            self.truncate(end);
        }
        let end = self.next_range_end().unwrap_or_default();
        Ok((self.take_below(end)?, end, std::mem::take(&mut self.packed)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clew_traceql::ast::GroupFallbacks;
    use clew_traceql::series::LabelValue;
    use clew_traceql::value::Static;

    use super::*;
    use crate::metrics::group_series::FoldOp;

    const BYTES_MAX: usize = 256 << 10;
    const STEPS: u32 = 4;

    /// The number of spans by group and step.
    type Counts = BTreeMap<(LabelValue, u32), u64>;

    fn accumulator(partition: GroupPartition) -> SeriesAccumulator {
        let limits = SeriesLimits { series: 10, cells: 1_000_000, steps: STEPS };
        SeriesAccumulator::new(FoldOp::Count, limits, Some(partition), GroupFallbacks::default())
    }

    fn user(number: u64) -> LabelValue {
        LabelValue(Static::string(&format!("user-{number}")))
    }

    fn drain(mut sum: SeriesAccumulator, counts: &mut Counts) {
        let mut add = |part: SeriesAccumulator| {
            for (group, series) in part.into_groups() {
                for (step, spans) in series.spans_by_step().filter(|(_, spans)| *spans > 0) {
                    assert_eq!(counts.insert((group[0].clone(), step), spans), None);
                }
            }
        };
        while let Some(end) = sum.next_range_end() {
            add(sum.take_below(end).unwrap());
        }
        add(sum);
    }

    /// Counts a span of each user in each source, and returns the number of passes.
    fn count_in_passes(users: u64, sources: u32) -> usize {
        let step = |source: u32| source % STEPS;
        let (mut found, mut next) = (Counts::new(), Some(GroupPartition::all(BYTES_MAX)));
        let mut passes = 0;
        while let Some(partition) = next {
            let mut sum = accumulator(partition);
            for source in 0..sources {
                let mut part = accumulator(partition);
                (0..users).for_each(|number| part.add(&[user(number)], 1, 0.0, 1).unwrap());
                part.shift(step(source).wrapping_sub(1), |_| true);
                sum.merge(part).unwrap();
                assert!(sum.bytes() <= BYTES_MAX + BYTES_MAX / TABLE_DIVISOR, "{}", sum.bytes());
            }
            (next, passes) = (sum.partition().unwrap().next(), passes + 1);
            drain(sum, &mut found);
        }
        let mut expected = Counts::new();
        for (number, source) in (0..users).flat_map(|at| (0..sources).map(move |of| (at, of))) {
            *expected.entry((user(number), step(source))).or_default() += 1;
        }
        assert!(found == expected);
        passes
    }

    #[test]
    fn far_more_groups_than_the_hash_table_holds_take_one_pass() {
        assert_eq!(count_in_passes(15_000, 1), 1);
    }

    #[test]
    fn groups_that_every_source_has_are_kept_once() {
        assert_eq!(count_in_passes(4_000, 30), 1);
    }

    #[test]
    fn still_more_groups_take_several_passes() {
        assert!(count_in_passes(60_000, 2) > 1);
    }

    #[test]
    fn packed_groups_are_scaled_once() {
        let mut sample = accumulator(GroupPartition::all(BYTES_MAX));
        (0..8_000).for_each(|number| sample.add(&[user(number % 4_000)], 0, 0.0, 1).unwrap());
        sample.scale(|_| 3.0).unwrap();
        let mut found = Counts::new();
        drain(sample, &mut found);
        assert!(found == (0..4_000).map(|number| ((user(number), 0), 6)).collect());
    }

    #[test]
    fn the_first_range_of_a_message_is_complete_without_its_chunks() {
        let mut leaf = accumulator(GroupPartition::all(BYTES_MAX));
        (0..8_000).for_each(|number| leaf.add(&[user(number)], 0, 0.0, 1).unwrap());
        let (first, end, packed) = leaf.take_for_message().unwrap();
        let is_below = |number: &u64| u64::from(partition_hash(&[user(*number)])) < end;
        assert_eq!(first.len(), (0..8_000).filter(is_below).count());
        let mut root = accumulator(GroupPartition::all(BYTES_MAX));
        root.add_packed(packed).unwrap();
        let mut found = Counts::new();
        drain(root, &mut found);
        assert_eq!(found.len(), 8_000 - first.len());
    }
}
