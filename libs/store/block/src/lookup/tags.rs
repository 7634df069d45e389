//! Tag names and tag values from an index, for autocompletion in query editors.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use clew_model::otlp::view::{ScopeView, messages, parse_short_key_value, resource_attributes};
use clew_model::otlp::{AnyValueView, KeyValueView};
use clew_model::semconv::SERVICE_NAME;
use clew_model::wire::WireError;
use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField};
use clew_traceql::value::Static;
use hashbrown::HashSet;

use super::row_values::invalid_term_error;
use super::source::{IndexSource, RecordKind};
use crate::error::BlockError;
use crate::rowset::bitmap::RowBitmap;
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::{DecodedTerm, KeyScope, code, decode, intrinsic, value_terms, with_bytes};

/// The scope and name of an attribute.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TagName {
    pub scope: AttributeScope,
    pub name: Arc<str>,
}

/// A tag value and its number of spans.
#[derive(Debug, Clone, PartialEq)]
pub struct IndexedTagValue {
    /// The value, or one element of an array.
    pub value: Static,
    /// How many spans have it.
    pub rows: u64,
}

/// The outcome of visiting tag values.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TagValuesEnd {
    /// Rows whose values are too long or too rare to be in the index, at least one per value. The
    /// caller has to read these values from the spans.
    pub long_values: RowSet,
    /// Whether the sink ended the visit before the last value.
    pub stopped: bool,
}

/// Receives tag values. Breaking ends the visit.
pub type TagValueSink<'a> = dyn FnMut(IndexedTagValue) -> ControlFlow<()> + 'a;

/// The names of all attributes, of one scope or of all, sorted.
pub(crate) fn tag_names(
    source: &impl IndexSource,
    scope: Option<AttributeScope>,
) -> Result<Vec<TagName>, BlockError> {
    let mut names = Vec::new();
    source.visit_keys(&mut |key_scope, name, rows| {
        let found = match key_scope {
            KeyScope::Span => AttributeScope::Span,
            KeyScope::Event => AttributeScope::Event,
            KeyScope::Link => AttributeScope::Link,
            KeyScope::Intrinsic => return,
        };
        if rows > 0 && scope.is_none_or(|requested| requested == found) {
            names.push(TagName { scope: found, name: Arc::from(name) });
        }
    });
    for (found, kind) in [
        (AttributeScope::Resource, RecordKind::Resource),
        (AttributeScope::Instrumentation, RecordKind::Scope),
    ] {
        if scope.is_none_or(|requested| requested == found) {
            let counts = source.count_record_rows(kind)?;
            let records = (0..source.record_count(kind)).zip(counts);
            let messages = records
                .filter(|(_, rows)| *rows > 0)
                .map(|(ordinal, _)| source.record_message(kind, ordinal));
            let keys = record_keys(kind, messages);
            names
                .extend(keys.into_iter().map(|key| TagName { scope: found, name: Arc::from(key) }));
        }
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// The names of the attributes of resources or scopes. Damage is skipped here, and reported when the
/// spans are read.
fn record_keys<'a>(kind: RecordKind, records: impl Iterator<Item = &'a [u8]>) -> HashSet<&'a str> {
    let attributes_field = match kind {
        RecordKind::Resource => 1,
        RecordKind::Scope => 3,
    };
    let (mut keys, mut previous) = (HashSet::new(), Vec::<&[u8]>::new());
    for record in records {
        for (at, pair) in messages(record, attributes_field).map_while(Result::ok).enumerate() {
            // Thousands of pods have the same keys in the same order, so most need no parsing.
            if parse_short_key_value(pair).is_some_and(|(key, _)| previous.get(at) == Some(&key)) {
                continue;
            }
            let Ok(KeyValueView { key, .. }) = KeyValueView::parse(pair) else { break };
            keys.insert(key);
            match previous.get_mut(at) {
                Some(slot) => *slot = key.as_bytes(),
                None => previous.push(key.as_bytes()),
            }
        }
    }
    keys
}

fn record_attributes<'a>(
    kind: RecordKind,
    message: &'a [u8],
    visit: &mut dyn FnMut(KeyValueView<'a>) -> Result<(), WireError>,
) -> Result<(), WireError> {
    match kind {
        RecordKind::Resource => resource_attributes(message).try_for_each(|pair| visit(pair?)),
        RecordKind::Scope => {
            ScopeView::parse(message)?.attributes().try_for_each(|pair| visit(pair?))
        }
    }
}

