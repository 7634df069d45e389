//! Puts the batches that log entries refer to into these entries, so that the head reads one kind.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::PayloadKey;
use clew_model::inject_bug;
use clew_proto::shard::v1::PayloadReference;
use clew_raft::CommittedEntry;
use clew_runtime::Backoff;
use prost::Message as _;

use super::{PayloadError, PayloadWait, read_batches, read_payload};
use crate::shard::{CONSUME_BYTES_MAX, Shard};

/// Entries with about this many references are resolved at once. A healthy bucket serves them well
/// within [`PATIENCE`].
const REFERENCES_MAX: usize = 256;

/// After this time without its payloads, a head counts as stalled.
const PATIENCE: Duration = Duration::from_secs(3);

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));

/// The fields of a `LogEntry` that concern payloads. Decoding it skips the batches.
#[derive(prost::Message)]
struct EntryReferences {
    #[prost(message, repeated, tag = "5")]
    references: Vec<PayloadReference>,
    #[prost(uint64, tag = "6")]
    checked_term: u64,
}

/// Ignores damage, which the head reports when it reads the same entry.
fn references(entry: &CommittedEntry) -> Vec<PayloadReference> {
    let decoded = entry.data.clone().and_then(|data| EntryReferences::decode(data).ok());
    decoded.filter(|it| it.checked_term == entry.log_id.term).unwrap_or_default().references
}

impl Shard {
    /// The first of `entries`, and as many more as can be read at once, with the batches that they
    /// refer to. Waits for as long as one of these cannot be read.
    pub(crate) async fn resolve_references(
        &self,
        mut entries: Vec<CommittedEntry>,
    ) -> Vec<CommittedEntry> {
        let (mut wanted, mut counts, mut bytes) = (Vec::new(), Vec::new(), 0u64);
        for entry in &entries {
            let own = references(entry);
            bytes = own.iter().fold(bytes, |sum, it| sum.saturating_add(it.length));
            counts.push(own.len());
            wanted.extend(own);
            if wanted.len() >= REFERENCES_MAX || bytes >= CONSUME_BYTES_MAX as u64 {
                break;
            }
        }
        entries.truncate(counts.len());
        let batches = self.load_batches(&wanted).await;
        let mut needed = self.payloads.needed.lock();
        needed.forget_through(self.replay_start());
        let mut batches = wanted.iter().zip(batches);
        for (entry, count) in entries.iter_mut().zip(counts).filter(|(_, count)| *count > 0) {
            let mut parts = Vec::from_iter(entry.data.take());
            for (reference, bytes) in batches.by_ref().take(count) {
                needed.insert(reference, entry.log_id.index);
                parts.push(bytes);
            }
            entry.data = Some(parts.concat().into());
        }
        entries
    }

    async fn load_batches(&self, wanted: &[PayloadReference]) -> Vec<Bytes> {
        let kept = Vec::from_iter(wanted.iter().map(|it| self.payloads.proposed.lock().take(it)));
        let missing = wanted.iter().zip(&kept).filter(|(_, kept)| kept.is_none());
        let missing = Vec::from_iter(missing.map(|(reference, _)| *reference));
        let mut read = Box::pin(self.read_until_done(&missing)).await.into_iter();
        kept.into_iter().filter_map(|kept| kept.or_else(|| read.next())).collect()
    }

    async fn read_until_done(&self, references: &[PayloadReference]) -> Vec<Bytes> {
        let Some(first) = references.first() else { return Vec::new() };
        self.payloads.wait.send_replace(PayloadWait::Reading);
        let read_one = |key, references| self.read_payload_until_done(key, references);
        let mut read = pin!(read_batches(references, read_one));
        loop {
            if let Some(Ok(batches)) = self.deps.clock.timeout(PATIENCE, &mut read).await {
                self.end_payload_wait();
                return batches;
            }
            let cause = self.payloads.stall();
            self.report_stall(cause.unwrap_or_else(|| PayloadError::timed_out(first)));
        }
    }

    /// Each payload has its own retries. If one failure repeated all reads, a bucket that fails a
    /// share of its requests would hardly ever serve hundreds of them in a row.
    async fn read_payload_until_done(
        &self,
        key: PayloadKey,
        references: Vec<PayloadReference>,
    ) -> Result<Vec<Bytes>, Infallible> {
        let mut failures = 0;
        loop {
            match read_payload(&self.bucket, key, references.clone()).await {
                Ok(batches) => return Ok(batches),
                Err(error) => self.report_stall(error),
            }
            inject_bug!("bug::skip_payload", { return Ok(Vec::new()) });
            self.deps.clock.sleep(BACKOFF.delay(failures)).await;
            failures = failures.saturating_add(1);
        }
    }

    fn report_stall(&self, error: PayloadError) {
        if self.log_limiter.should_log("payload") {
            tracing::error!(shard = self.shard.0, %error, "the shard waits for a payload");
        }
        self.payloads.wait.send_replace(PayloadWait::Stalled(error));
        self.gauges.stalled.set(1);
        // The loop that feeds the head does this otherwise.
        self.update_unflushed_age();
        self.release_segments();
    }

    pub(crate) fn end_payload_wait(&self) {
        self.payloads.wait.send_replace(PayloadWait::None);
        self.gauges.stalled.set(0);
    }
}
