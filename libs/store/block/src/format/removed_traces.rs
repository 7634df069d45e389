//! The traces that sampling removed from a block or from the blocks that it replaces. Spans of
//! these traces that arrive later must be removed too.
//!
//! Raw form: their number, then a 48-bit hash of each ID, ascending and delta-encoded; all varints.
//! A second such list may follow, with the spans that were counted ahead.

use clew_model::TraceId;
use clew_model::otlp::view::SpanView;
use clew_model::trace::SpanRecord;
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
    traces: HashList,
    /// The spans of these traces that other blocks had. Rollups have counted them with the rest of
    /// their trace, except as operations.
    counted_spans: HashList,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct HashList {
    /// Ascending up to `sorted`.
    hashes: Vec<u64>,
    sorted: usize,
}

fn hash_trace_id(id: &TraceId) -> u64 {
    hash64(0, &id.0) >> DROPPED_HASH_BITS
}

/// `None` for a damaged span.
fn hash_span(trace: &TraceId, span: &SpanRecord) -> Option<u64> {
    let view = SpanView::parse(&span.bytes).ok()?;
    let identity = [&trace.0[..], &view.span()?.0, &view.kind.to_le_bytes()].concat();
    Some(hash64(0, &identity) >> DROPPED_HASH_BITS)
}

impl RemovedTraces {
    pub fn is_empty(&self) -> bool {
        self.traces.hashes.is_empty()
    }

    /// The number of traces.
    pub fn len(&self) -> usize {
        self.traces.hashes.len()
    }

    pub fn add(&mut self, id: &TraceId) {
        self.traces.hashes.push(hash_trace_id(id));
    }

    /// Records that a span of another block was counted with the rest of its trace.
    pub fn add_counted_span(&mut self, trace: &TraceId, span: &SpanRecord) {
        self.counted_spans.hashes.extend(hash_span(trace, span));
    }

    /// Adds those of another list.
    pub fn merge(&mut self, other: &RemovedTraces) {
        self.traces.merge(&other.traces);
        self.merge_counted_spans(other);
    }

    /// Adds only the counted spans of another list.
    pub fn merge_counted_spans(&mut self, other: &RemovedTraces) {
        self.counted_spans.merge(&other.counted_spans);
    }

    /// Whether the set has a trace. Traces added since the last parse or merge are not found.
    pub fn contains(&self, id: &TraceId) -> bool {
        self.traces.contains(hash_trace_id(id))
    }

    /// Whether a span was counted. Spans added since the last parse or merge are not found.
    pub fn has_counted_span(&self, trace: &TraceId, span: &SpanRecord) -> bool {
        hash_span(trace, span).is_some_and(|hash| self.counted_spans.contains(hash))
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.len() * 5 + 10);
        self.traces.write(&mut out);
        if !self.counted_spans.hashes.is_empty() {
            self.counted_spans.write(&mut out);
        }
        out
    }

    pub(crate) fn parse(raw: &[u8]) -> Result<RemovedTraces, BlockError> {
        let mut reader = SectionReader::new("removed traces", raw);
        let traces = HashList::read(&mut reader)?;
        let counted_spans = if reader.remaining() == 0 {
            HashList::default()
        } else {
            HashList::read(&mut reader)?
        };
        reader.finish()?;
        Ok(RemovedTraces { traces, counted_spans })
    }
}

impl HashList {
    fn merge(&mut self, other: &HashList) {
        self.hashes.extend_from_slice(&other.hashes);
        self.sort();
    }

    fn contains(&self, hash: u64) -> bool {
        self.hashes.get(..self.sorted).is_some_and(|sorted| sorted.binary_search(&hash).is_ok())
    }

    fn sort(&mut self) {
        self.hashes.sort_unstable();
        self.hashes.dedup();
        self.sorted = self.hashes.len();
    }

    fn write(mut self, out: &mut Vec<u8>) {
        self.sort();
        put_varint(out, self.hashes.len() as u64);
        let mut before = 0;
        for hash in self.hashes {
            put_varint(out, hash - before);
            before = hash;
        }
    }

    fn read(reader: &mut SectionReader<'_>) -> Result<HashList, BlockError> {
        let count = reader.count(1)?;
        let mut hashes = Vec::with_capacity(count);
        let mut before = 0u64;
        for _ in 0..count {
            let hash = before.checked_add(reader.short_varint()?);
            before = hash.ok_or_else(|| reader.corrupt("a number is too large"))?;
            hashes.push(before);
        }
        Ok(HashList { sorted: hashes.len(), hashes })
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