/// Visits the values of a field, only those of the rows in `within` if given. A field whose
/// values are not indexed has none here.
pub(crate) fn visit_tag_values(
    source: &impl IndexSource,
    field: &ScopedField,
    within: Option<&RowSet>,
    sink: &mut TagValueSink<'_>,
) -> Result<TagValuesEnd, BlockError> {
    let key = match field {
        ScopedField::Attribute(
            scope @ (AttributeScope::Resource | AttributeScope::Instrumentation),
            name,
        ) => {
            let is_resource = *scope == AttributeScope::Resource;
            let kind = if is_resource { RecordKind::Resource } else { RecordKind::Scope };
            let is_service = is_resource && **name == *SERVICE_NAME;
            let services = is_service.then(|| source.service_dictionary()).flatten();
            return record_values(source, kind, within, sink, &|ordinal, put| {
                if let Some(service) = services.and_then(|all| all.service_name(ordinal)) {
                    return put_value(&AnyValueView::String(service), put);
                }
                record_attributes(kind, source.record_message(kind, ordinal), &mut |pair| {
                    if pair.key == &**name { put_value(&pair.value, put) } else { Ok(()) }
                })
            });
        }
        ScopedField::Attribute(scope, name) => KeyScope::from_scope(*scope)
            .and_then(|scope| source.key(scope, name.as_bytes()))
            .map(|key| key.handle),
        ScopedField::Intrinsic(Intrinsic::Name) => Some(intrinsic::NAME),
        ScopedField::Intrinsic(Intrinsic::Status) => Some(intrinsic::STATUS),
        ScopedField::Intrinsic(Intrinsic::Kind) => Some(intrinsic::KIND),
        ScopedField::Intrinsic(Intrinsic::StatusMessage) => Some(intrinsic::STATUS_MESSAGE),
        ScopedField::Intrinsic(Intrinsic::EventName) => Some(intrinsic::EVENT_NAME),
        ScopedField::Intrinsic(
            Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion,
        ) => {
            let is_name = *field == ScopedField::Intrinsic(Intrinsic::InstrumentationName);
            return record_values(source, RecordKind::Scope, within, sink, &|ordinal, put| {
                let scope = ScopeView::parse(source.record_message(RecordKind::Scope, ordinal))?;
                put(code::STRING, if is_name { scope.name } else { scope.version }.as_bytes());
                Ok(())
            });
        }
        ScopedField::Intrinsic(field @ (Intrinsic::RootName | Intrinsic::RootService)) => {
            return visit_root_values(source, *field, within, sink);
        }
        ScopedField::Intrinsic(_) => None,
    };
    match key {
        Some(key) => visit_term_values(source, key, within, sink),
        None => Ok(TagValuesEnd::default()),
    }
}

fn put_value(value: &AnyValueView<'_>, put: &mut dyn FnMut(u8, &[u8])) -> Result<(), WireError> {
    value_terms(value, &mut |code, value| with_bytes(&value, |bytes| put(code, bytes)))
}

fn visit_term_values(
    source: &impl IndexSource,
    key: u32,
    within: Option<&RowSet>,
    sink: &mut TagValueSink<'_>,
) -> Result<TagValuesEnd, BlockError> {
    let mut end = TagValuesEnd::default();
    source.visit_terms(key, None, &mut |term| {
        let decoded = decode(term.code, term.value);
        let mut rows = RowSet::new();
        let count = if within.is_some() || decoded == Some(DecodedTerm::Long) {
            source.add_rows(&term.address, &mut rows)?;
            rows = rows.restricted_to(within);
            rows.len()
        } else {
            source.count_rows(&term.address)
        };
        if count == 0 {
            return Ok(ControlFlow::Continue(()));
        }
        match decoded {
            Some(DecodedTerm::Value(value)) => {
                let flow = sink(IndexedTagValue { value, rows: count });
                end.stopped = flow.is_break();
                Ok(flow)
            }
            Some(DecodedTerm::Long) => {
                rows.first_at_or_after(0).into_iter().for_each(|row| end.long_values.insert(row));
                Ok(ControlFlow::Continue(()))
            }
            Some(DecodedTerm::Incomparable) => Ok(ControlFlow::Continue(())),
            None => Err(invalid_term_error()),
        }
    })?;
    if !end.stopped {
        visit_rare_numbers(source, key, within, sink, &mut end)?;
        end.long_values.union_with(&source.rare_text_rows(key)?.restricted_to(within));
    }
    Ok(end)
}

