//! During a flush, checks the [late traces](crate::late) of a segment against the filters of
//! older blocks, and marks those that are found as split.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{ObjectKey, ObjectMeta, TenantBlock};
use clew_model::{TenantId, TimeInterval, TraceId, UnixNanos};
use futures::stream::{self, StreamExt as _};

use crate::IngesterError;
use crate::head::{HeadSegment, TenantTable};
use crate::late::{overlaps, widen};
use crate::shard::Shard;
use crate::split::unlisted_until;

/// The most blocks of a tenant whose filters one flush reads. A clock that is wrong by years can
/// make a trace overlap all of them.
const BLOCKS_MAX: usize = 256;

/// Filters that are read at the same time.
const READS_AT_ONCE: usize = 8;

/// How long a flush waits for the check. After that, all its late traces are marked.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// A late trace that is not marked yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LateTrace {
    pub(crate) id: TraceId,
    /// Covers its spans in the segment, and the horizon around them.
    pub(crate) reach: TimeInterval,
}

impl LateTrace {
    fn may_be_in(&self, block: &TenantBlock) -> bool {
        let spans = TimeInterval { start: block.min_time.0, end: block.max_time.0 };
        overlaps(self.reach, spans) && block.may_hold(&self.id)
    }
}

/// How the late traces of one tenant are checked.
#[derive(Debug)]
struct CheckPlan {
    /// Traces that cannot be checked, and are marked to be safe.
    unchecked: Vec<TraceId>,
    traces: Arc<[LateTrace]>,
    /// The blocks that may have spans of `traces`.
    blocks: Vec<(ObjectKey, TenantBlock)>,
}

impl CheckPlan {
    /// `blocks` are ordered oldest first. Spans up to `unknown_until` may be in others.
    fn new(
        mut traces: Vec<LateTrace>,
        mut blocks: Vec<(ObjectKey, TenantBlock)>,
        unknown_until: Option<UnixNanos>,
    ) -> CheckPlan {
        let is_needed = |traces: &[LateTrace], block: &TenantBlock| {
            traces.iter().any(|trace| trace.may_be_in(block))
        };
        blocks.retain(|(_, block)| is_needed(&traces, block));
        let skipped: Vec<_> = blocks.drain(..blocks.len().saturating_sub(BLOCKS_MAX)).collect();
        let is_unchecked = |trace: &mut LateTrace| {
            unknown_until.is_some_and(|until| trace.reach.start <= until.0)
                || skipped.iter().any(|(_, block)| trace.may_be_in(block))
        };
        let unchecked = traces.extract_if(.., is_unchecked).map(|trace| trace.id).collect();
        blocks.retain(|(_, block)| is_needed(&traces, block));
        CheckPlan { unchecked, traces: traces.into(), blocks }
    }
}

impl Shard {
    /// Marks the late traces of a sealed segment that may have spans in older blocks.
    pub(crate) async fn mark_late_traces(&self, segment: &HeadSegment) {
        let mut tables = segment.tables();
        tables.retain(|(_, table)| table.has_late_traces());
        if tables.is_empty() {
            return;
        }
        let checked = self.deps.clock.timeout(CHECK_TIMEOUT, self.check_tables(&tables)).await;
        if let Err(error) = checked.unwrap_or(Err(IngesterError::TimedOut("older blocks"))) {
            tracing::warn!(shard = self.shard.0, %error, "cannot check late traces, marking all of \
                                                          them as split");
            for (_, table) in &tables {
                self.mark_split(table, &table.late_traces());
            }
        }
    }

    async fn check_tables(
        &self,
        tables: &[(TenantId, Arc<TenantTable>)],
    ) -> Result<(), IngesterError> {
        let objects = self.list_objects().await?;
        for (tenant, table) in tables {
            let (shared_table, horizon) = (table.clone(), self.recent.horizon());
            let traces = move || unmarked_late_traces(&shared_table, horizon);
            let traces = self.deps.tasks.compute(traces).await?;
            self.mark_split(table, &self.find_in_older_blocks(&objects, tenant, traces).await?);
        }
        Ok(())
    }

