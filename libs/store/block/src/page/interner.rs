//! Shreds and indexes the spans of a span table, and writes them in their [interned
//! form](super::interned).
//!
//! A span that cannot be indexed from its shredded fields is kept as OTLP. That takes an unusual
//! encoding, missing times, or more shapes than a table can have.

mod type_cache;

use clew_model::otlp::view::is_utf8;

use self::type_cache::TypeCache;
use super::interned::{InternedValue, put_encoded, put_shape};
use super::shapes::{ColumnType, FieldEncoding, SpanShapes, SpanShapesBuilder};
use super::shred::{ColumnarFields, ShreddedSpan, ShreddedValue, SpanOutline};
use crate::encoding::codec::to_u32;
use crate::term::extract::{
    KeyPredictor, StandaloneFieldTerm, TermExtractor, index_columns, index_span, weight_term,
};
use crate::term::store::{KeyOrdinal, TermOrdinal, TermStore};
use crate::term::{TermBytes, code, intrinsic, text_term};
use crate::typed_batch::{DecodedBatch, TypedSpan, TypedValue};

/// The shapes of a span table, and how their fields are indexed.
#[derive(Debug)]
pub(crate) struct SpanInterner {
    shapes: SpanShapesBuilder,
    /// By the ordinal of the field.
    fields: Vec<IndexedField>,
    /// By the ordinal of the shape.
    is_plain: Vec<bool>,
    predictor: KeyPredictor,
    types: TypeCache,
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
    values: Vec<IncomingValue<'a>>,
    extracted: TermExtractor<'a>,
}

/// The value of one field of a span that is being added.
#[derive(Debug, Clone, Copy)]
enum IncomingValue<'a> {
    Empty,
    Int(i64),
    /// With its ordinal if it is a constant of a typed batch.
    Bytes(&'a [u8], Option<u32>),
    /// A constant that was checked and interned for an earlier span.
    Term(TermOrdinal),
}

impl SpanInterner {
    /// `seed` goes into hash tables only.
    pub(crate) fn new(seed: u64) -> SpanInterner {
        SpanInterner {
            shapes: SpanShapesBuilder::new(seed),
            fields: Vec::new(),
            is_plain: Vec::new(),
            predictor: KeyPredictor::default(),
            types: TypeCache::default(),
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
    ) -> Option<SpanOutline> {
        let outline = SpanOutline::parse(raw)?;
        // A block gives a span without times those of its trace, which changes its shape.
        if outline.period().is_known()
            && let Some(shape) = self.shred(raw, &outline.columnar, terms, scratch)
            && self.check_values(shape, terms, scratch).is_some()
        {
            self.put_span(shape, &outline.columnar, row, terms, scratch, out);
        } else {
            index_span(terms, &mut self.predictor, &mut scratch.extracted, raw, row, |_| true)
                .ok()?;
            put_encoded(out, raw);
        }
        Some(outline)
    }

    /// As [`SpanInterner::add`], for a span of a typed batch.
    #[inline]
    pub(crate) fn add_typed<'a>(
        &mut self,
        span: TypedSpan<'a>,
        row: u32,
        terms: &mut TermStore,
        scratch: &mut SpanScratch<'a>,
        out: &mut Vec<u8>,
    ) -> Option<SpanOutline> {
        let outline = span.outline();
        if outline.period().is_known()
            && let Some(shape) = self.read_typed(span, terms, scratch)
            && self.check_values(shape, terms, scratch).is_some()
        {
            self.put_span(shape, &outline.columnar, row, terms, scratch, out);
            return Some(outline);
        }
        let raw = span.to_otlp().filter(|raw| raw.len() == span.length())?;
        self.add(&raw, row, terms, &mut SpanScratch::default(), out)
    }

    /// The ordinals of the resource and the scope of a run in a typed batch, which `intern` gives the first
    /// time.
    #[inline]
    pub(crate) fn records(
        &mut self,
        batch: &DecodedBatch<'_>,
        run: usize,
        intern: impl FnOnce() -> [u32; 2],
    ) -> [u32; 2] {
        self.types.records(batch.envelope_ordinals(run), intern)
    }

