//! Whether this process may change the contents of a bucket. This crate knows only keys and bytes.
//! Another one knows whose bucket it is, and is asked before every change.

use async_trait::async_trait;

use crate::error::BucketError;

/// Tells whether a bucket is the right one. It is asked before every change, and again after an
/// upload, because only a check after the question counts.
#[async_trait]
pub trait OwnershipCheck: Send + Sync + 'static {
    /// Whether the bucket may be changed now.
    ///
    /// # Errors
    /// [`BucketError::Refused`] if it is the wrong one; any other error if that cannot be told now.
    async fn check(&self) -> Result<(), BucketError>;
}
