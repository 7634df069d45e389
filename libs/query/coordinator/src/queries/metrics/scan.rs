//! Counts the spans in the sources of one scope. Leaves count those of traces that are in a single
//! source, and this process counts those of split traces.

use async_trait::async_trait;
use clew_block::StepGrid;
use clew_engine::{LogPlan, MetricsPlan, PartialMetrics, SplitSet};
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{self as query, Inspected};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use clew_traceql::ParsedQuery;

use crate::cost::StepCost;
use crate::error::ReadResult;
use crate::fanout::context::QueryContext;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::{MetricsLeafQuery, decode_leaf_response};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::progress::SeriesProgress;
use crate::request::grid_range;
use crate::request::metrics::MetricsRequest;
use crate::shard_groups::{ShardQuery, TraceQuery, take_undeferred};
use crate::snapshot::block_ref::BlockRef;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};
use crate::split::detached::TracesWithLogsElsewhere;
use crate::split::paused::PausedTraces;

/// Number of blocks per querier that are read at a time. Their results are merged, and shown to
/// streaming clients, before the next ones are read.
const BLOCKS_AT_ONCE: usize = 128;

/// Series with more values than this are not shown while the query runs, only in the final
/// response.
const SHOWN_VALUES_MAX: u64 = 40_000;

/// One metrics function of a query, such as one side of a division.
#[derive(Clone)]
pub(crate) struct MetricsScan<'a> {
    pub(super) query: ParsedQuery,
    pub(super) request: query::MetricsRequest,
    pub(super) plan: MetricsPlan,
    pub(super) progress: SeriesProgress,
    /// The whole query, if its series can be streamed while it runs.
    pub(super) streamed: Option<&'a MetricsRequest>,
    /// Traces that are counted on their own.
    pub(super) skipped: SplitSet,
}

pub(super) fn with_grid(request: query::MetricsRequest, grid: StepGrid) -> query::MetricsRequest {
    query::MetricsRequest {
        after_unix_nanos: grid.after(),
        step_nanos: grid.step(),
        steps: grid.count(),
        ..request
    }
}

impl<'a> MetricsScan<'a> {
    /// `parsed` stands for the text of the request.
    pub(crate) fn new(
        context: &QueryContext,
        parsed: ParsedQuery,
        request: query::MetricsRequest,
    ) -> Result<Self, ServiceError> {
        let plan = MetricsPlan::new(&parsed, &request, context.config.query.samples_max)?;
        Ok(MetricsScan {
            query: parsed,
            request,
            plan,
            progress: SeriesProgress::default(),
            streamed: None,
            skipped: SplitSet::default(),
        })
    }

