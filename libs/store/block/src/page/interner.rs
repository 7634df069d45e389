//! Shreds and indexes the spans of a span table, and writes them in their [interned
//! form](super::interned).
//!
//! A span that cannot be indexed from its shredded fields is kept as OTLP. That takes an unusual
//! encoding, missing times, or more shapes than a table can have.

use clew_model::otlp::SpanView;
use clew_model::otlp::view::is_utf8;

use super::interned::{InternedValue, put_encoded, put_shape};
use super::shapes::{FieldEncoding, SpanShapes, SpanShapesBuilder};
use super::shred::{ColumnarFields, ShreddedSpan, ShreddedValue};
use crate::encoding::codec::to_u32;
use crate::term::extract::{
    KeyPredictor, StandaloneFieldTerm, TermExtractor, index_columns, index_span, weight_term,
};
use crate::term::store::{KeyOrdinal, TermStore};
use crate::term::{TermBytes, code, intrinsic, kind_byte, status_byte, text_term};

/// The shapes of a span table, and how their fields are indexed.
#[derive(Debug)]
pub(crate) struct SpanInterner {
    shapes: SpanShapesBuilder,
    /// By the ordinal of the field.
    fields: Vec<IndexedField>,
    /// By the ordinal of the shape.
    is_plain: Vec<bool>,
    predictor: KeyPredictor,
}

#[derive(Debug, Clone, Copy)]
struct IndexedField {
    encoding: FieldEncoding,
    /// Not used if the encoding has no terms.
    key: KeyOrdinal,
}

/// Buffers that are reused for all spans of a batch.
#[derive(Debug, Default)]
pub(crate) struct SpanScratch<'a> {
    shredded: ShreddedSpan<'a>,
    extracted: TermExtractor<'a>,
}

impl SpanInterner {
    /// `seed` goes into hash tables only.
    pub(crate) fn new(seed: u64) -> SpanInterner {
        SpanInterner {
            shapes: SpanShapesBuilder::new(seed),
            fields: Vec::new(),
            is_plain: Vec::new(),
            predictor: KeyPredictor::default(),
        }
    }

