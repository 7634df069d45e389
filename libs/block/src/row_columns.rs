//! Values of many rows at once, the same way from a table in memory and from a section of a block:
//! what metrics are worked out from without decoding a span.
//!
//! Rows are given ascending, and every list that comes back has one entry for each.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use clew_traceql::plan::Field;

use crate::error::BlockError;
use crate::grid::{Grid, NO_STEP};
use crate::index::BlockSearch;
use crate::narrow::entry;
use crate::rough::RoughDuration;
use crate::row_values::{EachValue, ValueVisitor, by_value, every, sender_weights};
use crate::rows::{RowSet, without_gaps};
use crate::seconds::Seconds;
use crate::services::Services;
use crate::source::IndexSource;
use crate::table::{SpanTable, TableView};
use crate::term::{KeyScope, SENDER_WEIGHT};
use crate::traces::TraceEntry;

/// Takes what is known of a trace.
pub type TraceVisitor<'a> = dyn FnMut(u32, u64, Option<(&str, &str)>) + 'a;

/// See the [module](self).
pub trait RowColumns {
    /// How many rows there are.
    fn row_count(&self) -> u32;

    /// The steps in which spans start.
    fn steps(&self, rows: &[u32], grid: &Grid) -> Vec<u32>;

    /// A range that includes the steps of all these rows. It may be wider than necessary.
    fn step_range(&self, rows: &[u32], grid: &Grid) -> Range<u32>;

    /// When spans start, in nanoseconds since the epoch.
    fn starts(&self, rows: &[u32]) -> Vec<u64>;

    /// How many bytes spans take as OTLP. A block knows the mean of those that lie near.
    fn sizes(&self, rows: &[u32]) -> Vec<u64>;

    /// Durations in nanoseconds.
    fn durations(&self, rows: &[u32]) -> Vec<u64>;

    /// The same, roughly. A block has to read much less for these.
    fn rough_durations(&self, rows: &[u32]) -> Vec<RoughDuration>;

    /// The ordinals of resources.
    fn resources(&self, rows: &[u32]) -> Vec<u32>;

    /// The entry of each row's resource in a list, or `u32::MAX` if it has none.
    fn by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32>;

    /// Kinds as OTLP numbers them.
    fn kinds(&self, rows: &[u32]) -> Vec<u32>;

    /// Status codes as OTLP numbers them.
    fn statuses(&self, rows: &[u32]) -> Vec<u32>;

    /// The ordinals of traces.
    fn traces(&self, rows: &[u32]) -> Vec<u32>;

    /// How many traces those of the rows stand for; `None` if each stands for itself alone.
    fn weights(&self, _rows: &[u32]) -> Vec<u64> {
        Vec::new()
    }

    /// Whether some spans stand for others that their senders have not sent: their trace state may
    /// say so, or an attribute of that name.
    fn has_sender_weights(&self, attribute: Option<&str>) -> bool;

    /// Visits the weights that trace states give to rows, all or those `within`.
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
    /// [`BlockError`]; none is known.
    fn visit_traces(&self, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError>;

    /// The start and end time of each row's trace. Only blocks support this.
    fn trace_periods(&self, _rows: &[u32]) -> Option<Vec<(u64, u64)>> {
        None
    }

    /// The services of all resources, if they are quick to look up.
    fn services(&self) -> Option<&Services> {
        None
    }

    /// How many resources there are.
    fn resource_count(&self) -> u32;

    /// The encoded message of a resource.
    fn resource_message(&self, ordinal: u32) -> &[u8];

    /// Visits the values that rows, all or those `within`, have under an attribute of spans, a name
    /// or a status message. Returns the rows whose value the index does not hold as a whole; rows
    /// that are neither visited nor returned have none.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn values(
        &self,
        field: &Field,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<RowSet, BlockError>;

    /// The names of the attributes that spans have.
    fn attribute_names(&self) -> Vec<Arc<str>>;

    /// Asks for the narrow columns of a block, without reading a value.
    fn require_narrow(&self, _grid: &Grid, _resources: bool, _durations: bool) {}

    /// The same for all that [`RowColumns::each_value`] may need.
    fn require_values(&self) {}

    /// Whether any of the rows may have an attribute, as far as that is quick to tell.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn may_have(&self, _name: &str, _rows: &RowSet) -> Result<bool, BlockError> {
        Ok(true)
    }

