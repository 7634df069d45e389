//! The cuts that this querier's running queries read, for which leaders keep flushed segments.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::ShardId;
use clew_proto::shard::v1::CutLease;
use parking_lot::Mutex;

/// The shard, the watermark and the sequence number of a cut.
type CutKey = (ShardId, u64, u64);

#[derive(Debug)]
pub(crate) struct OpenCuts {
    querier: u64,
    timeout_millis: u64,
    state: Arc<Mutex<OpenCutsState>>,
}

#[derive(Debug, Default)]
struct OpenCutsState {
    sequence: u64,
    cuts: BTreeSet<CutKey>,
}

/// Keeps a cut open until it is dropped.
#[derive(Debug)]
pub(crate) struct CutGuard {
    /// To be sent with the request for the cut.
    pub(crate) lease: CutLease,
    key: CutKey,
    state: Arc<Mutex<OpenCutsState>>,
}

impl OpenCuts {
    /// `querier` identifies this process, and `timeout` is that of a query.
    pub(crate) fn new(querier: u64, timeout: Duration) -> OpenCuts {
        let timeout_millis = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        OpenCuts { querier, timeout_millis, state: Arc::default() }
    }

    pub(crate) fn open(&self, shard: ShardId, watermark: u64) -> CutGuard {
        let mut state = self.state.lock();
        state.sequence += 1;
        let key = (shard, watermark, state.sequence);
        let (_, lowest, _) = *state.cuts.range((shard, 0, 0)..key).next().unwrap_or(&key);
        state.cuts.insert(key);
        let lease = CutLease {
            querier: self.querier,
            sequence: state.sequence,
            watermark: lowest,
            timeout_millis: self.timeout_millis,
        };
        CutGuard { lease, key, state: Arc::clone(&self.state) }
    }
}

impl Drop for CutGuard {
    fn drop(&mut self) {
        self.state.lock().cuts.remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_covers_the_open_cuts_of_its_shard() {
        let cuts = OpenCuts::new(1, Duration::from_secs(60));
        let (_other_shard, slow) = (cuts.open(ShardId(0), 2), cuts.open(ShardId(1), 5));
        assert_eq!(cuts.open(ShardId(1), 9).lease.watermark, 5);
        assert_eq!(cuts.open(ShardId(1), 3).lease.watermark, 3);
        drop(slow);
        assert_eq!(cuts.open(ShardId(1), 9).lease.watermark, 9);
    }
}