    /// A variant of the query, whose series are not streamed.
    pub(super) fn with_request(
        &self,
        scope: QueryScope<'_>,
        change: impl FnOnce(query::MetricsRequest) -> query::MetricsRequest,
    ) -> Result<MetricsScan<'a>, ServiceError> {
        let request = change(self.plan.request(&self.request));
        let scan = MetricsScan::new(scope.context, self.query.clone(), request)?;
        Ok(MetricsScan { progress: self.progress.clone(), skipped: self.skipped.clone(), ..scan })
    }

    /// Counts the spans in the range of the scope, which may be any part of the steps.
    pub(super) async fn count_spans(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let (skipped, whole) = (&self.skipped, self.plan.grid());
        let slices = scope.time_slices().into_iter();
        let grids = Vec::from_iter(slices.flat_map(|slice| whole.clip(slice.start.0, slice.end.0)));
        if grids == [*whole] {
            return scope.evaluate(self, skipped, missing).await;
        }
        let mut sum = MetricsSum::new(&self.plan);
        for grid in grids {
            let scan = self.with_request(scope, |request| with_grid(request, grid))?;
            let part = scope.with_range(grid_range(grid)).evaluate(&scan, skipped, missing).await?;
            sum.add(scope, vec![part]).await?;
            self.publish_progress(scope, &sum.partial).await?;
        }
        Ok(sum.partial)
    }

    /// Adds the spans of paused traces in the range of the scope to `partial`, which has skipped them.
    pub(super) async fn add_paused_traces(
        &self,
        scope: QueryScope<'_>,
        paused: &PausedTraces,
        partial: PartialMetrics,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let grids = self.plan.grid().clip(scope.range.start.0, scope.range.end.0);
        let Some(gathered) = paused.scope(scope) else { return Ok(partial) };
        let mut sum = MetricsSum::new(&self.plan);
        sum.add(scope, vec![partial]).await?;
        for grid in grids {
            let scan = self.with_request(scope, |request| with_grid(request, grid))?;
            let scan = MetricsScan { skipped: SplitSet::default(), ..scan };
            let mut part = PartialMetrics::empty(&scan.plan);
            part.split.extend(paused.0.keys());
            sum.add(scope, vec![scan.join(gathered, part, &scan.skipped, missing).await?]).await?;
        }
        Ok(sum.partial)
    }

    /// Runs the plan on all blocks and heads that it needs.
    async fn query_sources(
        &self,
        scope: QueryScope<'_>,
        plan: &MetricsPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let is_wide = !plan.split().is_empty() && plan.reads_outside_steps()
            || plan.needs_logs_of_split_traces() && scope.has_logs();
        let mut blocks = scope.blocks(is_wide, missing);
        if plan.uses_rollups() {
            blocks.extend(scope.snapshot.sampled_out_in(scope.range));
        }
        self.query_leaves(scope, plan, &blocks, missing).await
    }

    /// Runs the plan on some blocks and on all heads, and merges their results.
    pub(super) async fn query_leaves(
        &self,
        scope: QueryScope<'_>,
        plan: &MetricsPlan,
        blocks: &[BlockRef],
        missing: &mut MissingSources,
    ) -> ReadResult<PartialMetrics> {
        let (QueryScope { context, snapshot, last, .. }, progress) = (scope, &self.progress);
        progress.add_steps(blocks.len() + snapshot.cuts.len());
        let queriers = context.router.queriers().len().max(1);
        // All responses arrive together. Those of blocks get half as much memory as the sum, and so
        // do those of heads.
        let [block_plan, head_plan] =
            [queriers, snapshot.cuts.len()].map(|leaves| plan.with_memory_share(2 * leaves));
        let [request, head_request] = [&block_plan, &head_plan].map(|of| of.request(&self.request));
        let block_query = MetricsLeafQuery { request: &request, plan: &block_plan };
        let head_query = MetricsLeafQuery { request: &head_request, plan: &head_plan };
        let mut rounds = blocks.chunks(BLOCKS_AT_ONCE * queriers);
        let mut round = rounds.next().unwrap_or_default();
        let (mut responses, (heads, nanos)) = futures::join!(
            context.timed(context.query_blocks(snapshot, round, &block_query, missing)),
            context.timed(context.query_heads(snapshot, &head_query))
        );
        let heads = collect_head_responses(heads, last, missing)?;
        let mut heads_cost = StepCost { nanos, ..StepCost::new("count in heads", heads.len()) };
        heads.iter().for_each(|(_, part)| heads_cost.add(0, Some(&part.inspected)));
        let (mut sum, mut cost) =
            (MetricsSum::new(plan), StepCost::new("count in blocks", blocks.len()));
        sum.add(scope, heads.into_iter().map(|(_, part)| part).collect()).await?;
        progress.advance(snapshot.cuts.len());
        loop {
            let (parts, nanos) = (responses.0?, responses.1);
            cost.nanos = cost.nanos.saturating_add(nanos);
            parts.iter().for_each(|part| cost.add(0, Some(&part.inspected)));
            sum.add(scope, parts).await?;
            progress.advance(round.len());
            self.publish_progress(scope, &sum.partial).await?;
            let Some(next) = rounds.next() else { break };
            round = next;
            responses =
                context.timed(context.query_blocks(snapshot, round, &block_query, missing)).await;
        }
        scope.record(cost);
        scope.record(heads_cost);
        Ok(sum.partial)
    }

    /// Shows the current results to streaming clients.
    async fn publish_progress(
        &self,
        scope: QueryScope<'_>,
        partial: &PartialMetrics,
    ) -> Result<(), ServiceError> {
        let Some(metrics) =
            self.streamed.filter(|_| scope.is_whole && self.progress.is_update_due())
        else {
            return Ok(());
        };
        if partial.values().is_ok_and(|values| values <= SHOWN_VALUES_MAX) {
            let (partial, expr, window) = (partial.clone(), metrics.expr.clone(), metrics.window);
            let finish = move || partial.finish(window).map(|own| expr.combine(vec![own]));
            let mut series = scope.context.compute(finish).await??;
            // Clients keep every exemplar that they receive, but better ones may still be found.
            series.iter_mut().for_each(|series| series.exemplars.clear());
            self.progress.publish(series);
        }
        Ok(())
    }
}

/// The sum of the results so far, with its memory.
pub(super) struct MetricsSum {
    pub(super) partial: PartialMetrics,
    pub(super) reservation: MemoryReservation,
}

impl MetricsSum {
    pub(super) fn new(plan: &MetricsPlan) -> MetricsSum {
        MetricsSum {
            partial: PartialMetrics::empty(plan),
            reservation: memory_budget::new_reservation(),
        }
    }

