//! Writes span tables as a block: sorts the rows of all tables, and maps their postings to the new
//! row numbers.

use clew_model::trace::{self, SpanVersion};
use clew_model::{TimeInterval, Trace, TraceId};
use clew_rollup::RollupSelection;

use super::assemble::BlockAssembler;
use super::parents::PositionedSpan;
use super::{BlockMeta, BlockOptions, TraceFlags, write_block_with_logs};
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::index::{DROPPED, MappedTermStore};
use crate::memtable::{SpanTable, SpanTableRow, SpanTableTrace};

/// The prefix of a span table that is written to a block.
#[derive(Debug, Clone, Copy)]
pub struct TablePrefix<'a> {
    pub table: &'a SpanTable,
    /// Rows at or above this limit are not written.
    pub rows_max: u32,
}

/// The ID of a trace, the index of a table, its ordinal there, and whether it is marked as split.
type TableFragment = (TraceId, usize, u32, bool);

/// A row of one of the tables.
#[derive(Debug, Clone, Copy)]
struct TableRowRef<'a> {
    table: usize,
    at: u32,
    row: &'a SpanTableRow,
}

/// Writes the spans of the tables as one block. Duplicate spans are resolved as in
/// [`trace::Trace::merge`]. The same spans give the same bytes, however they are spread over tables
/// and whatever order they arrived in, as long as resources appear in the same order.
///
/// # Errors
/// [`BlockError::Limit`] when there are too many rows, [`BlockError::Engine`] when the index or the
/// compressor fails.
pub fn write_block(
    tables: &[TablePrefix<'_>],
    options: &BlockOptions,
    meta: BlockMeta,
) -> Result<Vec<u8>, BlockError> {
    write_block_with_logs(tables, None, None, options, meta)
}

/// Completes a block with the rows of the tables, and marks the traces for which `is_split` holds.
pub(super) fn write_tables(
    tables: &[TablePrefix<'_>],
    logs: Option<&SpanTable>,
    options: &BlockOptions,
    mut assembler: BlockAssembler,
    is_split: &dyn Fn(&SpanTableTrace) -> bool,
) -> Result<Vec<u8>, BlockError> {
    if options.rollup.as_ref().is_some_and(|rollup| RollupSelection::STORED.counts_usage(rollup)) {
        let logs = logs.map(|table| TablePrefix { table, rows_max: u32::MAX });
        for part in tables.iter().chain(&logs) {
            assembler.usage.add_usage(part.table.usage(0..part.rows_max, &RollupSelection::STORED));
        }
    }
    let mut fragments: Vec<TableFragment> = Vec::new();
    for (at, part) in tables.iter().enumerate() {
        for (trace, entry) in (0..).zip(part.table.traces()) {
            fragments.push((entry.id, at, trace, is_split(entry)));
        }
    }
    fragments.sort_unstable();
    let (joined, joined_at) =
        (rewrite_traces(tables, &fragments, options.conflict_marks)?, tables.len());
    let mut tables = tables.to_vec();
    if joined.row_count() > 0 {
        tables.push(TablePrefix { table: &joined, rows_max: u32::MAX });
    }
    let tables = tables.as_slice();
    assembler.pages.set_tables(tables.iter().map(|part| part.table.terms().term_count()));
    let mut mapping = TableRowMapping::new(tables);
    let (mut sources, mut spans) = (Vec::new(), Vec::new());
    for same in fragments.chunk_by(|a, b| a.0 == b.0) {
        sources.clear();
        for (_, at, trace, _) in same {
            sources.extend(trace_rows(tables, *at, *trace));
        }
        let Some(&(id, table, trace, _)) = same.first() else { continue };
        let split = same.iter().any(|fragment| fragment.3);
        if let Some(trace) = joined.find(&id) {
            sources.clear();
            sources.extend(trace_rows(tables, joined_at, trace));
        } else if same.len() > 1 || tables[table].table.traces()[trace as usize].repeated {
            drop_duplicates(tables, &mut sources);
        }
        let periods = sources.iter().map(|source| source.row.period);
        let whole = periods.fold(TimeInterval::default(), TimeInterval::covering);
        sources.sort_unstable_by_key(|source| {
            let row = source.row;
            (row.period.within(whole).start, u64::from_be_bytes(row.span_id), row.kind, source.at)
        });
        let first_row = assembler.next_row(sources.len())?;
        spans.clear();
        for (row, source) in (first_row..).zip(&sources) {
            spans.push(mapping.assign_row(&mut assembler, source, row));
        }
        assembler.add_trace(id, TraceFlags { split, ..TraceFlags::default() }, &spans)?;
        if let Some(logs) = logs {
            let carriers = || logs.fetch(logs.find(&id)?, logs.row_count());
            assembler.errors.add_logs(id, || Ok(carriers()))?;
        }
    }
    let stores: Vec<MappedTermStore<'_>> = tables
        .iter()
        .zip(&mapping.renumbered)
        .map(|(part, renumbered)| MappedTermStore {
            terms: part.table.terms(),
            renumbered: Some(renumbered),
            rows_max: part.rows_max,
        })
        .collect();
    assembler.finish(&stores)
}

fn trace_rows<'a>(
    tables: &[TablePrefix<'a>],
    table: usize,
    trace: u32,
) -> impl Iterator<Item = TableRowRef<'a>> {
    let part = tables[table];
    let rows = part.table.rows_of_trace(trace, part.rows_max);
    rows.map(move |at| TableRowRef { table, at, row: &part.table.rows()[at as usize] })
}

/// A table with the merged form of all traces that may have parts of spans, or have a conflict to
/// mark. A joined or marked span is in no row of the other tables, so it has to be indexed anew.
fn rewrite_traces(
    tables: &[TablePrefix<'_>],
    fragments: &[TableFragment],
    marks_conflicts: bool,
) -> Result<SpanTable, BlockError> {
    let has_zipkin: Vec<bool> = tables.iter().map(|part| part.table.has_zipkin_spans()).collect();
    let mut joined = SpanTable::new(tables.first().map_or(0, |part| part.table.seed()));
    for same in fragments.chunk_by(|a, b| a.0 == b.0) {
        let may_have_parts = match same {
            [(_, at, trace, _)] => tables[*at].table.traces_with_span_parts().contains(trace),
            _ => same.iter().any(|(_, at, ..)| has_zipkin[*at]),
        };
        let is_rewritten = may_have_parts || marks_conflicts && has_conflicting_rows(tables, same);
        if !is_rewritten {
            continue;
        }
        let fetch = |(_, at, trace, _): &TableFragment| {
            tables[*at].table.fetch(*trace, tables[*at].rows_max)
        };
        let Some(Trace { id, spans }) =
            Trace::merge_with(same.iter().filter_map(fetch), marks_conflicts)
        else {
            continue;
        };
        // One by one, because encoding would order them by resource.
        for span in spans {
            joined.push(&Trace { id, spans: vec![span] }.encode().into())?;
        }
    }
    Ok(joined)
}

/// Whether the fragments of a trace have different spans with the same identity.
fn has_conflicting_rows(tables: &[TablePrefix<'_>], fragments: &[TableFragment]) -> bool {
    if let [(_, at, ordinal, _)] = fragments
        && !tables[*at].table.traces()[*ordinal as usize].repeated
    {
        return false;
    }
    let mut rows: Vec<&SpanTableRow> = fragments
        .iter()
        .flat_map(|(_, at, ordinal, _)| trace_rows(tables, *at, *ordinal))
        .map(|source| source.row)
        .filter(|row| row.period.nanos() > 0)
        .collect();
    rows.sort_unstable_by_key(|row| (row.span_id, row.kind));
    rows.windows(2).any(|pair| {
        (pair[0].span_id, pair[0].kind) == (pair[1].span_id, pair[1].kind)
            && trace::is_conflict(pair[0].period, pair[1].period)
    })
}

/// Maps the rows, resources and scopes of each table to those of the block.
struct TableRowMapping<'a> {
    tables: &'a [TablePrefix<'a>],
    renumbered: Vec<Vec<u32>>,
    resources: Vec<Vec<u32>>,
    scopes: Vec<Vec<u32>>,
}

impl<'a> TableRowMapping<'a> {
    fn new(tables: &'a [TablePrefix<'a>]) -> TableRowMapping<'a> {
        let blank = |length: &dyn Fn(&SpanTable) -> usize| {
            tables.iter().map(|part| vec![DROPPED; length(part.table)]).collect()
        };
        TableRowMapping {
            tables,
            renumbered: blank(&|table| table.rows().len()),
            resources: blank(&|table| table.resources().entries().len()),
            scopes: blank(&|table| table.scopes().entries().len()),
        }
    }

    /// Assigns a block row to a table row.
    fn assign_row(
        &mut self,
        assembler: &mut BlockAssembler,
        source: &TableRowRef<'a>,
        block_row: u32,
    ) -> PositionedSpan<'a> {
        let row = source.row;
        let table = self.tables[source.table].table;
        self.renumbered[source.table][source.at as usize] = block_row;
        let resource = &mut self.resources[source.table][row.resource as usize];
        let scope = &mut self.scopes[source.table][row.scope as usize];
        if *resource == DROPPED || *scope == DROPPED {
            (*resource, *scope) = assembler.intern(
                &table.resources().entries()[row.resource as usize].record,
                &table.scopes().entries()[row.scope as usize].record,
            );
        }
        PositionedSpan {
            stored: table.stored_span(row),
            table: to_u32(source.table),
            period: row.period,
            span_id: row.span_id,
            parent_id: row.parent_id,
            kind: row.kind,
            status: table.status(source.at).into(),
            resource: *resource,
            scope: *scope,
        }
    }
}

