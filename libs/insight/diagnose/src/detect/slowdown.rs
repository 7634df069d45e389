//! Finds the services and calls that got slower: those whose own samples prove it, and those that have
//! the time which an endpoint has gained. Samples are ranked within their operation and class of
//! requests, so that another mix of requests changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_rollup::OVERFLOW_NAME;

use super::requests::{RequestSlowdown, find_request_slowdowns};
use super::tail_counts::{TailChange, TailCounts, typical_ms};
use super::{CauseCandidate, best_per_period};
use crate::account::{AccountedRequests, ChangeLedger};
use crate::diagnosis::{CauseKind, CauseUnit, SlowTail, Symptom};
use crate::harm::delay_harm;
use crate::parallel::{SITES_PER_TASK, search_all};
use crate::stats::{DelayedPart, FaultPeriod, largest, ratio, score_needed};
use crate::table::{
    DiagnosisTable, FaultSite, SeriesTotals, StepStats, added_ms, durations, sample_weight,
};
use crate::thresholds::{
    BRIEF_STEPS, DRASTIC_SIGNIFICANCE, DRASTIC_TRACES_MIN, JITTER_MS, NOTICEABLE_MS, SIGNIFICANCE,
    STEPS_ENOUGH, STRATUM_SAMPLES_MIN, TIMEOUT_MS_MIN, TRACES_MIN, VISIBLE_GROWTH,
};

/// A site is named for a slow endpoint if it has this share of the added time.
const ACCOUNTED_SHARE_MIN: f64 = 0.4;

/// A faint delay counts if all others together add less than this share of its time.
const FAINT_RIVALS_SHARE_MAX: f64 = 0.25;

/// Another endpoint suffers as much if it has this share of the delay.
const OTHER_ENDPOINT_DELAY_SHARE: f64 = 0.4;

/// Quick samples have stayed away if there are fewer samples by this factor.
const THINNING_MIN: f64 = 1.25;

/// The slow ones must then also be more in number, by this share of their apparent rise.
const THINNED_SLOW_SHARE_MIN: f64 = 0.25;

/// With enough requests, every difference is significant. A sample must also grow by this factor.
const SAMPLE_GROWTH_MIN: f64 = 1.25;

/// This share of the samples that rank higher must have grown by that much.
const GROWN_SHARE_MIN: f64 = 0.25;

/// A busy host makes everything two or three times as slow, but not this much.
const DRASTIC_GROWTH: f64 = 4.0;

/// A drastic delay affects this share of the samples.
const DRASTIC_SHARE_MIN: f64 = 0.4;

/// After a step or two of baseline, a single bad step must make its endpoint slower by this factor.
const SINGLE_STEP_GROWTH_MIN: f64 = 1.5;

/// A drastic growth in less than this share of the samples is reported as a tail, and not as a mean.
const SLOW_TAIL_SHARE_MAX: f64 = 0.5;

/// The added time is at least this share of what the typical affected samples add.
const ADDED_TIME_SHARE_MIN: f64 = 0.4;

/// Fewer slow samples are outliers.
const AFFECTED_SAMPLES_MIN: f64 = 2.0;

/// A drastic delay adds at least this many milliseconds.
const DRASTIC_DELAY_MS_MIN: f64 = 20.0;

/// Maximum number of change points of a site that are measured: of those that last, and of the rest.
const MEASURED_MAX: usize = 8;

/// Samples that are expected to take equally long.
struct LatencyStratum<'a> {
    operation: &'a Arc<str>,
    class: Option<u32>,
    cells: Vec<StepStats<'a>>,
}

/// How a stratum got slower.
struct StratumSlowdown<'a> {
    stratum: &'a LatencyStratum<'a>,
    totals: [SeriesTotals; 2],
    /// The share of its samples that is slower.
    share: f64,
    /// The factor by which the typical one of these grew, and the time that it added.
    growth: f64,
    delay_ms: f64,
    /// The time that the requests of its class would have taken without the fault.
    usual_ms: f64,
}

/// What a significant slowdown does to the requests of one class.
#[derive(Default)]
struct ClassDelay {
    added_ms: f64,
    /// The time that they would have taken without it.
    usual_ms: f64,
    requests: f64,
    /// The number of requests that pass the site, delayed or not.
    visitors: f64,
}

/// How much a significant slowdown matters.
#[derive(Clone, Copy, PartialEq)]
enum DelaySize {
    Negligible,
    /// It adds a tenth to the p50 or p99 of an endpoint. So does a busy host, but in many places.
    Faint,
    Plain,
}

