//! The column of `any.name`. Most traces have one value at most, so the index can tell it without
//! knowing which span is the nearest. The other traces are decoded.

use clew_block::BlockError;
use clew_traceql::{FieldRef, Static};

use super::{DictionaryColumn, SelectedRows};

/// The code of a trace with several values, or with one that the index does not have.
const UNDECIDED: u32 = u32::MAX;

impl SelectedRows<'_> {
    pub(super) fn any_span_column(
        &self,
        name: &str,
    ) -> Result<Option<DictionaryColumn>, BlockError> {
        let index = self.index;
        let within = index.rows_of_traces(&self.traces());
        let rows = within.to_vec();
        let whole =
            SelectedRows { rows: &rows, within: Some(&within), stored: None, logs: None, ..*self };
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
        for (row, trace) in self.rows.iter().zip(self.columns.traces(self.rows)) {
            let code = by_trace.get(trace as usize).copied().filter(|code| *code != UNDECIDED);
            if code.is_none() {
                column.unknown.insert(*row);
            }
            column.codes.push(code.unwrap_or(none));
        }
        Ok(Some(column))
    }
}
