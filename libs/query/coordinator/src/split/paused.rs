//! Finds the traces that go on after a pause of more than the trace horizon, as delayed jobs do.
//!
//! No mark joins their fragments. But a trace has one root, so all its other fragments lack one. Such
//! fragments are listed from the trace tables, and looked up by ID unless their root is near. A query
//! leaves out the traces that turn out to be paused, and evaluates them on their own. A query that
//! reads log records does the same with spans that outlast the horizon, whose records may be as far away.

use std::collections::BTreeMap;

use clew_engine::{SearchPlan, SplitSet, ValueSelector};
use clew_model::time::{HOUR_NANOS, MINUTE_NANOS};
use clew_model::{TimeRange, TraceId, UnixNanos};
use clew_proto::query::v1::{FoundTrace, SearchRequest, SplitTraceExtent};
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, ParsedQuery, Query, Static};

use super::detached::ExtentsLeafQuery;
use crate::cost::StepCost;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{CopyPeriodLeafQuery, SearchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{ESTIMATED, MissingSources};
use crate::snapshot::block_ref::BlockRef;

/// Up to this many blocks, a tenant is small: its pauses may have any length.
const SMALL_TENANT_BLOCKS: usize = 1_024;

/// The longest pause in other tenants.
const PAUSE_NANOS_MAX: u64 = 24 * HOUR_NANOS;

/// The most blocks and traces whose tables are read: in the range, after it, and for a local query.
const RANGE_BUDGET: ListingBudget = ListingBudget { blocks: 16_384, traces: 20_000_000 };
const LATER_BUDGET: ListingBudget = ListingBudget { blocks: 1_024, traces: 2_000_000 };
const LOCAL_BUDGET: ListingBudget = ListingBudget { blocks: 32, traces: 200_000 };

/// With more blocks to list than this, it pays to ask the value indexes first.
const FEW_BLOCKS: usize = 8;

/// The most fragments without a near root that are looked up, and the same for a local query.
const ROOTLESS_MAX: usize = 16_384;
const LOCAL_ROOTLESS_MAX: usize = 1_024;

/// Ordinary split traces also have fragments without a root. Each raises the limit of the listing by one,
/// up to this many.
const SPLIT_TRACES_MAX: u64 = 1 << 17;

/// The most traces that are looked up in trace indexes, unless a search asks for more results.
const LOOK_UPS_MAX: usize = 256;

/// If blocks have no more traces than this, their filters are cheap enough for any number of look-ups.
const FILTERED_TRACES_MAX: u64 = 8_000_000;

/// For this long after its last span, the root of a trace is probably still on its way.
const IN_FLIGHT_NANOS: u64 = 2 * MINUTE_NANOS;

#[derive(Clone, Copy)]
struct ListingBudget {
    blocks: usize,
    traces: u64,
}

/// What a query needs to know about paused traces.
#[derive(Clone, Copy)]
pub(crate) struct PauseQuery<'a> {
    /// A trace that has a fragment which ends before this cannot get into the result.
    pub(crate) since: UnixNanos,
    pub(crate) selectors: &'a [ValueSelector],
    /// Whether a single span shows that its trace matches. A match within the range is then among
    /// `found`, and little is spent on the others.
    pub(crate) is_local: bool,
    /// Whether it depends on log records.
    pub(crate) reads_logs: bool,
    /// The results of a search so far.
    pub(crate) found: &'a [FoundTrace],
    /// How many results it asks for.
    pub(crate) limit: usize,
}

impl<'a> PauseQuery<'a> {
    /// For a query that looks at every trace in the range as a whole.
    pub(crate) const fn of_range(range: TimeRange, selectors: &'a [ValueSelector]) -> Self {
        let (since, is_local, reads_logs) = (range.start, false, false);
        PauseQuery { since, selectors, is_local, reads_logs, found: &[], limit: 0 }
    }
}

