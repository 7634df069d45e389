//! Keeps the batches that a leader has read, so that its head need not read them again.

use std::collections::VecDeque;

use bytes::Bytes;
use clew_proto::shard::v1::PayloadReference;

use super::ReferencedBatch;

/// The batches whose references this leader has proposed, in that order, until its head has them.
#[derive(Debug, Default)]
pub(crate) struct ProposedBatches {
    batches: VecDeque<ReferencedBatch>,
    bytes: usize,
}

impl ProposedBatches {
    /// Keeps nothing while the head is `bytes_max` behind, which then reads the batches from the bucket.
    pub(crate) fn extend(&mut self, batches: Vec<ReferencedBatch>, bytes_max: usize) {
        if self.bytes < bytes_max {
            self.bytes += batches.iter().map(|batch| batch.bytes.len()).sum::<usize>();
            self.batches.extend(batches);
        }
    }

    /// Also drops the earlier batches, whose entries were not committed.
    pub(super) fn take(&mut self, reference: &PayloadReference) -> Option<Bytes> {
        let at = self.batches.iter().position(|batch| batch.reference == *reference)?;
        let taken = self.batches.drain(..=at).inspect(|batch| self.bytes -= batch.bytes.len());
        taken.last().map(|batch| batch.bytes)
    }
}
