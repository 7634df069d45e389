//! Batch access to the columns of a span table or a block, so that metrics queries need not decode
//! spans.
//!
//! Rows must be ascending, and every returned list has one entry per row.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use clew_rollup::RollupField;
use clew_traceql::plan::ScopedField;

use crate::columns::narrow::entry_or_max;
use crate::columns::quantized_duration::QuantizedDuration;
use crate::columns::start_seconds::StartSecondsColumn;
use crate::columns::step_grid::{NO_STEP, StepGrid};
use crate::error::BlockError;
use crate::format::services::ServiceDictionary;
use crate::format::trace_table::TraceEntry;
use crate::index::BlockSearcher;
use crate::lookup::row_values::{
    ValueRowsVisitor, ValueVisitor, sender_weights, unindexed_text_rows, visit_every_value,
    visit_with_events,
};
use crate::lookup::source::{IndexSource, RecordKind, TermSource};
use crate::memtable::{SpanTable, TableView};
use crate::rollup_columns::{RollupValueVisitor, visit_rollup_values};
use crate::rowset::row_set::{RowSet, contiguous_entries};
use crate::term::{KeyScope, SENDER_WEIGHT};

/// Receives the ordinal, duration, and root name and service of a trace.
pub type TraceVisitor<'a> = dyn FnMut(u32, u64, Option<(&str, &str)>) + 'a;

/// Reads the values of many rows at once.
pub trait RowColumns: IndexedValues {
    fn row_count(&self) -> u32;

    /// The steps in which spans start.
    fn steps(&self, rows: &[u32], grid: &StepGrid) -> Vec<u32>;

    /// A range that includes the steps of all these rows. It may be wider than necessary.
    fn step_range(&self, rows: &[u32], grid: &StepGrid) -> Range<u32>;

    /// When spans start, in nanoseconds since the epoch.
    fn starts(&self, rows: &[u32]) -> Vec<u64>;

    /// The size of each span as OTLP. Blocks that do not store it return the mean of its page.
    fn sizes(&self, rows: &[u32]) -> Vec<u64>;

    /// Durations in nanoseconds.
    fn durations(&self, rows: &[u32]) -> Vec<u64>;

    /// Quantized durations, for which a block has to read much less.
    fn quantized_durations(&self, rows: &[u32]) -> Vec<QuantizedDuration>;

    /// The ordinals of resources.
    fn resources(&self, rows: &[u32]) -> Vec<u32>;

    /// Uses each row's resource ordinal as an index into `entries`. Gives `u32::MAX` if it is out
    /// of range.
    fn map_by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32>;

    /// Kinds as OTLP numbers them.
    fn kinds(&self, rows: &[u32]) -> Vec<u32>;

    /// Status codes as OTLP numbers them.
    fn statuses(&self, rows: &[u32]) -> Vec<u32>;

    /// The ordinals of traces.
    fn traces(&self, rows: &[u32]) -> Vec<u32>;

    /// The sampling weight of each row's trace. Empty if all weights are 1.
    fn weights(&self, _rows: &[u32]) -> Vec<u64> {
        Vec::new()
    }

    /// The start and end time of each row's trace. Only blocks support this.
    fn trace_periods(&self, _rows: &[u32]) -> Option<Vec<(u64, u64)>> {
        None
    }

    /// The services of all resources, if they are quick to look up.
    fn services(&self) -> Option<&ServiceDictionary> {
        None
    }

    /// The number of resources.
    fn resource_count(&self) -> u32;

    /// The encoded message of a resource.
    fn resource_message(&self, ordinal: u32) -> &[u8];

    /// Requests the narrow columns of a block, without reading a value.
    fn require_narrow(&self, _grid: &StepGrid, _resources: bool, _durations: bool) {}

    /// Requests all index parts that [`IndexedValues::visit_every_value`] may need.
    fn require_values(&self) {}

    /// Whether any of the rows may have an attribute. Returns true if there is no cheap way to
    /// tell.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn may_have_attribute(&self, _name: &str, _rows: &RowSet) -> Result<bool, BlockError> {
        Ok(true)
    }
}

/// The part of [`RowColumns`] that comes from the index, in the same way for tables and blocks.
pub trait IndexedValues {
    /// Whether any span has a sampling weight from its sender, in its trace state or in the named
    /// attribute.
    fn has_sender_weights(&self, attribute: Option<&str>) -> bool;

    /// Visits the sampling weights from trace states, for all rows or those `within`.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn sender_weights(
        &self,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<(), BlockError>;

