//! Chooses the *open* traces of a flush: those that probably have spans in another flush. The block
//! stores their span trees, so that rollups can count split traces without its index.
//!
//! This is only a guess. A split trace that was not chosen is read from the index.

/// A trace counts as finished once one in this many of all spans has arrived after its last one.
const PAUSE_SHARE: u64 = 8;

/// When the spans of each trace arrived. Time is measured in spans.
#[derive(Debug, Default)]
pub(super) struct TraceArrivals {
    traces: Vec<TraceArrival>,
    spans: u64,
    /// The longest time between two spans of a trace.
    longest_pause: u64,
}

#[derive(Debug)]
struct TraceArrival {
    last: u64,
    spans: u64,
    is_split: bool,
}

impl TraceArrivals {
    /// Adds the next trace of the block, given the ascending times of its spans.
    pub(super) fn add(&mut self, mut times: impl Iterator<Item = u64>, is_split: bool) {
        let Some(first) = times.next() else { return };
        let mut trace = TraceArrival { last: first, spans: 1, is_split };
        for time in times {
            self.longest_pause = self.longest_pause.max(time.saturating_sub(trace.last));
            (trace.last, trace.spans) = (time, trace.spans + 1);
        }
        self.spans += trace.spans;
        self.traces.push(trace);
    }

    /// The ordinals of traces that are marked as split, or that have not been quiet for longer than
    /// other traces paused. If they have more than `percent_max` percent of the spans, only the split
    /// ones, or none.
    pub(super) fn open_ordinals(&self, percent_max: u8) -> Vec<usize> {
        let end = self.traces.iter().map(|trace| trace.last).max().unwrap_or(0);
        let since = end.saturating_sub(self.longest_pause.min(self.spans / PAUSE_SHARE));
        let fitting = |since: u64| {
            let is_open = |at: &usize| self.traces[*at].is_split || self.traces[*at].last >= since;
            let open: Vec<usize> = (0..self.traces.len()).filter(is_open).collect();
            let spans: u64 = open.iter().map(|at| self.traces[*at].spans).sum();
            (spans * 100 <= self.spans * u64::from(percent_max)).then_some(open)
        };
        fitting(since).or_else(|| fitting(u64::MAX)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hundred traces of two spans, which arrive `pause` apart. The first is marked as split.
    fn arrivals(pause: u64) -> TraceArrivals {
        let mut arrivals = TraceArrivals::default();
        for trace in 0..100 {
            let first = trace / pause * 2 * pause + trace % pause;
            arrivals.add([first, first + pause].into_iter(), trace == 0);
        }
        arrivals
    }

    #[test]
    fn traces_stay_open_as_long_as_others_have_paused() {
        assert_eq!(arrivals(1).open_ordinals(25), [0, 99]);
        assert_eq!(arrivals(5).open_ordinals(25), [0, 95, 96, 97, 98, 99]);
    }

    #[test]
    fn open_traces_are_a_small_part_or_none() {
        assert_eq!(arrivals(100).open_ordinals(100).len(), 1 + 26);
        assert_eq!(arrivals(100).open_ordinals(25), [0]);
        assert!(arrivals(100).open_ordinals(0).is_empty());
    }
}