/// A slowdown, how well it describes its fault, and its size.
type RatedSlowdown = (f64, CauseCandidate, DelaySize);

impl StratumSlowdown<'_> {
    fn affected(&self) -> f64 {
        self.share * self.totals[1].count
    }

    /// Unlike the mean, this does not depend on a few outliers.
    fn typical_added_ms(&self) -> f64 {
        self.affected() * self.delay_ms
    }
}

pub(super) fn find_slowdowns(
    table: &DiagnosisTable<'_>,
    sites: &[FaultSite],
) -> Vec<CauseCandidate> {
    let series = table.selected_sites().map(|site| 1 + table.operations(site).count()).sum();
    let score_min = score_needed(series, SIGNIFICANCE);
    let drastic_score_min = match table.timeline.is_short() {
        true => score_needed(table.sites.len(), DRASTIC_SIGNIFICANCE),
        false => score_min,
    };
    let search = |site: FaultSite, strata| {
        let weight = match table.has_weights {
            true => sample_weight(&table.timeline.by_step(table.cells(site))),
            false => 1.0,
        };
        SlowdownSearch { table, site, strata, weight, score_min, drastic_score_min }
    };
    let rate = |site: &FaultSite| search(*site, stratify(table, *site)).run();
    let mut found = select(search_all(sites, SITES_PER_TASK, rate));
    for slow in find_request_slowdowns(table, &AccountedRequests::by_endpoint(table)) {
        let ledger = ChangeLedger::new(table, &slow.requests, Symptom::Latency, &slow.period);
        for (site, _) in
            ledger.sites.into_iter().take_while(|(_, share)| *share >= ACCOUNTED_SHARE_MIN)
        {
            let is_known =
                |of: &CauseCandidate| of.site == site && of.period.overlaps(&slow.period);
            if sites.contains(&site) && !found.iter().any(is_known) {
                let strata = stratify_by_class(table, site, &slow.period);
                found.extend(search(site, strata).explain(&slow));
            }
        }
    }
    found
}

/// Keeps the best view of each fault that matters. A faint one must have most of the time that all
/// sites have added meanwhile.
fn select(rated: Vec<RatedSlowdown>) -> Vec<CauseCandidate> {
    let views = |is_wanted: &dyn Fn(&RatedSlowdown) -> bool| {
        let sites = rated.chunk_by(|a, b| a.1.site == b.1.site).flat_map(|views| {
            best_per_period(
                views.iter().filter(|of| is_wanted(of)).map(|of| (of.0, of.1.clone())).collect(),
            )
        });
        Vec::from_iter(sites)
    };
    let all = views(&|_| true);
    let stands_out = |faint: &CauseCandidate| {
        let others = all
            .iter()
            .filter(|of| of.culprit != faint.culprit && of.period.overlaps(&faint.period));
        others.map(|of| of.added_ms).sum::<f64>() < FAINT_RIVALS_SHARE_MAX * faint.added_ms
    };
    let mut found = views(&|(_, _, size)| *size == DelaySize::Plain);
    let is_new = |faint: &CauseCandidate| {
        !found.iter().any(|of| of.site == faint.site && of.period.overlaps(&faint.period))
    };
    found.extend(views(&|(_, of, size)| *size == DelaySize::Faint && is_new(of) && stands_out(of)));
    found
}

/// Ignores operations, because calls that get no answer have another name than those that do. Each
/// stratum is named after the operation that has gained most time.
fn stratify_by_class<'a>(
    table: &'a DiagnosisTable<'a>,
    site: FaultSite,
    period: &FaultPeriod,
) -> Vec<LatencyStratum<'a>> {
    let strata = table.cells_by_class(site).into_iter().filter_map(|(class, mut cells)| {
        let (operation, _) = largest(table.operations(site), |(_, cells)| {
            added_ms(period.totals(cells.iter().filter(|cell| cell.class == class)))
        })?;
        cells.retain(|cell| cell.step >= table.timeline.baseline_start);
        Some(LatencyStratum { operation, class, cells })
    });
    strata.collect()
}

