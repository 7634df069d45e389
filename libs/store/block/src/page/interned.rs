//! Spans as a span table keeps them: shredded like those of a page, but row by row, and with terms of
//! the table's index in place of strings. That takes a fraction of their size as OTLP, and a flush
//! neither parses them nor compares their keys and values again.
//!
//! A span is a sequence of varints. The first is 0 if the encoded span follows, and otherwise its
//! shape plus 1. Then comes a value for each field of the shape that has a column: a number itself,
//! twice the ordinal of a term, or twice a length plus 1 and that many bytes. This form is never
//! written to a file.

use clew_model::otlp::SpanView;
use clew_model::wire::{ProtobufReader, bytes_field_len, put_varint, varint_len};
use clew_rollup::AttributeOwner;

use super::assemble::{AttributeSelection, ByteString, FieldValueSource, assemble_span};
use super::fields::missing_value_error;
use super::shapes::{ColumnType, FieldEncoding, ShapeField, SpanShapes};
use super::shred::ColumnarFields;
use crate::error::BlockError;
use crate::term::store::{TermOrdinal, TermStore};

/// A span in either of the forms in which it is kept in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StoredSpan<'a> {
    /// Valid OTLP.
    Encoded(&'a [u8]),
    Interned(InternedSpan<'a>),
}

/// A span without its [`ColumnarFields`], whose shape is [plain](SpanShapes::is_plain).
#[derive(Debug, Clone, Copy)]
pub(crate) struct InternedSpan<'a> {
    pub(super) shapes: &'a SpanShapes,
    pub(super) terms: &'a TermStore,
    pub(super) shape: u32,
    /// Its size as OTLP.
    length: u32,
    /// Its values, and then those of other spans.
    values: &'a [u8],
}

/// The value of one field of an interned span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InternedValue<'a> {
    Empty,
    Int(i64),
    /// The [text](TermStore::text) of a term.
    Term(TermOrdinal),
    Bytes(&'a [u8]),
}

impl InternedValue<'_> {
    #[inline(always)]
    pub(super) fn put(self, out: &mut Vec<u8>) {
        match self {
            InternedValue::Empty => {}
            InternedValue::Int(number) => put_varint(out, number.cast_unsigned()),
            InternedValue::Term(term) => put_varint(out, u64::from(term) << 1),
            InternedValue::Bytes(bytes) => {
                put_varint(out, (bytes.len() as u64) << 1 | 1);
                out.extend_from_slice(bytes);
            }
        }
    }
}

/// Appends a span that is not interned.
pub(super) fn put_encoded(out: &mut Vec<u8>, span: &[u8]) {
    out.push(0);
    out.extend_from_slice(span);
}

/// Begins an interned span. Its values must follow.
pub(super) fn put_shape(out: &mut Vec<u8>, shape: u32) {
    put_varint(out, u64::from(shape) + 1);
}

impl<'a> StoredSpan<'a> {
    /// The span at the beginning of `bytes`, whose size as OTLP is `length`.
    #[inline]
    pub(crate) fn new(
        bytes: &'a [u8],
        length: u32,
        shapes: &'a SpanShapes,
        terms: &'a TermStore,
    ) -> StoredSpan<'a> {
        let mut reader = ProtobufReader::new(bytes);
        let shape = reader.varint().ok().and_then(|code| u32::try_from(code).ok()?.checked_sub(1));
        let values = reader.rest();
        match shape {
            Some(shape) => {
                StoredSpan::Interned(InternedSpan { shapes, terms, shape, length, values })
            }
            None => StoredSpan::Encoded(&values[..length as usize]),
        }
    }

    /// Its size as OTLP.
    #[inline]
    pub(crate) const fn length(&self) -> usize {
        match self {
            StoredSpan::Encoded(bytes) => bytes.len(),
            StoredSpan::Interned(span) => span.length as usize,
        }
    }

    pub(crate) fn name(&self) -> &'a str {
        let name = match self {
            StoredSpan::Encoded(bytes) => SpanView::parse(bytes).ok().map(|view| view.name),
            StoredSpan::Interned(span) => span
                .fields()
                .find(|(field, _)| field.encoding == FieldEncoding::Name)
                .and_then(|(_, value)| str::from_utf8(span.bytes(value)).ok()),
        };
        name.unwrap_or_default()
    }

    /// As [`AttributeOwner::visit_sizes`], without encoding the span. `events` says what its events are.
    pub(crate) fn visit_attribute_sizes(
        &self,
        events: AttributeOwner,
        visit: &mut impl FnMut(AttributeOwner, &'a [u8], usize),
    ) {
        let span = match *self {
            StoredSpan::Encoded(bytes) => return AttributeOwner::Span.visit_sizes(bytes, visit),
            StoredSpan::Interned(span) => span,
        };
        // Every field of an attribute has a tag of one byte.
        let field_len = |length| bytes_field_len(1, length);
        for (field, value) in span.fields() {
            let owner = if field.in_event { events } else { AttributeOwner::Span };
            let value_len = match (field.encoding, value) {
                (FieldEncoding::Text, _) => field_len(span.bytes(value).len()),
                (FieldEncoding::Other, _) => span.bytes(value).len(),
                (FieldEncoding::Int, InternedValue::Int(int)) => {
                    1 + varint_len(int.cast_unsigned())
                }
                (FieldEncoding::Double, _) => 9,
                (FieldEncoding::True | FieldEncoding::False, _) => 2,
                (FieldEncoding::Raw, _) => {
                    owner.visit_sizes(span.bytes(value), visit);
                    continue;
                }
                _ => continue,
            };
            if owner.is_sent(&field.name) {
                visit(
                    owner,
                    &field.name,
                    field_len(field_len(field.name.len()) + field_len(value_len)),
                );
            }
        }
    }

    /// See [`SpanView::is_linked_child`].
    pub(crate) fn is_linked_child(&self) -> bool {
        // A raw field is a valid span by itself.
        let is_linked_child = |raw| SpanView::parse(raw).is_ok_and(|view| view.is_linked_child());
        match self {
            StoredSpan::Encoded(bytes) => is_linked_child(bytes),
            StoredSpan::Interned(span) => span.fields().any(|(field, value)| {
                field.encoding == FieldEncoding::Raw && is_linked_child(span.bytes(value))
            }),
        }
    }
}

