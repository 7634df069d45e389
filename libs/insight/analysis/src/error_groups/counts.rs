//! Counts the failures of a period from rollups, and from traces where rollups cannot tell.

use std::ops::Range;
use std::sync::Arc;

use clew_diagnose::errors::{ErrorGroup, ErrorGrouper, ErrorPeriod, ErrorSite, FailureCount};
use clew_rollup::{
    FailureSeries, Minute, OVERFLOW_NAME, Rollup, RollupSelection, SeriesFamily, ServiceIdentity,
    ServiceSet, truncate_text,
};
use clew_runtime::ServiceError;

use super::filters::SamplingStratum;
use super::{ErrorScan, ErrorsRequest};
use crate::minutes::time_range;
use crate::requests::select_counts;

/// How far the counts of a rollup are from numbers of spans.
#[derive(Debug, Default)]
struct CountPrecision {
    is_weighted: bool,
    /// Whether a limit has removed a weight, or a name that the request selects by.
    is_uncertain: bool,
}

impl ErrorScan<'_> {
    /// Also returns the minutes in which failures would have been found.
    pub(super) async fn count_period(
        &mut self,
        mut grouper: ErrorGrouper,
        period: ErrorPeriod,
        minutes: &Range<Minute>,
        resolution: u32,
    ) -> Result<(ErrorGrouper, Vec<Minute>), ServiceError> {
        if minutes.is_empty() {
            return Ok((grouper, Vec::new()));
        }
        let expired = self.reader.expired_spans(time_range(minutes), &mut self.missing).await?;
        expired.report(&mut self.expired);
        let activity = self.read_activity(minutes, resolution).await?;
        self.has_uncounted_failures |= activity.uncounted.is_some();
        let scanned = match self.request.query {
            Some(_) => minutes.clone(),
            None => activity.uncounted.unwrap_or(minutes.end..minutes.end),
        };
        let service = self.request.service.as_deref().map(truncate_text);
        let services = service.map_or(ServiceSet::All, |name| ServiceSet::Named(vec![name.into()]));
        for stored in [minutes.start..scanned.start, scanned.end..minutes.end] {
            grouper =
                self.count_stored(grouper, period, stored, resolution, services.clone()).await?;
        }
        let mut active = activity.minutes;
        if !scanned.is_empty() {
            Box::pin(self.report_removed_failures(&scanned)).await?;
            // Rollups outlive spans, so they cannot tell whether these failures are known.
            if period == ErrorPeriod::Window || self.has_match("{}".to_owned(), &scanned).await? {
                grouper = Box::pin(self.count_traces(grouper, period, &scanned)).await?;
            } else {
                active.retain(|minute| !scanned.contains(minute));
            }
        }
        Ok((grouper, active))
    }

    pub(super) async fn count_stored(
        &mut self,
        mut grouper: ErrorGrouper,
        period: ErrorPeriod,
        minutes: Range<Minute>,
        resolution: u32,
        services: ServiceSet,
    ) -> Result<ErrorGrouper, ServiceError> {
        if minutes.is_empty() {
            return Ok(grouper);
        }
        let is_window = period == ErrorPeriod::Window;
        let selection = RollupSelection {
            step: if is_window { resolution } else { RollupSelection::WHOLE_RANGE },
            // Only the window is broken down by version and entry point.
            names: is_window && !self.request.is_brief,
            ..select_failures(minutes, services)
        };
        let mut pending = vec![selection.in_scope(&self.request.scope)];
        while let Some((selection, read)) = self.reader.next_rollups(&mut pending).await? {
            self.missing.merge(read.missing);
            let (request, rollups) = (self.request.clone(), read.value);
            let start = selection.minutes.start;
            let add = move || {
                (add_rollup(&mut grouper, period, &rollups.rollup, start, &request), grouper)
            };
            let precision;
            (precision, grouper) = self.reader.compute(add).await?;
            self.reservation.set(grouper.bytes() as u64).await?;
            if period != ErrorPeriod::History {
                self.record_precision(&precision);
            }
        }
        Ok(grouper)
    }

    /// False if rollups show that a group has no failure in some minutes, not even with another message.
    /// This reads one service, and is far cheaper than a search.
    pub(super) async fn may_have_failures(
        &mut self,
        group: &ErrorGroup,
        minutes: &Range<Minute>,
    ) -> Result<bool, ServiceError> {
        if self.has_uncounted_failures || !self.sampled.is_empty() {
            return Ok(true);
        }
        let services = ServiceSet::Named(vec![Arc::clone(&group.site.service.name)]);
        let selection = select_failures(minutes.clone(), services).in_scope(&self.request.scope);
        let read = self.reader.rollups(&selection).await?;
        let (rollups, site, key) = (read.value, group.site.clone(), group.key);
        let may_belong = move |series: &FailureSeries| {
            series.fingerprint.zip(key).is_none_or(|(own, key)| {
                own.without_message() == key.without_message() && ErrorSite::from(series) == site
            })
        };
        let find = move || {
            let mut is_found = false;
            rollups.rollup.visit_failures(|of, _, _| is_found |= of.is_none_or(&may_belong));
            // The closure owns the reservation of the rollup, too.
            drop(rollups);
            is_found
        };
        Ok(read.missing.message().is_some() || self.reader.compute(find).await?)
    }

    fn record_precision(&mut self, precision: &CountPrecision) {
        self.is_weighted |= precision.is_weighted;
        if precision.is_uncertain {
            let why = "there are too many kinds to keep their details, so counts may be too low";
            self.missing.add("cut", "the rarest failures".to_owned(), why);
            self.sampled.push(SamplingStratum::AllBut(Arc::default()));
        }
    }
}

/// The sums of failures over some minutes.
fn select_failures(minutes: Range<Minute>, services: ServiceSet) -> RollupSelection {
    RollupSelection { minutes, services, ..select_counts(SeriesFamily::Failures) }
}

fn add_rollup(
    grouper: &mut ErrorGrouper,
    period: ErrorPeriod,
    rollup: &Rollup,
    start: Minute,
    request: &ErrorsRequest,
) -> CountPrecision {
    let nameless = FailureSeries {
        service: ServiceIdentity::named(OVERFLOW_NAME),
        ..FailureSeries::default()
    };
    let mut precision = CountPrecision::default();
    // If there are too many fingerprints, the grouper sums up those that come last: rare ones.
    rollup.visit_failures(|named, minute, stats| {
        let series = named.unwrap_or(&nameless);
        if !request.selects(series) {
            precision.is_uncertain |= series.fingerprint.is_none();
            return;
        }
        let weight = named.and_then(|series| series.dimensions.weight());
        precision.is_uncertain |= weight.is_none();
        precision.is_weighted |= weight.is_some_and(|weight| weight > 1.0);
        let failures = FailureCount {
            series,
            minute: minute.max(start),
            spans: stats.count,
            weight: weight.unwrap_or(1.0),
            exemplars: stats.exemplars.as_slice(),
        };
        grouper.add(period, failures);
    });
    precision
}
