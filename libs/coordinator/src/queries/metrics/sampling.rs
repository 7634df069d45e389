//! `with(sample=…)`: if counting all spans exceeds the limits of a query, it counts a sample instead,
//! and says so.

use clew_proto::query::v1::MetricsRequest;
use clew_query::{PartialMetrics, SCAN_LIMIT};

use super::scan::{MetricsScan, MetricsSum};
use crate::error::{ReadError, ReadResult, to_service_error};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{ESTIMATED, MissingSources};
use crate::snapshot::block_ref::BlockRef;

/// Each further attempt reads this many times less.
const THINNING_FACTOR: u32 = 10;

/// The smallest sample is one in this many.
const ONE_IN_MAX: u32 = 10_000;

/// Whole blocks are only left out as long as this many remain for each step.
const BLOCKS_PER_STEP_MIN: usize = 16;

impl MetricsScan<'_> {
    /// Counts all spans if that is possible, and otherwise about one in `one_in` or fewer.
    pub(super) async fn count_or_sample(
        &self,
        scope: QueryScope<'_>,
        one_in: Option<u32>,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let context = scope.context;
        let Some(mut one_in) = one_in else {
            return self.count_spans(scope, missing).await;
        };
        // Each attempt gets half of the time that is left.
        let mut time = context.config.query_timeout.0 / 2;
        let is_final = |result: &ReadResult<_>| !matches!(result, Err(ReadError::Failed(error)) if error.reason == SCAN_LIMIT);
        let exact = context.clock.timeout(time, self.count_spans(scope, missing)).await;
        if let Some(result) = exact.filter(is_final) {
            return result;
        }
        while one_in < ONE_IN_MAX {
            time /= 2;
            let sampled =
                context.clock.timeout(time, self.count_marked_sample(scope, one_in, missing)).await;
            if let Some(result) = sampled.filter(is_final) {
                return result;
            }
            one_in *= THINNING_FACTOR;
        }
        self.count_marked_sample(scope, ONE_IN_MAX, missing).await
    }

    /// Leaves out blocks if there are many, and then traces that would have to be decoded.
    async fn count_marked_sample(
        &self,
        scope: QueryScope<'_>,
        one_in: u32,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let blocks = scope.blocks(false, missing);
        let spare = blocks.len() / (BLOCKS_PER_STEP_MIN * self.plan.grid().count() as usize);
        let block_one_in = u32::try_from(spare).unwrap_or(u32::MAX).clamp(1, one_in);
        let partial = self.count_sample(scope, blocks, (block_one_in, one_in), missing).await?;
        let why = format!(
            "counting all spans exceeds the limits of a query, so values are estimated from a sample of one in {one_in}"
        );
        missing.add(ESTIMATED, "with(sample)".to_owned(), why);
        Ok(partial)
    }

    /// Reads one in `block_one_in` of the blocks, and decodes one in `one_in` of all traces that need it.
    /// Each fragment of a split trace counts on its own.
    pub(super) async fn count_sample(
        &self,
        scope: QueryScope<'_>,
        blocks: Vec<BlockRef>,
        (block_one_in, one_in): (u32, u32),
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let blocks = Vec::from_iter(blocks.into_iter().step_by(block_one_in as usize));
        let mut sum = MetricsSum::new(&self.plan);
        for (blocks, has_heads, factor) in [(&blocks[..], false, block_one_in), (&[], true, 1)] {
            let decoded_one_in = one_in / factor;
            let scan = self.with_request(scope, |request| MetricsRequest {
                decoded_one_in,
                without_rollups: true,
                ..request
            })?;
            let heads = scope.snapshot.with_sources(Vec::new(), |_| has_heads);
            let mut part =
                scan.query_leaves(scope.with_snapshot(&heads), &scan.plan, blocks, missing).await?;
            part.scale(factor).map_err(to_service_error)?;
            sum.add(scope, vec![part]).await?;
        }
        Ok(sum.partial)
    }
}