fn stratify<'a>(table: &'a DiagnosisTable<'_>, site: FaultSite) -> Vec<LatencyStratum<'a>> {
    let mut strata = Vec::new();
    let is_recent = |cell: &StepStats<'_>| cell.step >= table.timeline.baseline_start;
    for (operation, cells) in table.operations(site) {
        let mut add = |cells: Vec<StepStats<'a>>| {
            let Some((first, last)) = cells.first().zip(cells.last()) else { return };
            let class = first.class.filter(|_| first.class == last.class);
            strata.push(LatencyStratum { operation, class, cells });
        };
        let mut rare = Vec::new();
        for class in cells.chunk_by(|a, b| a.class == b.class) {
            let cells = class.iter().copied().filter(is_recent);
            match SeriesTotals::of(class).samples >= STRATUM_SAMPLES_MIN {
                true => add(cells.collect()),
                false => rare.extend(cells),
            }
        }
        add(rare);
    }
    // Which series exceed the limits of a rollup differs from step to step. Only their sum with the
    // others is comparable.
    let is_overflow = |stratum: &LatencyStratum<'_>| **stratum.operation == *OVERFLOW_NAME;
    let named = strata.iter().filter(|stratum| !is_overflow(stratum));
    match largest(named, |stratum| SeriesTotals::of(&stratum.cells).count) {
        Some(&LatencyStratum { operation, .. }) if strata.iter().any(is_overflow) => {
            let cells = strata.into_iter().flat_map(|stratum| stratum.cells).collect();
            vec![LatencyStratum { operation, class: None, cells }]
        }
        _ => strata,
    }
}

struct SlowdownSearch<'a> {
    table: &'a DiagnosisTable<'a>,
    site: FaultSite,
    strata: Vec<LatencyStratum<'a>>,
    weight: f64,
    score_min: f64,
    drastic_score_min: f64,
}

