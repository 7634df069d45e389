//! The requests that several analyses send to the cluster.

use clew_coordinator::request::SearchRequest;
use clew_coordinator::request::metrics::MetricsParams;
use clew_model::TimeRange;
use clew_rollup::{FamilySet, RollupSelection, SeriesFamily};

/// The sums of a family over the whole range, without names and histograms.
pub(crate) fn select_counts(family: SeriesFamily) -> RollupSelection {
    RollupSelection {
        step: RollupSelection::WHOLE_RANGE,
        families: FamilySet::from_slice(&[family]),
        histograms: FamilySet::NONE,
        names: false,
        ..RollupSelection::ALL
    }
}

/// A search for traces whose matching spans are of no interest.
pub(crate) fn trace_search(query: &str, range: TimeRange, limit: u32) -> SearchRequest {
    let (query, range) = (query.into(), Some(range));
    SearchRequest { query, range, limit, spans_per_spanset: 1, ..SearchRequest::default() }
}

/// A metrics query with one value for the time from `start` to `end`, in nanoseconds since 1970.
pub(crate) fn instant_query(query: &str, start: u64, end: u64) -> MetricsParams {
    let (query, start, end) = (query.into(), Some(start), Some(end));
    MetricsParams { query, start, end, instant: true, ..MetricsParams::default() }
}
