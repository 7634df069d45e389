//! Reads as much of a selection as possible from merged rollups.

use std::ops::Range;
use std::time::Duration;

use clew_engine::{PartialRollup, RollupPlan, RollupSum};
use clew_model::inject_bug;
use clew_rollup::{FamilySet, MINUTE_NANOS, Minute, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};
use futures::FutureExt;
use futures::stream::{self, StreamExt};
use tokio::sync::Mutex;

use super::key::{MergedRollupKey, parse_listing, tenant_prefix};
use super::period::time_range;
use crate::fanout::leaf_query::RollupLeafQuery;
use crate::fanout::scope::QueryScope;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::reader::has_dimensions;
use crate::rollup_cache::store::{DAMAGED, StoredRollup};
use crate::rollup_cache::subtotal_cache::{SubtotalInput, intersect};

/// Number of merged rollups that one query decodes concurrently.
const SLICES_AT_ONCE: usize = 3;

const LISTING_AGE_MAX: Duration = Duration::from_secs(30);

/// A part of a selection, and the merged rollup that has it.
#[derive(Clone)]
struct MergedRollupSlice {
    key: MergedRollupKey,
    stored: StoredRollup,
    minutes: Range<Minute>,
}

impl MergedRollupSlice {
    /// What it has of `minutes`, whose borders must be those of its steps.
    fn clip(&self, minutes: &Range<Minute>) -> Option<MergedRollupSlice> {
        let minutes = intersect(&self.minutes, minutes);
        (!minutes.is_empty()).then(|| MergedRollupSlice { minutes, ..self.clone() })
    }
}

enum SliceReadError {
    /// The query goes on without these.
    Unreadable(Vec<MergedRollupKey>),
    Failed(ServiceError),
}

impl From<ServiceError> for SliceReadError {
    fn from(error: ServiceError) -> SliceReadError {
        SliceReadError::Failed(error)
    }
}

