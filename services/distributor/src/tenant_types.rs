//! The span types of each tenant, and which of their definitions each shard has
//! (`docs/design/typed-batches.md`). All of this is a cache: without it, batches only get larger.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_block::{BatchEncoder, BlockError, DefinitionSet, EncodedBatch, TypeTable};
use clew_model::TenantId;
use clew_runtime::Rng;
use parking_lot::Mutex;

/// A table is locked while it encodes a batch, which limits it to one core. So shards are divided into
/// stripes, each with its own table. At the recommended load, a stripe gets 250,000 spans per second.
const SHARDS_PER_STRIPE: u32 = 24;

/// With more stripes, the tables of a single tenant could exceed [`BYTES_MAX`].
const STRIPES_MAX: u32 = 4;

/// A table that has grown to this size is replaced.
const TABLE_BYTES_MAX: usize = 16 << 20;

/// Beyond this size of all tables, the largest ones go.
const BYTES_MAX: usize = 64 << 20;

/// A table has values of spans, which may be deleted. And pods come and go.
const AGE_MAX: Duration = Duration::from_secs(600);

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Identifies the table for a batch. Batches with different keys can be encoded in parallel.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeTableKey {
    tenant: TenantId,
    stripe: u32,
}

impl TypeTableKey {
    pub(crate) fn new(tenant: &TenantId, shard: u32) -> TypeTableKey {
        TypeTableKey { tenant: tenant.clone(), stripe: shard / SHARDS_PER_STRIPE % STRIPES_MAX }
    }
}

/// The types of all tenants.
#[derive(Default)]
pub(crate) struct TenantTypeCache(Mutex<CachedTables>);

#[derive(Default)]
struct CachedTables {
    tables: BTreeMap<TypeTableKey, CachedTable>,
    bytes: usize,
    swept_at: Duration,
}

struct CachedTable {
    types: Arc<TenantTypes>,
    created_at: Duration,
    bytes: usize,
}

impl TenantTypeCache {
    /// `now` is on the monotonic clock.
    pub(crate) fn get(&self, key: &TypeTableKey, rng: &Rng, now: Duration) -> Arc<TenantTypes> {
        let mut cache = self.0.lock();
        if now >= cache.swept_at + SWEEP_INTERVAL {
            cache.tables.retain(|_, cached| now < cached.created_at + AGE_MAX);
            cache.bytes = cache.tables.values().map(|cached| cached.bytes).sum();
            cache.swept_at = now;
        }
        let cached = cache.tables.entry(key.clone()).or_insert_with(|| {
            let table = Mutex::new(TypeTable::new(rng.next_u64(), rng.next_u64()));
            let types = Arc::new(TenantTypes { table, shards: Mutex::default() });
            CachedTable { types, created_at: now, bytes: 0 }
        });
        cached.types.clone()
    }

    /// Records the size that a table has grown to, and enforces the limits.
    pub(crate) fn resize(&self, key: &TypeTableKey, types: &Arc<TenantTypes>, bytes: usize) {
        let CachedTables { tables, bytes: total, .. } = &mut *self.0.lock();
        let Some(cached) = tables.get_mut(key).filter(|it| Arc::ptr_eq(&it.types, types)) else {
            return;
        };
        *total = *total + bytes - std::mem::replace(&mut cached.bytes, bytes);
        if bytes > TABLE_BYTES_MAX {
            tables.remove(key);
            *total -= bytes;
        }
        while *total > BYTES_MAX
            && let Some(largest) =
                tables.iter().max_by_key(|(_, it)| it.bytes).map(|it| it.0.clone())
        {
            *total -= tables.remove(&largest).map_or(0, |cached| cached.bytes);
        }
    }
}

/// The types of one tenant, for one stripe of shards.
pub(crate) struct TenantTypes {
    table: Mutex<TypeTable>,
    /// Has a lock of its own, so that an acknowledgement never waits until a batch is encoded.
    shards: Mutex<BTreeMap<u32, ShardDefinitions>>,
}