    /// Calls `visit` with the ordinal of every trace, how long it lasts in nanoseconds, and the
    /// name and the service of its root, if that is here.
    ///
    /// # Errors
    /// No current implementation fails.
    fn visit_traces(&self, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError>;

    /// Visits the values of a span attribute, name or status message, or of an attribute or the
    /// name of events, for all rows or those `within`. Returns the rows whose complete value is not
    /// in the index, or whose events have different values. All other rows have no value.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn values(
        &self,
        field: &ScopedField,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<RowSet, BlockError>;

    /// Visits what rollups need of a field, or without a field of the names, for all rows or those
    /// `within`. Returns the rows whose text is rare, so that their spans have to be decoded.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn rollup_values(
        &self,
        field: Option<&RollupField>,
        within: Option<&RowSet>,
        visit: &mut RollupValueVisitor<'_>,
    ) -> Result<RowSet, BlockError>;

    /// Visits the encoded instrumentation scopes with their rows.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn visit_scopes(&self, visit: &mut dyn FnMut(&[u8], RowSet)) -> Result<(), BlockError>;

    /// The names of the attributes that spans have.
    fn attribute_names(&self) -> Vec<Arc<str>>;

    /// Visits every value of a span attribute, or of the name, status, status message or kind, each
    /// once; elements of an array one by one. Returns whether a row may have several values.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn visit_every_value(
        &self,
        field: &ScopedField,
        visit: &mut ValueRowsVisitor<'_>,
    ) -> Result<bool, BlockError>;

    /// The rows that [`IndexedValues::visit_every_value`] visits without a value because their text is
    /// rare or long.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn rows_with_unindexed_text(&self, field: &ScopedField) -> Result<RowSet, BlockError>;
}

trait HasIndex {
    fn index(&self) -> &impl IndexSource;
}

impl HasIndex for &BlockSearcher {
    fn index(&self) -> &impl IndexSource {
        *self
    }
}

impl HasIndex for TableView<'_> {
    fn index(&self) -> &impl IndexSource {
        self
    }
}

impl<T: HasIndex> IndexedValues for T {
    fn has_sender_weights(&self, attribute: Option<&str>) -> bool {
        let has = |scope, name: &str| self.index().key(scope, name.as_bytes()).is_some();
        has(KeyScope::Intrinsic, SENDER_WEIGHT)
            || attribute.is_some_and(|name| has(KeyScope::Span, name))
    }

