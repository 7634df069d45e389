//! The traces that sampling removed from a block or from the blocks that it replaces. Spans of
//! these traces that arrive later must be removed too.
//!
//! Raw form: their number, then a 48-bit hash of each ID, ascending and delta-encoded; all varints.

use clew_model::TraceId;
use clew_model::wire::put_varint;

use crate::encoding::codec::SectionReader;
use crate::encoding::hash::hash64;
use crate::error::BlockError;

/// The hash bits that are not stored. With a million traces in a list, the false positive rate is
/// one in 300 million.
const DROPPED_HASH_BITS: u32 = 16;

/// A set of hashed IDs of traces that sampling removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovedTraces {
    /// Ascending up to `sorted`.
    hashes: Vec<u64>,
    sorted: usize,
}

fn hash_trace_id(id: &TraceId) -> u64 {
    hash64(0, &id.0) >> DROPPED_HASH_BITS
}

impl RemovedTraces {
    pub fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    pub fn len(&self) -> usize {
        self.hashes.len()
    }

    pub fn add(&mut self, id: &TraceId) {
        self.hashes.push(hash_trace_id(id));
    }

    /// Adds those of another list.
    pub fn merge(&mut self, other: &RemovedTraces) {
        self.hashes.extend_from_slice(&other.hashes);
        self.sort();
    }

    /// Whether the set has a trace. Traces added since the last parse or merge are not found.
    pub fn contains(&self, id: &TraceId) -> bool {
        self.hashes
            .get(..self.sorted)
            .is_some_and(|sorted| sorted.binary_search(&hash_trace_id(id)).is_ok())
    }

    fn sort(&mut self) {
        self.hashes.sort_unstable();
        self.hashes.dedup();
        self.sorted = self.hashes.len();
    }

    pub(crate) fn into_bytes(mut self) -> Vec<u8> {
        self.sort();
        let mut out = Vec::with_capacity(self.hashes.len() * 5 + 10);
        put_varint(&mut out, self.hashes.len() as u64);
        let mut before = 0;
        for hash in self.hashes {
            put_varint(&mut out, hash - before);
            before = hash;
        }
        out
    }

    pub(crate) fn parse(raw: &[u8]) -> Result<RemovedTraces, BlockError> {
        let mut reader = SectionReader::new("removed traces", raw);
        let count = reader.count(1)?;
        let mut hashes = Vec::with_capacity(count);
        let mut before = 0u64;
        for _ in 0..count {
            let hash = before.checked_add(reader.short_varint()?);
            before = hash.ok_or_else(|| reader.corrupt("a number is too large"))?;
            hashes.push(before);
        }
        reader.finish()?;
        Ok(RemovedTraces { sorted: hashes.len(), hashes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_traces_round_trip() {
        let id = |number: u128| TraceId(number.to_be_bytes());
        let (mut removed, mut more) = (RemovedTraces::default(), RemovedTraces::default());
        (1..500).for_each(|number| removed.add(&id(number)));
        (400..900).for_each(|number| more.add(&id(number)));
        removed.merge(&more);
        let bytes = removed.clone().into_bytes();
        assert!(bytes.len() < 900 * 7, "{}", bytes.len());
        let read = RemovedTraces::parse(&bytes).unwrap();
        assert_eq!(read, removed);
        assert!((1..900).all(|number| read.contains(&id(number))));
        assert!(!(900..5_000).any(|number| read.contains(&id(number))));
        assert!(RemovedTraces::parse(&bytes[..bytes.len() - 1]).is_err());
    }
}
