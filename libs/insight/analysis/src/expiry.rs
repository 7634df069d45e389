//! Expired spans leave only hourly sums, which count in the first minute of their hour. A range that
//! began later in that hour would look empty, and shorter steps would show bursts between silences.

use std::ops::Range;

use clew_coordinator::{EXPIRED, MissingSources};
use clew_model::time::{HOUR_MINUTES, format_rfc3339};
use clew_model::{TimeRange, UnixNanos};
use clew_rollup::{Minute, to_minute};
use clew_runtime::ServiceError;

use crate::TenantReader;
use crate::minutes::{start_of, to_nanos};

/// The minutes for which rollups can answer in place of the requested ones.
#[derive(Debug)]
pub(crate) struct StoredRange {
    pub(crate) minutes: Range<Minute>,
    /// The end of the expired spans among them.
    pub(crate) expired_until: Option<UnixNanos>,
    /// Says so if the range was widened.
    pub(crate) missing: MissingSources,
}

impl StoredRange {
    /// Steps must be a multiple of this many minutes.
    pub(crate) const fn resolution(&self) -> u32 {
        if self.expired_until.is_some() { HOUR_MINUTES } else { 1 }
    }

    /// The end of the last hour with expired spans, or 0.
    pub(crate) fn hourly_until(&self) -> Minute {
        self.expired_until.map_or(0, |end| hour_of(end.0).end)
    }
}

fn hour_of(nanos: u64) -> Range<Minute> {
    let start = to_minute(nanos) / HOUR_MINUTES * HOUR_MINUTES;
    start..start + HOUR_MINUTES
}

impl TenantReader<'_> {
    /// Widens a range to whole hours where its spans have expired.
    pub(crate) async fn stored_range(
        self,
        requested: &Range<Minute>,
    ) -> Result<StoredRange, ServiceError> {
        // A range with the first minute of an hour has the whole sum of that hour.
        let end = requested.end.next_multiple_of(HOUR_MINUTES);
        let range =
            TimeRange { start: UnixNanos(to_nanos(requested.start) + 1), end: start_of(end) };
        let (mut minutes, mut missing) = (requested.clone(), MissingSources::default());
        let expired = Box::pin(self.expired_spans(range, &mut missing)).await?.expired;
        if expired.is_known() {
            minutes.start = minutes.start.min(hour_of(expired.start).start);
            minutes.end = minutes.end.max(hour_of(expired.end).end);
        }
        if minutes != *requested {
            let [start, end] = [minutes.start, minutes.end].map(start_of).map(format_rfc3339);
            missing.add(
                EXPIRED,
                format!("spans until {}", format_rfc3339(UnixNanos(expired.end))),
                format!("they have expired (retention) and left hourly sums, so the figures are from {start} to {end}"),
            );
        }
        let expired_until = expired.is_known().then_some(UnixNanos(expired.end));
        Ok(StoredRange { minutes, expired_until, missing })
    }
}
