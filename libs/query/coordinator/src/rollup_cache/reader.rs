//! Reads the rollup of a scope: finds the sums that its snapshot can use, [plans](super::plan), and adds up.

use std::sync::Arc;
use std::time::Duration;

use clew_engine::{PartialRollup, RollupPlan, RollupSum, SplitSet};
use clew_rollup::{CardinalityLimits, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::FutureExt;
use futures::stream::{self, StreamExt};

use super::checkpoints::keys::run_key;
use super::checkpoints::manifest::MatchedCheckpoint;
use super::plan::{SumPlan, SumTerm, has_dimensions};
use super::store::{RollupStore, damaged};
use crate::error::{ReadError, ReadResult};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;

/// Ranges of up to a megabyte are read concurrently: one for this much of a query's memory, within bounds.
const MEMORY_PER_READ: u64 = 4 << 20;
const READS_AT_ONCE: (u64, u64) = (4, 64);

pub(super) enum SumError {
    /// These objects are gone or damaged, so the sum has to be planned without them.
    Unreadable(Vec<Arc<str>>),
    Failed(ReadError),
}

impl<E: Into<ReadError>> From<E> for SumError {
    fn from(error: E) -> SumError {
        SumError::Failed(error.into())
    }
}

pub(crate) type ReservedSum = (PartialRollup, MemoryReservation);

#[derive(Clone, Copy)]
pub(crate) struct RollupReader<'a> {
    pub(crate) store: &'a RollupStore,
    pub(crate) scope: QueryScope<'a>,
    /// How old the request allows its data to be.
    pub(crate) max_age: Duration,
}

