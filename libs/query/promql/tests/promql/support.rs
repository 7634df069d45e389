//! Stands in for the storage of rollups.

use clew_promql::{RollupRead, SeriesLoader};
use clew_rollup::{CallSide, ConnectionType, Rollup, RollupSeries, SeriesDetail, ServiceIdentity};

pub(crate) const MINUTE: i64 = 60_000;
pub(crate) const CALLS: &str = "traces_spanmetrics_calls_total";

pub(crate) fn operation(
    service: &str,
    name: &str,
    status: u8,
    detail: SeriesDetail,
) -> RollupSeries {
    let (service, name) = (ServiceIdentity::named(service), name.into());
    RollupSeries::Operation { service, name, kind: 2, status, detail }
}

pub(crate) fn call(client: &str, server: &str, connection: ConnectionType) -> RollupSeries {
    let [client, server] = [client, server].map(ServiceIdentity::named);
    let (side, detail) = (CallSide::Server, SeriesDetail::default());
    RollupSeries::Call { client, server, connection, side, detail }
}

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
