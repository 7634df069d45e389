//! Providers of the `object_store` crate as a backend.
//!
//! The crate takes every 404 for "no such object" and every 409 for "it already exists". This is
//! only believed if the response of the store, or a second request, confirms it. Otherwise, the
//! cause may be temporary, or concern the whole bucket.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use clew_model::UnixNanos;
use futures::TryStreamExt;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    GetOptions, GetRange, GetResult, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutOptions,
    PutPayload,
};

use crate::backend::{
    CreateOutcome, ListedObject, ListingPage, ObjectBytes, ReadRange, StorageBackend,
};
use crate::error::{BucketError, BucketOperation};
use crate::error_response::{ErrorResponse, MissingResource};

/// The length that a response states is only trusted up to this size.
const RESERVED_BYTES_MAX: usize = 256 << 20;

/// A provider, and the prefix of the bucket in it.
pub(crate) struct RemoteBackend {
    store: Arc<dyn ObjectStore>,
    /// The same store, if it supports paginated listings.
    pages: Option<Arc<dyn PaginatedListStore>>,
    /// Without slashes at its ends; may be empty.
    prefix: String,
    /// Set once the store has turned out not to support conditional writes.
    lacks_conditional_writes: AtomicBool,
    /// The same store, with a checksum on each put. Buckets with Object Lock require one, and
    /// some other stores refuse it.
    with_checksums: Option<Arc<dyn ObjectStore>>,
    /// Set once the store has asked for a checksum.
    requires_checksums: AtomicBool,
}

impl RemoteBackend {
    /// A store on this machine.
    pub(crate) fn new(store: Arc<dyn ObjectStore>) -> RemoteBackend {
        RemoteBackend {
            store,
            pages: None,
            prefix: String::new(),
            lacks_conditional_writes: AtomicBool::new(false),
            with_checksums: None,
            requires_checksums: AtomicBool::new(false),
        }
    }

    /// A store that is reached over the network.
    pub(crate) fn over_network<S>(store: S, prefix: &str) -> RemoteBackend
    where
        S: ObjectStore + PaginatedListStore,
    {
        let store = Arc::new(store);
        let pages: Arc<dyn PaginatedListStore> = store.clone();
        RemoteBackend { pages: Some(pages), prefix: prefix.to_owned(), ..RemoteBackend::new(store) }
    }

    /// Adds a client for the case that the store requires checksums.
    pub(crate) fn with_checksum_client(self, store: impl ObjectStore) -> RemoteBackend {
        RemoteBackend { with_checksums: Some(Arc::new(store)), ..self }
    }

    async fn put(&self, key: &str, body: Bytes, mode: PutMode) -> object_store::Result<()> {
        let (path, payload, options) =
            (self.path(key), PutPayload::from(body), PutOptions::from(mode));
        let Some(with_checksums) = &self.with_checksums else {
            return self.store.put_opts(&path, payload, options).await.map(drop);
        };
        if !self.requires_checksums.load(Ordering::Relaxed) {
            match self.store.put_opts(&path, payload.clone(), options.clone()).await {
                Err(error) if asks_for_checksum(&error) => {
                    self.requires_checksums.store(true, Ordering::Relaxed);
                }
                result => return result.map(drop),
            }
        }
        with_checksums.put_opts(&path, payload, options).await.map(drop)
    }

    fn path(&self, key: &str) -> Path {
        if self.prefix.is_empty() {
            Path::from(key)
        } else {
            Path::from(format!("{}/{key}", self.prefix))
        }
    }