    /// Shreds a span into the scratch buffers and returns its shape, or `None` if it must be kept as OTLP.
    #[inline]
    fn shred<'a>(
        &mut self,
        raw: &'a [u8],
        columnar: &ColumnarFields,
        terms: &mut TermStore,
        SpanScratch { shredded, values, .. }: &mut SpanScratch<'a>,
    ) -> Option<u32> {
        let shape = shredded.shred(&mut self.shapes, raw, columnar).ok()??;
        values.clear();
        values.extend(shredded.items.iter().map(|value| match *value {
            ShreddedValue::Empty => IncomingValue::Empty,
            ShreddedValue::Int(number) => IncomingValue::Int(number),
            ShreddedValue::Bytes(bytes) => IncomingValue::Bytes(bytes, None),
        }));
        self.is_plain(shape, terms).then_some(shape)
    }

    /// As [`SpanInterner::shred`], for a span that its sender has shredded.
    #[inline]
    fn read_typed<'a>(
        &mut self,
        span: TypedSpan<'a>,
        terms: &mut TermStore,
        SpanScratch { values, .. }: &mut SpanScratch<'a>,
    ) -> Option<u32> {
        let shape = self.types.shape(span, &mut self.shapes)?;
        self.is_plain(shape, terms).then_some(())?;
        let (steps, mut typed) = (self.shapes.shapes().shape(shape)?, span.values());
        values.clear();
        for step in steps {
            let has_value = self.fields[*step as usize].encoding.column_type() != ColumnType::Empty;
            values.push(match if has_value { typed.next() } else { None } {
                None => IncomingValue::Empty,
                Some(TypedValue::Number(number)) => IncomingValue::Int(number),
                Some(TypedValue::Text(bytes)) => IncomingValue::Bytes(bytes, None),
                Some(TypedValue::Constant(ordinal)) => match self.types.term(ordinal, *step) {
                    Some(term) => IncomingValue::Term(term),
                    None => IncomingValue::Bytes(span.constant(ordinal), Some(ordinal)),
                },
            });
        }
        Some(shape)
    }

    #[inline]
    fn is_plain(&mut self, shape: u32, terms: &mut TermStore) -> bool {
        if self.is_plain.len() <= shape as usize {
            self.register_new_shapes(terms);
        }
        self.is_plain[shape as usize]
    }

    /// Does the part of indexing that can fail. `None` if the span has to be kept as OTLP.
    #[inline]
    fn check_values(
        &mut self,
        shape: u32,
        terms: &mut TermStore,
        SpanScratch { values, extracted, .. }: &mut SpanScratch<'_>,
    ) -> Option<()> {
        extracted.clear();
        for (step, value) in self.shapes.shapes().shape(shape)?.iter().zip(values) {
            let IncomingValue::Bytes(value, _) = *value else { continue };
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
        Some(())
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

    /// Appends and indexes the span in the scratch, whose values are checked.
    #[inline]
    fn put_span(
        &mut self,
        shape: u32,
        columnar: &ColumnarFields,
        row: u32,
        terms: &mut TermStore,
        SpanScratch { values, extracted, .. }: &mut SpanScratch<'_>,
        out: &mut Vec<u8>,
    ) {
        put_shape(out, shape);
        let (mut has_name, mut event_has_name) = (false, false);
        for (step, value) in
            self.shapes.shapes().shape(shape).unwrap_or_default().iter().zip(values)
        {
            let IndexedField { encoding, key } = self.fields[*step as usize];
            has_name |= encoding == FieldEncoding::Name;
            event_has_name |= encoding == FieldEncoding::EventName;
            match *value {
                IncomingValue::Term(term) => {
                    terms.add_key_row(key, row);
                    terms.add_term_row(term, row);
                    InternedValue::Term(term).put(out);
                }
                IncomingValue::Bytes(bytes, constant) => {
                    let interned = index_string(terms, encoding, key, bytes, row);
                    if let (InternedValue::Term(term), Some(constant)) = (interned, constant) {
                        self.types.set_term(constant, *step, term);
                    }
                    interned.put(out);
                }
                IncomingValue::Int(number) => {
                    if matches!(encoding, FieldEncoding::Int | FieldEncoding::Double) {
                        terms.add_scalar(key, encoding.number_term(number), row);
                    }
                    InternedValue::Int(number).put(out);
                }
                IncomingValue::Empty => match encoding {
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
        extracted.apply(terms, row);
        index_columns(terms, (columnar.status, columnar.kind, columnar.parent.is_none()), row);
    }

    pub(crate) fn shapes(&self) -> &SpanShapes {
        self.shapes.shapes()
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.shapes.memory_bytes()
            + self.fields.capacity() * size_of::<IndexedField>()
            + self.is_plain.capacity()
            + self.types.memory_bytes()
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
            // The term of a long string has only its beginning and a hash.
            if let Some(term) = terms.add_scalar(key, (code, value), row)
                && (code == code::STRING || terms.keep_text(term, bytes))
            {
                return InternedValue::Term(term);
            }
        }
    }
    InternedValue::Bytes(bytes)
}
