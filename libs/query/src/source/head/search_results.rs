//! Creates the entries of a search response from the table of a head. The columns of the table
//! describe the trace, so only shown spans are parsed.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, RowSet, RowSummary, SpanTable};
use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::trace::{RootRank, ServiceStats, SpanRecord, Trace, TraceSummary};
use clew_model::{TimeInterval, TraceId, UnixNanos};
use clew_proto::query::v1::FoundTrace;
use clew_proto::tempopb::{Span, SpanSet};

use crate::eval::trace_view::{TraceView, span_values};
use crate::plan::SearchPlan;
use crate::search::trace_match::{found_trace, multiply_weight, shown_span};

/// The entries of traces, and the ordinals of those that have to be evaluated as a whole because
/// the head has several versions of a span.
#[derive(Default)]
pub(super) struct HeadResults {
    pub(super) entries: Vec<FoundTrace>,
    pub(super) with_duplicates: Vec<u32>,
}

/// Describes traces of a table up to some row.
pub(super) fn build_results(
    table: &SpanTable,
    rows_max: u32,
    plan: &SearchPlan,
    matches: &RowSet,
    ordinals: &[u32],
) -> Result<HeadResults, BlockError> {
    let mut results = HeadResults::default();
    let mut of_entries = Vec::new();
    let mut builder = TraceSummaryBuilder::new(table);
    for &ordinal in ordinals {
        let Some(id) = table.trace_id(ordinal) else { continue };
        builder.count(ordinal, rows_max, matches);
        if builder.has_duplicate_spans() || table.traces_with_span_parts().contains(&ordinal) {
            results.with_duplicates.push(ordinal);
            continue;
        }
        if !plan.admits_duration(builder.period.nanos()) {
            continue;
        }
        let summary = builder.summary(id);
        let mut set = SpanSet {
            matched: u32::try_from(builder.matched.len()).unwrap_or(u32::MAX),
            ..SpanSet::default()
        };
        for row in builder.first_matches(plan.spans_per_spanset()) {
            set.spans.extend(shown_row(table, row, plan)?);
        }
        results.entries.push(found_trace(summary, vec![set]));
        of_entries.push(ordinal);
    }
    let weights = sender_weights(table, rows_max, plan, &of_entries)?;
    for (entry, weight) in results.entries.iter_mut().zip(weights) {
        multiply_weight(entry, weight);
    }
    Ok(results)
}

/// The weight of each trace from sampling by its sender. Empty if all are 1.
fn sender_weights(
    table: &SpanTable,
    rows_max: u32,
    plan: &SearchPlan,
    ordinals: &[u32],
) -> Result<Vec<u64>, BlockError> {
    let rows = |ordinal: &u32| table.rows_of_trace(*ordinal, rows_max).collect();
    plan.weight_source().trace_weights(&table.columns(rows_max), ordinals.iter().map(rows))
}

/// The canonical order of a trace's spans: start, span ID, kind.
type SpanOrder = (u64, [u8; 8], i32);

/// Summarizes the rows of one trace. Its buffers are reused for the next trace.
struct TraceSummaryBuilder<'a> {
    table: &'a SpanTable,
    services: ServiceInterner,
    period: TimeInterval,
    root: Option<(RootRank, u32)>,
    /// Span IDs as numbers, and kinds, of all rows.
    ids: Vec<(u64, i32)>,
    /// The matching rows.
    matched: Vec<(SpanOrder, u32)>,
    /// Number of spans and of failed spans by service.
    counts: Vec<(u32, u32)>,
    /// The services with a count.
    counted: Vec<u32>,
}