    /// For stores without conditional writes. Keys contain random bits, so checking beforehand is
    /// enough to tell a repeated upload from a first one.
    async fn create_unconditionally(
        &self,
        key: &str,
        body: Bytes,
    ) -> Result<CreateOutcome, BucketError> {
        match self.size(key).await {
            Ok(_) => return Ok(CreateOutcome::Existed),
            Err(BucketError::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        let put = self.put(key, body, PutMode::Overwrite).await;
        put.map(|()| CreateOutcome::Created)
            .map_err(|error| to_bucket_error(BucketOperation::Put, key, error))
    }

    /// For stores that ignore the range if it covers the whole object.
    async fn read_whole(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError> {
        let failed = |error| to_bucket_error(BucketOperation::Get, key, error);
        let result =
            self.store.get_opts(&self.path(key), GetOptions::default()).await.map_err(failed)?;
        let size = result.meta.size;
        let range = match extent {
            ReadRange::Range(range) => range,
            ReadRange::Tail(length) => size.saturating_sub(length)..size,
        };
        // If a store never supports ranges, every read would fetch the whole object.
        if range.end.min(size).saturating_sub(range.start) < size / 2 {
            let reason = "the object store answers a request for a part of an object with the whole \
                          object: Clew needs one that reads ranges";
            return Err(BucketError::Refused { reason: reason.to_owned() });
        }
        let whole = read_body(result).await.map_err(failed)?;
        let at = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX).min(whole.len());
        Ok(ObjectBytes { bytes: whole.slice(at(range.start)..at(range.end)), size })
    }

    /// For stores without suffix ranges.
    async fn read_tail(&self, key: &str, length: u64) -> Result<ObjectBytes, BucketError> {
        let size = self.size(key).await?;
        if size == 0 {
            return Ok(ObjectBytes { bytes: Bytes::new(), size });
        }
        self.read(key, ReadRange::Range(size.saturating_sub(length)..size)).await
    }
}

/// Reads a response into a buffer of its own size. [`GetResult::bytes`] would return a short one as a
/// slice of the connection's buffer. Caching that slice would keep the whole buffer in memory.
async fn read_body(result: GetResult) -> object_store::Result<Bytes> {
    let length = usize::try_from(result.range.end.saturating_sub(result.range.start));
    let mut body = Vec::with_capacity(length.unwrap_or(usize::MAX).min(RESERVED_BYTES_MAX));
    let mut chunks = result.into_stream();
    while let Some(chunk) = chunks.try_next().await? {
        body.extend_from_slice(&chunk);
    }
    Ok(body.into())
}

#[async_trait]
impl StorageBackend for RemoteBackend {
    async fn create(&self, key: &str, body: Bytes) -> Result<CreateOutcome, BucketError> {
        use object_store::Error::{AlreadyExists, NotImplemented, NotSupported, Precondition};
        if self.lacks_conditional_writes.load(Ordering::Relaxed) {
            return self.create_unconditionally(key, body).await;
        }
        let error = match self.put(key, body.clone(), PutMode::Create).await {
            Ok(()) => return Ok(CreateOutcome::Created),
            Err(error) => error,
        };
        let response = ErrorResponse::from_error(&error);
        match error {
            // A 409 can also mean that another write of the same object is in progress.
            AlreadyExists { .. } | Precondition { .. } if is_conflict(response.as_ref()) => {
                match self.size(key).await {
                    Ok(_) => Ok(CreateOutcome::Existed),
                    Err(BucketError::NotFound { .. }) => {
                        Err(BucketError::unavailable(BucketOperation::Put, key, &error))
                    }
                    Err(error) => Err(error),
                }
            }
            AlreadyExists { .. } | Precondition { .. } => Ok(CreateOutcome::Existed),
            error => {
                let is_known = !matches!(error, NotImplemented { .. } | NotSupported { .. })
                    && !response.is_some_and(|response| response.is_not_implemented());
                if is_known {
                    return Err(to_bucket_error(BucketOperation::Put, key, error));
                }
                self.lacks_conditional_writes.store(true, Ordering::Relaxed);
                self.create_unconditionally(key, body).await
            }
        }
    }

    async fn read(&self, key: &str, extent: ReadRange) -> Result<ObjectBytes, BucketError> {
        use object_store::Error::{NotImplemented, NotSupported};
        let failed = |error| to_bucket_error(BucketOperation::Get, key, error);
        let range = match extent.clone() {
            ReadRange::Range(range) => GetRange::Bounded(range),
            ReadRange::Tail(length) => GetRange::Suffix(length),
        };
        let options = GetOptions { range: Some(range), ..GetOptions::default() };
        let result = match (self.store.get_opts(&self.path(key), options).await, extent) {
            (Err(NotSupported { .. } | NotImplemented { .. }), ReadRange::Tail(length)) => {
                return self.read_tail(key, length).await;
            }
            (Err(error), extent) if ignores_range(&error) => {
                return self.read_whole(key, extent).await;
            }
            (result, _) => result.map_err(failed)?,
        };
        let size = result.meta.size;
        let bytes = read_body(result).await.map_err(failed)?;
        Ok(ObjectBytes { bytes, size })
    }

    async fn size(&self, key: &str) -> Result<u64, BucketError> {
        let error = match self.store.head(&self.path(key)).await {
            Ok(meta) => return Ok(meta.size),
            Err(error) => error,
        };
        // The response to HEAD has no body that could say what is missing.
        if matches!(error, object_store::Error::NotFound { .. })
            && ErrorResponse::from_error(&error).is_some()
        {
            let options =
                GetOptions { range: Some(GetRange::Bounded(0..1)), ..GetOptions::default() };
            if let Err(error) = self.store.get_opts(&self.path(key), options).await {
                return Err(to_bucket_error(BucketOperation::Head, key, error));
            }
        }
        Err(to_bucket_error(BucketOperation::Head, key, error))
    }

    async fn list(&self, prefix: &str, next: Option<String>) -> Result<ListingPage, BucketError> {
        let root = self.prefix.as_str();
        let below = match (root, prefix) {
            ("", "") => None,
            (root, "") => Some(root.to_owned()),
            ("", prefix) => Some(prefix.to_owned()),
            (root, prefix) => Some(format!("{root}/{prefix}")),
        };
        let failed = |error| to_bucket_error(BucketOperation::List, prefix, error);
        let (found, next) = match &self.pages {
            Some(pages) => {
                let below = below.map(|below| format!("{below}/"));
                let options = PaginatedListOptions { page_token: next, ..Default::default() };
                let page = pages.list_paginated(below.as_deref(), options).await.map_err(failed)?;
                (page.result.objects, page.page_token)
            }
            None => {
                let below = below.map(Path::from);
                let listed = self.store.list(below.as_ref()).try_collect().await;
                (listed.map_err(failed)?, None)
            }
        };
        Ok(ListingPage {
            objects: found.into_iter().map(|meta| to_listed_object(root, &meta)).collect(),
            next,
        })
    }

    async fn delete(&self, key: &str) -> Result<(), BucketError> {
        match self.store.delete(&self.path(key)).await {
            Ok(()) => Ok(()),
            Err(error) => match to_bucket_error(BucketOperation::Delete, key, error) {
                BucketError::NotFound { .. } => Ok(()),
                error => Err(error),
            },
        }
    }
}

/// Converts a listed object, making its key relative to `root`.
fn to_listed_object(root: &str, meta: &ObjectMeta) -> ListedObject {
    let path = meta.location.as_ref();
    let key = path.strip_prefix(root).unwrap_or(path);
    let nanos = meta.last_modified.timestamp_nanos_opt().unwrap_or(0);
    ListedObject {
        key: key.trim_start_matches('/').to_owned(),
        size: meta.size,
        modified: UnixNanos(u64::try_from(nanos).unwrap_or(0)),
    }
}

fn is_conflict(response: Option<&ErrorResponse>) -> bool {
    response.is_some_and(|response| response.status == 409)
}

/// S3 has no error code of its own for this, but names the header.
fn asks_for_checksum(error: &object_store::Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    ErrorResponse::from_error(error).is_some_and(|response| response.status == 400)
        && ["content-md5", "contentmd5", "x-amz-checksum"].iter().any(|name| text.contains(name))
}

/// Whether a store sent the object instead of the range. The crate has no error of its own for it.
fn ignores_range(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::Generic { source, .. }
        if source.to_string().contains("non-partial"))
}

/// Converts an `object_store` error. Errors that it cannot classify count as transient.
pub(crate) fn to_bucket_error(
    operation: BucketOperation,
    key: &str,
    error: object_store::Error,
) -> BucketError {
    use object_store::Error::{
        InvalidPath, NotFound, NotImplemented, NotSupported, PermissionDenied, Unauthenticated,
    };
    let response = ErrorResponse::from_error(&error);
    let (key, message) = (key.to_owned(), error.to_string());
    let (is_put, is_delete) =
        (operation == BucketOperation::Put, operation == BucketOperation::Delete);
    if is_put && response.as_ref().is_some_and(ErrorResponse::is_full) {
        return BucketError::Full { key, message };
    }
    if response.as_ref().is_some_and(ErrorResponse::is_throttling) {
        return BucketError::Throttled { operation, key, message };
    }
    let is_denial = |response: &ErrorResponse| {
        response.rejects_settings(is_put || is_delete)
            || response.is_redirect()
            || is_delete && response.forbids_delete()
    };
    if response.as_ref().is_some_and(is_denial) {
        return BucketError::Denied { operation, key, message };
    }
    match (error, response.as_ref().map(|response| response.status)) {
        (NotFound { .. }, None) => BucketError::NotFound { key },
        (NotFound { .. }, _) | (_, Some(404)) => {
            match response.map_or(MissingResource::Object, |response| response.missing()) {
                MissingResource::Object => BucketError::NotFound { key },
                MissingResource::Bucket => BucketError::Refused {
                    reason: format!("the object store has no such bucket: {message}"),
                },
                MissingResource::Other => BucketError::Unavailable { operation, key, message },
            }
        }
        (PermissionDenied { .. } | Unauthenticated { .. }, _) | (_, Some(401 | 403)) => {
            BucketError::Denied { operation, key, message }
        }
        (NotSupported { .. } | NotImplemented { .. } | InvalidPath { .. }, _) => {
            BucketError::Invalid { reason: format!("{operation} {key}: {message}") }
        }
        _ => BucketError::Unavailable { operation, key, message },
    }
}
