//! Checkpoints in the bucket: small manifests, and the runs that they list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::ObjectKey;
use clew_model::TenantId;
use clew_proto::query::v1::RollupCheckpoint;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_ring::hash::hash;
use clew_runtime::{Clock, ServiceError};
use clew_storage::Bucket;
use futures::TryStreamExt;
use moka::sync::Cache;
use parking_lot::Mutex;
use prost::Message;

use crate::merged_rollups::store::{StoredRollup, bucket_error, tenant_hash};
use crate::merged_rollups::writer::merge_error;

/// How long a list of a tenant's manifests is used. An old list makes queries slower, but never wrong.
const LISTING_AGE_MAX: Duration = Duration::from_secs(5);

/// How long a list is kept for an outage of the bucket, in which the caches may still have its runs.
const STALE_LISTING_AGE_MAX: Duration = Duration::from_secs(3_600);

/// Identifies one of the manifests of a tenant. The greatest is the latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ManifestId {
    pub(super) sequence: u64,
    checksum: u64,
    size: u64,
}

fn directory(tenant: &TenantId, name: &str) -> String {
    format!("{}{:016x}/{name}", ObjectKey::ROLLUP_CHECKPOINTS_PREFIX, tenant_hash(tenant))
}

impl ManifestId {
    pub(super) fn key(self, tenant: &TenantId) -> String {
        format!("{}/{}-{:016x}", directory(tenant, "manifests"), self.sequence, self.checksum)
    }

    fn parse(key: &str, size: u64) -> Option<ManifestId> {
        let (sequence, checksum) = key.rsplit('/').next()?.split_once('-')?;
        Some(ManifestId {
            sequence: sequence.parse().ok()?,
            checksum: u64::from_str_radix(checksum, 16).ok()?,
            size,
        })
    }
}

pub(super) fn run_key(tenant: &TenantId, run: &Run) -> String {
    format!("{}/{:016x}", directory(tenant, "runs"), run.id)
}

/// What a run adds, and what it retracts.
pub(super) fn run_rollups(tenant: &TenantId, run: &Run) -> [StoredRollup; 2] {
    let (object, border) = (Arc::<str>::from(run_key(tenant, run)), run.added_bytes);
    [0..border, border..border.saturating_add(run.retracted_bytes)]
        .map(|bytes| StoredRollup { object: Arc::clone(&object), bytes })
}

pub(crate) struct CheckpointStore {
    bucket: Bucket,
    clock: Clock,
    /// With the time at which they were listed.
    listings: Mutex<BTreeMap<TenantId, (Duration, Vec<ManifestId>)>>,
    manifests: Cache<ManifestId, Arc<RollupCheckpoint>>,
}

impl CheckpointStore {
    pub(crate) fn new(bucket: Bucket, clock: Clock, cache_bytes: u64) -> CheckpointStore {
        let weigh = |id: &ManifestId, _: &_| u32::try_from(2 * id.size).unwrap_or(u32::MAX);
        // The latest manifest is the one to keep, however often its predecessors were used.
        let manifests = Cache::builder()
            .max_capacity(cache_bytes)
            .weigher(weigh)
            .eviction_policy(moka::policy::EvictionPolicy::lru())
            .build();
        CheckpointStore { bucket, clock, listings: Mutex::default(), manifests }
    }

    /// The result of a recent [`Self::list`].
    pub(super) fn cached_list(&self, tenant: &TenantId) -> Option<Vec<ManifestId>> {
        let (listed_at, ids) = self.listings.lock().get(tenant).cloned()?;
        (self.clock.monotonic() < listed_at + LISTING_AGE_MAX).then_some(ids)
    }

    /// The result of the last successful [`Self::list`].
    pub(super) fn stale_list(&self, tenant: &TenantId) -> Option<Vec<ManifestId>> {
        self.listings.lock().get(tenant).map(|(_, ids)| ids.clone())
    }

    /// The manifests of a tenant, the latest first.
    pub(super) async fn list(&self, tenant: &TenantId) -> Result<Vec<ManifestId>, ServiceError> {
        let now = self.clock.monotonic();
        let objects: Vec<_> = self
            .bucket
            .list(&directory(tenant, "manifests"))
            .try_collect()
            .await
            .map_err(bucket_error)?;
        let mut ids = Vec::from_iter(
            objects.iter().filter_map(|object| ManifestId::parse(&object.key, object.size)),
        );
        ids.sort_unstable_by(|a, b| b.cmp(a));
        let mut listings = self.listings.lock();
        listings.retain(|_, (listed_at, _)| now < *listed_at + STALE_LISTING_AGE_MAX);
        listings.insert(tenant.clone(), (now, ids.clone()));
        Ok(ids)
    }

    /// The keys of the manifests and runs of all tenants.
    pub(super) async fn list_all(&self) -> Result<BTreeSet<String>, ServiceError> {
        let objects = self.bucket.list(ObjectKey::ROLLUP_CHECKPOINTS_PREFIX.trim_end_matches('/'));
        objects.map_ok(|object| object.key).try_collect().await.map_err(bucket_error)
    }

    /// Deletes a manifest that is damaged, so that it is written again.
    pub(super) async fn manifest(
        &self,
        tenant: &TenantId,
        id: ManifestId,
    ) -> Result<Arc<RollupCheckpoint>, ServiceError> {
        if let Some(manifest) = self.manifests.get(&id) {
            return Ok(manifest);
        }
        let bytes =
            self.bucket.get_range(&id.key(tenant), 0..id.size).await.map_err(bucket_error)?;
        if hash(0, &bytes) != id.checksum {
            self.delete(&id.key(tenant)).await?;
            return Err(merge_error("the checksum of a manifest is wrong"));
        }
        let manifest = Arc::new(RollupCheckpoint::decode(bytes).map_err(merge_error)?);
        self.manifests.insert(id, Arc::clone(&manifest));
        Ok(manifest)
    }

    pub(super) async fn put_manifest(
        &self,
        tenant: &TenantId,
        sequence: u64,
        manifest: &RollupCheckpoint,
    ) -> Result<ManifestId, ServiceError> {
        let bytes = manifest.encode_to_vec();
        let id = ManifestId { sequence, checksum: hash(0, &bytes), size: bytes.len() as u64 };
        self.put(&id.key(tenant), bytes).await?;
        self.listings.lock().remove(tenant);
        Ok(id)
    }

    pub(super) async fn put(&self, key: &str, body: Vec<u8>) -> Result<(), ServiceError> {
        self.bucket.put_new(key, body.into()).await.map(drop).map_err(bucket_error)
    }

    pub(super) async fn delete(&self, key: &str) -> Result<(), ServiceError> {
        self.bucket.delete(key).await.map_err(bucket_error)
    }
}