/// The definitions that a shard has acknowledged in a type epoch.
#[derive(Default, Clone)]
struct ShardDefinitions {
    epoch: u64,
    received: Arc<DefinitionSet>,
}

/// A batch that was encoded for one shard.
pub(crate) struct TypedBatch {
    pub(crate) encoded: EncodedBatch,
    /// The epoch whose definitions it leaves out, or 0.
    pub(crate) epoch: u64,
    /// The memory use of its table afterwards.
    pub(crate) table_bytes: usize,
}

impl TenantTypes {
    /// Encodes the `spans` that `push` appends. With a `shard`, the batch leaves out the definitions that
    /// this one has.
    pub(crate) fn encode<'a>(
        &self,
        shard: Option<u32>,
        spans: usize,
        push: impl FnOnce(&mut BatchEncoder<'_, 'a>) -> Result<(), BlockError>,
    ) -> Result<TypedBatch, BlockError> {
        let mut table = self.table.lock();
        let (known, shard_bytes) = {
            let shards = self.shards.lock();
            let bytes: usize = shards.values().map(|shard| shard.received.memory_bytes()).sum();
            (shard.and_then(|shard| shards.get(&shard)).cloned().unwrap_or_default(), bytes)
        };
        let mut encoder = BatchEncoder::new(&mut table, &known.received, spans);
        push(&mut encoder)?;
        let encoded = encoder.finish();
        Ok(TypedBatch {
            encoded,
            epoch: known.epoch,
            table_bytes: table.memory_bytes() + shard_bytes,
        })
    }

    /// Records that a shard keeps `definitions` in `epoch`. If that is 0, it keeps none at all.
    pub(crate) fn acknowledge(&self, shard: u32, epoch: u64, definitions: &[u32]) {
        let mut shards = self.shards.lock();
        if shards.get(&shard).is_some_and(|known| known.epoch != epoch) {
            shards.remove(&shard);
        }
        if epoch != 0 && !definitions.is_empty() {
            let new = || ShardDefinitions { epoch, received: Arc::default() };
            let received = Arc::make_mut(&mut shards.entry(shard).or_insert_with(new).received);
            definitions.iter().for_each(|number| received.insert(*number));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shards_of_a_large_cluster_are_encoded_side_by_side() {
        let (cache, rng) = (TenantTypeCache::default(), Rng::seeded(1));
        let get =
            |shard| cache.get(&TypeTableKey::new(&TenantId::single(), shard), &rng, Duration::ZERO);
        let first = get(0);
        let _encoding = first.table.lock();
        let is_free = [23, 24, 48, 95, 96].map(|shard| get(shard).table.try_lock().is_some());
        assert_eq!(is_free, [false, true, true, true, false]);
    }

    #[test]
    fn a_tenant_with_too_many_types_loses_only_its_own() {
        let (cache, rng) = (TenantTypeCache::default(), Rng::seeded(1));
        let key = |at| TypeTableKey::new(&TenantId::parse(&format!("t{at}")).unwrap(), 0);
        let tenants = Vec::from_iter((0..6).map(key));
        let get = |at: usize, now| cache.get(&tenants[at], &rng, now);
        let first = Vec::from_iter((0..6).map(|at| get(at, Duration::ZERO)));
        let max = TABLE_BYTES_MAX;
        for (at, bytes) in [1_000, max + 1, max - 1, max, max - 1, max - 1].into_iter().enumerate()
        {
            cache.resize(&tenants[at], &first[at], bytes);
        }
        let kept =
            |now| Vec::from_iter((0..6).filter(|at| Arc::ptr_eq(&first[*at], &get(*at, now))));
        assert_eq!(kept(Duration::ZERO), [0, 2, 4, 5]);
        assert_eq!(kept(AGE_MAX), [0usize; 0]);
    }
}