    /// Indexes an encoded span under `row`, and appends it to `out`. If it is damaged or lacks an ID,
    /// returns `None` and does neither.
    #[inline]
    pub(crate) fn add<'a>(
        &mut self,
        raw: &'a [u8],
        row: u32,
        terms: &mut TermStore,
        scratch: &mut SpanScratch<'a>,
        out: &mut Vec<u8>,
    ) -> Option<SpanView<'a>> {
        // Unlike `parse`, this is inlined, which saves copying the view.
        let view = SpanView::parse_with(raw, |_| Ok(())).ok()?;
        let period = view.period();
        let columnar = ColumnarFields {
            trace_id: view.trace()?.0,
            span_id: view.span()?.0,
            parent: view.parent().map(|parent| parent.0),
            start: period.start,
            end: period.end,
            kind: kind_byte(view.kind),
            status: status_byte(view.status_code),
        };
        // A block gives a span without times those of its trace, which changes its shape.
        if period.is_known()
            && let Some(shape) = self.shred(raw, &columnar, terms, scratch)
        {
            put_shape(out, shape);
            self.put_values(&scratch.shredded, row, terms, out);
            scratch.extracted.apply(terms, row);
            index_columns(terms, (columnar.status, columnar.kind, columnar.parent.is_none()), row);
        } else {
            index_span(terms, &mut self.predictor, &mut scratch.extracted, raw, row, |_| true)
                .ok()?;
            put_encoded(out, raw);
        }
        Some(view)
    }

    /// Shreds a span and does the part of indexing that can fail. Returns its shape, unless it has to
    /// be kept as OTLP.
    #[inline]
    fn shred<'a>(
        &mut self,
        raw: &'a [u8],
        columnar: &ColumnarFields,
        terms: &mut TermStore,
        SpanScratch { shredded, extracted }: &mut SpanScratch<'a>,
    ) -> Option<u32> {
        let shape = shredded.shred(&mut self.shapes, raw, columnar).ok()??;
        if self.is_plain.len() <= shape as usize {
            self.register_new_shapes(terms);
        }
        if !self.is_plain[shape as usize] {
            return None;
        }
        extracted.clear();
        for (step, value) in shredded.steps.iter().zip(&shredded.items) {
            let ShreddedValue::Bytes(value) = *value else { continue };
            let IndexedField { encoding, key } = self.fields[*step as usize];
            match encoding {
                FieldEncoding::Other => extracted.read_value(key, value).ok()?,
                FieldEncoding::Raw => match StandaloneFieldTerm::read(value) {
                    StandaloneFieldTerm::Nothing => {}
                    StandaloneFieldTerm::Link(link) => {
                        extracted.read_link(terms, &mut self.predictor, link).ok()?;
                    }
                    StandaloneFieldTerm::NeedsWholeSpan => return None,
                },
                _ => is_utf8(value).then_some(())?,
            }
        }
        Some(shape)
    }

    #[cold]
    fn register_new_shapes(&mut self, terms: &mut TermStore) {
        let shapes = self.shapes.shapes();
        for field in &shapes.fields()[self.fields.len()..] {
            let key = field.intern_key(terms).unwrap_or(KeyOrdinal::MAX);
            self.fields.push(IndexedField { encoding: field.encoding, key });
        }
        while let Some(steps) = shapes.shape(to_u32(self.is_plain.len())) {
            // A shape of one field is that of spans whose own shape found no room.
            self.is_plain.push(steps.len() > 1 && shapes.is_plain(steps));
        }
    }

    /// Appends the values of a span, and indexes those that are scalars.
    #[inline]
    fn put_values(
        &self,
        shredded: &ShreddedSpan<'_>,
        row: u32,
        terms: &mut TermStore,
        out: &mut Vec<u8>,
    ) {
        let (mut has_name, mut event_has_name) = (false, false);
        for (step, value) in shredded.steps.iter().zip(&shredded.items) {
            let IndexedField { encoding, key } = self.fields[*step as usize];
            match *value {
                ShreddedValue::Bytes(bytes) => {
                    has_name |= encoding == FieldEncoding::Name;
                    event_has_name |= encoding == FieldEncoding::EventName;
                    index_string(terms, encoding, key, bytes, row).put(out);
                }
                ShreddedValue::Int(number) => {
                    if matches!(encoding, FieldEncoding::Int | FieldEncoding::Double) {
                        terms.add_scalar(key, encoding.number_term(number), row);
                    }
                    InternedValue::Int(number).put(out);
                }
                ShreddedValue::Empty => match encoding {
                    FieldEncoding::True | FieldEncoding::False => {
                        let truth = TermBytes::Byte(u8::from(encoding == FieldEncoding::True));
                        terms.add_scalar(key, (code::BOOL, truth), row);
                    }
                    FieldEncoding::EventEnd if !std::mem::take(&mut event_has_name) => {
                        terms.add_scalar(intrinsic::EVENT_NAME, text_term(b""), row);
                    }
                    _ => {}
                },
            }
        }
        if !has_name {
            terms.add_scalar(intrinsic::NAME, text_term(b""), row);
        }
    }

    pub(crate) fn shapes(&self) -> &SpanShapes {
        self.shapes.shapes()
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.shapes.memory_bytes()
            + self.fields.capacity() * size_of::<IndexedField>()
            + self.is_plain.capacity()
    }
}

/// Indexes a string if its field is indexed, and returns how to store it.
#[inline]
fn index_string<'a>(
    terms: &mut TermStore,
    encoding: FieldEncoding,
    key: KeyOrdinal,
    bytes: &'a [u8],
    row: u32,
) -> InternedValue<'a> {
    match encoding {
        FieldEncoding::Raw | FieldEncoding::Other => {}
        FieldEncoding::StatusMessage if bytes.is_empty() => {}
        FieldEncoding::TraceState => {
            if let Some(weight) = str::from_utf8(bytes).ok().and_then(weight_term) {
                terms.add_scalar(key, weight, row);
            }
        }
        _ => {
            let (code, value) = text_term(bytes);
            // The term of a long string has only its beginning.
            if let (Some(term), code::STRING) = (terms.add_scalar(key, (code, value), row), code) {
                return InternedValue::Term(term);
            }
        }
    }
    InternedValue::Bytes(bytes)
}
