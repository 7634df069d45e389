//! What a query needs of the catalog, at one revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::{TenantId, TraceId, UnixNanos};
use clew_ring::{ShardId, ShardMap};

use crate::deletion::Deletion;
use crate::evidence::EvidenceIndex;
use crate::gap::DataGap;
use crate::generation::{Generation, build_shard_map};
use crate::ids::{ClusterId, DeletionId};
use crate::key::ObjectKey;
use crate::object::{ObjectMeta, QuarantinedBlock, TenantBlock};
use crate::object_map::ObjectMap;
use crate::shard::ShardView;
use crate::state::{CatalogState, TenantObjects, index_object};

/// Everything a query of some tenants needs of the catalog, at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogView {
    pub revision: u64,
    /// The cluster, once created.
    pub cluster: Option<ClusterId>,
    /// The catalog's own incarnation.
    pub incarnation: u64,
    /// The live map generations, ascending.
    pub generations: Vec<Generation>,
    /// The shards with an open log.
    pub shards: BTreeMap<ShardId, ShardView>,
    /// The tenants it covers; `None` for all.
    pub(crate) scope: Option<BTreeSet<TenantId>>,
    pub(crate) objects: TenantObjects,
    pub(crate) quarantined: BTreeMap<(TenantId, ObjectKey), QuarantinedBlock>,
    /// The deletions in progress.
    pub(crate) deletions: BTreeMap<DeletionId, Arc<Deletion>>,
    /// Lost data of any tenant. Queries that may be affected are partial.
    pub gaps: Vec<DataGap>,
    /// A restored catalog does not know the history of the shard map, so a trace may be in any
    /// shard, whatever the generations say.
    pub map_guessed: bool,
    /// The live copies of traces and texts of incidents.
    pub evidence: EvidenceIndex,
}

impl CatalogState {
    /// What a query of `tenants` needs, or of all tenants if the list is empty.
    pub fn view(&self, tenants: &[TenantId]) -> CatalogView {
        let mut view = self.view_without_objects(tenants);
        view.objects = match &view.scope {
            None => self.by_tenant.clone(),
            Some(set) => set
                .iter()
                .filter_map(|tenant| self.by_tenant.get_key_value(tenant))
                .map(|(tenant, objects)| (tenant.clone(), objects.clone()))
                .collect(),
        };
        view
    }

    pub(crate) fn view_without_objects(&self, tenants: &[TenantId]) -> CatalogView {
        self.scoped_view((!tenants.is_empty()).then(|| tenants.iter().cloned().collect()))
    }

    /// The shard map and the watermarks, without any tenant's objects.
    pub fn shards_view(&self) -> CatalogView {
        self.scoped_view(Some(BTreeSet::new()))
    }

    fn scoped_view(&self, scope: Option<BTreeSet<TenantId>>) -> CatalogView {
        let covered = |tenant: &TenantId| scope.as_ref().is_none_or(|set| set.contains(tenant));
        let quarantined = self.quarantined.iter().filter(|((tenant, _), _)| covered(tenant));
        CatalogView {
            revision: self.revision,
            cluster: self.cluster,
            incarnation: self.incarnation,
            generations: self.generations.clone(),
            shards: self.shard_views(),
            quarantined: quarantined
                .map(|(block_key, what)| (block_key.clone(), what.clone()))
                .collect(),
            deletions: self
                .deletions
                .values()
                .filter(|deletion| deletion.is_in_bucket() && covered(&deletion.tenant))
                .map(|deletion| (deletion.id, Arc::clone(deletion)))
                .collect(),
            gaps: self.gaps.clone(),
            map_guessed: self.map_guessed,
            evidence: self.evidence.filtered(covered),
            scope,
            objects: TenantObjects::new(),
        }
    }
}

