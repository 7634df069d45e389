//! Caches a block's result of a metrics query, so that a dashboard that refreshes only counts the
//! blocks that are new, and those at the ends of its time range.

use std::hash::BuildHasher;
use std::sync::Arc;

use rustc_hash::FxBuildHasher;

use super::cache::{BlockCacheEntry, CachedPart, CachedPartKind};
use super::cached_values::{CachedMetrics, MetricsCacheKey};
use super::reader::BlockSource;
use crate::QueryError;
use crate::metrics::{MetricsPlan, SourceMetrics};

/// Copying a larger result would take about as long as counting again.
const RESULT_BYTES_MAX: usize = 4 << 20;

/// The place of one block's result of one query in the cache.
#[derive(Debug)]
pub(crate) struct MetricsCacheSlot<'a> {
    block: &'a BlockSource,
    key: MetricsCacheKey,
    first_step: u32,
}

impl<'a> MetricsCacheSlot<'a> {
    /// `None` if no step of the query overlaps the block.
    pub(crate) async fn find(
        block: &'a BlockSource,
        plan: &MetricsPlan,
    ) -> Result<Option<MetricsCacheSlot<'a>>, QueryError> {
        let grid = plan.grid();
        let first = block.info.min_time.0.max(grid.after() + 1);
        let last = block.info.max_time.0.min(grid.until());
        if first > last {
            return Ok(None);
        }
        let first_step = grid.step_at(first);
        let key = MetricsCacheKey {
            query: plan.cache_key(),
            period: (first, last),
            steps: (grid.step_at(last) > first_step)
                .then(|| (grid.step_end(first_step), grid.step())),
            split: block.present_traces(plan.split()).await?,
            reported: match plan.log_plan().is_some() && block.block.place.logs.is_some() {
                true => block.present_traces(plan.reported_traces()).await?,
                false => Vec::new(),
            },
            deleted: Arc::clone(&block.block.deleted),
            deleted_names: block.block.deleted_names.hashes().to_vec(),
        };
        Ok(Some(MetricsCacheSlot { block, key, first_step }))
    }

    fn part(&self) -> CachedPartKind {
        CachedPartKind::Metrics(FxBuildHasher.hash_one(&self.key))
    }

    pub(crate) async fn get(
        &self,
        plan: &MetricsPlan,
    ) -> Result<Option<SourceMetrics>, QueryError> {
        let cached = match self.block.cached(self.part()) {
            Some(CachedPart::Metrics(cached)) if cached.key == self.key => cached,
            _ => return Ok(None),
        };
        let mut metrics =
            cached.metrics.shifted(plan, self.first_step.wrapping_sub(cached.first_step));
        metrics.counted_spans = self.block.counted_span_ids(plan).await?;
        Ok(Some(metrics))
    }

    /// `metrics` must include the traces that had to be decoded.
    pub(crate) fn put(self, plan: &MetricsPlan, metrics: &SourceMetrics) {
        let part = self.part();
        let MetricsCacheSlot { block, key, first_step } = self;
        let ids =
            size_of_val(&*key.split) + size_of_val(&*key.reported) + size_of_val(&*key.deleted);
        let bytes = metrics.bytes() + key.query.len() + ids;
        if bytes <= RESULT_BYTES_MAX {
            let cached = CachedMetrics { key, first_step, metrics: metrics.shifted(plan, 0) };
            block.cache_part(
                part,
                BlockCacheEntry { cached: CachedPart::Metrics(Arc::new(cached)), bytes },
            );
        }
    }
}
