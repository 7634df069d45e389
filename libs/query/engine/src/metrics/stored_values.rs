//! Values that a query groups by or measures, but that the index of a source does not have. They
//! are read from the stored spans, one attribute at a time, which is much cheaper than decoding
//! traces.
//!
//! A source first counts without them. If values are missing, that stops with a list of them. The
//! source reads them and counts again. Traces whose values are still unknown then are decoded.

use std::cell::RefCell;
use std::ops::ControlFlow;

use clew_block::{RowSet, StoredAttribute, ValueRows, ValueVisitor};
use clew_traceql::plan::{AttributeScope, ScopedField};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::accumulator::group_bytes;
use super::partition::GroupPartition;
use super::plan::MetricsPlan;
use crate::columns::{StoredValueSource, ValueInterner};

/// Maximum size of the distinct values of one attribute in one source.
const COLUMN_BYTES_MAX: usize = 64 << 20;

/// Rows whose value of an attribute is needed.
#[derive(Debug, Clone)]
pub(crate) struct MissingValues {
    pub(crate) attribute: StoredAttribute,
    pub(crate) rows: RowSet,
}

/// The values of an attribute in some rows.
#[derive(Debug)]
pub(crate) struct StoredColumn {
    attribute: StoredAttribute,
    dictionary: ValueInterner,
    /// Ascending rows, each with the number of its value.
    codes: Vec<(u32, u32)>,
    dictionary_bytes: usize,
    bytes_max: usize,
    /// Set if the value of the attribute is the whole group, so that values outside of the
    /// partition need not be kept.
    partition: Option<GroupPartition>,
    /// The rows that have such values.
    excluded: RowSet,
}

impl StoredColumn {
    pub(crate) fn new(plan: &MetricsPlan, attribute: StoredAttribute) -> StoredColumn {
        let partition = plan.partition();
        let bytes_max = partition.map_or(usize::MAX, GroupPartition::bytes_max);
        StoredColumn {
            dictionary: ValueInterner::default(),
            codes: Vec::new(),
            dictionary_bytes: 0,
            bytes_max: bytes_max.min(COLUMN_BYTES_MAX),
            partition: partition.filter(|_| plan.groups_only_by(&attribute)),
            excluded: RowSet::new(),
            attribute,
        }
    }

    /// Adds the value of a row. Breaks if there is no room for more.
    pub(crate) fn push(&mut self, row: u32, value: Static) -> ControlFlow<()> {
        let value = LabelValue(value);
        if self.partition.is_some_and(|partition| !partition.contains(as_group(&value))) {
            self.excluded.insert(row);
            return ControlFlow::Continue(());
        }
        let code = self.intern(&value);
        self.codes.push((row, code));
        while self.dictionary_bytes > self.bytes_max {
            self.narrow()?;
        }
        ControlFlow::Continue(())
    }

    fn intern(&mut self, value: &LabelValue) -> u32 {
        let known = self.dictionary.values.len();
        let code = self.dictionary.intern(&value.0);
        if self.dictionary.values.len() > known {
            // The interner has each value in a list and in a table.
            self.dictionary_bytes += group_bytes(as_group(value)) + size_of::<(LabelValue, u32)>();
        }
        code
    }

    /// Narrows the partition and drops the values beyond it. Breaks if that is not possible.
    fn narrow(&mut self) -> ControlFlow<()> {
        let groups = self.dictionary.values.iter().map(as_group);
        let Some(partition) = self.partition.and_then(|partition| partition.narrow(groups)) else {
            return ControlFlow::Break(());
        };
        (self.partition, self.dictionary_bytes) = (Some(partition), 0);
        let values = std::mem::take(&mut self.dictionary).values;
        let recode = |value| partition.contains(as_group(value)).then(|| self.intern(value));
        let new_codes: Vec<Option<u32>> = values.iter().map(recode).collect();
        let mut dropped = Vec::new();
        self.codes.retain_mut(|(row, code)| {
            let new_code = new_codes[*code as usize];
            match new_code {
                Some(new_code) => *code = new_code,
                None => dropped.push(*row),
            }
            new_code.is_some()
        });
        self.excluded.union_with(&RowSet::from_ascending(&dropped));
        ControlFlow::Continue(())
    }

