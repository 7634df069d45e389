//! Divides a querier's memory among its caches. `docs/operations/limits.md` repeats the sizes.

use std::hash::Hash;

use clew_runtime::{Clock, Deps};
use moka::policy::EvictionPolicy;
use prometheus::{IntCounterVec, IntGaugeVec};

use super::{CacheMetrics, MemoryCache};

const MIB: u64 = 1 << 20;

/// What a cache in memory holds. The block cache and the views of the catalog have limits of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CacheKind {
    TraceFilters,
    IndexPages,
    TagDirectories,
    RollupManifests,
    RollupDirectories,
    RollupChunks,
    RollupSubtotals,
    RollupFingerprints,
    Joins,
    Responses,
    Graphs,
    Diagnoses,
    Samplers,
    UsageSamples,
}

impl CacheKind {
    const fn label(self) -> &'static str {
        match self {
            CacheKind::TraceFilters => "trace_filters",
            CacheKind::IndexPages => "index_pages",
            CacheKind::TagDirectories => "tag_directories",
            CacheKind::RollupManifests => "manifests",
            CacheKind::RollupDirectories => "directories",
            CacheKind::RollupChunks => "chunks",
            CacheKind::RollupSubtotals => "subtotals",
            CacheKind::RollupFingerprints => "fingerprints",
            CacheKind::Joins => "joins",
            CacheKind::Responses => "responses",
            CacheKind::Graphs => "graphs",
            CacheKind::Diagnoses => "diagnoses",
            CacheKind::Samplers => "samplers",
            CacheKind::UsageSamples => "usage_samples",
        }
    }

    /// Caches whose entries soon become obsolete use LRU, because past popularity says nothing there.
    fn eviction_policy(self) -> EvictionPolicy {
        match self {
            CacheKind::TraceFilters
            | CacheKind::IndexPages
            | CacheKind::TagDirectories
            | CacheKind::RollupDirectories
            | CacheKind::RollupChunks
            // A page reads its subtotals in turn. If they do not all fit, LRU would keep none.
            | CacheKind::RollupSubtotals => EvictionPolicy::tiny_lfu(),
            _ => EvictionPolicy::lru(),
        }
    }

    /// Whether `clew_querier_rollup_cache_bytes` has it, too.
    const fn is_of_rollups(self) -> bool {
        use CacheKind::{Joins, RollupChunks, RollupDirectories, RollupManifests};
        matches!(self, RollupManifests | RollupDirectories | RollupChunks | Joins)
    }
}

/// Creates the caches of a querier, each with its share of the memory and the same metrics.
pub struct CacheBudget {
    memory: u64,
    filter_bytes: u64,
    clock: Clock,
    sizes: IntGaugeVec,
    rollup_sizes: IntGaugeVec,
    limits: IntGaugeVec,
    requests: IntCounterVec,
}

impl CacheBudget {
    /// `filter_bytes` is the size of the one cache that has a setting.
    pub fn new(deps: &Deps, filter_bytes: u64) -> CacheBudget {
        let gauges = |name, help| deps.metrics.gauges(name, help, &["cache"]);
        CacheBudget {
            memory: deps.memory,
            filter_bytes,
            clock: deps.clock.clone(),
            sizes: gauges(
                "clew_querier_memory_cache_bytes",
                "Size of each cache in memory, apart from the block cache, in bytes.",
            ),
            rollup_sizes: gauges(
                "clew_querier_rollup_cache_bytes",
                "Size of the caches of summed rollups in memory, in bytes.",
            ),
            limits: gauges(
                "clew_querier_memory_cache_limit_bytes",
                "Size up to which each cache in memory may grow, in bytes.",
            ),
            requests: deps.metrics.counters(
                "clew_querier_memory_cache_requests_total",
                "Look-ups in each cache in memory, by result: hit or miss.",
                &["cache", "result"],
            ),
        }
    }

    /// The most that a cache may hold.
    pub const fn bytes(&self, kind: CacheKind) -> u64 {
        match kind {
            CacheKind::TraceFilters => self.filter_bytes,
            CacheKind::RollupSubtotals => self.memory / 32,
            CacheKind::Joins => self.memory / 64,
            CacheKind::RollupChunks => self.memory / 256 * 3,
            CacheKind::IndexPages | CacheKind::RollupManifests => self.memory / 128,
            CacheKind::RollupDirectories => self.memory / 256,
            CacheKind::TagDirectories => self.memory / 512,
            CacheKind::RollupFingerprints => 16 * MIB,
            CacheKind::Responses | CacheKind::Graphs | CacheKind::Diagnoses => 32 * MIB,
            CacheKind::Samplers => 8 * MIB,
            CacheKind::UsageSamples => 64 * MIB,
        }
    }

    /// A querier creates one cache of each kind.
    pub fn cache<K, V>(&self, kind: CacheKind) -> MemoryCache<K, V>
    where
        K: Eq + Hash + Send + Sync + 'static,
        V: Clone + Send + Sync + 'static,
    {
        let (label, bytes) = (kind.label(), self.bytes(kind));
        self.limits.with_label_values(&[label]).set(i64::try_from(bytes).unwrap_or(i64::MAX));
        let sizes = [Some(&self.sizes), kind.is_of_rollups().then_some(&self.rollup_sizes)];
        let metrics = CacheMetrics {
            sizes: sizes.into_iter().flatten().map(|of| of.with_label_values(&[label])).collect(),
            hits: self.requests.with_label_values(&[label, "hit"]),
            misses: self.requests.with_label_values(&[label, "miss"]),
        };
        MemoryCache::new(bytes, kind.eviction_policy(), self.clock.clone(), metrics)
    }
}
