//! The hook that verifies who owns a bucket. This crate knows only keys and bytes, so the check is
//! implemented elsewhere.

use async_trait::async_trait;

use crate::error::BucketError;

/// Verifies that a bucket belongs to this cluster. It runs before every change and again after an
/// upload, and must not reuse a result from before the call.
#[async_trait]
pub trait OwnershipCheck: Send + Sync + 'static {
    /// Whether the bucket may be changed now.
    ///
    /// # Errors
    /// [`BucketError::Refused`] if it is the wrong bucket; any other error if that is unknown for
    /// now.
    async fn check(&self) -> Result<(), BucketError>;
}
