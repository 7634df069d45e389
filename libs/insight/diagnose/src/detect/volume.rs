//! Detects requests that got slower although no operation did: because services are called more
//! often, or because the mix shifted to expensive requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{CauseCandidate, best_per_period, shows_correlation};
use crate::diagnosis::{CauseKind, CauseUnit};
use crate::harm::delay_harm;
use crate::parallel::{SITES_PER_TASK, search_all};
use crate::stats::{
    FaultPeriod, Proportion, dispersion, largest, poisson_deviance, ratio, score_needed,
};
use crate::table::{
    DiagnosisTable, EntryEndpoint, FaultSite, SeriesTotals, StepStats, durations, sample_weight,
};
use crate::thresholds::{
    BRIEF_STEPS, BURSTY_DISPERSION, DOUBTFUL_SCORE, NOTICEABLE_MS, SIGNIFICANCE, SLOW_QUANTILES,
    SLOW_REQUESTS_MIN, SLOW_REQUESTS_SCORE, TRACES_MIN, VISIBLE_GROWTH,
};

/// Up to this dispersion in a long baseline, calls count as independent.
const INDEPENDENT_DISPERSION_MAX: f64 = 1.25;

/// The calls per visit must grow by this factor.
const CALL_GROWTH_MIN: f64 = 1.25;

/// Both the rate of an expensive endpoint and its share of the requests must grow by this factor.
const MIX_GROWTH_MIN: f64 = 1.5;

/// Fewer visits do not tell how many calls are usual.
const BASELINE_VISITS_MIN: f64 = 10.0;

/// A visit can make any number of calls. With this many trials for each expected call, the binomial
/// test becomes a Poisson test.
const TRIALS_PER_CALL: f64 = 1e4;

/// The calls (as hits) and the caller's visits (as trials) of a class in each step.
type CallsPerVisit = (Option<u32>, Vec<Proportion>);

/// Compares calls within the same class of requests, so that a change in the mix of requests does
/// not count as more calls.
pub(super) fn find_more_calls(
    table: &DiagnosisTable<'_>,
    sites: &[FaultSite],
) -> Vec<CauseCandidate> {
    let search = table.timeline.search(score_needed(table.sites.len(), SIGNIFICANCE));
    let callers = BTreeSet::from_iter(sites.iter().filter_map(|site| site.caller));
    let visits_of = |caller: usize| (caller, table.cells_by_class(FaultSite::visits(caller)));
    let visits = BTreeMap::from_iter(callers.into_iter().map(visits_of));
    search_all(sites, SITES_PER_TASK, |&site| {
        let Some(visits) = site.caller.map(|caller| &visits[&caller]) else { return Vec::new() };
        let (classes, totals) = (pair_classes(table, site, visits), table.site_totals(site));
        let weight = sample_weight(&totals);
        let counts_of = |classes: &[CallsPerVisit]| {
            let mut counts = vec![Proportion::default(); totals.len()];
            for (_, own) in classes {
                let usual = Proportion::sum(own).rate();
                for (sum, count) in counts.iter_mut().zip(own).filter(|(_, of)| of.trials > 0.0) {
                    let trials = usual * count.trials * TRIALS_PER_CALL;
                    *sum = sum.plus(Proportion { trials, ..*count }.unweighted(weight));
                }
            }
            counts
        };
        let whole = counts_of(&classes);
        // One visit may make many calls and another none, unless a long baseline shows otherwise.
        let bursts = |period: &FaultPeriod| match dispersion(&whole, period) {
            ..=INDEPENDENT_DISPERSION_MAX if shows_correlation(&totals, period) => 1.0,
            // Chance alone may put a baseline just above that limit, so the doubt grows gradually.
            seen if shows_correlation(&totals, period) => {
                period.sum_steps(&totals)[1].design_effect().min(seen.powi(4)).max(seen)
            }
            seen => period.sum_steps(&totals)[1].design_effect().max(seen),
        };
        let mut changes = search.run(&whole, bursts);
        for class in classes.chunks(1).filter(|_| classes.len() > 1) {
            changes.extend(search.run(&counts_of(class), bursts));
        }
        changes.sort_by(|a, b| b.score.total_cmp(&a.score));
        changes.dedup_by(|next, kept| next.period.overlaps(&kept.period));
        let rated = changes
            .into_iter()
            .filter_map(|of| Some((of.score, measure_calls(table, site, &classes, of.period)?)));
        best_per_period(rated.collect())
    })
}

fn pair_classes(
    table: &DiagnosisTable<'_>,
    site: FaultSite,
    visits: &BTreeMap<Option<u32>, Vec<StepStats<'_>>>,
) -> Vec<CallsPerVisit> {
    let (calls, timeline) = (table.cells_by_class(site), &table.timeline);
    // If some have lost their class, only the sums are comparable.
    if calls.contains_key(&None) || visits.contains_key(&None) {
        let visits = timeline.by_step(visits.values().flatten());
        return vec![(None, shares(&table.site_totals(site), &visits))];
    }
    let pairs = calls.iter().filter_map(|(class, calls)| {
        Some((*class, shares(&timeline.by_step(calls), &timeline.by_step(visits.get(class)?))))
    });
    pairs.collect()
}

fn shares(hits: &[SeriesTotals], trials: &[SeriesTotals]) -> Vec<Proportion> {
    hits.iter()
        .zip(trials)
        .map(|(hits, trials)| Proportion { hits: hits.count, trials: trials.count })
        .collect()
}

