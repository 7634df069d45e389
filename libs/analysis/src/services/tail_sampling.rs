//! Notices a tail sampler that does not record its rate.
//!
//! Such a sampler keeps all failed traces, and chooses among the others by their ID. So the IDs of
//! failed traces are evenly spread, while most of the others lie in the range that it keeps.

use std::collections::BTreeSet;
use std::ops::Range;

use clew_coordinator::request::SearchRequest;
use clew_model::TraceId;
use clew_rollup::{Minute, SeriesFamily};
use clew_runtime::ServiceError;

use super::directory::read_counts;
use crate::TenantReader;
use crate::minutes::time_range;

const WARNING: &str = "These traces look tail-sampled, but do not say at what rate, so error \
    rates and percentiles are too high, and error budgets too low. Start the sampling collector \
    (0.162 or later) with --feature-gates=processor.tailsamplingprocessor.usetracestate.";

/// So many IDs are looked at. Without sampling, the second number of them is in one half of the range
/// about once in 100,000 times.
const TRACES: u32 = 100;
const PREFERRED_MIN: usize = 72;

/// Head sampling would leave no failed traces in the other half. At least so many, and one in so many,
/// must be there.
const OTHER_FAILED_MIN: usize = 3;
const OTHER_FAILED_ONE_IN: usize = 4;

/// One byte of [`TRACES`] random IDs has about 83 values. With fewer than this, they are not random.
const BYTE_VALUES_MIN: usize = 50;

/// How a sampler decides by the ID of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SamplingScheme {
    /// Keeps the highest of the last 56 bits, as in OpenTelemetry's specification.
    Randomness,
    /// Keeps the lowest FNV-1a hashes, as the collector's policy `probabilistic` with its default salt.
    SaltedHash,
}

impl SamplingScheme {
    /// Whether it would keep a trace at a rate of 50 %. All that it keeps at lower rates are among these.
    fn prefers(self, id: TraceId) -> bool {
        match self {
            SamplingScheme::Randomness => id.0[9] >= 0x80,
            SamplingScheme::SaltedHash => {
                let bytes = b"default-hash-seed".iter().chain(&id.0);
                let step =
                    |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
                bytes.fold(0xcbf2_9ce4_8422_2325, step) <= u64::MAX / 2
            }
        }
    }

    fn count_preferred(self, ids: &[TraceId]) -> usize {
        ids.iter().filter(|id| self.prefers(**id)).count()
    }

    /// The scheme by which most of some traces were chosen, if any.
    fn detect(ids: &[TraceId]) -> Option<SamplingScheme> {
        let values = BTreeSet::from_iter(ids.iter().map(|id| id.0[12]));
        [SamplingScheme::Randomness, SamplingScheme::SaltedHash].into_iter().find(|scheme| {
            values.len() >= BYTE_VALUES_MIN && scheme.count_preferred(ids) >= PREFERRED_MIN
        })
    }

    fn spares(self, failed: &[TraceId]) -> bool {
        let others = failed.len() - self.count_preferred(failed);
        others >= OTHER_FAILED_MIN && others * OTHER_FAILED_ONE_IN >= failed.len()
    }
}

/// A warning with its remedy, if the traces of some minutes look tail-sampled and have no weights.
/// Usually this takes one small search. If that fails, there is no warning.
pub async fn tail_sampling_warning(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
) -> Option<String> {
    let is_biased = Box::pin(is_biased(reader, minutes)).await.unwrap_or(false);
    is_biased.then(|| WARNING.to_owned())
}

async fn is_biased(reader: TenantReader<'_>, minutes: Range<Minute>) -> Result<bool, ServiceError> {
    let Some(scheme) = SamplingScheme::detect(&find_ids(reader, "{}", &minutes).await?) else {
        return Ok(false);
    };
    if !scheme.spares(&find_ids(reader, "{ status = error }", &minutes).await?) {
        return Ok(false);
    }
    let totals = read_counts(reader, minutes, &[SeriesFamily::Operations]).await?;
    Ok(!totals.services.values().any(|spans| spans.judged().1.counts().is_estimated()))
}

async fn find_ids(
    reader: TenantReader<'_>,
    query: &str,
    minutes: &Range<Minute>,
) -> Result<Vec<TraceId>, ServiceError> {
    let request = SearchRequest {
        query: query.to_owned(),
        range: Some(time_range(minutes.start, minutes.end)),
        limit: TRACES,
        spans_per_spanset: 1,
        exemplars_only: true,
        ..SearchRequest::default()
    };
    let traces = reader.search(&request).await?.value.response.traces;
    Ok(traces.iter().filter_map(|trace| TraceId::parse_padded(&trace.trace_id).ok()).collect())
}

#[cfg(test)]
mod tests {
    use std::hash::{DefaultHasher, Hash, Hasher};

    use super::*;

    /// The first [`TRACES`] random IDs that `is_kept`.
    fn ids(seed: u64, is_kept: impl Fn(&TraceId) -> bool) -> Vec<TraceId> {
        let half = |number: u64, part: u8| {
            let mut hasher = DefaultHasher::new();
            (seed, number, part).hash(&mut hasher);
            u128::from(hasher.finish())
        };
        let all =
            (0..).map(|number| TraceId((half(number, 0) << 64 | half(number, 1)).to_be_bytes()));
        all.filter(is_kept).take(TRACES as usize).collect()
    }

    #[test]
    fn only_tail_sampling_prefers_some_ids_and_spares_failed_traces() {
        for scheme in [SamplingScheme::Randomness, SamplingScheme::SaltedHash] {
            for seed in 0..100 {
                let (all, chosen) = (ids(seed, |_| true), ids(seed, |id| scheme.prefers(*id)));
                assert_eq!(SamplingScheme::detect(&all), None, "seed {seed}");
                // A fifth was kept for being slow.
                let kept = [&chosen[20..], &all[..20]].concat();
                assert_eq!(SamplingScheme::detect(&kept), Some(scheme), "seed {seed}");
                assert!(scheme.spares(&all) && !scheme.spares(&chosen), "seed {seed}");
            }
        }
    }

    #[test]
    fn ids_that_are_counted_up_show_nothing() {
        for start in [0, u128::MAX - 1_000] {
            let ids = Vec::from_iter((start..start + 100).map(|id| TraceId(id.to_be_bytes())));
            assert_eq!(SamplingScheme::detect(&ids), None);
        }
    }
}
