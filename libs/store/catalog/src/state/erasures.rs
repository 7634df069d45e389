//! Keeps deletions pending until all copies of their values are erased.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::CatalogState;
use crate::changes::ChangeKind;
use crate::erasure::{ConfirmErased, CopyHolder, Erasure, PendingErasures};
use crate::ids::DeletionId;
use crate::member::{NodeInfo, RoleSet};
use crate::outcome::CommandOutcome;

impl CatalogState {
    /// The erasures in progress.
    pub fn pending_erasures(&self) -> PendingErasures {
        let tenant_of = |(revision, id)| Some((self.deletions.get(&id)?.tenant.clone(), revision));
        PendingErasures { tenants: self.erasures().into_iter().filter_map(tenant_of).collect() }
    }

    /// The revision and the deletion of each erasure in progress, ascending.
    fn erasures(&self) -> BTreeSet<(u64, DeletionId)> {
        let all = self.deletions.values();
        all.filter_map(|deletion| Some((deletion.erasure.as_ref()?.revision, deletion.id)))
            .collect()
    }

    fn erasure_mut(&mut self, id: DeletionId) -> Option<&mut Erasure> {
        Arc::make_mut(self.deletions.get_mut(&id)?).erasure.as_mut()
    }

    /// The names of all holders. A node that is down counts until it is forgotten, because it still
    /// has its disk.
    fn copy_holders(&self) -> BTreeSet<String> {
        // A node stays under its former name when its disk, or its address, goes to another name.
        let has_lost_disk =
            |info: &NodeInfo| info.roles.contains(RoleSet::INGESTER) && info.replica.is_none();
        let mut nodes = Vec::from_iter(self.nodes.values().filter(|info| !has_lost_disk(info)));
        nodes.sort_by_key(|info| info.last_seen);
        let roles_at = BTreeMap::from_iter(nodes.iter().map(|info| (&*info.addr, info.roles)));
        let of_nodes = roles_at.into_iter().flat_map(|(addr, roles)| {
            [
                roles.contains(RoleSet::INGESTER).then_some(CopyHolder::Ingester(addr)),
                roles.contains(RoleSet::METASTORE).then_some(CopyHolder::Metastore(addr)),
                roles.contains(RoleSet::QUERIER).then_some(CopyHolder::Querier(addr)),
            ]
        });
        let of_shards = self.shards.keys().copied().map(CopyHolder::Shard);
        of_nodes.flatten().chain(of_shards).map(|holder| holder.to_string()).collect()
    }

    pub(super) fn confirm_erased(&mut self, command: ConfirmErased) -> CommandOutcome {
        let mut holders = self.copy_holders();
        holders.retain(|holder| command.holders.contains(holder));
        let (covered, later): (Vec<_>, Vec<_>) =
            self.erasures().into_iter().partition(|(revision, _)| *revision <= command.revision);
        for erasure in later.iter().filter_map(|(_, id)| self.deletions.get(id)?.erasure.as_ref()) {
            holders.retain(|holder| !erasure.confirmed_by.contains(holder));
        }
        for (_, id) in &covered {
            if let Some(erasure) = self.erasure_mut(*id) {
                erasure.confirmed_by.retain(|holder| !holders.contains(holder));
            }
        }
        if let Some(latest) = covered.last().and_then(|(_, id)| self.erasure_mut(*id)) {
            latest.confirmed_by.extend(holders);
        }
        self.complete_erasures();
        CommandOutcome::Dropped
    }

    /// Marks the deletions as done whose erasure all holders have confirmed.
    pub(super) fn complete_erasures(&mut self) {
        let erasures = self.erasures();
        if erasures.is_empty() {
            return;
        }
        let mut awaited = self.copy_holders();
        for (_, id) in erasures.into_iter().rev() {
            let Some(shared) = self.deletions.get_mut(&id) else { continue };
            for holder in shared.erasure.iter().flat_map(|erasure| &erasure.confirmed_by) {
                awaited.remove(holder);
            }
            if awaited.is_empty() {
                let record = Arc::make_mut(shared);
                (record.erasure, record.done_at) = (None, Some(self.now));
                self.record_change(ChangeKind::Other);
                self.topology_revision = self.revision;
            }
        }
    }
}
