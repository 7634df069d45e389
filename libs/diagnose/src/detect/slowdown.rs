//! Finds the services and calls that got slower. Samples are ranked within their operation and
//! class of requests, so that another mix of requests changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_rollup::OVERFLOW_NAME;

use super::tail_counts::{TailChange, TailCounts};
use super::{CauseCandidate, best_per_period, delay_harm};
use crate::diagnosis::{CauseKind, CauseUnit, SlowTail};
use crate::stats::{FaultPeriod, largest, ratio, score_needed};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals, StepCell, added_ms, durations};
use crate::thresholds::{
    BRIEF_STEPS, CLEAR_GROWTH, CLEAR_SCORE, DRASTIC_GROWTH, DRASTIC_SIGNIFICANCE,
    DRASTIC_TRACES_MIN, GROWTH_MIN, JITTER_MS, MAJOR_SHARE, MINOR_SHARE, NOTICEABLE_MS,
    SIGNIFICANCE, STRATUM_SAMPLES_MIN, TRACES_MIN,
};

/// Maximum number of change points of a site that are measured: of those that last, and of the rest.
const MEASURED_MAX: usize = 8;

/// Samples that are expected to take equally long.
struct LatencyStratum<'a> {
    operation: &'a Arc<str>,
    class: Option<u32>,
    cells: Vec<StepCell<'a>>,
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
    /// How long that one takes now.
    typical_ms: f64,
    /// The time that the requests of its class would have taken without the fault.
    usual_ms: f64,
}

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
    let search = |&site: &FaultSite| {
        let (strata, weight) =
            (stratify(table, site), SeriesTotals::of(table.cells(site)).mean_weight());
        SlowdownSearch { table, site, strata, weight, score_min, drastic_score_min }.run()
    };
    sites.iter().flat_map(search).collect()
}

