//! I1: one history of commands gives one state. Members that have applied the same revision have
//! the same catalog.

use std::collections::BTreeMap;

use clew_catalog::CatalogState;

use super::invariant::Invariant;
use crate::cluster::SimCluster;
use crate::network::HostName;

#[derive(Default)]
pub(super) struct StateMachineSafety {
    hashes: BTreeMap<u64, u64>,
}

impl Invariant for StateMachineSafety {
    fn id(&self) -> &'static str {
        "I1"
    }

    fn sees_catalog_only(&self) -> bool {
        true
    }

    fn check(
        &mut self,
        _: &HostName,
        state: &CatalogState,
        _: bool,
        _: &SimCluster,
    ) -> Result<(), String> {
        let revision = state.revision();
        let hash = state.state_hash();
        match *self.hashes.entry(revision).or_insert(hash) {
            known if known == hash => Ok(()),
            known => Err(format!("revision {revision} is {hash:x}, elsewhere it was {known:x}")),
        }
    }
}