impl<'a> RollupReader<'a> {
    /// A reader for those who write sums.
    pub(crate) const fn new(store: &'a RollupStore, scope: QueryScope<'a>) -> RollupReader<'a> {
        RollupReader { store, scope, max_age: Duration::ZERO }
    }

    pub(crate) async fn read(
        self,
        plan: &RollupPlan,
        missing: &mut MissingSources,
    ) -> ReadResult<ReservedSum> {
        let QueryScope { context, snapshot, last, .. } = self.scope;
        snapshot.report_known_missing(plan.range(), missing);
        let (mut unreadable, mut with_heads) = (Vec::new(), None);
        loop {
            let snapshot = with_heads.as_ref().unwrap_or(snapshot);
            let scope = QueryScope::new(context, snapshot, plan.range(), last);
            let reader = RollupReader { scope, ..self };
            match reader.sum(plan, &unreadable, missing).boxed().await {
                Ok(sum) => return Ok(sum),
                Err(SumError::Failed(error)) => return Err(error),
                Err(SumError::Unreadable(objects)) => unreadable.extend(objects),
            }
            if with_heads.is_none() {
                with_heads = self.scope.snapshot_with_heads(missing).await?;
            }
        }
    }

    /// Also returns the checkpoint whose runs are in the plan, unless these are head sums.
    async fn plan(
        self,
        plan: &RollupPlan,
        unreadable: &[Arc<str>],
    ) -> (SumPlan, Option<MatchedCheckpoint>) {
        let (QueryScope { context, snapshot, .. }, tenant) =
            (self.scope, &self.scope.snapshot.tenant);
        let planned = |merged, runs| SumPlan::new(tenant, plan.selection(), merged, runs);
        if !has_dimensions(plan) {
            return (planned(&[], None), None);
        }
        let (merged, SumPlan { terms, uncovered, .. }) = self.find_merged(plan, unreadable).await;
        context.metrics.merged_rollup_reads.inc_by(terms.len() as u64);
        let mut checkpoint = None;
        if let (Some(first), Some(last), None) =
            (uncovered.first(), uncovered.last(), &snapshot.head_sums)
        {
            checkpoint = self.find_checkpoint(&plan.with_minutes(first.start..last.end)).await;
        }
        let is_unreadable = |run| unreadable.contains(&run_key(tenant, run).into());
        let of_checkpoint = checkpoint.as_ref().map(|of| (&*of.manifest.runs, of.from));
        let of_checkpoint = of_checkpoint.filter(|(runs, _)| !runs.iter().any(is_unreadable));
        let of_heads = snapshot.head_sums.as_ref().map(|sums| (&*sums.runs, sums.from_minute));
        (planned(&merged, of_heads.or(of_checkpoint)), checkpoint)
    }

    async fn sum(
        self,
        plan: &RollupPlan,
        unreadable: &[Arc<str>],
        missing: &mut MissingSources,
    ) -> Result<ReservedSum, SumError> {
        let (RollupReader { scope, .. }, selection) = (self, plan.selection());
        let (SumPlan { terms, from_runs, uncovered }, checkpoint) =
            self.plan(plan, unreadable).boxed().await;
        let newer = async {
            let mut sum = (PartialRollup::default(), memory_budget::new_reservation());
            for (minutes, of) in from_runs.iter().filter_map(|at| Some((at, checkpoint.as_ref()?)))
            {
                let part =
                    scope.read_unsummed(of, &plan.with_minutes(minutes.clone()), missing).await?;
                sum = self.add(sum, part).await?;
            }
            Ok::<_, ReadError>(sum)
        };
        let (sum, newer) = futures::join!(self.add_with_subtotal(&terms, selection), newer.boxed());
        let mut sum = self.add(sum?, newer?.0).await?;
        for minutes in uncovered {
            let (plan, none) = (plan.with_minutes(minutes), SplitSet::default());
            let part =
                scope.with_range(plan.range()).roll_up(&plan, &none, missing).boxed().await?;
            sum = self.add(sum, part).await?;
        }
        scope.context.metrics.checkpoint_reads.inc_by(from_runs.len() as u64);
        let ((mut sum, mut reservation), limits) = (sum, CardinalityLimits::of_sum(selection));
        // Subtracting last, no count is ever negative.
        let subtract = move || {
            if !sum.retracted.is_empty() {
                sum.rollup.subtract_limited(std::mem::take(&mut sum.retracted));
            }
            sum.rollup.limit_cardinality_to(&limits);
            (sum.bytes(), sum)
        };
        let (bytes, sum) = scope.context.compute(subtract).await?;
        reservation.set(bytes).await?;
        Ok((sum, reservation))
    }

    pub(super) async fn add(
        self,
        (mut sum, mut reservation): ReservedSum,
        part: PartialRollup,
    ) -> Result<ReservedSum, ServiceError> {
        reservation.grow(part.bytes()).await?;
        let add = move || {
            sum.merge(part);
            (sum, reservation)
        };
        self.scope.context.compute(add).await
    }

    /// What some terms add to a selection, and what they retract.
    pub(super) async fn add_terms(
        self,
        terms: &[SumTerm],
        selection: &RollupSelection,
    ) -> Result<ReservedSum, SumError> {
        let (RollupReader { store, .. }, context) = (self, self.scope.context);
        let at_once = context.reads.query_limit() / MEMORY_PER_READ;
        let at_once = usize::try_from(at_once.clamp(READS_AT_ONCE.0, READS_AT_ONCE.1)).unwrap_or(1);
        let directories =
            Vec::from_iter(terms.iter().map(|of| store.directory(&of.stored).boxed()));
        let directories: Vec<_> = stream::iter(directories).buffered(at_once).collect().await;
        let sums = [(); 2].map(|()| RollupSum::new(selection));
        let (mut reads, mut failures) = (Vec::new(), Vec::new());
        for (term, directory) in terms.iter().zip(directories) {
            let parts = directory.map(|of| of.reads(&term.selection(selection)));
            for (part, ranges) in
                parts.map_err(|why| failures.push((term, why))).unwrap_or_default()
            {
                let (part, sum) = (Arc::new(part), &sums[usize::from(term.is_subtracted)]);
                reads.extend(ranges.into_iter().map(|range| {
                    let (part, sum) = (Arc::clone(&part), sum.clone());
                    Box::pin(async move {
                        let chunks = store.chunks(&term.stored, range).await;
                        let add = move || sum.add_chunks(&chunks?, &part).map_err(damaged);
                        (term, context.compute(add).await)
                    })
                }));
            }
        }
        let mut reservation = memory_budget::new_reservation();
        let mut reads = stream::iter(reads).buffer_unordered(at_once);
        while failures.is_empty()
            && let Some((term, added)) = reads.next().await
        {
            failures.extend(added?.err().map(|why| (term, why)));
            reservation.set(sums.iter().map(RollupSum::bytes).sum()).await?;
        }
        drop(reads);
        if !failures.is_empty() {
            let mut objects = Vec::new();
            for (term, why) in failures {
                store.give_up(&term.stored, &why).await;
                objects.push(Arc::clone(&term.stored.object));
            }
            return Err(SumError::Unreadable(objects));
        }
        let [rollup, retracted] = context.compute(move || sums.map(RollupSum::take)).await?;
        let sum = PartialRollup { rollup, retracted, ..PartialRollup::default() };
        reservation.set(sum.bytes()).await?;
        Ok((sum, reservation))
    }
}
