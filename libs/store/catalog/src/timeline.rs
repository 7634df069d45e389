//! Measures how much time has really passed since a timestamp of the catalog.
//!
//! Everything that deletes data (retention, grace periods, leases, deletions) waits for time to
//! pass. The difference of two readings of a wall clock does not show that, because a clock can be
//! set, and be wrong by years. A [`Timeline`] counts time with a clock that cannot be set, while
//! the process runs, and remembers where the timestamps of the catalog ran faster or slower. The
//! time during which nothing was running counts only once several clocks agree on it, or an
//! operator confirms it.
//!
//! Each member of the metastore has a timeline of its own, on its disk. Unknown time counts as no
//! time at all, so data stays too long rather than too short. A count in the catalog would need
//! commands while nothing else happens. Timestamps of spans cannot measure age, because they are
//! whatever the sender believes.

use std::time::Duration;

use clew_model::UnixNanos;
use prost::Message;

use crate::clocks::CLOCKS_APART_MAX;
use crate::error::CatalogDecodeError;

/// Smaller differences are not jumps.
const JUMP_TOLERANCE: u64 = CLOCKS_APART_MAX.as_secs() * 1_000_000_000;

/// How old a timestamp may seem when it is issued, in nanoseconds.
const ISSUED_AGE_MAX: u64 = 1_000_000_000;

/// Maximum number of remembered jumps. The oldest are merged.
const MARKS_MAX: usize = 256;

/// Computes the age of a timestamp.
pub trait AgeSource: Copy {
    /// The time since `stamp`; zero if it is in the future.
    fn age(self, stamp: UnixNanos) -> Duration;
}

/// The plain difference, for callers that trust their clock.
impl AgeSource for UnixNanos {
    fn age(self, stamp: UnixNanos) -> Duration {
        self.since(stamp)
    }
}

/// A monotonic count of elapsed time, related to the timestamps of the catalog. It is in
/// nanoseconds and starts at the first timestamp, so without clock jumps the two are equal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timeline {
    /// The current count.
    passed: u64,
    /// The latest observed timestamp.
    latest: UnixNanos,
    /// Where timestamps jumped, ascending. After each jump, they run with the count until the next
    /// one.
    marks: Vec<TimelineMark>,
    /// The last time on which several clocks agreed, and the count by then.
    agreed: Option<TimelineMark>,
    /// Set while the length of a downtime is unconfirmed.
    downtime: Option<UnconfirmedDowntime>,
}

/// A timestamp, and the count at the time it was observed.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct TimelineMark {
    #[prost(fixed64, tag = "1")]
    stamp: u64,
    #[prost(fixed64, tag = "2")]
    passed: u64,
}

/// The state at the start of a downtime of unconfirmed length.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct UnconfirmedDowntime {
    /// The latest timestamp at that point.
    #[prost(fixed64, tag = "1")]
    latest: u64,
    #[prost(fixed64, tag = "2")]
    passed: u64,
    /// What a correct clock would have shown at that point.
    #[prost(fixed64, tag = "3")]
    clock: u64,
}

#[derive(Clone, PartialEq, Message)]
struct TimelineMessage {
    #[prost(fixed64, tag = "1")]
    passed: u64,
    #[prost(fixed64, tag = "2")]
    latest: u64,
    #[prost(message, repeated, tag = "3")]
    marks: Vec<TimelineMark>,
    #[prost(message, optional, tag = "4")]
    agreed: Option<TimelineMark>,
    #[prost(message, optional, tag = "5")]
    downtime: Option<UnconfirmedDowntime>,
}

impl Timeline {
    /// A timeline for a catalog whose latest timestamp is `latest`, while the clock of this node
    /// says `clock`. The earlier of the two is believed.
    pub fn begin(latest: UnixNanos, clock: UnixNanos) -> Timeline {
        let passed = latest.min(clock).0;
        let mut timeline =
            Timeline { passed, latest, marks: Vec::new(), agreed: None, downtime: None };
        timeline.observe_stamp(latest);
        timeline.resume();
        timeline
    }

    /// Resumes counting after a downtime.
    pub fn resume(&mut self) {
        let (latest, passed) = (self.latest.0, self.passed);
        // Timestamps that ran too slowly must not make the clock seem behind, or add time that has
        // not passed.
        let ahead = |mark: &TimelineMark| mark.stamp.saturating_sub(mark.passed);
        let ahead = match &self.agreed {
            Some(agreed) => ahead(agreed),
            None => self.marks.iter().map(ahead).max().unwrap_or(0),
        };
        self.downtime.get_or_insert(UnconfirmedDowntime {
            latest,
            passed,
            clock: passed.saturating_add(ahead),
        });
    }

    /// Adds time that was measured with a monotonic clock.
    pub fn advance(&mut self, by: Duration) {
        self.passed = self.passed.saturating_add(nanos(by));
    }

    /// Observes the latest timestamp of the catalog, after a command has changed it.
    pub fn observe_stamp(&mut self, latest: UnixNanos) {
        // After a start, the log is applied again, with timestamps that were already counted.
        if latest < self.latest {
            return;
        }
        self.latest = latest;
        if self.count_at_stamp(latest.0).abs_diff(self.passed) > JUMP_TOLERANCE {
            self.mark_now(latest);
        }
    }

