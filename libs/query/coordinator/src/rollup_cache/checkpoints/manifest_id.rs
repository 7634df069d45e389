//! Names the manifests of a tenant, and orders them.

use std::sync::Arc;

use clew_model::TenantId;
use clew_model::hash::hash;
use clew_proto::query::v1::RollupCheckpoint;
use clew_runtime::ServiceError;

use super::keys::manifests_prefix;
use crate::rollup_cache::object::ObjectListing;
use crate::rollup_cache::store::RollupStore;

/// Identifies one of the manifests of a tenant. The greatest is the latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ManifestId {
    pub(super) sequence: u64,
    checksum: u64,
    size: u64,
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
