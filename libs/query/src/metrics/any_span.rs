//! Groups rows by `any.name`. Most traces have one value at most, so the index can tell it without
//! knowing which span is the nearest. The other traces are decoded.

use clew_block::{BlockError, RowSet};
use clew_traceql::{FieldRef, Static};

use super::columns::{DictionaryColumn, SelectedRows};
use super::stored_values::StoredValues;
use crate::select::RowIndex;

/// The code of a trace with several values, or with one that the index does not have.
const UNDECIDED: u32 = u32::MAX;

pub(super) fn any_span_column(
    index: &impl RowIndex,
    selected: SelectedRows<'_>,
    name: &str,
) -> Result<Option<DictionaryColumn>, BlockError> {
    let mut within = RowSet::new();
    for trace in index.traces_with_rows(&RowSet::from_ascending(selected.rows)).iter() {
        index.add_rows(trace, &mut within);
    }
    let (rows, stored) = (within.to_vec(), StoredValues::none());
    let whole = SelectedRows {
        columns: selected.columns,
        rows: &rows,
        within: Some(&within),
        stored: &stored,
        logs: None,
    };
    let Some(mut own) = whole.dictionary_column(&FieldRef::attribute(None, name))? else {
        return Ok(None);
    };
    let none = own.names.intern(&Static::Nil);
    let mut by_trace = vec![none; index.trace_count() as usize];
    for ((row, trace), code) in rows.iter().zip(whole.columns.traces(&rows)).zip(own.codes) {
        let code = if own.unknown.contains(*row) { UNDECIDED } else { code };
        if let Some(known) = by_trace.get_mut(trace as usize).filter(|_| code != none) {
            *known = if [none, code].contains(known) { code } else { UNDECIDED };
        }
    }
    let mut column = DictionaryColumn { names: own.names, ..DictionaryColumn::default() };
    for (row, trace) in selected.rows.iter().zip(selected.columns.traces(selected.rows)) {
        let code = by_trace.get(trace as usize).copied().filter(|code| *code != UNDECIDED);
        if code.is_none() {
            column.unknown.insert(*row);
        }
        column.codes.push(code.unwrap_or(none));
    }
    Ok(Some(column))
}