impl SlowdownSearch<'_> {
    /// These are computed again when needed: those of all strata may not fit into memory.
    fn counts(&self, stratum: &LatencyStratum<'_>) -> TailCounts {
        TailCounts::new(&stratum.cells, self.table.timeline.len(), self.weight)
    }

    /// Whether a delay would add a tenth to the p50 or p99 of the requests of a class.
    fn is_visible(&self, class: Option<u32>, delay: &ClassDelay, period: &FaultPeriod) -> bool {
        let requests = match class {
            Some(class) => &self.table.classes[class as usize].requests,
            None => &self.table.requests(self.site.service).cells,
        };
        let delay_ms = ratio(delay.added_ms, delay.requests);
        // A few steps do not show how far the speed of a host drifts.
        if delay_ms < NOTICEABLE_MS || period.baseline().count() < STEPS_ENOUGH {
            return false;
        }
        let [before, now] = period.cells(requests);
        let (usual, share) =
            (durations(before), ratio(delay.requests, SeriesTotals::of(now).count));
        [0.5, self.table.query.quantile].into_iter().any(|quantile| {
            let delayed = usual.delayed_quantile_ms(quantile, share.min(1.0), delay_ms);
            delayed
                .zip(usual.quantile_ms(quantile))
                .is_some_and(|(to, from)| to >= VISIBLE_GROWTH * from)
        })
    }

    /// The slowdown of this site, if it has a part in that of some requests.
    fn explain(&self, slow: &RequestSlowdown<'_>) -> Option<CauseCandidate> {
        let measure = |stratum| {
            let counts = self.counts(stratum);
            let views = counts.score_levels(&slow.period).filter_map(|(level, score)| {
                Some((score, self.measure(stratum, &counts, level, &slow.period)?))
            });
            // A slight drift of all samples may be clearer than the stalls that have the time.
            Some(largest(views, |(score, part)| score * part.typical_added_ms())?.1)
        };
        let is_of_requests = |of: &&LatencyStratum<'_>| {
            slow.requests.class.is_none_or(|class| of.class == Some(class))
        };
        let mut parts =
            Vec::from_iter(self.strata.iter().filter(is_of_requests).filter_map(measure));
        // Other endpoints only count if they suffer as much.
        let delay_ms = largest(&parts, |part| part.typical_added_ms())?.delay_ms;
        let others = self.strata.iter().filter(|of| !is_of_requests(of)).filter_map(measure);
        parts.extend(others.filter(|part| part.delay_ms >= OTHER_ENDPOINT_DELAY_SHARE * delay_ms));
        let (period, score) = (slow.period.clone(), slow.score.max(self.score_min));
        let (_, candidate, size) =
            self.rate(TailChange { level: 0, period, score, traces: slow.count }, parts)?;
        (size != DelaySize::Negligible).then_some(candidate)
    }

    /// Searches the whole site, which finds a few slow samples that are spread over its strata, and
    /// each stratum, so that a fault in a rare one is not diluted.
    fn find_changes(&self) -> Vec<TailChange> {
        let timeline = &self.table.timeline;
        let (search, mut whole) = (timeline.search(self.drastic_score_min), TailCounts::default());
        self.strata.iter().for_each(|stratum| whole.merge(self.counts(stratum)));
        let (cells, totals) = (self.table.cells(self.site), self.table.site_totals(self.site));
        let mut found = whole.search(&search, cells, &totals, &whole);
        for stratum in self.strata.iter().filter(|_| self.strata.len() > 1) {
            let totals = timeline.by_step(&stratum.cells);
            found.extend(self.counts(stratum).search(
                &search,
                stratum.cells.iter(),
                &totals,
                &whole,
            ));
        }
        found.retain(|change| {
            change.traces >= if timeline.is_short() { DRASTIC_TRACES_MIN } else { TRACES_MIN }
        });
        found.sort_by(|a, b| b.score.total_cmp(&a.score));
        let mut kept = [Vec::<TailChange>::new(), Vec::new()];
        for change in found {
            let kept = &mut kept[usize::from(timeline.is_over(&change.period))];
            let is_known = kept
                .iter()
                .any(|of| of.level == change.level && of.period.steps == change.period.steps);
            if kept.len() < MEASURED_MAX && !is_known {
                kept.push(change);
            }
        }
        kept.concat()
    }

    fn run(&self) -> Vec<RatedSlowdown> {
        let changes = self.find_changes();
        let mut measured = Vec::from_iter(changes.iter().map(|_| Vec::new()));
        for stratum in self.strata.iter().filter(|_| !changes.is_empty()) {
            let counts = self.counts(stratum);
            for (change, parts) in changes.iter().zip(&mut measured) {
                parts.extend(self.measure(stratum, &counts, change.level, &change.period));
            }
        }
        let rated = changes.into_iter().zip(measured);
        rated.filter_map(|(change, parts)| self.rate(change, parts)).collect()
    }

    fn measure<'a>(
        &self,
        stratum: &'a LatencyStratum<'a>,
        counts: &TailCounts,
        level: usize,
        period: &FaultPeriod,
    ) -> Option<StratumSlowdown<'a>> {
        let [before, now] = period.split(counts.level(level)?);
        let share = ratio(now.rate() - before.rate(), 1.0 - before.rate());
        if share <= 0.0 || before.trials < TRACES_MIN {
            return None;
        }
        let requests = self.table.class_requests(self.site.service, stratum.class, period);
        // The share of slow samples also rises if quick ones stay away.
        let scale = ratio(requests[1].count, requests[0].count);
        if THINNING_MIN * now.trials < scale * before.trials
            && now.hits - scale * before.hits < THINNED_SLOW_SHARE_MIN * share * now.trials
        {
            return None;
        }
        // The typical affected sample, against the same quantile before.
        let (from, to) = typical_ms(&stratum.cells, period, share);
        let totals = period.totals(&stratum.cells);
        let served = if stratum.class.is_some() { requests[1].count } else { totals[1].traces };
        Some(StratumSlowdown {
            stratum,
            totals,
            share,
            growth: (to + JITTER_MS) / (from + JITTER_MS),
            delay_ms: to - from,
            usual_ms: requests[0].mean_ms().max(totals[0].mean_ms()) * served.max(totals[1].traces),
        })
    }

    /// The number of samples that have the added time and, if their mean would hide them, their own
    /// duration. The level at which a change is clearest also has samples that hardly moved.
    fn find_delayed(
        &self,
        parts: &[StratumSlowdown<'_>],
        period: &FaultPeriod,
    ) -> (f64, Option<SlowTail>) {
        let delayed = Vec::from_iter(parts.iter().filter_map(|part| {
            let [before, now] = period.cells(&part.stratum.cells).map(durations);
            let delayed = now.delayed_part(&before, DRASTIC_TRACES_MIN * self.weight)?;
            Some((delayed.share * part.totals[1].count, delayed))
        }));
        let delay_ms = |part: &DelayedPart| part.ms - part.usual_ms;
        let Some((_, main)) = largest(&delayed, |(count, part)| count * delay_ms(part)) else {
            return (parts.iter().map(StratumSlowdown::affected).sum(), None);
        };
        let alike = delayed
            .iter()
            .filter(|(_, part)| delay_ms(part) >= OTHER_ENDPOINT_DELAY_SHARE * delay_ms(main));
        let count = alike.map(|(count, _)| count).sum();
        let is_tail = main.share < SLOW_TAIL_SHARE_MAX && main.growth() >= DRASTIC_GROWTH;
        let [_, all] = period.totals(self.table.cells(self.site));
        (count, is_tail.then(|| SlowTail { share: ratio(count, all.count), ms: main.ms }))
    }

    /// `None` if the change may be chance.
    fn rate(
        &self,
        change: TailChange,
        mut parts: Vec<StratumSlowdown<'_>>,
    ) -> Option<RatedSlowdown> {
        let shifted: f64 = parts.iter().map(StratumSlowdown::affected).sum();
        parts.retain(|part| part.growth >= SAMPLE_GROWTH_MIN);
        let sum = |amount: fn(&StratumSlowdown<'_>) -> f64| parts.iter().map(amount).sum::<f64>();
        let (affected, delayed_ms) = (sum(|of| of.affected()), sum(|of| of.typical_added_ms()));
        if affected < f64::max(AFFECTED_SAMPLES_MIN * self.weight, GROWN_SHARE_MIN * shifted) {
            return None;
        }
        let log_growth = sum(|of| of.affected() * of.growth.ln()) / affected;
        let mut classes = BTreeMap::<_, ClassDelay>::new();
        for part in &parts {
            let (class, delay) =
                (part.stratum.class, classes.entry(part.stratum.class).or_default());
            delay.added_ms += part.typical_added_ms();
            delay.usual_ms = if class.is_some() { 0.0 } else { delay.usual_ms } + part.usual_ms;
            // A request may have several operations of the site.
            delay.visitors = delay.visitors.max(part.totals[1].traces);
            let all = self.table.class_requests(self.site.service, class, &change.period)[1].count;
            let more = part.totals[1].traces_with(part.affected());
            delay.requests += more * (1.0 - ratio(delay.requests, all)).max(0.0);
        }
        let requests: f64 = classes.values().map(|of| of.requests).sum();
        let impacts = classes.values().map(|of| of.added_ms * ratio(of.added_ms, of.usual_ms));
        let impact = impacts.sum::<f64>() / delayed_ms;
        let is_drastic = log_growth >= DRASTIC_GROWTH.ln()
            && affected >= DRASTIC_SHARE_MIN * sum(|of| of.totals[1].count)
            && delayed_ms / affected >= DRASTIC_DELAY_MS_MIN;
        let is_certain = change.score >= self.score_min && change.traces >= TRACES_MIN;
        // Single bad minutes are common, and a step or two have not shown how bad they get.
        let is_unknown = change.period.baseline().count() <= BRIEF_STEPS;
        let may_be_outlier = change.period.steps.len() == 1
            && (change.traces < TRACES_MIN
                || (is_unknown && 1.0 + impact < SINGLE_STEP_GROWTH_MIN));
        if may_be_outlier || !(is_drastic || is_certain) {
            return None;
        }
        // Nobody notices if a request now and then takes some milliseconds longer.
        let is_felt = delayed_ms / requests >= TIMEOUT_MS_MIN
            || classes.values().any(|of| of.added_ms >= NOTICEABLE_MS * of.visitors);
        let size = if !is_drastic && !is_felt {
            DelaySize::Negligible
        } else if is_drastic || delayed_ms / requests * impact >= NOTICEABLE_MS {
            DelaySize::Plain
        } else if classes.iter().any(|(class, of)| self.is_visible(*class, of, &change.period)) {
            DelaySize::Faint
        } else {
            DelaySize::Negligible
        };
        let most = largest(&parts, |part| part.typical_added_ms())?;
        let kind = if self.site.is_call { CauseKind::Call } else { CauseKind::OwnTime };
        // Of all affected classes, because a sentence names only the operation.
        let named = parts.iter().filter(|part| part.stratum.operation == most.stratum.operation);
        let mean_ms =
            |side: usize| SeriesTotals::sum(named.clone().map(|of| &of.totals[side])).mean_ms();
        let (delayed, slow_tail) = self.find_delayed(&parts, &change.period);
        let candidate = CauseCandidate {
            operation: Arc::clone(most.stratum.operation),
            each: (mean_ms(0), mean_ms(1)),
            main_delay_ms: most.totals[1].mean_ms() - most.totals[0].mean_ms(),
            slow_tail,
            delayed,
            affected,
            requests,
            is_faint: size == DelaySize::Faint,
            // Outliers in the baseline may cancel out the growth of the mean.
            added_ms: sum(|of| added_ms(of.totals)).max(ADDED_TIME_SHARE_MIN * delayed_ms),
            impact,
            harm: delay_harm(requests, delayed_ms),
            ..CauseCandidate::new(kind, CauseUnit::Ms, self.site, change.period)
        };
        // A slight drift may be more significant than the fault.
        Some((change.score * log_growth, candidate, size))
    }
}