/// Paused traces that overlap the range of a query, with their periods.
#[derive(Debug, Default)]
pub(crate) struct PausedTraces(pub(crate) BTreeMap<TraceId, TimeRange>);

impl PausedTraces {
    pub(crate) fn ids(&self) -> SplitSet {
        self.0.keys().copied().collect()
    }

    /// The scope in which they are gathered. `None` if there are none.
    pub(crate) fn scope<'a>(&self, query: QueryScope<'a>) -> Option<QueryScope<'a>> {
        let range = self.0.values().copied().reduce(TimeRange::covering)?;
        Some(QueryScope { range, is_sparse: true, ..query })
    }
}

/// Says that the response may lack paused traces, or have judged them by a part. Every trace without a
/// root can be one, so this is no failure that a retry would cure.
pub(crate) fn report_unjoined(why: &str, missing: &mut MissingSources) {
    let why = format!("{why}, so some may be missing or judged by a part of their spans");
    missing.add(ESTIMATED, "traces with a pause of more than trace_horizon".to_owned(), why);
}

/// What is known of a trace from some of its fragments.
#[derive(Clone, Copy)]
struct KnownFragments {
    period: TimeRange,
    are_several: bool,
}

fn join_extents(
    extents: impl IntoIterator<Item = SplitTraceExtent>,
) -> BTreeMap<TraceId, KnownFragments> {
    let mut traces = BTreeMap::new();
    // Spans without timestamps belong to any time, and are marked when they arrive.
    for extent in extents.into_iter().filter(|extent| extent.start_unix_nanos > 0) {
        let Some(id) = TraceId::from_wire(&extent.trace_id) else { continue };
        let (start, end) = (UnixNanos(extent.start_unix_nanos), UnixNanos(extent.end_unix_nanos));
        let period = TimeRange { start, end };
        let join = |known: &mut KnownFragments| {
            *known = KnownFragments { period: known.period.covering(period), are_several: true };
        };
        let are_several = extent.spans_min < extent.spans_max;
        traces.entry(id).and_modify(join).or_insert(KnownFragments { period, are_several });
    }
    traces
}

/// The ID of a search result, and the period of its spans.
pub(crate) fn found_period(found: &FoundTrace) -> Option<(TraceId, TimeRange)> {
    let start = UnixNanos(found.start_unix_nanos);
    let end = UnixNanos(start.0.saturating_add(found.duration_nanos));
    Some((TraceId::from_wire(&found.trace_id)?, TimeRange { start, end }))
}

const fn nanos(period: TimeRange) -> u64 {
    period.end.0.saturating_sub(period.start.0)
}

/// One search for paused traces.
struct PauseSearch<'a> {
    scope: QueryScope<'a>,
    query: PauseQuery<'a>,
    now: UnixNanos,
    is_small_tenant: bool,
    /// The sources that could not be read. The query reports those near its range itself.
    unreadable: MissingSources,
    /// Whether a budget has left something out.
    is_cut: bool,
    paused: PausedTraces,
}

