//! Merged rollups: the sum of the rollups of all blocks and shards, for one hour or one day.
//!
//! With thousands of services, every block repeats nearly all series. A query that reads a merged
//! rollup instead costs the same however many spans there were.
//!
//! Invariants:
//! - The key of a merged rollup has a fingerprint of everything that went into it. A query computes
//!   the fingerprint from its own snapshot, so it never finds one that is out of date.
//! - A query only uses one if the heads have no spans near its period.

mod finder;
pub(super) mod fingerprint;
mod key;
pub(super) mod merger;
pub(super) mod period;
