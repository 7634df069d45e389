//! Fingerprints of everything that goes into the merged rollup of a period.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use clew_catalog::{CatalogView, ObjectMeta, TenantBlock};
use clew_model::hash::hash;
use clew_model::{TenantId, TimeRange, UnixNanos, inject_bug};
use clew_rollup::{RollupOptions, to_minute};

use super::period::{PERIOD_LENGTHS, RollupPeriod, time_range};
use crate::cache::{CacheBudget, CacheKind, MemoryCache};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

/// Each entry keeps a view of the catalog in memory, which shares most objects with later ones. This is
/// an estimate of the rest.
const ENTRY_BYTES: u64 = 256 << 10;

/// What the rollup of a period is computed from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PeriodInputs {
    /// Covers the tenant, the options, and the blocks near the period with their deletions.
    pub(crate) fingerprint: u128,
    /// The size of the blocks that overlap the period.
    pub(crate) block_bytes: u64,
}

fn digest(bytes: &[u8]) -> u128 {
    u128::from(hash(1, bytes)) << 64 | u128::from(hash(2, bytes))
}

fn tombstones_digest(block: &BlockRef) -> u128 {
    let traces = block.deleted.iter().map(|id| digest(&id.0));
    let names = block.deleted_names.hashes().iter().map(|name| digest(&name.to_le_bytes()));
    traces.chain(names).fold(0, u128::wrapping_add)
}

/// The inputs of one tenant's periods, as of a view of the catalog.
struct KnownInputs {
    view: Arc<CatalogView>,
    /// The objects that were flushed after it.
    newer: Vec<Arc<ObjectMeta>>,
    /// A digest of the settings, the catalog's identity and the deletions.
    context: u128,
    periods: BTreeMap<RollupPeriod, PeriodInputs>,
}

/// Remembers the inputs of periods, so that a query only hashes the blocks of those that have changed.
pub(crate) struct FingerprintCache(MemoryCache<TenantId, Arc<KnownInputs>>);

impl FingerprintCache {
    pub(crate) fn new(caches: &CacheBudget) -> FingerprintCache {
        FingerprintCache(caches.cache(CacheKind::RollupFingerprints))
    }

    /// The inputs of some periods. Blocks up to `horizon` nanoseconds away count, because they may
    /// have other fragments of the traces in a period.
    pub(crate) fn inputs(
        &self,
        snapshot: &TenantSnapshot,
        periods: impl IntoIterator<Item = RollupPeriod>,
        options: &RollupOptions,
        horizon: u64,
    ) -> BTreeMap<RollupPeriod, PeriodInputs> {
        let TenantSnapshot { tenant, view, newer, .. } = snapshot;
        let mut settings = format!("{tenant}\0{horizon}\0").into_bytes();
        options.encode(&mut settings);
        let settings = digest(&settings);
        let deletions = view.deletions().filter(|deletion| deletion.tenant == *tenant);
        let deletions = Vec::from_iter(deletions.map(|deletion| deletion.id));
        let context = digest(format!("{settings} {} {deletions:?}", view.incarnation).as_bytes());
        let mut known = BTreeMap::new();
        if let Some(earlier) = self.0.get(tenant).filter(|earlier| earlier.context == context) {
            known.clone_from(&earlier.periods);
            let changed = view.changed_objects(tenant, &earlier.view);
            let changed = changed.into_iter().chain(newer).chain(&earlier.newer);
            let blocks = changed.filter_map(|object| object.block(tenant));
            for periods in blocks.flat_map(|block| periods_near(block, horizon)) {
                while let Some((&outdated, _)) = known.range(periods.clone()).next() {
                    known.remove(&outdated);
                }
            }
        }
        let periods = Vec::from_iter(periods);
        let unknown = periods.iter().copied().filter(|period| !known.contains_key(period));
        known.append(&mut period_inputs(snapshot, unknown.collect(), settings, horizon));
        let inputs = periods.iter().filter_map(|period| Some((*period, *known.get(period)?)));
        let inputs = inputs.collect();
        let known =
            KnownInputs { view: Arc::clone(view), newer: newer.clone(), context, periods: known };
        self.0.insert(tenant.clone(), Arc::new(known), ENTRY_BYTES);
        inputs
    }
}

/// The periods of each length whose rollups depend on a block.
fn periods_near(block: &TenantBlock, horizon: u64) -> [RangeInclusive<RollupPeriod>; 3] {
    // Late log records may name failures.
    let (start, end) = block.times_with_logs();
    let end = if block.has_only_logs() { end } else { end.max(block.time_bound()) };
    let near = TimeRange { start, end }.widened(horizon);
    PERIOD_LENGTHS.map(|length| {
        let containing = |time: UnixNanos| RollupPeriod::containing(to_minute(time.0), length);
        containing(near.start)..=containing(near.end.max(near.start))
    })
}

fn period_inputs(
    snapshot: &TenantSnapshot,
    periods: Vec<RollupPeriod>,
    settings: u128,
    horizon: u64,
) -> BTreeMap<RollupPeriod, PeriodInputs> {
    let empty = PeriodInputs { fingerprint: settings, block_bytes: 0 };
    let mut inputs = BTreeMap::from_iter(periods.into_iter().map(|period| (period, empty)));
    // Blocks with the same deletions share their lists, which may be long.
    let mut tombstones = BTreeMap::new();
    let starts = inputs.keys().map(|period| period.start);
    let ends = inputs.keys().map(|period| period.minutes().end);
    let Some((start, end)) = starts.min().zip(ends.max()) else { return inputs };
    // One more minute on both sides, because times are rounded to minutes below.
    let range = time_range(&(start.saturating_sub(1)..end.saturating_add(1))).widened(horizon);
    for block in &snapshot.blocks_with_spans_or_logs(range) {
        let (place, mut block_digest) = (&block.block, None);
        for periods in periods_near(place, horizon) {
            for (period, inputs) in inputs.range_mut(periods) {
                let block_digest = *block_digest.get_or_insert_with(|| {
                    let lists = (block.deleted.as_ptr(), block.deleted_names.hashes().as_ptr());
                    let deleted =
                        *tombstones.entry(lists).or_insert_with(|| tombstones_digest(block));
                    inject_bug!("bug::merged_rollup_of_deleted", let deleted = 0);
                    let (object, offset, length) = (block.object, place.offset, place.length);
                    digest(format!("{object} {offset} {length} {deleted}").as_bytes())
                });
                // A sum does not depend on the order of the blocks.
                inputs.fingerprint = inputs.fingerprint.wrapping_add(block_digest);
                if time_range(&period.minutes()).overlaps(place.min_time, place.max_time) {
                    inputs.block_bytes = inputs.block_bytes.saturating_add(place.length);
                }
            }
        }
    }
    inputs
}
