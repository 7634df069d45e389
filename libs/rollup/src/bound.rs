//! Limits the number of series per minute. The others are added up, so that totals stay right.
//!
//! Which series are kept depends only on the series themselves. Services take turns, one series
//! each. So if one service has names with IDs in them, they displace names of the same service
//! first. The order in which parts are added does not matter either: a series that is kept in the
//! sum is kept in every part of it, so none of its figures are lost earlier.

use crate::cells::SeriesCells;
use crate::series::{RequestClass, RollupSeries, ServiceIdentity};
use crate::{Rollup, SeriesFamily};

/// Number of series of a tenant that are kept per minute, the same in all places.
pub const SERIES_MAX: usize = 10_000;

impl Rollup {
    /// Keeps up to `series_max` series per minute, plus one per family for the others. Returns the
    /// number of figures that were added to the latter.
    pub fn bound(&mut self, series_max: usize) -> usize {
        let crowded = self.minutes.values_mut().filter(|cells| cells.len() > series_max);
        let excess =
            crowded.map(|cells| (overflowing_series(self.keys.series(), cells, series_max), cells));
        let mut moved = 0;
        for (excess, cells) in Vec::from_iter(excess) {
            moved += excess.len();
            for series in excess {
                let stats = std::mem::take(cells.stats_mut(series));
                let family = self.keys.all()[series as usize].shape.family();
                cells.add(self.keys.intern(&RollupSeries::Other(family)), stats);
            }
            cells.remove_empty();
        }
        if moved > 0 {
            self.forget_unused();
            self.keys.shrink();
        }
        moved
    }
}

/// The numbers of the series that exceed the limit.
fn overflowing_series(series: &[RollupSeries], cells: &SeriesCells, series_max: usize) -> Vec<u32> {
    let all = cells.series().iter().map(|number| (&series[*number as usize], *number));
    let mut all: Vec<_> =
        all.filter(|(series, _)| !matches!(series, RollupSeries::Other(_))).collect();
    if all.len() <= series_max {
        return Vec::new();
    }
    all.sort_unstable();
    let services = all.chunk_by(|a, b| keep_round(a.0) == keep_round(b.0));
    let mut turns: Vec<_> = services.flat_map(|own| own.iter().enumerate()).collect();
    turns.sort_by_key(|(turn, _)| *turn);
    turns[series_max..].iter().map(|(_, (_, number))| *number).collect()
}

/// Series are kept in turns. Those with the same turn are adjacent when sorted.
fn keep_round(series: &RollupSeries) -> (SeriesFamily, &str) {
    let service: &str = match series {
        RollupSeries::Operation { service: ServiceIdentity { name, .. }, .. }
        | RollupSeries::Call { client: ServiceIdentity { name, .. }, .. } => name,
        RollupSeries::Request(RequestClass { service, .. })
        | RollupSeries::Own { class: RequestClass { service, .. }, .. }
        | RollupSeries::Gap { class: RequestClass { service, .. }, .. } => service,
        RollupSeries::Other(_) => "",
    };
    (series.family(), service)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;

    fn request(service: u8, operation: u8) -> RollupSeries {
        let text = |number: u8| Arc::from(number.to_string());
        RollupSeries::Request(RequestClass { service: text(service), operation: text(operation) })
    }

    #[test]
    fn services_with_many_names_crowd_out_their_own() {
        let mut rollup = Rollup::default();
        for (service, operation) in [(1, 1), (1, 2), (1, 3), (1, 4), (2, 7), (2, 8), (3, 9)] {
            rollup.stats_mut(5, &request(service, operation)).count(10, false, 0);
        }
        assert_eq!(rollup.bound(4), 3);
        let series: std::collections::HashMap<_, _> = rollup.minutes().next().unwrap().1.collect();
        assert_eq!(rollup.series().len(), 5);
        let kept = [request(1, 1), request(1, 2), request(2, 7), request(3, 9)];
        assert!(kept.iter().all(|kept| series.contains_key(kept)), "{series:?}");
        assert_eq!(series[&RollupSeries::Other(SeriesFamily::Requests)].count, 3);
        assert_eq!(Rollup::overflow(&rollup.encode(&[1])), Ok(3));
    }

    proptest! {
        /// Limits may be applied at every step of the addition.
        #[test]
        fn parts_that_were_bounded_add_up_to_the_bounded_whole(
            counted in prop::collection::vec((0u8..3, 0u32..2, 0u8..4, 0u8..6), 0..40),
            series_max in 1usize..8,
        ) {
            let mut parts = vec![Rollup::default(); 3];
            let mut whole = Rollup::default();
            for (part, minute, service, operation) in counted {
                let (series, nanos) = (request(service, operation), u64::from(operation));
                parts[part as usize].stats_mut(minute, &series).count(nanos, part == 0, 0);
                whole.stats_mut(minute, &series).count(nanos, part == 0, 0);
            }
            let mut sum = Rollup::default();
            for mut part in parts {
                part.bound(series_max);
                sum.merge(part);
                sum.bound(series_max);
            }
            whole.bound(series_max);
            prop_assert_eq!(sum, whole);
        }
    }
}
