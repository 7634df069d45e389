//! Merged rollups in the bucket, and the caches for their lists and their parts.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_model::{ErrorKind, TenantId};
use clew_ring::hash::hash;
use clew_rollup::{DIRECTORY_READ_BYTES, RollupDecodeError, RollupDirectory, verify_chunks};
use clew_runtime::{Clock, ServiceError};
use clew_storage::{Bucket, BucketError};
use futures::TryStreamExt;
use moka::sync::Cache;
use parking_lot::Mutex;

use super::period::{DAY, HOUR, RollupPeriod};

const PREFIX: &str = "merged-rollups";

/// How long a list of a tenant's merged rollups is used. An old list makes queries slower, but never
/// wrong.
const LISTING_AGE_MAX: Duration = Duration::from_secs(30);

/// The reason of errors about damaged objects.
pub(crate) const DAMAGED: &str = "merged_rollup_damaged";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MergedRollupKey {
    /// A hash of the tenant, whose name may have characters that keys must not have.
    tenant: u64,
    pub(crate) period: RollupPeriod,
    fingerprint: u128,
}

pub(crate) fn tenant_hash(tenant: &TenantId) -> u64 {
    hash(0, tenant.as_str().as_bytes())
}

impl MergedRollupKey {
    pub(crate) fn new(tenant: &TenantId, period: RollupPeriod, fingerprint: u128) -> Self {
        MergedRollupKey { tenant: tenant_hash(tenant), period, fingerprint }
    }

    fn parse(key: &str) -> Option<MergedRollupKey> {
        let (tenant, name) = key.strip_prefix(PREFIX)?.strip_prefix('/')?.split_once('/')?;
        let [start, length, fingerprint] = *name.split('-').collect::<Vec<_>>() else {
            return None;
        };
        let length = length.parse().ok().filter(|length| [HOUR, DAY].contains(length))?;
        let parsed = MergedRollupKey {
            tenant: u64::from_str_radix(tenant, 16).ok()?,
            period: RollupPeriod::containing(start.parse().ok()?, length),
            fingerprint: u128::from_str_radix(fingerprint, 16).ok()?,
        };
        (parsed.to_string() == key).then_some(parsed)
    }
}

impl std::fmt::Display for MergedRollupKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let MergedRollupKey { tenant, period: RollupPeriod { start, length }, fingerprint } = self;
        write!(f, "{PREFIX}/{tenant:016x}/{start}-{length}-{fingerprint:032x}")
    }
}

/// Where a rollup is stored. The bytes are part of the keys of caches, because a deleted object may be
/// written again with another layout.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct StoredRollup {
    pub(crate) object: Arc<str>,
    pub(crate) bytes: Range<u64>,
}

/// Merged rollups with their sizes.
pub(crate) type MergedRollupListing = BTreeMap<MergedRollupKey, u64>;

pub(crate) struct MergedRollupStore {
    bucket: Bucket,
    clock: Clock,
    /// By the hash of the tenant, with the time at which they were listed.
    listings: Mutex<BTreeMap<u64, (Duration, Arc<MergedRollupListing>)>>,
    directories: Cache<StoredRollup, Arc<RollupDirectory>>,
    chunks: Cache<(StoredRollup, Range<u64>), Bytes>,
}

pub(crate) fn bucket_error(error: BucketError) -> ServiceError {
    ServiceError::new(error.kind(), "merged_rollup", error.to_string())
}

pub(crate) fn damaged(error: RollupDecodeError) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, DAMAGED, error.to_string())
}

fn weight(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

impl MergedRollupStore {
    pub(crate) fn new(bucket: Bucket, clock: Clock, cache_bytes: u64) -> MergedRollupStore {
        MergedRollupStore {
            bucket,
            clock,
            listings: Mutex::default(),
            directories: Cache::builder()
                .max_capacity(cache_bytes / 4)
                .weigher(|_, directory: &Arc<RollupDirectory>| weight(directory.bytes()))
                .build(),
            chunks: Cache::builder()
                .max_capacity(cache_bytes - cache_bytes / 4)
                .weigher(|_, chunks: &Bytes| weight(chunks.len()))
                .build(),
        }
    }

    /// The merged rollups of all tenants.
    pub(crate) async fn list_all(&self) -> Result<MergedRollupListing, ServiceError> {
        self.list(PREFIX).await
    }

    /// A recent list of the merged rollups of a tenant. Empty if the bucket cannot be listed.
    pub(crate) async fn listing(&self, tenant: &TenantId) -> Arc<MergedRollupListing> {
        let (tenant, now) = (tenant_hash(tenant), self.clock.monotonic());
        let is_recent = |listed_at: &Duration| now.saturating_sub(*listed_at) < LISTING_AGE_MAX;
        let cached = self.listings.lock().get(&tenant).cloned();
        if let Some((_, listing)) = cached.filter(|(listed_at, _)| is_recent(listed_at)) {
            return listing;
        }
        let listed = self.list(&format!("{PREFIX}/{tenant:016x}")).await;
        let listing = Arc::new(listed.unwrap_or_default());
        let mut listings = self.listings.lock();
        listings.retain(|_, (listed_at, _)| is_recent(listed_at));
        listings.insert(tenant, (now, Arc::clone(&listing)));
        listing
    }

    async fn list(&self, prefix: &str) -> Result<MergedRollupListing, ServiceError> {
        let objects: Vec<_> = self.bucket.list(prefix).try_collect().await.map_err(bucket_error)?;
        let parsed =
            objects.iter().map(|object| (MergedRollupKey::parse(&object.key), object.size));
        Ok(parsed.filter_map(|(key, size)| Some((key?, size))).collect())
    }

    pub(crate) async fn put(&self, key: MergedRollupKey, body: Bytes) -> Result<(), ServiceError> {
        let stored = self.bucket.put_new(&key.to_string(), body).await;
        self.listings.lock().remove(&key.tenant);
        match stored {
            // Another querier has stored the same counts, in other partitions.
            Ok(_) | Err(BucketError::Conflict { .. }) => Ok(()),
            Err(error) => Err(bucket_error(error)),
        }
    }

    pub(crate) async fn delete(&self, key: MergedRollupKey) -> Result<(), ServiceError> {
        let deleted = self.bucket.delete(&key.to_string()).await;
        self.listings.lock().remove(&key.tenant);
        deleted.map_err(bucket_error)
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
        self.directories.insert(cache_key, Arc::clone(&directory));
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
        self.chunks.insert(cache_key, chunks.clone());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_of_merged_rollups_are_parsed() {
        let key = MergedRollupKey::new(&TenantId::single(), RollupPeriod::containing(70, HOUR), 7);
        let text = key.to_string();
        assert_eq!(MergedRollupKey::parse(&text), Some(key));
        for other in [text.replace("60-60", "61-60"), text.replace("-60-", "-0-"), text + ".tmp"] {
            assert_eq!(MergedRollupKey::parse(&other), None, "{other}");
        }
    }
}
