//! Visits all values of a page that a query can test, field by field and without assembling spans.

use bytes::Bytes;
use clew_model::otlp::{AnyValueView, KeyValueView, LinkView, SpanView};
use clew_model::wire::{ProtobufReader, WireError, WireValue};
use clew_traceql::plan::AttributeScope;
use hashbrown::HashSet;

use super::fields::{FieldSelection, PageFields};
use super::read_values::FieldValues;
use super::shapes::{ColumnType, FieldEncoding, ShapeField};
use super::{BlockRecords, SpanPage};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::skip_index::terms::{EVENT_NAME, NAME, STATUS_MESSAGE};

/// Field numbers of a span in OTLP.
const LINKS: u32 = 13;
const STATUS: u32 = 15;

/// Receives values, which may repeat.
pub(crate) trait FieldValueSink {
    /// Names the field of the values that follow. `scope` is `None` for an intrinsic.
    fn begin_field(&mut self, scope: Option<AttributeScope>, name: &str);

    fn add_value(&mut self, value: &AnyValueView<'_>);
}

/// Visits the values in the value dictionary of a block.
pub(crate) fn visit_shared_values(
    records: &BlockRecords,
    sink: &mut impl FieldValueSink,
) -> Result<(), BlockError> {
    let dictionary = records.values.open()?;
    for (at, field) in records.shapes.fields().iter().enumerate() {
        let Some(values) = dictionary.fields.get(at).filter(|values| values.len() > 0) else {
            continue;
        };
        if !begin_field(field, sink) {
            continue;
        }
        for value in (0..values.len()).filter_map(|at| values.get(at)) {
            match (field.encoding.column_type(), value.try_into()) {
                (ColumnType::Ints, Ok(bytes)) => {
                    visit_number(field, i64::from_le_bytes(bytes), sink)
                }
                _ => visit_string(field, value, sink),
            }
        }
    }
    Ok(())
}

/// Visits at least those values of a page that are not [shared](visit_shared_values). Values that cannot be
/// parsed are left out, because no query matches them.
pub(crate) fn visit_page_values(
    packed: &[u8],
    columns: &Bytes,
    entry: &PageEntry,
    records: &BlockRecords,
    sink: &mut impl FieldValueSink,
) -> Result<(), BlockError> {
    let page = PageFields::read(packed, entry, records, FieldSelection::OwnValues)?;
    let (shapes, mut needs_spans) = (&*records.shapes, false);
    let mut is_used = vec![false; shapes.fields().len()];
    for shape in HashSet::<u32>::from_iter(page.rows.all().iter().map(|row| row.shape)) {
        shapes.shape(shape).into_iter().flatten().for_each(|field| is_used[*field as usize] = true);
    }
    for ((ordinal, field), column) in (0..).zip(shapes.fields()).zip(&page.columns) {
        match field.encoding {
            _ if !is_used[ordinal as usize] => {}
            FieldEncoding::Raw => {
                let mut strings = page.strings(ordinal);
                page.visit_values(ordinal, shapes, |_, location| {
                    needs_spans |=
                        strings.get(location).is_none_or(|raw| visit_links(raw, sink) != Ok(true));
                });
            }
            _ if begin_field(field, sink) => visit_column(field, &column.own, sink),
            _ => {}
        }
    }
    if needs_spans {
        for trace in SpanPage::decode(packed, columns, entry, records)?.all_traces(records)? {
            let spans = trace.spans.iter().flat_map(|span| SpanView::parse(&span.bytes));
            spans.for_each(|span| visit_span(&span, sink));
        }
    }
    Ok(())
}

/// Names a field to the sink, and returns true, if queries can test it.
fn begin_field(field: &ShapeField, sink: &mut impl FieldValueSink) -> bool {
    let scope = if field.in_event { AttributeScope::Event } else { AttributeScope::Span };
    match (field.encoding, str::from_utf8(&field.name)) {
        (FieldEncoding::Name, _) => sink.begin_field(None, NAME),
        (FieldEncoding::StatusMessage, _) => sink.begin_field(None, STATUS_MESSAGE),
        (FieldEncoding::EventName, _) => sink.begin_field(None, EVENT_NAME),
        (encoding, Ok(name)) if encoding.is_attribute() => sink.begin_field(Some(scope), name),
        _ => return false,
    }
    true
}

fn visit_column(field: &ShapeField, values: &FieldValues, sink: &mut impl FieldValueSink) {
    match values {
        FieldValues::Empty if field.encoding.column_type() == ColumnType::Empty => {
            sink.add_value(&AnyValueView::Bool(field.encoding == FieldEncoding::True));
        }
        FieldValues::Empty => {}
        FieldValues::Bytes(values) => values.visit_distinct(|it| visit_string(field, it, sink)),
        FieldValues::Ints(numbers) => numbers.visit_distinct(|it| visit_number(field, it, sink)),
    }
}

fn visit_string(field: &ShapeField, bytes: &[u8], sink: &mut impl FieldValueSink) {
    let value = match field.encoding {
        FieldEncoding::Other => AnyValueView::parse(bytes).ok(),
        _ => str::from_utf8(bytes).ok().map(AnyValueView::String),
    };
    value.iter().for_each(|value| sink.add_value(value));
}

fn visit_number(field: &ShapeField, number: i64, sink: &mut impl FieldValueSink) {
    sink.add_value(&match field.encoding {
        FieldEncoding::Double => AnyValueView::Double(f64::from_bits(number.cast_unsigned())),
        _ => AnyValueView::Int(number),
    });
}

/// Visits the links in raw bytes. Returns whether they have no other values, which only the assembled
/// span could attribute to a field.
fn visit_links(raw: &[u8], sink: &mut impl FieldValueSink) -> Result<bool, WireError> {
    let mut reader = ProtobufReader::new(raw);
    while let Some(field) = reader.next_field()? {
        match (field.number, field.value) {
            (LINKS, WireValue::Bytes(link)) => {
                visit_attributes(AttributeScope::Link, LinkView::parse(link)?.attributes(), sink);
            }
            (STATUS, WireValue::Bytes([])) => {}
            (_, WireValue::Bytes(_)) => return Ok(false),
            _ => {}
        }
    }
    Ok(true)
}

fn visit_span(span: &SpanView<'_>, sink: &mut impl FieldValueSink) {
    visit_intrinsic(NAME, span.name, sink);
    visit_intrinsic(STATUS_MESSAGE, span.status_message, sink);
    visit_attributes(AttributeScope::Span, span.attributes(), sink);
    for event in span.events().map_while(Result::ok) {
        visit_intrinsic(EVENT_NAME, event.name, sink);
        visit_attributes(AttributeScope::Event, event.attributes(), sink);
    }
    for link in span.links().map_while(Result::ok) {
        visit_attributes(AttributeScope::Link, link.attributes(), sink);
    }
}

fn visit_intrinsic(name: &str, text: &str, sink: &mut impl FieldValueSink) {
    sink.begin_field(None, name);
    sink.add_value(&AnyValueView::String(text));
}

pub(crate) fn visit_attributes<'a>(
    scope: AttributeScope,
    pairs: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    sink: &mut impl FieldValueSink,
) {
    for pair in pairs.map_while(Result::ok) {
        sink.begin_field(Some(scope), pair.key);
        sink.add_value(&pair.value);
    }
}