impl<'a> InternedSpan<'a> {
    /// The ordinals of its fields.
    pub(super) fn steps(&self) -> &'a [u32] {
        self.shapes.shape(self.shape).unwrap_or_default()
    }

    pub(super) fn values(&self) -> InternedValueReader<'a> {
        InternedValueReader { rest: self.values, terms: self.terms }
    }

    /// Its fields in order, each with its value.
    pub(crate) fn fields(
        &self,
    ) -> impl Iterator<Item = (&'a ShapeField, InternedValue<'a>)> + use<'a> {
        let (fields, mut values) = (self.shapes.fields(), self.values());
        self.steps().iter().map_while(move |step| {
            let field = fields.get(*step as usize)?;
            let value = match field.encoding.column_type() {
                ColumnType::Empty => InternedValue::Empty,
                ColumnType::Ints => InternedValue::Int(values.read_int()?),
                ColumnType::Bytes => values.read_string()?,
            };
            Some((field, value))
        })
    }

    /// The bytes of one of its values; none unless that is a string.
    pub(crate) fn bytes(&self, value: InternedValue<'a>) -> &'a [u8] {
        self.values().resolve(value)
    }

    /// The span as OTLP.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] if the span has a parent and `columnar` does not.
    pub(crate) fn encode(&self, columnar: &ColumnarFields) -> Result<Vec<u8>, BlockError> {
        self.project(columnar, AttributeSelection::All)
    }

    /// Like [`InternedSpan::encode`], with only some attributes.
    pub(crate) fn project(
        &self,
        columnar: &ColumnarFields,
        attributes: AttributeSelection<'_>,
    ) -> Result<Vec<u8>, BlockError> {
        let mut out = Vec::with_capacity(self.length as usize);
        assemble_span(
            &mut out,
            self.steps(),
            self.shapes.fields(),
            attributes,
            columnar,
            &mut self.values(),
        )?;
        Ok(out)
    }
}

/// Reads the values of an interned span. The caller knows their types from its shape.
pub(super) struct InternedValueReader<'a> {
    rest: &'a [u8],
    terms: &'a TermStore,
}

impl<'a> InternedValueReader<'a> {
    #[inline(always)]
    pub(super) fn read_int(&mut self) -> Option<i64> {
        let mut reader = ProtobufReader::new(self.rest);
        let number = reader.varint().ok()?;
        self.rest = reader.rest();
        Some(number.cast_signed())
    }

    #[inline(always)]
    pub(super) fn read_string(&mut self) -> Option<InternedValue<'a>> {
        let code = self.read_int()?;
        let number = u32::try_from(code >> 1).ok()?;
        if code & 1 == 0 {
            return Some(InternedValue::Term(number));
        }
        self.rest.split_off(..number as usize).map(InternedValue::Bytes)
    }

    #[inline]
    pub(super) fn resolve(&self, value: InternedValue<'a>) -> &'a [u8] {
        match value {
            InternedValue::Term(term) => self.terms.text(term),
            InternedValue::Bytes(bytes) => bytes,
            InternedValue::Empty | InternedValue::Int(_) => &[],
        }
    }
}

impl<'a> FieldValueSource for InternedValueReader<'a> {
    type String = &'a [u8];

    #[inline]
    fn next_string(&mut self, _: u32) -> Result<&'a [u8], BlockError> {
        self.read_string().map(|value| self.resolve(value)).ok_or_else(missing_value_error)
    }

    #[inline]
    fn next_int(&mut self, _: u32) -> Result<i64, BlockError> {
        self.read_int().ok_or_else(missing_value_error)
    }
}

impl ByteString for &[u8] {
    #[inline]
    fn length(&self) -> usize {
        self.len()
    }

    #[inline]
    fn append_to(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self);
    }
}
