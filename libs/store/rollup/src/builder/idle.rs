//! The time in which a visit waits for none of its calls, and the tasks that it waits for then.
//!
//! No span records that a request waits for the result of a message. But the request then does nothing
//! while the consumer runs, and goes on as soon as that has ended. Rollups, the evidence of a
//! diagnosis and the critical path all go by this rule. It is part of the rules from V4 on.

use std::ops::Range;

/// A visit has waited for a task if it goes on within this fraction of the pause after the task's end.
const RESUMPTION_DIVISOR: u64 = 5;

/// A visit may give up waiting for a task, but not this soon.
const TIMEOUT_NANOS_MIN: u64 = 500_000_000;

/// The pauses between the calls of a visit, in nanoseconds since 1970.
#[derive(Debug, Default)]
pub struct IdlePeriods {
    visit_nanos: u64,
    /// In ascending order.
    pauses: Vec<Range<u64>>,
    longest: Range<u64>,
}

fn length(period: &Range<u64>) -> u64 {
    period.end - period.start
}

impl IdlePeriods {
    /// Starts over with another visit. Its `calls` must be in the order of their starts.
    pub fn reset(&mut self, visit: Range<u64>, calls: impl IntoIterator<Item = Range<u64>>) {
        self.pauses.clear();
        let mut until = visit.start;
        let calls = calls.into_iter().filter(|call| call.start < call.end);
        for call in calls.chain(std::iter::once(visit.end..visit.end)) {
            let pause = until..call.start.min(visit.end);
            self.pauses.extend((pause.start < pause.end).then_some(pause));
            until = until.max(call.end);
        }
        self.visit_nanos = visit.end.saturating_sub(visit.start);
        self.longest = self.pauses.iter().cloned().max_by_key(length).unwrap_or_default();
    }

    /// The time for which the visit waited for the `consumer` of a message that it had sent by `sent`.
    pub fn wait_for(&self, sent: u64, consumer: &Range<u64>) -> Option<Range<u64>> {
        let at_end = self.pauses.get(self.pauses.partition_point(|of| of.end < consumer.end));
        let ends_with_task = at_end.filter(|pause| {
            pause.start < consumer.end
                && pause.end - consumer.end <= length(pause) / RESUMPTION_DIVISOR
        });
        let times_out = Some(&self.longest).filter(|pause| {
            pause.end < consumer.end && length(pause) >= TIMEOUT_NANOS_MIN.max(self.visit_nanos / 2)
        });
        let pause = ends_with_task.or(times_out).filter(|pause| pause.start >= sent)?;
        let wait = consumer.start.max(pause.start)..consumer.end.min(pause.end);
        (wait.start < wait.end).then_some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// A visit sends a message from 10 to 12 ms, and makes its last call 10 ms before its end.
    fn wait(visit_ms: u64, consumer: Range<u64>) -> Option<Range<u64>> {
        let mut idle = IdlePeriods::default();
        idle.reset(0..visit_ms * MS, [10 * MS..12 * MS, (visit_ms - 10) * MS..visit_ms * MS]);
        let wait = idle.wait_for(12 * MS, &(consumer.start * MS..consumer.end * MS))?;
        Some(wait.start / MS..wait.end / MS)
    }

    #[test]
    fn a_visit_waits_for_a_task_that_it_resumes_after_or_gives_up_on() {
        assert_eq!(wait(220, 15..205), Some(15..205));
        assert_eq!(wait(1_022, 15..2_400), Some(15..1_012));
    }

    #[test]
    fn it_does_not_wait_for_one_that_merely_runs_meanwhile() {
        assert_eq!(wait(220, 15..40), None);
        assert_eq!(wait(220, 15..2_400), None);
        assert_eq!(wait(1_022, 1_500..2_400), None);
        // The consumer's clock is behind.
        assert_eq!(wait(220, 2..10), None);
    }
}
