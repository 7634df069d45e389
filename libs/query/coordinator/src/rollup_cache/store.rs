//! The objects with sums in the bucket, and the caches for their listings and their parts.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_bucket::{Bucket, BucketError};
use clew_catalog::ObjectKey;
use clew_model::ErrorKind;
use clew_model::hash::hash;
use clew_proto::query::v1::RollupCheckpoint;
use clew_rollup::{DIRECTORY_READ_BYTES, RollupDecodeError, RollupDirectory, verify_chunks};
use clew_runtime::{Clock, ServiceError};
use futures::TryStreamExt;
use parking_lot::Mutex;
use prost::Message;

use super::checkpoints::head_sums::HeadSumsDirectory;
use super::merged::fingerprint::FingerprintCache;
use super::object::{ObjectListing, StoredRollup};
use super::subtotals::SubtotalCache;
use crate::cache::{CacheBudget, CacheKind, MemoryCache};

/// How long checkpoint data stays cached after its last use. Most of it is replaced within minutes.
const CHECKPOINT_TIME_TO_IDLE: Duration = Duration::from_secs(600);

/// How long a listing is kept for an outage of the bucket, in which the caches may still have its objects.
const STALE_LISTING_AGE_MAX: Duration = Duration::from_secs(3_600);

/// The reason of errors about damaged objects.
const DAMAGED: &str = "merged_rollup_damaged";

impl StoredRollup {
    fn time_to_idle(&self) -> Duration {
        if self.object.starts_with(ObjectKey::ROLLUP_CHECKPOINTS_PREFIX) {
            CHECKPOINT_TIME_TO_IDLE
        } else {
            Duration::MAX
        }
    }
}

pub(crate) struct RollupStore {
    pub(crate) head_sums: HeadSumsDirectory,
    pub(super) fingerprints: FingerprintCache,
    pub(super) subtotals: SubtotalCache,
    /// The objects of checkpoints that an erasure waits for. The next sweep gives them up.
    pub(super) to_erase: Mutex<BTreeSet<String>>,
    bucket: Bucket,
    clock: Clock,
    /// By prefix, with the time at which they were listed. An old one makes queries slower, but never wrong.
    listings: Mutex<BTreeMap<String, (Duration, Arc<ObjectListing>)>>,
    manifests: MemoryCache<String, Arc<RollupCheckpoint>>,
    directories: MemoryCache<StoredRollup, Arc<RollupDirectory>>,
    chunks: MemoryCache<(StoredRollup, Range<u64>), Bytes>,
}

pub(crate) fn bucket_error(error: BucketError) -> ServiceError {
    ServiceError::new(error.kind(), "merged_rollup", error.to_string())
}

pub(crate) fn damaged(error: RollupDecodeError) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, DAMAGED, error.to_string())
}

pub(super) fn merge_error(cause: impl std::fmt::Display) -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "merged_rollup", cause.to_string())
}

impl RollupStore {
    pub(crate) fn new(bucket: Bucket, clock: Clock, caches: &CacheBudget) -> RollupStore {
        RollupStore {
            head_sums: HeadSumsDirectory::default(),
            fingerprints: FingerprintCache::new(caches),
            subtotals: caches.cache(CacheKind::RollupSubtotals),
            to_erase: Mutex::default(),
            bucket,
            clock,
            listings: Mutex::default(),
            manifests: caches.cache(CacheKind::RollupManifests),
            directories: caches.cache(CacheKind::RollupDirectories),
            chunks: caches.cache(CacheKind::RollupChunks),
        }
    }

    pub(super) async fn list(&self, prefix: &str) -> Result<ObjectListing, ServiceError> {
        let objects = self.bucket.list(prefix).map_ok(|object| (object.key, object.size));
        objects.try_collect().await.map_err(bucket_error)
    }

    /// The result of a recent [`Self::refresh_listing`].
    pub(super) fn cached_listing(
        &self,
        prefix: &str,
        age_max: Duration,
    ) -> Option<Arc<ObjectListing>> {
        let (listed_at, listing) = self.listings.lock().get(prefix).cloned()?;
        (self.clock.monotonic() < listed_at + age_max).then_some(listing)
    }

    /// If the bucket cannot be listed, this is the last listing, or empty.
    pub(super) async fn refresh_listing(&self, prefix: &str) -> Arc<ObjectListing> {
        let now = self.clock.monotonic();
        let Ok(listing) = self.list(prefix).await.map(Arc::new) else {
            return self.cached_listing(prefix, STALE_LISTING_AGE_MAX).unwrap_or_default();
        };
        let mut listings = self.listings.lock();
        listings.retain(|_, (listed_at, _)| now < *listed_at + STALE_LISTING_AGE_MAX);
        listings.insert(prefix.to_owned(), (now, Arc::clone(&listing)));
        listing
    }

