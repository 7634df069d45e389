//! Bounds the work of a metrics query that allows an estimate, by `with(sample=…)` or `estimate`.
//!
//! The spans that the catalog lists for the range decide in advance what is left out: whole blocks, and
//! traces that a leaf would have to decode. If that turns out to be nothing, the result is exact. A sample
//! with few matches would hide some and inflate the others, so it grows, up to everything.

use clew_engine::{PartialMetrics, SCAN_LIMIT};
use clew_proto::query::v1::MetricsRequest;

use super::block_sample::{BlockExtent, BlockSample, thinning};
use super::scan::{MetricsScan, MetricsSum};
use crate::error::{ReadError, ReadResult};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{ESTIMATED, MissingSources};
use crate::request::metrics::MetricsSampling;
use crate::snapshot::block_ref::BlockRef;

/// `with(sample)` counts this many times `estimate_above_spans` from indexes and columns. That takes
/// less time than decoding `estimate_above_spans`.
const COUNTED_SPANS_FACTOR: u64 = 20;

/// If a sample exceeds the limits of a query, the next one decodes this many times less.
const THINNING_FACTOR: u32 = 10;

/// A sample is thinned no further once it decodes only one in this many traces.
const ONE_IN_MAX: u32 = 10_000;

/// A sample with too few matches is followed by one with this many times the spans.
const GROWTH_FACTOR: u64 = 8;

/// A step, and the selection of a comparison, needs this many sampled matches, which makes its standard error 10 %.
const STEP_MATCHES_MIN: f64 = 100.0;

/// Unless this share of its spans match: those cannot hide in the blocks that are left out.
const COMMON_SHARE: f64 = 0.1;

/// A group with fewer sampled spans than this suggests that others have none.
const GROUP_MATCHES_MIN: f64 = 10.0;

/// The most spans of blocks to count from indexes, and to decode.
#[derive(Clone, Copy)]
struct SampleBudget {
    counted_max: u64,
    decoded_max: u64,
    /// What is decoded if decoding everything exceeds the limits of a query.
    retry_one_in: u32,
}

struct CountedSample {
    partial: PartialMetrics,
    sample: BlockSample,
    /// One in this many traces was decoded.
    one_in: u32,
    /// Whether something was left out, and not because of the limits of a query.
    may_grow: bool,
}

impl CountedSample {
    fn has_few_matches(&mut self, sampling: MetricsSampling) -> ReadResult<bool> {
        let matched = self.partial.matched_spans()?;
        let BlockSample { factors, step_spans, all_spans, sampled_spans, .. } = &self.sample;
        let one_in = f64::from(self.one_in);
        let is_rare = |estimate: u64, factor: f64, spans: f64, matches_min: f64| {
            let estimate = estimate as f64;
            factor > 1.0 && estimate < factor * matches_min && estimate < COMMON_SHARE * spans
        };
        let mut steps = matched.by_step.iter().zip(factors).zip(step_spans);
        let mean_factor = one_in * all_spans / sampled_spans;
        let is_rare_overall = |spans: Option<u64>, matches_min| {
            spans.is_some_and(|spans| is_rare(spans, mean_factor, *all_spans, matches_min))
        };
        // `estimate` is for a first view of the most frequent values, of fields that have many rare ones.
        let smallest = matched.of_smallest_group.filter(|_| sampling != MetricsSampling::Estimate);
        Ok(is_rare_overall(smallest, GROUP_MATCHES_MIN)
            || is_rare_overall(matched.selected, STEP_MATCHES_MIN)
            || steps.any(|((estimate, factor), spans)| {
                is_rare(*estimate, factor * one_in, *spans, STEP_MATCHES_MIN)
            }))
    }
}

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
        let mut budget = SampleBudget { counted_max, decoded_max, retry_one_in };
        let mut counted = self.count_within(scope, &blocks, budget, missing).await?;
        while counted.may_grow && counted.has_few_matches(sampling)? {
            budget.counted_max = budget.counted_max.max(1).saturating_mul(GROWTH_FACTOR);
            budget.decoded_max = budget.decoded_max.max(1).saturating_mul(GROWTH_FACTOR);
            counted = self.count_within(scope, &blocks, budget, missing).await?;
        }
        let CountedSample { partial, sample, one_in, .. } = counted;
        // A response to `estimate` has a field for this.
        if partial.is_estimate() && sampling != MetricsSampling::Estimate {
            missing.add(ESTIMATED, "with(sample)".to_owned(), describe(&sample, one_in));
        }
        Ok(partial)
    }

    async fn count_within(
        &self,
        scope: QueryScope<'_>,
        blocks: &[BlockRef],
        budget: SampleBudget,
        missing: &mut MissingSources,
    ) -> ReadResult<CountedSample> {
        let extents = Vec::from_iter(blocks.iter().map(BlockExtent::new));
        let sample = BlockSample::choose(&extents, *self.plan.grid(), budget.counted_max);
        let planned = thinning(sample.sampled_spans, budget.decoded_max);
        let mut result = match sample.is_whole() {
            true => {
                let counted =
                    Box::pin(self.decoding(scope, planned)?.count_spans(scope, missing)).await;
                counted.map(|partial| (partial.is_estimate(), partial))
            }
            false => Box::pin(self.count_sample(scope, blocks, &sample, planned, missing)).await,
        };
        // The catalog knows neither the spans of heads nor the size of spans.
        let mut one_in = planned;
        while one_in < ONE_IN_MAX && exceeds_scan_limit(&result) {
            one_in = if one_in == 1 { budget.retry_one_in } else { one_in * THINNING_FACTOR };
            result = Box::pin(self.count_sample(scope, blocks, &sample, one_in, missing)).await;
        }
        let (has_skipped_traces, partial) = result?;
        let may_grow =
            one_in == planned && (has_skipped_traces && one_in > 1 || !sample.is_whole());
        let one_in = if has_skipped_traces { one_in } else { 1 };
        Ok(CountedSample { partial, sample, one_in, may_grow })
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

    /// Reads the chosen blocks and all heads. Each fragment of a split trace counts on its own. Also
    /// returns whether leaves have left traces out.
    async fn count_sample(
        &self,
        scope: QueryScope<'_>,
        blocks: &[BlockRef],
        sample: &BlockSample,
        decoded_one_in: u32,
        missing: &mut MissingSources,
    ) -> ReadResult<(bool, PartialMetrics)> {
        let chosen = blocks.iter().zip(&sample.is_chosen).filter(|(_, is_chosen)| **is_chosen);
        let chosen = Vec::from_iter(chosen.map(|(block, _)| block.clone()));
        let scan = self.with_request(scope, |request| MetricsRequest {
            decoded_one_in,
            without_rollups: true,
            ..request
        })?;
        let plan = scan.plan.with_split(self.skipped.ids().iter().copied());
        let (mut sum, mut has_skipped_traces) = (MetricsSum::new(&self.plan), false);
        for (blocks, has_heads) in [(&chosen[..], false), (&[], true)] {
            let heads = scope.snapshot.with_sources(Vec::new(), |_| has_heads);
            let mut part =
                scan.query_leaves(scope.with_snapshot(&heads), &plan, blocks, missing).await?;
            has_skipped_traces |= part.is_estimate();
            if !has_heads {
                part.scale(&sample.factors)?;
            }
            sum.add(scope, vec![part]).await?;
        }
        Ok((has_skipped_traces, sum.partial))
    }
}

fn exceeds_scan_limit<T>(result: &ReadResult<T>) -> bool {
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