    pub(super) async fn add(
        &mut self,
        scope: QueryScope<'_>,
        parts: Vec<PartialMetrics>,
    ) -> Result<(), ServiceError> {
        self.reservation.grow(parts.iter().map(PartialMetrics::bytes).sum()).await?;
        for part in parts {
            self.partial.merge_clipped(part)?;
        }
        // The span limit does not apply to spans that were counted from indexes.
        scope.context.check_cost(&Inspected { spans: 0, ..self.partial.inspected })?;
        Ok(self.reservation.set(self.partial.bytes()).await?)
    }
}

#[async_trait]
impl ShardQuery for MetricsScan<'_> {
    type Partial = PartialMetrics;

    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        // Which spans are stored twice does not depend on the query, so a snapshot is checked once.
        let is_plain = self.plan.is_local()
            && !self.plan.is_empty()
            && self.plan.log_plan().is_none()
            && grid_range(*self.plan.grid()) == scope.range;
        let checked = &scope.snapshot.doubled_traces;
        let doubled =
            checked.lock().iter().find(|(range, _)| is_plain && *range == scope.range).cloned();
        let (is_checked, mut split) = match doubled {
            Some((_, doubled)) => (true, doubled),
            None => (false, scope.split_set(missing).await?),
        };
        if !is_checked && self.plan.is_local() && (deferred.is_empty() || !split.is_empty()) {
            let plan = self.plan.reporting_span_ids(split.ids().iter().copied());
            let mut partial = self.query_sources(scope, &plan, missing).await?;
            split = partial.take_double_counted_traces().into_iter().collect();
            if is_plain && missing.is_empty() {
                checked.lock().push((scope.range, split.clone()));
            }
            if split.is_empty() && deferred.is_empty() {
                return Ok(partial);
            }
        }
        let plan = self.plan.with_split(split.ids().iter().chain(deferred.ids()).copied());
        let partial = self.query_sources(scope, &plan, missing).await?;
        self.join(scope, partial, deferred, missing).await
    }

    async fn merge(
        &self,
        scope: QueryScope<'_>,
        parts: [Self::Partial; 2],
    ) -> Result<Self::Partial, ServiceError> {
        let [mut sum, part] = parts;
        sum.merge(part)?;
        scope.context.check_cost(&Inspected { spans: 0, ..sum.inspected })?;
        self.publish_progress(scope, &sum).await?;
        Ok(sum)
    }

    fn bytes(partial: &PartialMetrics) -> u64 {
        partial.bytes()
    }

    fn message(&self) -> LeafOperation {
        LeafOperation::Metrics(self.plan.request(&self.request))
    }

    fn encode(partial: Self::Partial) -> Result<LeafResult, ServiceError> {
        Ok(LeafResult::Metrics(partial.encode()?))
    }

    fn decode(&self, answer: Option<LeafResult>) -> Result<Self::Partial, ServiceError> {
        decode_leaf_response(&MetricsLeafQuery { request: &self.request, plan: &self.plan }, answer)
    }
}

#[async_trait]
impl TraceQuery for MetricsScan<'_> {
    fn log_plan(&self) -> Option<&LogPlan> {
        self.plan.log_plan()
    }

    fn add_detached(&self, partial: &mut Self::Partial, traces: TracesWithLogsElsewhere) {
        partial.split.extend(traces.ids.ids());
    }

    async fn join(
        &self,
        scope: QueryScope<'_>,
        mut partial: Self::Partial,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let (context, plan) = (scope.context, &self.plan);
        let mut ids = take_undeferred(&mut partial.split, deferred).ids().to_vec();
        ids.retain(|id| !self.skipped.contains(id));
        let mut cost = StepCost::new("gather split traces", ids.len());
        let (mut pending, mut reservation) = (
            PendingSplitTraces::for_query(&ids, plan.log_plan(), plan.projection()),
            memory_budget::new_reservation(),
        );
        self.progress.add_steps(pending.steps());
        loop {
            reservation.set(partial.bytes()).await?;
            let next = scope.next_whole_traces(&mut pending, missing);
            let (next, nanos) = context.timed(next).await;
            cost.nanos = cost.nanos.saturating_add(nanos);
            let Some(mut whole) = next? else { break };
            // The rollups already count the dropped traces that a weight stands for.
            if plan.uses_rollups() {
                whole.weights.clear();
            }
            let count =
                |traces| context.blocks.engine().metrics_from_traces(traces, &whole.weights, plan);
            for part in count_skipping_damaged(whole.traces, missing, count).await? {
                cost.add(0, Some(&part.inspected));
                context.check_cost(&cost.inspected)?;
                partial.merge(part)?;
            }
            self.progress.advance(1);
        }
        scope.record(cost);
        Ok(partial)
    }
}