    pub(super) async fn put(&self, key: &str, body: Vec<u8>) -> Result<(), ServiceError> {
        let stored = self.bucket.put_new(key, body.into()).await;
        self.forget_listing(key);
        match stored {
            // Another querier has stored the same counts, in other partitions.
            Ok(_) | Err(BucketError::Conflict { .. }) => Ok(()),
            Err(error) => Err(bucket_error(error)),
        }
    }

    pub(super) async fn delete(&self, key: &str) -> Result<(), ServiceError> {
        self.bucket.delete(key).await.map_err(bucket_error)?;
        self.forget_listing(key);
        Ok(())
    }

    /// Deletes an object that could not be read, if it is damaged, so that it is written again.
    pub(super) async fn give_up(
        &self,
        StoredRollup { object, .. }: &StoredRollup,
        why: &ServiceError,
    ) {
        if why.reason == DAMAGED {
            tracing::warn!(key = %object, problem = %why, "deleting a damaged sum of rollups");
            // If this fails, the next query tries again.
            self.delete(object).await.ok();
        } else {
            tracing::debug!(key = %object, problem = %why, "cannot read a sum of rollups");
        }
    }

    fn forget_listing(&self, key: &str) {
        self.listings.lock().remove(key.rsplit_once('/').map_or(key, |(prefix, _)| prefix));
    }

    /// Deletes a manifest that is damaged, so that it is written again.
    pub(super) async fn manifest(
        &self,
        key: String,
        size: u64,
        checksum: u64,
    ) -> Result<Arc<RollupCheckpoint>, ServiceError> {
        if let Some(manifest) = self.manifests.get(&key) {
            return Ok(manifest);
        }
        let bytes = self.bucket.get_range(&key, 0..size).await.map_err(bucket_error)?;
        if hash(0, &bytes) != checksum {
            self.delete(&key).await?;
            return Err(merge_error("the checksum of a manifest is wrong"));
        }
        let manifest = Arc::new(RollupCheckpoint::decode(bytes).map_err(merge_error)?);
        self.manifests.insert_expiring(
            key,
            Arc::clone(&manifest),
            2 * size,
            CHECKPOINT_TIME_TO_IDLE,
        );
        Ok(manifest)
    }

    pub(crate) async fn directory(
        &self,
        stored: &StoredRollup,
    ) -> Result<Arc<RollupDirectory>, ServiceError> {
        let cache_key = stored.clone();
        if let Some(directory) = self.directories.get(&cache_key) {
            return Ok(directory);
        }
        let mut start = self.read(stored, 0..DIRECTORY_READ_BYTES).await?;
        let length = RollupDirectory::length(&start).map_err(damaged)?;
        if length > DIRECTORY_READ_BYTES {
            start = self.read(stored, 0..length).await?;
        }
        let directory = Arc::new(RollupDirectory::parse(&start).map_err(damaged)?);
        let bytes = directory.bytes() as u64;
        self.directories.insert_expiring(
            cache_key,
            Arc::clone(&directory),
            bytes,
            stored.time_to_idle(),
        );
        Ok(directory)
    }

    /// The chunks in one of the ranges of the directory.
    pub(crate) async fn chunks(
        &self,
        stored: &StoredRollup,
        range: Range<u64>,
    ) -> Result<Bytes, ServiceError> {
        let cache_key = (stored.clone(), range.clone());
        if let Some(chunks) = self.chunks.get(&cache_key) {
            return Ok(chunks);
        }
        let chunks = self.read(stored, range.clone()).await?;
        if chunks.len() as u64 != range.end - range.start {
            return Err(ServiceError::new(ErrorKind::Internal, DAMAGED, "it ends too early"));
        }
        verify_chunks(&chunks).map_err(damaged)?;
        self.chunks.insert_expiring(
            cache_key,
            chunks.clone(),
            chunks.len() as u64,
            stored.time_to_idle(),
        );
        Ok(chunks)
    }

    async fn read(&self, stored: &StoredRollup, range: Range<u64>) -> Result<Bytes, ServiceError> {
        let in_object = |at: u64| stored.bytes.start.saturating_add(at).min(stored.bytes.end);
        self.bucket
            .get_range(&stored.object, in_object(range.start)..in_object(range.end))
            .await
            .map_err(bucket_error)
    }
}
