//! When a sealed segment stops taking the spans of its traces (docs/design/flushes.md).

use std::time::Duration;

/// The most segments of a head that drain at once. Each costs a look-up for every span.
pub(super) const SEGMENTS_MAX: usize = 2;

/// A segment is idle once its number of spans, divided by this, has gone elsewhere since it last got
/// one. Counting spans rather than seconds also works for replays and backlogs.
const IDLE_DIVISOR: u64 = 4;

/// So many spans are enough for a segment of any size. They are four of a collector's default batches.
const IDLE_ROWS_MAX: u64 = 4 * 8_192;

/// A drain ends at the first of these.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DrainLimits {
    /// On the monotonic clock.
    pub(crate) deadline: Duration,
    pub(crate) spans_max: u64,
    pub(crate) bytes_max: usize,
}

/// The progress of a draining segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct SegmentDrain {
    limits: DrainLimits,
    rows: u64,
    /// Spans and log records that the active segment got since this one last got any.
    idle_rows: u64,
}

impl SegmentDrain {
    pub(super) fn new(limits: DrainLimits, rows: u64) -> SegmentDrain {
        SegmentDrain { limits, rows, idle_rows: 0 }
    }

    /// Records an entry, after which the segment has `rows`. Returns whether it has grown.
    pub(super) fn record_entry(&mut self, rows: u64, rows_elsewhere: u64) -> bool {
        let has_grown = std::mem::replace(&mut self.rows, rows) < rows;
        self.idle_rows = if has_grown { 0 } else { self.idle_rows + rows_elsewhere };
        has_grown
    }

    pub(super) fn is_due(&self, now: Duration, (size, bytes): (u64, usize)) -> bool {
        now >= self.limits.deadline
            || size >= self.limits.spans_max
            || bytes >= self.limits.bytes_max
            || self.idle_rows > IDLE_ROWS_MAX.min(self.rows / IDLE_DIVISOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_ends_after_enough_consecutive_spans_of_other_traces() {
        let limits =
            DrainLimits { deadline: Duration::MAX, spans_max: u64::MAX, bytes_max: usize::MAX };
        for (rows, idle_rows) in [(40_000, 10_000), (400_000, 32_768)] {
            let mut drain = SegmentDrain::new(limits, rows - 1);
            let entries = [(rows - 1, idle_rows - 1), (rows, 1), (rows, idle_rows), (rows, 1)];
            let due = entries.map(|(rows, elsewhere)| {
                drain.record_entry(rows, elsewhere);
                drain.is_due(Duration::ZERO, (rows, 0))
            });
            assert_eq!(due, [false, false, false, true], "{rows}");
        }
    }
}
