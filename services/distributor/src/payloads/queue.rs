//! What a distributor remembers between two payloads.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::backlog::BacklogDetector;
use super::cost::CostEstimator;
use super::outage::CircuitBreaker;
use crate::pending::PendingRequest;

/// The requests that wait for the next payload, and what decides whether others join them.
#[derive(Default)]
pub(crate) struct PayloadQueue(pub(super) Mutex<PayloadQueueState>);

#[derive(Default)]
pub(super) struct PayloadQueueState {
    pub(super) requests: Vec<PendingRequest>,
    pub(super) raw_bytes: usize,
    /// Dropping it sends the requests at once.
    pub(super) timer: Option<oneshot::Sender<()>>,
    pub(super) due_at: Duration,
    pub(super) cost: CostEstimator,
    pub(super) breaker: CircuitBreaker,
    pub(super) backlogs: BacklogDetector,
}
