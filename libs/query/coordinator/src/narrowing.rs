//! Narrows a query that needs a rare value to the sources of the few traces that have it.
//!
//! 1. Value indexes rule out most blocks.
//! 2. The other blocks and the heads list the traces with the value.
//! 3. Trace indexes and filters find all blocks of these traces.
//!
//! The query then runs on these blocks as if there were no others. It sees every fragment and every mark
//! of the traces that can match, and any other trace lacks the value, however little of it is seen.

use std::collections::{BTreeMap, BTreeSet};

use clew_catalog::{ObjectKey, ShardId};
use clew_engine::{SearchPlan, SplitSet, ValueSelector};
use clew_model::{TimeRange, TraceId, UnixNanos, inject_bug};
use clew_proto::query::v1::{Inspected, SearchRequest};
use futures::future::join_all;
use futures::stream::{self, StreamExt};

use crate::cost::StepCost;
use crate::error::ReadResult;
use crate::fanout::leaf_query::SearchLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::skip_index::ValueCandidates;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;
use crate::split::paused::found_period;

/// Maximum number of selectors that are looked up, in search of one that leaves few blocks.
const SELECTORS_MAX: usize = 3;
const FEW_BLOCKS: usize = 8;

/// Narrowing pays if it leaves one in this many of the blocks in the range, or of those in its horizon,
/// whose marks would be read.
const RANGE_DIVISOR: usize = 2;
const HORIZON_DIVISOR: usize = 8;

/// Each trace costs a look-up by ID, so there may be one for this many blocks, within these bounds.
const BLOCKS_PER_TRACE: usize = 4;
const TRACES_MAX: (usize, usize) = (64, 256);

/// Number of traces whose blocks are looked for concurrently.
const TRACES_AT_ONCE: usize = 16;

/// Where the traces are that can match a query.
pub(crate) enum MatchLocation {
    Anywhere,
    /// They all overlap this part of the range.
    Period(TimeRange),
    Sources(Box<NarrowedSources>),
}

impl MatchLocation {
    /// The sources of `scope` that a query of its whole range needs.
    pub(crate) fn narrow<'a>(&'a self, scope: QueryScope<'a>) -> QueryScope<'a> {
        match self {
            MatchLocation::Sources(sources) => scope.narrowed_to(&sources.snapshot),
            MatchLocation::Anywhere | MatchLocation::Period(_) => scope,
        }
    }
}

pub(crate) struct NarrowedSources {
    pub(crate) snapshot: TenantSnapshot,
    /// What it took to find them.
    pub(crate) inspected: Inspected,
}

/// Whether the result of a query says where sampling has removed spans, which leaves report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ThinnedBlocks {
    Ignored,
    Reported,
}

/// The traces that pass a selector.
#[derive(Default)]
struct SelectedTraces {
    /// With the period of one fragment.
    periods: BTreeMap<TraceId, TimeRange>,
    is_in_heads: bool,
    inspected: Inspected,
}

fn period_of(block: &BlockRef) -> TimeRange {
    TimeRange { start: block.block.min_time, end: block.block.time_bound() }
}

/// How many traces are worth looking up, instead of reading this many blocks.
fn traces_max(blocks: usize) -> usize {
    (blocks / BLOCKS_PER_TRACE).clamp(TRACES_MAX.0, TRACES_MAX.1)
}

