//! The columns of fields that depend on the place of a span in its trace.

use clew_block::{BlockError, RowSet};
use clew_model::id;
use clew_traceql::{FieldRef, Intrinsic, Static};

use super::{DictionaryColumn, SelectedRows, ValueInterner};
use crate::eval::structure::{SpanParent, TraceStructure};
use crate::select::TraceRows;

/// The position of a span in its trace, and that of its row among the selected ones.
type SelectedSpan = (u32, usize);

impl SelectedRows<'_> {
    /// The ordinals of the traces of the rows.
    pub(super) fn traces(&self) -> RowSet {
        self.index.traces_with_rows(&RowSet::from_ascending(self.rows))
    }

    /// `None` for the fields of events and links.
    pub(super) fn structure_column(&self, field: Intrinsic) -> Option<DictionaryColumn> {
        Some(match field {
            Intrinsic::ChildCount => self.child_count_column(),
            Intrinsic::NestedSetLeft => self.nested_set_column(TraceStructure::left),
            Intrinsic::NestedSetRight => self.nested_set_column(TraceStructure::right),
            Intrinsic::NestedSetParent => self.nested_set_column(TraceStructure::parent_left),
            Intrinsic::SpanId => self.id_column(|trace, span| trace.span_id(span)),
            Intrinsic::ParentId => self.id_column(parent_id),
            _ => return None,
        })
    }

    /// The values that the parents of the rows have in a field.
    pub(super) fn parent_column(
        &self,
        field: &FieldRef,
    ) -> Result<Option<DictionaryColumn>, BlockError> {
        let mut parents = vec![None; self.rows.len()];
        let mut unknown = self.visit_traces(|trace, spans| {
            for (span, at) in spans {
                if let SpanParent::Span(parent) = trace.parent(*span) {
                    parents[*at] = Some(trace.row(parent));
                }
            }
        });
        let mut rows = Vec::from_iter(parents.iter().flatten().copied());
        rows.sort_unstable();
        rows.dedup();
        let within = RowSet::from_ascending(&rows);
        let of_parents =
            SelectedRows { rows: &rows, within: Some(&within), stored: None, logs: None, ..*self };
        let Some(mut column) = of_parents.dictionary_column(field)? else { return Ok(None) };
        let none = column.names.intern(&Static::Nil);
        let code = |(row, parent): (&u32, Option<u32>)| {
            let parent = parent?;
            if column.unknown.contains(parent) {
                unknown.insert(*row);
            }
            column.codes.get(rows.binary_search(&parent).ok()?).copied()
        };
        let codes =
            self.rows.iter().zip(parents).map(code).map(|code| code.unwrap_or(none)).collect();
        Ok(Some(DictionaryColumn { codes, names: column.names, unknown }))
    }

    fn child_count_column(&self) -> DictionaryColumn {
        let (mut codes, mut counts) = (vec![0; self.rows.len()], Vec::new());
        let unknown = self.visit_traces(|trace, spans| {
            counts.clear();
            counts.resize(trace.count() as usize, 0);
            for parent in trace.parents() {
                if let SpanParent::Span(parent) = parent {
                    counts[parent as usize] += 1;
                }
            }
            spans.iter().for_each(|(span, at)| codes[*at] = counts[*span as usize]);
        });
        small_number_column(codes, 0, unknown)
    }

    fn nested_set_column(&self, number: fn(&TraceStructure, usize) -> i64) -> DictionaryColumn {
        let mut codes = vec![0; self.rows.len()];
        let unknown = self.visit_traces(|trace, spans| {
            let structure = trace.structure();
            for (span, at) in spans {
                codes[*at] = u32::try_from(number(&structure, *span as usize) + 1).unwrap_or(0);
            }
        });
        small_number_column(codes, -1, unknown)
    }

    /// `read` returns `None` if the index does not have the ID, and zeros if there is none.
    fn id_column(&self, read: impl Fn(&dyn TraceRows, u32) -> Option<[u8; 8]>) -> DictionaryColumn {
        let mut names = ValueInterner::default();
        let (mut codes, mut unread) =
            (vec![names.intern(&Static::string("")); self.rows.len()], RowSet::new());
        let mut unknown = self.visit_traces(|trace, spans| {
            for (span, at) in spans {
                match read(trace, *span) {
                    Some([0, 0, 0, 0, 0, 0, 0, 0]) => {}
                    Some(id) => codes[*at] = names.push(Static::string(&id::to_hex(&id))),
                    None => unread.insert(self.rows[*at]),
                }
            }
        });
        unknown.union_with(&unread);
        DictionaryColumn { codes, names, unknown }
    }

    /// Visits the traces of the rows, each with its selected spans. Returns the rows of those that
    /// have to be decoded.
    fn visit_traces(&self, mut visit: impl FnMut(&dyn TraceRows, &[SelectedSpan])) -> RowSet {
        let (mut unknown, mut spans, mut next) = (RowSet::new(), Vec::new(), 0);
        let traces = self.traces();
        self.index.require_traces(&traces);
        if self.index.is_missing_index_parts() {
            return unknown;
        }
        for ordinal in traces.iter() {
            let Some(trace) = self.index.ordered_trace_rows(ordinal) else {
                self.index.add_rows(ordinal, &mut unknown);
                continue;
            };
            spans.clear();
            for span in 0..trace.count() {
                let row = trace.row(span);
                // In a block, the next selected row of a trace follows the last one.
                let is_before_next = next > 0 && self.rows[next - 1] < row;
                let at = match self.rows.get(next) {
                    Some(there) if *there == row => Some(next),
                    Some(there) if *there > row && is_before_next => None,
                    _ => self.rows.binary_search(&row).ok(),
                };
                if let Some(at) = at {
                    spans.push((span, at));
                    next = at + 1;
                }
            }
            visit(trace.as_ref(), &spans);
        }
        unknown
    }
}

/// Numbers below twice the size of the largest trace are their own codes, counted from `first`.
fn small_number_column(codes: Vec<u32>, first: i64, unknown: RowSet) -> DictionaryColumn {
    let mut names = ValueInterner::default();
    for code in 0..=codes.iter().copied().max().unwrap_or(0) {
        names.intern(&Static::Int(first + i64::from(code)));
    }
    DictionaryColumn { codes, names, unknown }
}

fn parent_id(trace: &dyn TraceRows, span: u32) -> Option<[u8; 8]> {
    match trace.parent(span) {
        SpanParent::Root => Some([0; 8]),
        SpanParent::Missing => trace.absent_parent(span).filter(|id| *id != [0; 8]),
        // A server span is the child of the client span whose ID it shares, whatever parent it names.
        SpanParent::Span(parent) => {
            trace.span_id(parent).filter(|id| Some(*id) != trace.span_id(span))
        }
    }
}
