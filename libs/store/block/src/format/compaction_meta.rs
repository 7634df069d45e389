//! Compaction metadata, from which a catalog can be rebuilt using only the blocks. It is stored at
//! the end of the footer; a block without it has the default.
//!
//! Stored as varints: level, arrival time, number of objects of the merge, number of log ranges,
//! then incarnation, start and length of each range; then 1 if the block was downsampled, the ID
//! of the latest deletion that the merge has applied, and 1 if the rollup of an input was counted by
//! other rules. Trailing zeros among these three are omitted. Later releases may append fields.

use clew_model::wire::put_varint;

use crate::encoding::codec::SectionReader;
use crate::error::BlockError;

/// The highest level a footer may state; a higher one counts as damage.
const LEVEL_MAX: u64 = 64;

/// The entries of one incarnation of a shard's log in (`from`, `through`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShardLogRange {
    pub incarnation: u64,
    /// The index before the first entry.
    pub from: u64,
    /// The last entry.
    pub through: u64,
}

/// The compaction level of a block and the log ranges that it covers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CompactionMeta {
    /// How often its spans were merged; 0 for a flushed block.
    pub level: u32,
    /// When its newest spans arrived, in nanoseconds since the epoch; 0 if unknown.
    pub arrived: u64,
    /// The number of objects that the merge produced, so that a restore can check that none is
    /// missing. Set only in the last object of a merge, and 0 in all others.
    pub objects: u32,
    /// The ranges of the shard's log that all objects of the merge cover together, ascending and
    /// not adjacent. Empty for a flushed block, whose origin has the range.
    pub covers: Vec<ShardLogRange>,
    /// Sampling has removed traces. The remaining ones are weighted, and the rollup still counts
    /// all.
    pub is_downsampled: bool,
    /// The ID of the latest deletion that the merge has applied; 0 for none.
    pub last_deletion: u64,
    /// The rollup of an input was counted by other rules, so sums of the inputs do not fit this block.
    pub is_recounted: bool,
}

impl CompactionMeta {
    /// Sorts the ranges and joins those that are adjacent or overlap.
    pub fn coalesce_ranges(mut covers: Vec<ShardLogRange>) -> Vec<ShardLogRange> {
        covers.retain(|log_range| log_range.from < log_range.through);
        covers.sort_unstable();
        let mut joined: Vec<ShardLogRange> = Vec::with_capacity(covers.len());
        for log_range in covers {
            match joined.last_mut() {
                Some(last)
                    if last.incarnation == log_range.incarnation
                        && log_range.from <= last.through =>
                {
                    last.through = last.through.max(log_range.through);
                }
                _ => joined.push(log_range),
            }
        }
        joined
    }

    /// Leaves out trailing defaults, unless it `is_followed` by other fields.
    pub(crate) fn encode_into(&self, out: &mut Vec<u8>, is_followed: bool) {
        if !is_followed && *self == CompactionMeta::default() {
            return;
        }
        for number in [u64::from(self.level), self.arrived, u64::from(self.objects)] {
            put_varint(out, number);
        }
        put_varint(out, self.covers.len() as u64);
        for ShardLogRange { incarnation, from, through } in &self.covers {
            for number in [*incarnation, *from, through.saturating_sub(*from)] {
                put_varint(out, number);
            }
        }
        let optional = [self.is_downsampled.into(), self.last_deletion, self.is_recounted.into()];
        let length = optional
            .iter()
            .rposition(|number| is_followed || *number > 0)
            .map_or(0, |last| last + 1);
        optional[..length].iter().for_each(|number| put_varint(out, *number));
    }

    pub(crate) fn read(reader: &mut SectionReader<'_>) -> Result<CompactionMeta, BlockError> {
        if reader.remaining() == 0 {
            return Ok(CompactionMeta::default());
        }
        let level = reader.short_varint()?;
        if level > LEVEL_MAX {
            return Err(reader.corrupt("its level is out of range"));
        }
        let arrived = reader.short_varint()?;
        let objects = u32::try_from(reader.short_varint()?);
        let objects =
            objects.map_err(|_| reader.corrupt("its number of objects is out of range"))?;
        let count = reader.count(3)?;
        let mut covers = Vec::with_capacity(count);
        for _ in 0..count {
            let (incarnation, from) = (reader.short_varint()?, reader.short_varint()?);
            let through = from.checked_add(reader.short_varint()?);
            let through =
                through.ok_or_else(|| reader.corrupt("a range of the log is out of range"))?;
            covers.push(ShardLogRange { incarnation, from, through });
        }
        let level = u32::try_from(level).unwrap_or(u32::MAX);
        let is_downsampled = reader.remaining() > 0 && reader.short_varint()? == 1;
        let last_deletion = if reader.remaining() > 0 { reader.short_varint()? } else { 0 };
        let is_recounted = reader.remaining() > 0 && reader.short_varint()? == 1;
        Ok(CompactionMeta {
            level,
            arrived,
            objects,
            covers,
            is_downsampled,
            last_deletion,
            is_recounted,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn log_range(incarnation: u64, from: u64, through: u64) -> ShardLogRange {
        ShardLogRange { incarnation, from, through }
    }

    #[test]
    fn adjacent_ranges_are_coalesced() {
        let covers = vec![
            log_range(2, 0, 5),
            log_range(1, 10, 20),
            log_range(1, 0, 10),
            log_range(1, 25, 30),
        ];
        let joined = vec![log_range(1, 0, 20), log_range(1, 25, 30), log_range(2, 0, 5)];
        assert_eq!(CompactionMeta::coalesce_ranges(covers), joined);
        assert_eq!(CompactionMeta::coalesce_ranges(vec![log_range(1, 5, 5)]), vec![]);
    }

    proptest! {
        #[test]
        fn compaction_meta_round_trips(
            (level, arrived, objects) in (0..9u32, any::<u64>(), any::<u32>()),
            covers in prop::collection::vec((any::<u64>(), 0..u64::MAX / 2, 1..1_000u64), 0..5),
            (is_downsampled, last_deletion, is_recounted) in (any::<bool>(), 0..3u64, any::<bool>()),
            rest in prop::collection::vec(any::<u8>(), 0..5),
        ) {
            let covers = covers.into_iter().map(|(i, from, n)| log_range(i, from, from + n)).collect();
            let compaction_meta = CompactionMeta { level, arrived, objects, covers, is_downsampled, last_deletion, is_recounted };
            let mut bytes = Vec::new();
            compaction_meta.encode_into(&mut bytes, false);
            if !bytes.is_empty() {
                // Fields that a later release appends are ignored. It always writes all earlier
                // fields.
                bytes.extend((!is_downsampled && last_deletion == 0 && !is_recounted).then_some(0));
                bytes.extend((last_deletion == 0 && !is_recounted).then_some(0));
                bytes.extend((!is_recounted).then_some(0));
                bytes.extend(rest);
            }
            prop_assert_eq!(CompactionMeta::read(&mut SectionReader::new("footer", &bytes)).unwrap(), compaction_meta);
        }
    }
}
