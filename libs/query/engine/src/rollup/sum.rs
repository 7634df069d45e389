//! The sum of the rollups of many sources. The thread that has decoded a rollup also adds it. Then
//! it is still in the caches of the CPU, and its memory can be reused for the next one.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use clew_rollup::{CardinalityLimits, Rollup, RollupDecodeError, RollupSelection, decode_chunks};
use parking_lot::Mutex;

/// Clones share the same sum.
#[derive(Debug, Clone)]
pub struct RollupSum(Arc<RollupSumInner>);

#[derive(Debug, Default)]
struct RollupSumInner {
    /// The sum, and its size when that was last measured.
    sum: Mutex<(Rollup, usize)>,
    /// Outside of the lock, so that async threads do not wait for an addition.
    bytes: AtomicUsize,
    limits: CardinalityLimits,
}

impl RollupSum {
    pub fn new(selection: &RollupSelection) -> RollupSum {
        let limits = CardinalityLimits::of_sum(selection);
        RollupSum(Arc::new(RollupSumInner { limits, ..RollupSumInner::default() }))
    }

    /// This takes too long for an async thread.
    pub fn add(&self, part: Rollup) {
        let more = part.bytes();
        let (sum, measured) = &mut *self.0.sum.lock();
        sum.merge(part);
        // Limiting and measuring the sum after each part would take quadratic time.
        if self.0.bytes.fetch_add(more, Relaxed) + more > 2 * *measured {
            sum.limit_cardinality_to(&self.0.limits);
            *measured = sum.bytes();
            self.0.bytes.store(*measured, Relaxed);
        }
    }

    /// Adds the selected part of some [chunks](decode_chunks). This takes too long for an async thread.
    ///
    /// # Errors
    /// If they are damaged.
    pub fn add_chunks(&self, chunks: &[u8], of: &RollupSelection) -> Result<(), RollupDecodeError> {
        decode_chunks(chunks, of).map(|part| self.add(part))
    }

    /// At least the size in memory, and up to twice as much.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Relaxed) as u64
    }

    /// This takes too long for an async thread.
    pub fn take(self) -> Rollup {
        let mut sum = std::mem::take(&mut self.0.sum.lock().0);
        sum.limit_cardinality_to(&self.0.limits);
        sum
    }
}
