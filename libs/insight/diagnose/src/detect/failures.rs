//! Finds where failures start: visits that failed although none of their calls did, and calls that
//! failed although the called service did not. They count even if a caller retries or ignores them.
//! Rejections are searched in the same way, but apart from failures, so that neither hides the other.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_rollup::{OVERFLOW_NAME, RollupSeries};

use super::{CauseCandidate, best_per_period, count_traces, repetition_growth};
use crate::diagnosis::{CauseKind, CauseUnit};
use crate::input::{DiagnosisInput, SegmentRollup};
use crate::parallel::{SITES_PER_TASK, search_all};
use crate::stats::{ChangePoint, FaultPeriod, Proportion, largest, ratio, score_needed, to_f64};
use crate::table::{
    BadOutcome, DiagnosisTable, FaultSite, SeriesTotals, added_failures, added_ms, test_weight,
};
use crate::thresholds::{
    DOUBTFUL_SCORE, ENDPOINT_REMAINING_MAX, INDIRECT_HARM, MOVED_REQUESTS_SHARE, NOTICEABLE_RATE,
    REJECTED_RISE_MIN, SIGNIFICANCE, STEPS_ENOUGH, TRACES_MIN, UNHEALTHY_RATE,
    USUAL_REJECTED_SHARE_MAX,
};

/// The share of failures or rejections must grow by this factor.
const FAILURE_GROWTH_MIN: f64 = 1.5;

/// Failures began before the baseline if its first steps have this share of their present rate.
const LASTING_SHARE_MIN: f64 = 0.25;

/// Failed requests are the measure of a cause if they are this share of the requests that met it.
const FELT_SHARE_MIN: f64 = 0.25;

/// Rejections are at the expense of users if the served requests have fallen by this share of them.
/// Otherwise, they are additional requests, such as those of a crawler.
const DISPLACED_SHARE_MIN: f64 = 0.25;

/// The failures of a site, or of a part of it, in each step.
#[derive(Clone)]
struct FailureSeries {
    totals: Vec<SeriesTotals>,
    /// In multiples of `weight`.
    counts: Vec<Proportion>,
    weight: f64,
    outcome: BadOutcome,
}

impl FailureSeries {
    /// `None` if there are too few failures for any change to be significant.
    fn new(
        table: &DiagnosisTable<'_>,
        site: FaultSite,
        outcome: BadOutcome,
        totals: &[SeriesTotals],
    ) -> Option<Self> {
        let totals = Vec::from_iter(totals.iter().map(|of| of.only(outcome)));
        let all = SeriesTotals::sum(&totals[table.timeline.earliest_onset..]);
        if all.failed_samples < TRACES_MIN {
            return None;
        }
        let mut counts = Vec::from_iter(totals.iter().map(SeriesTotals::failures));
        if site.is_call {
            // Calls that reach no server have a name of their own, under which all fail. What
            // changes is how many of the caller's visits have one.
            if all.errors >= all.count || counts[table.timeline.baseline_start].trials == 0.0 {
                let visits = table.site_totals(FaultSite::visits(site.observer()));
                counts
                    .iter_mut()
                    .zip(visits)
                    .for_each(|(of, visits)| of.trials = of.trials.max(visits.count));
            }
        } else {
            // What was not called yet did not fail either.
            let first = counts.iter().position(|count| count.trials > 0.0)?;
            let usual = all.count / (counts.len() - first) as f64;
            counts[..first].iter_mut().for_each(|count| count.trials = usual);
        }
        let recent = totals[table.timeline.earliest_onset..].iter();
        let weight = test_weight(recent.map(|step| (step.errors, step.failed_samples)));
        counts.iter_mut().for_each(|count| *count = count.unweighted(weight));
        Some(FailureSeries { totals, counts, weight, outcome })
    }

    /// Keeps the failures of one error group. Ten failures after three may be chance, but not ten
    /// of one exception after none.
    fn of_group(&self, failures: &[f64]) -> Self {
        let mut group = self.clone();
        for (count, failures) in group.counts.iter_mut().zip(failures) {
            // The service may also have failures that are not those of the site.
            count.hits = count.hits.min(failures / self.weight);
        }
        group
    }

    /// Counts at most as many failures of each operation as there are traces with that operation. A
    /// loop in one trace hardly shows in the samples per trace of a whole site.
    fn without_repeats(&self, operations: &[Vec<SeriesTotals>]) -> Self {
        let mut rest = self.clone();
        for totals in operations {
            for (count, step) in rest.counts.iter_mut().zip(totals) {
                let repeats = step.only(self.outcome).errors - step.traces;
                count.hits -= repeats.max(0.0) / self.weight;
            }
        }
        rest
    }

