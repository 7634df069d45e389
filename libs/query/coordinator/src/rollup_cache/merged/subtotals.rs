//! Keeps what merged rollups add up to in the middle of a time range, so that a refresh only decodes
//! the minutes at both ends. The key of a merged rollup changes with its contents, so a subtotal is right
//! for as long as a query chooses the same slices.

use std::ops::Range;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupSum};
use clew_rollup::{Minute, RollupSelection};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;
use tokio::sync::Mutex;

use super::key::MergedRollupKey;
use super::reader::MergedRollupSlice;
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::subtotal_cache::{Subtotal, SubtotalInputs};

impl RollupReader<'_> {
    /// Like [`Self::add_slices`], but uses and updates the cache. `sum` must be empty.
    pub(super) async fn add_slices_with_subtotal(
        self,
        slices: &[MergedRollupSlice],
        selection: &RollupSelection,
        sum: &RollupSum,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<Vec<MergedRollupKey>, ServiceError> {
        let Some(stable) = self.subtotal_minutes(selection) else {
            return self.add_slices(slices, selection, sum, reservation).await;
        };
        let middle = clip(slices, &stable);
        let unreadable = self.add_subtotal(&middle, selection, sum, reservation).await?;
        if !unreadable.is_empty() {
            return Ok(unreadable);
        }
        let ends = [0..stable.start, stable.end..Minute::MAX].map(|end| clip(slices, &end));
        self.add_slices(&ends.concat(), selection, sum, reservation).await
    }

    async fn add_subtotal(
        self,
        slices: &[MergedRollupSlice],
        selection: &RollupSelection,
        sum: &RollupSum,
        reservation: &Mutex<MemoryReservation>,
    ) -> Result<Vec<MergedRollupKey>, ServiceError> {
        let (Some(first), Some(last)) = (slices.first(), slices.last()) else {
            return Ok(Vec::new());
        };
        let (cache, context) = (&self.store.subtotals, self.scope.context);
        let (tenant, minutes) =
            (&self.scope.snapshot.tenant, first.minutes.start..last.minutes.end);
        let selection =
            RollupSelection { minutes: minutes.clone(), scope: None, ..selection.clone() };
        let inputs = slices.iter().map(|of| (Arc::clone(&of.stored.object), of.minutes.clone()));
        let (inputs, total) = (SubtotalInputs::MergedRollups(inputs.collect()), sum.clone());
        if let Some(known) = cache.get(tenant, &selection).filter(|of| of.inputs == inputs) {
            reservation.lock().await.set(known.bytes).await?;
            context.compute(move || total.add(known.sum.rollup.clone())).await?;
            return Ok(Vec::new());
        }
        let middle = RollupSum::new(&selection);
        let unreadable = self.add_slices(slices, &selection, &middle, reservation).await?;
        if !unreadable.is_empty() {
            return Ok(unreadable);
        }
        let bytes_max = cache.subtotal_bytes_max;
        let add = move || {
            let sum = PartialRollup { rollup: middle.take(), ..PartialRollup::default() };
            let subtotal = Subtotal::copy_if_it_fits(&sum, minutes, inputs, bytes_max);
            total.add(sum.rollup);
            subtotal
        };
        if let Some(subtotal) = context.compute(add).await? {
            cache.insert(tenant, selection, subtotal);
        }
        Ok(Vec::new())
    }
}

/// What some slices have of `minutes`, whose borders must be those of their steps.
fn clip(slices: &[MergedRollupSlice], minutes: &Range<Minute>) -> Vec<MergedRollupSlice> {
    let clipped = slices.iter().map(|slice| MergedRollupSlice {
        minutes: slice.minutes.start.max(minutes.start)..slice.minutes.end.min(minutes.end),
        ..slice.clone()
    });
    clipped.filter(|slice| !slice.minutes.is_empty()).collect()
}
