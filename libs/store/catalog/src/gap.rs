//! Gaps: acknowledged data that is lost with an object or a log. Queries that may be
//! affected say so, until an operator removes the gap.

use std::fmt;

use clew_model::UnixNanos;
use clew_ring::ShardId;

use crate::ids::Incarnation;
use crate::key::ObjectKey;

/// Maximum number of gaps in the catalog. Beyond it, the last one stands for all others.
pub const GAPS_MAX: usize = 4_096;

/// Stands for the last entry of a log that was given up, which nobody knows.
pub(crate) const END_OF_LOG: u64 = u64::MAX;

/// A log range or an object whose spans are lost.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataGap {
    pub shard: ShardId,
    /// The incarnation of its log; 0 where only an object is known.
    pub incarnation: Incarnation,
    /// The index before the first entry.
    pub from: u64,
    /// The last entry, or `u64::MAX` for the rest of the log.
    pub through: u64,
    /// The lost object, if its key is known.
    pub object: Option<ObjectKey>,
    /// The earliest start that a span in it may have.
    pub min_time: UnixNanos,
    /// The latest end that a span in it may have.
    pub max_time: UnixNanos,
    /// When it was found.
    pub at: UnixNanos,
}

impl DataGap {
    /// A gap in a log. Its spans may be of any time.
    pub(crate) fn in_log(
        shard: ShardId,
        incarnation: Incarnation,
        (from, through): (u64, u64),
        at: UnixNanos,
    ) -> DataGap {
        let (min_time, max_time) = (UnixNanos(0), UnixNanos(u64::MAX));
        DataGap { shard, incarnation, from, through, object: None, min_time, max_time, at }
    }
}

impl fmt::Display for DataGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DataGap { shard, incarnation, from, through, object, .. } = self;
        match object {
            Some(object) => write!(f, "shard {shard}: object {object}"),
            None if *through == END_OF_LOG => {
                write!(
                    f,
                    "shard {shard}, incarnation {incarnation}: unflushed entries after {from}"
                )
            }
            None => {
                let first = from.saturating_add(1);
                write!(f, "shard {shard}, incarnation {incarnation}: entries {first} to {through}")
            }
        }
    }
}
