//! Divides the series of a minute into requests, and tracks which ones the receiver still lacks.
//!
//! A sender that died may have delivered some of them. Prometheus rejects a whole request if it
//! already has one of its series. All senders use the same order, so the delivered series come
//! first, and a binary search finds the rest.

use std::ops::Range;

/// The approximate size of a request in memory, which is about 2,000 time series.
const REQUEST_BYTES: usize = 1_000_000;

#[derive(Debug)]
pub(super) struct Outbox {
    /// The size of each series in a request.
    sizes: Vec<usize>,
    /// Where the next full request starts.
    next: usize,
    /// Series of a rejected request that the receiver may still lack.
    unconfirmed: Range<usize>,
    /// Whether the receiver has some series from another sender.
    overlaps: bool,
}

impl Outbox {
    pub(super) const fn new(sizes: Vec<usize>) -> Outbox {
        Outbox { sizes, next: 0, unconfirmed: 0..0, overlaps: false }
    }

    /// The positions of the series in the next request, or `None` if the minute is done.
    pub(super) fn request(&self) -> Option<Range<usize>> {
        Some(self.range()).filter(|range| !range.is_empty())
    }

    fn range(&self) -> Range<usize> {
        if !self.unconfirmed.is_empty() {
            return self.unconfirmed.start + self.unconfirmed.len() / 2..self.unconfirmed.end;
        }
        let mut bytes = 0;
        let fitting = self.sizes.iter().skip(self.next).take_while(|size| {
            let has_room = bytes < REQUEST_BYTES;
            bytes += **size;
            has_room
        });
        self.next..self.next + fitting.count()
    }

    /// Marks the current request as finished, so that it is not retried.
    pub(super) fn mark_done(&mut self) {
        let sent = self.range();
        self.next = self.next.max(sent.end);
        self.unconfirmed.end = self.unconfirmed.end.min(sent.start);
    }

    /// Records that the receiver already has at least the first series of the current request.
    pub(super) fn mark_conflict(&mut self) {
        let sent = self.range();
        self.next = self.next.max(sent.end);
        (self.unconfirmed, self.overlaps) = (sent.start + 1..sent.end, true);
    }

    pub(super) const fn overlaps(&self) -> bool {
        self.overlaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_of_a_minute_arrives_wherever_the_last_sender_stopped() {
        for delivered in [0, 1, 777, 1_999, 2_000, 2_001, 4_499, 4_500] {
            let mut outbox = Outbox::new(vec![500; 4_500]);
            let (mut accepted, mut requests) = (Vec::new(), 0);
            while let Some(request) = outbox.request() {
                assert!(request.len() <= 2_000);
                requests += 1;
                if request.start < delivered {
                    outbox.mark_conflict();
                } else {
                    accepted.extend(request);
                    outbox.mark_done();
                }
            }
            accepted.sort_unstable();
            assert_eq!(accepted, (delivered..4_500).collect::<Vec<_>>());
            assert_eq!(outbox.overlaps(), delivered > 0);
            assert!(requests <= if delivered == 0 { 3 } else { 36 }, "{requests}");
        }
    }
}
