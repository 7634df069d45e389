//! The sample of a cause, and its division into affected and normal visits or calls.

use std::collections::{BTreeMap, BTreeSet};

use clew_model::TraceId;

use super::observation::{RequestStratum, SpanObservation};
use crate::diagnosis::{Cause, CauseKind};
use crate::stats::{NANOS_PER_MS, to_f64};

/// The quantiles of the baseline, in percent, above which a value may count as affected. The lower
/// ones are for a slow case that has always existed, such as a cache miss, and became frequent.
const LIMIT_PERCENTILES: [usize; 6] = [95, 90, 80, 70, 60, 50];

/// A lower quantile is only used if the share of values above it has grown by this much, and by a
/// quarter more than for the higher ones.
const SHIFT_MIN: f64 = 0.2;

/// A value within this factor of the median is normal, however little the baseline varies.
const TOLERANCE: f64 = 1.1;

/// With fewer values in the baseline of a stratum, those of all strata are used.
const STRATUM_VALUES_MIN: usize = 6;

/// A value with less than this fraction of the typical excess belongs to the usual tail.
const EXCESS_FRACTION_MIN: f64 = 0.3;

/// With this many affected requests, no more are searched for.
const AFFECTED_ENOUGH: usize = 60;

/// A median or a share that has grown by this factor has changed.
pub(super) const GROWTH_MIN: f64 = 1.5;

/// With fewer requests, a group has no median.
pub(super) const REQUESTS_MIN: usize = 5;

/// The observations for one cause. No trace is in two of the lists of one period.
#[derive(Debug, Clone, Default)]
pub struct EvidenceSample {
    /// Traces of the [`candidate_query`](super::candidate_query) in the minutes of the cause.
    pub now: Vec<SpanObservation>,
    /// The same in the baseline.
    pub baseline: Vec<SpanObservation>,
    /// Further traces of the [`suspect_query`](super::suspect_query), because affected ones may be rare.
    pub suspects: Vec<SpanObservation>,
    /// The same in the baseline.
    pub baseline_suspects: Vec<SpanObservation>,
}

impl EvidenceSample {
    /// Whether suspects are needed from the minutes of the cause, and from the baseline.
    pub fn needs_suspects(&self, cause: &Cause) -> (bool, bool) {
        let kind = cause.sampled_kind();
        let affected = worst_per_request(&SampleGroups::new(kind, self).affected).len();
        let in_baseline = matches!(kind, CauseKind::Error | CauseKind::Mix);
        (affected < AFFECTED_ENOUGH && kind != CauseKind::Queue, in_baseline)
    }
}

/// The value at a percentile. Sorts the values.
pub(super) fn percentile(values: &mut [f64], percent: usize) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    sorted_percentile(values, percent)
}

fn sorted_percentile(values: &[f64], percent: usize) -> Option<f64> {
    values.get((values.len() * percent / 100).min(values.len().checked_sub(1)?)).copied()
}

/// `None` if there are too few values.
pub(super) fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    percentile(&mut values, 50).filter(|_| values.len() >= REQUESTS_MIN)
}

/// The median duration of the requests that some observations belong to.
pub(super) fn median_request_ms(observations: &[&SpanObservation]) -> Option<f64> {
    let whole = worst_per_request(observations).into_iter().filter(|each| each.is_complete);
    median(whole.map(|each| to_f64(each.request_nanos) / NANOS_PER_MS))
}

pub(super) fn share(part: usize, whole: usize) -> f64 {
    to_f64(part as u64) / to_f64(whole.max(1) as u64)
}

fn best_per_request<'a, K: PartialOrd>(
    observations: &[&'a SpanObservation],
    key: impl Fn(&SpanObservation) -> K,
) -> Vec<&'a SpanObservation> {
    let mut best: BTreeMap<TraceId, &SpanObservation> = BTreeMap::new();
    for observation in observations {
        let best = best.entry(observation.location.trace_id).or_insert(observation);
        if key(observation) > key(best) {
            *best = observation;
        }
    }
    best.into_values().collect()
}

/// Spans of one request are not independent, so only its worst one counts.
pub(super) fn worst_per_request<'a>(
    observations: &[&'a SpanObservation],
) -> Vec<&'a SpanObservation> {
    best_per_request(observations, |observation| observation.value)
}

/// One observation of each request, chosen by a hash, because IDs may count up within a trace.
pub(super) fn any_per_request<'a>(
    observations: &[&'a SpanObservation],
) -> Vec<&'a SpanObservation> {
    best_per_request(observations, |observation| {
        let ids = observation.location.span_id.0.into_iter().chain(observation.location.trace_id.0);
        ids.fold(0u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
        })
    })
}

/// The sorted values of the baseline.
struct UsualValues<'a> {
    by_stratum: BTreeMap<&'a RequestStratum, Vec<f64>>,
    all: Vec<f64>,
}

