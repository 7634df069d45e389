//! What a block tells about where it comes from, so that a catalog can be rebuilt from the blocks
//! alone. It stands at the end of the footer; a block without it has the default.
//!
//! Stored as varints: level, arrival, objects of the merge, number of covered stretches, then of
//! each incarnation, start and length; then 1 if it was thinned out, which is left out otherwise.
//! More may follow.

use clew_model::wire::put_varint;

use crate::encoding::codec::SectionReader;
use crate::error::BlockError;

/// The highest level a footer may state; a higher one counts as damage.
const LEVEL_MAX: u64 = 64;

/// The entries of one incarnation of a shard's log in (`from`, `through`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShardLogRange {
    /// The incarnation.
    pub incarnation: u64,
    /// The index before the first entry.
    pub from: u64,
    /// The last entry.
    pub through: u64,
}

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CompactionMeta {
    /// How often its spans were merged: 0 as flushed.
    pub level: u32,
    /// When its youngest spans arrived, nanoseconds since the epoch; 0 if it is not told.
    pub arrived: u64,
    /// In the last object of a merge: how many objects the merge made. So whoever finds that many
    /// knows that none is missing. 0 in all others.
    pub objects: u32,
    /// Which parts of its shard's log were merged into the objects of the merge, ascending, not
    /// touching each other. Empty as flushed: the origin tells.
    pub covers: Vec<ShardLogRange>,
    /// Traces were removed with age: others stand for them, and the rollup has them still.
    pub thinned: bool,
}

impl CompactionMeta {
    /// The stretches of `covers` with those that touch or overlap joined, ascending.
    pub fn coalesce_ranges(mut covers: Vec<ShardLogRange>) -> Vec<ShardLogRange> {
        covers.retain(|cover| cover.from < cover.through);
        covers.sort_unstable();
        let mut joined: Vec<ShardLogRange> = Vec::with_capacity(covers.len());
        for cover in covers {
            match joined.last_mut() {
                Some(last)
                    if last.incarnation == cover.incarnation && cover.from <= last.through =>
                {
                    last.through = last.through.max(cover.through);
                }
                _ => joined.push(cover),
            }
        }
        joined
    }

    pub(crate) fn encode_into(&self, out: &mut Vec<u8>) {
        if *self == CompactionMeta::default() {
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
        if self.thinned {
            put_varint(out, 1);
        }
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
        let thinned = reader.remaining() > 0 && reader.short_varint()? == 1;
        Ok(CompactionMeta { level, arrived, objects, covers, thinned })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn cover(incarnation: u64, from: u64, through: u64) -> ShardLogRange {
        ShardLogRange { incarnation, from, through }
    }

    #[test]
    fn stretches_that_touch_are_one() {
        let covers = vec![cover(2, 0, 5), cover(1, 10, 20), cover(1, 0, 10), cover(1, 25, 30)];
        let joined = vec![cover(1, 0, 20), cover(1, 25, 30), cover(2, 0, 5)];
        assert_eq!(CompactionMeta::coalesce_ranges(covers), joined);
        assert_eq!(CompactionMeta::coalesce_ranges(vec![cover(1, 5, 5)]), vec![]);
    }

    proptest! {
        #[test]
        fn heritage_round_trips(
            (level, arrived, objects) in (0..9u32, any::<u64>(), any::<u32>()),
            covers in prop::collection::vec((any::<u64>(), 0..u64::MAX / 2, 1..1_000u64), 0..5),
            thinned in any::<bool>(),
            rest in prop::collection::vec(any::<u8>(), 0..5),
        ) {
            let covers = covers.into_iter().map(|(i, from, n)| cover(i, from, from + n)).collect();
            let compaction_meta = CompactionMeta { level, arrived, objects, covers, thinned };
            let mut bytes = Vec::new();
            compaction_meta.encode_into(&mut bytes);
            if !bytes.is_empty() {
                // What a later release adds is left alone. It writes everything before that.
                bytes.extend((!thinned).then_some(0));
                bytes.extend(rest);
            }
            prop_assert_eq!(CompactionMeta::read(&mut SectionReader::new("footer", &bytes)).unwrap(), compaction_meta);
        }
    }
}
