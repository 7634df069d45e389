//! Shrinks the segments of a shard after a block could not be built, and grows them again.

use std::sync::atomic::{AtomicU32, Ordering};

use clew_runtime::units::ByteSize;

use crate::FlushConfig;

/// Segments become smaller in steps of this factor, as a power of two.
const STEP: u32 = 3;

/// After this many steps, every entry is a segment of its own.
const STEPS_MAX: u32 = 10;

/// How much smaller than usual the segments of a shard are.
#[derive(Debug, Default)]
pub(crate) struct SegmentSizeBackoff {
    steps: AtomicU32,
    /// Consecutive failures that shrinking could not fix.
    failures: AtomicU32,
}

impl SegmentSizeBackoff {
    /// The current limits of a segment.
    pub(crate) fn limits(&self, usual: &FlushConfig) -> FlushConfig {
        let shift = STEP * self.steps.load(Ordering::Relaxed).min(STEPS_MAX);
        FlushConfig {
            spans_max: (usual.spans_max >> shift).max(1),
            bytes_max: ByteSize((usual.bytes_max.0 >> shift).max(1)),
            ..usual.clone()
        }
    }

    /// Shrinks segments by one step. Returns false if they are already minimal.
    pub(crate) fn shrink(&self) -> bool {
        let step = |steps: u32| (steps < STEPS_MAX).then_some(steps + 1);
        self.steps.try_update(Ordering::Relaxed, Ordering::Relaxed, step).is_ok()
    }

    /// Counts a failure that shrinking cannot fix. Returns the number of earlier ones.
    pub(crate) fn record_failure(&self) -> u32 {
        self.failures.fetch_add(1, Ordering::Relaxed)
    }

    /// Grows segments by one step, up to the configured size.
    pub(crate) fn grow(&self) {
        self.failures.store(0, Ordering::Relaxed);
        let step = |steps: u32| steps.checked_sub(1);
        // Fails only if they already have the configured size.
        let _ = self.steps.try_update(Ordering::Relaxed, Ordering::Relaxed, step);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_shrink_to_single_entries_and_grow_again() {
        let (segment_size, usual) = (SegmentSizeBackoff::default(), FlushConfig::default());
        assert_eq!(segment_size.limits(&usual), usual);
        assert!(segment_size.shrink());
        assert_eq!(segment_size.limits(&usual).spans_max, usual.spans_max / 8);
        while segment_size.shrink() {}
        let least = segment_size.limits(&usual);
        assert_eq!((least.spans_max, least.bytes_max.0), (1, 1));
        for _ in 0..20 {
            segment_size.grow();
        }
        assert_eq!(segment_size.limits(&usual), usual);
    }
}
