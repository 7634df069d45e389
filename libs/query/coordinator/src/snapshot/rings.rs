//! Finds the shards that may contain a trace: its home shard and the fallbacks, in every live
//! generation of the shard map. A look-up by ID only queries these, however many shards there are.
//!
//! Writers use the same rings ([`clew_ring::Ring`]), and send spans nowhere else.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_catalog::{Generation, ShardId};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_ring::{Ring, TenantRing};
use parking_lot::Mutex;

/// The rings of the last generations. They are cached, because creating one takes up to 0.25 ms per
/// shard.
#[derive(Default)]
pub(crate) struct GenerationRings(Mutex<Arc<[Ring]>>);

impl GenerationRings {
    /// The shards that may contain the trace. `None` means any, because no generation is known.
    pub(crate) fn candidate_shards(
        &self,
        generations: &[Generation],
        tenant: &TenantId,
        trace: TraceId,
    ) -> Option<BTreeSet<ShardId>> {
        if generations.is_empty() {
            return None;
        }
        let rings = self.rings(generations);
        let candidates = rings.iter().map(|ring| ring.candidate_shards(tenant, trace, 0));
        Some(candidates.flat_map(|candidates| candidates.all().to_vec()).collect())
    }

    /// The rings by which writers may have placed spans of the tenant since that time.
    pub(crate) fn in_use_since(
        &self,
        generations: &[Generation],
        tenant: &TenantId,
        since: UnixNanos,
    ) -> Vec<TenantRing> {
        let is_over = |next: &&Generation| since.since(next.created_at) > Generation::SWITCH_MAX;
        let retired = generations.iter().skip(1).take_while(is_over).count();
        self.rings(generations).iter().skip(retired).map(|ring| ring.tenant(tenant, 0)).collect()
    }

    fn rings(&self, generations: &[Generation]) -> Arc<[Ring]> {
        let cached = self.0.lock().clone();
        let same = |(ring, generation): (&Ring, &Generation)| *ring.map() == *generation.map;
        if cached.len() == generations.len() && cached.iter().zip(generations).all(same) {
            return cached;
        }
        let ring = |generation: &Generation| {
            let prepared = cached.iter().find(|ring| *ring.map() == *generation.map);
            prepared.cloned().unwrap_or_else(|| Ring::new(Arc::clone(&generation.map)))
        };
        let rings: Arc<[Ring]> = generations.iter().map(ring).collect();
        *self.0.lock() = Arc::clone(&rings);
        rings
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{AddGeneration, CatalogCommand, CatalogState, ClusterId, CreateCluster};
    use clew_model::UnixNanos;

    use super::*;

    #[test]
    fn candidates_are_the_shards_of_every_generation() {
        let mut state = CatalogState::new();
        let create = CreateCluster { cluster: ClusterId([1; 16]), shard_count: 16 };
        state.apply(1, &CatalogCommand::CreateCluster(create).encode(UnixNanos(1)));
        let generations = |state: &CatalogState| state.view(&[]).generations;
        let first = generations(&state);
        let add = AddGeneration { after: first[0].map.generation(), shard_count: 24 };
        state.apply(2, &CatalogCommand::AddGeneration(add).encode(UnixNanos(2)));
        let both = generations(&state);
        assert_eq!((first.len(), both.len()), (1, 2));
        let (rings, tenant) = (GenerationRings::default(), TenantId::single());
        assert_eq!(rings.candidate_shards(&[], &tenant, TraceId([1; 16])), None);
        for n in 0..100 {
            let trace = TraceId([n; 16]);
            let candidates = |generation: &Generation| {
                Ring::new(generation.map.clone())
                    .tenant(&tenant, 0)
                    .candidate_shards(trace)
                    .all()
                    .to_vec()
            };
            let one = rings.candidate_shards(&first, &tenant, trace).unwrap();
            assert_eq!(one, candidates(&both[0]).into_iter().collect());
            let two = rings.candidate_shards(&both, &tenant, trace).unwrap();
            assert_eq!(two, both.iter().flat_map(candidates).collect());
            assert!(one.len() == 3 && two.len() <= 6);
        }
    }
}
