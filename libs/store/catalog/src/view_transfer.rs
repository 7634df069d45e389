//! Transfers a view that is too large for one message, and keeps it current.
//!
//! A reader starts with the first page, adds further pages, which may be of later revisions, and
//! then applies the [`ViewDelta`] since the revision of the first. A delta has the present state of
//! every object that has changed, so it corrects whatever the pages saw in between.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::TenantId;
use clew_ring::ShardId;

use crate::changes::{ChangeKind, EvidenceChange};
use crate::evidence::{EvidenceIndex, EvidenceObject};
use crate::key::ObjectKey;
use crate::object::ObjectMeta;
use crate::state::CatalogState;
use crate::view::CatalogView;

/// How a view has changed since some revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewDelta {
    /// The objects that were added, changed or removed, in any tenant.
    pub(crate) changed: Vec<ObjectKey>,
    /// The present view, without the objects that have not changed, and without evidence.
    pub(crate) view: CatalogView,
    /// The changes of its evidence, oldest first.
    pub(crate) evidence: Vec<EvidenceChange>,
}

impl CatalogState {
    /// A view with up to `count` of its objects, from `first` on, and the first key of the next page.
    pub fn view_page(
        &self,
        tenants: &[TenantId],
        shard: Option<ShardId>,
        first: Option<ObjectKey>,
        count: usize,
    ) -> (CatalogView, Option<ObjectKey>) {
        let (mut view, first) =
            (self.view_without_objects(tenants), first.unwrap_or(ObjectKey::LOWEST));
        let objects = match tenants {
            [tenant] => self.by_tenant.get(tenant),
            _ => Some(&self.objects),
        };
        let Some(objects) = objects else { return (view, None) };
        let objects: Box<dyn Iterator<Item = &Arc<ObjectMeta>>> = match shard {
            Some(shard) => Box::new(objects.in_shard(shard).filter(move |o| o.key >= first)),
            None => Box::new(objects.starting_at(first)),
        };
        let mut blocks = 0;
        for object in objects {
            if blocks >= count.max(1) {
                return (view, Some(object.key));
            }
            blocks += if tenants.len() == 1 { 1 } else { object.tenants.len() };
            view.list_object(object);
        }
        (view, None)
    }

    /// `None` if the catalog does not remember the changes since `revision`, or if they concern
    /// more than `count` blocks.
    pub fn view_delta(
        &self,
        tenants: &[TenantId],
        shard: Option<ShardId>,
        revision: u64,
        count: usize,
    ) -> Option<ViewDelta> {
        let mut view = self.view_without_objects(tenants);
        view.evidence = EvidenceIndex::default();
        let (mut changed, mut evidence) = (BTreeSet::new(), Vec::new());
        for change in self.changes_since(revision)? {
            match change.kind {
                ChangeKind::Objects(keys) => changed.extend(keys),
                ChangeKind::Evidence(change) => {
                    let (EvidenceChange::Added(EvidenceObject { key, .. })
                    | EvidenceChange::Removed(key)) = &change;
                    if view.covers(&key.tenant) {
                        evidence.push(change);
                    }
                }
                ChangeKind::Other => {}
            }
        }
        changed.retain(|key| shard.is_none_or(|shard| key.shard() == shard));
        changed.iter().filter_map(|key| self.objects.get(key)).for_each(|o| view.list_object(o));
        let is_small = view.block_count().max(changed.len()) <= count;
        is_small.then(|| ViewDelta { changed: changed.into_iter().collect(), view, evidence })
    }
}

impl CatalogView {
    /// Adds the objects of a further page. The view is consistent again after the next delta.
    pub fn add_page(&mut self, page: CatalogView) {
        for (tenant, objects) in page.objects {
            let own = self.objects.entry(tenant).or_default();
            for object in objects.values() {
                own.insert(Arc::clone(object));
            }
        }
    }

    /// The view after a delta. It shares nearly all its memory with this one.
    #[must_use]
    pub fn with_delta(&self, delta: ViewDelta) -> CatalogView {
        let mut objects = self.objects.clone();
        objects.retain(|_, objects| {
            for key in &delta.changed {
                objects.remove(key);
            }
            !objects.is_empty()
        });
        let mut evidence = self.evidence.clone();
        delta.evidence.iter().for_each(|change| evidence.apply(change));
        let mut view = CatalogView { objects, evidence, ..delta.view.clone() };
        view.add_page(delta.view);
        view
    }

    /// The part of this view that concerns one tenant.
    #[must_use]
    pub fn for_tenant(&self, tenant: &TenantId) -> CatalogView {
        let own = self.objects.get(tenant).map(|objects| (tenant.clone(), objects.clone()));
        let mut view = CatalogView {
            objects: BTreeMap::from_iter(own),
            scope: Some(BTreeSet::from([tenant.clone()])),
            generations: self.generations.clone(),
            shards: self.shards.clone(),
            quarantined: self.quarantined.clone(),
            deletions: self.deletions.clone(),
            gaps: self.gaps.clone(),
            evidence: self.evidence.filtered(|owner| owner == tenant),
            ..*self
        };
        view.quarantined.retain(|(owner, _), _| owner == tenant);
        view.deletions.retain(|_, deletion| deletion.tenant == *tenant);
        view
    }
}