impl RollupReader<'_> {
    /// The sum of what merged rollups have of the plan, and the remaining minutes.
    pub(crate) async fn sum_merged_rollups(
        self,
        plan: &RollupPlan,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<(RollupSum, Vec<Range<Minute>>), ServiceError> {
        let selection = plan.selection();
        let slices = self.current_slices(plan).await;
        let mut usable = self.slices_without_head_spans(plan, &slices).await;
        let sum = loop {
            let sum = RollupSum::new(selection);
            let added = self.add_slices_with_subtotal(&usable, selection, &sum, reservation);
            match Box::pin(added).await {
                Ok(()) => break sum,
                // A read that has failed halfway has spoilt the sum.
                Err(SliceReadError::Unreadable(keys)) => {
                    usable.retain(|of| !keys.contains(&of.key))
                }
                Err(SliceReadError::Failed(error)) => return Err(error),
            }
        };
        self.scope.context.metrics.merged_rollup_reads.inc_by(usable.len() as u64);
        let (mut remaining, mut next) = (Vec::new(), selection.minutes.start);
        for MergedRollupSlice { minutes, .. } in usable {
            remaining.push(next..minutes.start);
            next = minutes.end;
        }
        remaining.push(next..selection.minutes.end);
        remaining.retain(|minutes| !minutes.is_empty());
        Ok((sum, remaining))
    }

    /// Like [`Self::add_slices`], but uses and updates the cache of subtotals. `sum` must be empty.
    async fn add_slices_with_subtotal(
        self,
        slices: &[MergedRollupSlice],
        selection: &RollupSelection,
        sum: &RollupSum,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<(), SliceReadError> {
        let Some(stable) = self.subtotal_minutes(selection) else {
            return self.add_slices(slices, selection, sum, reservation).await;
        };
        let clip = |minutes| Vec::from_iter(slices.iter().filter_map(|slice| slice.clip(&minutes)));
        let ends = [0..stable.start, stable.end..Minute::MAX].map(clip).concat();
        let middle = &clip(stable);
        if let (Some(first), Some(last)) = (middle.first(), middle.last()) {
            let minutes = first.minutes.start..last.minutes.end;
            let selection = &RollupSelection { minutes, scope: None, ..selection.clone() };
            let inputs = Vec::from_iter(middle.iter().map(|slice| SubtotalInput {
                object: slice.stored.object.clone(),
                minutes: slice.minutes.clone(),
            }));
            let read = |unread: Vec<Range<Minute>>| async move {
                let unread =
                    Vec::from_iter(middle.iter().zip(unread).filter_map(|(of, at)| of.clip(&at)));
                let (sum, reservation) =
                    (RollupSum::new(selection), Mutex::new(memory_budget::new_reservation()));
                self.add_slices(&unread, selection, &sum, &reservation).await?;
                let rollup = self.scope.context.compute(move || sum.take()).await?;
                Ok::<_, SliceReadError>(PartialRollup { rollup, ..PartialRollup::default() })
            };
            let (subtotal, total) =
                (self.read_subtotal(inputs, selection, read).await?, sum.clone());
            self.scope.context.compute(move || total.add(subtotal.rollup)).await?;
            reservation.lock().await.set(sum.bytes()).await.map_err(ServiceError::from)?;
        }
        self.add_slices(&ends, selection, sum, reservation).await
    }

    async fn add_slices(
        self,
        slices: &[MergedRollupSlice],
        selection: &RollupSelection,
        sum: &RollupSum,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<(), SliceReadError> {
        let reads = slices.iter().map(|slice| {
            let part = RollupSelection { minutes: slice.minutes.clone(), ..selection.clone() };
            async move {
                (slice.key, self.read_stored_rollup(&slice.stored, &part, sum, reservation).await)
            }
            .boxed()
        });
        let mut reads = stream::iter(Vec::from_iter(reads)).buffer_unordered(SLICES_AT_ONCE);
        let mut failures = Vec::new();
        while let Some((key, read)) = reads.next().await {
            failures.extend(read?.err().map(|error| (key, error)));
        }
        for (key, error) in &failures {
            self.give_up(*key, error).await;
        }
        let keys = Vec::from_iter(failures.into_iter().map(|(key, _)| key));
        if keys.is_empty() { Ok(()) } else { Err(SliceReadError::Unreadable(keys)) }
    }

    /// Deletes a merged rollup that cannot be read, if it is damaged.
    async fn give_up(self, key: MergedRollupKey, error: &ServiceError) {
        if error.reason == DAMAGED {
            tracing::warn!(%key, problem = %error, "deleting a damaged merged rollup");
            // If this fails, the next query tries again.
            self.store.delete(&key.to_string()).await.ok();
        } else {
            tracing::debug!(problem = %error, "cannot read a merged rollup");
        }
    }

    /// Covers as much of a selection as possible, in ascending order and without overlaps. Longer
    /// periods are preferred. `stored` has the size of each, and the shortest periods first.
    async fn cover(
        self,
        selection: &RollupSelection,
        stored: Vec<(MergedRollupKey, u64)>,
    ) -> Vec<MergedRollupSlice> {
        let (mut uncovered, mut slices) = (vec![selection.minutes.clone()], Vec::new());
        for (key, size) in stored.into_iter().rev() {
            let period = key.period;
            let finest = period.steps(false)[0];
            if uncovered.iter().all(|gap| period.slice(selection, gap, finest).is_none()) {
                continue;
            }
            let stored = StoredRollup { object: key.to_string().into(), bytes: 0..size };
            let resolution = match self.store.directory(&stored).await {
                Ok(directory) => directory.resolution().max(finest),
                Err(error) => {
                    self.give_up(key, &error).await;
                    continue;
                }
            };
            for gap in std::mem::take(&mut uncovered) {
                let Some(minutes) = period.slice(selection, &gap, resolution) else {
                    uncovered.push(gap);
                    continue;
                };
                let ends = [gap.start..minutes.start, minutes.end..gap.end];
                uncovered.extend(ends.into_iter().filter(|end| !end.is_empty()));
                slices.push(MergedRollupSlice { key, stored: stored.clone(), minutes });
            }
        }
        slices.sort_by_key(|slice| slice.minutes.start);
        slices
    }

    /// The parts of the plan for which there is a merged rollup of exactly the snapshot's blocks.
    async fn current_slices(self, plan: &RollupPlan) -> Vec<MergedRollupSlice> {
        let QueryScope { context, snapshot, .. } = self.scope;
        let (selection, options) = (plan.selection(), plan.options());
        let bytes_min = context.config.merge_rollups_above.0;
        if !has_dimensions(plan)
            || bytes_min == 0
            || !snapshot.has_block_bytes(time_range(&selection.minutes), bytes_min)
        {
            return Vec::new();
        }
        let prefix = tenant_prefix(&snapshot.tenant);
        let listing = parse_listing(&*match self.store.cached_listing(&prefix, LISTING_AGE_MAX) {
            Some(listing) => listing,
            None => self.store.refresh_listing(&prefix).await,
        });
        let periods = listing.keys().map(|key| key.period).filter(|period| {
            period.start < selection.minutes.end && selection.minutes.start < period.minutes().end
        });
        let inputs = self.store.fingerprints.inputs(snapshot, periods, options, context.horizon());
        let current = inputs.iter().filter_map(|(period, inputs)| {
            let key = MergedRollupKey::new(&snapshot.tenant, *period, inputs.fingerprint);
            Some((key, *listing.get(&key)?))
        });
        self.cover(selection, Vec::from_iter(current)).await
    }

    /// The slices near which the heads have no spans, in ascending order. Usually that holds for all,
    /// so they are checked together first, and then by halves.
    async fn slices_without_head_spans(
        self,
        plan: &RollupPlan,
        slices: &[MergedRollupSlice],
    ) -> Vec<MergedRollupSlice> {
        let (mut found, mut pending) = (Vec::new(), vec![slices]);
        while let Some(slices) = pending.pop() {
            let (Some(first), Some(last)) = (slices.first(), slices.last()) else { continue };
            if !self.has_head_spans(plan, first.minutes.start..last.minutes.end).await {
                found.extend_from_slice(slices);
            } else if slices.len() > 1 {
                let (earlier, later) = slices.split_at(slices.len() / 2);
                pending.extend([later, earlier]);
            }
        }
        found
    }

    /// Whether a head may have spans within the trace horizon of these minutes.
    pub(super) async fn has_head_spans(self, plan: &RollupPlan, minutes: Range<Minute>) -> bool {
        inject_bug!("bug::merged_rollup_without_heads", return false);
        if self.scope.snapshot.head_sums.is_some() {
            return self.head_sums_hide(&minutes);
        }
        let horizon =
            u32::try_from(self.scope.context.horizon().div_ceil(MINUTE_NANOS)).unwrap_or(u32::MAX);
        let probe = RollupPlan::new(RollupSelection {
            minutes: minutes.start.saturating_sub(horizon)..minutes.end.saturating_add(horizon),
            families: FamilySet::NONE,
            ..RollupSelection::ALL
        });
        let probe = probe.with_options(plan.options().clone());
        let QueryScope { context, snapshot, .. } = self.scope;
        let mut heads = context.query_heads(snapshot, &RollupLeafQuery(&probe)).await;
        // Late log records may name failures, and are usage.
        if plan.counts_failures() || plan.counts_usage() {
            heads.extend(context.query_heads(&snapshot.logs(), &RollupLeafQuery(&probe)).await);
        }
        !heads.iter().all(|(_, head)| matches!(head, Ok(part) if part.inspected.spans == 0))
    }
}
