//! What can go wrong with an object store, and what a caller should do about it.

use clew_model::ErrorKind;

use crate::config::BucketConfigError;
use crate::key::BucketKeyError;

/// An operation on the bucket, also the label of its metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum BucketOperation {
    /// Writing a new object.
    Put,
    /// Reading a range.
    Get,
    /// Asking for the size.
    Head,
    /// Listing keys.
    List,
    /// Deleting an object.
    Delete,
}

impl BucketOperation {
    /// The lower-case name.
    pub const fn as_str(self) -> &'static str {
        match self {
            BucketOperation::Put => "put",
            BucketOperation::Get => "get",
            BucketOperation::Head => "head",
            BucketOperation::List => "list",
            BucketOperation::Delete => "delete",
        }
    }
}

impl std::fmt::Display for BucketOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Why an operation on a bucket failed.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// The object does not exist.
    #[error("the object does not exist: {key}")]
    NotFound { key: String },
    /// The key exists with other bytes; keys are written once.
    #[error("the object already exists with different content: {key}")]
    Conflict { key: String },
    /// The object ends before the range that its reader expects.
    #[error("the object is too short: {key} has {size} bytes, expected {wanted}")]
    TooShort {
        key: String,
        /// Its size in bytes.
        size: u64,
        /// The end of the range asked for.
        wanted: u64,
    },
    /// The store keeps sending fewer bytes than it promises.
    #[error("the transfer was interrupted: {key}, {got} of {wanted} bytes")]
    Truncated {
        key: String,
        /// How many bytes came.
        got: u64,
        /// How many were asked for and exist.
        wanted: u64,
    },
    /// The store refuses the credentials or the permission.
    #[error("the object store denies access: {operation} {key}: {message}")]
    Denied {
        /// What was tried.
        operation: BucketOperation,
        /// On which key or prefix.
        key: String,
        /// The store's words.
        message: String,
    },
    /// The store failed or did not answer in time, also after retries.
    #[error("the object store is unavailable: {operation} {key}: {message}")]
    Unavailable {
        /// What was tried.
        operation: BucketOperation,
        /// On which key or prefix.
        key: String,
        /// The store's words.
        message: String,
    },
    /// The bucket is the wrong one, or its store lacks something that Clew needs. No object is
    /// damaged, but somebody has to do something.
    #[error("{reason}")]
    Refused {
        /// What is wrong, and what to do.
        reason: String,
    },
    /// It cannot be told yet whether the bucket is the right one.
    #[error("cannot check the bucket now: {reason}")]
    Unchecked {
        /// Why not.
        reason: String,
    },
    /// A text that cannot name an object.
    #[error(transparent)]
    Key(#[from] BucketKeyError),
    /// A request that can never succeed.
    #[error("invalid storage request: {reason}")]
    Invalid {
        /// What is wrong with it.
        reason: String,
    },
    /// A setting that does not describe a usable bucket.
    #[error(transparent)]
    Config(#[from] BucketConfigError),
    /// The runtime is shutting down, or a storage task panicked.
    #[error("the storage task was interrupted: {message}")]
    Task {
        /// Why.
        message: String,
    },
}

impl BucketError {
    /// What the caller should do about it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            BucketError::NotFound { .. } => ErrorKind::NotFound,
            BucketError::Conflict { .. } => ErrorKind::Conflict,
            BucketError::TooShort { .. } => ErrorKind::Corrupt,
            // The store says that it has the whole object, so the transfer is damaged.
            BucketError::Truncated { .. }
            | BucketError::Denied { .. }
            | BucketError::Unavailable { .. }
            | BucketError::Refused { .. }
            | BucketError::Unchecked { .. } => ErrorKind::Unavailable,
            BucketError::Key(_) | BucketError::Invalid { .. } | BucketError::Config(_) => {
                ErrorKind::Invalid
            }
            BucketError::Task { .. } => ErrorKind::Internal,
        }
    }

    /// Whether the same request may succeed soon, without anyone doing something.
    pub(crate) fn is_transient(&self) -> bool {
        use BucketError::{Truncated, Unavailable, Unchecked};
        matches!(self, Unavailable { .. } | Truncated { .. } | Unchecked { .. })
    }

    pub(crate) fn unavailable(
        operation: BucketOperation,
        key: &str,
        message: impl std::fmt::Display,
    ) -> BucketError {
        BucketError::Unavailable { operation, key: key.to_owned(), message: message.to_string() }
    }
}
