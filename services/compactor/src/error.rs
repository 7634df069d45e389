//! What can go wrong in the compactor.

use clew_block::BlockError;
use clew_catalog::{CommandError, ObjectKey, ShardId};
use clew_cluster_client::ApplyError;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;
use clew_runtime::tasks::TaskError;

#[derive(Debug, thiserror::Error)]
pub enum CompactorError {
    /// A setting that cannot work.
    #[error("config key {0}")]
    Config(String),
    /// The metastore is unavailable, or its response is unreadable.
    #[error("the metastore: {0}")]
    Metastore(#[from] ServiceError),
    /// The catalog refused a command.
    #[error("the catalog refused: {0}")]
    Refused(#[from] CommandError),
    #[error("shard {}: {error}", shard.0)]
    Shard { shard: ShardId, error: ServiceError },
    /// The bucket failed.
    #[error("the bucket: {0}")]
    Bucket(#[from] clew_bucket::BucketError),
    /// An input cannot be read.
    #[error("{object}: {reason}")]
    Input { object: ObjectKey, reason: String },
    /// A block cannot be written.
    #[error("writing a block: {0}")]
    Block(#[from] BlockError),
    /// A background task panicked or was cancelled.
    #[error(transparent)]
    Task(#[from] TaskError),
    /// Another compactor has the job now, or an input is gone.
    #[error("another compactor has taken over the job, or an input is gone")]
    Superseded,
    /// Another job may be sampling the same traces, and this one needs its result.
    #[error("another job is sampling parts of the same traces in {object}")]
    Contended { object: ObjectKey },
    /// The job must be planned again, for example because its shard was flushed in the meantime.
    #[error("the plan of the job is outdated")]
    Outdated,
    #[error("the process is stopping")]
    Stopping,
}

impl CompactorError {
    /// What the caller should do about it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            CompactorError::Config(_) => ErrorKind::Invalid,
            CompactorError::Metastore(error) | CompactorError::Shard { error, .. } => error.kind,
            CompactorError::Refused(refusal) => refusal.kind(),
            CompactorError::Bucket(error) => error.kind(),
            CompactorError::Input { .. } => ErrorKind::Corrupt,
            CompactorError::Block(error) => error.kind(),
            CompactorError::Task(_) => ErrorKind::Internal,
            CompactorError::Superseded => ErrorKind::Fenced,
            CompactorError::Contended { .. } | CompactorError::Outdated => ErrorKind::Conflict,
            CompactorError::Stopping => ErrorKind::Cancelled,
        }
    }
}

impl From<ApplyError> for CompactorError {
    fn from(error: ApplyError) -> CompactorError {
        match error {
            ApplyError::Metastore(error) => CompactorError::Metastore(error),
            ApplyError::Refused(refusal) => CompactorError::Refused(refusal),
        }
    }
}
