//! The definitions of typed batches that a head has read in the current [type epoch](crate::type_epoch).

use std::collections::BTreeMap;

use clew_block::TypeStore;
use clew_model::TenantId;
use clew_proto::shard::v1::LogEntry;

use crate::type_epoch::NO_EPOCH;

#[derive(Debug, Default)]
pub(super) struct TypeStores {
    epoch: u64,
    tenants: BTreeMap<TenantId, TypeStore>,
    bytes: usize,
}

impl TypeStores {
    /// Drops the definitions unless `entry` continues their epoch.
    pub(super) fn follow(&mut self, entry: &LogEntry) {
        // The lists of a flush lie anywhere in an epoch, and do not name it.
        if entry.ends_type_epoch || (!entry.batches.is_empty() && entry.type_epoch != self.epoch) {
            *self = TypeStores { epoch: entry.type_epoch, ..TypeStores::default() };
        }
    }

    pub(super) fn epoch(&self) -> Option<u64> {
        (self.epoch != NO_EPOCH).then_some(self.epoch)
    }

    /// Lends out the store of a tenant. Outside an epoch, that is an empty one.
    pub(super) fn with_store<R>(
        &mut self,
        tenant: &TenantId,
        seed: u64,
        work: impl FnOnce(&mut TypeStore) -> R,
    ) -> R {
        if self.epoch == NO_EPOCH {
            return work(&mut TypeStore::new(seed));
        }
        let store = self.tenants.entry(tenant.clone()).or_insert_with(|| TypeStore::new(seed));
        let before = store.memory_bytes();
        let result = work(store);
        self.bytes += store.memory_bytes() - before;
        result
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.bytes
    }
}
