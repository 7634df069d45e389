//! Decodes runs, and adds them up.

use std::ops::Range;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupSum};
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_rollup::{Minute, RollupSelection};
use clew_runtime::{ServiceError, memory_budget};
use futures::stream::{self, StreamExt};
use tokio::sync::Mutex;

use super::keys::{run_key, run_rollups};
use super::runs::{HEAD_SUMS_LEVEL, run_services};
use crate::rollup_cache::RollupReader;
use crate::rollup_cache::store::{DAMAGED, merge_error};
use crate::rollup_cache::subtotal_cache::SubtotalInput;

/// The chunks of one run that are in flight take up to this much memory.
const RUN_READ_BYTES: u64 = 4 << 20;

/// A run, and what to read of it.
type RunPart = (Run, RollupSelection);

impl RollupReader<'_> {
    /// What some runs add and retract.
    pub(super) async fn read_runs(
        self,
        runs: &[Run],
        selection: &RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        self.read_run_parts(select_from_runs(runs, selection), selection).await
    }

    /// Like [`Self::read_runs`], but uses and updates the cache of subtotals.
    pub(super) async fn read_runs_with_subtotal(
        self,
        runs: &[Run],
        selection: &RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        let Some(stable) = self.subtotal_minutes(selection) else {
            return self.read_runs(runs, selection).await;
        };
        let with_minutes = |minutes| RollupSelection { minutes, scope: None, ..selection.clone() };
        let Range { start, end } = selection.minutes;
        let (of_heads, mut checkpoint): (Vec<Run>, Vec<Run>) =
            runs.iter().partition(|run| run.level == HEAD_SUMS_LEVEL);
        let mut rest = select_from_runs(&of_heads, selection);
        for minutes in [start..stable.start, stable.end..end] {
            rest.extend(select_from_runs(&checkpoint, &with_minutes(minutes)));
        }
        let middle = &with_minutes(stable);
        checkpoint.retain(|run| select_from_run(run, middle).is_some());
        let inputs = Vec::from_iter(checkpoint.iter().map(|run| SubtotalInput {
            object: run_key(&self.scope.snapshot.tenant, run).into(),
            minutes: run.valid_from_minute..run.until_minute,
        }));
        let read = |unread: Vec<Range<Minute>>| {
            let select =
                |(run, minutes)| Some((run, select_from_run(&run, &with_minutes(minutes))?));
            self.read_run_parts(
                checkpoint.into_iter().zip(unread).filter_map(select).collect(),
                middle,
            )
        };
        let mut sum = Box::pin(self.read_subtotal(inputs, middle, read)).await?;
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(sum.bytes()).await?;
        let rest = self.read_run_parts(rest, selection).await?;
        let add = move || {
            sum.merge(rest);
            sum
        };
        self.scope.context.compute(add).await
    }

    /// Adds up some parts of `selection`. Deletes a run that is damaged, so that it is summed again.
    async fn read_run_parts(
        self,
        parts: Vec<RunPart>,
        selection: &RollupSelection,
    ) -> Result<PartialRollup, ServiceError> {
        let sums = [(); 2]
            .map(|()| (RollupSum::new(selection), Mutex::new(memory_budget::new_reservation())));
        let (context, mut reads) = (self.scope.context, Vec::new());
        for (run, selection) in parts {
            let selection = Arc::new(selection);
            for (stored, (sum, reservation)) in
                run_rollups(&self.scope.snapshot.tenant, &run).into_iter().zip(&sums)
            {
                let selection = Arc::clone(&selection);
                reads.extend((!stored.bytes.is_empty()).then_some(async move {
                    (self.read_stored_rollup(&stored, &selection, sum, reservation).await, stored)
                }));
            }
        }
        let at_once =
            usize::try_from(context.reads.query_limit() / 4 / RUN_READ_BYTES).unwrap_or(usize::MAX);
        let mut reads = stream::iter(reads).buffer_unordered(at_once.max(1));
        while let Some((read, stored)) = reads.next().await {
            let Err(error) = read? else { continue };
            if error.reason == DAMAGED {
                tracing::warn!(key = %stored.object, problem = %error, "deleting a damaged sum of rollups");
                self.store.delete(&stored.object).await.ok();
            }
            // Whatever the bucket says, the blocks may still have the answer.
            return Err(merge_error(error));
        }
        let [added, retracted] = sums.each_ref().map(|(sum, _)| sum.clone());
        context
            .compute(move || PartialRollup {
                rollup: added.take(),
                retracted: retracted.take(),
                ..PartialRollup::default()
            })
            .await
    }
}

/// The runs that may have cells of a selection.
fn select_from_runs(runs: &[Run], selection: &RollupSelection) -> Vec<RunPart> {
    runs.iter().filter_map(|run| Some((*run, select_from_run(run, selection)?))).collect()
}

fn select_from_run(run: &Run, selection: &RollupSelection) -> Option<RollupSelection> {
    let (start, end) = (selection.minutes.start.max(run.valid_from_minute), selection.minutes.end);
    // Without bounds, the run may answer from its longest steps.
    let first = if start <= run.from_minute { 0 } else { start };
    let minutes = first..if run.until_minute <= end { Minute::MAX } else { end };
    (start.max(run.from_minute) < end.min(run.until_minute)
        && run_services(run).overlaps(&selection.services))
    .then(|| RollupSelection { minutes, ..selection.clone() })
}
