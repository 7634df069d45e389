//! The series of a minute that the receiver does not have yet.
//!
//! A sender that died may have delivered some of them. Prometheus rejects a whole request if it
//! already has one of its series. All senders use the same order, so the delivered series come
//! first, and a binary search finds the rest.

use std::ops::Range;

use super::message::TimeSeries;

/// Maximum number of series in a request.
const SERIES_MAX: usize = 2_000;

#[derive(Debug)]
pub(super) struct Outbox {
    series: Vec<TimeSeries>,
    /// Where the next full request starts.
    next: usize,
    /// Series of a rejected request that the receiver may still lack.
    doubtful: Range<usize>,
    /// Whether the receiver has some series from another sender.
    overlaps: bool,
}

impl Outbox {
    pub(super) const fn new(series: Vec<TimeSeries>) -> Outbox {
        Outbox { series, next: 0, doubtful: 0..0, overlaps: false }
    }

    /// The series of the next request, or `None` if the minute is done.
    pub(super) fn request(&self) -> Option<&[TimeSeries]> {
        self.series.get(self.range()).filter(|series| !series.is_empty())
    }

    fn range(&self) -> Range<usize> {
        match self.doubtful.is_empty() {
            true => self.next..self.series.len().min(self.next + SERIES_MAX),
            false => self.doubtful.start + self.doubtful.len() / 2..self.doubtful.end,
        }
    }

    /// The request needs no further attempt.
    pub(super) fn done(&mut self) {
        let sent = self.range();
        self.next = self.next.max(sent.end);
        self.doubtful.end = self.doubtful.end.min(sent.start);
    }

    /// The receiver already has at least the first series of the request.
    pub(super) fn known(&mut self) {
        let sent = self.range();
        self.next = self.next.max(sent.end);
        (self.doubtful, self.overlaps) = (sent.start + 1..sent.end, true);
    }

    pub(super) const fn overlaps(&self) -> bool {
        self.overlaps
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::Sample;
    use super::*;

    #[test]
    fn the_rest_of_a_minute_arrives_wherever_the_last_sender_stopped() {
        let series = |timestamp| {
            let samples = vec![Sample { value: 0.0, timestamp }];
            TimeSeries { samples, ..TimeSeries::default() }
        };
        for delivered in [0, 1, 777, 1_999, 2_000, 2_001, 4_499, 4_500] {
            let mut outbox = Outbox::new((0..4_500).map(series).collect());
            let (mut accepted, mut requests) = (Vec::new(), 0);
            while let Some(request) = outbox.request() {
                assert!(request.len() <= SERIES_MAX);
                requests += 1;
                let numbers = request.iter().map(|series| series.samples[0].timestamp);
                if numbers.clone().any(|number| number < delivered) {
                    outbox.known();
                } else {
                    accepted.extend(numbers);
                    outbox.done();
                }
            }
            accepted.sort_unstable();
            assert_eq!(accepted, (delivered..4_500).collect::<Vec<_>>());
            assert_eq!(outbox.overlaps(), delivered > 0);
            assert!(requests <= if delivered == 0 { 3 } else { 36 }, "{requests}");
        }
    }
}
