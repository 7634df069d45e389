//! Which part of a time range has lost spans to retention or sampling. Rollups still count these, so
//! only responses that are computed from spans have to say so.

use clew_model::time::format_rfc3339;
use clew_model::{TimeInterval, TimeRange, UnixNanos, inject_bug};

use crate::partial::missing::{ESTIMATED, EXPIRED, MissingSources, THINNED};

/// The periods in which spans may be gone. An unknown interval means that none are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SpanCoverage {
    pub expired: TimeInterval,
    pub thinned: TimeInterval,
}

impl SpanCoverage {
    pub(crate) fn merge(&mut self, other: SpanCoverage) {
        self.expired = self.expired.covering(other.expired);
        self.thinned = self.thinned.covering(other.thinned);
    }

    pub(crate) fn add_expired(&mut self, period: TimeInterval, range: TimeRange) {
        self.expired = self.expired.covering(clip(period, range));
    }

    pub(crate) fn add_thinned(&mut self, period: TimeInterval, range: TimeRange) {
        inject_bug!("bug::thinned_is_whole", return);
        self.thinned = self.thinned.covering(clip(period, range));
    }

    /// Marks a response that needs all spans.
    pub fn report(&self, missing: &mut MissingSources) {
        self.report_with_reason(THINNED, "sampling has thinned them", missing);
    }

    /// Marks a response that extrapolates from the spans that are left.
    pub fn report_estimates(&self, missing: &mut MissingSources) {
        let why = "sampling has thinned them, so values are estimated from those that are left";
        self.report_with_reason(ESTIMATED, why, missing);
    }

    fn report_with_reason(&self, reason: &'static str, why: &str, missing: &mut MissingSources) {
        let expired = (self.expired, EXPIRED, "they have expired (retention)");
        for (period, reason, why) in [expired, (self.thinned, reason, why)] {
            if period.is_known() {
                let [start, end] = [period.start, period.end].map(UnixNanos).map(format_rfc3339);
                missing.add(reason, format!("spans between {start} and {end}"), why);
            }
        }
    }
}

/// The part of `period` in `range`.
fn clip(period: TimeInterval, range: TimeRange) -> TimeInterval {
    let (start, end) = (period.start.max(range.start.0), period.end.min(range.end.0));
    if start <= end { TimeInterval { start, end } } else { TimeInterval::default() }
}
