//! The bytes of attributes: from the sums of usage and, for the spans that these lack, from the sample.

use std::collections::BTreeMap;

use clew_rollup::{AttributeOwner, OVERFLOW_NAME, ServiceIdentity};

use crate::sample::UsageSample;
use crate::totals::{AttributeKey, ByteSeries, UsageTotals};

#[derive(Debug, Default)]
pub(crate) struct AttributeEstimate<'a> {
    pub(crate) series: ByteSeries,
    /// The bytes of the services that are known to send it.
    pub(crate) senders: BTreeMap<&'a ServiceIdentity, f64>,
    /// Whether most of its bytes in the sample are plain strings.
    pub(crate) is_text: bool,
    /// Whether the sample has contributed. It knows nothing of other time ranges.
    pub(crate) is_sampled: bool,
}

/// Small services share their sums with their environment. These are of no use if `totals`
/// `is_narrowed` to a part of that.
pub(crate) fn estimate_attributes<'a>(
    totals: &'a UsageTotals,
    sample: Option<&UsageSample>,
    is_narrowed: bool,
) -> BTreeMap<AttributeKey, AttributeEstimate<'a>> {
    let mut estimates = BTreeMap::<AttributeKey, AttributeEstimate<'a>>::new();
    for (service, sums) in &totals.services {
        let is_shared = *service.name == *OVERFLOW_NAME;
        let (count, measured) =
            (sums.spans.count + sums.logs.count, sums.envelopes.count + sums.logs.count);
        // Retries and deleted traces were measured, but do not count.
        let remaining = if measured > count { count / measured } else { 1.0 };
        if is_shared && is_narrowed || remaining == 0.0 {
            continue;
        }
        for (key, series) in &sums.attributes {
            let estimate = estimates.entry(key.clone()).or_default();
            estimate.series.merge(series, remaining);
            estimate.senders.extend((!is_shared).then(|| (service, series.bytes() * remaining)));
        }
        let Some(sampled) = sample.and_then(|sample| sample.services.get(service)) else {
            continue;
        };
        let sampled = &sampled.attributes;
        for (key, seen) in sampled.iter() {
            let summed = match is_narrowed {
                true if sums.attributes.contains_key(&key) => sums.itemized.count,
                true => 0.0,
                false => measured,
            };
            let per_span = match key.0 {
                AttributeOwner::Resource => {
                    sums.envelope_bytes_per_span() / sampled.envelope_bytes as f64
                }
                _ => 1.0 / sampled.spans as f64,
            };
            let factor = (1.0 - summed / count) * per_span;
            let estimate = estimates.entry(key).or_default();
            estimate.is_text |= seen.text_bytes * 2 > seen.bytes;
            if factor > 0.0 && factor.is_finite() {
                let bytes_per_span = seen.bytes as f64 * factor;
                estimate.is_sampled = true;
                estimate.series.count += seen.count as f64 * factor * sums.spans.count;
                estimate.series.add_steps(&sums.span_counts, bytes_per_span);
                *estimate.senders.entry(service).or_default() += bytes_per_span * sums.spans.count;
            }
        }
    }
    estimates.retain(|_, estimate| estimate.series.bytes() >= 1.0);
    estimates
}
