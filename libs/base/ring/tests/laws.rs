//! The guarantees of placement: stable results across releases, balance, and little movement.
#![allow(clippy::unwrap_used, reason = "a test stops at what it did not expect")]

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::{TenantId, TraceId};
use clew_ring::*;
use clew_test_features::sampled_cases;
use proptest::prelude::*;

fn ring(shards: u32) -> Ring {
    Ring::new(Arc::new(MapGeneration::uniform(1, shards).unwrap()))
}

fn grouped(shards: u32, group_size: u32) -> Ring {
    let shard = |n| MapShard { shard: ShardId(n), group: 1 + n / group_size };
    Ring::new(Arc::new(MapGeneration::new(1, (0..shards).map(shard).collect()).unwrap()))
}

fn trace(number: u64) -> TraceId {
    let mut id = [0u8; 16];
    id[8..].copy_from_slice(&number.to_be_bytes());
    TraceId(id)
}

fn tenant(name: &str) -> TenantId {
    TenantId::parse(name).unwrap()
}

fn numbers(candidates: CandidateShards) -> Vec<u32> {
    candidates.all().iter().map(|shard| shard.0).collect()
}

#[test]
fn candidate_shards_are_the_same_in_every_release() {
    let results = |ring: &Ring, name: &str, count| {
        let tenant = ring.tenant(&tenant(name), count);
        (1..=4).map(|n| numbers(tenant.candidate_shards(trace(n)))).collect::<Vec<_>>()
    };
    let [all, few, grouped] = [
        results(&ring(12), "single-tenant", 0),
        results(&ring(12), "acme", 2),
        results(&grouped(12, 4), "single-tenant", 0),
    ];
    assert_eq!(all, [[9, 11, 0], [2, 10, 11], [7, 8, 3], [5, 10, 8]]);
    assert_eq!(few, [[8, 11, 9], [8, 11, 9], [11, 8, 9], [8, 11, 9]]);
    assert_eq!(grouped, [[9, 0, 7], [2, 10, 4], [7, 8, 3], [5, 10, 0]]);
}

/// Zone 0 stands for none.
fn nodes(zones: &[u32]) -> Vec<CandidateNode> {
    let name = |zone: &u32| if *zone == 0 { String::new() } else { format!("zone-{zone}") };
    zones.iter().map(|zone| CandidateNode { zone: name(zone), capacity: 1 }).collect()
}

fn balanced(nodes: &[CandidateNode], mut shards: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    balance_replicas(nodes, &mut shards, 3);
    shards
}

