//! Mergeable distributions: counts of values in buckets that are less than 1 % wide.
//!
//! A bucket consists of the sign, the exponent and the first seven bits of the fraction of a
//! double. So it is found by a shift, for values of any size. Any value from the right bucket is a
//! quantile with an error of less than 1 % (at most 1/128).

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::f64::consts::LOG10_2;
use std::sync::LazyLock;

use clew_block::QuantizedDuration;
use clew_model::log_buckets::{FLOAT_DROPPED_BITS, float_bounds, float_bucket};
use clew_rollup::DurationHistogram;

use super::count_scaler::CountScaler;
use super::sample_buffer::{CompactBucket, SampleBuffer};

/// Buffered samples are compacted into bucket counts once there are this many. Durations fall into
/// many buckets, so compacting earlier would cost time and save little memory.
const BUFFERED_SAMPLES_MAX: usize = 16_384;

/// Up to this many values take less memory as samples than as counts.
const FEW_SAMPLES: u64 = 1_024;

/// The largest relative error of a quantile of durations.
const ERROR_MAX: f64 = 0.0099;

/// Buckets are ordered like their values.
pub(super) type SketchBucket = u32;

pub(super) const BUCKET_MAX: SketchBucket = (1 << (64 - FLOAT_DROPPED_BITS)) - 1;

const COMPACT_ZERO: CompactBucket = CompactBucket::MIN;

/// For each bucket of rollups, that of its lowest duration.
#[allow(clippy::cast_precision_loss, reason = "series are doubles")]
static ROLLUP_BUCKETS: LazyLock<Vec<CompactBucket>> = LazyLock::new(|| {
    let compact = |nanos: u64| to_compact(float_bucket(nanos as f64)).unwrap_or(COMPACT_ZERO);
    DurationHistogram::lower_bounds().map(compact).collect()
});

#[inline]
fn to_compact(bucket: SketchBucket) -> Option<CompactBucket> {
    let distance =
        CompactBucket::try_from(bucket.wrapping_sub(float_bucket(1.0)).cast_signed()).ok();
    let is_zero = bucket == float_bucket(0.0);
    if is_zero {
        Some(COMPACT_ZERO)
    } else {
        distance.filter(|compact_bucket| *compact_bucket != COMPACT_ZERO)
    }
}

#[inline]
pub(super) fn compact_from_duration(duration: QuantizedDuration) -> CompactBucket {
    duration.logarithm().unwrap_or(COMPACT_ZERO)
}

const fn from_compact(compact_bucket: CompactBucket) -> SketchBucket {
    match compact_bucket {
        COMPACT_ZERO => float_bucket(0.0),
        _ => float_bucket(1.0).wrapping_add_signed(compact_bucket as i32),
    }
}

/// The value in a bucket that has the fewest digits, which more often than not is what users sent.
pub(super) fn representative_value(bucket: SketchBucket) -> f64 {
    let (low, high, is_negative) = float_bounds(bucket);
    let value = roundest_between(low, high);
    if is_negative { -value } else { value }
}

/// The same for the duration of a span. A bucket of rollups covers two of these, and a quantile must
/// not depend on which of them it came from. So both get one value, within 1 % of all durations in them.
pub(super) fn representative_duration(bucket: SketchBucket) -> f64 {
    let ((low, ..), (_, high, _)) = (float_bounds(bucket & !1), float_bounds(bucket | 1));
    if high - low <= 1.0 {
        return representative_value(bucket);
    }
    roundest_between(low.max(high * (1.0 - ERROR_MAX)), high.min(low * (1.0 + ERROR_MAX)))
}

fn roundest_between(low: f64, high: f64) -> f64 {
    // The range has at most one multiple of this power of ten, and at least one of the next lower.
    let width_exponent = ((high - low).to_bits() >> 52) as i32 - 1023;
    #[allow(clippy::cast_possible_truncation, reason = "a double has fewer than 400 digits")]
    let digits = (f64::from(width_exponent) * LOG10_2).ceil() as i32;
    let first_multiple = |digits: i32| match 10f64.powi(digits.abs()) {
        unit if digits >= 0 => (low / unit).ceil() * unit,
        // Negative powers of ten are inexact as doubles, but their inverses are exact.
        inverse => (low * inverse).ceil() / inverse,
    };
    let mut round = [digits, digits - 1].into_iter().map(first_multiple);
    round.find(|round| (low..high).contains(round)).unwrap_or(low)
}

/// The values of one group in one step.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Distribution {
    /// In any order. A bucket may occur repeatedly.
    pub(super) counts: Vec<(SketchBucket, u64)>,
    /// Samples of weight 1.
    pub(super) samples: SampleBuffer,
    /// Number of counts when they were last compacted.
    compacted: usize,
}

impl Distribution {
    pub(super) const fn new(
        counts: Vec<(SketchBucket, u64)>,
        samples: SampleBuffer,
    ) -> Distribution {
        Distribution { counts, samples, compacted: 0 }
    }