/// Keeps one row per span identity.
fn drop_duplicates(tables: &[TablePrefix<'_>], sources: &mut Vec<TableRowRef<'_>>) {
    let identity =
        |source: &TableRowRef<'_>| (u64::from_be_bytes(source.row.span_id), source.row.kind);
    sources.sort_unstable_by_key(|source| (identity(source), source.table, source.at));
    if sources.windows(2).all(|pair| identity(&pair[0]) != identity(&pair[1])) {
        return;
    }
    let mut kept: Vec<TableRowRef<'_>> = Vec::with_capacity(sources.len());
    for versions in sources.chunk_by(|a, b| identity(a) == identity(b)) {
        kept.extend(
            versions.iter().copied().reduce(|best, other| {
                if is_preferred(tables, &other, &best) { other } else { best }
            }),
        );
    }
    *sources = kept;
}

/// Whether a merge keeps `a` when `b` is another version of the same span.
fn is_preferred(tables: &[TablePrefix<'_>], a: &TableRowRef<'_>, b: &TableRowRef<'_>) -> bool {
    let encode = |source: &TableRowRef<'_>| {
        tables[source.table].table.span_bytes(source.at).unwrap_or_default()
    };
    let (a_bytes, b_bytes) = (encode(a), encode(b));
    let version = |source: &TableRowRef<'_>, bytes| {
        let (table, row) = (tables[source.table].table, source.row);
        let resource = &table.resources().entries()[row.resource as usize].record;
        let scope = &table.scopes().entries()[row.scope as usize].record;
        SpanVersion::new(bytes, resource, scope)
    };
    trace::is_preferred(&version(a, &a_bytes), &version(b, &b_bytes))
}
