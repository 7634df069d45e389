//! Writes the interned spans of span tables to a page. The result is the same as from their OTLP.

use super::{PageSpan, PagesWriter};
use crate::error::BlockError;
use crate::page::fields::missing_value_error;
use crate::page::interned::{InternedSpan, InternedValue};
use crate::page::shapes::{ColumnType, FieldEncoding, SpanShapesBuilder};
use crate::page::shred::{ColumnarFields, ShreddedSpan};

/// Maps the shapes and terms of a span table to those of the block.
#[derive(Debug, Default)]
pub(super) struct ShapeMapping {
    /// Added to the table's term ordinals, so that those of all tables are distinct.
    first_term: u32,
    /// Two for each shape: for spans whose parent is elsewhere, and for the others.
    plans: Vec<Option<ShapeWritePlan>>,
}

/// How to write the spans of one shape.
#[derive(Debug)]
struct ShapeWritePlan {
    /// Its ordinal in the block.
    shape: u32,
    /// The fields of the block that get a value, in order.
    columns: Box<[(u32, ValueOrigin)]>,
}

#[derive(Debug, Clone, Copy)]
enum ValueOrigin {
    NextString,
    NextInt,
    ParentId,
}

impl ShapeWritePlan {
    /// Registers the shape of a span in the block. Returns `None` if that is full.
    #[cold]
    fn new(
        span: &InternedSpan<'_>,
        has_parent_row: bool,
        shapes: &mut SpanShapesBuilder,
    ) -> Option<ShapeWritePlan> {
        let (mut before, mut steps, mut columns) = (0, Vec::new(), Vec::new());
        for step in span.steps() {
            let field = span.shapes.fields().get(*step as usize)?;
            let (encoding, origin) = match (field.encoding, field.encoding.column_type()) {
                (FieldEncoding::Parent, _) if !has_parent_row => {
                    (FieldEncoding::ParentElsewhere, Some(ValueOrigin::ParentId))
                }
                (encoding, ColumnType::Empty) => (encoding, None),
                (encoding, ColumnType::Bytes) => (encoding, Some(ValueOrigin::NextString)),
                (encoding, ColumnType::Ints) => (encoding, Some(ValueOrigin::NextInt)),
            };
            before = shapes.field(before, encoding, field.in_event, &field.name)?;
            steps.push(before);
            columns.extend(origin.map(|origin| (before, origin)));
        }
        Some(ShapeWritePlan { shape: shapes.shape(&steps)?, columns: columns.into() })
    }
}

impl PagesWriter {
    /// Registers the input tables, given the number of terms in each. Call this before adding spans.
    pub(crate) fn set_tables(&mut self, term_counts: impl Iterator<Item = u32>) {
        let mut first_term = 0u32;
        for count in term_counts {
            self.mappings.push(ShapeMapping { first_term, plans: Vec::new() });
            first_term = first_term.saturating_add(count);
        }
    }

    /// Puts the values of `span`, whose stored form is `interned`, and returns its shape.
    #[inline]
    pub(super) fn put_interned(
        &mut self,
        interned: &InternedSpan<'_>,
        span: &PageSpan<'_>,
        columnar: &ColumnarFields,
    ) -> Result<u32, BlockError> {
        let has_parent_row = columnar.parent == Some(span.parent_id);
        let (table, at) =
            (span.table as usize, interned.shape as usize * 2 + usize::from(has_parent_row));
        let ShapeMapping { first_term, plans } = &mut self.mappings[table];
        let first_term = *first_term;
        if plans.len() <= at {
            plans.resize_with(at + 1, || None);
        }
        let plan = plans[at].take();
        let Some(plan) =
            plan.or_else(|| ShapeWritePlan::new(interned, has_parent_row, &mut self.shapes))
        else {
            let encoded =
                interned.encode(&ColumnarFields { parent: Some(span.parent_id), ..*columnar })?;
            return self.put_encoded(&mut ShreddedSpan::default(), &encoded, columnar);
        };
        let mut values = interned.values();
        for &(field, origin) in &plan.columns {
            match origin {
                ValueOrigin::NextString => {
                    match values.read_string().ok_or_else(missing_value_error)? {
                        value @ InternedValue::Term(term) => {
                            self.put_term(field, first_term + term, || values.resolve(value));
                        }
                        value => drop(self.put_bytes(field, values.resolve(value))),
                    }
                }
                ValueOrigin::NextInt => {
                    self.put_int(field, values.read_int().ok_or_else(missing_value_error)?);
                }
                ValueOrigin::ParentId => self.put_int(field, i64::from_le_bytes(span.parent_id)),
            }
        }
        Ok(self.mappings[table].plans[at].insert(plan).shape)
    }
}
