//! The statistics that diagnoses, error groups and releases share. They know nothing of traces.

mod change_point;
mod episodes;
mod fisher;
mod proportion;

use clew_rollup::DurationHistogram;

pub(crate) use self::change_point::{ChangePoint, ChangePointSearch, FaultPeriod, dispersion};
pub(crate) use self::fisher::{ContingencyTable, p_value};
pub(crate) use self::proportion::{Proportion, poisson_deviance};

use crate::thresholds::{JITTER_MS, SIGNIFICANCE};

pub(crate) const NANOS_PER_MS: f64 = 1e6;

#[inline]
pub(crate) fn to_f64(count: u64) -> f64 {
    count as f64
}

/// Rounds an estimated count.
#[allow(clippy::cast_possible_truncation, reason = "the conversion saturates")]
pub(crate) fn to_count(estimate: f64) -> u64 {
    estimate.round() as u64
}

pub(crate) fn length<T>(items: &[T]) -> f64 {
    items.len() as f64
}

/// The quotient, or 0 if there is nothing to divide by.
#[inline]
pub(crate) fn ratio(part: f64, whole: f64) -> f64 {
    if whole > 0.0 { part / whole } else { 0.0 }
}

/// The lower of the two middle values, or 0 if there are none.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_unstable_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(0.0)
}

/// The item with the highest key.
pub(crate) fn largest<T>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> f64) -> Option<T> {
    let keyed = items.into_iter().map(|item| (key(&item), item));
    keyed.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, item)| item)
}

/// The log-likelihood ratio that chance exceeds in any of so many series with a probability of
/// `significance` (Bonferroni). A search over onsets costs about as much as a one-sided test gains.
pub(crate) fn score_needed(series: usize, significance: f64) -> f64 {
    (series.max(1) as f64 / significance).ln()
}

/// Whether a rate has risen by more than chance would make one of so many series rise. Each period is
/// given by its hits and its trials.
pub fn is_significant_rise(before: (f64, f64), now: (f64, f64), series: usize) -> bool {
    let [before, now] = [before, now].map(|(hits, trials)| Proportion { hits, trials });
    before.trials > 0.0 && now.score_over(before, 0.0) >= score_needed(series, SIGNIFICANCE)
}

/// The sum of histograms whose samples have different weights.
pub(crate) struct WeightedDurations {
    /// Milliseconds in ascending order, each with its weight.
    values: Vec<(f64, f64)>,
    total: f64,
}

/// The slowest samples, as far as they have the time that all have gained.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DelayedPart {
    pub(crate) share: f64,
    /// They take longer than this.
    pub(crate) limit_ms: f64,
    /// Their median, and the same quantile before.
    pub(crate) ms: f64,
    pub(crate) usual_ms: f64,
}

impl DelayedPart {
    pub(crate) fn growth(&self) -> f64 {
        (self.ms + JITTER_MS) / (self.usual_ms + JITTER_MS)
    }
}

impl WeightedDurations {
    pub(crate) fn new<'a>(parts: impl IntoIterator<Item = (&'a DurationHistogram, f64)>) -> Self {
        let (mut parts, mut values) = (Vec::from_iter(parts), Vec::new());
        parts.sort_by(|a, b| a.1.total_cmp(&b.1));
        for alike in parts.chunk_by(|a, b| a.1 == b.1) {
            let sum = DurationHistogram::sum(alike.iter().map(|(durations, _)| *durations));
            values.extend(sum.buckets().map(|(low, high, count)| {
                (to_f64(low.midpoint(high)) / NANOS_PER_MS, to_f64(count) * alike[0].1)
            }));
        }
        values.sort_by(|a, b| a.0.total_cmp(&b.0));
        WeightedDurations { total: values.iter().map(|(_, weight)| weight).sum(), values }
    }

    pub(crate) fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let mut seen = 0.0;
        let reached = self.values.iter().find(|(_, weight)| {
            seen += weight;
            seen >= quantile * self.total
        });
        reached.or(self.values.last()).map(|(ms, _)| *ms)
    }

    /// What a quantile would be if a random `share` of the samples took `delay_ms` longer.
    pub(crate) fn delayed_quantile_ms(
        &self,
        quantile: f64,
        share: f64,
        delay_ms: f64,
    ) -> Option<f64> {
        let usual = self.values.iter().map(|(ms, weight)| (*ms, (1.0 - share) * weight));
        let delayed = self.values.iter().map(|(ms, weight)| (ms + delay_ms, share * weight));
        let mut values = Vec::from_iter(usual.chain(delayed));
        values.sort_by(|a, b| a.0.total_cmp(&b.0));
        WeightedDurations { values, total: self.total }.quantile_ms(quantile)
    }

    /// Compares each quantile with the same one `before`. The part ends where the delay falls far
    /// below the one at which half of the added time is reached. Fewer samples than `weight_min` are
    /// outliers, and do not decide that. `None` if nothing is slower.
    pub(crate) fn delayed_part(&self, before: &Self, weight_min: f64) -> Option<DelayedPart> {
        let (mut usual, mut usual_above) = (before.values.iter().rev().peekable(), 0.0);
        let (mut delays, mut above) = (Vec::with_capacity(self.values.len()), 0.0);
        for (ms, weight) in self.values.iter().rev() {
            let rank = (above + weight / 2.0) / self.total * before.total;
            while let Some((_, passed)) = usual.next_if(|(_, next)| usual_above + next < rank) {
                usual_above += passed;
            }
            above += weight;
            delays.push((usual.peek().map_or(0.0, |(usual, _)| (ms - usual).max(0.0)), above));
        }
        let times = || delays.iter().zip(self.values.iter().rev()).map(|(of, (_, n))| of.0 * n);
        let mut rest = times().sum::<f64>() / 2.0;
        let middle = times().zip(&delays).position(|(time, (_, above))| {
            rest -= time;
            rest <= 0.0 && *above >= weight_min.min(self.total / 2.0)
        })?;
        let least = Some(delays[middle].0 / 4.0).filter(|least| *least > 0.0)?;
        // Pauses double from retry to retry. What is far beyond all usual times is no drift.
        let unusual_ms = 2.0 * before.quantile_ms(0.99)?;
        let is_delayed = |((delay, _), (ms, _)): &(&(f64, f64), &(f64, f64))| {
            *delay >= least || *delay >= least / 4.0 && *ms >= unusual_ms
        };
        let rest = delays.iter().zip(self.values.iter().rev()).skip(middle);
        let count = middle + rest.take_while(is_delayed).count();
        let (share, first) = (delays[count - 1].1 / self.total, self.values.len() - count);
        let below = first.checked_sub(1).map_or(0.0, |at| self.values[at].0);
        Some(DelayedPart {
            share: share.min(1.0),
            limit_ms: below.midpoint(self.values[first].0),
            ms: self.quantile_ms(1.0 - share / 2.0)?,
            usual_ms: before.quantile_ms(1.0 - share / 2.0)?,
        })
    }

    pub(crate) fn above(&self, limit_ms: f64) -> Proportion {
        let above = self.values.iter().filter(|(ms, _)| *ms > limit_ms);
        Proportion { hits: above.map(|(_, weight)| weight).sum(), trials: self.total }
    }
}

/// The items with the highest ratings.
pub(crate) fn top<T>(
    rated: impl IntoIterator<Item = (T, f64)>,
    count: usize,
) -> impl Iterator<Item = T> {
    let mut rated = Vec::from_iter(rated);
    rated.sort_by(|a, b| b.1.total_cmp(&a.1));
    rated.into_iter().take(count).map(|(item, _)| item)
}
