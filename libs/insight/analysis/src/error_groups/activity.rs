//! When there is data, and which of it is from before rollups counted failures.

use std::ops::Range;

use clew_rollup::{
    Minute, RequestKind, RollupSelection, RollupSeries, SeriesFamily, ServiceSet, to_minute,
};
use clew_runtime::ServiceError;

use super::ErrorScan;
use crate::requests::select_counts;

/// Longer periods are read in steps of several minutes.
const STEPS_MAX: u32 = 180;

#[derive(Debug, Default)]
pub(super) struct PeriodActivity {
    /// The minutes that have spans, in ascending order.
    pub(super) minutes: Vec<Minute>,
    /// Covers the minutes in which some failures are not in rollups.
    pub(super) uncounted: Option<Range<Minute>>,
}

impl ErrorScan<'_> {
    pub(super) async fn read_activity(
        &mut self,
        period: &Range<Minute>,
        resolution: u32,
    ) -> Result<PeriodActivity, ServiceError> {
        let step_of = |minutes: &Range<Minute>| {
            (minutes.end - minutes.start).div_ceil(STEPS_MAX).max(1).next_multiple_of(resolution)
        };
        let mut minutes = period.clone();
        loop {
            let step = step_of(&minutes);
            let activity = self.read_activity_by_step(&minutes, step, ServiceSet::All).await?;
            // If the data fills only a part of the period, shorter steps locate it better.
            match activity.minutes.first().zip(activity.minutes.last()) {
                Some((first, last)) if step_of(&(*first..last + 1)) < step => {
                    minutes = *first..last.saturating_add(2).min(minutes.end);
                    if step_of(&minutes) == step {
                        return Ok(activity);
                    }
                }
                _ => return Ok(activity),
            }
        }
    }

    /// Every span belongs to a visit, and the totals of visits are the smallest table of which that
    /// is true.
    pub(super) async fn read_activity_by_step(
        &mut self,
        minutes: &Range<Minute>,
        step: u32,
        services: ServiceSet,
    ) -> Result<PeriodActivity, ServiceError> {
        let counts = select_counts(SeriesFamily::OwnTimes);
        let selection = RollupSelection { minutes: minutes.clone(), step, services, ..counts };
        let read = self.reader.rollups(&selection).await?;
        self.missing.merge(read.missing);
        let (now, mut activity) = (to_minute(self.reader.now().0), PeriodActivity::default());
        let is_earlier = |series: &RollupSeries| match series {
            RollupSeries::Own { class, .. } => class.kind == RequestKind::Unclassified,
            _ => false,
        };
        for (first, mut cells) in read.value.rollup.minutes() {
            let (start, end) =
                (first.max(minutes.start), first.saturating_add(step).min(minutes.end));
            activity.minutes.extend(start..end.min(now.max(first) + 1));
            if cells.any(|(series, _)| is_earlier(series)) {
                // A span may start in a later minute than its visit.
                activity.uncounted.get_or_insert(start..end).end =
                    end.saturating_add(1).min(minutes.end);
            }
        }
        Ok(activity)
    }
}
