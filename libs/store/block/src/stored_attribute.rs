//! Reads one attribute from stored spans, for rows whose value is not in the index: long and rare
//! texts, and the first of several values. For blocks, see [`crate::PageAttributeReader`].

use std::ops::ControlFlow;
use std::sync::Arc;

use clew_model::otlp::view::messages;
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::wire::WireError;
use clew_traceql::value::Static;

use crate::memtable::SpanTable;
use crate::page::{FieldEncoding, InternedSpan, InternedValue, StoredSpan};
use crate::rowset::row_set::RowSet;

/// Field numbers of OTLP.
const SPAN_ATTRIBUTES: u32 = 9;
const SPAN_EVENTS: u32 = 11;
const EVENT_ATTRIBUTES: u32 = 3;

/// An attribute of spans or of their events. If a span has several values, the first one counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredAttribute {
    pub name: Arc<str>,
    pub in_event: bool,
}

/// Receives a row and its value. Breaking ends the visit.
pub type StoredValueVisitor<'a> = dyn FnMut(u32, Static) -> ControlFlow<()> + 'a;

impl SpanTable {
    /// Visits the values of these rows, in ascending order. Leaves out those that are not scalars.
    pub fn visit_attribute(
        &self,
        attribute: &StoredAttribute,
        rows: &RowSet,
        visit: &mut StoredValueVisitor<'_>,
    ) -> ControlFlow<()> {
        rows.iter().try_for_each(|row| {
            // Damage is reported when the span is decoded, as it is if it has no value here.
            let value = self.rows().get(row as usize).and_then(|row| match self.stored_span(row) {
                StoredSpan::Encoded(span) => to_scalar(first_value(span, attribute).ok()??),
                StoredSpan::Interned(span) => first_interned_value(&span, attribute),
            });
            value.map_or(ControlFlow::Continue(()), |value| visit(row, value))
        })
    }
}

fn to_scalar(value: AnyValueView<'_>) -> Option<Static> {
    match value {
        AnyValueView::String(text) => Some(Static::string(text)),
        AnyValueView::Int(number) => Some(Static::Int(number)),
        AnyValueView::Double(number) => Some(Static::Float(number)),
        AnyValueView::Bool(value) => Some(Static::Bool(value)),
        _ => None,
    }
}

fn first_interned_value(span: &InternedSpan<'_>, attribute: &StoredAttribute) -> Option<Static> {
    let (field, value) = span.fields().find(|(field, _)| {
        field.encoding.is_attribute()
            && field.in_event == attribute.in_event
            && *field.name == *attribute.name.as_bytes()
    })?;
    to_scalar(match (field.encoding, value) {
        (FieldEncoding::Double, InternedValue::Int(bits)) => {
            AnyValueView::Double(f64::from_bits(bits.cast_unsigned()))
        }
        (_, InternedValue::Int(number)) => AnyValueView::Int(number),
        (encoding, InternedValue::Empty) => AnyValueView::Bool(encoding == FieldEncoding::True),
        (FieldEncoding::Text, _) => AnyValueView::String(str::from_utf8(span.bytes(value)).ok()?),
        _ => AnyValueView::parse(span.bytes(value)).ok()?,
    })
}

fn first_value<'a>(
    span: &'a [u8],
    attribute: &StoredAttribute,
) -> Result<Option<AnyValueView<'a>>, WireError> {
    if !attribute.in_event {
        return find_value(span, SPAN_ATTRIBUTES, &attribute.name);
    }
    for event in messages(span, SPAN_EVENTS) {
        if let Some(value) = find_value(event?, EVENT_ATTRIBUTES, &attribute.name)? {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

fn find_value<'a>(
    message: &'a [u8],
    field: u32,
    name: &str,
) -> Result<Option<AnyValueView<'a>>, WireError> {
    for pair in messages(message, field) {
        let pair = KeyValueView::parse(pair?)?;
        if pair.key == name {
            return Ok(Some(pair.value));
        }
    }
    Ok(None)
}