    /// The traces that may have spans in those of the shard's objects whose filters are not in
    /// memory.
    pub(crate) async fn find_in_older_blocks(
        &self,
        objects: &[ObjectMeta],
        tenant: &TenantId,
        traces: Vec<LateTrace>,
    ) -> Result<Vec<TraceId>, IngesterError> {
        let (mut blocks, unknown_until) = (tenant_blocks(objects, tenant), unlisted_until(objects));
        blocks.retain(|(key, _)| !self.recent.contains(*key));
        let plan = move || CheckPlan::new(traces, blocks, unknown_until);
        let CheckPlan { unchecked: mut found, traces, blocks } =
            self.deps.tasks.compute(plan).await?;
        let reads = blocks.into_iter().map(|(key, block)| self.find(traces.clone(), key, block));
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(READS_AT_ONCE);
        while let Some(in_block) = reads.next().await {
            found.extend(in_block?);
        }
        Ok(found)
    }

    /// The traces that may have spans in the block, according to its filter.
    async fn find(
        &self,
        traces: Arc<[LateTrace]>,
        key: ObjectKey,
        block: TenantBlock,
    ) -> Result<Vec<TraceId>, IngesterError> {
        let filter = self.read_filter(key, &block).await?;
        self.metrics.late_filter_reads.inc();
        let find = move || {
            let is_found =
                |trace: &&LateTrace| trace.may_be_in(&block) && filter.contains(&trace.id);
            traces.iter().filter(is_found).map(|trace| trace.id).collect()
        };
        Ok(self.deps.tasks.compute(find).await?)
    }

    pub(crate) fn mark_split(&self, table: &TenantTable, ids: &[TraceId]) {
        if ids.is_empty() {
            return;
        }
        let mut spans = table.table.write();
        let before = spans.split_traces().len();
        for id in ids {
            if let Some(trace) = spans.find(id) {
                spans.mark_split(trace);
            }
        }
        self.metrics.split_traces.inc_by((spans.split_traces().len() - before) as u64);
    }
}

fn unmarked_late_traces(table: &TenantTable, horizon: Duration) -> Vec<LateTrace> {
    let ids = table.late_traces();
    let spans = table.table.read();
    let late_trace = |id: TraceId| {
        let trace = spans.find(&id).filter(|trace| !spans.is_split(*trace))?;
        let extent = spans.trace_extent(trace, spans.row_count())?;
        Some(LateTrace {
            id,
            reach: widen(TimeInterval { start: extent.start, end: extent.end }, horizon),
        })
    };
    ids.into_iter().filter_map(late_trace).collect()
}

/// The blocks with spans of the tenant.
fn tenant_blocks(objects: &[ObjectMeta], tenant: &TenantId) -> Vec<(ObjectKey, TenantBlock)> {
    let blocks = objects.iter().filter_map(|object| Some((object.key, object.block(tenant)?)));
    blocks.filter(|(_, block)| block.spans > 0).map(|(key, block)| (key, block.clone())).collect()
}

#[cfg(test)]
mod tests {
    use clew_catalog::Incarnation;
    use clew_ring::ShardId;

    use super::*;
    use crate::split::tests::{flush, minutes};

    fn plan(reaches: &[(u64, u64)], blocks: u64, unknown_until: Option<u64>) -> (Vec<u8>, usize) {
        let trace = |(id, (start, end)): (u8, &(u64, u64))| LateTrace {
            id: TraceId([id; 16]),
            reach: minutes(*start, *end),
        };
        let block = |minute| {
            let TimeInterval { start, end } = minutes(minute, minute);
            let (min_time, max_time) = (UnixNanos(start), UnixNanos(end));
            let block = flush(0, 1, 0, &[]).object.tenants[0].clone();
            let key = ObjectKey::flush(ShardId(0), Incarnation(1), minute, 0);
            (key, TenantBlock { min_time, max_time, ..block })
        };
        let plan = CheckPlan::new(
            (0..).zip(reaches).map(trace).collect(),
            (1..=blocks).map(block).collect(),
            unknown_until.map(|minute| UnixNanos(minutes(minute, minute).start)),
        );
        (plan.unchecked.iter().map(|id| id.0[0]).collect(), plan.blocks.len())
    }

    #[test]
    fn only_blocks_of_the_same_time_are_read() {
        assert_eq!(plan(&[(10, 12), (900, 901)], 1_000, None), (vec![], 5));
    }

    #[test]
    fn a_trace_that_overlaps_too_many_blocks_is_marked_without_reading_them() {
        assert_eq!(plan(&[(0, 1_000), (900, 901)], 1_000, None), (vec![0], 2));
    }

    #[test]
    fn a_trace_that_may_be_in_unknown_blocks_is_marked() {
        assert_eq!(plan(&[(10, 12), (11, 13)], 20, Some(10)), (vec![0], 3));
    }
}
