//! Computes the next checkpoint of a tenant. It has the runs of the previous one, a run for the new
//! flushes and, until it reaches back far enough, a run for some earlier minutes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clew_engine::{SplitSet, decode_ids, encode_ids};
use clew_model::UnixNanos;
use clew_proto::query::v1::RollupCheckpoint;
use clew_proto::query::v1::rollup_checkpoint::{Run, StrayTraces};
use clew_rollup::{FamilySet, Minute, SHORT_STEP_MINUTES, to_minute};
use clew_runtime::ServiceError;

use super::manifest::MatchedCheckpoint;
use super::runs::{RunHistory, RunInput, RunSpec, RunWriter, is_same_run};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::rollup_cache::encode::require_complete;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::{RollupCacheWriter, RollupReader};
use crate::snapshot::tenant::TenantSnapshot;

/// Number of earlier minutes that one update adds. New flushes wait for as long as that takes.
const BACKFILL_MINUTES: u32 = 10;

/// This many runs of one level are merged, if they were written within [`MERGE_PERIOD`]. So an hour
/// has few runs at any rate of flushes, and none has to be decoded for far more minutes than are needed.
const MERGED_RUNS: usize = 8;
const MERGE_PERIOD: Duration = Duration::from_secs(600);

/// New flushes go into several runs if they end further apart than this, and each run gets this many.
const RUN_MINUTES_MAX: u32 = 15;
const FLUSHES_MIN: usize = 8;

/// Up to this size in all, runs are merged whichever minutes they have.
const SMALL_RUNS_BYTES: u64 = 16 << 20;

/// Blocks are about this many times as large as their sum.
const BLOCK_BYTES_PER_RUN_BYTE: u64 = 4;

/// The level of a run of earlier minutes, which is not merged.
const BACKFILL_LEVEL: u32 = u32::MAX;

pub(super) struct CheckpointUpdate<'a> {
    pub(super) writer: &'a RollupCacheWriter<'a>,
    /// The blocks of the tenant, from the minute `start` on.
    pub(super) scope: QueryScope<'a>,
    pub(super) start: Minute,
    pub(super) manifest: RollupCheckpoint,
    pub(super) history: &'a RunHistory,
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
        let mut missing = MissingSources::default();
        let strays = self.scope.continued_strays(previous, &mut missing).await;
        let strays = require_complete(strays, &missing)?;
        let scope = self.scope.with_snapshot(&previous.sources);
        let new = previous.sources.select_blocks(scope.range, |_| true);
        let now = scope.context.clock.now_unix();
        let ends = new.iter().filter(|of| !of.is_summed).map(|of| of.block.max_time.min(now));
        let ends = Vec::from_iter(ends.map(|end| to_minute(end.0)));
        for (minutes, level) in plan_runs(self.manifest.from_minute, ends) {
            let scope = scope.with_range(time_range(&minutes));
            let run = self.write_run(scope, RunInput::Sources(&strays), minutes, level).await?;
            self.manifest.runs.extend(run);
        }
        self.add_strays(scope).await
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
        let scope = scope.with_range(time_range(&(from..until)));
        let sources = scope.snapshot.blocks_with_spans_or_logs(scope.reach());
        let sources = scope.snapshot.with_sources(sources, |_| false);
        let input = RunInput::Sources(&SplitSet::default());
        let run = self
            .write_run(scope.with_snapshot(&sources), input, from..until, BACKFILL_LEVEL)
            .await?;
        self.manifest.runs.splice(..0, run);
        self.manifest.from_minute = from;
        self.add_strays(scope).await
    }

    async fn merge_runs(&mut self) -> Result<(), ServiceError> {
        while let Some(runs) = mergeable_runs(&self.manifest.runs) {
            let (minutes, level) = (self.manifest.from_minute..Minute::MAX, runs[0].level + 1);
            let merged = self.write_run(self.scope, RunInput::Runs(runs), minutes, level).await?;
            self.manifest.runs.splice(self.manifest.runs.len() - runs.len().., merged);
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

    /// Returns the partitions that have cells.
    async fn write_run(
        &self,
        scope: QueryScope<'_>,
        input: RunInput<'_>,
        minutes: Range<Minute>,
        level: u32,
    ) -> Result<Vec<Run>, ServiceError> {
        let bytes = match input {
            RunInput::Runs(runs) => runs.iter().map(|run| run.added_bytes).sum(),
            RunInput::Sources(_) => {
                let blocks = scope.snapshot.select_blocks(time_range(&minutes), |_| true);
                let new = blocks.iter().filter(|of| !of.is_summed);
                new.map(|of| of.block.length).sum::<u64>() / BLOCK_BYTES_PER_RUN_BYTE
            }
        };
        let (reader, rng) = (RollupReader::new(self.writer.store, scope), self.writer.rng);
        let spec = RunSpec { input, minutes, families: FamilySet::ALL, level, bytes };
        Box::pin(RunWriter { reader, rng }.write(spec, self.history)).await
    }
}

/// The minutes and the level of each run for some flushes, whose spans end in these minutes. After an
/// import or an outage, they may cover hours, which would not fit into memory at once.
fn plan_runs(from: Minute, mut ends: Vec<Minute>) -> Vec<(Range<Minute>, u32)> {
    ends.sort_unstable();
    let (mut runs, mut start, mut rest) = (Vec::new(), from, ends.as_slice());
    loop {
        let first = rest.first().map_or(start, |first| start.max(*first));
        let count = rest.partition_point(|end| *end < first.saturating_add(RUN_MINUTES_MAX));
        let (taken, later) = rest.split_at(count.max(FLUSHES_MIN).min(rest.len()));
        let last = taken.last().map_or(first, |last| first.max(*last));
        // A long run is like one that was merged, and has the same tables.
        let level = u32::from(last - first >= SHORT_STEP_MINUTES);
        if later.is_empty() {
            runs.push((start..Minute::MAX, level));
            return runs;
        }
        runs.push((start..last + 1, level));
        (start, rest) = (last + 1, later);
    }
}

/// The partitions of the last runs, if these are due to be merged.
fn mergeable_runs(all: &[Run]) -> Option<&[Run]> {
    let lengths = Vec::from_iter(all.chunk_by(is_same_run).map(<[Run]>::len));
    let runs = &all[all.len() - lengths.last_chunk::<MERGED_RUNS>()?.iter().sum::<usize>()..];
    let (first, last) = (runs.first()?, runs.last()?);
    let period = UnixNanos(last.created_unix_nanos).since(UnixNanos(first.created_unix_nanos));
    let are_alike = runs.iter().all(|run| run.level == first.level);
    // Large runs of different minutes have hardly a cell in common.
    let end = |run: &Run| run.until_minute.min(to_minute(run.created_unix_nanos));
    let overlap = end(first).abs_diff(end(last)) <= RUN_MINUTES_MAX
        || runs.iter().map(|run| run.added_bytes).sum::<u64>() <= SMALL_RUNS_BYTES;
    (period <= MERGE_PERIOD && first.level != BACKFILL_LEVEL && are_alike && overlap)
        .then_some(runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_of_flushes_is_divided_by_time() {
        assert_eq!(plan_runs(10, vec![]), [(10..Minute::MAX, 0)]);
        assert_eq!(plan_runs(10, vec![100; 50]), [(10..Minute::MAX, 0)]);
        assert_eq!(plan_runs(10, vec![20, 100]), [(10..Minute::MAX, 1)]);
        let backlog = plan_runs(10, (100..132).collect());
        assert_eq!(backlog, [(10..115, 1), (115..130, 1), (130..Minute::MAX, 0)]);
    }
}
