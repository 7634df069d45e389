//! Reads one attribute from pages, without assembling spans.

use std::ops::{ControlFlow, Range};

use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::BlockRecords;
use super::fields::{FieldProjection, FieldSelection, PageFields};
use super::read_values::FieldValues;
use super::row_shapes::RowShapes;
use super::shapes::{FieldEncoding, SpanShapes};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::rowset::row_set::RowSet;
use crate::stored_attribute::{StoredAttribute, StoredValueVisitor};

/// The encodings of attributes that have a column of scalars.
const COLUMNS: [FieldEncoding; 3] =
    [FieldEncoding::Text, FieldEncoding::Int, FieldEncoding::Double];

/// How the spans of one shape store an attribute.
#[derive(Debug, Clone, Copy, Default)]
struct AttributeLayout {
    /// The encoding of the first value, which is the one that counts. `None` if there is none, or
    /// if it may be hidden in raw bytes.
    first: Option<FieldEncoding>,
    /// The number of values in each of [`COLUMNS`].
    counts: [usize; COLUMNS.len()],
}

/// A partly decoded page, with the values of the requested attributes.
#[derive(Debug)]
pub struct AttributePage {
    rows: Range<u32>,
    shapes: RowShapes,
    columns: Vec<FieldValues>,
}

impl AttributePage {
    /// Verifies and decodes the bytes of a page. Its columns are not needed.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when they are not what the directory describes.
    pub fn decode(
        packed: &[u8],
        entry: &PageEntry,
        records: &BlockRecords,
        fields: &FieldProjection,
    ) -> Result<AttributePage, BlockError> {
        let PageFields { shapes, columns, .. } =
            PageFields::read(packed, entry, records, FieldSelection::Fields(fields))?;
        Ok(AttributePage { rows: entry.first_row..entry.first_row + entry.rows, shapes, columns })
    }
}

impl FieldProjection {
    /// Selects the fields of some attributes. `rows` is the total row count of the pages to read.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the value dictionary is malformed.
    pub fn of_attributes<'a>(
        attributes: impl Iterator<Item = &'a StoredAttribute>,
        records: &BlockRecords,
        rows: u64,
    ) -> Result<FieldProjection, BlockError> {
        let fields = attributes.flat_map(|attribute| column_fields(attribute, &records.shapes));
        FieldProjection::new(fields.flatten(), records, rows)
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
    layouts: HashMap<u32, AttributeLayout>,
}

impl<'a> PageAttributeReader<'a> {
    pub fn new(attribute: &'a StoredAttribute, records: &'a BlockRecords) -> Self {
        let (shapes, fields) = (&*records.shapes, column_fields(attribute, &records.shapes));
        PageAttributeReader { attribute, shapes, fields, layouts: HashMap::new() }
    }

    /// Visits the values of the page's rows that are in `rows`, in ascending order. Leaves out
    /// values that are not scalars, and those that are encoded in an unusual way.
    pub fn visit(
        &mut self,
        page: &AttributePage,
        rows: &RowSet,
        visit: &mut StoredValueVisitor<'_>,
    ) -> ControlFlow<()> {
        let columns = self.fields.map(|field| page.columns.get(field? as usize));
        let mut wanted = rows.range(page.rows.clone()).peekable();
        let (mut positions, mut text) = ([0; COLUMNS.len()], Vec::new());
        for (at, row) in page.rows.clone().enumerate() {
            let (Some(shape), Some(_)) = (page.shapes.get(at), wanted.peek()) else { break };
            let AttributeLayout { first, counts } = self.layout(shape);
            if wanted.next_if_eq(&row).is_some()
                && let Some(value) =
                    first.and_then(|first| read_value(first, columns, positions, &mut text))
            {
                visit(row, value)?;
            }
            positions.iter_mut().zip(counts).for_each(|(position, count)| *position += count);
        }
        ControlFlow::Continue(())
    }

    fn layout(&mut self, shape: u32) -> AttributeLayout {
        let (attribute, shapes, fields) = (self.attribute, self.shapes, self.fields);
        *self.layouts.entry(shape).or_insert_with(|| {
            let steps = shapes.shape(shape).unwrap_or_default();
            let mut candidates = steps.iter().filter_map(|at| shapes.fields().get(*at as usize));
            let first = candidates.find(|field| {
                field.encoding == FieldEncoding::Raw
                    || field.encoding.is_attribute()
                        && field.in_event == attribute.in_event
                        && *field.name == *attribute.name.as_bytes()
            });
            AttributeLayout {
                first: first.map(|field| field.encoding).filter(|first| first.is_attribute()),
                counts: fields.map(|field| steps.iter().filter(|at| Some(**at) == field).count()),
            }
        })
    }
}

/// The value at the current position of the column for an encoding. `text` is scratch space.
fn read_value(
    encoding: FieldEncoding,
    [texts, ints, doubles]: [Option<&FieldValues>; COLUMNS.len()],
    [text_at, int_at, double_at]: [usize; COLUMNS.len()],
    text: &mut Vec<u8>,
) -> Option<Static> {
    let number = |column: Option<&FieldValues>, at| match column? {
        FieldValues::Ints(numbers) => numbers.get(at),
        _ => None,
    };
    match encoding {
        FieldEncoding::Text => {
            let FieldValues::Bytes(texts) = texts? else { return None };
            text.clear();
            texts.append(text_at, text).then_some(())?;
            std::str::from_utf8(text).ok().map(Static::string)
        }
        FieldEncoding::Int => number(ints, int_at).map(Static::Int),
        FieldEncoding::Double => number(doubles, double_at)
            .map(|bits| Static::Float(f64::from_bits(bits.cast_unsigned()))),
        FieldEncoding::True => Some(Static::Bool(true)),
        FieldEncoding::False => Some(Static::Bool(false)),
        _ => None,
    }
}