impl QueryScope<'_> {
    /// The traces near the range that have a value which the query needs, if they are few.
    pub(crate) async fn traces_with_rare_value(
        self,
        selectors: &[ValueSelector],
    ) -> ReadResult<Option<SplitSet>> {
        let Some((selector, candidates, blocks)) = self.choose_selector(selectors).await else {
            return Ok(None);
        };
        let traces_max = traces_max(blocks);
        let selected = self.select_traces(selector, &candidates.blocks, traces_max + 1).await?;
        let few = selected.filter(|selected| selected.periods.len() <= traces_max);
        Ok(few.map(|selected| selected.periods.into_keys().collect()))
    }

    /// `selectors` are those of the query.
    pub(crate) async fn locate_matches(
        self,
        selectors: &[ValueSelector],
        thinned: ThinnedBlocks,
    ) -> ReadResult<MatchLocation> {
        let (started, horizon) = (self.context.clock.monotonic(), self.context.horizon());
        let Some((selector, candidates, blocks)) = self.choose_selector(selectors).await else {
            return Ok(MatchLocation::Anywhere);
        };
        let traces_max = traces_max(blocks);
        let Some(selected) =
            self.select_traces(selector, &candidates.blocks, traces_max + 1).await?
        else {
            return Ok(MatchLocation::Anywhere);
        };
        if selected.periods.len() > traces_max {
            let period = candidates.blocks.iter().map(period_of).reduce(TimeRange::covering);
            let near = period.filter(|_| !selected.is_in_heads).map(|it| it.widened(horizon));
            let (start, end) =
                near.map_or((self.range.start, self.range.end), |it| (it.start, it.end));
            let within = |time: UnixNanos| time.clamp(self.range.start, self.range.end);
            return Ok(MatchLocation::Period(TimeRange { start: within(start), end: within(end) }));
        }
        let mut objects = self.objects_with_traces(&selected.periods, &candidates.blocks).await;
        if thinned == ThinnedBlocks::Reported {
            objects.extend(self.possibly_thinned(&candidates));
        }
        let shards = self.shards_of(selected.periods.keys().copied());
        let has_head = |shard| shards.as_ref().is_none_or(|all| all.contains(&ShardId(shard)));
        let blocks_left = self.snapshot.blocks_of_objects(&objects);
        let took = self.context.clock.monotonic().saturating_sub(started);
        self.record(StepCost {
            kept: selected.periods.len() as u64,
            inspected: selected.inspected,
            nanos: u64::try_from(took.as_nanos()).unwrap_or(u64::MAX),
            ..StepCost::new("find traces by value index", candidates.blocks.len())
        });
        let snapshot = self.snapshot.with_sources(blocks_left, has_head);
        Ok(MatchLocation::Sources(Box::new(NarrowedSources {
            snapshot,
            inspected: selected.inspected,
        })))
    }

    /// The selector that leaves the fewest blocks, if that pays. Also returns how many there were.
    async fn choose_selector(
        self,
        selectors: &[ValueSelector],
    ) -> Option<(&ValueSelector, ValueCandidates, usize)> {
        let QueryScope { context, snapshot, range, .. } = self;
        let (near, mut best) = (range.widened(context.horizon()), None::<(_, ValueCandidates, _)>);
        for selector in selectors.iter().take(SELECTORS_MAX) {
            let mut blocks = snapshot.select_blocks(near, |block| block.spans > 0);
            if selector.reads_logs {
                blocks.extend(snapshot.logs().select_blocks(near, |block| block.spans > 0));
            }
            let is_in_range =
                |it: &&BlockRef| range.overlaps(period_of(it).start, period_of(it).end);
            let (all, in_range) = (blocks.len(), blocks.iter().filter(is_in_range).count());
            let candidates =
                context.indexes.look_up_values(snapshot, blocks, &selector.clauses).await;
            let left = candidates.blocks.len();
            if left < all
                && left <= usize::max(in_range / RANGE_DIVISOR, all / HORIZON_DIVISOR)
                && best.as_ref().is_none_or(|(_, best, _)| left < best.blocks.len())
            {
                best = Some((selector, candidates, all));
                if left <= FEW_BLOCKS {
                    break;
                }
            }
        }
        best
    }

    /// Up to `limit` traces of the candidates and the heads, or more. `None` if a source cannot be read, which
    /// the query itself will report.
    async fn select_traces(
        self,
        selector: &ValueSelector,
        candidates: &[BlockRef],
        limit: usize,
    ) -> ReadResult<Option<SelectedTraces>> {
        let request = SearchRequest {
            tenant: self.snapshot.tenant.to_string(),
            query: selector.query.text().to_owned(),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        let plan = SearchPlan::new(&selector.query, &request)?;
        let query = SearchLeafQuery { request: &request, plan: &plan, deadline: None };
        let mut heads = self.snapshot.with_sources(Vec::new(), |_| true);
        if selector.reads_logs {
            heads.cuts.extend(self.snapshot.logs().cuts);
        }
        let (mut of_blocks, mut of_heads) = (MissingSources::default(), MissingSources::default());
        let (in_blocks, in_heads) = futures::join!(
            self.context.query_blocks(self.snapshot, candidates, &query, &mut of_blocks),
            self.with_snapshot(&heads).query_leaves(&[], &query, &mut of_heads)
        );
        let (in_blocks, in_heads) = (in_blocks?, in_heads?);
        let (mut selected, mut cost) = (SelectedTraces::default(), StepCost::default());
        selected.is_in_heads = in_heads.iter().any(|response| !response.traces.is_empty());
        for response in in_blocks.iter().chain(&in_heads) {
            cost.add(0, response.inspected.as_ref());
            selected.periods.extend(response.traces.iter().filter_map(found_period));
        }
        selected.inspected = cost.inspected;
        Ok((of_blocks.is_empty() && of_heads.is_empty()).then_some(selected))
    }

    /// The shards that may have spans of these traces. `None` for all.
    fn shards_of(self, ids: impl Iterator<Item = TraceId>) -> Option<BTreeSet<ShardId>> {
        Some(self.traces_by_shard(&Vec::from_iter(ids))?.into_keys().collect())
    }

    async fn objects_with_traces(
        self,
        traces: &BTreeMap<TraceId, TimeRange>,
        candidates: &[BlockRef],
    ) -> BTreeSet<ObjectKey> {
        let mut searches = Vec::new();
        for (id, period) in traces {
            searches.push(Box::pin(self.objects_with_trace(*id, *period, candidates)));
        }
        stream::iter(searches).buffered(TRACES_AT_ONCE).concat().await.into_iter().collect()
    }

    /// The objects that may have spans or log records of a trace: among the candidates, and within the
    /// horizon of any that has some.
    async fn objects_with_trace(
        self,
        id: TraceId,
        mut period: TimeRange,
        candidates: &[BlockRef],
    ) -> Vec<ObjectKey> {
        let QueryScope { context, snapshot, .. } = self;
        let (shards, logs) = (self.shards_of([id].into_iter()), snapshot.logs());
        let (mut found, mut seen, mut blocks) = (Vec::new(), BTreeSet::new(), candidates.to_vec());
        loop {
            let near = period.widened(context.horizon());
            inject_bug!("bug::value_has_whole_trace", let near = TimeRange { start: UnixNanos(0), end: UnixNanos(0) });
            blocks
                .extend([snapshot, &logs].into_iter().flat_map(|of| of.blocks_for_trace(near, id)));
            blocks.retain(|block| {
                shards.as_ref().is_none_or(|all| all.contains(&block.object.shard()))
                    && seen.insert((block.object, block.block.offset))
            });
            let possible = context.blocks.candidate_blocks(&std::mem::take(&mut blocks), &[id]);
            let possible = context
                .indexes
                .look_up_traces(snapshot, possible, |_| std::slice::from_ref(&id))
                .await;
            let (sources, ids) = (context.blocks.sources(&possible), SplitSet::from_iter([id]));
            let mut reads = Vec::new();
            for source in &sources {
                reads.push(source.possible_traces(&ids));
            }
            let (filtered, before) = (join_all(reads).await, found.len());
            context.blocks.cache_filters(&possible);
            for (block, passed) in possible.iter().zip(filtered) {
                // The query reports a block that cannot be read.
                if !passed.is_ok_and(|ids| ids.is_empty()) {
                    found.push(block.object);
                    period = period.covering(period_of(block));
                }
            }
            if found.len() == before {
                return found;
            }
        }
    }

    /// Enough blocks of the range to tell from when to when sampling has removed spans.
    fn possibly_thinned(self, candidates: &ValueCandidates) -> Vec<ObjectKey> {
        let in_range = self.snapshot.select_blocks(self.range, |block| block.spans > 0);
        let known = BTreeSet::from_iter(candidates.thinned.iter().copied());
        let thinned = || in_range.iter().filter(|block| known.contains(&block.object));
        let first = thinned().min_by_key(|block| block.block.min_time);
        let last = thinned().max_by_key(|block| block.block.max_time);
        let merged = candidates.blocks.iter().filter(|block| block.object.flushed().is_none());
        merged.chain(first).chain(last).map(|block| block.object).collect()
    }
}
