//! Limits on the size and duration of a request body.

use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyLimits {
    /// The maximum size before decompression.
    pub(crate) bytes_max: usize,
    /// The time for the whole body.
    pub(crate) timeout: Duration,
    /// How long the body may arrive too slowly to meet `timeout`.
    pub(crate) stall_max: Duration,
    /// The retry hint after a timeout.
    pub(crate) retry_after: Duration,
}