impl<'a> TraceSummaryBuilder<'a> {
    fn new(table: &'a SpanTable) -> TraceSummaryBuilder<'a> {
        TraceSummaryBuilder {
            table,
            services: ServiceInterner::default(),
            period: TimeInterval::default(),
            root: None,
            ids: Vec::new(),
            matched: Vec::new(),
            counts: Vec::new(),
            counted: Vec::new(),
        }
    }

    fn clear(&mut self) {
        (self.period, self.root) = (TimeInterval::default(), None);
        self.ids.clear();
        self.matched.clear();
        for service in self.counted.drain(..) {
            self.counts[service as usize] = (0, 0);
        }
    }

    fn count(&mut self, ordinal: u32, rows_max: u32, matches: &RowSet) {
        self.clear();
        for row in self.table.rows_of_trace(ordinal, rows_max) {
            let Some(row_summary) = self.table.row_summary(row) else { continue };
            self.period = self
                .period
                .covering(TimeInterval { start: row_summary.start, end: row_summary.end });
            self.ids.push((u64::from_be_bytes(row_summary.span_id), row_summary.kind));
            let order = (row_summary.start, row_summary.span_id, row_summary.kind);
            if row_summary.is_root
                && let Some(rank) = self.table.root_rank(row)
                && self.root.is_none_or(|(best, _)| rank < best)
            {
                self.root = Some((rank, row));
            }
            if matches.contains(row) {
                self.matched.push((order, row));
            }
            self.count_service(&row_summary);
        }
    }

    fn count_service(&mut self, row_summary: &RowSummary) {
        let service = self.services.for_resource(self.table, row_summary.resource);
        let at = service as usize;
        if at >= self.counts.len() {
            self.counts.resize(at + 1, (0, 0));
        }
        let (spans, errors) = &mut self.counts[at];
        if *spans == 0 {
            self.counted.push(service);
        }
        *spans = spans.saturating_add(1);
        *errors = errors.saturating_add(u32::from(row_summary.status == status::ERROR));
    }

    /// Whether there are several versions of a span.
    fn has_duplicate_spans(&mut self) -> bool {
        self.ids.sort_unstable();
        self.ids.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// The first matching rows, at most `count`.
    fn first_matches(&mut self, count: usize) -> impl Iterator<Item = u32> + '_ {
        if self.matched.len() > count {
            self.matched.select_nth_unstable(count);
            self.matched.truncate(count);
        }
        self.matched.sort_unstable();
        self.matched.iter().map(|(_, row)| *row)
    }

    fn summary(&mut self, id: TraceId) -> TraceSummary {
        let names = &self.services.names;
        self.counted.sort_unstable_by(|a, b| names[*a as usize].cmp(&names[*b as usize]));
        let stats = |service: &u32| {
            let (spans, errors) = self.counts[*service as usize];
            ServiceStats { name: Arc::clone(&names[*service as usize]), spans, errors }
        };
        let services: Vec<ServiceStats> = self.counted.iter().map(stats).collect();
        let errors = services.iter().map(|service| service.errors);
        let root = self.root.and_then(|(_, row)| self.table.span(row));
        let root_name =
            |root: &SpanRecord| Some(Arc::from(SpanView::parse(&root.bytes).ok()?.name));
        let root_service =
            |root: &SpanRecord| Arc::from(root.resource.service_name().unwrap_or_default());
        TraceSummary {
            id,
            start: UnixNanos(self.period.start),
            end: UnixNanos(self.period.end),
            root_service: root.as_ref().map(root_service),
            root_name: root.as_ref().and_then(root_name),
            span_count: u32::try_from(self.ids.len()).unwrap_or(u32::MAX),
            error_count: errors.fold(0, u32::saturating_add),
            services,
        }
    }
}

/// Numbers the services of a table's resources. Each resource is read once.
#[derive(Default)]
struct ServiceInterner {
    /// The service of each resource, or [`ServiceInterner::UNREAD`] if it has not been needed yet.
    of_resource: Vec<u32>,
    names: Vec<Arc<str>>,
    numbers: BTreeMap<Arc<str>, u32>,
}

impl ServiceInterner {
    const UNREAD: u32 = u32::MAX;

    fn for_resource(&mut self, table: &SpanTable, resource: u32) -> u32 {
        let at = resource as usize;
        if at >= self.of_resource.len() {
            self.of_resource.resize(at + 1, ServiceInterner::UNREAD);
        }
        if self.of_resource[at] == ServiceInterner::UNREAD {
            let name = table.resource(resource).and_then(|record| record.service_name());
            self.of_resource[at] = self.intern(Arc::from(name.unwrap_or_default()));
        }
        self.of_resource[at]
    }

    fn intern(&mut self, name: Arc<str>) -> u32 {
        let names = &mut self.names;
        *self.numbers.entry(Arc::clone(&name)).or_insert_with(|| {
            names.push(name);
            u32::try_from(names.len() - 1).unwrap_or(ServiceInterner::UNREAD)
        })
    }
}

fn shown_row(table: &SpanTable, row: u32, plan: &SearchPlan) -> Result<Option<Span>, BlockError> {
    let Some(record) = table.span(row) else { return Ok(None) };
    // A shown span does not depend on the rest of its trace.
    let trace = Trace { id: TraceId([0; 16]), spans: vec![record] };
    let view = TraceView::new(&trace)?;
    let shown = span_values(&view, 0).map(|values| shown_span(&values, plan));
    view.check()?;
    Ok(shown)
}