    /// Observes a timestamp that this member issues now.
    ///
    /// A restart or a clock adjustment can leave the timeline up to a minute ahead of the
    /// timestamps. Without this correction, new leases would expire that much too early.
    pub fn observe_issued_stamp(&mut self, stamp: UnixNanos) {
        if nanos(self.age(stamp)) > ISSUED_AGE_MAX {
            self.mark_now(stamp);
        }
    }

    fn mark_now(&mut self, stamp: UnixNanos) {
        self.marks.retain(|mark| mark.stamp < stamp.0);
        self.marks.push(TimelineMark { stamp: stamp.0, passed: self.passed });
        if self.marks.len() > MARKS_MAX {
            // The time between the two seems shorter than it is.
            self.marks[1].stamp = self.marks[0].stamp;
            self.marks.remove(0);
        }
    }

    /// Reports the time on which several clocks agree, so that the time during which nothing was
    /// running counts.
    pub fn observe_agreed_time(&mut self, clock: UnixNanos) {
        self.count_until(clock);
        // No more time can have passed than any clock shows, so the first timestamps were wrong.
        if self.passed > clock.0.saturating_add(JUMP_TOLERANCE) {
            self.passed = clock.0;
        }
        self.agreed = Some(TimelineMark { stamp: clock.0, passed: self.passed });
    }

    /// The next timestamp, extrapolated from earlier ones. Timestamps are unique.
    pub fn next_stamp(&self) -> UnixNanos {
        let last = self.marks.last().copied().unwrap_or_default();
        self.after_latest(last.stamp.saturating_add(self.passed.saturating_sub(last.passed)))
    }

    fn after_latest(&self, stamp: u64) -> UnixNanos {
        UnixNanos(stamp.max(self.latest.0.saturating_add(1)))
    }

    /// The next timestamp when a trusted clock says `clock`. Timestamps always increase, so that
    /// their differences match real time.
    pub fn stamp(&self, clock: UnixNanos) -> UnixNanos {
        let next = self.next_stamp();
        if next.0 > clock.0.saturating_add(JUMP_TOLERANCE) {
            next
        } else {
            self.after_latest(clock.0)
        }
    }

    /// How much more time would count if `clock` were right.
    pub fn uncounted(&self, clock: UnixNanos) -> Duration {
        let Some(downtime) = self.downtime else { return Duration::ZERO };
        let by_clock = clock.0.saturating_sub(downtime.clock);
        let counted = self.passed.saturating_sub(downtime.passed);
        Duration::from_nanos(by_clock.saturating_sub(counted))
    }

    /// Counts the time during which nothing was running, according to `clock`. The age of
    /// everything registered since stays the same.
    pub fn count_until(&mut self, clock: UnixNanos) {
        let more = nanos(self.uncounted(clock));
        let Some(downtime) = self.downtime.take() else { return };
        self.passed = self.passed.saturating_add(more);
        if more <= JUMP_TOLERANCE {
            return;
        }
        let is_since = |mark: &&mut TimelineMark| {
            mark.stamp >= downtime.latest && mark.passed >= downtime.passed
        };
        for mark in self.marks.iter_mut().filter(is_since) {
            mark.passed = mark.passed.saturating_add(more);
        }
        self.mark_after(downtime.latest, downtime.passed.saturating_add(more));
        self.mark_after(self.latest.0, self.passed);
    }

    /// Records that the count was at least `passed` when the next timestamp after `stamp` was
    /// issued.
    fn mark_after(&mut self, stamp: u64, passed: u64) {
        let stamp = stamp.saturating_add(1);
        match self.marks.binary_search_by_key(&stamp, |mark| mark.stamp) {
            Ok(at) => self.marks[at].passed = self.marks[at].passed.max(passed),
            Err(at) => self.marks.insert(at, TimelineMark { stamp, passed }),
        }
    }

    /// The count when `stamp` was issued, assuming no jump since the preceding mark.
    fn count_at_stamp(&self, stamp: u64) -> u64 {
        let next = self.marks.partition_point(|mark| mark.stamp <= stamp);
        let mark = next.checked_sub(1).map(|last| self.marks[last]).unwrap_or_default();
        mark.passed.saturating_add(stamp - mark.stamp)
    }

    /// Encodes the timeline, for the disk.
    pub fn encode(&self) -> Vec<u8> {
        let Timeline { passed, latest, marks, agreed, downtime } = self.clone();
        TimelineMessage { passed, latest: latest.0, marks, agreed, downtime }.encode_to_vec()
    }

    /// Decodes the timeline.
    ///
    /// # Errors
    /// [`CatalogDecodeError`] when they are not the encoding of a timeline.
    pub fn decode(bytes: &[u8]) -> Result<Timeline, CatalogDecodeError> {
        let TimelineMessage { passed, latest, marks, agreed, downtime } =
            TimelineMessage::decode(bytes)?;
        if marks.len() > 2 * MARKS_MAX || !marks.is_sorted_by(|a, b| a.stamp < b.stamp) {
            return Err(CatalogDecodeError::Inconsistent { what: "marks of a timeline" });
        }
        Ok(Timeline { passed, latest: UnixNanos(latest), marks, agreed, downtime })
    }
}

impl AgeSource for &Timeline {
    fn age(self, stamp: UnixNanos) -> Duration {
        let next = self.marks.partition_point(|mark| mark.stamp <= stamp.0);
        // Nothing is older than what came after the next jump.
        let most = self.marks.get(next).map_or(self.passed, |mark| mark.passed);
        Duration::from_nanos(self.passed.saturating_sub(self.count_at_stamp(stamp.0).min(most)))
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
