//! Extracts the index terms from an encoded span.
//!
//! There are two steps, so that a damaged span leaves no postings behind. First, all terms are read
//! into a reused list. Then the list is applied, which cannot fail.

use clew_model::otlp::view::{is_utf8, messages, parse_short_key_value, parse_short_scalar};
use clew_model::otlp::{
    AnyValueView, EventView, KeyValueView, LinkView, SpanView, weight_from_trace_state,
};
use clew_model::wire::{ProtobufReader, WireError, WireValue};

use super::store::{KeyOrdinal, TermStore};
use crate::term::{
    KeyScope, SENDER_WEIGHT, TermBytes, code, encode_float, intrinsic, kind_byte, plain_term,
    status_byte, text_term, value_terms,
};

const ATTRIBUTES: u32 = 9;
const EVENTS: u32 = 11;
const LINKS: u32 = 13;
const EVENT_ATTRIBUTES: u32 = 3;
const LINK_TRACE: u32 = 1;
const LINK_ATTRIBUTES: u32 = 4;

/// One term of the current span.
#[derive(Debug, Clone, Copy)]
struct ExtractedTerm<'a> {
    key: KeyOrdinal,
    code: u8,
    /// Whether this begins another value of the key, rather than an element of the same array.
    starts_value: bool,
    value: TermBytes<'a>,
}

/// Predicts the next attribute key from the previous one. Senders tend to repeat the order of keys.
#[derive(Debug, Default)]
pub(crate) struct KeyPredictor {
    /// By key ordinal.
    successors: Vec<KeyOrdinal>,
    before: KeyOrdinal,
}

impl KeyPredictor {
    #[inline]
    fn resolve_key(&mut self, store: &mut TermStore, scope: KeyScope, name: &[u8]) -> KeyOrdinal {
        if let Some(predictor) = self.successors.get(self.before as usize)
            && store.key_is(*predictor, scope, name)
        {
            self.before = *predictor;
            return *predictor;
        }
        let key = store.intern_key(scope, name);
        let known = store.keys().len();
        if self.successors.len() < known {
            // An invalid key is just a wrong guess.
            self.successors.resize(known, KeyOrdinal::MAX);
        }
        self.successors[self.before as usize] = key;
        self.before = key;
        key
    }
}

/// Scratch space for reading a span; reused for all spans of a buffer.
#[derive(Debug, Default)]
pub(crate) struct TermExtractor<'a> {
    items: Vec<ExtractedTerm<'a>>,
    /// The IDs of traces that the span links to.
    links: Vec<&'a [u8]>,
    /// Its arrays and maps.
    compound_values: Vec<AnyValueView<'a>>,
    /// The keys of the current event.
    event_keys: Vec<KeyOrdinal>,
}

impl<'a> TermExtractor<'a> {
    pub(crate) fn clear(&mut self) {
        self.items.clear();
        self.links.clear();
        self.compound_values.clear();
    }

    /// Reads the terms of an encoded link.
    pub(crate) fn read_link(
        &mut self,
        store: &mut TermStore,
        predictor: &mut KeyPredictor,
        raw: &'a [u8],
    ) -> Result<(), WireError> {
        for pair in messages(raw, LINK_ATTRIBUTES) {
            extract_attribute(store, predictor, self, KeyScope::Link, pair?)?;
        }
        for trace in messages(raw, LINK_TRACE) {
            self.links.push(trace?);
        }
        Ok(())
    }

    /// Reads the terms of an encoded `AnyValue`.
    pub(crate) fn read_value(&mut self, key: KeyOrdinal, raw: &'a [u8]) -> Result<(), WireError> {
        extract_value(self, key, &AnyValueView::parse(raw)?)
    }

    /// Indexes everything that was read under `row`.
    pub(crate) fn apply(&self, store: &mut TermStore, row: u32) {
        for trace in &self.links {
            store.add_link(trace, row);
        }
        for value in &self.compound_values {
            store.add_nested_texts(value, row);
        }
        for item in &self.items {
            if item.starts_value {
                store.add_key_row(item.key, row);
            }
            let _ = store.add(item.key, item.code, &item.value, row);
        }
    }
}