    /// The changes that are large enough, and affect enough requests.
    fn search(&self, table: &DiagnosisTable<'_>, score_min: f64) -> Vec<ChangePoint> {
        let mut search = table.timeline.search(score_min);
        if self.totals[..search.baseline_start].iter().any(|of| of.count > 0.0) {
            (search.baseline_start, search.earliest_onset) = (0, 0);
        }
        let mut found = search.run(&self.counts, |period| repetition_growth(&self.totals, period));
        found.retain(|ChangePoint { period, .. }| {
            let [before, now] = period.split(&self.counts).map(|of| of.rate() + NOTICEABLE_RATE);
            now >= FAILURE_GROWTH_MIN * before
                && (self.outcome == BadOutcome::Failed || now - before >= REJECTED_RISE_MIN)
                && count_traces(&self.counts, &self.totals, period, f64::INFINITY) >= TRACES_MIN
        });
        found
    }
}

/// The failures of each fingerprint in each step, with their service.
fn error_groups(table: &DiagnosisTable<'_>, input: &DiagnosisInput) -> Vec<(usize, Vec<f64>)> {
    let mut groups = BTreeMap::new();
    // Earlier rules have no fingerprints, so all would look new.
    for SegmentRollup { segment, rollup } in
        input.failures.iter().filter(|_| table.upgrade.is_none())
    {
        for (minute, cells) in rollup.minutes() {
            let Some(step) = table.timeline.position(segment.step_at(minute).start) else {
                continue;
            };
            for (series, stats) in cells {
                if let RollupSeries::Failure(failure) = series
                    && let Some(service) = table.find(&failure.service)
                {
                    let counts = groups
                        .entry((service, failure.fingerprint))
                        .or_insert_with(|| vec![0.0; table.timeline.len()]);
                    counts[step] += series.multiplier() * to_f64(stats.count);
                }
            }
        }
    }
    groups.retain(|_, counts| counts.iter().sum::<f64>() >= TRACES_MIN);
    groups.into_iter().map(|((service, _), counts)| (service, counts)).collect()
}

pub(super) fn find_failures(
    table: &DiagnosisTable<'_>,
    sites: &[FaultSite],
    input: &DiagnosisInput,
) -> Vec<CauseCandidate> {
    // Series that cannot become significant need no correction (Tarone).
    let operations = table.selected_sites().flat_map(|site| table.operations(site));
    let tried = operations.map(|(_, cells)| SeriesTotals::of(cells));
    let tried = tried.flat_map(|of| [of.failed_samples, of.rejected_samples]);
    let groups = error_groups(table, input);
    let score_min = score_needed(
        tried.filter(|count| *count >= TRACES_MIN).count() + groups.len(),
        SIGNIFICANCE,
    );
    search_all(sites, SITES_PER_TASK, |&site| {
        let mut found = Vec::new();
        if !table.cells(site).any(|cell| cell.stats.errors > 0 || cell.stats.rejected > 0) {
            return found;
        }
        let totals = table.site_totals(site);
        let named = table.operations(site).filter(|(name, _)| ***name != *OVERFLOW_NAME);
        let operations = Vec::from_iter(named.map(|(_, cells)| table.timeline.by_step(cells)));
        for outcome in [BadOutcome::Failed, BadOutcome::Rejected] {
            let Some(whole) = FailureSeries::new(table, site, outcome, &totals) else { continue };
            let mut changes = whole.without_repeats(&operations).search(table, score_min);
            for totals in &operations {
                let part = FailureSeries::new(table, site, outcome, totals);
                changes.extend(part.iter().flat_map(|part| part.search(table, score_min)));
            }
            for (service, failures) in groups.iter().filter(|_| outcome == BadOutcome::Failed) {
                if changes.is_empty() && *service == site.observer() {
                    // Groups are only read where all failures together have risen, too.
                    changes = whole.of_group(failures).search(table, score_min - DOUBTFUL_SCORE);
                }
            }
            let rate =
                |of: ChangePoint| Some((of.score, measure(table, site, outcome, of.period)?));
            found.extend(best_per_period(changes.into_iter().filter_map(rate).collect()));
        }
        found
    })
}

/// The score of a rise in failures that their number alone may not prove.
pub(crate) fn doubtful_score(table: &DiagnosisTable<'_>, site: FaultSite) -> Option<f64> {
    let changes = FailureSeries::new(table, site, BadOutcome::Failed, &table.site_totals(site))?
        .search(table, DOUBTFUL_SCORE);
    let best = largest(changes, |change| change.score)?.score;
    (best < score_needed(table.sites.len(), SIGNIFICANCE)).then_some(best)
}

/// The totals of a site in each step, for faults without an onset. Calls that are mostly rejected have
/// no usual share of rejections, and count as failed.
pub(crate) fn lasting_totals(table: &DiagnosisTable<'_>, site: FaultSite) -> Vec<SeriesTotals> {
    let judge = |of: SeriesTotals| match of.rejected > USUAL_REJECTED_SHARE_MAX * of.count {
        true if site.is_call => of.unsuccessful(),
        _ => of,
    };
    table.site_totals(site).into_iter().map(judge).collect()
}

