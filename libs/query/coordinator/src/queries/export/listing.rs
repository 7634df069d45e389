//! Lists the traces of one snapshot that may match an export, each once.
//!
//! Heads are listed at once, because the next flush ends the cut. Blocks are listed ahead as far as
//! memory allows. Those that a merge has replaced go first, because they stay in the bucket only
//! for a grace period.

use std::collections::VecDeque;
use std::sync::Arc;

use clew_catalog::{ObjectKey, ShardId};
use clew_engine::{
    CandidateRows, ExportPlan, QueryError, SearchPlan, SplitSet, ValueSelector, decode_ids,
    encode_ids,
};
use clew_model::{ErrorKind, TenantId, TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::{self as query, Cut};
use clew_runtime::ServiceError;
use futures::future::join_all;
use futures::stream::{self, StreamExt, TryStreamExt};

use super::ExportCursor;
use super::policy::{ExportPolicy, halve_sample};
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::SearchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::narrowing::ThinnedBlocks;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::paused::{PauseQuery, PausedTraces};

/// Number of blocks that one step lists.
const BLOCKS_AT_ONCE: usize = 8;

/// Number of heads that are listed concurrently.
const HEADS_AT_ONCE: usize = 16;

/// Number of traces that a head returns at a time.
const HEAD_PAGE_TRACES: u32 = 4_096;

/// A sample of some blocks takes further ones until it has this many candidates.
const SAMPLED_TRACES_MIN: usize = 32;

/// Where listed traces were found.
#[derive(Debug, Clone, Copy)]
pub(super) enum TraceOrigin {
    Head(ShardId),
    Block(ObjectKey),
    /// They may have fragments in any source.
    Split,
}

/// Listed traces of one origin.
#[derive(Debug)]
pub(super) struct TraceGroup {
    pub(super) origin: TraceOrigin,
    /// Every block that these traces may move to overlaps this range.
    pub(super) range: TimeRange,
    /// In ascending order.
    ids: Vec<TraceId>,
    /// If set, the other spans of these traces are not needed.
    pub(super) rows: Option<CandidateRows>,
}

/// The traces of one tenant that have not been exported yet.
#[derive(Debug)]
pub(super) struct TraceListing {
    pub(super) plan: ExportPlan,
    pub(super) snapshot: TenantSnapshot,
    /// The blocks that have not been listed.
    blocks: Vec<BlockRef>,
    /// Those that a sample only lists if it has too few candidates.
    spare_blocks: Vec<BlockRef>,
    split: SplitSet,
    /// For each trace of the split set, whether it has been listed.
    is_split_listed: Vec<bool>,
    /// None of them is empty.
    groups: VecDeque<TraceGroup>,
    /// Number of traces of the first group that have been exported.
    pub(super) position: usize,
    /// Number of IDs in all groups.
    listed: usize,
    pub(super) policy: Arc<ExportPolicy>,
    /// One in this many traces is listed.
    pub(super) one_in: u64,
    /// Whether the snapshot has log records near the range.
    pub(super) has_logs: bool,
}

/// The candidates in the head of one shard.
struct HeadCandidates {
    whole: TraceGroup,
    split: Vec<TraceId>,
}

impl TraceListing {
    pub(super) fn has_blocks(&self) -> bool {
        !self.blocks.is_empty()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.groups.is_empty() && !self.has_blocks()
    }

    pub(super) fn listed_bytes(&self) -> u64 {
        let rows = self.groups.iter().flat_map(|group| &group.rows).map(CandidateRows::bytes);
        (self.listed * size_of::<TraceId>()) as u64 + rows.sum::<u64>()
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        // The plan has a copy of the split set.
        let split = self.split.ids().len() * (2 * size_of::<TraceId>() + size_of::<bool>());
        let blocks = self.blocks.len() + self.spare_blocks.len();
        self.listed_bytes() + (split + blocks * size_of::<BlockRef>()) as u64
    }

    pub(super) fn next_group(&self) -> Option<&TraceGroup> {
        self.groups.front()
    }

    /// The traces of the next group that have not been exported.
    pub(super) fn next_ids(&self) -> &[TraceId] {
        self.next_group().map_or(&[], |group| &group.ids[self.position..])
    }

    /// Marks the first `count` of the next IDs as exported.
    pub(super) fn advance(&mut self, count: usize) {
        self.position += count;
        if self.next_ids().is_empty() {
            self.listed -= std::mem::take(&mut self.position);
            self.groups.pop_front();
        }
    }

    /// What this querier has read from a block, or nothing if a sample can do without it.
    pub(super) fn unless_unreadable<T: Default>(
        &self,
        block: ObjectKey,
        read: Result<T, QueryError>,
    ) -> Result<T, ServiceError> {
        read.map_err(ServiceError::from).or_else(|error| {
            let error = match error.kind {
                // It is not the export that does not exist.
                ErrorKind::NotFound => ServiceError { kind: ErrorKind::Unavailable, ..error },
                _ => error,
            };
            self.policy.skip_source("block", format!("block {block}"), error).map(|()| T::default())
        })
    }

    fn add_group(&mut self, mut group: TraceGroup) {
        group.ids.sort_unstable();
        group.ids.dedup();
        (1..=self.one_in.ilog2()).for_each(|round| halve_sample(&mut group.ids, round));
        group.ids.shrink_to_fit();
        self.listed += group.ids.len();
        self.groups.extend((!group.ids.is_empty()).then_some(group));
        while self.policy.traces_max().is_some_and(|traces_max| self.listed > traces_max) {
            self.halve_sample();
        }
    }

    fn halve_sample(&mut self) {
        self.one_in *= 2;
        for group in &mut self.groups {
            halve_sample(&mut group.ids, self.one_in.ilog2());
            group.ids.shrink_to_fit();
        }
        self.groups.retain(|group| !group.ids.is_empty());
        self.listed = self.groups.iter().map(|group| group.ids.len()).sum();
    }

    /// Adds those split traces that no other source has listed.
    fn add_split(&mut self, mut ids: Vec<TraceId>, range: TimeRange) {
        ids.retain(|id| {
            let at = self.split.ids().binary_search(id);
            at.is_ok_and(|at| !std::mem::replace(&mut self.is_split_listed[at], true))
        });
        self.add_group(TraceGroup { origin: TraceOrigin::Split, range, ids, rows: None });
    }
}

/// The paused traces that an export gathers on their own. A sample can do without them.
async fn paused_traces(
    scope: QueryScope<'_>,
    cursor: &ExportCursor,
    selectors: &[ValueSelector],
) -> ReadResult<PausedTraces> {
    if cursor.policy.traces_max().is_some() {
        return Ok(PausedTraces::default());
    }
    let request = query::SearchRequest { limit: 1, spans_per_spanset: 1, ..cursor.request.clone() };
    let plan = SearchPlan::new(cursor.plan.query(), &request)?;
    let (is_local, reads_logs) = (plan.is_local(), plan.log_plan().is_some());
    let query = PauseQuery { is_local, reads_logs, ..PauseQuery::of_range(scope.range, selectors) };
    // An export has no mark, and failing beyond the budget would rule out every long one.
    scope.paused_traces(query, &mut MissingSources::default()).await
}

impl QueryCoordinator {
    /// Takes a snapshot, and lists its heads.
    pub(super) async fn list_snapshot(
        &self,
        tenant: &TenantId,
        cursor: &ExportCursor,
    ) -> ReadResult<TraceListing> {
        let shards = ShardSelection::Sample(cursor.shard_share, cursor.range);
        let mut snapshot = self.context.snapshots.take(tenant, shards).await?;
        let mut missing = std::mem::take(&mut snapshot.missing);
        snapshot.report_known_missing(cursor.range, &mut missing);
        let scope = QueryScope::new(&self.context, &snapshot, cursor.range, false);
        let has_logs = scope.has_logs();
        let selectors = ValueSelector::all_of(cursor.plan.query());
        let location = Box::pin(scope.locate_matches(&selectors, ThinnedBlocks::Ignored)).await?;
        let paused = Box::pin(paused_traces(scope, cursor, &selectors)).await?;
        let paused_range = paused.scope(scope).map(|scope| scope.range);
        let scope = location.narrow(scope);
        let detached = scope.detached_traces(cursor.plan.log_plan(), &mut missing).await?;
        let split = scope.split_set(&mut missing).await?.union(&detached.ids).union(&paused.ids());
        // Within a shard, the later fragment has the mark. So heads need few of those in blocks.
        let of_heads = match split.ids().len() as u64 <= self.context.config.split_set_max {
            true => split.clone(),
            false => {
                let away = scope.cross_shard_traces(&mut missing).await?.union(&detached.ids);
                snapshot.head_split_ids.values().fold(away, |all, ids| all.union(ids))
            }
        };
        cursor.policy.check_sources(&missing)?;
        let request = query::SearchRequest {
            tenant: tenant.to_string(),
            split_ids: encode_ids(of_heads.ids()).into(),
            limit: HEAD_PAGE_TRACES,
            spans_per_spanset: 1,
            ..cursor.request.clone()
        };
        let plan = SearchPlan::new(cursor.plan.query(), &request)?;
        let heads = stream::iter(scope.snapshot.cuts.clone())
            .map(|cut| self.list_head(&snapshot, cut, request.clone(), &plan, &cursor.policy))
            .buffered(HEADS_AT_ONCE);
        let heads: Vec<HeadCandidates> = heads.try_collect().await?;
        let is_wide = !split.is_empty() && cursor.blocks_max.is_none();
        let margin = if is_wide { self.context.horizon() } else { 0 };
        let blocks = scope.snapshot.blocks_in(cursor.range.widened(margin));
        // The rest can take hours, and reads no head of this snapshot.
        snapshot.cut_guards.clear();
        let one_in = cursor.blocks_max.map_or(1, |max| blocks.len().div_ceil(max.max(1)).max(1));
        let (mut spare_blocks, mut positions) = (blocks, 0usize..);
        let is_chosen =
            |_: &mut BlockRef| positions.next().is_some_and(|at| at.is_multiple_of(one_in));
        let blocks = spare_blocks.extract_if(.., is_chosen).collect();
        let mut listing = TraceListing {
            plan: cursor.plan.with_split(&split),
            snapshot,
            blocks,
            spare_blocks,
            is_split_listed: vec![false; split.ids().len()],
            split,
            groups: VecDeque::new(),
            position: 0,
            listed: 0,
            policy: Arc::clone(&cursor.policy),
            one_in: 1,
            has_logs,
        };
        if let Some(range) = paused_range {
            listing.add_split(paused.ids().ids().to_vec(), range);
        }
        for HeadCandidates { mut whole, mut split } in heads {
            split.extend(whole.ids.extract_if(.., |id| listing.split.contains(id)));
            listing.add_group(whole);
            listing.add_split(split, cursor.range);
        }
        listing.add_split(detached.ids.ids().to_vec(), cursor.range);
        Ok(listing)
    }

    /// Searches a head page by page, newest first.
    async fn list_head(
        &self,
        snapshot: &TenantSnapshot,
        cut: Cut,
        mut request: query::SearchRequest,
        plan: &SearchPlan,
        policy: &ExportPolicy,
    ) -> ReadResult<HeadCandidates> {
        let snapshot = snapshot.with_sources(Vec::new(), |shard| shard == cut.shard);
        let (mut ids, mut split, mut oldest) = (Vec::new(), Vec::new(), u64::MAX);
        loop {
            let mut missing = MissingSources::default();
            let search = SearchLeafQuery { request: &request, plan, deadline: None };
            let responses = self.context.query_heads(&snapshot, &search).await;
            let pages = collect_head_responses(responses, false, &mut missing)?;
            policy.check_sources(&missing)?;
            let (_, page) = pages.into_iter().next().unwrap_or_default();
            split.extend(decode_ids(&page.split_candidates)?);
            for found in &page.traces {
                ids.extend(TraceId::from_wire(&found.trace_id));
                oldest = oldest.min(found.start_unix_nanos);
            }
            if page.traces.len() < request.limit as usize {
                let range = TimeRange { start: UnixNanos(oldest), end: UnixNanos(u64::MAX) };
                let origin = TraceOrigin::Head(ShardId(cut.shard));
                let whole = TraceGroup { origin, range, ids, rows: None };
                return Ok(HeadCandidates { whole, split });
            }
            // The next page includes the oldest start, which further traces may share. An end of
            // zero would mean none.
            let end = oldest.max(request.start_unix_nanos).max(1);
            if end == request.end_unix_nanos {
                request.limit = request.limit.saturating_mul(2);
            }
            request.end_unix_nanos = end;
        }
    }

    /// Lists the next few blocks. This querier reads their indexes itself, because the response to
    /// a search would have a summary of every trace.
    pub(super) async fn list_blocks(&self, listing: &mut TraceListing) -> Result<(), ServiceError> {
        let (tenant, mut missing) = (&listing.snapshot.tenant, MissingSources::default());
        let view = self.context.snapshots.views.fresh_view(tenant, &mut missing).await?;
        listing.policy.check_sources(&missing)?;
        listing.blocks.sort_by_key(|block| view.object(tenant, &block.object).is_some());
        let count = listing.blocks.len().min(BLOCKS_AT_ONCE);
        let sources = self.context.blocks.sources(&listing.blocks[..count]);
        let (plan, has_logs, mut reads) = (&listing.plan, listing.has_logs, Vec::new());
        for source in &sources {
            reads.push(async move {
                let candidates = plan.find_candidates(source.as_ref()).await?;
                // Which span gets a log record depends on the others.
                let rows = match has_logs {
                    true => None,
                    false => plan.candidate_rows(source.as_ref(), &candidates).await?,
                };
                Ok((candidates, rows))
            });
        }
        let mut found = Vec::new();
        for (block, read) in listing.blocks.iter().zip(join_all(reads).await) {
            found.push(listing.unless_unreadable(block.object, read)?);
        }
        let blocks: Vec<BlockRef> = listing.blocks.drain(..count).collect();
        for (BlockRef { object, block, .. }, (candidates, rows)) in blocks.into_iter().zip(found) {
            let range = TimeRange { start: block.min_time, end: block.time_bound() };
            let ids = candidates.whole.iter().map(|trace| trace.id).collect();
            listing.add_group(TraceGroup { origin: TraceOrigin::Block(object), range, ids, rows });
            listing.add_split(candidates.split.iter().map(|trace| trace.id).collect(), range);
        }
        if !listing.has_blocks() && listing.one_in == 1 && listing.listed < SAMPLED_TRACES_MIN {
            let count = listing.spare_blocks.len().min(BLOCKS_AT_ONCE);
            listing.blocks.extend(listing.spare_blocks.drain(..count));
        }
        Ok(())
    }
}