/// Indexes what the columns of a row say: its status, its kind, and whether it is a root.
#[inline]
pub(crate) fn index_columns(
    store: &mut TermStore,
    (status, kind, is_root): (u8, u8, bool),
    row: u32,
) {
    store.add_scalar(intrinsic::STATUS, (code::STATUS, TermBytes::Byte(status)), row);
    store.add_scalar(intrinsic::KIND, (code::KIND, TermBytes::Byte(kind)), row);
    if is_root {
        store.add_scalar(intrinsic::ROOT, (code::BOOL, TermBytes::Byte(1)), row);
    }
}

/// Reads the encoded span and indexes it under `row`, if `accepts` returns true. On an error,
/// nothing is indexed, but keys without rows may have been interned.
///
/// # Errors
/// [`WireError`] when the span, an attribute, an event or a link is damaged.
pub(crate) fn index_span<'a>(
    store: &mut TermStore,
    predictor: &mut KeyPredictor,
    extracted: &mut TermExtractor<'a>,
    raw: &'a [u8],
    row: u32,
    accepts: impl FnOnce(&SpanView<'a>) -> bool,
) -> Result<Option<SpanView<'a>>, WireError> {
    extracted.clear();
    predictor.before = 0;
    let span = SpanView::parse_with(raw, |field| {
        match field.number {
            ATTRIBUTES => {
                extract_attribute(store, predictor, extracted, KeyScope::Span, field.bytes()?)?
            }
            EVENTS => extract_event(store, predictor, extracted, field.bytes()?)?,
            LINKS => extracted.read_link(store, predictor, field.bytes()?)?,
            _ => {}
        }
        Ok(())
    })?;
    if !accepts(&span) {
        return Ok(None);
    }
    extracted.apply(store, row);
    store.add_scalar(intrinsic::NAME, text_term(span.name.as_bytes()), row);
    if !span.status_message.is_empty() {
        store.add_scalar(intrinsic::STATUS_MESSAGE, text_term(span.status_message.as_bytes()), row);
    }
    let (status, kind) = (status_byte(span.status_code), kind_byte(span.kind));
    index_columns(store, (status, kind, span.parent().is_none()), row);
    if let Some(weight) = weight_term(span.trace_state) {
        let key = weight_key(store);
        store.add_scalar(key, weight, row);
    }
    Ok(Some(span))
}

/// The key of sampling weights from senders.
pub(crate) fn weight_key(store: &mut TermStore) -> KeyOrdinal {
    store.intern_key(KeyScope::Intrinsic, SENDER_WEIGHT.as_bytes())
}

/// The term for the sampling weight in a trace state, if it has one.
#[inline]
pub(crate) fn weight_term(state: &str) -> Option<(u8, TermBytes<'static>)> {
    let weight = if state.is_empty() { None } else { weight_from_trace_state(state) };
    weight.map(|weight| (code::FLOAT, TermBytes::Word(encode_float(weight))))
}

/// How a single raw field of a span affects the index.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum StandaloneFieldTerm<'a> {
    /// The field is not indexed.
    Nothing,
    /// It is a link.
    Link(&'a [u8]),
    /// The whole span has to be decoded to index it.
    NeedsWholeSpan,
}

