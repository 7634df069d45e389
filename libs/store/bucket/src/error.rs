//! What can go wrong with an object store, and what a caller should do about it.

use clew_model::ErrorKind;

use crate::config::BucketConfigError;
use crate::error_response::ErrorResponse;
use crate::key::BucketKeyError;

/// An operation on the bucket, also the label of its metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum BucketOperation {
    Put,
    Get,
    /// Reading the size of an object.
    Head,
    List,
    Delete,
}

impl BucketOperation {
    /// The label in metrics and messages.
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
        size: u64,
        /// The end of the requested range.
        wanted: u64,
    },
    /// The store keeps sending fewer bytes than it promises.
    #[error("the transfer was interrupted: {key}, {got} of {wanted} bytes")]
    Truncated {
        key: String,
        /// The number of bytes received.
        got: u64,
        /// The number of requested bytes that the object has.
        wanted: u64,
    },
    /// The store refuses the credentials, the permission or the encryption key.
    #[error("the object store denies access: {operation} {key}: {message}")]
    Denied {
        operation: BucketOperation,
        /// The key or prefix.
        key: String,
        /// The store's message.
        message: String,
    },
    /// The bucket has reached its quota, or its disk is full. Reads and deletes still work.
    #[error("the bucket is full: put {key}: {message}")]
    Full {
        key: String,
        /// The store's message.
        message: String,
    },
    /// The store failed or did not answer in time, also after retries.
    #[error("the object store is unavailable: {operation} {key}: {message}")]
    Unavailable {
        operation: BucketOperation,
        /// The key or prefix.
        key: String,
        /// The store's message.
        message: String,
    },
    /// The store asks for fewer requests, also after backing off.
    #[error("the object store throttles requests: {operation} {key}: {message}")]
    Throttled {
        operation: BucketOperation,
        /// The key or prefix.
        key: String,
        /// The store's message.
        message: String,
    },
    /// The bucket is the wrong one, or its store lacks a feature that Clew needs. No object is
    /// damaged, but an operator has to act.
    #[error("{reason}")]
    Refused {
        /// What is wrong, and what to do.
        reason: String,
    },
    /// The ownership of the bucket cannot be verified yet.
    #[error("cannot check the bucket now: {reason}")]
    Unchecked { reason: String },
    /// An invalid object key.
    #[error(transparent)]
    Key(#[from] BucketKeyError),
    /// A request that can never succeed.
    #[error("invalid storage request: {reason}")]
    Invalid { reason: String },
    /// A setting that does not describe a usable bucket.
    #[error(transparent)]
    Config(#[from] BucketConfigError),
    /// The runtime is shutting down, or a storage task panicked.
    #[error("the storage task was interrupted: {message}")]
    Task { message: String },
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
            | BucketError::Full { .. }
            | BucketError::Unavailable { .. }
            | BucketError::Throttled { .. }
            | BucketError::Refused { .. }
            | BucketError::Unchecked { .. } => ErrorKind::Unavailable,
            BucketError::Key(_) | BucketError::Invalid { .. } | BucketError::Config(_) => {
                ErrorKind::Invalid
            }
            BucketError::Task { .. } => ErrorKind::Internal,
        }
    }

    /// If access was denied, a description that anybody may see. The store's own message names
    /// addresses and keys.
    pub fn denial_summary(&self) -> Option<String> {
        let (BucketError::Denied { operation, message, .. }
        | BucketError::Unavailable { operation, message, .. }) = self
        else {
            return None;
        };
        let response = ErrorResponse::parse(message);
        // Requests with an expired token are retried, since a provider may renew it. Nobody renews a static one.
        if self.is_transient() && !response.as_ref().is_some_and(ErrorResponse::has_expired_token) {
            return None;
        }
        if response.as_ref().is_some_and(ErrorResponse::is_redirect) {
            return Some(
                "the object store redirects requests, so bucket.region or bucket.endpoint is wrong"
                    .to_owned(),
            );
        }
        let code = response
            .map(|response| response.code.unwrap_or_else(|| format!("status {}", response.status)));
        let code = code.map(|code| format!(" ({code:.80})")).unwrap_or_default();
        Some(format!("the object store denies {operation} requests{code}"))
    }

    /// Whether a retry may succeed without an operator's help.
    pub(crate) fn is_transient(&self) -> bool {
        use BucketError::{Throttled, Truncated, Unavailable, Unchecked};
        matches!(self, Unavailable { .. } | Throttled { .. } | Truncated { .. } | Unchecked { .. })
    }

    pub(crate) fn unavailable(
        operation: BucketOperation,
        key: &str,
        message: impl std::fmt::Display,
    ) -> BucketError {
        BucketError::Unavailable { operation, key: key.to_owned(), message: message.to_string() }
    }
}
