//! References from a count of failures to a few of its spans, which have the message and the stack.

use clew_model::{SpanId, TraceId};

use crate::codec::input::{OUT_OF_RANGE, RollupDecodeError, RollupInput};

/// The oldest failure, and the three newest.
const EXEMPLARS_MAX: usize = 4;

/// A span in which a failure began. The newest is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureExemplar {
    /// Nanoseconds since 1970.
    pub start: u64,
    pub trace_id: TraceId,
    pub span_id: SpanId,
}

/// The exemplars of a cell, in ascending order. One that was added twice is there twice, so that it
/// remains if it is subtracted once.
#[derive(Debug, Clone, Default)]
#[allow(clippy::box_collection, reason = "nearly all cells have none, and this takes one word")]
pub struct FailureExemplars(Option<Box<Vec<FailureExemplar>>>);

/// Which exemplars remain depends on the order of additions and subtractions, so they do not make
/// rollups differ.
impl PartialEq for FailureExemplars {
    fn eq(&self, _: &FailureExemplars) -> bool {
        true
    }
}

impl FailureExemplars {
    #[inline]
    pub fn as_slice(&self) -> &[FailureExemplar] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    pub(crate) fn add(&mut self, exemplar: FailureExemplar) {
        let all = self.0.get_or_insert_default();
        all.insert(all.partition_point(|other| *other < exemplar), exemplar);
        if all.len() > EXEMPLARS_MAX {
            // The attempts of one request are no use as further examples.
            let is_repeated = |at: &usize| {
                all[at + 1..]
                    .iter()
                    .any(|later| later.trace_id == all[*at].trace_id && *later != all[*at])
            };
            let dropped = (1..EXEMPLARS_MAX).find(is_repeated).unwrap_or(1);
            all.remove(dropped);
        }
    }

    #[inline]
    pub(crate) fn merge(&mut self, other: &FailureExemplars) {
        other.as_slice().iter().for_each(|exemplar| self.add(*exemplar));
    }

    pub(crate) fn subtract(&mut self, part: &FailureExemplars) {
        let Some(all) = &mut self.0 else { return };
        for exemplar in part.as_slice() {
            if let Ok(at) = all.binary_search(exemplar) {
                all.remove(at);
            }
        }
    }

    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |all| (all.capacity() + 1) * size_of::<FailureExemplar>())
    }

    /// Appends their number, and for each the start (little-endian) and the IDs.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        clew_model::wire::put_varint(out, self.as_slice().len() as u64);
        for FailureExemplar { start, trace_id, span_id } in self.as_slice() {
            out.extend(start.to_le_bytes());
            out.extend(trace_id.0);
            out.extend(span_id.0);
        }
    }

    pub(crate) fn read(input: &mut RollupInput<'_>) -> Result<FailureExemplars, RollupDecodeError> {
        let (count, mut exemplars) = (input.varint()?, FailureExemplars::default());
        if count > EXEMPLARS_MAX as u64 {
            return Err(OUT_OF_RANGE);
        }
        for _ in 0..count {
            let start = u64::from_le_bytes(input.array()?);
            exemplars.add(FailureExemplar {
                start,
                trace_id: TraceId(input.array()?),
                span_id: SpanId(input.array()?),
            });
        }
        Ok(exemplars)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Rollup, RollupSelection, RollupSeries};

    /// One cell with a failure at each of these times.
    fn failures(starts: &[u8]) -> Rollup {
        let mut rollup = Rollup::default();
        let stats = rollup.stats_mut(0, &RollupSeries::Failure(Box::default()));
        for &start in starts {
            let (trace_id, span_id) = (TraceId([start; 16]), SpanId([1; 8]));
            stats.count(0, true, 0);
            stats.exemplars.add(FailureExemplar { start: start.into(), trace_id, span_id });
        }
        Rollup::decode(&rollup.encode(), &RollupSelection::STORED).unwrap()
    }

    fn starts(rollup: &Rollup) -> Vec<u64> {
        let cells = rollup.minutes().flat_map(|(_, cells)| cells);
        cells.flat_map(|(_, stats)| stats.exemplars.as_slice()).map(|of| of.start).collect()
    }

    #[test]
    fn the_oldest_and_the_newest_follow_their_counts() {
        let mut rollup = failures(&[5, 1, 9, 3, 7]);
        assert_eq!(starts(&rollup), [1, 5, 7, 9]);
        rollup.merge(failures(&[9]));
        rollup.subtract(failures(&[7, 9]));
        assert_eq!(starts(&rollup), [1, 9]);
    }
}
