//! Computes the next checkpoint of a tenant. It has the runs of the previous one, a run for the new
//! flushes and, until it reaches back far enough, a run for some earlier minutes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clew_model::UnixNanos;
use clew_model::time::HOUR_MINUTES;
use clew_proto::query::v1::RollupCheckpoint;
use clew_proto::query::v1::rollup_checkpoint::{Run, StrayTraces};
use clew_query::{RollupPlan, SplitSet, decode_ids, encode_ids};
use clew_rollup::{Minute, RollupOptions, to_minute};
use clew_runtime::ServiceError;

use super::keys::run_key;
use super::manifest::MatchedCheckpoint;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::encode::{SumReader, require_complete, select_all};
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::{RollupCacheWriter, RollupReader};
use crate::snapshot::tenant::TenantSnapshot;

/// Number of earlier minutes that one update adds. New flushes wait for as long as that takes.
const BACKFILL_MINUTES: u32 = 10;

/// This many runs of one level are merged, if they were written within [`MERGE_PERIOD`]. So an hour
/// has few runs at any rate of flushes, and none has to be decoded for far more minutes than are needed.
const MERGED_RUNS: usize = 8;
const MERGE_PERIOD: Duration = Duration::from_secs(600);

/// Runs are merged in partitions of about this stored size, to limit memory.
const PARTITION_BYTES: u64 = 8 << 20;

/// The level of a run of earlier minutes, which is not merged.
const BACKFILL_LEVEL: u32 = u32::MAX;

pub(super) struct CheckpointUpdate<'a> {
    pub(super) writer: &'a RollupCacheWriter<'a>,
    /// The blocks of the tenant, from the minute `start` on.
    pub(super) scope: QueryScope<'a>,
    pub(super) start: Minute,
    pub(super) options: &'a RollupOptions,
    pub(super) manifest: RollupCheckpoint,
    /// See `QueryContext::encode_sum`.
    pub(super) partitions: &'a mut u32,
}