impl<'a> StandaloneFieldTerm<'a> {
    /// Reads a field with its tag.
    #[inline]
    pub(crate) fn read(raw: &'a [u8]) -> StandaloneFieldTerm<'a> {
        // An empty status, which many senders write.
        if raw == [15 << 3 | 2, 0] {
            return StandaloneFieldTerm::Nothing;
        }
        match ProtobufReader::new(raw).next_field() {
            Ok(Some(field)) => match (field.number, field.value) {
                (LINKS, WireValue::Bytes(link)) => StandaloneFieldTerm::Link(link),
                (1..=ATTRIBUTES | EVENTS | LINKS | 15, _) => StandaloneFieldTerm::NeedsWholeSpan,
                _ => StandaloneFieldTerm::Nothing,
            },
            _ => StandaloneFieldTerm::NeedsWholeSpan,
        }
    }
}

fn extract_event<'a>(
    store: &mut TermStore,
    predictor: &mut KeyPredictor,
    extracted: &mut TermExtractor<'a>,
    raw: &'a [u8],
) -> Result<(), WireError> {
    let event = EventView::parse(raw)?;
    let (code, value) = text_term(event.name.as_bytes());
    extracted.items.push(ExtractedTerm {
        key: intrinsic::EVENT_NAME,
        code,
        starts_value: true,
        value,
    });
    let first = extracted.items.len();
    for pair in messages(raw, EVENT_ATTRIBUTES) {
        extract_attribute(store, predictor, extracted, KeyScope::Event, pair?)?;
    }
    let TermExtractor { items, event_keys, .. } = extracted;
    event_keys.clear();
    event_keys.extend(items[first..].iter().filter(|item| item.starts_value).map(|item| item.key));
    event_keys.sort_unstable();
    for pair in event_keys.windows(2).filter(|pair| pair[0] == pair[1]) {
        store.mark_repeated(pair[0]);
    }
    Ok(())
}

#[inline]
fn extract_attribute<'a>(
    store: &mut TermStore,
    predictor: &mut KeyPredictor,
    extracted: &mut TermExtractor<'a>,
    scope: KeyScope,
    raw: &'a [u8],
) -> Result<(), WireError> {
    if let Some((key, value)) = parse_short_key_value(raw)
        && let Some((code, value)) = parse_short_scalar(value).and_then(plain_term)
        && is_utf8(key)
    {
        let key = predictor.resolve_key(store, scope, key);
        extracted.items.push(ExtractedTerm { key, code, starts_value: true, value });
        return Ok(());
    }
    let pair = KeyValueView::parse(raw)?;
    let key = predictor.resolve_key(store, scope, pair.key.as_bytes());
    extract_value(extracted, key, &pair.value)
}

fn extract_value<'a>(
    extracted: &mut TermExtractor<'a>,
    key: KeyOrdinal,
    value: &AnyValueView<'a>,
) -> Result<(), WireError> {
    if matches!(value, AnyValueView::Array(_) | AnyValueView::KeyValueList(_)) {
        extracted.compound_values.push(*value);
    }
    let mut starts_value = true;
    value_terms(value, &mut |code, value| {
        extracted.items.push(ExtractedTerm { key, code, starts_value, value });
        starts_value = false;
    })
}

/// Visits the texts that a span has under a key: of the span itself, its events or its links.
///
/// # Errors
/// [`WireError`] when the span's bytes are damaged.
pub(crate) fn visit_texts(
    span: &[u8],
    scope: KeyScope,
    name: &[u8],
    visit: &mut impl FnMut(&[u8]),
) -> Result<(), WireError> {
    let mut text = |pair: &KeyValueView<'_>| {
        if let (true, AnyValueView::String(text)) = (pair.key.as_bytes() == name, pair.value) {
            visit(text.as_bytes());
        }
    };
    let mut reader = ProtobufReader::new(span);
    while let Some(field) = reader.next_field()? {
        match (field.number, scope) {
            (ATTRIBUTES, KeyScope::Span) => text(&KeyValueView::parse(field.bytes()?)?),
            (EVENTS, KeyScope::Event) => {
                for pair in EventView::parse(field.bytes()?)?.attributes() {
                    text(&pair?);
                }
            }
            (LINKS, KeyScope::Link) => {
                for pair in LinkView::parse(field.bytes()?)?.attributes() {
                    text(&pair?);
                }
            }
            // Intrinsics such as names and messages are always interned, so they are never rare.
            _ => {}
        }
    }
    Ok(())
}
