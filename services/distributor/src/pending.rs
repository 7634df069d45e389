//! Requests that wait to be appended to the logs of shards.

use std::sync::Arc;

use clew_model::otlp::{ScannedRequest, Signal};
use clew_model::{TenantId, UnixNanos};
use clew_proto::shard::v1::FilteredLogs;
use clew_runtime::ServiceError;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::admission::AdmissionPermit;
use crate::error::PushError;
use crate::plan::RequestPart;
use crate::request_sizes::RequestSizes;

/// A request that has passed all checks.
pub(crate) struct AcceptedRequest {
    pub(crate) tenant: TenantId,
    pub(crate) signal: Signal,
    pub(crate) received: UnixNanos,
    /// The body, resources and scopes. Its spans are in the parts.
    pub(crate) scan: ScannedRequest,
    pub(crate) sizes: RequestSizes,
    /// The counts that its first batch takes along.
    pub(crate) filtered_logs: Mutex<Vec<FilteredLogs>>,
    /// The generation of the shard map that it is routed by.
    pub(crate) generation: u64,
    pub(crate) permit: Mutex<AdmissionPermit>,
}

/// The parts of a request that are to be appended.
pub(crate) struct PendingRequest {
    pub(crate) request: Arc<AcceptedRequest>,
    pub(crate) parts: Vec<PendingPart>,
}

/// A part, and the channel for its outcome.
pub(crate) struct PendingPart {
    pub(crate) part: RequestPart,
    pub(crate) done: oneshot::Sender<PartOutcome>,
}

/// A part that was not acknowledged, and why.
pub(crate) struct PartFailure {
    pub(crate) part: RequestPart,
    pub(crate) error: ServiceError,
}

pub(crate) enum PartOutcome {
    Acknowledged,
    Failed(Box<PartFailure>),
    /// No batch could be made, so no other shard is worth trying.
    NotSent(Box<PushError>),
}
