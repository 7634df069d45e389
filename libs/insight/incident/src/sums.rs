//! The sums of a tenant's last minutes, which stay in memory so that each is read once.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_diagnose::TimeSegment;
use clew_rollup::{Minute, Rollup, ServiceSet};

use crate::figure::{FaultFigure, FigureStep};
use crate::source::WatchSource;

pub(crate) const RECENT_MINUTES: u32 = 30;

/// Sums that exceed their memory lose their oldest minutes, down to this many.
const RECENT_MINUTES_MIN: usize = 12;

/// Maximum number of minutes in one read, which has to fit into the memory of a query. History is
/// judged in strides of this length.
pub(crate) const READ_MINUTES: u32 = 10;

/// Up to this many series in a minute, operations and endpoints are kept apart.
const NAMED_SERIES_MAX: usize = 2_000;

#[derive(Debug, Default)]
pub(crate) struct RecentSums {
    pub(crate) rollup: Rollup,
    pub(crate) minutes: Range<Minute>,
    pub(crate) has_names: bool,
    /// The minutes whose counts are too low, because Clew could not take or read all spans.
    pub(crate) incomplete: BTreeSet<Minute>,
    bytes_max: usize,
}

impl RecentSums {
    pub(crate) fn new(has_names: bool, bytes_max: usize) -> RecentSums {
        RecentSums { has_names, bytes_max, ..RecentSums::default() }
    }

    /// A figure in each minute.
    pub(crate) fn steps(&self, figure: &FaultFigure) -> Vec<FigureStep> {
        figure.steps(&self.rollup, &TimeSegment { minutes: self.minutes.clone(), step: 1 })
    }

    pub(crate) const fn covers(&self, minutes: &Range<Minute>) -> bool {
        self.minutes.start <= minutes.start && minutes.end <= self.minutes.end
    }

    /// Moves the sums out, so that a failure leaves none behind.
    pub(crate) fn take(&mut self) -> RecentSums {
        std::mem::replace(self, RecentSums::new(self.has_names, self.bytes_max))
    }

    /// Reads the `new` minutes, and the earlier ones that are missing.
    pub(crate) async fn advance<S: WatchSource>(
        &mut self,
        source: &S,
        new: Range<Minute>,
    ) -> Result<(), S::Error> {
        let first = new.end.saturating_sub(RECENT_MINUTES);
        self.incomplete.retain(|minute| *minute >= first);
        let kept = self.minutes.start.max(first)..self.minutes.end.min(new.start);
        self.minutes =
            if kept.is_empty() || new.end < self.minutes.end { first..first } else { kept };
        while self.minutes.end < new.end {
            let end = new.end.min(self.minutes.end + READ_MINUTES);
            let (more, is_partial) =
                source.sums(self.minutes.end..end, &ServiceSet::All, self.has_names).await?;
            self.incomplete.extend((self.minutes.end..end).filter(|_| is_partial));
            if self.has_names && more.indexed().any(|(_, cells)| cells.len() > NAMED_SERIES_MAX) {
                (self.has_names, self.minutes) = (false, first..first);
                continue;
            }
            let sums = self.take();
            *self = source.compute(move || sums.append(more, end)).await?;
        }
        Ok(())
    }

    fn append(mut self, more: Rollup, end: Minute) -> RecentSums {
        self.rollup.retain_minutes(&self.minutes);
        self.rollup.merge(more);
        self.minutes.end = end;
        while self.minutes.len() > RECENT_MINUTES_MIN && self.rollup.bytes() > self.bytes_max {
            self.minutes.start += 1;
            self.rollup.retain_minutes(&self.minutes);
        }
        self
    }
}