impl QueryScope<'_> {
    /// The paused traces that may change the result of a query.
    pub(crate) async fn paused_traces(
        self,
        query: PauseQuery<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<PausedTraces> {
        let (context, now) = (self.context, self.context.clock.now_unix());
        let long = Box::pin(self.traces_with_long_spans(query.reads_logs, missing)).await?;
        if !self.may_have_pauses(now) || Box::pin(self.is_before_all_spans()).await? {
            return Ok(long);
        }
        let small = ListingBudget { blocks: SMALL_TENANT_BLOCKS, traces: u64::MAX };
        let mut search = PauseSearch {
            scope: self.with_slow_blocks(None),
            query,
            now,
            is_small_tenant: self.blocks_within(TimeRange::ALL, small).is_some(),
            unreadable: MissingSources::default(),
            is_cut: false,
            paused: long,
        };
        let (outcome, nanos) = context.timed(Box::pin(search.run())).await;
        outcome?;
        let PauseSearch { unreadable, is_cut, paused, .. } = search;
        if !query.is_local && is_cut {
            report_unjoined(
                "there are too many blocks or traces without a root to look at",
                missing,
            );
        } else if !query.is_local && missing.is_empty() {
            missing.merge(unreadable);
        }
        if !paused.0.is_empty() {
            let kept = paused.0.len() as u64;
            self.record(StepCost { kept, nanos, ..StepCost::new("find paused traces", 0) });
        }
        Ok(paused)
    }

    /// The traces in the range that may have log records beyond its horizon, if a query `reads_logs`.
    pub(crate) async fn traces_with_long_spans(
        self,
        reads_logs: bool,
        missing: &mut MissingSources,
    ) -> ReadResult<PausedTraces> {
        let (horizon, near) = (self.context.horizon(), self.range_with_horizon());
        if !reads_logs || !self.snapshot.has_logs_outside(near) {
            return Ok(PausedTraces::default());
        }
        let is_long = FieldExpr::compare(
            FieldRef::intrinsic(Intrinsic::Duration),
            CompareOp::Gt,
            Static::Duration(i64::try_from(horizon).unwrap_or(i64::MAX)),
        );
        let long = ParsedQuery::from(Query::filter(is_long));
        let request = SearchRequest {
            tenant: self.snapshot.tenant.to_string(),
            query: long.text().to_owned(),
            start_unix_nanos: self.range.start.0,
            end_unix_nanos: self.range.end.0,
            limit: u32::try_from(LOOK_UPS_MAX + 1).unwrap_or(u32::MAX),
            spans_per_spanset: 1,
            ..SearchRequest::default()
        };
        let plan = SearchPlan::new(&long, &request)?;
        let query = SearchLeafQuery { request: &request, plan: &plan, deadline: None };
        let responses = self.query_leaves(&self.blocks(false, missing), &query, missing).await?;
        let found = responses.iter().flat_map(|response| &response.traces);
        let mut long = BTreeMap::from_iter(found.filter_map(found_period));
        if long.len() > LOOK_UPS_MAX {
            report_unjoined("too many spans outlast the horizon", missing);
            long = long.into_iter().take(LOOK_UPS_MAX).collect();
        }
        Ok(PausedTraces(long))
    }

    /// False if all blocks are so new that the marks join them, and so near that the query reads them.
    fn may_have_pauses(self, now: UnixNanos) -> bool {
        let (horizon, snapshot) = (self.context.horizon(), self.snapshot);
        let near = self.range.widened(horizon);
        let start = near.start.0.max(now.0.saturating_sub(horizon));
        let end = near.end.0.min(now.0.saturating_add(horizon / 2));
        let has_blocks = |start, end| {
            let mut blocks = snapshot.view.blocks_between(&snapshot.tenant, start, end);
            blocks.any(|(_, block)| block.spans > 0)
        };
        end < now.0
            || start > 0 && has_blocks(UnixNanos(0), UnixNanos(start - 1))
            || has_blocks(UnixNanos(end.saturating_add(1)), UnixNanos(u64::MAX))
    }

    /// Whether the range ends before any trace starts.
    async fn is_before_all_spans(self) -> ReadResult<bool> {
        let (earlier, none) = (
            TimeRange { start: UnixNanos(0), ..self.range },
            ListingBudget { blocks: 0, traces: 0 },
        );
        if self.blocks_within(earlier, none).is_none() || !self.snapshot.newer.is_empty() {
            return Ok(false);
        }
        let unreadable = &mut MissingSources::default();
        let heads = self.query_leaves(&[], &CopyPeriodLeafQuery, unreadable).await?;
        Ok(heads
            .iter()
            .filter_map(|head| head.period)
            .all(|it| it.start_unix_nanos > earlier.end.0))
    }

    /// The number of blocks with spans in a period, unless they exceed the budget.
    fn blocks_within(self, period: TimeRange, budget: ListingBudget) -> Option<usize> {
        let all =
            self.snapshot.view.blocks_between(&self.snapshot.tenant, period.start, period.end);
        let (mut blocks, mut traces) = (0, 0u64);
        for (_, block) in all.filter(|(_, block)| block.spans > 0) {
            (blocks, traces) = (blocks + 1, traces.saturating_add(block.traces));
            if blocks > budget.blocks || traces > budget.traces {
                return None;
            }
        }
        Some(blocks)
    }
}