    /// The durations of some histograms of rollups, each of which counts `weight` times.
    pub(super) fn from_histograms<'a>(
        parts: impl Iterator<Item = &'a DurationHistogram> + Clone,
        weight: u64,
    ) -> Distribution {
        let compact_buckets = ROLLUP_BUCKETS.as_slice();
        let total = parts.clone().map(DurationHistogram::total).fold(0, u64::saturating_add);
        if weight == 1 && total <= FEW_SAMPLES {
            let mut samples = Vec::with_capacity(usize::try_from(total).unwrap_or(0));
            for part in parts {
                part.for_each(|bucket, count| {
                    let sample = compact_buckets[usize::from(bucket)].to_le_bytes();
                    (0..count).for_each(|_| samples.push(sample));
                });
            }
            return Distribution::new(Vec::new(), SampleBuffer::from_encoded(&samples));
        }
        let sum = DurationHistogram::sum(parts);
        let mut counts = Vec::with_capacity(sum.bytes() / size_of::<u64>());
        sum.for_each(|bucket, count| {
            let bucket = from_compact(compact_buckets[usize::from(bucket)]);
            counts.push((bucket, count.saturating_mul(weight)));
        });
        Distribution::new(counts, SampleBuffer::default())
    }

    /// Adds a value with a sample weight.
    #[inline]
    pub(super) fn add(&mut self, value: f64, weight: u64) {
        let bucket = float_bucket(value);
        match (weight, to_compact(bucket)) {
            (1, Some(compact_bucket)) => self.samples.push(compact_bucket),
            _ => self.counts.push((bucket, weight)),
        }
    }

    /// Size in memory, in counts.
    const fn cells(&self) -> usize {
        self.counts.len() + self.samples.len().div_ceil(8)
    }

    const fn needs_compaction(&self) -> bool {
        self.counts.len() + self.samples.len() >= BUFFERED_SAMPLES_MAX + 2 * self.compacted
    }

    /// Leaves one count per bucket, in ascending order.
    fn compact(&mut self) {
        append_bucket_counts(&std::mem::take(&mut self.samples), &mut self.counts);
        // A stable sort merges runs that are already sorted.
        self.counts.sort_by_key(|(bucket, _)| *bucket);
        self.counts.dedup_by(|next, kept| {
            let is_same = next.0 == kept.0;
            if is_same {
                kept.1 = kept.1.saturating_add(next.1);
            }
            is_same
        });
        self.counts.shrink_to_fit();
        self.compacted = self.counts.len();
    }

    /// The quantile by the nearest-rank method, as the `value` of its bucket.
    pub(super) fn quantile(&mut self, share: f64, value: fn(SketchBucket) -> f64) -> f64 {
        if self.counts.is_empty() && self.samples.len() > 0 {
            let below = usize::try_from(rank(share, self.samples.len() as u64) - 1).unwrap_or(0);
            return value(from_compact(self.samples.nth(below)));
        }
        if self.samples.len() > 0 || !self.counts.is_sorted_by_key(|(bucket, _)| *bucket) {
            self.compact();
        }
        let total = self.counts.iter().map(|(_, count)| *count).fold(0, u64::saturating_add);
        let mut left = rank(share, total);
        let found = self.counts.iter().find(|(_, count)| {
            left = left.saturating_sub(*count);
            left == 0
        });
        found.map_or(f64::NAN, |(bucket, _)| value(*bucket))
    }
}

/// The position of a quantile among sorted values, from 1.
#[allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a share of a count lies between zero and the count"
)]
fn rank(share: f64, total: u64) -> u64 {
    ((share * total as f64).ceil() as u64).clamp(1, total.max(1))
}

/// Appends the counts of values. A table counts those near the highest one, which are nearly all.
fn append_bucket_counts(samples: &SampleBuffer, counts: &mut Vec<(SketchBucket, u64)>) {
    let Some(highest) = samples.values().max().map(from_compact) else { return };
    let width = SketchBucket::try_from(samples.len().min(BUFFERED_SAMPLES_MAX)).unwrap_or(0);
    let lowest = highest.saturating_sub(width);
    let mut table = vec![0u64; width as usize + 1];
    for bucket in samples.values().map(from_compact) {
        match table.get_mut(bucket.wrapping_sub(lowest) as usize) {
            Some(count) => *count += 1,
            None => counts.push((bucket, 1)),
        }
    }
    counts.extend((lowest..).zip(table).filter(|(_, count)| *count > 0));
}

/// The distributions of one group, by step.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct QuantileSketch {
    steps: BTreeMap<u32, Distribution>,
    cells: usize,
}

impl QuantileSketch {
    pub(super) fn add(&mut self, step: u32, more: Distribution) {
        let existing = match self.steps.entry(step) {
            Entry::Vacant(_) if more.cells() == 0 => return,
            Entry::Vacant(slot) => slot.insert(more),
            Entry::Occupied(existing) => {
                let existing = existing.into_mut();
                self.cells -= existing.cells();
                existing.counts.extend(more.counts);
                existing.samples.extend(&more.samples);
                existing
            }
        };
        if existing.needs_compaction() {
            existing.compact();
        }
        self.cells += existing.cells();
    }

