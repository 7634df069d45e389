//! Starts the tasks that write sums.

use clew_runtime::StopToken;
use futures::future::BoxFuture;

use super::checkpoints::checkpointer::RollupCheckpointer;
use super::merged::merger::RollupMerger;
use super::writer::RollupCacheWriter;

impl RollupCacheWriter<'_> {
    /// Merging a day takes long, so checkpoints do not wait for it.
    pub async fn run(&self, stop: StopToken) {
        futures::join!(self.run_merges(stop.clone()), self.run_checkpoints(stop));
    }

    fn run_merges(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(RollupMerger::new(self).run(stop))
    }

    /// The part of [`RollupCacheWriter::run`] that writes checkpoints.
    pub fn run_checkpoints(&self, stop: StopToken) -> BoxFuture<'_, ()> {
        Box::pin(RollupCheckpointer::new(self).run(stop))
    }
}
