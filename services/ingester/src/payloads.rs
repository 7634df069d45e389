//! Batches that are in the bucket, and of which the log only has references
//! (`docs/design/payloads.md`).
//!
//! The leader [reads](read) a batch before it proposes the reference, and keeps the bytes until its
//! head has them. A new leader has to read them again, and [waits](resolve) until it can. The
//! [fence] tells a compactor which payloads it may delete.

mod fence;
mod proposed;
mod read;
mod resolve;

use bytes::Bytes;
use clew_catalog::PayloadKey;
use clew_proto::shard::v1::{PayloadId, PayloadReference};
use parking_lot::Mutex;
use tokio::sync::watch;

use self::fence::{NeededPayloads, PayloadFence};
use self::proposed::ProposedBatches;
pub use self::read::PayloadError;
pub(crate) use self::read::{read_batches, read_payload};

/// A batch as it is stored in a payload.
#[derive(Debug, Clone)]
pub(crate) struct ReferencedBatch {
    pub(crate) reference: PayloadReference,
    pub(crate) bytes: Bytes,
}

/// What a head is doing about payloads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum PayloadWait {
    #[default]
    None,
    Reading,
    /// The bucket fails or is slow.
    Stalled(PayloadError),
}

/// What the replica of a shard knows about payloads.
#[derive(Debug, Default)]
pub(crate) struct ShardPayloads {
    pub(crate) fence: Mutex<PayloadFence>,
    pub(crate) proposed: Mutex<ProposedBatches>,
    pub(crate) wait: watch::Sender<PayloadWait>,
    needed: Mutex<NeededPayloads>,
}

impl ShardPayloads {
    /// Why the head makes no progress, if a payload is the cause.
    pub(crate) fn stall(&self) -> Option<PayloadError> {
        match &*self.wait.borrow() {
            PayloadWait::Stalled(error) => Some(error.clone()),
            PayloadWait::None | PayloadWait::Reading => None,
        }
    }

    /// Completes once the head is stalled.
    pub(crate) async fn stalled(&self) -> PayloadError {
        let mut wait = self.wait.subscribe();
        loop {
            if let Some(error) = self.stall() {
                return error;
            }
            // The sender lives as long as `self`.
            let _ = wait.changed().await;
        }
    }
}

fn payload_key(reference: &PayloadReference) -> PayloadKey {
    let PayloadId { revision, random } = reference.payload.unwrap_or_default();
    PayloadKey { revision, random }
}