fn stratify<'a>(table: &'a DiagnosisTable<'_>, site: FaultSite) -> Vec<LatencyStratum<'a>> {
    let mut strata = Vec::new();
    let is_recent = |cell: &StepCell<'_>| cell.step >= table.timeline.baseline_start;
    for (operation, cells) in table.operations(site) {
        let mut add = |cells: Vec<StepCell<'a>>| {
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

    /// The requests of a class, or all.
    fn requests(&self, class: Option<u32>) -> &[StepCell<'_>] {
        match class {
            Some(class) => &self.table.classes[class as usize].requests,
            None => &self.table.requests(self.site.service).cells,
        }
    }

    /// Whether the slowest requests of a class got clearly slower, and the site has the time that they
    /// added. Such a delay can be too rare to change the mean.
    fn explains_tail(
        &self,
        class: Option<u32>,
        parts: &[StratumSlowdown<'_>],
        period: &FaultPeriod,
    ) -> bool {
        let (quantile, sides) = (self.table.query.quantile, period.cells(self.requests(class)));
        let slowest = (1.0 - quantile) * SeriesTotals::of(sides[1].iter().copied()).count;
        let [Some(before), Some(now)] = sides.map(|cells| durations(cells).quantile_ms(quantile))
        else {
            return false;
        };
        let (mut added_ms, mut request_ms_max) = (0.0, 0.0);
        for part in parts.iter().filter(|part| part.stratum.class == class) {
            added_ms += part.typical_added_ms();
            request_ms_max += part.delay_ms * part.totals[1].per_trace();
        }
        now >= f64::max(CLEAR_GROWTH * before, before + 2.0 * NOTICEABLE_MS)
            && f64::min(request_ms_max, added_ms / slowest) >= MAJOR_SHARE * (now - before)
    }

    /// An estimate of the additional requests that took as long as the slowest `share` of some
    /// samples. It is 0 if such requests are common, or if nobody waits for these samples.
    fn count_slow_requests<'c>(
        &self,
        cells: impl IntoIterator<Item = &'c StepCell<'c>>,
        class: Option<u32>,
        period: &FaultPeriod,
        share: f64,
    ) -> f64 {
        let [_, during] = period.cells(cells);
        let Some(slow_ms) = durations(during).quantile_ms(1.0 - share / 2.0) else { return 0.0 };
        let [before, now] = period
            .cells(self.requests(class))
            .map(|cells| durations(cells).above(slow_ms / GROWTH_MIN).unweighted(self.weight));
        if now.score_over(before, 0.0) >= CLEAR_SCORE { now.excess_over(before) } else { 0.0 }
    }

    /// Searches the whole site, which finds a few slow samples that are spread over its strata, and
    /// each stratum, so that a fault in a rare one is not diluted.
    fn find_changes(&self) -> Vec<TailChange> {
        let timeline = &self.table.timeline;
        let (search, mut whole) = (timeline.search(self.drastic_score_min), TailCounts::default());
        self.strata.iter().for_each(|stratum| whole.merge(self.counts(stratum)));
        let in_all = |period: &FaultPeriod, share| {
            self.count_slow_requests(self.table.cells(self.site), None, period, share)
        };
        let mut found = whole.search(&search, &self.table.site_totals(self.site), &whole, in_all);
        for stratum in self.strata.iter().filter(|_| self.strata.len() > 1) {
            found.extend(self.counts(stratum).search(
                &search,
                &timeline.by_step(&stratum.cells),
                &whole,
                |period, share| {
                    self.count_slow_requests(&stratum.cells, stratum.class, period, share)
                },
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

    fn run(&self) -> Vec<CauseCandidate> {
        let changes = self.find_changes();
        let mut measured = Vec::from_iter(changes.iter().map(|_| Vec::new()));
        for stratum in self.strata.iter().filter(|_| !changes.is_empty()) {
            let counts = self.counts(stratum);
            for (change, parts) in changes.iter().zip(&mut measured) {
                parts.extend(self.measure(stratum, &counts, change.level, &change.period));
            }
        }
        let rated = changes.into_iter().zip(measured);
        best_per_period(rated.filter_map(|(change, parts)| self.rate(change, parts)).collect())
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
        if GROWTH_MIN * now.trials < scale * before.trials
            && now.hits - scale * before.hits < MINOR_SHARE * share * now.trials
        {
            return None;
        }
        // The typical affected sample, against the same quantile before.
        let [from, to] = period
            .cells(&stratum.cells)
            .map(|cells| durations(cells).quantile_ms(1.0 - share / 2.0));
        let totals = period.totals(&stratum.cells);
        let served = if stratum.class.is_some() { requests[1].count } else { totals[1].traces };
        Some(StratumSlowdown {
            stratum,
            totals,
            share,
            growth: (to? + JITTER_MS) / (from? + JITTER_MS),
            delay_ms: to? - from?,
            typical_ms: to?,
            usual_ms: requests[0].mean_ms().max(totals[0].mean_ms()) * served.max(totals[1].traces),
        })
    }

    /// The candidate with its rating. `None` if the change is too small to matter.
    fn rate(
        &self,
        change: TailChange,
        mut parts: Vec<StratumSlowdown<'_>>,
    ) -> Option<(f64, CauseCandidate)> {
        let shifted: f64 = parts.iter().map(StratumSlowdown::affected).sum();
        parts.retain(|part| part.growth >= GROWTH_MIN);
        let sum = |amount: fn(&StratumSlowdown<'_>) -> f64| parts.iter().map(amount).sum::<f64>();
        let (affected, typical_ms) = (sum(|of| of.affected()), sum(|of| of.typical_added_ms()));
        if affected < f64::max((DRASTIC_TRACES_MIN - 1.0) * self.weight, MINOR_SHARE * shifted) {
            return None;
        }
        let log_growth = sum(|of| of.affected() * of.growth.ln()) / affected;
        let requests = sum(|of| of.affected().min(of.totals[1].traces));
        let mut classes = BTreeMap::<_, (f64, f64)>::new();
        for part in &parts {
            let (added, usual) = classes.entry(part.stratum.class).or_default();
            let shared = if part.stratum.class.is_some() { 0.0 } else { *usual };
            (*added, *usual) = (*added + part.typical_added_ms(), shared + part.usual_ms);
        }
        let impact =
            classes.values().map(|(added, usual)| added * ratio(*added, *usual)).sum::<f64>()
                / typical_ms;
        let is_drastic = log_growth >= DRASTIC_GROWTH.ln()
            && affected >= MAJOR_SHARE * sum(|of| of.totals[1].count)
            && typical_ms / affected >= 2.0 * NOTICEABLE_MS;
        let is_noticeable = typical_ms / requests * impact >= NOTICEABLE_MS
            || classes.keys().any(|class| self.explains_tail(*class, &parts, &change.period));
        let is_certain = change.score >= self.score_min && change.traces >= TRACES_MIN;
        // Single bad minutes are common, and a step or two have not shown how bad they get.
        let is_unknown = change.period.baseline().count() <= BRIEF_STEPS;
        let may_be_outlier = change.period.steps.len() == 1
            && (change.traces < TRACES_MIN || (is_unknown && 1.0 + impact < CLEAR_GROWTH));
        if may_be_outlier || !(is_drastic || (is_noticeable && is_certain)) {
            return None;
        }
        let most = largest(&parts, |part| part.typical_added_ms())?;
        let kind = if self.site.is_call { CauseKind::Call } else { CauseKind::OwnTime };
        let candidate = CauseCandidate {
            operation: Arc::clone(most.stratum.operation),
            each: (most.totals[0].mean_ms(), most.totals[1].mean_ms()),
            slow_tail: (most.share < MINOR_SHARE && most.growth >= DRASTIC_GROWTH).then(|| {
                let [_, all] = change.period.totals(self.table.cells(self.site));
                SlowTail { share: ratio(affected, all.count), ms: most.typical_ms }
            }),
            affected,
            // Outliers in the baseline may cancel out the growth of the mean.
            added_ms: sum(|of| added_ms(of.totals)).max(MAJOR_SHARE * typical_ms),
            impact,
            harm: delay_harm(requests, typical_ms),
            ..CauseCandidate::new(kind, CauseUnit::Ms, self.site, change.period)
        };
        // A slight drift may be more significant than the fault.
        Some((change.score * log_growth, candidate))
    }
}
