//! When evidence expires, and when its bytes may be deleted.

use std::collections::BTreeSet;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};

use super::options::CompactionOptions;
use crate::evidence::{DropEvidence, EVIDENCE_UPLOAD_LEASE, EvidenceKey, EvidenceObject};
use crate::key::ObjectKey;
use crate::state::CatalogState;
use crate::timeline::AgeSource;

/// Maximum number of objects that one command drops.
const DROPS_MAX: usize = 4_096;

/// Evidence is written before its incident, and waits this long for it.
const INCIDENT_WAIT: Duration = Duration::from_secs(3_600);

impl CatalogState {
    /// Abandoned uploads and expired evidence. Apply this before [`CatalogState::plan_drops`], after
    /// which no tenant is above its size any more.
    pub fn plan_evidence_drops(
        &self,
        options: &CompactionOptions,
        now: impl AgeSource,
    ) -> Option<DropEvidence> {
        let pending = self.pending_evidence.iter();
        let abandoned = pending
            .filter(|(_, state)| !state.is_dead && now.age(state.at) >= EVIDENCE_UPLOAD_LEASE);
        let mut keys: Vec<EvidenceKey> = abandoned.map(|(key, _)| key.clone()).collect();
        let mut over_quota = None;
        for (tenant, own) in self.evidence.tenants().filter(|_| self.retention_pause.is_none()) {
            let retention = self.settings(tenant).retention(options.retention).age;
            let over_quota = over_quota.get_or_insert_with(|| self.blocks_over_quota(options));
            let cutoff = self.size_cutoff(tenant, over_quota);
            let incidents: BTreeSet<u64> = self.incidents(tenant).map(|record| record.id).collect();
            let is_expired = |EvidenceObject { key, kept_at, .. }: &EvidenceObject| {
                let age = now.age(*kept_at);
                let is_orphan = key.subject.incident().is_some_and(|id| !incidents.contains(&id));
                retention.is_some_and(|kept| age >= kept)
                    || cutoff.is_some_and(|cutoff| *kept_at <= cutoff)
                    || is_orphan && age >= INCIDENT_WAIT
            };
            let unpinned = own.objects().filter(|object| !own.is_pinned(object.key.subject));
            keys.extend(
                unpinned.filter(|object| is_expired(object)).map(|object| object.key.clone()),
            );
        }
        keys.truncate(DROPS_MAX);
        (!keys.is_empty()).then_some(DropEvidence { keys, uploads_of: None })
    }

    /// The time up to which a tenant loses its spans with these blocks.
    fn size_cutoff(
        &self,
        tenant: &TenantId,
        dropped: &BTreeSet<(ObjectKey, TenantId)>,
    ) -> Option<UnixNanos> {
        let own = dropped.iter().filter(|(_, owner)| owner == tenant);
        let last_dropped = own.filter_map(|(key, _)| Some(self.objects.get(key)?.data_at)).max()?;
        let objects = self.by_tenant.get(tenant)?.values();
        let left =
            objects.filter(|object| !object.is_rollup_only() && object.data_at > last_dropped);
        let first_left = left.filter_map(|object| Some(object.block(tenant)?.min_time)).min();
        Some(first_left.unwrap_or(self.now).max(last_dropped))
    }

    /// Dead evidence that nobody reads or writes any more.
    pub fn evidence_garbage(
        &self,
        grace: Duration,
        now: impl AgeSource,
        max: usize,
    ) -> Vec<EvidenceKey> {
        let due = self.pending_evidence.iter().filter(|(_, state)| {
            let wait = if state.is_uploading { grace.max(EVIDENCE_UPLOAD_LEASE) } else { grace };
            state.is_dead && now.age(state.at) >= wait
        });
        due.map(|(key, _)| key.clone()).take(max).collect()
    }
}
