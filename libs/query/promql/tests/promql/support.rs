//! Stands in for the storage of rollups.

use clew_promql::{RollupRead, SeriesLoader};
use clew_rollup::Rollup;

/// The reads of a query, each with exactly the part of `stored` that it selects.
pub(crate) fn reads(loader: &SeriesLoader, stored: &Rollup) -> Vec<(RollupRead, Rollup)> {
    let select = |read: RollupRead| {
        let (mut part, series) = (Rollup::default(), stored.series());
        for (minute, cells) in stored.indexed() {
            if let Some(minute) = read.selection.aligned_minute(minute) {
                cells.for_each(|(at, stats)| part.stats_mut(minute, &series[at]).merge(stats));
            }
        }
        part.project(&read.selection);
        (read, part)
    };
    loader.required_reads().into_iter().map(select).collect()
}
