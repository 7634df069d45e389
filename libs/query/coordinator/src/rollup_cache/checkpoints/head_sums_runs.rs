//! Writes the runs that [head sums](super::head_sums) have besides those of a checkpoint.

use std::sync::Arc;

use clew_model::TimeRange;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_proto::query::v1::{HeadSums, RollupCheckpoint};
use clew_rollup::{FamilySet, Minute};
use clew_runtime::ServiceError;

use super::manifest::MatchedCheckpoint;
use super::runs::{RunHistory, RunInput, RunSpec, RunWriter, is_same_run};
use crate::fanout::context::QueryContext;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::encode_range;
use crate::rollup_cache::encode::require_complete;
use crate::rollup_cache::merged::period::time_range;
use crate::rollup_cache::plan::HEAD_SUMS_LEVEL;
use crate::rollup_cache::{RollupCacheWriter, RollupReader};
use crate::snapshot::tenant::TenantSnapshot;

/// Once there are this many increments, they are merged into one run.
const INCREMENTS_MAX: usize = 8;

/// A full update replaces the increments once they are this many times as large as the last full run. That
/// bounds what a query reads, and keeps full updates rare.
const INCREMENT_BYTES_FACTOR: u64 = 3;

/// Below this total size, increments never trigger a full update, because they are cheap to read.
const SMALL_INCREMENTS_BYTES: u64 = 256 << 10;

/// What the latest sums were made from.
pub(super) struct SummedSnapshot {
    /// Keeps the cuts open, so that their entries can still be read after a flush.
    _snapshot: TenantSnapshot,
    matched: MatchedCheckpoint,
    /// Lists its blocks, to tell whether a later snapshot still has the same spans.
    blocks: Arc<RollupCheckpoint>,
}

impl SummedSnapshot {
    pub(super) fn new(
        context: &QueryContext,
        snapshot: TenantSnapshot,
        matched: MatchedCheckpoint,
    ) -> SummedSnapshot {
        let range = time_range(&(matched.from..Minute::MAX));
        let scope = QueryScope::new(context, &snapshot, range, false);
        let blocks = scope.new_manifest(&context.rollup_options());
        let blocks = Arc::new(RollupCheckpoint { from_minute: matched.from, ..blocks });
        SummedSnapshot { _snapshot: snapshot, matched, blocks }
    }
}

/// What one kind of run tells about the next.
#[derive(Default)]
struct RunSeries {
    bytes: u64,
    history: RunHistory,
}

#[derive(Default)]
pub(super) struct HeadSumsRuns {
    /// The checkpoint that was the latest at the last update.
    checkpoint: Option<Arc<RollupCheckpoint>>,
    full: RunSeries,
    incremental: RunSeries,
    /// The partitions of the increments since the last full update. They come last in the sums.
    increments: Vec<Run>,
}

fn total_bytes(runs: &[Run]) -> u64 {
    runs.iter().map(|run| run.added_bytes + run.retracted_bytes).sum()
}

impl HeadSumsRuns {
    pub(super) fn is_based_on(&self, checkpoint: &Arc<RollupCheckpoint>) -> bool {
        self.checkpoint.as_ref() == Some(checkpoint)
    }

    pub(super) fn set_checkpoint(&mut self, checkpoint: Arc<RollupCheckpoint>) {
        self.checkpoint = Some(checkpoint);
    }

    pub(super) fn has_room_for_increments(&self) -> bool {
        let room = self.full.bytes.saturating_mul(INCREMENT_BYTES_FACTOR);
        total_bytes(&self.increments) <= room.max(SMALL_INCREMENTS_BYTES)
    }