impl CheckpointUpdate<'_> {
    /// Writes the new runs, and returns their manifest.
    pub(super) async fn run(
        mut self,
        previous: Option<&MatchedCheckpoint>,
    ) -> Result<RollupCheckpoint, ServiceError> {
        if let Some(previous) = previous {
            self.carry_over(previous);
            self.add_flushes(previous).await?;
            self.merge_runs().await?;
        }
        if self.manifest.from_minute > self.start {
            self.backfill().await?;
        }
        Ok(self.manifest)
    }

    fn carry_over(&mut self, previous: &MatchedCheckpoint) {
        let from = previous.from.max(self.start);
        let runs = previous.manifest.runs.iter().filter(|run| run.until_minute > from);
        self.manifest.runs = runs
            .map(|run| Run { valid_from_minute: run.valid_from_minute.max(from), ..*run })
            .collect();
        self.manifest.from_minute = from;
        self.manifest.strays.clone_from(&previous.manifest.strays);
        self.manifest
            .strays
            .retain(|strays| UnixNanos(strays.max_unix_nanos) >= self.scope.reach().start);
    }

    async fn add_flushes(&mut self, previous: &MatchedCheckpoint) -> Result<(), ServiceError> {
        let scope = self.scope;
        let read = |plan| async move {
            let mut missing = MissingSources::default();
            require_complete(scope.read_unsummed(previous, &plan, &mut missing).await, &missing)
        };
        let run = self
            .write_run(self.manifest.from_minute..Minute::MAX, 0, &|plan| Box::pin(read(plan)))
            .await?;
        self.manifest.runs.extend(run);
        self.add_strays(scope.with_snapshot(&previous.sources)).await
    }

    async fn backfill(&mut self) -> Result<(), ServiceError> {
        let (scope, until) = (self.scope, self.manifest.from_minute);
        // The last minute with spans before some minute.
        let last_before = |end: Minute| {
            let blocks = scope.snapshot.select_blocks(time_range(&(self.start..end)), |_| true);
            blocks.iter().map(|of| to_minute(of.block.max_time.0).min(end)).max()
        };
        let now = to_minute(scope.context.clock.now_unix().0);
        let from = last_before(until).map(|last| last.min(now).saturating_sub(BACKFILL_MINUTES));
        let from = from
            .filter(|from| *from > self.start && last_before(*from).is_some())
            .unwrap_or(self.start);
        let read = |plan: RollupPlan| async move {
            let (scope, mut missing) = (scope.with_range(plan.range()), MissingSources::default());
            require_complete(
                scope.roll_up(&plan, &SplitSet::default(), &mut missing).await,
                &missing,
            )
        };
        let run = self.write_run(from..until, BACKFILL_LEVEL, &|plan| Box::pin(read(plan))).await?;
        self.manifest.runs.splice(..0, run);
        self.manifest.from_minute = from;
        self.add_strays(scope.with_range(time_range(&(from..until)))).await
    }

    async fn merge_runs(&mut self) -> Result<(), ServiceError> {
        while let Some(&runs) = self.manifest.runs.last_chunk().filter(|runs| are_mergeable(runs)) {
            let (reader, runs) =
                (RollupReader { store: self.writer.store, scope: self.scope }, &runs);
            let read =
                |plan: RollupPlan| async move { reader.read_runs(runs, plan.selection()).await };
            let (minutes, usual) = (self.manifest.from_minute..Minute::MAX, *self.partitions);
            let bytes: u64 = runs.iter().map(|run| run.added_bytes).sum();
            *self.partitions = usual.max(u32::try_from(bytes / PARTITION_BYTES).unwrap_or(usual));
            let run =
                self.write_run(minutes, runs[0].level + 1, &|plan| Box::pin(read(plan))).await?;
            *self.partitions = usual;
            self.manifest.runs.splice(self.manifest.runs.len() - MERGED_RUNS.., run);
        }
        Ok(())
    }

    /// Records the traces of the scope that may continue without a mark, in another shard.
    async fn add_strays(&mut self, scope: QueryScope<'_>) -> Result<(), ServiceError> {
        let mut missing = MissingSources::default();
        let ids = scope
            .traces_away_from_home(
                self.all_flushed_at().max(scope.earliest_arrival()),
                &mut missing,
            )
            .await?;
        let ids = require_complete(Ok(ids), &missing)?;
        let max_unix_nanos =
            scope.marked_blocks().first().map_or(0, |latest| latest.block.max_time.0);
        let known =
            self.manifest.strays.iter().filter(|known| known.max_unix_nanos >= max_unix_nanos);
        let known: SplitSet =
            known.flat_map(|known| decode_ids(&known.ids).unwrap_or_default()).collect();
        let ids = encode_ids(ids.ids().iter().filter(|id| !known.contains(id)));
        self.manifest
            .strays
            .extend((!ids.is_empty()).then(|| StrayTraces { ids: ids.into(), max_unix_nanos }));
        Ok(())
    }

    /// A time since which every shard was flushed. Earlier shard maps have left nothing in heads.
    fn all_flushed_at(&self) -> UnixNanos {
        let (TenantSnapshot { view, tenant, .. }, range) = (self.scope.snapshot, self.scope.range);
        let mut latest =
            BTreeMap::from_iter(view.shards.keys().map(|shard| (*shard, UnixNanos(0))));
        for (object, _) in view.blocks_between(tenant, range.start, range.end) {
            latest.entry(object.shard()).and_modify(|at| *at = object.data_at.max(*at));
        }
        latest.into_values().min().unwrap_or(UnixNanos(0))
    }

    /// `None` if the run would have no cells.
    async fn write_run(
        &mut self,
        minutes: Range<Minute>,
        level: u32,
        read: &SumReader<'_>,
    ) -> Result<Option<Run>, ServiceError> {
        let (context, tenant) = (self.scope.context, &self.scope.snapshot.tenant);
        let plan =
            RollupPlan::new(select_all(minutes, self.options)).with_options(self.options.clone());
        let steps: &[u32] = if level == 0 { &[1] } else { &[1, HOUR_MINUTES] };
        let sum = context.encode_sum(tenant, &plan, steps, self.partitions, read).await?;
        let Some(minutes) = sum.minutes else { return Ok(None) };
        let run = Run {
            id: self.writer.rng.next_u64(),
            added_bytes: sum.added.len() as u64,
            retracted_bytes: sum.retracted.len() as u64,
            from_minute: minutes.start,
            until_minute: minutes.end,
            valid_from_minute: 0,
            level,
            created_unix_nanos: context.clock.now_unix().0,
        };
        let mut body = sum.added;
        body.extend(sum.retracted);
        self.writer.store.put(&run_key(tenant, &run), body).await.map(|()| Some(run))
    }
}

fn are_mergeable(runs: &[Run; MERGED_RUNS]) -> bool {
    let [first, .., last] = runs;
    let period = UnixNanos(last.created_unix_nanos).since(UnixNanos(first.created_unix_nanos));
    period <= MERGE_PERIOD
        && first.level != BACKFILL_LEVEL
        && runs.iter().all(|run| run.level == first.level)
}
