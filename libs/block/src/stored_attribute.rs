//! Reads one attribute from stored spans, for rows whose value is not in the index: long and rare
//! texts, and the first of several values. For blocks, see [`crate::PageAttributeReader`].

use std::ops::ControlFlow;
use std::sync::Arc;

use clew_model::otlp::view::messages;
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::wire::WireError;
use clew_traceql::value::Static;

use crate::memtable::SpanTable;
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
            let span = self.rows().get(row as usize).map(|row| self.span_bytes(row));
            // Damage is reported when the span is decoded, as it is if it has no value here.
            let value = match span.and_then(|span| first_value(span, attribute).ok()?) {
                Some(AnyValueView::String(text)) => Static::string(text),
                Some(AnyValueView::Int(number)) => Static::Int(number),
                Some(AnyValueView::Double(number)) => Static::Float(number),
                Some(AnyValueView::Bool(value)) => Static::Bool(value),
                _ => return ControlFlow::Continue(()),
            };
            visit(row, value)
        })
    }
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