    /// The runs of the checkpoint, and one for all other sources of the scope.
    pub(super) async fn sum_all(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        matched: &MatchedCheckpoint,
        families: FamilySet,
    ) -> Result<HeadSums, ServiceError> {
        let head_period = scope.head_period().await?;
        let runs = self.full.write(writer, scope, matched, families).await?;
        self.increments.clear();
        Ok(HeadSums {
            fingerprint: matched.manifest.fingerprint,
            revision: matched.manifest.revision,
            families: families.bits(),
            from_minute: matched.from,
            runs: [matched.manifest.runs.as_slice(), &runs].concat(),
            head_period: head_period.map(encode_range),
        })
    }

    /// Extends the `latest` sums by the entries that have arrived since `summed`. Returns `None` if a
    /// full update is needed: older data has changed too, or the heads have dropped those entries.
    pub(super) async fn add_increment(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        summed: &SummedSnapshot,
        latest: &HeadSums,
    ) -> Result<Option<HeadSums>, ServiceError> {
        let (context, families) = (writer.context, FamilySet::from_bits(latest.families));
        let kept =
            scope.match_checkpoint(Arc::clone(&summed.blocks), &context.rollup_options()).await?;
        let Some(kept) = kept else { return Ok(None) };
        let earlier = &summed.matched;
        let Some(sources) = context.snapshots.increment(&earlier.sources, scope.snapshot).await
        else {
            return Ok(None);
        };
        let from = kept.from.max(latest.from_minute);
        let increment =
            MatchedCheckpoint { manifest: Arc::clone(&earlier.manifest), from, sources };
        let head_period = scope.head_period().await?;
        let added = self.incremental.write(writer, scope, &increment, families).await?;
        let mut increments = [self.increments.as_slice(), &added].concat();
        if increments.chunk_by(is_same_run).count() >= INCREMENTS_MAX {
            let (input, bytes) = (RunInput::Runs(&increments), total_bytes(&increments));
            let spec = RunSpec {
                input,
                minutes: from..Minute::MAX,
                families,
                level: HEAD_SUMS_LEVEL,
                bytes,
            };
            let reader = RollupReader::new(writer.store, scope);
            increments =
                RunWriter { reader, rng: writer.rng }.write(spec, &self.full.history).await?;
        }
        let others = latest.runs.iter().filter(|run| !self.increments.contains(run));
        let sums = HeadSums {
            from_minute: from,
            runs: others.chain(&increments).copied().collect(),
            head_period: head_period.map(encode_range),
            ..*latest
        };
        self.increments = increments;
        Ok(Some(sums))
    }
}

impl RunSeries {
    /// Sums the sources that are not summed yet.
    async fn write(
        &mut self,
        writer: &RollupCacheWriter<'_>,
        scope: QueryScope<'_>,
        matched: &MatchedCheckpoint,
        families: FamilySet,
    ) -> Result<Vec<Run>, ServiceError> {
        let mut missing = MissingSources::default();
        let strays = scope.continued_strays(matched, &mut missing).await;
        let strays = require_complete(strays, &missing)?;
        let reader = RollupReader::new(writer.store, scope.with_snapshot(&matched.sources));
        let (input, minutes) = (RunInput::Sources(&strays), matched.from..Minute::MAX);
        let spec = RunSpec { input, minutes, families, level: HEAD_SUMS_LEVEL, bytes: self.bytes };
        let runs = RunWriter { reader, rng: writer.rng }.write(spec, &self.history).await?;
        self.bytes = total_bytes(&runs);
        Ok(runs)
    }
}

impl QueryScope<'_> {
    /// The times of the spans and log records in heads, if there are any.
    async fn head_period(self) -> Result<Option<TimeRange>, ServiceError> {
        let (heads, mut missing) =
            (self.snapshot.with_sources(Vec::new(), |_| true), MissingSources::default());
        let read = async {
            let of_spans = self.with_snapshot(&heads).copy_period(&mut missing).await?;
            let of_logs = self.with_snapshot(&heads.logs()).copy_period(&mut missing).await?;
            Ok(of_spans.into_iter().chain(of_logs).reduce(TimeRange::covering))
        };
        require_complete(read.await, &missing)
    }
}
