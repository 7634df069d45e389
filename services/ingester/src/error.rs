//! What can go wrong in the ingester.

use std::time::Duration;

use clew_catalog::Incarnation;
use clew_cluster_client::ApplyError;
use clew_model::ErrorKind;
use clew_ring::ShardId;
use clew_runtime::ServiceError;

use crate::PayloadError;

#[derive(Debug, thiserror::Error)]
pub enum IngesterError {
    /// No replica of this shard lives here.
    #[error("this node has no replica of the shard {0}")]
    UnknownShard(ShardId),
    /// The caller's map is older or newer than ours.
    #[error("the shard has another log here: incarnation {0}")]
    OtherIncarnation(Incarnation),
    /// Memory for heads is used up until a flush frees some.
    #[error("the memory for recent spans is full: {bytes} of {bytes_max} bytes")]
    HeadFull { bytes: usize, bytes_max: usize, retry_after: Duration },
    /// Too many batches wait for the log.
    #[error("too many batches wait for the log: {bytes} bytes")]
    QueueFull { bytes: usize, retry_after: Duration },
    /// The batch leaves out definitions that the shard no longer has. The sender sends it again with them.
    #[error("the batch needs the definitions of a type epoch that has ended")]
    TypeEpochEnded,
    /// A reference cannot be appended, or the head waits for one that is in the log.
    #[error(transparent)]
    Payload(#[from] PayloadError),
    /// The payload may be deleted by now. The sender sends the batch itself.
    #[error("the payload is older than the fence of the shard")]
    PayloadFenced,
    /// The log or a read did not get through in time; the outcome of an append is unknown.
    #[error("timed out waiting for {0}")]
    TimedOut(&'static str),
    #[error("the log of the shard: {0}")]
    Raft(#[from] clew_raft::RaftGroupError),
    #[error("the bucket: {0}")]
    Storage(#[from] clew_bucket::BucketError),
    /// The bucket does not take the object of a flush, which is still being retried.
    #[error("{0}, so recent spans cannot be flushed")]
    Upload(String),
    #[error("a block: {0}")]
    Block(#[from] clew_block::BlockError),
    #[error(transparent)]
    Query(#[from] clew_engine::QueryError),
    #[error("the metastore: {0}")]
    Metastore(#[from] ServiceError),
    #[error("the catalog refused: {0}")]
    Refused(#[from] clew_catalog::CommandError),
    /// A request, entry or response that cannot be read.
    #[error("cannot decode {what}: {reason}")]
    Decode { what: &'static str, reason: String },
    /// Heavy work panicked or the process is ending.
    #[error(transparent)]
    Task(#[from] clew_runtime::tasks::TaskError),
    #[error("the ingester is stopping")]
    Stopping,
    /// An I/O error in the data directory.
    #[error("cannot use data_dir: {0}")]
    Disk(#[from] std::io::Error),
    /// An invalid setting.
    #[error("config key {0}")]
    Config(String),
}

impl IngesterError {
    /// What the caller should do.
    pub fn kind(&self) -> ErrorKind {
        match self {
            IngesterError::UnknownShard(_)
            | IngesterError::Upload(_)
            | IngesterError::Payload(_) => ErrorKind::Unavailable,
            IngesterError::OtherIncarnation(_)
            | IngesterError::TypeEpochEnded
            | IngesterError::PayloadFenced => ErrorKind::Conflict,
            IngesterError::HeadFull { .. } | IngesterError::QueueFull { .. } => {
                ErrorKind::Overloaded
            }
            IngesterError::TimedOut(_) | IngesterError::Stopping => ErrorKind::Unavailable,
            IngesterError::Raft(error) => error.kind(),
            IngesterError::Storage(error) => error.kind(),
            IngesterError::Block(error) => error.kind(),
            IngesterError::Query(error) => error.kind(),
            IngesterError::Metastore(error) => error.kind,
            IngesterError::Refused(refusal) => refusal.kind(),
            IngesterError::Decode { .. } | IngesterError::Config(_) => ErrorKind::Invalid,
            IngesterError::Task(_) | IngesterError::Disk(_) => ErrorKind::Internal,
        }
    }

    fn reason(&self) -> &'static str {
        match self {
            IngesterError::UnknownShard(_) => "unknown_shard",
            IngesterError::OtherIncarnation(_) => "other_incarnation",
            IngesterError::HeadFull { .. } => "head_full",
            IngesterError::QueueFull { .. } => "queue_full",
            IngesterError::TypeEpochEnded => clew_proto::TYPE_EPOCH_ENDED,
            IngesterError::Payload(_) => clew_proto::PAYLOAD_UNREADABLE,
            IngesterError::PayloadFenced => clew_proto::PAYLOAD_FENCED,
            IngesterError::TimedOut(_) => "timed_out",
            IngesterError::Raft(_) => "shard_log",
            IngesterError::Storage(_) => "bucket",
            IngesterError::Upload(_) => "upload",
            IngesterError::Block(_) => "block",
            IngesterError::Query(error) => error.reason(),
            IngesterError::Metastore(_) => "metastore",
            IngesterError::Refused(_) => "catalog",
            IngesterError::Decode { .. } => "decode",
            IngesterError::Task(_) => "task",
            IngesterError::Stopping => "stopping",
            IngesterError::Disk(_) => "disk",
            IngesterError::Config(_) => "config",
        }
    }
}

impl From<ApplyError> for IngesterError {
    fn from(error: ApplyError) -> IngesterError {
        match error {
            ApplyError::Metastore(error) => IngesterError::Metastore(error),
            ApplyError::Refused(refusal) => IngesterError::Refused(refusal),
        }
    }
}

impl From<IngesterError> for ServiceError {
    fn from(error: IngesterError) -> ServiceError {
        let converted = ServiceError::new(error.kind(), error.reason(), error.to_string());
        match error {
            IngesterError::HeadFull { retry_after, .. }
            | IngesterError::QueueFull { retry_after, .. } => converted.retry_after(retry_after),
            _ => converted,
        }
    }
}
