//! Makes sure that a group which the baseline lacks has not been seen for a week.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_diagnose::errors::{ErrorGrouper, ErrorPeriod, ErrorTimeline, ErrorTrend};
use clew_engine::locate_failures;
use clew_model::semconv::CountingRules;
use clew_model::time::HOUR_MINUTES;
use clew_model::{Trace, TraceId};
use clew_rollup::{Minute, ServiceSet};
use clew_runtime::ServiceError;

use super::activity::PeriodActivity;
use super::filters::{wide_group_filter, within_traces};
use super::{ErrorScan, ReportedGroup};
use crate::minutes::time_range;
use crate::requests::trace_search;

const HISTORY_MINUTES: u32 = 7 * 24 * HOUR_MINUTES;

/// With more services, it is cheaper to read all of them.
const NAMED_SERVICES_MAX: usize = 64;

/// Number of groups for which a search checks what the counts may have missed.
const CONFIRMATIONS_MAX: usize = 20;

/// Number of groups for which a trace shows whether an upgrade has renamed them.
const RENAMED_MAX: usize = 100;

impl ErrorScan<'_> {
    /// Marks the errors that occurred in the week before the window, unless the caller chose the
    /// baseline.
    pub(super) async fn read_history(
        &mut self,
        mut grouper: ErrorGrouper,
        baseline: &Range<Minute>,
    ) -> Result<(ErrorGrouper, PeriodActivity), ServiceError> {
        let services = grouper.services_with_unseen_errors();
        let start =
            self.request.window.start.saturating_sub(HISTORY_MINUTES) / HOUR_MINUTES * HOUR_MINUTES;
        // Whole hours are stored as sums. It does no harm to see a part of the baseline again.
        let minutes = start..baseline.start.next_multiple_of(HOUR_MINUTES).min(baseline.end);
        if self.request.baseline.is_some() || services.is_empty() || minutes.is_empty() {
            return Ok((grouper, PeriodActivity::default()));
        }
        let services = match services.len() {
            ..=NAMED_SERVICES_MAX => ServiceSet::Named(services.into_iter().collect()),
            _ => ServiceSet::All,
        };
        let mut activity =
            self.read_activity_by_step(&minutes, HOUR_MINUTES, services.clone()).await?;
        if !activity.minutes.is_empty() {
            grouper = self
                .count_stored(grouper, ErrorPeriod::History, minutes, HOUR_MINUTES, services)
                .await?;
        }
        // The last hour may have had its spans in the baseline.
        activity.minutes.retain(|minute| *minute < baseline.start / HOUR_MINUTES * HOUR_MINUTES);
        Ok((grouper, activity))
    }

    /// Keeps a group new only if its earlier failures cannot have been missed. New groups come
    /// first.
    pub(super) async fn confirm_new_groups(
        &mut self,
        groups: &mut [ReportedGroup],
        timeline: &ErrorTimeline,
        baseline: &Range<Minute>,
        history: &PeriodActivity,
    ) -> Result<(), ServiceError> {
        let new = groups.partition_point(|reported| reported.trend == ErrorTrend::New);
        let groups = &mut groups[..new];
        let is_doubtful =
            |reported: &ReportedGroup| reported.is_sampled || history.uncounted.is_some();
        groups.sort_by_key(|reported| !is_doubtful(reported));
        let doubtful = groups.partition_point(is_doubtful);
        self.read_examples(&mut groups[..doubtful.min(CONFIRMATIONS_MAX)]).await?;
        let renamed = self.find_renamed(groups).await?;
        for (at, reported) in groups.iter_mut().enumerate() {
            if renamed.contains(&at) {
                // Its earlier failures are counted under another fingerprint.
                reported.trend = ErrorTrend::Steady;
                continue;
            }
            let mut is_new = !self.has_unknown_failures();
            if is_new && at < doubtful {
                is_new = at < CONFIRMATIONS_MAX && !self.is_late();
                let query =
                    within_traces(wide_group_filter(reported), self.request.query.as_deref());
                let mut unread = Vec::from_iter(history.uncounted.clone());
                let quiet = [Some(baseline.clone()), timeline.quiet_range(&reported.group)];
                for minutes in quiet.into_iter().flatten().filter(|of| !of.is_empty()) {
                    if is_new
                        && reported.is_sampled
                        && self.may_have_failures(&reported.group, &minutes).await?
                    {
                        unread.push(minutes);
                    }
                }
                for minutes in &unread {
                    if is_new && self.has_match(query.clone(), minutes).await? {
                        (is_new, reported.group.stats.is_in_history) = (false, true);
                    }
                }
            }
            if !is_new || self.has_unknown_failures() {
                reported.trend = timeline.rate_trend(&reported.group);
            }
        }
        Ok(())
    }

    /// The positions of the groups that the previous counting rules knew by another fingerprint.
    async fn find_renamed(&self, groups: &[ReportedGroup]) -> Result<Vec<usize>, ServiceError> {
        let options = self.reader.rollup_options();
        let candidates =
            groups.iter().enumerate().filter_map(|(at, ReportedGroup { group, .. })| {
                let example = group
                    .stats
                    .examples
                    .first()
                    .filter(|_| !group.earlier_fingerprints.is_empty())?;
                Some((*example, at))
            });
        let candidates = BTreeMap::from_iter(candidates.take(RENAMED_MAX));
        if candidates.is_empty() {
            return Ok(Vec::new());
        }
        let ids = candidates.keys().map(|example| example.trace_id).collect();
        // The last rules before each change of fingerprints.
        let previous = [CountingRules::V2, CountingRules::V4].map(|of| options.with_rules(of));
        let extract = move |trace: &Trace| {
            let locate = |options| locate_failures(trace, options).unwrap_or_default();
            Vec::from_iter(previous.iter().flat_map(locate))
        };
        let found = self
            .reader
            .scan_traces_with_logs(ids, time_range(&self.request.window), extract)
            .await?;
        let renamed = found.iter().filter_map(|found| {
            let at = *candidates.get(&found.exemplar)?;
            let (group, former) = (&groups[at].group, found.series.fingerprint?);
            (!group.fingerprints.contains(&former) && group.earlier_fingerprints.contains(&former))
                .then_some(at)
        });
        Ok(renamed.collect())
    }

    fn has_unknown_failures(&self) -> bool {
        self.missing.reasons().any(|reason| reason != "cut")
    }

    pub(super) async fn has_match(
        &mut self,
        query: String,
        minutes: &Range<Minute>,
    ) -> Result<bool, ServiceError> {
        Ok(!self.find_traces(query, minutes, 1).await?.is_empty())
    }

    pub(super) async fn find_traces(
        &mut self,
        query: String,
        minutes: &Range<Minute>,
        limit: u32,
    ) -> Result<Vec<TraceId>, ServiceError> {
        if minutes.is_empty() {
            return Ok(Vec::new());
        }
        let found = self.reader.search(&trace_search(&query, time_range(minutes), limit)).await?;
        self.missing.merge(found.missing);
        let traces = found.value.response.traces.iter();
        Ok(traces.filter_map(|trace| TraceId::parse_padded(&trace.trace_id).ok()).collect())
    }
}