/// How much more often the most frequent of some nodes occurs than the rarest.
fn spread(nodes: impl Iterator<Item = usize>, placed: &[usize]) -> usize {
    let counts = Vec::from_iter(nodes.map(|node| placed.iter().filter(|on| **on == node).count()));
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

fn leaders(shards: &[Vec<usize>]) -> Vec<usize> {
    shards.iter().map(|replicas| replicas[0]).collect()
}

#[test]
fn one_shard_is_everyones_home() {
    let candidates = ring(1).candidate_shards(&tenant("a"), trace(9), 3);
    assert_eq!(candidates.home, ShardId(0));
    assert_eq!(candidates.fallbacks(), []);
}

#[test]
fn traces_are_balanced_across_shards() {
    for shards in [2, 4, 16, 100] {
        let tenant = ring(shards).tenant(&TenantId::single(), 0);
        let mut counts = vec![0u32; shards as usize];
        let each = 2_000;
        for n in 0..u64::from(shards * each) {
            counts[tenant.candidate_shards(trace(n)).home.0 as usize] += 1;
        }
        let (least, most) = (*counts.iter().min().unwrap(), *counts.iter().max().unwrap());
        assert!(least > each * 7 / 10 && most < each * 13 / 10, "{shards}: {least}..{most}");
    }
}

#[test]
fn a_new_shard_takes_only_its_share() {
    let (before, after) = (ring(8), ring(9));
    let single = TenantId::single();
    let (before, after) = (before.tenant(&single, 0), after.tenant(&single, 0));
    let moved: Vec<_> = (0..20_000)
        .map(|n| (before.candidate_shards(trace(n)).home, after.candidate_shards(trace(n)).home))
        .filter(|(old, new)| old != new)
        .collect();
    assert!(moved.iter().all(|(_, new)| *new == ShardId(8)));
    assert!((1_500..3_000).contains(&moved.len()), "{}", moved.len());
}

#[test]
fn fallbacks_leave_the_homes_group() {
    let ring = grouped(12, 4);
    let tenant = ring.tenant(&TenantId::single(), 0);
    for n in 0..2_000 {
        let groups: BTreeSet<u32> =
            tenant.candidate_shards(trace(n)).all().iter().map(|s| s.0 / 4).collect();
        assert_eq!(groups.len(), 3);
    }
    // With two groups the second fallback shares one, and is still another shard.
    let tenant = grouped(4, 2).tenant(&TenantId::single(), 0);
    for n in 0..200 {
        let candidates = tenant.candidate_shards(trace(n));
        assert_ne!(candidates.fallbacks()[0].0 / 2, candidates.home.0 / 2);
        assert_eq!(candidates.all().len(), 3);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(64)))]

    #[test]
    fn candidates_are_distinct_shards_of_the_tenant(
        shards in 1..60u32,
        count in 0..70usize,
        name in "[a-z]{1,8}",
        ids: [u64; 8],
    ) {
        let ring = ring(shards);
        let owner = tenant(&name);
        let tenant = ring.tenant(&owner, count);
        let owned: BTreeSet<ShardId> = tenant.shards().iter().copied().collect();
        let all = shards as usize;
        let wanted = if count == 0 { all } else { count.max(3).min(all) };
        prop_assert_eq!(owned.len(), wanted);
        let mut homes = BTreeSet::new();
        for id in ids {
            let candidates = tenant.candidate_shards(trace(id));
            let different: BTreeSet<ShardId> = candidates.all().iter().copied().collect();
            prop_assert_eq!(different.len(), all.min(3));
            prop_assert!(different.is_subset(&owned));
            prop_assert_eq!(candidates.all()[0], candidates.home);
            prop_assert_eq!(ring.candidate_shards(&owner, trace(id), count), candidates);
            homes.insert(candidates.home);
        }
        prop_assert!(count == 0 || homes.len() <= count);
    }

    #[test]
    fn growing_keeps_most_of_a_tenants_shards(
        shards in 4..40u32,
        count in 1..8usize,
        name in "[a-z]{1,8}",
    ) {
        let tenant_shards = |total| -> BTreeSet<ShardId> {
            let ring = ring(total);
            ring.tenant(&tenant(&name), count).shards().iter().copied().collect()
        };
        let (before, after) = (tenant_shards(shards), tenant_shards(shards + 1));
        prop_assert!(before.difference(&after).count() <= 1);
    }

    #[test]
    fn the_order_of_the_shards_does_not_matter(mut order in Just((0..9u32).collect::<Vec<_>>()).prop_shuffle(), id: u64) {
        let given = order.iter().map(|n| MapShard { shard: ShardId(*n), group: 0 }).collect();
        let shuffled = Ring::new(Arc::new(MapGeneration::new(1, given).unwrap()));
        order.sort_unstable();
        let single = TenantId::single();
        prop_assert_eq!(
            shuffled.candidate_shards(&single, trace(id), 0),
            ring(9).candidate_shards(&single, trace(id), 0)
        );
    }

    #[test]
    fn any_placement_becomes_as_even_as_zones_allow(
        zones in prop::collection::vec(1..5u32, 1..12),
        before in prop::collection::vec(prop::collection::btree_set(0..12usize, 0..4), 1..40),
    ) {
        let (nodes, all) = (nodes(&zones), || 0..zones.len());
        let existing = |on: BTreeSet<usize>| on.into_iter().filter(|at| *at < zones.len()).collect();
        let shards = balanced(&nodes, before.into_iter().map(existing).collect());
        let known = BTreeSet::from_iter(&zones);
        for replicas in &shards {
            prop_assert_eq!(replicas.len(), nodes.len().min(3));
            prop_assert_eq!(BTreeSet::from_iter(replicas).len(), replicas.len());
            let used = BTreeSet::from_iter(replicas.iter().map(|node| zones[*node]));
            prop_assert_eq!(used.len(), known.len().min(3));
        }
        for zone in known {
            prop_assert!(spread(all().filter(|at| zones[*at] == *zone), &shards.concat()) <= 1);
        }
        prop_assert!(spread(all(), &leaders(&shards)) <= 1, "{shards:?}");
        prop_assert_eq!(balanced(&nodes, shards.clone()), shards);
    }

    #[test]
    fn a_node_that_joins_or_leaves_moves_little_more_than_its_share(
        count in 3..20usize,
        shards in 1..100usize,
    ) {
        let (fewer, more) = (nodes(&vec![0; count]), nodes(&vec![0; count + 1]));
        let before = balanced(&fewer, vec![Vec::new(); shards]);
        let joined = balanced(&more, before.clone());
        let mut remaining = joined.clone();
        remaining.iter_mut().for_each(|replicas| replicas.retain(|node| *node != 0));
        remaining.iter_mut().flatten().for_each(|node| *node -= 1);
        let left = balanced(&fewer, remaining.clone());
        let share = (3 * shards).div_ceil(count + 1);
        for (old, new, nodes, moves_max) in
            [(&before, &joined, count + 1, share), (&remaining, &left, count, share + share / 2 + 1)]
        {
            prop_assert!(spread(0..nodes, &new.concat()) <= 1);
            prop_assert!(spread(0..nodes, &leaders(new)) <= 1);
            let gained = |(old, new): (&Vec<usize>, &Vec<usize>)| {
                new.iter().filter(|node| !old.contains(node)).count()
            };
            prop_assert!(old.iter().zip(new).map(gained).sum::<usize>() <= moves_max);
        }
    }
}

#[test]
fn placement_is_weighted_by_capacity() {
    let mut nodes = nodes(&[0; 8]);
    nodes[0].capacity = 2;
    let shards = balanced(&nodes, vec![Vec::new(); 90]);
    let on_first = |placed: Vec<usize>| placed.into_iter().filter(|node| *node == 0).count();
    assert_eq!([shards.concat(), leaders(&shards)].map(on_first), [60, 20]);
}
