//! Lets a search with a deadline go on without the blocks that do not answer in time.

use std::collections::BTreeMap;

use clew_catalog::ObjectKey;
use clew_engine::SearchDeadline;
use clew_model::UnixNanos;
use parking_lot::Mutex;

use crate::snapshot::block_ref::BlockRef;

/// The share of the remaining time for a step that others have to follow, and for the last step.
pub(crate) const EARLY_STEP_SHARE: f64 = 0.25;
pub(crate) const LAST_STEP_SHARE: f64 = 0.7;

/// Once a step has run out of time, the blocks that are fast get this part of its share again.
pub(super) const SECOND_ATTEMPT_SHARE: f64 = 0.4;

/// The blocks that were too slow for a search so far.
#[derive(Debug)]
pub(crate) struct SlowBlocks {
    pub(crate) deadline: SearchDeadline,
    /// With the latest start of a trace that may lack spans because of them.
    ends: Mutex<BTreeMap<ObjectKey, UnixNanos>>,
}

impl SlowBlocks {
    pub(crate) fn new(deadline: SearchDeadline) -> SlowBlocks {
        SlowBlocks { deadline, ends: Mutex::default() }
    }

    pub(crate) fn contains(&self, block: &BlockRef) -> bool {
        self.ends.lock().contains_key(&block.object)
    }

    /// Gives them another chance, and returns what [`SlowBlocks::restore`] needs to undo that.
    pub(crate) fn take(&self) -> BTreeMap<ObjectKey, UnixNanos> {
        std::mem::take(&mut self.ends.lock())
    }

    pub(crate) fn restore(&self, ends: BTreeMap<ObjectKey, UnixNanos>) {
        *self.ends.lock() = ends;
    }

    pub(crate) fn count(&self) -> usize {
        self.ends.lock().len()
    }

    /// A trace that starts after this time lacks nothing because of them.
    pub(crate) fn latest_end(&self) -> Option<UnixNanos> {
        self.ends.lock().values().max().copied()
    }

    /// Notes blocks, each with the latest start of a trace that it may concern.
    pub(super) fn extend(&self, blocks: impl Iterator<Item = (ObjectKey, UnixNanos)>) {
        self.ends.lock().extend(blocks);
    }
}
