//! The arguments of `compare()`, compiled once.

use clew_traceql::ast::MetricsFunction;
use clew_traceql::eval::SpanFilter;

use crate::eval::row_filter::RowFilter;

/// Number of values that a response shows per attribute, unless the query sets it.
const TOP: usize = 10;

/// Which spans are selected, and how many values of each attribute are shown.
#[derive(Debug)]
pub(crate) struct CompareSelection {
    pub(super) filter: SpanFilter,
    /// The same filter, for an index.
    pub(crate) rows: RowFilter,
    /// If set, only spans that start in this range, including both ends, are selected.
    pub(super) window: Option<(u64, u64)>,
    pub(super) top: usize,
    /// Fewer values are shown if there would be more series than this.
    pub(super) series_max: usize,
}

impl CompareSelection {
    /// `None` if the function is not `compare()`. A `series_max` of 0 sets no limit.
    pub(crate) fn from_function(
        function: &MetricsFunction,
        series_max: u32,
    ) -> Option<CompareSelection> {
        let MetricsFunction::Compare { selection, top, window } = function else { return None };
        let filter = SpanFilter::new(selection);
        let nanos = |time: i64| u64::try_from(time).unwrap_or(0);
        // Both are zero if the query has no time range.
        let window = window.filter(|window| *window != (0, 0));
        Some(CompareSelection {
            rows: RowFilter::new(selection),
            filter,
            window: window.map(|(start, end)| (nanos(start), nanos(end).saturating_sub(1))),
            top: top.and_then(|top| usize::try_from(top).ok()).unwrap_or(TOP),
            series_max: if series_max == 0 { usize::MAX } else { series_max as usize },
        })
    }
}
