//! Reads the types, messages and frames of groups from their traces. Rollups only have
//! fingerprints.

use std::collections::BTreeSet;

use clew_diagnose::errors::{ErrorGroup, ErrorSite};
use clew_engine::{LocatedFailure, locate_failures};
use clew_model::{Trace, TraceId};
use clew_runtime::ServiceError;

use super::filters::{site_filter, within_traces};
use super::{ErrorScan, ReportedGroup};
use crate::minutes::time_range;

/// This many groups have all their examples read. For the others, one is enough unless some are
/// gone.
const VERIFIED_GROUPS_MAX: usize = 10;

/// Number of groups without a readable example for which others are searched, and of traces for
/// each.
const SEARCHES_MAX: usize = 20;
const SEARCHED_TRACES_MAX: u32 = 20;

/// Number of failures that are taken from a trace that a search has found.
const TRACE_FAILURES_MAX: usize = 16;

fn has_failure(group: &ErrorGroup, found: &LocatedFailure) -> bool {
    let is_member = |fingerprint| group.fingerprints.binary_search(&fingerprint).is_ok();
    ErrorSite::from(&found.series) == group.site && found.series.fingerprint.is_some_and(is_member)
}

impl ErrorScan<'_> {
    /// Also removes the examples that sampling or retention has taken.
    pub(super) async fn read_examples(
        &mut self,
        groups: &mut [ReportedGroup],
    ) -> Result<(), ServiceError> {
        if !self.verify_examples(groups, VERIFIED_GROUPS_MAX).await? {
            self.verify_examples(groups, usize::MAX).await?;
        }
        let mut searches = 0;
        for reported in groups {
            if reported.failures.is_empty()
                && reported.group.key.is_some()
                && searches < SEARCHES_MAX
                && !self.is_late()
            {
                searches += 1;
                self.search_examples(reported).await?;
            }
        }
        Ok(())
    }

    /// Reads all examples of the first `thorough` groups, and one of the others. Returns whether
    /// all were there.
    pub(super) async fn verify_examples(
        &self,
        groups: &mut [ReportedGroup],
        thorough: usize,
    ) -> Result<bool, ServiceError> {
        let unread = |at: usize, reported: &ReportedGroup| {
            let examples = reported.group.stats.examples.iter().take(if at < thorough {
                usize::MAX
            } else {
                1
            });
            Vec::from_iter(examples.skip(reported.failures.len()).copied())
        };
        let wanted = groups.iter().enumerate().flat_map(|(at, reported)| unread(at, reported));
        let wanted = BTreeSet::from_iter(wanted);
        let ids = wanted.iter().map(|example| example.trace_id).collect();
        let found = self
            .read_failures(ids, usize::MAX, move |found| wanted.contains(&found.exemplar))
            .await?;
        let mut is_complete = true;
        for (at, reported) in groups.iter_mut().enumerate() {
            for example in unread(at, reported) {
                match found.binary_search_by_key(&example, |found| found.exemplar) {
                    Ok(found_at) => reported.failures.push(found[found_at].failure.clone()),
                    Err(_) => {
                        reported.group.stats.examples.retain(|other| *other != example);
                        is_complete = false;
                    }
                }
            }
        }
        Ok(is_complete)
    }

    /// Looks among the failed spans of the same operation, in the time of the group.
    async fn search_examples(&mut self, reported: &mut ReportedGroup) -> Result<(), ServiceError> {
        let (group, request) = (reported.group.clone(), self.request);
        let last = clew_rollup::to_minute(group.stats.seen.unwrap_or_default().1);
        let minutes = request.window.start..request.window.end.min(last.saturating_add(2));
        let query =
            within_traces(site_filter(reported, "status = error"), request.query.as_deref());
        let ids = self.find_traces(query, &minutes, SEARCHED_TRACES_MAX).await?;
        let is_wanted = move |found: &LocatedFailure| {
            minutes.contains(&found.minute) && has_failure(&group, found)
        };
        let found = self.read_failures(ids, TRACE_FAILURES_MAX, is_wanted).await?;
        let stats = &mut reported.group.stats;
        stats.add_examples(&Vec::from_iter(found.iter().map(|found| found.exemplar)));
        let chosen =
            found.into_iter().rev().filter(|found| stats.examples.contains(&found.exemplar));
        reported.failures.extend(chosen.map(|found| found.failure));
        Ok(())
    }

    /// Some failures of these traces, the oldest first.
    async fn read_failures(
        &self,
        ids: Vec<TraceId>,
        per_trace_max: usize,
        is_wanted: impl Fn(&LocatedFailure) -> bool + Send + Sync + 'static,
    ) -> Result<Vec<LocatedFailure>, ServiceError> {
        let options = self.reader.rollup_options();
        let extract = move |trace: &Trace| {
            let failures = locate_failures(trace, &options).unwrap_or_default();
            Vec::from_iter(failures.into_iter().filter(&is_wanted).take(per_trace_max))
        };
        let mut found = self
            .reader
            .scan_traces_with_logs(ids, time_range(&self.request.window), extract)
            .await?;
        found.sort_unstable_by_key(|found| found.exemplar);
        Ok(found)
    }
}