    /// Moves all distributions by `offset` steps, which wraps around.
    pub(super) fn shift(&mut self, offset: u32) {
        let steps = std::mem::take(&mut self.steps).into_iter();
        self.steps = steps.map(|(step, values)| (step.wrapping_add(offset), values)).collect();
    }

    /// Lets every value count as often as the `factor` of its step says.
    pub(super) fn scale(&mut self, factor: impl Fn(u32) -> f64) {
        for (step, distribution) in &mut self.steps {
            distribution.compact();
            let (mut scaler, factor) = (CountScaler::default(), factor(*step));
            for (_, count) in &mut distribution.counts {
                *count = scaler.scale(*count, factor);
            }
        }
        self.cells = self.steps.values().map(Distribution::cells).sum();
    }

    /// Counts values by bucket wherever that saves memory.
    pub(super) fn shrink(&mut self) {
        for existing in self.steps.values_mut() {
            let mut compact = existing.clone();
            compact.compact();
            if compact.cells() < existing.cells() {
                self.cells -= existing.cells() - compact.cells();
                *existing = compact;
            }
        }
    }

    /// Size in memory, in counts.
    pub(super) fn cells(&self) -> usize {
        self.cells + self.steps.len() * size_of::<Distribution>() / size_of::<(SketchBucket, u64)>()
    }

    pub(super) fn spans_by_step(&self) -> impl Iterator<Item = (u32, u64)> {
        self.steps.iter().map(|(step, of)| {
            let counts = of.counts.iter().map(|(_, count)| *count);
            (*step, counts.fold(of.samples.len() as u64, u64::saturating_add))
        })
    }

    pub(super) fn into_steps(self) -> impl Iterator<Item = (u32, Distribution)> {
        self.steps.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values() -> impl Strategy<Value = f64> {
        prop_oneof![
            (0i32..2_000_000_000).prop_map(f64::from),
            (-1e-5f64..1e5),
            Just(0.0),
            (-258i32..258).prop_map(|exponent| 2f64.powi(exponent)),
            any::<i64>().prop_map(|value| value as f64),
        ]
    }

    fn distribution(values: &[(f64, u64)]) -> Distribution {
        let mut distribution = Distribution::default();
        values.iter().for_each(|(value, weight)| distribution.add(*value, *weight));
        distribution
    }

    proptest! {
        #[test]
        fn a_duration_has_the_same_value_as_its_bucket_in_rollups(bits: u64, shift in 12u32..64) {
            let mut histogram = clew_rollup::DurationHistogram::default();
            histogram.count(bits >> shift);
            let (nanos, low) = ((bits >> shift) as f64, histogram.buckets().next().unwrap().0 as f64);
            let value = representative_duration(float_bucket(nanos));
            prop_assert_eq!(value, representative_duration(float_bucket(low)));
            prop_assert!((value - nanos).abs() <= nanos / 100.0);
        }

        #[test]
        fn quantile_error_is_below_one_percent_after_any_merge(
            parts in (2u64..4).prop_flat_map(|weights| {
                let part = proptest::collection::vec((values(), 1..weights), 1..40);
                proptest::collection::vec(part, 1..6)
            }),
            share in 0.0f64..=1.0,
        ) {
            let mut whole = QuantileSketch::default();
            for part in &parts {
                let mut more = distribution(part);
                if part.len() % 4 == 0 {
                    more.compact();
                }
                whole.add(3, more);
            }
            let each = |(value, weight): &(f64, u64)| (0..*weight).map(|_| *value).collect::<Vec<_>>();
            let mut all: Vec<f64> = parts.iter().flatten().flat_map(each).collect();
            all.sort_by(f64::total_cmp);
            let found = whole.into_steps().next().unwrap().1.quantile(share, representative_value);
            #[allow(clippy::cast_possible_truncation, reason = "a small number")]
            let right = all[(share * all.len() as f64).ceil().max(1.0) as usize - 1];
            prop_assert!((found - right).abs() <= right.abs() * 0.01, "{} is not {}", found, right);
        }
    }

    #[test]
    fn memory_grows_with_the_buckets_and_not_with_the_values() {
        let hundred: Vec<_> = (0..100).map(|value| (f64::from(value), 1)).collect();
        let mut sketch = QuantileSketch::default();
        for _ in 0..500 {
            sketch.add(0, distribution(&hundred));
            assert!(sketch.cells() < BUFFERED_SAMPLES_MAX / 2);
        }
        sketch.shrink();
        assert_eq!(sketch.cells, 100);
        let (_, mut all) = sketch.into_steps().next().unwrap();
        assert_eq!(
            [0.0, 0.5, 1.0].map(|share| all.quantile(share, representative_value)),
            [0.0, 49.0, 99.0]
        );
    }

    #[test]
    fn a_bucket_is_represented_by_its_roundest_value() {
        for value in [0.0, 1.0, 7.0, 200.0, 404.0, 0.25, 0.3, 0.007, 1.5, -3.0, 250_000_000.0] {
            assert_eq!(distribution(&[(value, 1)]).quantile(0.5, representative_value), value);
        }
    }
}