    fn sender_weights(
        &self,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<(), BlockError> {
        sender_weights(self.index(), within, visit)
    }

    fn visit_traces(&self, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError> {
        self.index().visit_traces(&mut |ordinal, info| {
            visit(ordinal, info.end.saturating_sub(info.start), info.root);
            ControlFlow::Continue(())
        })
    }

    fn values(
        &self,
        field: &ScopedField,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<RowSet, BlockError> {
        visit_with_events(self.index(), field, within, visit)
    }

    fn rollup_values(
        &self,
        field: Option<&RollupField>,
        within: Option<&RowSet>,
        visit: &mut RollupValueVisitor<'_>,
    ) -> Result<RowSet, BlockError> {
        visit_rollup_values(self.index(), field, within, visit)
    }

    fn visit_scopes(&self, visit: &mut dyn FnMut(&[u8], RowSet)) -> Result<(), BlockError> {
        let (index, kind) = (self.index(), RecordKind::Scope);
        for ordinal in 0..index.record_count(kind) {
            visit(index.record_message(kind, ordinal), index.record_rows(kind, ordinal)?);
        }
        Ok(())
    }

    fn attribute_names(&self) -> Vec<Arc<str>> {
        let mut names = Vec::new();
        self.index().visit_keys(&mut |scope, name, _| {
            if scope == KeyScope::Span {
                names.push(Arc::from(name));
            }
        });
        names
    }

    fn visit_every_value(
        &self,
        field: &ScopedField,
        visit: &mut ValueRowsVisitor<'_>,
    ) -> Result<bool, BlockError> {
        visit_every_value(self.index(), field, visit)
    }

    fn rows_with_unindexed_text(&self, field: &ScopedField) -> Result<RowSet, BlockError> {
        unindexed_text_rows(self.index(), field)
    }
}

/// The step in which all spans of a trace start, [`NO_STEP`] if they lie outside; `None` if they
/// may start in several. Most traces are shorter than a step.
#[inline]
fn common_step(trace: TraceEntry<'_>, grid: &StepGrid) -> Option<u32> {
    let (start, end) = (trace.start(), trace.end());
    match grid.step_at(start) {
        NO_STEP => (end <= grid.after() || start > grid.until()).then_some(NO_STEP),
        first => (end <= grid.step_end(first)).then_some(first),
    }
}

/// Appends the steps of rows of one trace. These are sorted by start, so few starts have to be
/// read.
fn append_steps(
    steps: &mut Vec<u32>,
    mut rows: &[u32],
    grid: &StepGrid,
    mut start: impl FnMut(u32) -> u64,
) {
    while let [first, later @ ..] = rows {
        let (at, until) = grid.step_until(start(*first));
        let mut is_in_same_step = |row: &u32| start(*row) <= until;
        let same_step = match later.last().is_none_or(&mut is_in_same_step) {
            true => later.len(),
            false => later.partition_point(is_in_same_step),
        };
        steps.resize(steps.len() + 1 + same_step, at);
        rows = &later[same_step..];
    }
}

impl RowColumns for &BlockSearcher {
    fn row_count(&self) -> u32 {
        BlockSearcher::row_count(self)
    }

    fn steps(&self, rows: &[u32], grid: &StepGrid) -> Vec<u32> {
        if let Some(steps) = self.columns().steps(rows, grid) {
            return steps;
        }
        let (mut steps, columns) = (Vec::with_capacity(rows.len()), self.columns());
        let mut offset = columns.starts_in_traces();
        BlockSearcher::traces(self).for_each_run(rows, |_, trace, rows| {
            match common_step(trace, grid) {
                Some(step) => steps.resize(steps.len() + rows.len(), step),
                None => {
                    append_steps(&mut steps, rows, grid, |row| {
                        trace.start().saturating_add(offset(row))
                    });
                }
            }
        });
        // Pad the result if the trace table is not loaded.
        steps.resize(rows.len(), NO_STEP);
        steps
    }

    fn step_range(&self, rows: &[u32], grid: &StepGrid) -> Range<u32> {
        self.columns().step_range(rows, grid).unwrap_or(0..grid.count())
    }

    fn starts(&self, rows: &[u32]) -> Vec<u64> {
        let (mut starts, columns) = (Vec::with_capacity(rows.len()), self.columns());
        let mut offset = columns.starts_in_traces();
        BlockSearcher::traces(self).for_each_run(rows, |_, trace, rows| {
            starts.extend(rows.iter().map(|row| trace.start().saturating_add(offset(*row))));
        });
        // Pad the result if the trace table is not loaded.
        starts.resize(rows.len(), 0);
        starts
    }

    fn sizes(&self, rows: &[u32]) -> Vec<u64> {
        self.columns().sizes(rows)
    }

    fn durations(&self, rows: &[u32]) -> Vec<u64> {
        self.columns().durations(rows)
    }

    fn quantized_durations(&self, rows: &[u32]) -> Vec<QuantizedDuration> {
        self.columns().quantized_durations(rows)
    }

    fn resources(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().resources(rows)
    }

    fn map_by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        self.columns().map_by_resource(rows, entries)
    }

    fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().kinds(rows)
    }

    fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().statuses(rows)
    }

    fn traces(&self, rows: &[u32]) -> Vec<u32> {
        let mut traces = Vec::with_capacity(rows.len());
        BlockSearcher::traces(self).for_each_run(rows, |ordinal, _, rows| {
            traces.resize(traces.len() + rows.len(), ordinal);
        });
        traces.resize(rows.len(), 0);
        traces
    }

    fn weights(&self, rows: &[u32]) -> Vec<u64> {
        let (mut weights, table) = (Vec::new(), BlockSearcher::traces(self));
        if table.has_weights() {
            table.for_each_run(rows, |ordinal, _, rows| {
                weights.resize(weights.len() + rows.len(), table.weight(ordinal));
            });
        }
        weights
    }

    fn trace_periods(&self, rows: &[u32]) -> Option<Vec<(u64, u64)>> {
        // Two loops without dependencies between rows, so that their cache misses overlap.
        let table = BlockSearcher::traces(self);
        let traces: Vec<_> = rows.iter().map(|row| table.trace_of_row(*row)).collect();
        let period = |trace: TraceEntry<'_>| (trace.start(), trace.end());
        Some(
            traces
                .into_iter()
                .map(|at| at.and_then(|at| table.get(at)).map_or((0, 0), period))
                .collect(),
        )
    }

    fn services(&self) -> Option<&ServiceDictionary> {
        self.service_dictionary()
    }