impl PauseSearch<'_> {
    /// The period in which a trace that overlaps `period` may have fragments.
    const fn reach(&self, period: TimeRange) -> TimeRange {
        if self.is_small_tenant { TimeRange::ALL } else { period.widened(PAUSE_NANOS_MAX) }
    }

    async fn run(&mut self) -> ReadResult<()> {
        let PauseSearch { scope, query, .. } = *self;
        let reach = self.reach(scope.range);
        let from_since = TimeRange { start: query.since, ..reach };
        let few = ListingBudget { blocks: FEW_BLOCKS, traces: u64::MAX };
        if (self.is_small_tenant || !query.is_local)
            && scope.blocks_within(from_since, few).is_none()
            && let Some(ids) =
                scope.with_range(reach).traces_with_rare_value(query.selectors).await?
        {
            return self
                .look_up(ids.ids().iter().map(|id| (*id, scope.range)).collect(), true)
                .await;
        }
        let (mut rootless, mut with_root) = (BTreeMap::new(), BTreeMap::new());
        for found in query.found {
            let Some((id, period)) = found_period(found) else { continue };
            let has_root = found.metadata.as_ref().is_some_and(|it| !it.root_trace_name.is_empty());
            if has_root { &mut with_root } else { &mut rootless }.insert(id, period);
        }
        if !query.is_local || self.is_small_tenant {
            rootless.extend(self.list_rootless(from_since).await?);
        } else {
            self.is_cut = true;
        }
        // Otherwise, the listing has their later fragments.
        if self.is_cut {
            let recent = self.now.0.saturating_sub(scope.context.horizon());
            with_root.retain(|_, period| period.start.0 < recent);
            self.look_up(with_root, false).await?;
        }
        self.look_up(rootless, true).await
    }

    /// The blocks of `period` whose trace tables are within the budget.
    fn blocks_to_list(&mut self, period: TimeRange) -> Vec<BlockRef> {
        let scope = self.scope;
        let in_range = TimeRange { end: scope.range.end, ..period };
        let later = TimeRange { start: scope.range.end, ..period };
        let fits = |period, budget| scope.blocks_within(period, budget).is_some();
        let listed = match self.query.is_local {
            true => fits(period, LOCAL_BUDGET).then_some(period),
            false if !fits(in_range, RANGE_BUDGET) => None,
            false => Some(if fits(later, LATER_BUDGET) { period } else { in_range }),
        };
        self.is_cut |= listed != Some(period);
        listed.map(|period| scope.snapshot.blocks_in(period)).unwrap_or_default()
    }

    /// The traces with a fragment whose root is not near.
    async fn list_rootless(
        &mut self,
        period: TimeRange,
    ) -> ReadResult<BTreeMap<TraceId, TimeRange>> {
        let blocks = self.blocks_to_list(period);
        let (kept_max, marks) = match self.query.is_local {
            true => (LOCAL_ROOTLESS_MAX, 0),
            false => (ROOTLESS_MAX.max(self.query.limit), self.count_marks(&blocks)),
        };
        let limit = kept_max.saturating_add(marks);
        let query = ExtentsLeafQuery::Rootless { since: period.start, limit };
        let lists = self.scope.query_leaves(&blocks, &query, &mut self.unreadable).await?;
        self.is_cut |= lists.iter().any(|list| list.extents.len() > limit);
        let traces = join_extents(lists.into_iter().flat_map(|list| list.extents));
        let periods = traces.into_iter().map(|(id, known)| (id, known.period)).collect();
        let listed = self.keep_first(periods, limit);
        let distant = self.without_near_root(listed).await?;
        Ok(self.keep_first(distant, kept_max))
    }

    /// The number of split traces in some blocks and the heads, capped at [`SPLIT_TRACES_MAX`].
    fn count_marks(&self, blocks: &[BlockRef]) -> usize {
        let heads = self.scope.snapshot.head_split_ids.values().map(|ids| ids.ids().len() as u64);
        let marks: u64 = blocks.iter().map(|block| block.block.splits).chain(heads).sum();
        usize::try_from(marks.min(SPLIT_TRACES_MAX)).unwrap_or(0)
    }

    /// Leaves out the ordinary split traces.
    async fn without_near_root(
        &mut self,
        mut rootless: BTreeMap<TraceId, TimeRange>,
    ) -> ReadResult<BTreeMap<TraceId, TimeRange>> {
        let (scope, horizon) = (self.scope, self.scope.context.horizon());
        let Some(period) = rootless.values().copied().reduce(TimeRange::covering) else {
            return Ok(rootless);
        };
        let ids = Vec::from_iter(rootless.keys().copied());
        let near = scope.snapshot.blocks_in(period.widened(horizon));
        let near = scope.context.blocks.candidate_blocks(&near, &ids);
        let query = ExtentsLeafQuery::WithRoot(&ids);
        let lists = scope.query_leaves(&near, &query, &mut self.unreadable).await?;
        let roots = join_extents(lists.into_iter().flat_map(|list| list.extents));
        rootless.retain(|id, own| {
            roots.get(id).is_none_or(|root| nanos(root.period.covering(*own)) > horizon)
        });
        Ok(rootless)
    }

    /// Keeps up to `limit` traces: the results of the search, and then the oldest. Those that may still
    /// be in flight are too many to count as left out.
    fn keep_first(
        &mut self,
        traces: BTreeMap<TraceId, TimeRange>,
        limit: usize,
    ) -> BTreeMap<TraceId, TimeRange> {
        if traces.len() <= limit {
            return traces;
        }
        let found = self.query.found.iter().filter_map(|it| TraceId::from_wire(&it.trace_id));
        let (found, mut traces) = (SplitSet::from_iter(found), Vec::from_iter(traces));
        traces.sort_by_key(|(id, period)| (!found.contains(id), period.end));
        let settled = self.now.0.saturating_sub(IN_FLIGHT_NANOS);
        self.is_cut |= traces.drain(limit..).any(|(_, period)| period.end.0 < settled);
        traces.into_iter().collect()
    }

    /// Looks for the other fragments of traces, and notes the paused ones among them.
    async fn look_up(
        &mut self,
        mut traces: BTreeMap<TraceId, TimeRange>,
        may_start_earlier: bool,
    ) -> ReadResult<()> {
        let scope = self.scope;
        let Some(known) = traces.values().copied().reduce(TimeRange::covering) else {
            return Ok(());
        };
        let reach = self.reach(known);
        let reach =
            if may_start_earlier { reach } else { TimeRange { start: known.start, ..reach } };
        let filtered = ListingBudget { blocks: SMALL_TENANT_BLOCKS, traces: FILTERED_TRACES_MAX };
        if scope.blocks_within(reach, filtered).is_none() {
            let limit = if self.query.is_local { self.query.found.len() } else { LOOK_UPS_MAX };
            traces = self.keep_first(traces, limit.max(self.query.limit));
        }
        let ids = Vec::from_iter(traces.into_keys());
        let blocks = scope.blocks_with_traces(&scope.snapshot.blocks_in(reach), &ids).await;
        let extents = scope.extents(&blocks, &ids, &mut self.unreadable).await?;
        scope.context.blocks.cache_filters(&blocks);
        for (id, KnownFragments { period, are_several }) in join_extents(extents) {
            if are_several
                && nanos(period) > scope.context.horizon()
                && scope.range.overlaps(period.start, period.end)
            {
                self.paused.0.insert(id, period);
            }
        }
        Ok(())
    }
}