fn measure_calls(
    table: &DiagnosisTable<'_>,
    site: FaultSite,
    classes: &[CallsPerVisit],
    period: FaultPeriod,
) -> Option<CauseCandidate> {
    let [before, now] = period.totals(table.calls(site)?.sent());
    // The additional calls may be cheaper than the usual ones.
    let call_ms =
        if before.count > 0.0 { before.mean_ms().min(now.mean_ms()) } else { now.mean_ms() };
    let (mut calls, mut affected, mut impact) = (Proportion::default(), 0.0, 0.0);
    let mut requests_hit = 0.0_f64;
    // In a brief time, additional calls may all belong to one or two large requests.
    let mut is_felt = period.steps.len() > BRIEF_STEPS;
    for (class, counts) in classes {
        let [before, now] = period.split(counts);
        let more = now.excess_over(before).max(0.0);
        if before.trials < BASELINE_VISITS_MIN
            || poisson_deviance(now.hits, now.hits - more) < 2.0 * DOUBTFUL_SCORE
        {
            continue;
        }
        (calls, affected) = (calls.plus(now), affected + more);
        let requests = table.class_requests(site.service, *class, &period);
        let served =
            if class.is_some() { requests[1].count } else { requests[1].count.min(now.trials) };
        requests_hit += more.min(served);
        impact = f64::max(impact, ratio(more * call_ms, requests[0].mean_ms() * served));
        is_felt = is_felt || has_slow_requests(table, site, *class, &period);
    }
    let each = (ratio(calls.hits - affected, calls.trials), calls.rate());
    if !is_felt
        || affected < TRACES_MIN
        || 1.0 + impact < VISIBLE_GROWTH
        || each.1 < CALL_GROWTH_MIN * each.0
    {
        return None;
    }
    let visits = period.totals(table.cells(FaultSite::visits(site.observer())));
    let (operation, _) = largest(table.operations(site), |(_, cells)| {
        let [before, now] = period.totals(*cells);
        ratio(now.count, visits[1].count) - ratio(before.count, visits[0].count)
    })?;
    Some(CauseCandidate {
        operation: Arc::clone(operation),
        each,
        affected,
        requests: requests_hit.min(visits[1].traces),
        added_ms: affected * call_ms,
        impact,
        harm: delay_harm(affected.min(calls.trials), affected * call_ms),
        ..CauseCandidate::new(CauseKind::MoreCalls, CauseUnit::Calls, site, period)
    })
}

/// Whether several requests of a class are slower than usual.
fn has_slow_requests(
    table: &DiagnosisTable<'_>,
    site: FaultSite,
    class: Option<u32>,
    period: &FaultPeriod,
) -> bool {
    let cells =
        class.map(|class| &table.classes[class as usize].requests).filter(|of| !of.is_empty());
    let [before, now] =
        period.cells(cells.unwrap_or(&table.requests(site.service).cells)).map(durations);
    SLOW_QUANTILES.into_iter().filter_map(|quantile| before.quantile_ms(quantile)).any(|limit| {
        let [before, now] = [before.above(limit), now.above(limit)];
        now.excess_over(before) >= SLOW_REQUESTS_MIN
            && now.score_over(before, 0.0) >= SLOW_REQUESTS_SCORE
    })
}

pub(super) fn find_mix_shifts(table: &DiagnosisTable<'_>) -> Vec<CauseCandidate> {
    let search =
        table.timeline.search(score_needed(table.classes.len() + table.sites.len(), SIGNIFICANCE));
    let is_selected = |class: &&EntryEndpoint<'_>| {
        table.query.service.is_none()
            && table.services[class.service].is_selected
            && class.requests.first().is_some_and(|cell| cell.class.is_some())
    };
    let mut found = Vec::new();
    for class in table.classes.iter().filter(is_selected) {
        let all = &table.requests(class.service).by_step;
        let own = table.timeline.by_step(&class.requests);
        let (weight, mut counts) = (sample_weight(&own), shares(&own, all));
        counts.iter_mut().for_each(|count| *count = count.unweighted(weight));
        let changes = search.run(&counts, |_| BURSTY_DISPERSION).into_iter();
        found.extend(changes.filter_map(|change| measure_mix(table, class, change.period)));
    }
    found
}

fn measure_mix(
    table: &DiagnosisTable<'_>,
    class: &EntryEndpoint<'_>,
    period: FaultPeriod,
) -> Option<CauseCandidate> {
    let (own, all) =
        (period.totals(&class.requests), period.sum_steps(&table.requests(class.service).by_step));
    let each = (ratio(own[0].count, all[0].count), ratio(own[1].count, all[1].count));
    let affected = (each.1 - each.0) * all[1].count;
    let delay_ms = own[usize::from(own[0].count == 0.0)].mean_ms() - all[0].mean_ms();
    let impact = ratio(affected * delay_ms, all[0].mean_ms() * all[1].count);
    // Its share also grows if other requests stay away.
    let is_more = own[1].count * table.timeline.count_minutes(period.baseline())
        >= MIX_GROWTH_MIN * own[0].count * table.timeline.count_minutes(period.steps.clone());
    let matters = 1.0 + impact >= VISIBLE_GROWTH && delay_ms * impact >= NOTICEABLE_MS;
    // An endpoint is also new if requests have only got another name, as failing ones may.
    let is_renamed = 2.0 * own[1].unsuccessful().errors > own[1].count
        || own[0].count == 0.0 && all[1].mean_ms() < VISIBLE_GROWTH * all[0].mean_ms();
    (is_more && matters && !is_renamed && each.1 >= MIX_GROWTH_MIN * each.0).then(|| {
        CauseCandidate {
            operation: Arc::clone(&class.operation),
            each,
            affected,
            requests: affected,
            added_ms: affected * delay_ms,
            impact,
            harm: delay_harm(affected, affected * delay_ms),
            ..CauseCandidate::new(
                CauseKind::Mix,
                CauseUnit::Share,
                FaultSite::visits(class.service),
                period,
            )
        }
    })
}
