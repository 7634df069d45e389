//! The times of events in pages of format 4. A span has them relative to its start, but most events
//! happen just after the one before, or just before the end. So a page has the distance from the event
//! before or, if the end is nearer, a negative distance from that.

/// Converts the event times of consecutive spans, in one direction.
#[derive(Debug, Default)]
pub(super) struct EventClock {
    row: u32,
    /// The time of the row's latest event, or 0.
    latest: i64,
}

impl EventClock {
    /// The stored form of the next time, in a row that lasts for `duration`.
    #[inline]
    pub(super) fn encode(&mut self, row: u32, duration: u64, time: i64) -> i64 {
        let latest = self.latest_in(row);
        self.latest = time;
        swap_halves(time.wrapping_sub(latest), duration.cast_signed().wrapping_sub(latest))
    }

    /// The inverse of [`EventClock::encode`].
    #[inline]
    pub(super) fn decode(&mut self, row: u32, duration: u64, stored: i64) -> i64 {
        let latest = self.latest_in(row);
        let distance = swap_halves(stored, duration.cast_signed().wrapping_sub(latest));
        self.latest = latest.wrapping_add(distance);
        self.latest
    }

    fn latest_in(&mut self, row: u32) -> i64 {
        if std::mem::replace(&mut self.row, row) == row { self.latest } else { 0 }
    }
}

/// Swaps the upper half of `0..=length` with as many numbers below 0. That is its own inverse, so it works
/// for any time.
#[inline]
const fn swap_halves(number: i64, length: i64) -> i64 {
    if length <= 0 {
        number
    } else if length / 2 < number && number <= length {
        number - length - 1
    } else if length / 2 - length <= number && number < 0 {
        number + 1 + length
    } else {
        number
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn times_near_the_event_before_or_the_end_are_small() {
        let mut clock = EventClock::default();
        let stored = [(0, 7), (0, 10), (0, 995), (0, 999), (1, 1_000)];
        assert_eq!(stored.map(|(row, time)| clock.encode(row, 1_000, time)), [7, 3, -6, -2, -1]);
    }

    proptest! {
        #[test]
        fn any_times_come_back(
            events in prop::collection::vec(
                (0u32..3, prop_oneof![0u64..20, any::<u64>()], prop_oneof![-20i64..30, any::<i64>()]),
                0..20,
            ),
        ) {
            let (mut writer, mut reader) = (EventClock::default(), EventClock::default());
            for (row, duration, time) in events {
                prop_assert_eq!(reader.decode(row, duration, writer.encode(row, duration, time)), time);
            }
        }
    }
}
