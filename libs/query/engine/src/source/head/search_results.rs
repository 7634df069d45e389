//! Describes the traces of a head for a search response. The columns of the table have all but the
//! name of the root, so only that and the shown spans are parsed.

use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_model::UnixNanos;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::trace::{RootRank, ServiceStats, SpanRecord, TraceSummary};
use clew_proto::query::v1::FoundTrace;

use super::snapshot::TableSnapshot;
use crate::plan::SearchPlan;
use crate::search::row_results::{ResultSource, RowResults, shown_record};
use crate::select::RowIndex;

/// The entries of traces, and the ordinals of those that have to be decoded instead.
pub(super) fn build_results(
    snapshot: TableSnapshot<'_>,
    plan: &SearchPlan,
    matches: &RowSet,
    ordinals: &[u32],
) -> Result<(Vec<FoundTrace>, Vec<u32>), BlockError> {
    let table = snapshot.table;
    let mut source = TableResults { snapshot, services: Vec::new(), matched: Vec::new() };
    let mut results = RowResults::new(&mut source, plan, matches, ordinals)?;
    let rows = std::mem::take(&mut results.shown_rows);
    let entries = results.entries(&mut source, |at| shown_record(table.span(rows[at]), plan))?;
    Ok((entries, results.undecided))
}

/// The canonical order of a trace's spans: start, span ID, kind.
type SpanOrder = (u64, [u8; 8], i32);

struct TableResults<'a> {
    snapshot: TableSnapshot<'a>,
    /// By the ordinal of the resource. Each is read once, because it may have thousands of attributes.
    services: Vec<Option<Arc<str>>>,
    /// The matching rows of a trace. The buffer is reused for the next one.
    matched: Vec<(SpanOrder, u32)>,
}

impl TableResults<'_> {
    fn service(&mut self, resource: u32) -> &Arc<str> {
        let (table, at) = (self.snapshot.table, resource as usize);
        if at >= self.services.len() {
            self.services.resize(at + 1, None);
        }
        self.services[at].get_or_insert_with(|| {
            let name = table.resource(resource).and_then(|record| record.service_name());
            Arc::from(name.unwrap_or_default())
        })
    }

    /// The position of a resource's service in a sorted list, to which it is added if it is new.
    fn service_position(&mut self, resource: u32, services: &mut Vec<ServiceStats>) -> usize {
        let name = self.service(resource);
        services.binary_search_by(|service| service.name.cmp(name)).unwrap_or_else(|at| {
            services.insert(at, ServiceStats { name: Arc::clone(name), spans: 0, errors: 0 });
            at
        })
    }
}

impl ResultSource for TableResults<'_> {
    fn index(&self) -> &dyn RowIndex {
        &self.snapshot
    }

    fn first_matches(
        &mut self,
        ordinal: u32,
        matches: &RowSet,
        count: usize,
        rows: &mut Vec<u32>,
    ) -> usize {
        let TableSnapshot { table, rows_max, .. } = self.snapshot;
        let matching = table.rows_of_trace(ordinal, rows_max).filter(|row| matches.contains(*row));
        self.matched.extend(matching.filter_map(|row| {
            let span = table.row_summary(row)?;
            Some(((span.start, span.span_id, span.kind), row))
        }));
        let matched = self.matched.len();
        if matched > count {
            self.matched.select_nth_unstable(count);
            self.matched.truncate(count);
        }
        self.matched.sort_unstable();
        rows.extend(self.matched.drain(..).map(|(_, row)| row));
        matched
    }

    fn summary(&mut self, ordinal: u32) -> Option<(TraceSummary, u64)> {
        let TableSnapshot { table, rows_max, .. } = self.snapshot;
        let extent = table.trace_extent(ordinal, rows_max)?;
        let mut services: Vec<ServiceStats> = Vec::new();
        // With its row and its resource.
        let mut root: Option<(RootRank, u32, u32)> = None;
        // Most rows have the resource of the row before.
        let (mut last_resource, mut at) = (None, 0);
        for row in table.rows_of_trace(ordinal, rows_max) {
            let span = table.row_summary(row)?;
            if last_resource.replace(span.resource) != Some(span.resource) {
                at = self.service_position(span.resource, &mut services);
            }
            services[at].spans += 1;
            services[at].errors += u32::from(span.status == status::ERROR);
            if span.is_root
                && let Some(rank) = table.root_rank(row)
                && root.is_none_or(|(best, ..)| rank < best)
            {
                root = Some((rank, row, span.resource));
            }
        }
        let name = |root: SpanRecord| Some(Arc::from(SpanView::parse(&root.bytes).ok()?.name));
        let summary = TraceSummary {
            id: extent.id,
            start: UnixNanos(extent.start),
            end: UnixNanos(extent.end),
            root_service: root.map(|(.., resource)| Arc::clone(self.service(resource))),
            root_name: root.and_then(|(_, row, _)| table.span(row)).and_then(name),
            span_count: extent.spans,
            error_count: services.iter().map(|service| service.errors).sum(),
            services,
        };
        Some((summary, 1))
    }
}
