//! Partitions of the groups of a query, by hash. A query with more groups than fit into its memory,
//! even compressed, counts one partition after the other.
//!
//! Nobody knows the number of groups in advance. So whoever runs out of memory lowers the end of
//! the partition and drops the groups beyond it. A sum is complete up to the lowest end of its
//! parts, and the next pass starts there.

use clew_proto::query::v1::MetricsPartition;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use crc32c::crc32c_append;

use crate::QueryError;

/// Hashes are below this.
const HASH_LIMIT: u64 = 1 << u32::BITS;

/// A partition always gets this much memory, however many leaves share it.
const BYTES_MIN: usize = 64 << 10;

/// The groups whose hash is in a range, which is never empty, and the memory that they may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupPartition {
    start: u64,
    end: u64,
    bytes_max: usize,
}

impl GroupPartition {
    /// All groups.
    pub fn all(bytes_max: usize) -> GroupPartition {
        GroupPartition { start: 0, end: HASH_LIMIT, bytes_max: bytes_max.max(BYTES_MIN) }
    }

    /// The partition of the next pass, unless this is the last one. It is twice as wide, because
    /// narrowing a partition costs less than another pass.
    pub fn next(self) -> Option<GroupPartition> {
        let end = (self.end + 2 * (self.end - self.start)).min(HASH_LIMIT);
        (self.end < HASH_LIMIT).then_some(GroupPartition { start: self.end, end, ..self })
    }

    /// The same partition with its memory limit divided by `shares`.
    #[must_use]
    pub fn divide_memory(self, shares: usize) -> GroupPartition {
        GroupPartition { bytes_max: (self.bytes_max / shares.max(1)).max(BYTES_MIN), ..self }
    }

    pub(super) const fn bytes_max(self) -> usize {
        self.bytes_max
    }

    pub(super) const fn end(self) -> u64 {
        self.end
    }

    pub(super) fn contains(self, group: &[LabelValue]) -> bool {
        let is_all = self.start == 0 && self.end == HASH_LIMIT;
        is_all || (self.start..self.end).contains(&u64::from(partition_hash(group)))
    }

    /// The part below `end`, or `None` if that is all of it or nothing.
    pub(super) fn truncate(self, end: u64) -> Option<GroupPartition> {
        (self.start < end && end < self.end).then_some(GroupPartition { end, ..self })
    }

    /// The partition without about a quarter of these groups, or `None` if they all have the same
    /// hash.
    pub(super) fn narrow<'a>(
        self,
        groups: impl Iterator<Item = &'a [LabelValue]>,
    ) -> Option<GroupPartition> {
        let mut hashes: Vec<u32> = groups.map(partition_hash).collect();
        let (lowest, highest) = (*hashes.iter().min()?, *hashes.iter().max()?);
        let kept = hashes.len() * 3 / 4;
        let (_, first_dropped, _) = hashes.select_nth_unstable(kept);
        let end = u64::from(*first_dropped).max(u64::from(lowest) + 1);
        self.truncate(end).filter(|_| lowest < highest)
    }

    pub(super) fn encode(self) -> MetricsPartition {
        MetricsPartition { start: self.start, end: self.end, bytes_max: self.bytes_max as u64 }
    }

    pub(super) fn decode(message: MetricsPartition) -> Result<GroupPartition, QueryError> {
        let MetricsPartition { start, end, bytes_max } = message;
        if start >= end || end > HASH_LIMIT {
            return Err(QueryError::bad_request("partition", "it is not a range of hashes"));
        }
        let all = GroupPartition::all(usize::try_from(bytes_max).unwrap_or(usize::MAX));
        Ok(GroupPartition { start, end, ..all })
    }
}

/// All nodes have to agree on this hash, so it is part of the protocol and must not change.
pub(super) fn partition_hash(group: &[LabelValue]) -> u32 {
    group.iter().fold(0, |hash, value| append_value(hash, &value.0))
}

fn append_value(hash: u32, value: &Static) -> u32 {
    match value {
        Static::String(text) => crc32c_append(hash, text.as_bytes()),
        Static::Int(number) | Static::Duration(number) => {
            crc32c_append(hash, &number.to_le_bytes())
        }
        // Both zeros are one group, and so are all NaNs.
        Static::Float(number) if !number.is_nan() => {
            crc32c_append(hash, &(number + 0.0).to_le_bytes())
        }
        Static::Array(elements) => elements.iter().fold(hash, append_value),
        // These have too few values to matter.
        Static::Nil | Static::Bool(_) | Static::Status(_) | Static::Kind(_) | Static::Float(_) => {
            crc32c_append(hash, &[0])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_stable() {
        assert_eq!(partition_hash(&[LabelValue(Static::string("123456789"))]), 0xe306_9283);
        let hash = |number| partition_hash(&[LabelValue(Static::Float(number))]);
        assert_eq!((hash(0.0), hash(f64::NAN)), (hash(-0.0), hash(-f64::NAN)));
    }

    #[test]
    fn passes_cover_every_group_once() {
        let groups: Vec<_> = (0..1_000).map(|at| [LabelValue(Static::Int(at))]).collect();
        let (mut counts, mut next) = (vec![0; groups.len()], Some(GroupPartition::all(0)));
        while let Some(mut partition) = next {
            let inside = |partition: GroupPartition| {
                groups.iter().map(|group| &group[..]).filter(move |group| partition.contains(group))
            };
            while inside(partition).count() > 70 {
                partition = partition.narrow(inside(partition)).unwrap();
            }
            for (count, group) in counts.iter_mut().zip(&groups) {
                *count += usize::from(partition.contains(group));
            }
            next = partition.next();
        }
        assert_eq!(counts, [1; 1_000]);
        assert_eq!(GroupPartition::all(0).narrow([&groups[0][..]; 3].into_iter()), None);
    }
}
