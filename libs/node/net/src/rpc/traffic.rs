//! Counts the bytes on the connections to other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// The bytes that were sent to and received from each `host:port`. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub struct TrafficMeter(Arc<Mutex<BTreeMap<String, Arc<AtomicU64>>>>);

impl TrafficMeter {
    pub(super) fn counter(&self, addr: &str) -> Arc<AtomicU64> {
        self.0.lock().entry(addr.to_owned()).or_default().clone()
    }

    /// The bytes of each address since the last call.
    pub fn take(&self) -> Vec<(String, u64)> {
        let mut taken = Vec::new();
        self.0.lock().retain(|addr, bytes| {
            let is_used = Arc::strong_count(bytes) > 1;
            taken.push((addr.clone(), bytes.swap(0, Ordering::Relaxed)));
            is_used
        });
        taken
    }
}
