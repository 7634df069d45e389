//! Duties: what one node at a time takes care of for the whole cluster, such as sending metrics
//! elsewhere.
//!
//! Whoever holds a duty tells how far it has got, so that the next one goes on from there.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_ring::NodeId;

/// The most duties that there are.
pub const DUTIES_MAX: usize = 10_000;

/// The longest name of a duty, in bytes.
pub const DUTY_NAME_BYTES_MAX: usize = 256;

/// The longest time for which a duty is held at once.
pub const DUTY_TIME_MAX: Duration = Duration::from_secs(3_600);

/// A duty and who has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// The node that takes care of it.
    pub holder: NodeId,
    /// When another may take it.
    pub until: UnixNanos,
    /// How far it has got; what that means is up to the duty.
    pub progress: u64,
}
