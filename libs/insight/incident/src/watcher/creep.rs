//! Compares the recent minutes with the same time yesterday and last week. That finds what grows too slowly
//! to show within half an hour, and what has been wrong since the first request of the day.

use std::collections::{BTreeMap, BTreeSet};

use clew_diagnose::thresholds::{EARLIER_DAYS, UNHEALTHY_RATE};
use clew_diagnose::{
    CauseKind, DiagnosisInput, DiagnosisQuery, SegmentRollup, choose_earlier_days, is_background,
    screen,
};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_rollup::SeriesFamily::{Calls, Gaps, OwnTimes, Requests};
use clew_rollup::{
    FamilySet, RequestClass, Rollup, RollupSelection, RollupSeries, SHORT_STEP_MINUTES,
    ServiceScope, ServiceSet,
};

use super::WatchStep;
use super::candidate::FaultCandidate;
use super::screening::by_minute;
use crate::figure::{FaultFigure, mean_of};
use crate::harm::is_harmful;
use crate::history::FigureChange;
use crate::incident::Incident;
use crate::source::WatchSource;
use crate::sums::RecentSums;

/// The minutes between comparisons: in a tenant whose sums have names, and in a larger one.
const INTERVAL_MINUTES: (u32, u32) = (10, 30);

/// The baseline is an hour, and begins this long before the present time of day.
const BASELINE_LEAD_MINUTES: u32 = 45;

/// What is shorter is left to the screening of the recent minutes.
const BAD_MINUTES_MIN: usize = 10;

/// The whole baseline is only read if an endpoint with so many requests has got this much worse. That is
/// half of the least harm that may page.
const SUSPECT_REQUESTS_MIN: f64 = 30.0;
const SUSPECT_DELAY_NANOS: f64 = 50e6;

/// The number of days, if the baseline of an incident is the same time on an earlier one.
pub(super) fn compared_days_ago(incident: &Incident) -> Option<u32> {
    let distance = incident.onset.saturating_sub(incident.baseline.start);
    EARLIER_DAYS.into_iter().find(|days| distance.abs_diff(days * DAY_MINUTES) <= HOUR_MINUTES)
}

/// The requests, their nanoseconds and their failures, by endpoint.
fn sum_requests(sums: &Rollup) -> BTreeMap<&RequestClass, [f64; 3]> {
    let mut totals = BTreeMap::<_, [f64; 3]>::new();
    for (series, stats) in sums.minutes().flat_map(|(_, cells)| cells) {
        if let RollupSeries::Request { class, .. } = series {
            let sums = totals.entry(class).or_default().iter_mut();
            for (sum, amount) in sums.zip([stats.count, stats.nanos, stats.errors]) {
                *sum += series.multiplier() * amount as f64;
            }
        }
    }
    totals
}

/// The earlier days that at least one endpoint uses as its baseline. `earlier` has the requests of
/// each day that could be read.
fn choose_days(earlier: &BTreeMap<u32, Rollup>, now: &Rollup) -> BTreeSet<u32> {
    let earlier = BTreeMap::from_iter(earlier.iter().map(|(days, of)| (*days, sum_requests(of))));
    let endpoints = sum_requests(now).into_iter().filter(|(class, _)| !is_background(class));
    let chosen = endpoints.flat_map(|(class, now)| {
        choose_earlier_days(|days| {
            let before = earlier.get(&days)?.get(class)?;
            let growth = |at: usize| now[at] / now[0] - before[at] / before[0];
            (now[0].min(before[0]) >= SUSPECT_REQUESTS_MIN)
                .then(|| growth(1) >= SUSPECT_DELAY_NANOS || growth(2) >= UNHEALTHY_RATE / 2.0)
        })
    });
    chosen.collect()
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// Only harmful changes count, because no two days are alike.
    pub(super) async fn look_for_creep(&mut self) -> Result<Vec<FaultCandidate>, S::Error> {
        let (now, has_names) = (self.minutes.end, self.watcher.sums.has_names);
        let interval = if has_names { INTERVAL_MINUTES.0 } else { INTERVAL_MINUTES.1 };
        let mut candidates = Vec::new();
        if !self.is_live
            || now < self.watcher.compared_at + interval
            || self.watcher.sums.rollup.is_empty()
        {
            return Ok(candidates);
        }
        self.watcher.compared_at = now;
        let select = |days: u32, families: FamilySet, histograms| {
            let start = now.saturating_sub(days * DAY_MINUTES + BASELINE_LEAD_MINUTES);
            let start = start - start % SHORT_STEP_MINUTES;
            let (minutes, step, names) =
                (start..start + HOUR_MINUTES, SHORT_STEP_MINUTES, has_names);
            RollupSelection { minutes, step, families, histograms, names, ..RollupSelection::ALL }
                .in_scope(&ServiceScope::ALL)
        };
        let mut earlier = BTreeMap::new();
        for days in EARLIER_DAYS {
            let requests = select(days, FamilySet::NONE.with(Requests), FamilySet::NONE);
            let read = self.source.history(requests).await.ok();
            earlier.extend(read.map(|read| (days, read.rollup)));
        }
        let chosen = self.compute_on_sums(move |sums| choose_days(&earlier, &sums.rollup)).await?;
        let all = FamilySet::from_slice(&[Requests, OwnTimes, Gaps, Calls]);
        for days in chosen {
            let read = self.source.history(select(days, all, all.without(Calls))).await.ok();
            if let Some(baseline) = read {
                candidates.extend(self.compare_with_day(baseline).await?);
            }
        }
        Ok(candidates)
    }

    async fn compare_with_day(
        &mut self,
        baseline: SegmentRollup,
    ) -> Result<Vec<FaultCandidate>, S::Error> {
        let (minutes, recent) =
            (baseline.segment.minutes.clone(), self.watcher.sums.minutes.clone());
        let query = DiagnosisQuery {
            baseline: Some(minutes.clone()),
            ..DiagnosisQuery::new(recent.clone())
        };
        let job = move |sums: &mut RecentSums| {
            let totals = vec![baseline, by_minute(std::mem::take(&mut sums.rollup), recent)];
            // Without `now`, traffic and queues are not compared. They differ from day to day.
            let mut input = DiagnosisInput { totals, ..DiagnosisInput::default() };
            let mut causes = screen(&input, &query, &ServiceSet::All, None);
            causes.retain(|cause| {
                cause.kind != CauseKind::Mix
                    && !cause.is_over
                    && is_harmful(cause)
                    && cause.extent.bad_minutes.len() >= BAD_MINUTES_MIN
            });
            sums.rollup = input.totals.pop().map(|recent| recent.rollup).unwrap_or_default();
            let measured = causes.into_iter().map(|cause| {
                let figure = FaultFigure::of(&cause);
                let steps = figure.steps(&input.totals[0].rollup, &input.totals[0].segment);
                (mean_of(&steps, |_| true), figure, cause)
            });
            Vec::from_iter(measured)
        };
        let causes = self.compute_on_sums(job).await?;
        let candidates = causes.into_iter().map(|(before, figure, cause)| {
            let change = self.measure(&cause, figure, before.unwrap_or(0.0));
            let change = change.map(|change| FigureChange { is_abrupt: false, ..change });
            FaultCandidate { cause, baseline: Some(minutes.clone()), change }
        });
        Ok(candidates.collect())
    }
}
