//! Late traces: those whose other spans may be in blocks that are too old for the [recent
//! filters](crate::split). A sender's queue delivers them after an outage, often for the second
//! time.
//!
//! The timestamps of a span say which blocks can have a copy of it, or the rest of its trace. The
//! head only compares timestamps, and reports late traces to queries as split. The flush then reads
//! the filters of these blocks, and marks only the traces that are in one of them.

use std::ops::RangeInclusive;
use std::time::Duration;

use clew_model::{TenantId, TimeInterval, UnixNanos, inject_bug};

use crate::split::RecentFlushes;

/// Recognises the late spans of one tenant by their timestamps.
#[derive(Debug)]
pub(crate) struct LateSpanDetector {
    /// Spans that start in this range are never late. Otherwise, one span from the future in an old
    /// block would make every new span late.
    current: RangeInclusive<u64>,
    /// Covers the spans that the recent filters do not know, and the horizon around them.
    older: TimeInterval,
}

impl LateSpanDetector {
    /// `None` if no span of the tenant can be late.
    pub(crate) fn new(
        recent: &RecentFlushes,
        tenant: &TenantId,
        now: UnixNanos,
    ) -> Option<LateSpanDetector> {
        inject_bug!("bug::late_is_new", return None);
        let older = widen(recent.older_spans(tenant)?, recent.horizon());
        Some(LateSpanDetector { current: current_starts(recent, now), older })
    }

    pub(crate) fn is_late(&self, span: TimeInterval) -> bool {
        !self.current.contains(&span.start) && overlaps(span, self.older)
    }

    /// Whether any span within the period may be late.
    pub(crate) fn may_have_late_spans(&self, period: TimeInterval) -> bool {
        let is_current = self.current.contains(&period.start) && self.current.contains(&period.end);
        !is_current && overlaps(period, self.older)
    }
}

/// The start times of the spans whose whole horizon the recent filters cover.
pub(crate) fn current_starts(recent: &RecentFlushes, now: UnixNanos) -> RangeInclusive<u64> {
    let current = widen(TimeInterval { start: now.0, end: now.0 }, recent.tolerance());
    current.start..=current.end
}

pub(crate) fn overlaps(one: TimeInterval, other: TimeInterval) -> bool {
    one.start <= other.end && other.start <= one.end
}

pub(crate) fn widen(period: TimeInterval, by: Duration) -> TimeInterval {
    let by = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX);
    TimeInterval { start: period.start.saturating_sub(by), end: period.end.saturating_add(by) }
}

#[cfg(test)]
mod tests {
    use clew_catalog::ObjectMeta;

    use super::*;
    use crate::split::tests::{flush, minutes};

    const HOUR: Duration = Duration::from_secs(3600);

    /// Whether a span is late at minute 1,000, when the only older block has spans of `older`.
    fn is_late(older: TimeInterval, span: TimeInterval) -> bool {
        let recent = RecentFlushes::new(HOUR);
        let mut object = ObjectMeta::clone(&flush(0, 1, 0, &[]).object);
        object.tenants[0].min_time = UnixNanos(older.start);
        object.tenants[0].max_time = UnixNanos(older.end);
        recent.load(Vec::new(), &[object], None);
        let at = |minute| UnixNanos(minutes(minute, minute).start);
        LateSpanDetector::new(&recent, &TenantId::single(), at(1_000))
            .is_some_and(|detector| detector.is_late(span))
    }

    #[test]
    fn a_span_is_late_within_the_horizon_of_older_blocks() {
        let late = |start, end| is_late(minutes(500, 600), minutes(start, end));
        assert!(late(550, 550) && late(660, 661) && late(439, 440));
        assert!(late(590, 1_000), "a root that has only just ended");
        assert!(!late(661, 662) && !late(438, 439) && !late(999, 1_000));
    }

    #[test]
    fn a_span_from_the_future_does_not_make_current_ones_late() {
        let late = |minute| is_late(minutes(500, 9_000), minutes(minute, minute));
        assert!(!late(990) && !late(1_000) && !late(1_010));
        assert!(late(989) && late(9_000));
    }
}