/// The failures in the window, if there are many, and already were when the baseline began.
pub(crate) fn lasting_failures(table: &DiagnosisTable<'_>, site: FaultSite) -> Option<Proportion> {
    let (totals, timeline) = (lasting_totals(table, site), &table.timeline);
    let now = SeriesTotals::sum(&totals[timeline.window_start..]);
    let first = SeriesTotals::sum(totals[timeline.baseline_start..].iter().take(STEPS_ENOUGH));
    let rate = now.failures().rate();
    let is_lasting = first.failures().rate() >= LASTING_SHARE_MIN * rate;
    (is_lasting && rate >= UNHEALTHY_RATE && now.failed_samples >= TRACES_MIN)
        .then(|| now.failures())
}

/// The requests that are missing in the operations of a site that are no longer served.
fn lost_requests(table: &DiagnosisTable<'_>, site: FaultSite, period: &FaultPeriod) -> f64 {
    let (timeline, settled) = (&table.timeline, period.without_first_step());
    let scale = |period: &FaultPeriod| {
        let [before, now] = period.totals(table.cells(site));
        let minutes = timeline.count_minutes(period.steps.clone());
        ratio(minutes, timeline.count_minutes(period.baseline()))
            .min(ratio(now.count, before.count))
    };
    let (whole_scale, settled_scale) = (scale(period), scale(&settled));
    let served = |of: SeriesTotals| of.count - of.rejected;
    let lost = table.operations(site).filter_map(|(_, cells)| {
        let ([usual, now], [_, left]) =
            (period.totals(cells).map(served), settled.totals(cells).map(served));
        let expected = settled_scale * usual;
        (expected >= TRACES_MIN && left <= ENDPOINT_REMAINING_MAX * expected)
            .then_some(whole_scale * usual - now)
    });
    lost.sum()
}

fn measure(
    table: &DiagnosisTable<'_>,
    site: FaultSite,
    outcome: BadOutcome,
    period: FaultPeriod,
) -> Option<CauseCandidate> {
    let only = |totals: [SeriesTotals; 2]| totals.map(|of| of.only(outcome));
    let (timeline, whole) = (&table.timeline, only(period.totals(table.cells(site))));
    let scale = ratio(
        timeline.count_minutes(period.steps.clone()),
        timeline.count_minutes(period.baseline()),
    );
    // The last step is usually incomplete, and then has fewer requests in all.
    let served_scale = scale.min(ratio(whole[1].count, whole[0].count));
    let lost = match outcome == BadOutcome::Rejected && !site.is_call {
        true => lost_requests(table, site, &period),
        false => 0.0,
    };
    let operations = Vec::from_iter(table.operations(site).map(|(operation, cells)| {
        match only(period.totals(cells)) {
            // Requests for what does not exist come from crawlers, however many they are. But a
            // route that is gone leaves its requests without their name.
            [before, now]
                if outcome == BadOutcome::Rejected
                    && !site.is_call
                    && before.errors >= before.count =>
            {
                let added = (now.errors - scale * before.errors).max(0.0);
                let is_renamed = lost >= MOVED_REQUESTS_SHARE * added;
                (operation, if is_renamed { added } else { 0.0 }, whole)
            }
            // These always fail, so it is their number that grew.
            [before, now] if before.errors >= before.count => {
                (operation, (now.errors - scale * before.errors).max(0.0), whole)
            }
            totals => (operation, added_failures(totals), totals),
        }
    }));
    let affected: f64 = operations.iter().map(|(_, added, _)| added).sum();
    let least = if outcome == BadOutcome::Rejected { TRACES_MIN } else { 0.0 };
    let (operation, _, totals) = largest(operations, |of| of.1).filter(|_| affected > least)?;
    let visited = whole[1].traces_with(affected);
    // Those that may be the reason for a failed request and, second, for a failed or rejected one.
    let mut reaching_users = [0.0; 2];
    for (class, cells) in table.cells_by_class(site) {
        let ([_, own], [_, requests]) =
            (only(period.totals(&cells)), table.class_requests(site.service, class, &period));
        if own.errors == 0.0 || class.is_some_and(|class| table.is_behind_queue(site, class)) {
            continue;
        }
        let passed_on = if outcome == BadOutcome::Rejected { requests.rejected } else { 0.0 };
        reaching_users[0] += own.errors.min(requests.errors);
        reaching_users[1] += own.errors.min(requests.errors + passed_on);
    }
    let [failed, felt] = reaching_users.map(|count| count.min(affected).min(whole[1].traces));
    let requests = visited.max(felt);
    let [usual, served] = whole.map(|of| of.count - of.errors);
    let is_extra_traffic = outcome == BadOutcome::Rejected
        && failed < FELT_SHARE_MIN * visited
        && served_scale * usual - served < DISPLACED_SHARE_MIN * affected;
    Some(CauseCandidate {
        operation: Arc::clone(operation),
        each: totals.map(|of| of.failures().rate()).into(),
        affected,
        // Retries make several failures of one, so those of the requests are the better count.
        requests: if felt >= FELT_SHARE_MIN * visited { felt } else { visited },
        added_ms: added_ms(whole),
        impact: ratio(felt, requests),
        harm: failed + INDIRECT_HARM * (requests - failed),
        is_faint: is_extra_traffic,
        outcome,
        ..CauseCandidate::new(CauseKind::Error, CauseUnit::Rate, site, period)
    })
}