    fn resource_count(&self) -> u32 {
        crate::encoding::codec::to_u32(self.records.resources.len())
    }

    fn resource_message(&self, ordinal: u32) -> &[u8] {
        self.records.resources.get(ordinal as usize).map_or(&[], |resource| &resource.bytes)
    }

    fn require_narrow(&self, grid: &StepGrid, resources: bool, durations: bool) {
        let parts = &self.parts;
        if parts.has_narrow_columns && StartSecondsColumn::grid_in_seconds(grid).is_some() {
            parts.seconds();
        }
        if parts.has_narrow_columns && durations {
            parts.quantized_durations();
        }
        if parts.has_narrow_columns && resources {
            parts.row_resources();
        }
    }

    fn require_values(&self) {
        self.parts.require_values(&self.postings);
    }

    fn may_have_attribute(&self, name: &str, rows: &RowSet) -> Result<bool, BlockError> {
        let Some(key) = self.key(KeyScope::Span, name.as_bytes()) else { return Ok(false) };
        Ok(!self.has_key_postings(key.handle)
            || self.key_rows(key.handle)?.intersection_len(rows) > 0)
    }
}

impl SpanTable {
    /// The columns of the rows below `rows_max`.
    pub fn columns(&self, rows_max: u32) -> impl RowColumns + '_ {
        self.view(rows_max)
    }
}

fn gather<T: Copy + Default, U>(column: &[T], rows: &[u32], widen: impl Fn(T) -> U) -> Vec<U> {
    if let Some(part) = contiguous_entries(column, rows) {
        return part.iter().copied().map(widen).collect();
    }
    rows.iter().map(|row| widen(column.get(*row as usize).copied().unwrap_or_default())).collect()
}

impl RowColumns for TableView<'_> {
    fn row_count(&self) -> u32 {
        self.row_limit()
    }

    fn steps(&self, rows: &[u32], grid: &StepGrid) -> Vec<u32> {
        let columns = self.table().metrics_columns();
        let exactly = |row: &u32| grid.step_at(self.table().row_start(*row));
        let Some(second_grid) = StartSecondsColumn::grid_in_seconds(grid) else {
            return rows.iter().map(exactly).collect();
        };
        let mut steps = match contiguous_entries(&columns.seconds, rows) {
            Some(seconds) => second_grid.steps_at(seconds),
            None => second_grid.steps_at(&gather(&columns.seconds, rows, u32::from)),
        };
        if columns.lacks_seconds {
            let is_unknown = |row: &u32| columns.seconds.get(*row as usize) == Some(&0);
            let unknown = steps.iter_mut().zip(rows).filter(|(_, row)| is_unknown(row));
            unknown.for_each(|(step, row)| *step = exactly(row));
        }
        steps
    }

    fn step_range(&self, _: &[u32], grid: &StepGrid) -> Range<u32> {
        self.table().start_end().map_or(0..0, |(start, end)| grid.steps_between(start, end))
    }

    fn starts(&self, rows: &[u32]) -> Vec<u64> {
        rows.iter().map(|row| self.table().row_start(*row)).collect()
    }

    fn sizes(&self, rows: &[u32]) -> Vec<u64> {
        let all = self.table().rows();
        rows.iter().map(|row| all.get(*row as usize).map_or(0, |row| row.length.into())).collect()
    }

    fn durations(&self, rows: &[u32]) -> Vec<u64> {
        gather(&self.table().metrics_columns().durations, rows, u64::from)
    }

    fn quantized_durations(&self, rows: &[u32]) -> Vec<QuantizedDuration> {
        gather(&self.table().metrics_columns().quantized_durations, rows, QuantizedDuration)
    }

    fn resources(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().metrics_columns().resources, rows, u32::from)
    }

    fn map_by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        gather(&self.table().metrics_columns().resources, rows, move |resource| {
            entry_or_max(entries, resource)
        })
    }

    fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().metrics_columns().kinds, rows, u32::from)
    }

    fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().metrics_columns().statuses, rows, u32::from)
    }

    fn traces(&self, rows: &[u32]) -> Vec<u32> {
        rows.iter().filter_map(|row| self.table().trace_of_row(*row)).collect()
    }

    fn resource_count(&self) -> u32 {
        crate::encoding::codec::to_u32(self.table().resources().entries().len())
    }

    fn resource_message(&self, ordinal: u32) -> &[u8] {
        let entries = self.table().resources().entries();
        entries.get(ordinal as usize).map_or(&[], |entry| &entry.record.bytes)
    }
}
