//! Caches a block's result of a metrics query, so that a dashboard that refreshes only counts the
//! blocks that are new, and those at the ends of its time range.

use std::hash::BuildHasher;
use std::sync::Arc;

use clew_model::TraceId;
use rustc_hash::FxBuildHasher;

use super::cache::CachedPartKind;
use super::reader::BlockSource;
use crate::QueryError;
use crate::metrics::{MetricsPlan, SourceMetrics};

/// Copying a larger result would take about as long as counting again.
const RESULT_BYTES_MAX: usize = 4 << 20;

/// Everything that a block's result depends on.
#[derive(Debug, PartialEq, Eq, Hash)]
struct MetricsCacheKey {
    query: String,
    /// The first and the last time of the block that count.
    period: (u64, u64),
    /// The end of the first step in that period, and the length of steps. `None` if it has one step.
    steps: Option<(u64, u64)>,
    /// The block's traces that are left to the root.
    split: Vec<TraceId>,
    /// Its split traces that are counted here, if their log records matter.
    reported: Vec<TraceId>,
    deleted: Arc<[TraceId]>,
    deleted_names: Vec<u64>,
}

struct CachedMetrics {
    key: MetricsCacheKey,
    /// The step in which the period starts, for the query that was counted.
    first_step: u32,
    metrics: SourceMetrics,
}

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
        let cached = self.block.cached::<CachedMetrics>(self.part());
        let Some(cached) = cached.filter(|cached| cached.key == self.key) else { return Ok(None) };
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
            block.cache_part(part, Arc::new(cached), bytes);
        }
    }
}
