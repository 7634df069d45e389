//! Counts split traces as a whole: from their span trees or, if these are not enough, from their
//! spans.

use std::ops::Range;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupPlan, SplitSet, count_span_trees};
use clew_model::{Trace, TraceId, inject_bug};
use clew_rollup::{Minute, to_minute};
use clew_runtime::memory_budget::{self, MemoryReservation};

use crate::cost::StepCost;
use crate::error::{ReadError, ReadResult};
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::split::batches::{PendingSplitTraces, count_skipping_damaged};
use crate::split::fetch::exceeds_fetch_limit;
use crate::split::logs::LogAttachment;

/// Number of traces whose span trees are requested in one step. This is large, because each step
/// reads the span names of every source again.
const SPAN_TREES_AT_ONCE: usize = 4096;

#[derive(Clone, Copy)]
pub(super) struct SplitTraceCounter<'a> {
    pub(super) scope: QueryScope<'a>,
    pub(super) plan: &'a RollupPlan,
}

impl SplitTraceCounter<'_> {
    /// The rollup of the whole traces, and the retraction of what summed sources have of them.
    ///
    /// If a summed block cannot be read, the traces stay as they were summed up to its last
    /// minute. Their newer spans in these minutes may be retries, and a partial count may be too
    /// low, but not too high.
    pub(super) async fn join(
        self,
        split: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<(PartialRollup, MemoryReservation)> {
        let (mut whole, mut reservation) = self.count(split, missing).await?;
        let summed = self.scope.snapshot.summed_sources();
        inject_bug!("bug::checkpoint_without_retractions", let summed = None);
        if let Some(summed) = summed {
            let counter = SplitTraceCounter { scope: self.scope.with_snapshot(&summed), ..self };
            let mut unread = MissingSources::default();
            let (retracted, _reservation) = counter.count(split, &mut unread).await?;
            let later = counter.minutes_after(&unread);
            inject_bug!("bug::incomplete_retraction", let later = None);
            missing.merge(unread);
            if let Some(later) = later {
                if later.is_empty() {
                    return Ok((PartialRollup::default(), memory_budget::new_reservation()));
                }
                drop((whole, reservation));
                let plan = &self.plan.with_minutes(later);
                return Box::pin(SplitTraceCounter { plan, ..self }.join(split, missing)).await;
            }
            let cancel = move || {
                whole.retracted = retracted.rollup;
                whole.rollup.cancel_equal_cells(&mut whole.retracted);
                whole
            };
            whole = self.scope.context.compute(cancel).await?;
            reservation.set(whole.bytes()).await?;
        }
        Ok((whole, reservation))
    }

    /// The minutes of the plan that come after all unread blocks, unless that is all of them.
    fn minutes_after(self, unread: &MissingSources) -> Option<Range<Minute>> {
        if unread.is_empty() {
            return None;
        }
        let blocks = self.scope.snapshot.blocks_with_spans_or_logs(self.plan.range());
        let blocks = blocks.iter().filter(|block| unread.contains(&block.display_name()));
        let last = blocks.map(|block| to_minute(block.block.max_time.0)).max()?;
        let minutes = &self.plan.selection().minutes;
        (last >= minutes.start).then_some(last.saturating_add(1)..minutes.end)
    }

    async fn count(
        self,
        split: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<(PartialRollup, MemoryReservation)> {
        let (mut sum, mut reservation) =
            (PartialRollup::default(), memory_budget::new_reservation());
        let mut pending = Vec::from_iter(split.ids().chunks(SPAN_TREES_AT_ONCE).rev());
        while let Some(ids) = pending.pop() {
            let part = match self.count_span_trees(ids, missing).await {
                Ok(part) => part,
                // Unlike spans, span trees tell the rules of their blocks. So whether a trace is
                // counted from them must not depend on the others.
                Err(ReadError::Failed(error)) if exceeds_fetch_limit(&error) && ids.len() > 1 => {
                    pending.extend(ids.chunks(ids.len().div_ceil(2)));
                    continue;
                }
                Err(ReadError::Failed(error)) if exceeds_fetch_limit(&error) => {
                    PartialRollup { split: ids.to_vec(), ..PartialRollup::default() }
                }
                Err(error) => return Err(error),
            };
            sum.merge(part);
            reservation.set(sum.bytes()).await?;
        }
        self.count_spans(&mut sum, &mut reservation, missing).await?;
        Ok((sum, reservation))
    }

    /// The result lists the traces that could not be counted.
    async fn count_span_trees(
        self,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> ReadResult<PartialRollup> {
        let SplitTraceCounter { scope: scope @ QueryScope { context, .. }, plan } = self;
        let (query, mut not_read) = (
            FetchLeafQuery { ids, detail: FetchDetail::SpanTrees(plan.options()) },
            MissingSources::default(),
        );
        let found = scope.gather_fragments(query, &mut not_read).await?;
        missing.merge(not_read);
        let (rest, plan) = (SplitSet::from_iter(found.unevaluated), plan.clone());
        let count = move || {
            let is_wanted = |id: &TraceId| !rest.contains(id);
            let (rollup, mut split) = count_span_trees(&found.span_trees, &plan, is_wanted);
            split.extend(rest.ids());
            PartialRollup { rollup, split, inspected: found.inspected, ..PartialRollup::default() }
        };
        Ok(context.compute(count).await?)
    }

    /// Gathers the remaining traces a few at a time, and counts them.
    async fn count_spans(
        self,
        sum: &mut PartialRollup,
        reservation: &mut MemoryReservation,
        missing: &mut MissingSources,
    ) -> ReadResult<()> {
        let SplitTraceCounter { scope: scope @ QueryScope { context, .. }, plan } = self;
        let mut ids = std::mem::take(&mut sum.split);
        ids.sort_unstable();
        let mut cost = StepCost::new("gather split traces", ids.len());
        let mut pending = PendingSplitTraces::new(&ids)
            .with_logs(plan.counts_failures().then_some(LogAttachment::Apart));
        while let Some(whole) = scope.next_whole_traces(&mut pending, missing).await? {
            let (engine, logs) = (context.blocks.engine(), Arc::<[Trace]>::from(whole.carriers));
            let count =
                |traces| engine.rollup_from_traces_with_logs(traces, Arc::clone(&logs), plan);
            for part in count_skipping_damaged(whole.traces, missing, count).await? {
                cost.add(0, Some(&part.inspected));
                context.check_cost(&cost.inspected)?;
                sum.merge(part);
            }
            reservation.set(sum.bytes()).await?;
        }
        Ok(())
    }
}
