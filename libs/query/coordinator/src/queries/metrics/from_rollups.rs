//! Answers the whole minutes of a metrics query from rollups, if these give the same result as spans.

use clew_catalog::ShardId;
use clew_engine::{PartialMetrics, RollupPlan};
use clew_model::TimeRange;
use clew_model::time::{HOUR_MINUTES, HOUR_NANOS};
use clew_proto::query::v1::{Inspected, MetricsRequest};
use clew_rollup::to_minute;
use clew_runtime::memory_budget::is_too_large;

use super::scan::MetricsScan;
use crate::cost::StepCost;
use crate::error::{ReadError, ReadResult};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::RollupReader;
use crate::snapshot::selection::busy_shards;

/// Exemplars come from this many blocks, and as many heads. A response has as many buckets of time.
const EXEMPLAR_SOURCES: usize = 32;

/// A head has no cached result, so fewer of those with many spans are read.
const SOURCES_PER_BUSY_HEAD: usize = 16;

/// The number of sources for the second attempt, if the matching spans are too rare for the first.
const EXEMPLAR_SOURCES_MAX: usize = 512;

impl MetricsScan<'_> {
    /// The part of the range that rollups answer, and its result. `None` if there is none.
    pub(super) async fn count_rollups(
        &self,
        reader @ RollupReader { scope, .. }: RollupReader<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Option<(TimeRange, PartialMetrics)>> {
        let context = scope.context;
        let Some(plan) = self.rollup_plan(scope) else { return Ok(None) };
        let (scope, mut of_rollups) = (scope.with_range(plan.range()), MissingSources::default());
        let ((rollups, nanos), exemplars) = futures::join!(
            context.timed(reader.read_shared(&plan, &mut of_rollups)),
            self.sample_exemplars(scope, EXEMPLAR_SOURCES)
        );
        let rollups = match rollups {
            // Spans are grouped as they are counted, which may take less memory.
            Err(ReadError::Failed(error)) if is_too_large(&error) => return Ok(None),
            rollups => rollups?,
        };
        let (metrics_plan, inspected) = (self.plan.clone(), rollups.0.inspected);
        let count = move || PartialMetrics::from_rollup(&rollups.0.rollup, &metrics_plan);
        let Some(mut partial) = context.compute(count).await?? else {
            return Ok(None);
        };
        missing.merge(of_rollups);
        partial.inspected = Inspected { spans: partial.inspected.spans, ..inspected };
        scope.record(StepCost {
            nanos,
            inspected: partial.inspected,
            ..StepCost::new("count in rollups", 0)
        });
        partial.merge_exemplars(exemplars?);
        if !partial.has_exemplars() && partial.inspected.spans > 0 {
            partial.merge_exemplars(self.sample_exemplars(scope, EXEMPLAR_SOURCES_MAX).await?);
        }
        Ok(Some((scope.range, partial)))
    }

    fn rollup_plan(&self, scope: QueryScope<'_>) -> Option<RollupPlan> {
        let options = scope.context.rollup_options();
        let mut selection = self.plan.select_rollup(&options)?;
        // The first minute also has the spans without a time, which are in no step.
        selection.minutes.start = selection.minutes.start.max(1);
        // Of expired spans, rollups only know the hour.
        let without_spans =
            scope.snapshot.select_blocks(scope.range.widened(HOUR_NANOS), |block| block.spans == 0);
        for expired in without_spans.iter().filter(|block| block.is_rollup_only) {
            let next_hour =
                (to_minute(expired.block.max_time.0) + 1).next_multiple_of(HOUR_MINUTES);
            selection.minutes.start = selection.minutes.start.max(next_hour);
        }
        let plan = RollupPlan::new(selection).with_options(options);
        // Without blocks, counting spans is cheaper than summing all their details first.
        let has_blocks = || !scope.snapshot.select_blocks(plan.range(), |_| true).is_empty();
        let is_summed = scope.snapshot.head_sums.is_some() || has_blocks();
        (!plan.selection().minutes.is_empty() && is_summed).then_some(plan)
    }

    /// A result with nothing but exemplars, from up to `sources` blocks that are spread over the range.
    async fn sample_exemplars(
        &self,
        scope: QueryScope<'_>,
        sources: usize,
    ) -> ReadResult<PartialMetrics> {
        let mut sum = PartialMetrics::empty(&self.plan);
        if self.request.exemplars == 0 {
            return Ok(sum);
        }
        let scan = self.with_request(scope, |request| MetricsRequest {
            exemplars_only: true,
            partition: None,
            ..request
        })?;
        let blocks = scope.snapshot.blocks_in(scope.range);
        // The choice by a hash changes little as the range moves, so most of the blocks are cached.
        let periods = blocks.chunks(blocks.len().div_ceil(sources).max(1));
        let blocks = Vec::from_iter(
            periods.filter_map(|blocks| blocks.iter().min_by_key(|block| block.hash()).cloned()),
        );
        let busy = busy_shards(&scope.snapshot.view, &scope.snapshot.tenant, scope.range);
        let skipped = busy.get(sources / SOURCES_PER_BUSY_HEAD..).unwrap_or_default();
        let has_head = |shard| (shard as usize) < sources && !skipped.contains(&ShardId(shard));
        let heads = scope.snapshot.with_sources(Vec::new(), has_head);
        // Any spans will do, so it does not matter if some cannot be read.
        let missing = &mut MissingSources::default();
        sum.merge_exemplars(
            scan.query_leaves(scope.with_snapshot(&heads), &scan.plan, &blocks, missing).await?,
        );
        Ok(sum)
    }

    /// A result in which only the exemplars are counted. It has few series, however many groups there are.
    pub(super) async fn count_exemplars(
        &self,
        scope: QueryScope<'_>,
    ) -> ReadResult<PartialMetrics> {
        let mut partial = self.sample_exemplars(scope, EXEMPLAR_SOURCES).await?;
        partial.count_exemplars()?;
        Ok(partial)
    }
}