impl<'a> UsualValues<'a> {
    fn new(baseline: &'a [SpanObservation]) -> UsualValues<'a> {
        let mut by_stratum: BTreeMap<&RequestStratum, Vec<f64>> = BTreeMap::new();
        for observation in baseline {
            by_stratum.entry(&observation.stratum).or_default().push(observation.value);
        }
        by_stratum.retain(|_, values| values.len() >= STRATUM_VALUES_MIN);
        let mut all = Vec::from_iter(baseline.iter().map(|observation| observation.value));
        by_stratum.values_mut().chain([&mut all]).for_each(|values| values.sort_by(f64::total_cmp));
        UsualValues { by_stratum, all }
    }

    fn percentile(&self, observation: &SpanObservation, percent: usize) -> f64 {
        let values = self.by_stratum.get(&observation.stratum).unwrap_or(&self.all);
        sorted_percentile(values, percent).unwrap_or(0.0)
    }

    fn exceeds(&self, observation: &SpanObservation, percent: usize) -> bool {
        let median = self.percentile(observation, 50);
        observation.value > self.percentile(observation, percent).max(median * TOLERANCE)
    }

    fn excess(&self, observation: &SpanObservation) -> f64 {
        observation.value - self.percentile(observation, 50)
    }

    /// The percentile that best separates the two periods.
    fn separating_percentile(&self, sample: &EvidenceSample) -> usize {
        let shift = |percent| {
            let above = |group: &[SpanObservation]| {
                share(group.iter().filter(|each| self.exceeds(each, percent)).count(), group.len())
            };
            above(&sample.now) - above(&sample.baseline)
        };
        let shifts = LIMIT_PERCENTILES.map(|percent| (percent, shift(percent)));
        let largest = shifts.iter().map(|(_, shift)| *shift).fold(0.0, f64::max);
        let best = shifts.iter().find(|(_, shift)| largest < SHIFT_MIN || shift * 1.25 >= largest);
        best.map_or(LIMIT_PERCENTILES[0], |(percent, _)| *percent)
    }

    /// The excess of the requests that have most of the added time or calls.
    fn typical_excess(&self, above: &[&SpanObservation]) -> f64 {
        let worst = worst_per_request(above);
        let mut excesses = Vec::from_iter(worst.iter().map(|each| self.excess(each)));
        excesses.sort_by(|a, b| b.total_cmp(a));
        let mut rest = excesses.iter().sum::<f64>() / 2.0;
        let middle = excesses.iter().position(|excess| {
            rest -= excess;
            rest <= 0.0
        });
        // Several requests must reach it, so that no outlier sets it.
        excesses.get(middle.unwrap_or(0).max(REQUESTS_MIN - 1)).copied().unwrap_or(0.0)
    }
}

/// Observations that are neither clearly affected nor normal are in no group.
pub(super) struct SampleGroups<'a> {
    pub(super) affected: Vec<&'a SpanObservation>,
    /// The normal ones of the same minutes. Suspects were chosen for not looking normal.
    pub(super) normal: Vec<&'a SpanObservation>,
    pub(super) baseline_normal: Vec<&'a SpanObservation>,
    /// Those of the baseline that would count as affected.
    pub(super) baseline_affected: Vec<&'a SpanObservation>,
}

impl<'a> SampleGroups<'a> {
    pub(super) fn new(kind: CauseKind, sample: &'a EvidenceSample) -> SampleGroups<'a> {
        // For these kinds, the value is 1 or 0.
        let is_flag = matches!(kind, CauseKind::Error | CauseKind::Mix | CauseKind::Traffic);
        let usual = UsualValues::new(if is_flag { &[] } else { &sample.baseline });
        let percent = usual.separating_percentile(sample);
        let is_above = |observation: &&SpanObservation| usual.exceeds(observation, percent);
        let mut affected =
            Vec::from_iter(sample.now.iter().chain(&sample.suspects).filter(is_above));
        let excess_min = EXCESS_FRACTION_MIN * usual.typical_excess(&affected);
        let is_clear = |observation: &&SpanObservation| usual.excess(observation) >= excess_min;
        affected.retain(is_clear);
        let normal =
            |group: &'a [SpanObservation]| group.iter().filter(|each| !is_above(each)).collect();
        SampleGroups {
            affected,
            normal: normal(&sample.now),
            baseline_normal: normal(&sample.baseline),
            baseline_affected: sample.baseline.iter().filter(is_above).filter(is_clear).collect(),
        }
    }

    /// Those of some observations that are in a stratum with affected ones.
    pub(super) fn comparable(
        &self,
        observations: impl IntoIterator<Item = &'a SpanObservation>,
    ) -> Vec<&'a SpanObservation> {
        let strata = BTreeSet::from_iter(self.affected.iter().map(|each| &each.stratum));
        observations.into_iter().filter(|each| strata.contains(&each.stratum)).collect()
    }

    pub(super) fn comparable_normal(&self) -> Vec<&'a SpanObservation> {
        self.comparable(self.baseline_normal.iter().chain(&self.normal).copied())
    }
}
