//! Fingerprints of everything that goes into the merged rollup of a period.

use std::collections::BTreeMap;

use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};
use clew_model::{TimeRange, inject_bug};
use clew_ring::hash::hash;
use clew_rollup::{RollupOptions, to_minute};

use super::period::{RollupPeriod, time_range};
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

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

/// The inputs of some periods. Blocks up to `horizon` nanoseconds away count, because they may have
/// other fragments of the traces in a period.
pub(crate) fn period_inputs(
    snapshot: &TenantSnapshot,
    periods: impl IntoIterator<Item = RollupPeriod>,
    options: &RollupOptions,
    horizon: u64,
) -> BTreeMap<RollupPeriod, PeriodInputs> {
    let mut settings = format!("{}\0{horizon}\0", snapshot.tenant).into_bytes();
    options.encode(&mut settings);
    let empty = PeriodInputs { fingerprint: digest(&settings), block_bytes: 0 };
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
        // Late log records may name failures.
        let (start, end) = match place.logs.as_deref() {
            Some(logs) if place.has_only_logs() => (logs.min_time, logs.max_time),
            Some(logs) => {
                (place.min_time.min(logs.min_time), place.time_bound().max(logs.max_time))
            }
            None => (place.min_time, place.time_bound()),
        };
        let near = TimeRange { start, end }.widened(horizon);
        for length in [HOUR_MINUTES, DAY_MINUTES] {
            let [first, last] = [near.start, near.end.max(near.start)]
                .map(|time| RollupPeriod::containing(to_minute(time.0), length));
            for (period, inputs) in inputs.range_mut(first..=last) {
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
