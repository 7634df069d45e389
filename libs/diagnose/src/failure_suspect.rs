//! Confirms a doubtful rise in failures by their kind. Ten failures after three may be chance, but
//! not ten of one exception after none. Rollups do not tell failures apart, so this needs spans.

use std::ops::Range;

use clew_rollup::Minute;

use crate::causes::failure_causes;
use crate::change_point::{ChangePointSearch, Proportion};
use crate::diagnosis::{Cause, Diagnosis, RequestChange};
use crate::errors::ErrorGroup;
use crate::failures::FailureIncrease;
use crate::growth::to_f64;
use crate::slowdown::TRACES_MIN;
use crate::table::DiagnosisTable;
use crate::timeline::DiagnosisTimeline;

/// More failures than this decide the matter themselves, and are not worth reading.
const FAILURES_MAX: f64 = 300.0;

/// A rise in failures that is not significant by their number alone.
#[derive(Debug, Clone)]
pub struct FailureSuspect {
    cause: Cause,
    timeline: DiagnosisTimeline,
    /// All failures of the edge.
    counts: Vec<Proportion>,
    search: ChangePointSearch,
}

impl FailureSuspect {
    pub(crate) fn new(
        table: &DiagnosisTable<'_>,
        timeline: &DiagnosisTimeline,
        failing: &FailureIncrease,
        counts: Vec<Proportion>,
        search: ChangePointSearch,
    ) -> Option<FailureSuspect> {
        let found = failure_causes(table, timeline, std::slice::from_ref(failing));
        let cause = found.findings.into_iter().next()?.cause;
        let is_few = counts.iter().map(|count| count.hits).sum::<f64>() <= FAILURES_MAX;
        is_few.then(|| FailureSuspect { cause, timeline: timeline.clone(), counts, search })
    }

    /// The service whose spans fail.
    pub fn service(&self) -> &str {
        if self.cause.caller.is_empty() { &self.cause.service } else { &self.cause.caller }
    }

    /// The minutes whose failures are needed.
    pub fn minutes(&self) -> Range<Minute> {
        let minutes = || self.timeline.minutes();
        minutes().min().unwrap_or(0)..minutes().max().map_or(0, |last| last + 1)
    }
}

impl Diagnosis {
    /// Adds a suspect as a cause if one of these groups of its service's failures rose significantly.
    /// Returns whether it did.
    pub fn confirm<'a>(
        &mut self,
        suspect: &FailureSuspect,
        groups: impl IntoIterator<Item = &'a ErrorGroup>,
    ) -> bool {
        let FailureSuspect { cause, timeline, counts, search } = suspect;
        let series_of = |group: &ErrorGroup| {
            // The service may also have failures that are not those of the edge.
            let own = timeline.minutes().zip(counts).map(|(minute, all)| {
                let hits = group.stats.minutes.get(&minute).map_or(0.0, |of| of.min(all.hits));
                Proportion { hits, ..*all }
            });
            let own = Vec::from_iter(own);
            (own.iter().map(|count| count.hits).sum::<f64>() >= TRACES_MIN).then_some(own)
        };
        let series = Vec::from_iter(groups.into_iter().filter_map(series_of));
        let score_min = search.score_min + to_f64(series.len().max(1) as u64).ln();
        let search = ChangePointSearch { score_min, ..*search };
        let changes = series.iter().filter_map(|counts| {
            let change = search.run(counts, |_| 1.0)?;
            (change.period.split(counts)[1].hits >= TRACES_MIN).then_some(change)
        });
        let Some(change) = changes.max_by(|a, b| a.score.total_cmp(&b.score)) else { return false };
        if self.causes.is_empty() {
            let quantile = self.changed.quantile;
            self.changed = RequestChange::of_failures(timeline, quantile, &change.period);
            self.explained = cause.share;
        }
        let minutes = timeline.minutes_of(&change.period);
        let [before, now] = change.period.split(counts).map(Proportion::rate);
        self.causes.push(Cause { minutes, each: (before, now), ..cause.clone() });
        true
    }
}
