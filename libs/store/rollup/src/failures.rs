//! Lists the failures in a rollup, and has what a builder needs to count them.

use clew_model::otlp::SpanView;
use clew_model::semconv::{
    self, CountingRules, LogRecordDigest, ResourceAttributes, SpanErrorDigest,
};
use clew_model::{SpanId, Trace, TraceId};

use crate::codec::RollupCell;
use crate::families::SeriesFamily;
use crate::keys::{SeriesShape, ServiceCache};
use crate::minute::Minute;
use crate::rollup::Rollup;
use crate::series::{FailureSeries, truncate_text};
use crate::stats::SeriesStats;

/// A series with up to this many failures is rare.
const RARE_FAILURES_MAX: u64 = 3;

impl Rollup {
    /// Visits the cells of failures series by series, the rare series last. The sum of those that have
    /// lost their service has no series.
    ///
    /// Most series have a single cell, so this is far quicker than keeping all of them with their names.
    pub fn visit_failures(
        &self,
        mut visit: impl FnMut(Option<&FailureSeries>, Minute, &SeriesStats),
    ) {
        let mut cells = Vec::from_iter(self.family_cells(SeriesFamily::Failures));
        cells.sort_by_key(|(_, series, _)| *series);
        let is_frequent = |cells: &&[RollupCell<'_>]| {
            cells.iter().map(|(.., stats)| stats.count).fold(0, u64::saturating_add)
                > RARE_FAILURES_MAX
        };
        let (frequent, rare): (Vec<_>, Vec<_>) =
            cells.chunk_by(|a, b| a.1 == b.1).partition(is_frequent);
        let mut services = ServiceCache::default();
        for cells in frequent.into_iter().chain(rare) {
            let key = &self.keys.all()[cells[0].1 as usize];
            let series = matches!(key.shape, SeriesShape::Failure(_))
                .then(|| key.failure_series(self.keys.names(), &mut services));
            cells.iter().for_each(|(minute, _, stats)| visit(series.as_ref(), *minute, stats));
        }
    }
}

#[derive(Debug)]
pub(crate) struct FailedSpan {
    pub(crate) position: usize,
    pub(crate) error: SpanErrorDigest,
    pub(crate) version: String,
}

/// What the failed spans and the log records of a trace say. No index has this.
#[derive(Debug)]
pub struct TraceErrors {
    pub trace_id: TraceId,
    rules: CountingRules,
    /// By position.
    pub(crate) failed: Vec<FailedSpan>,
    /// Each with the span that logged it.
    pub(crate) records: Vec<(SpanId, LogRecordDigest)>,
}

impl TraceErrors {
    pub const fn new(trace_id: TraceId, rules: CountingRules) -> TraceErrors {
        TraceErrors { trace_id, rules, failed: Vec::new(), records: Vec::new() }
    }

    /// Adds a failed span with its encoded resource. Positions must ascend.
    pub fn add_span(&mut self, position: usize, span: &SpanView<'_>, resource: &[u8]) {
        let version =
            semconv::version(&ResourceAttributes::read(resource), span).unwrap_or_default();
        let version = truncate_text(&version).to_owned();
        self.failed.push(FailedSpan {
            position,
            error: SpanErrorDigest::describe(span, self.rules).0,
            version,
        });
        // A trace that was fetched from Clew and sent again has its records as events.
        span.span().into_iter().for_each(|id| self.add_records(id, span));
    }

    /// Adds the records in some [carriers](clew_model::logs).
    pub fn add_carriers(&mut self, carriers: &Trace) {
        for carrier in
            carriers.spans.iter().filter_map(|carrier| SpanView::parse(&carrier.bytes).ok())
        {
            carrier.parent().into_iter().for_each(|span| self.add_records(span, &carrier));
        }
    }

    /// Adds the log records among the events of `holder`.
    pub fn add_records(&mut self, span: SpanId, holder: &SpanView<'_>) {
        let (events, rules) = (holder.events().map_while(Result::ok), self.rules);
        let records = events.filter_map(|event| LogRecordDigest::read(&event, rules));
        self.records.extend(records.map(|record| (span, record)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RollupSeries;

    #[test]
    fn the_cells_of_a_series_are_visited_together_and_rare_series_last() {
        let mut rollup = Rollup::default();
        for (minute, operation, count) in
            [(1, "rare", 2), (1, "burst", 2), (2, "once", 1), (3, "burst", 2)]
        {
            let series = FailureSeries { operation: operation.into(), ..FailureSeries::default() };
            rollup.stats_mut(minute, &RollupSeries::Failure(Box::new(series))).count = count;
        }
        rollup.stats_mut(1, &RollupSeries::Other(SeriesFamily::Failures)).count = 1;
        let mut visited = Vec::new();
        rollup.visit_failures(|series, minute, _| {
            visited.push(format!("{} {minute}", series.map_or("sum", |of| &of.operation)));
        });
        assert_eq!(visited, ["burst 1", "burst 3", "rare 1", "once 2", "sum 1"]);
    }
}
