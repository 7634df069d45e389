//! The keys of checkpoints in the bucket: of small manifests, and of the runs that they list.

use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_model::TenantId;
use clew_proto::query::v1::rollup_checkpoint::Run;

use crate::rollup_cache::object::{StoredRollup, tenant_hash};

fn directory(tenant: &TenantId, name: &str) -> String {
    format!("{}{:016x}/{name}", ObjectKey::ROLLUP_CHECKPOINTS_PREFIX, tenant_hash(tenant))
}

pub(crate) fn tenant_prefix(tenant: &TenantId) -> String {
    directory(tenant, "")
}

pub(super) fn manifests_prefix(tenant: &TenantId) -> String {
    directory(tenant, "manifests")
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
