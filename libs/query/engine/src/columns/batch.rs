//! Lets the evaluator of filters and expressions see rows of an index as spans.

use std::cell::Cell;

use clew_block::{BlockError, RowSet};
use clew_traceql::eval::EventLinkCursor;
use clew_traceql::{
    AttributeScope, FieldCondition, FieldRef, Intrinsic, ScopedField, SpanValues, Static,
    ValuePredicate,
};

use super::{DictionaryColumn, SelectedRows, ValueInterner};
use crate::select::RowIndex;

/// The values of some fields in some rows.
pub(crate) struct ColumnBatch {
    /// In ascending order.
    rows: Vec<u32>,
    columns: Vec<(ColumnKey, BatchColumn)>,
}

#[derive(Debug, PartialEq)]
enum ColumnKey {
    /// Any field but an attribute without a scope.
    Field(FieldRef),
    /// Unknown for a span with several events, because an index does not keep them apart.
    EventCount,
}

/// The code after those of the values stands for a value that the index does not have.
struct BatchColumn {
    codes: Vec<u32>,
    values: Vec<Static>,
}

impl ColumnBatch {
    pub(crate) fn read(
        index: &dyn RowIndex,
        within: &RowSet,
        fields: &[FieldRef],
    ) -> Result<ColumnBatch, BlockError> {
        let (rows, source) = (within.to_vec(), index.columns());
        let selected = SelectedRows {
            index,
            columns: source.as_ref(),
            rows: &rows,
            within: Some(within),
            stored: None,
            logs: None,
        };
        let mut columns = Vec::new();
        for field in fields.iter().flat_map(scoped_fields) {
            if columns
                .iter()
                .all(|(key, _)| !matches!(key, ColumnKey::Field(known) if *known == field))
                && let Some(column) = selected.dictionary_column(&field)?
            {
                columns.push((ColumnKey::Field(field), BatchColumn::new(column, &rows)));
            }
        }
        if fields.iter().any(FieldRef::is_event) {
            columns.push((
                ColumnKey::EventCount,
                BatchColumn::new(event_counts(index, &rows)?, &rows),
            ));
        }
        Ok(ColumnBatch { rows, columns })
    }

    pub(crate) fn rows(&self) -> &[u32] {
        &self.rows
    }

    /// Evaluates something on a row. `None` if it needs a value that the index does not have.
    pub(crate) fn evaluate_row<T>(
        &self,
        row: u32,
        evaluate: impl FnOnce(&dyn SpanValues) -> T,
    ) -> Option<T> {
        self.evaluate_at(self.rows.binary_search(&row).ok()?, evaluate)
    }

    /// Evaluates a test on all rows, but only once for each combination of values if these repeat.
    pub(crate) fn test_rows(
        &self,
        test: impl Fn(&dyn SpanValues) -> Option<bool>,
    ) -> Vec<Option<bool>> {
        let evaluate = |at| self.evaluate_at(at, &test).flatten();
        let radix = |column: &BatchColumn| column.values.len() + 1;
        let columns = || self.columns.iter().map(|(_, column)| column);
        let combinations = columns().map(radix).fold(1, usize::saturating_mul);
        if combinations > self.rows.len() {
            return (0..self.rows.len()).map(evaluate).collect();
        }
        let mut results = vec![None; combinations];
        let result = |at: usize| {
            let key =
                columns().fold(0, |key, column| key * radix(column) + column.codes[at] as usize);
            *results[key].get_or_insert_with(|| evaluate(at))
        };
        (0..self.rows.len()).map(result).collect()
    }

    fn evaluate_at<T>(&self, at: usize, evaluate: impl FnOnce(&dyn SpanValues) -> T) -> Option<T> {
        let span = BatchSpan { batch: self, at, is_incomplete: Cell::new(false) };
        let result = evaluate(&span);
        (!span.is_incomplete.get()).then_some(result)
    }
}

impl BatchColumn {
    fn new(column: DictionaryColumn, rows: &[u32]) -> BatchColumn {
        let DictionaryColumn { mut codes, names, unknown } = column;
        let values = Vec::from_iter(names.values.into_iter().map(|value| value.0));
        let unknown_code = u32::try_from(values.len()).unwrap_or(u32::MAX);
        codes.resize(rows.len(), unknown_code);
        let mut at = 0;
        for row in unknown.iter() {
            at += rows[at..].iter().take_while(|before| **before < row).count();
            if rows.get(at) == Some(&row) {
                codes[at] = unknown_code;
            }
        }
        BatchColumn { codes, values }
    }
}