    /// Visits every value of a span attribute, or of the name, status, status message or kind, each
    /// once; elements of an array one by one. Returns whether a row may have several values.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    fn each_value(&self, field: &Field, visit: &mut EachValue<'_>) -> Result<bool, BlockError>;
}

fn names(source: &impl IndexSource) -> Vec<Arc<str>> {
    let mut names = Vec::new();
    source.visit_keys(&mut |scope, name, _| {
        if scope == KeyScope::Span {
            names.push(Arc::from(name));
        }
    });
    names
}

fn is_weighted(source: &impl IndexSource, attribute: Option<&str>) -> bool {
    let of_state = source.key(KeyScope::Intrinsic, SENDER_WEIGHT.as_bytes());
    let of_attribute = || source.key(KeyScope::Span, attribute?.as_bytes());
    of_state.is_some() || of_attribute().is_some()
}

fn visit_all(source: &impl IndexSource, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError> {
    source.visit_traces(&mut |ordinal, facts| {
        visit(ordinal, facts.end.saturating_sub(facts.start), facts.root);
        ControlFlow::Continue(())
    })
}

/// The step in which all spans of a trace start, [`NO_STEP`] if they lie outside; `None` if they
/// may start in several. Most traces are shorter than a step.
#[inline]
fn step_of_all(trace: TraceEntry<'_>, grid: &Grid) -> Option<u32> {
    let (start, end) = (trace.start(), trace.end());
    match grid.step_of(start) {
        NO_STEP => (end <= grid.after() || start > grid.until()).then_some(NO_STEP),
        first => (end <= grid.end_of(first)).then_some(first),
    }
}

/// Appends the steps of rows of one trace. These are sorted by start, so few starts have to be
/// read.
fn put_steps(
    steps: &mut Vec<u32>,
    mut rows: &[u32],
    grid: &Grid,
    mut start: impl FnMut(u32) -> u64,
) {
    while let [first, later @ ..] = rows {
        let (at, until) = grid.step_until(start(*first));
        let mut is_along = |row: &u32| start(*row) <= until;
        let along = match later.last().is_none_or(&mut is_along) {
            true => later.len(),
            false => later.partition_point(is_along),
        };
        steps.resize(steps.len() + 1 + along, at);
        rows = &later[along..];
    }
}

impl RowColumns for &BlockSearch {
    fn row_count(&self) -> u32 {
        BlockSearch::row_count(self)
    }

    fn steps(&self, rows: &[u32], grid: &Grid) -> Vec<u32> {
        if let Some(steps) = self.columns().steps(rows, grid) {
            return steps;
        }
        let (mut steps, columns) = (Vec::with_capacity(rows.len()), self.columns());
        let mut offset = columns.starts_in_traces();
        BlockSearch::traces(self).for_each_run(rows, |_, trace, rows| {
            match step_of_all(trace, grid) {
                Some(step) => steps.resize(steps.len() + rows.len(), step),
                None => {
                    put_steps(&mut steps, rows, grid, |row| {
                        trace.start().saturating_add(offset(row))
                    });
                }
            }
        });
        // Without its trace table, an index knows none of the starts.
        steps.resize(rows.len(), NO_STEP);
        steps
    }

    fn step_range(&self, rows: &[u32], grid: &Grid) -> Range<u32> {
        self.columns().step_range(rows, grid).unwrap_or(0..grid.count())
    }

    fn starts(&self, rows: &[u32]) -> Vec<u64> {
        let (mut starts, columns) = (Vec::with_capacity(rows.len()), self.columns());
        let mut offset = columns.starts_in_traces();
        BlockSearch::traces(self).for_each_run(rows, |_, trace, rows| {
            starts.extend(rows.iter().map(|row| trace.start().saturating_add(offset(*row))));
        });
        // Without its trace table, an index knows none of the starts.
        starts.resize(rows.len(), 0);
        starts
    }

    fn sizes(&self, rows: &[u32]) -> Vec<u64> {
        self.columns().sizes(rows)
    }

    fn durations(&self, rows: &[u32]) -> Vec<u64> {
        self.columns().durations(rows)
    }

    fn rough_durations(&self, rows: &[u32]) -> Vec<RoughDuration> {
        self.columns().rough_durations(rows)
    }

    fn resources(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().resources(rows)
    }

    fn by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        self.columns().by_resource(rows, entries)
    }

    fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().kinds(rows)
    }

    fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        self.columns().statuses(rows)
    }

    fn traces(&self, rows: &[u32]) -> Vec<u32> {
        let mut traces = Vec::with_capacity(rows.len());
        BlockSearch::traces(self).for_each_run(rows, |ordinal, _, rows| {
            traces.resize(traces.len() + rows.len(), ordinal);
        });
        traces.resize(rows.len(), 0);
        traces
    }

    fn weights(&self, rows: &[u32]) -> Vec<u64> {
        let (mut weights, table) = (Vec::new(), BlockSearch::traces(self));
        if table.has_weights() {
            table.for_each_run(rows, |ordinal, _, rows| {
                weights.resize(weights.len() + rows.len(), table.weight(ordinal));
            });
        }
        weights
    }

    fn visit_traces(&self, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError> {
        visit_all(*self, visit)
    }

    fn has_sender_weights(&self, attribute: Option<&str>) -> bool {
        is_weighted(*self, attribute)
    }

    fn sender_weights(
        &self,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<(), BlockError> {
        sender_weights(*self, within, visit)
    }

    fn trace_periods(&self, rows: &[u32]) -> Option<Vec<(u64, u64)>> {
        // Two loops without dependencies between rows, so that their cache misses overlap.
        let table = BlockSearch::traces(self);
        let traces: Vec<_> = rows.iter().map(|row| table.trace_of_row(*row)).collect();
        let period = |trace: TraceEntry<'_>| (trace.start(), trace.end());
        Some(
            traces
                .into_iter()
                .map(|at| at.and_then(|at| table.get(at)).map_or((0, 0), period))
                .collect(),
        )
    }

    fn services(&self) -> Option<&Services> {
        let records = self.records();
        records.services.get_or_init(|| Services::of(&records.resources)).as_ref()
    }

    fn resource_count(&self) -> u32 {
        crate::codec::narrow(self.records().resources.len())
    }

    fn resource_message(&self, ordinal: u32) -> &[u8] {
        self.records().resources.get(ordinal as usize).map_or(&[], |resource| &resource.bytes)
    }

    fn values(
        &self,
        field: &Field,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<RowSet, BlockError> {
        by_value(*self, field, within, None, visit)
    }

    fn attribute_names(&self) -> Vec<Arc<str>> {
        names(*self)
    }

    fn require_narrow(&self, grid: &Grid, resources: bool, durations: bool) {
        let parts = self.parts();
        if parts.has_narrow && Seconds::grid_of(grid).is_some() {
            parts.seconds();
        }
        if parts.has_narrow && durations {
            parts.rough_durations();
        }
        if parts.has_narrow && resources {
            parts.row_resources();
        }
    }

    fn require_values(&self) {
        self.parts().require_values();
    }

    fn may_have(&self, name: &str, rows: &RowSet) -> Result<bool, BlockError> {
        let Some(key) = self.key(KeyScope::Span, name.as_bytes()) else { return Ok(false) };
        Ok(!self.lists_key(key.handle) || self.key_rows(key.handle)?.intersection_len(rows) > 0)
    }

    fn each_value(&self, field: &Field, visit: &mut EachValue<'_>) -> Result<bool, BlockError> {
        every(*self, field, visit)
    }
}

impl SpanTable {
    /// The columns of the rows below `rows_max`.
    pub fn columns(&self, rows_max: u32) -> impl RowColumns + '_ {
        self.view(rows_max)
    }
}

fn gather<T: Copy + Default, U>(column: &[T], rows: &[u32], widen: impl Fn(T) -> U) -> Vec<U> {
    if let Some(part) = without_gaps(column, rows) {
        return part.iter().copied().map(widen).collect();
    }
    rows.iter().map(|row| widen(column.get(*row as usize).copied().unwrap_or_default())).collect()
}

impl RowColumns for TableView<'_> {
    fn row_count(&self) -> u32 {
        self.row_limit()
    }

    fn steps(&self, rows: &[u32], grid: &Grid) -> Vec<u32> {
        let scanned = self.table().scanned();
        let exactly = |row: &u32| grid.step_of(self.table().row_start(*row));
        let Some(of_seconds) = Seconds::grid_of(grid) else {
            return rows.iter().map(exactly).collect();
        };
        let mut steps = match without_gaps(&scanned.seconds, rows) {
            Some(seconds) => of_seconds.steps_of(seconds),
            None => of_seconds.steps_of(&gather(&scanned.seconds, rows, u32::from)),
        };
        if scanned.lacks_seconds {
            let is_unknown = |row: &u32| scanned.seconds.get(*row as usize) == Some(&0);
            let unknown = steps.iter_mut().zip(rows).filter(|(_, row)| is_unknown(row));
            unknown.for_each(|(step, row)| *step = exactly(row));
        }
        steps
    }

    fn step_range(&self, _: &[u32], grid: &Grid) -> Range<u32> {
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
        gather(&self.table().scanned().durations, rows, u64::from)
    }

    fn rough_durations(&self, rows: &[u32]) -> Vec<RoughDuration> {
        gather(&self.table().scanned().rough_durations, rows, RoughDuration)
    }

    fn resources(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().scanned().resources, rows, u32::from)
    }

    fn by_resource(&self, rows: &[u32], entries: &[u32]) -> Vec<u32> {
        gather(&self.table().scanned().resources, rows, move |resource| entry(entries, resource))
    }

    fn kinds(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().scanned().kinds, rows, u32::from)
    }

    fn statuses(&self, rows: &[u32]) -> Vec<u32> {
        gather(&self.table().scanned().statuses, rows, u32::from)
    }

    fn traces(&self, rows: &[u32]) -> Vec<u32> {
        rows.iter().filter_map(|row| self.table().trace_of_row(*row)).collect()
    }

    fn visit_traces(&self, visit: &mut TraceVisitor<'_>) -> Result<(), BlockError> {
        visit_all(self, visit)
    }

    fn has_sender_weights(&self, attribute: Option<&str>) -> bool {
        is_weighted(self, attribute)
    }

    fn sender_weights(
        &self,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<(), BlockError> {
        sender_weights(self, within, visit)
    }

    fn resource_count(&self) -> u32 {
        crate::codec::narrow(self.table().resources().entries().len())
    }

    fn resource_message(&self, ordinal: u32) -> &[u8] {
        let entries = self.table().resources().entries();
        entries.get(ordinal as usize).map_or(&[], |entry| &entry.record.bytes)
    }

    fn values(
        &self,
        field: &Field,
        within: Option<&RowSet>,
        visit: &mut ValueVisitor<'_>,
    ) -> Result<RowSet, BlockError> {
        by_value(self, field, within, None, visit)
    }

    fn attribute_names(&self) -> Vec<Arc<str>> {
        names(self)
    }

    fn each_value(&self, field: &Field, visit: &mut EachValue<'_>) -> Result<bool, BlockError> {
        every(self, field, visit)
    }
}
