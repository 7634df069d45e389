//! Leases for cluster-wide tasks that only one node may run at a time, such as remote write.
//!
//! The holder reports its progress, so that the next holder can continue from there.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_ring::NodeId;

/// Maximum number of leases.
pub const LEASES_MAX: usize = 10_000;

/// Maximum length of a lease name, in bytes.
pub const LEASE_NAME_BYTES_MAX: usize = 256;

/// Maximum duration of one acquisition or renewal.
pub const LEASE_DURATION_MAX: Duration = Duration::from_secs(3_600);

/// A lease and its holder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    pub holder: NodeId,
    /// When it expires.
    pub until: UnixNanos,
    /// The progress of the task, in a unit that the task defines.
    pub progress: u64,
}

impl Lease {
    /// The lease of the querier that writes checkpoints of rollups. Its progress is the revision up
    /// to which flushes are summed, and may therefore be merged.
    pub const ROLLUP_CHECKPOINTS: &str = "rollup-checkpoints";

    /// The lease of the compactor that deletes flushed [payloads](crate::PayloadKey).
    pub const PAYLOAD_SWEEP: &str = "payload-sweep";
}
