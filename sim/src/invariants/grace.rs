//! I5: nothing is deleted that a query may still read.

use clew_catalog::{CatalogState, SkipIndexKey};
use clew_wiring::Role;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

pub(super) struct ReadObjectsExist;

impl Invariant for ReadObjectsExist {
    fn id(&self) -> &'static str {
        "I5"
    }

    fn sees_catalog_only(&self) -> bool {
        false
    }

    fn check(
        &mut self,
        _: &HostName,
        _: &CatalogState,
        _: bool,
        cluster: &SimCluster,
    ) -> Result<(), String> {
        let missed = cluster.env.store.take_reads_of_deleted();
        // A compactor that lost its job may read objects that its successor has replaced.
        let queriers = |name: &str| {
            cluster
                .nodes_with_role(Role::Querier)
                .any(|node| *node.name == *name && !node.runs(Role::Compactor))
        };
        // Queries do not depend on skip indexes.
        let is_needed = |key: &str| !key.starts_with(SkipIndexKey::PREFIX);
        match missed.iter().find(|(name, key)| queriers(name) && is_needed(key)) {
            Some((name, key)) => Err(format!("{name} reads {key}, which was deleted")),
            None => Ok(()),
        }
    }
}
