//! The keys of checkpoints in the bucket: of small manifests, and of the runs that they list.

use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_model::TenantId;
use clew_model::hash::hash;
use clew_proto::query::v1::RollupCheckpoint;
use clew_proto::query::v1::rollup_checkpoint::Run;
use clew_runtime::ServiceError;

use crate::rollup_cache::store::{ObjectListing, RollupStore, StoredRollup, tenant_hash};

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

pub(crate) fn tenant_prefix(tenant: &TenantId) -> String {
    directory(tenant, "")
}

pub(super) fn manifests_prefix(tenant: &TenantId) -> String {
    directory(tenant, "manifests")
}

impl ManifestId {
    pub(super) fn new(sequence: u64, manifest: &[u8]) -> ManifestId {
        ManifestId { sequence, checksum: hash(0, manifest), size: manifest.len() as u64 }
    }

    /// The manifests among some objects, the latest first.
    pub(super) fn from_listing(listing: &ObjectListing) -> Vec<ManifestId> {
        let mut ids =
            Vec::from_iter(listing.iter().filter_map(|(key, size)| ManifestId::parse(key, *size)));
        ids.sort_unstable_by(|a, b| b.cmp(a));
        ids
    }

    pub(super) async fn read(
        self,
        store: &RollupStore,
        tenant: &TenantId,
    ) -> Result<Arc<RollupCheckpoint>, ServiceError> {
        store.manifest(self.key(tenant), self.size, self.checksum).await
    }

    pub(super) fn key(self, tenant: &TenantId) -> String {
        format!("{}/{}-{:016x}", manifests_prefix(tenant), self.sequence, self.checksum)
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

pub(crate) fn run_key(tenant: &TenantId, run: &Run) -> String {
    format!("{}/{:016x}", directory(tenant, "runs"), run.id)
}

/// What a run adds, and what it retracts.
pub(crate) fn run_rollups(tenant: &TenantId, run: &Run) -> [StoredRollup; 2] {
    let (object, border) = (Arc::<str>::from(run_key(tenant, run)), run.added_bytes);
    [0..border, border..border.saturating_add(run.retracted_bytes)]
        .map(|bytes| StoredRollup { object: Arc::clone(&object), bytes })
}