fn visit_rare_numbers(
    source: &impl IndexSource,
    key: u32,
    within: Option<&RowSet>,
    sink: &mut TagValueSink<'_>,
    end: &mut TagValuesEnd,
) -> Result<(), BlockError> {
    for type_code in [code::INT, code::FLOAT] {
        let mut numbers = Vec::new();
        source.visit_rare_numbers(key, type_code, &mut |row, value| {
            if within.is_none_or(|within| within.contains(row)) {
                numbers.push(value);
            }
        })?;
        numbers.sort_unstable();
        for same in numbers.chunk_by(|a, b| a == b) {
            let first = same.first().map(|value| value.to_be_bytes()).unwrap_or_default();
            if let Some(DecodedTerm::Value(value)) = decode(type_code, &first)
                && sink(IndexedTagValue { value, rows: same.len() as u64 }).is_break()
            {
                end.stopped = true;
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Reads the values of the record with an ordinal.
type RecordValuesReader<'a> = &'a dyn Fn(u32, &mut dyn FnMut(u8, &[u8])) -> Result<(), WireError>;

fn record_values(
    source: &impl IndexSource,
    kind: RecordKind,
    within: Option<&RowSet>,
    sink: &mut TagValueSink<'_>,
    read: RecordValuesReader<'_>,
) -> Result<TagValuesEnd, BlockError> {
    let mut found: BTreeMap<(u8, Vec<u8>), u64> = BTreeMap::new();
    let mut end = TagValuesEnd::default();
    let mut counts = source.count_record_rows(kind)?;
    if let Some(within) = within {
        let (bits, all) = (RowBitmap::from(within), Vec::from_iter(0..source.record_count(kind)));
        counts.fill(0);
        source.visit_record_rows(kind, &all, &mut |ordinal, rows| {
            let count = &mut counts[ordinal as usize];
            match rows {
                ValueRows::Bits(rows) => *count += rows.intersection(&bits).len() as u64,
                _ => rows.for_each(|row| *count += u64::from(bits.contains(row))),
            }
        })?;
    }
    for (ordinal, count) in (0..source.record_count(kind)).zip(counts) {
        if count == 0 {
            continue;
        }
        let mut long = false;
        // A damaged record has no values; reading its spans reports the damage.
        let _ = read(ordinal, &mut |term_code, value| {
            long |= term_code & !code::ARRAY == code::LONG_STRING;
            *found.entry((term_code, value.to_vec())).or_default() += count;
        });
        if long {
            let rows = source.record_rows(kind, ordinal)?.restricted_to(within);
            rows.first_at_or_after(0).into_iter().for_each(|row| end.long_values.insert(row));
        }
    }
    for ((term_code, value), rows) in found {
        if let Some(DecodedTerm::Value(value)) = decode(term_code, &value)
            && sink(IndexedTagValue { value, rows }).is_break()
        {
            end.stopped = true;
            break;
        }
    }
    Ok(end)
}

fn visit_root_values(
    source: &impl IndexSource,
    field: Intrinsic,
    within: Option<&RowSet>,
    sink: &mut TagValueSink<'_>,
) -> Result<TagValuesEnd, BlockError> {
    let mut found: BTreeMap<String, u64> = BTreeMap::new();
    source.visit_traces(&mut |trace, info| {
        if let Some(root) = info.root_field(field) {
            let mut rows = RowSet::new();
            source.add_trace_rows(trace, &mut rows);
            rows = rows.restricted_to(within);
            if !rows.is_empty() {
                *found.entry(root.to_owned()).or_default() += rows.len();
            }
        }
        ControlFlow::Continue(())
    })?;
    let mut values = found
        .into_iter()
        .map(|(text, rows)| IndexedTagValue { value: Static::String(text.into()), rows });
    Ok(TagValuesEnd { stopped: values.try_for_each(sink).is_break(), ..TagValuesEnd::default() })
}