/// The fields that the evaluator asks for in order to get the value of `field`.
fn scoped_fields(field: &FieldRef) -> Vec<FieldRef> {
    match field {
        FieldRef::Attribute { parent, scope, name } => AttributeScope::expand(*scope)
            .map(|scope| FieldRef::Attribute {
                parent: *parent,
                scope: Some(scope),
                name: name.clone(),
            })
            .collect(),
        FieldRef::Intrinsic { intrinsic, .. } => vec![FieldRef::intrinsic(*intrinsic)],
        _ => vec![field.clone()],
    }
}

fn event_counts(index: &dyn RowIndex, rows: &[u32]) -> Result<DictionaryColumn, BlockError> {
    let field = ScopedField::Intrinsic(Intrinsic::EventName);
    let with_events = index.lookup(&FieldCondition { field, test: ValuePredicate::Exists })?.rows;
    let mut names = ValueInterner::default();
    let [none, one] = [0, 1].map(|count| names.intern(&Static::Int(count)));
    let codes =
        rows.iter().map(|row| if with_events.contains(*row) { one } else { none }).collect();
    Ok(DictionaryColumn { codes, names, unknown: index.rows_with_several_events()? })
}

/// One row of a batch. A value that the batch lacks reads as absent, and marks the row as incomplete.
struct BatchSpan<'a> {
    batch: &'a ColumnBatch,
    at: usize,
    is_incomplete: Cell<bool>,
}

impl BatchSpan<'_> {
    fn value(&self, is_wanted: impl Fn(&ColumnKey) -> bool) -> Option<Static> {
        let column = self.batch.columns.iter().find(|(key, _)| is_wanted(key));
        let value =
            column.and_then(|(_, column)| column.values.get(column.codes[self.at] as usize));
        if value.is_none() {
            self.is_incomplete.set(true);
        }
        value.filter(|value| !value.is_nil()).cloned()
    }

    fn attribute_value(
        &self,
        of_parent: bool,
        wanted_scope: AttributeScope,
        wanted: &str,
    ) -> Option<Static> {
        self.value(|key| {
            matches!(key, ColumnKey::Field(FieldRef::Attribute { parent, scope, name })
                if (*parent, *scope) == (of_parent, Some(wanted_scope)) && **name == *wanted)
        })
    }

    fn unknown<T: Default>(&self) -> T {
        self.is_incomplete.set(true);
        T::default()
    }
}

impl SpanValues for BatchSpan<'_> {
    fn attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.attribute_value(false, scope, name)
    }

    fn intrinsic(&self, wanted: Intrinsic) -> Option<Static> {
        self.value(|key| matches!(key, ColumnKey::Field(FieldRef::Intrinsic { intrinsic, .. }) if *intrinsic == wanted))
    }

    fn event_count(&self) -> usize {
        usize::from(self.value(|key| *key == ColumnKey::EventCount) == Some(Static::Int(1)))
    }

    fn event_attribute(&self, _: usize, name: &str) -> Option<Static> {
        self.attribute(AttributeScope::Event, name)
    }

    fn event_intrinsic(&self, _: usize, intrinsic: Intrinsic) -> Option<Static> {
        self.intrinsic(intrinsic)
    }

    fn link_count(&self) -> usize {
        self.unknown()
    }

    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        self.unknown()
    }

    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        self.unknown()
    }

    fn parent_attribute(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        self.attribute_value(true, scope, name)
    }

    fn nearest_attribute(&self, wanted: &str) -> Option<Static> {
        self.value(
            |key| matches!(key, ColumnKey::Field(FieldRef::AnySpan(name)) if **name == *wanted),
        )
    }

    fn computed(&self, wanted: &FieldRef, _: EventLinkCursor) -> Option<Static> {
        self.value(|key| matches!(key, ColumnKey::Field(field) if field == wanted))
    }

    fn visit_attributes(&self, _: AttributeScope, _: usize, _: &mut dyn FnMut(&str, Static)) {
        self.unknown()
    }
}
