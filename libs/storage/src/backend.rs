//! What a provider has to offer: single requests without retries and limits, which the bucket adds.

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::UnixNanos;

use crate::disk::DiskBackend;
use crate::error::BucketError;

/// An object in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedObject {
    /// Its key, below the bucket's prefix. Names that no key can have are listed as they are.
    pub key: String,
    /// Its size in bytes.
    pub size: u64,
    /// When the store says it was written.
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

/// Bytes of an object, and how large the whole is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ObjectBytes {
    pub(crate) bytes: Bytes,
    /// The size of the object in bytes.
    pub(crate) size: u64,
}

/// Part of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListingPage {
    pub(crate) objects: Vec<ListedObject>,
    /// What to ask with for the next part, if there is one.
    pub(crate) next: Option<String>,
}

/// What became of an attempt to create an object.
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

    /// The local folder, if this is one.
    fn as_disk(&self) -> Option<&DiskBackend> {
        None
    }

    /// The size of an object in bytes.
    async fn size(&self, key: &str) -> Result<u64, BucketError>;

    /// The objects whose keys begin with the parts of `prefix`, in no order; empty for all. The
    /// first part of them, or the one that `next` of an earlier part names.
    async fn list(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError>;

    /// Deletes an object; no error if there is none.
    async fn delete(&self, key: &str) -> Result<(), BucketError>;
}