    /// Visits each value with its rows, and returns all these rows.
    fn visit(&self, visit: &mut ValueVisitor<'_>) -> RowSet {
        let rows: Vec<u32> = self.codes.iter().map(|(row, _)| *row).collect();
        let mut rest = &*rows;
        // The spans of a trace are adjacent, and often have the same value.
        for run in self.codes.chunk_by(|a, b| a.1 == b.1) {
            let of_run = rest.split_off(..run.len()).unwrap_or_default();
            visit(&self.dictionary.values[run[0].1 as usize].0, ValueRows::List(of_run));
        }
        RowSet::from_ascending(&rows)
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> u64 {
        (self.dictionary_bytes + size_of_val(&*self.codes)) as u64
    }
}

const fn as_group(value: &LabelValue) -> &[LabelValue] {
    std::slice::from_ref(value)
}

/// The stored values of a source during one attempt to count its rows.
#[derive(Debug)]
pub(super) struct StoredValues<'a> {
    /// `None` if they have not been read yet.
    columns: Option<&'a [StoredColumn]>,
    /// Whether the first event with an attribute decides, rather than the one that a filter matched.
    uses_first_event: bool,
    missing: RefCell<Vec<MissingValues>>,
}

impl<'a> StoredValues<'a> {
    pub(super) fn new(plan: &MetricsPlan, columns: Option<&'a [StoredColumn]>) -> Self {
        let mut filters = plan.pipeline().filters().iter();
        let uses_first_event = !filters.any(|leaf| leaf.filter.uses_events_or_links());
        StoredValues { columns, uses_first_event, missing: RefCell::default() }
    }

    fn columns(&self) -> &'a [StoredColumn] {
        self.columns.unwrap_or_default()
    }

    /// The rows whose groups are outside of the partition.
    pub(super) fn excluded_rows(&self) -> impl Iterator<Item = u32> + 'a {
        self.columns().iter().flat_map(|column| column.excluded.iter())
    }

    /// The partitions for which the columns are complete.
    pub(super) fn partitions(&self) -> impl Iterator<Item = GroupPartition> + 'a {
        self.columns().iter().filter_map(|column| column.partition)
    }

    /// Forgets the missing values of rows that do not count.
    pub(super) fn retain_missing(&self, counts: impl Fn(&u32) -> bool) {
        self.missing.borrow_mut().retain_mut(|missing| {
            missing.rows = missing.rows.iter().filter(&counts).collect();
            !missing.rows.is_empty()
        });
    }

    pub(super) fn is_missing_values(&self) -> bool {
        !self.missing.borrow().is_empty()
    }

    pub(super) fn into_missing(self) -> Vec<MissingValues> {
        self.missing.into_inner()
    }
}

impl StoredValueSource for StoredValues<'_> {
    fn resolve(&self, field: &ScopedField, unknown: &mut RowSet, visit: &mut ValueVisitor<'_>) {
        let (name, in_event) = match field {
            _ if unknown.is_empty() => return,
            ScopedField::Attribute(AttributeScope::Span, name) => (name, false),
            ScopedField::Attribute(AttributeScope::Event, name) if self.uses_first_event => {
                (name, true)
            }
            _ => return,
        };
        let attribute = StoredAttribute { name: name.clone(), in_event };
        let mut missing = self.missing.borrow_mut();
        if let Some(column) = self.columns().iter().find(|column| column.attribute == attribute) {
            unknown.subtract(&column.visit(visit));
        } else if self.columns.is_none() && missing.iter().all(|of| of.attribute != attribute) {
            missing.push(MissingValues { attribute, rows: unknown.clone() });
        }
    }
}
