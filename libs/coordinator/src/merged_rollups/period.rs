//! The periods for which rollups are merged, and the fingerprints of their blocks.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_model::{UnixNanos, inject_bug};
use clew_ring::hash::hash;
use clew_rollup::{MINUTE_NANOS, Minute, RollupOptions, RollupSelection, to_minute};

use crate::request::RequestRange;
use crate::snapshot::block_ref::BlockRef;
use crate::snapshot::tenant::TenantSnapshot;

pub(crate) const HOUR: u32 = 60;
pub(crate) const DAY: u32 = 24 * HOUR;

/// An hour or a day in UTC. Hours sort before days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RollupPeriod {
    /// [`HOUR`] or [`DAY`].
    pub(crate) length: u32,
    pub(crate) start: Minute,
}

impl RollupPeriod {
    pub(crate) const fn containing(minute: Minute, length: u32) -> RollupPeriod {
        RollupPeriod { length, start: minute - minute % length }
    }

    pub(crate) const fn minutes(self) -> Range<Minute> {
        self.start..self.start.saturating_add(self.length)
    }

    /// The steps in which its merged rollup is stored.
    pub(crate) const fn steps(self) -> [u32; 2] {
        if self.length == HOUR { [1, HOUR] } else { [HOUR, DAY] }
    }
}

pub(crate) fn time_range(minutes: &Range<Minute>) -> RequestRange {
    let time = |minute: Minute| UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS));
    RequestRange { start: time(minutes.start), end: time(minutes.end) }
}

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
    for block in snapshot.blocks.iter().chain(&snapshot.rollups) {
        let (place, mut block_digest) = (&block.block, None);
        let near = RequestRange { start: place.min_time, end: place.max_time }.widened(horizon);
        for length in [HOUR, DAY] {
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

/// Some minutes that can be read from the merged rollup of a period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeriodSlice {
    pub(crate) period: RollupPeriod,
    pub(crate) minutes: Range<Minute>,
}

/// Covers as much of a selection as possible with `periods`, in ascending order and without
/// overlaps. Days are preferred, but only have whole hours.
pub(crate) fn cover(selection: &RollupSelection, periods: &[RollupPeriod]) -> Vec<PeriodSlice> {
    let slice = |period: &RollupPeriod| {
        let (minutes, [step, _]) = (period.minutes(), period.steps());
        let start = minutes.start.max(selection.minutes.start).checked_next_multiple_of(step)?;
        let end = minutes.end.min(selection.minutes.end);
        let minutes = start..end - end % step;
        let fits = RollupSelection { minutes: minutes.clone(), ..selection.clone() }
            .fits_step(step.into());
        (fits && !minutes.is_empty()).then_some(PeriodSlice { period: *period, minutes })
    };
    let (days, hours): (Vec<_>, Vec<_>) =
        periods.iter().filter_map(slice).partition(|slice| slice.period.length == DAY);
    let is_in_day =
        |hour: &PeriodSlice| days.iter().any(|day| day.minutes.contains(&hour.period.start));
    let mut slices: Vec<_> = hours.into_iter().filter(|hour| !is_in_day(hour)).collect();
    slices.extend(days);
    slices.sort_by_key(|slice| slice.minutes.start);
    slices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covered(minutes: Range<Minute>, step: u32) -> Vec<(u32, Range<Minute>)> {
        let hours = (0..48).filter(|hour| *hour != 30).map(|hour| (HOUR, hour * HOUR));
        let periods: Vec<_> =
            hours.chain([(DAY, 0)]).map(|(length, start)| RollupPeriod { length, start }).collect();
        let slices = cover(&RollupSelection { minutes, step, ..RollupSelection::ALL }, &periods);
        slices.into_iter().map(|slice| (slice.period.length, slice.minutes)).collect()
    }

    #[test]
    fn days_cover_whole_hours_and_hours_cover_the_ends() {
        assert_eq!(
            covered(50..1510, RollupSelection::WHOLE_RANGE),
            [(HOUR, 50..60), (DAY, 60..1440), (HOUR, 1440..1500), (HOUR, 1500..1510)]
        );
        assert_eq!(covered(0..130, HOUR), [(DAY, 0..120), (HOUR, 120..130)]);
    }

    #[test]
    fn steps_below_an_hour_are_not_read_from_days() {
        assert_eq!(covered(0..120, 5), [(HOUR, 0..60), (HOUR, 60..120)]);
    }

    #[test]
    fn an_hour_without_a_merged_rollup_is_left_out() {
        assert_eq!(covered(1790..1870, 1), [(HOUR, 1790..1800), (HOUR, 1860..1870)]);
    }
}
