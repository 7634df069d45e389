//! Writes merged traces. Those that lie in a single input page are copied column by column.

use clew_model::TraceId;

use super::{BlockWriter, MergeInputState, TraceFlags};
use crate::columns::ParentLocation;
use crate::error::BlockError;
use crate::merge::{MergedSpans, MergedTrace, StoredTrace};
use crate::page::BlockRecords;

/// An ordinal that is not known yet.
const NONE: u32 = u32::MAX;

const fn corrupt() -> BlockError {
    BlockError::corrupt("page", "a span has no resource or scope")
}

impl BlockWriter {
    /// Appends a trace of a merge. A writer takes the traces of one merge only. The output equals
    /// that of [`BlockWriter::push_trace`], at a fraction of the cost if the trace lies in one
    /// page. A trace without spans is left out.
    ///
    /// # Errors
    /// As [`BlockWriter::push_trace`], and [`BlockError::Corrupt`] when the page that has the trace
    /// refers to a missing value.
    pub fn push_merged(
        &mut self,
        merged: &MergedTrace,
        flags: TraceFlags,
    ) -> Result<(), BlockError> {
        match &merged.content {
            MergedSpans::Joined(trace) => self.push_trace(trace, flags),
            MergedSpans::Stored(stored) if self.try_copy_trace(merged.id, stored, flags)? => Ok(()),
            MergedSpans::Stored(_) => self.push_trace(&merged.trace()?, flags),
        }
    }

    /// Copies a trace without decoding its spans. Returns false if that is not possible.
    fn try_copy_trace(
        &mut self,
        id: TraceId,
        stored: &StoredTrace,
        flags: TraceFlags,
    ) -> Result<bool, BlockError> {
        let StoredTrace { input, page, part, records } = stored;
        if self.inputs.len() <= *input {
            self.inputs.resize_with(input + 1, MergeInputState::default);
        }
        let Self { assembler, terms, predictor, inputs, .. } = self;
        let from = &mut inputs[*input];
        let size = from.copier.read(page, *part, records)?;
        let rows = from.copier.rows();
        if rows.is_empty() {
            return Ok(true);
        }
        // Offsets can only be copied if the trace starts with its first span. Earlier writers let a
        // span without a start time move the trace to 1970.
        let (start, _) = from.copier.trace_position();
        let begins = start != 0 && rows.iter().any(|row| row.columns.start_in_trace == 0);
        // Choosing among several roots needs the decoded spans.
        let has_one_root = rows.iter().filter(|row| row.is_root).count() <= 1;
        if !begins || !has_one_root || !assembler.pages.has_room_for(size) {
            return Ok(false);
        }
        if from.copier.register_shapes(records, &mut assembler.pages, terms).is_none() {
            return Ok(false);
        }
        let (_, input_first_row) = from.copier.trace_position();
        let rows = from.copier.rows_mut();
        terms.reserve(size)?;
        let first_row = assembler.next_row(rows.len())?;
        from.resources.resize(records.resources.len(), NONE);
        from.scopes.resize(records.scopes.len(), NONE);
        let spans = rows.len();
        for row in rows {
            let (input_resource, input_scope) = (row.columns.resource as usize, row.scope as usize);
            let mapping =
                from.resources.get_mut(input_resource).zip(from.scopes.get_mut(input_scope));
            let (resource, scope) = mapping.ok_or_else(corrupt)?;
            if *resource == NONE || *scope == NONE {
                let BlockRecords { resources, scopes, .. } = &**records;
                (*resource, *scope) =
                    assembler.intern(&resources[input_resource], &scopes[input_scope]);
            }
            (row.columns.resource, row.scope) = (*resource, *scope);
            if let ParentLocation::Row(parent) = &mut row.columns.parent {
                let within =
                    parent.checked_sub(input_first_row).filter(|at| (*at as usize) < spans);
                let within = within.ok_or(BlockError::corrupt("page", "a parent is elsewhere"))?;
                *parent = first_row.saturating_add(within);
            }
        }
        assembler.add_copied_trace(id, flags, size, &mut from.copier, terms, predictor)?;
        self.span_bytes = self.span_bytes.saturating_add(size as u64);
        Ok(true)
    }
}
