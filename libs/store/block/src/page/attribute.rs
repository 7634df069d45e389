//! Reads one attribute from pages, without assembling spans.

use std::ops::{ControlFlow, Range};

use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::BlockRecords;
use super::field_column::ValueLocation;
use super::fields::{FieldSelection, PageFields};
use super::shapes::{FieldEncoding, SpanShapes};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::rowset::row_set::RowSet;
use crate::stored_attribute::{StoredAttribute, StoredValueVisitor};

/// The encodings of attributes that have a column of scalars.
const COLUMNS: [FieldEncoding; 3] =
    [FieldEncoding::Text, FieldEncoding::Int, FieldEncoding::Double];

/// A partly decoded page, with the values of the requested attributes.
#[derive(Debug)]
pub struct AttributePage {
    rows: Range<u32>,
    fields: PageFields,
}

impl AttributePage {
    /// Verifies and decodes the bytes of a page. Its columns are not needed.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when they are not what the directory describes.
    pub fn decode<'a>(
        packed: &[u8],
        entry: &PageEntry,
        records: &BlockRecords,
        attributes: impl Iterator<Item = &'a StoredAttribute>,
    ) -> Result<AttributePage, BlockError> {
        let wanted = attributes.flat_map(|attribute| column_fields(attribute, &records.shapes));
        let wanted = Vec::from_iter(wanted.flatten());
        let fields = PageFields::read(packed, entry, records, FieldSelection::Fields(&wanted))?;
        Ok(AttributePage { rows: entry.first_row..entry.first_row + entry.rows, fields })
    }
}

/// The field of each of [`COLUMNS`].
fn column_fields(attribute: &StoredAttribute, shapes: &SpanShapes) -> [Option<u32>; COLUMNS.len()] {
    COLUMNS
        .map(|encoding| shapes.attribute(encoding, attribute.in_event, attribute.name.as_bytes()))
}

/// Reads an attribute from the pages of one block.
#[derive(Debug)]
pub struct PageAttributeReader<'a> {
    attribute: &'a StoredAttribute,
    shapes: &'a SpanShapes,
    fields: [Option<u32>; COLUMNS.len()],
    /// By the ordinal of the shape.
    encodings: HashMap<u32, Option<FieldEncoding>>,
}

impl<'a> PageAttributeReader<'a> {
    pub fn new(attribute: &'a StoredAttribute, records: &'a BlockRecords) -> Self {
        let (shapes, fields) = (&*records.shapes, column_fields(attribute, &records.shapes));
        PageAttributeReader { attribute, shapes, fields, encodings: HashMap::new() }
    }

    /// Visits the values of the page's rows that are in `rows`, in ascending order. Leaves out
    /// values that are not scalars, and those that are encoded in an unusual way.
    pub fn visit(
        &mut self,
        page: &AttributePage,
        rows: &RowSet,
        visit: &mut StoredValueVisitor<'_>,
    ) -> ControlFlow<()> {
        let AttributePage { rows: all, fields: page } = page;
        // The first value of each row in each column.
        let mut firsts = vec![[None::<ValueLocation>; COLUMNS.len()]; all.len()];
        for (column, field) in self.fields.iter().enumerate() {
            let Some(field) = field else { continue };
            page.visit_values(*field, self.shapes, |offset, location| {
                firsts[offset as usize][column].get_or_insert(location);
            });
        }
        let [texts, ints, doubles] = self.fields;
        let mut texts = texts.map(|field| page.strings(field));
        for row in rows.range(all.clone()) {
            let offset = (row - all.start) as usize;
            let [text, int, double] = firsts[offset];
            let mut read = |encoding| match encoding {
                FieldEncoding::Text => {
                    str::from_utf8(texts.as_mut()?.get(text?)?).ok().map(Static::string)
                }
                FieldEncoding::Int => page.int(ints?, int?).map(Static::Int),
                FieldEncoding::Double => Some(Static::Float(f64::from_bits(
                    page.int(doubles?, double?)?.cast_unsigned(),
                ))),
                FieldEncoding::True => Some(Static::Bool(true)),
                FieldEncoding::False => Some(Static::Bool(false)),
                _ => None,
            };
            if let Some(value) = self.encoding(page.rows.all()[offset].shape).and_then(&mut read) {
                visit(row, value)?;
            }
        }
        ControlFlow::Continue(())
    }

    /// The encoding of a shape's first value, which is the one that counts. `None` if there is none, or
    /// if it may be hidden in raw bytes.
    fn encoding(&mut self, shape: u32) -> Option<FieldEncoding> {
        let (attribute, shapes) = (self.attribute, self.shapes);
        *self.encodings.entry(shape).or_insert_with(|| {
            let steps = shapes.shape(shape).unwrap_or_default();
            let mut candidates = steps.iter().filter_map(|at| shapes.fields().get(*at as usize));
            let first = candidates.find(|field| {
                field.encoding == FieldEncoding::Raw
                    || field.encoding.is_attribute()
                        && field.in_event == attribute.in_event
                        && *field.name == *attribute.name.as_bytes()
            });
            first.map(|field| field.encoding).filter(|first| first.is_attribute())
        })
    }
}
