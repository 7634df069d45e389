//! Bounds the work of a metrics query that allows an estimate, by `with(sample=…)` or `estimate`.
//!
//! The spans that the catalog lists for the range decide in advance what is left out: whole blocks, and
//! traces that a leaf would have to decode. If that turns out to be nothing, the result is exact.

use clew_proto::query::v1::MetricsRequest;
use clew_query::{PartialMetrics, SCAN_LIMIT};

use super::block_sample::{BlockExtent, BlockSample, thinning};
use super::scan::{MetricsScan, MetricsSum};
use crate::error::{ReadError, ReadResult, to_service_error};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{ESTIMATED, MissingSources};
use crate::request::metrics::MetricsSampling;
use crate::snapshot::block_ref::BlockRef;

/// `with(sample)` counts this many times `estimate_above_spans` from indexes and columns. That takes
/// less time than decoding `estimate_above_spans`.
const COUNTED_SPANS_FACTOR: u64 = 20;

/// If a sample exceeds the limits of a query, the next one decodes this many times less.
const THINNING_FACTOR: u32 = 10;

/// No further attempt follows one that decodes one in this many traces.
const ONE_IN_MAX: u32 = 10_000;

impl MetricsScan<'_> {
    /// Counts all spans, or as few as `sampling` allows.
    pub(super) async fn count_or_sample(
        &self,
        scope: QueryScope<'_>,
        sampling: MetricsSampling,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let decoded_max = scope.context.config.estimate_above_spans;
        let (counted_max, retry_one_in) = match sampling {
            MetricsSampling::IfNeeded(one_in) => {
                (decoded_max.saturating_mul(COUNTED_SPANS_FACTOR), one_in)
            }
            MetricsSampling::Estimate => (decoded_max, THINNING_FACTOR),
            MetricsSampling::Never | MetricsSampling::Exemplars => {
                return self.count_spans(scope, missing).await;
            }
        };
        let blocks = scope.blocks(false, missing);
        let extents = Vec::from_iter(blocks.iter().map(BlockExtent::new));
        let sample = BlockSample::choose(&extents, *self.plan.grid(), counted_max);
        let mut one_in = thinning(sample.sampled_spans, decoded_max);
        let mut result = match sample.is_whole() {
            true => Box::pin(self.decoding(scope, one_in)?.count_spans(scope, missing)).await,
            false => Box::pin(self.count_sample(scope, &blocks, &sample, one_in, missing)).await,
        };
        // The catalog knows neither the spans of heads nor the size of spans.
        while one_in < ONE_IN_MAX && exceeds_scan_limit(&result) {
            one_in = if one_in == 1 { retry_one_in } else { one_in * THINNING_FACTOR };
            result = Box::pin(self.count_sample(scope, &blocks, &sample, one_in, missing)).await;
        }
        let partial = result?;
        // A response to `estimate` has a field for this.
        if partial.is_estimate() && sampling != MetricsSampling::Estimate {
            missing.add(ESTIMATED, "with(sample)".to_owned(), describe(&sample, one_in));
        }
        Ok(partial)
    }

    /// The same query, for which leaves decode one in `decoded_one_in` of the traces that need it.
    fn decoding(&self, scope: QueryScope<'_>, decoded_one_in: u32) -> ReadResult<Self> {
        if decoded_one_in == 1 {
            return Ok(self.clone());
        }
        let scan =
            self.with_request(scope, |request| MetricsRequest { decoded_one_in, ..request })?;
        Ok(MetricsScan { streamed: self.streamed, ..scan })
    }

    /// Reads the chosen blocks and all heads. Each fragment of a split trace counts on its own.
    async fn count_sample(
        &self,
        scope: QueryScope<'_>,
        blocks: &[BlockRef],
        sample: &BlockSample,
        decoded_one_in: u32,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let chosen = blocks.iter().zip(&sample.is_chosen).filter(|(_, is_chosen)| **is_chosen);
        let chosen = Vec::from_iter(chosen.map(|(block, _)| block.clone()));
        let scan = self.with_request(scope, |request| MetricsRequest {
            decoded_one_in,
            without_rollups: true,
            ..request
        })?;
        let mut sum = MetricsSum::new(&self.plan);
        for (blocks, has_heads) in [(&chosen[..], false), (&[], true)] {
            let heads = scope.snapshot.with_sources(Vec::new(), |_| has_heads);
            let mut part =
                scan.query_leaves(scope.with_snapshot(&heads), &scan.plan, blocks, missing).await?;
            if !has_heads {
                part.scale(&sample.factors).map_err(to_service_error)?;
            }
            sum.add(scope, vec![part]).await?;
        }
        Ok(sum.partial)
    }
}

fn exceeds_scan_limit(result: &ReadResult<PartialMetrics>) -> bool {
    matches!(result, Err(ReadError::Failed(error)) if error.reason == SCAN_LIMIT)
}

/// What an estimate is based on.
fn describe(sample: &BlockSample, decoded_one_in: u32) -> String {
    let traces = format!("one in {decoded_one_in} of the traces that have to be decoded");
    let percent = (100.0 * sample.sampled_spans / sample.all_spans).ceil();
    let basis = match (sample.is_whole(), decoded_one_in) {
        (true, _) => traces,
        (false, 1) => format!("blocks with {percent} % of the spans"),
        (false, _) => format!("blocks with {percent} % of the spans, and at least {traces}"),
    };
    format!("the range has too many spans, so values are estimated from a sample of {basis}")
}
