//! The interface of a storage provider: single requests. The bucket adds retries and limits.

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::UnixNanos;

use crate::error::BucketError;

/// An object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedObject {
    /// The key below the bucket's prefix. Names that are not valid keys are listed unchanged.
    pub key: String,
    /// Its size in bytes.
    pub size: u64,
    /// The modification time, by the store's clock.
    pub modified: UnixNanos,
}

/// Which bytes of an object to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReadRange {
    /// These bytes; not empty.
    Range(Range<u64>),
    /// The last bytes, at most this many; not 0.
    Tail(u64),
}

/// The result of a ranged read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectBytes {
    pub(crate) bytes: Bytes,
    /// The size of the object in bytes.
    pub(crate) size: u64,
}

/// One page of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListingPage {
    pub(crate) objects: Vec<ListedObject>,
    /// The continuation token for the next page, if there is one.
    pub(crate) next: Option<String>,
}

/// The result of a conditional write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CreateOutcome {
    /// It exists now, durably, with the given bytes.
    Created,
    /// The key existed before, durably, with bytes that may differ.
    Existed,
}

/// One provider. Keys are checked by the caller.
#[async_trait]
pub(crate) trait StorageBackend: Send + Sync + 'static {
    /// Creates an object unless its key exists; atomic, and durable when it returns.
    async fn create(&self, key: &str, body: Bytes) -> Result<CreateOutcome, BucketError>;

    /// Reads part of an object; may return fewer bytes than asked for, which the caller checks.
    async fn read(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError>;

    /// Whether this is a local directory, where a read is a single system call.
    fn is_local(&self) -> bool {
        false
    }

    /// Reads several ranges at once. `None` if the backend has no such fast path, or if it failed.
    async fn read_all(&self, _key: &str, _ranges: &[Range<u64>]) -> Option<Vec<Bytes>> {
        None
    }

    /// The size of an object in bytes.
    async fn size(&self, key: &str) -> Result<u64, BucketError>;

    /// One page of the objects below the path `prefix` (empty for all), in no order. `next` is the
    /// continuation token of the previous page.
    async fn list(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError>;

    /// Deletes an object; no error if there is none.
    async fn delete(&self, key: &str) -> Result<(), BucketError>;
}