impl CatalogView {
    /// Whether the view shows `tenant`'s objects.
    pub fn covers(&self, tenant: &TenantId) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope.contains(tenant))
    }

    /// The blocks of `tenant` that a query reads, each with its object, ordered by key.
    pub fn blocks(
        &self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = (&Arc<ObjectMeta>, &TenantBlock)> {
        with_blocks(
            self.objects.get(tenant).into_iter().flat_map(ObjectMap::values),
            tenant.clone(),
        )
    }

    /// Those of [`CatalogView::blocks`] that are in one shard.
    pub fn shard_blocks(
        &self,
        tenant: &TenantId,
        shard: ShardId,
    ) -> impl Iterator<Item = (&Arc<ObjectMeta>, &TenantBlock)> {
        let objects = self.objects.get(tenant).into_iter();
        with_blocks(objects.flat_map(move |objects| objects.in_shard(shard)), tenant.clone())
    }

    /// Those of [`CatalogView::blocks`] that overlap a period, including both ends. The cost
    /// follows their number.
    pub fn blocks_between(
        &self,
        tenant: &TenantId,
        start: UnixNanos,
        end: UnixNanos,
    ) -> impl Iterator<Item = (&Arc<ObjectMeta>, &TenantBlock)> {
        self.blocks_near(tenant, start, end).filter(move |(_, block)| {
            block.min_time <= end && start <= block.time_bound() && !block.has_only_logs()
        })
    }

    /// A superset of the blocks whose spans or log records overlap a period.
    pub fn blocks_near(
        &self,
        tenant: &TenantId,
        start: UnixNanos,
        end: UnixNanos,
    ) -> impl Iterator<Item = (&Arc<ObjectMeta>, &TenantBlock)> {
        let objects = self.objects.get(tenant).into_iter();
        let near = objects.flat_map(move |objects| objects.scan_period(start, end));
        with_blocks(near, tenant.clone())
    }

    /// The object with this key, if a query of `tenant` reads it.
    pub fn object(&self, tenant: &TenantId, key: &ObjectKey) -> Option<&Arc<ObjectMeta>> {
        self.objects.get(tenant)?.get(key)
    }

    /// The objects of `tenant` that only one of two views has. This is quick if one was made from the other.
    pub fn changed_objects<'a>(
        &'a self,
        tenant: &TenantId,
        other: &'a CatalogView,
    ) -> Vec<&'a Arc<ObjectMeta>> {
        match [self, other].map(|view| view.objects.get(tenant)) {
            [Some(own), Some(other)] => own.symmetric_difference(other),
            maps => maps.into_iter().flatten().flat_map(ObjectMap::values).collect(),
        }
    }

    /// The number of blocks of all tenants.
    pub fn block_count(&self) -> usize {
        self.objects.values().map(ObjectMap::len).sum()
    }

    /// The damaged blocks of `tenant`, ordered by object key. A query that needs one is partial.
    pub fn quarantined(&self, tenant: &TenantId) -> impl Iterator<Item = &QuarantinedBlock> {
        let tenant = tenant.clone();
        self.quarantined
            .range((tenant.clone(), ObjectKey::LOWEST)..)
            .take_while(move |((owner, _), _)| *owner == tenant)
            .map(|(_, quarantine)| quarantine)
    }

    /// The traces of `tenant` that must not be read from an object of this revision, ascending.
    pub fn deleted(&self, tenant: &TenantId, revision: u64) -> Vec<TraceId> {
        let concerning = self.deletions.range(DeletionId(revision.saturating_add(1))..);
        let concerning = concerning.map(|(_, deletion)| deletion);
        let mut ids: Vec<TraceId> = concerning
            .filter(|deletion| deletion.tenant == *tenant && deletion.applies_to(revision))
            .flat_map(|deletion| deletion.ids())
            .copied()
            .collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// The hashes of the names that must not be read from the rollups of `tenant` in an object of
    /// this revision.
    pub fn deleted_names(&self, tenant: &TenantId, revision: u64) -> Vec<u64> {
        let concerning = self.deletions().filter(|d| d.tenant == *tenant && d.applies_to(revision));
        concerning.flat_map(|deletion| deletion.name_hashes()).copied().collect()
    }

    /// The first deletion of `tenant` that affects an object of this revision. Objects with the
    /// same one have the same deleted traces and names.
    pub fn first_deletion(&self, tenant: &TenantId, revision: u64) -> Option<DeletionId> {
        let later = self.deletions.range(DeletionId(revision.saturating_add(1))..);
        later.map(|(_, deletion)| deletion).find(|d| d.tenant == *tenant).map(|d| d.id)
    }

    /// The deletions in progress that the view covers, oldest first.
    pub fn deletions(&self) -> impl Iterator<Item = &Arc<Deletion>> {
        self.deletions.values()
    }

    /// The tenants that have blocks to read in this view.
    pub fn tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.objects.keys()
    }

    /// Lists an object under each of its tenants that the view covers and may read.
    pub(crate) fn list_object(&mut self, object: &Arc<ObjectMeta>) {
        let (scope, quarantined) = (self.scope.as_ref(), &self.quarantined);
        index_object(&mut self.objects, object, |tenant| {
            scope.is_none_or(|scope| scope.contains(tenant))
                && !quarantined.contains_key(&(tenant.clone(), object.key))
        });
    }

    /// The live generations of the shard map.
    pub fn shard_map(&self) -> ShardMap {
        build_shard_map(&self.generations)
    }
}

fn with_blocks<'a>(
    objects: impl Iterator<Item = &'a Arc<ObjectMeta>>,
    tenant: TenantId,
) -> impl Iterator<Item = (&'a Arc<ObjectMeta>, &'a TenantBlock)> {
    objects.filter_map(move |object| Some((object, object.block(&tenant)?)))
}
