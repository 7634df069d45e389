//! Writes typed batches.

use std::cell::RefCell;
use std::hash::Hash;

use clew_model::wire::{WireError, put_varint, zigzag};
use hashbrown::hash_map::Entry;
use hashbrown::{HashMap, HashSet, HashTable};

use super::definition::{DefinitionSet, OPEN};
use super::type_table::{TypeTable, UntypedSpan};
use super::{NEW_ID, StringCode, hex_id};
use crate::encoding::bitpacking::put_varying_bits;
use crate::encoding::codec::{Compressor, put_bytes, to_u32};
use crate::encoding::compare::bytes_equal;
use crate::encoding::varying_number::VaryingNumber;
use crate::error::BlockError;
use crate::page::{
    ColumnarFields, FieldEncoding, PageStreams, ShreddedSpan, ShreddedValue, SpanOutline,
};
use crate::term::store::widen_hash;

/// A low level: the distributor is CPU-bound, and higher levels gain little.
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    /// Creating a context costs as much as compressing a small batch.
    static COMPRESSOR: RefCell<Compressor> = RefCell::default();
}

/// A resource or a scope, as encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SpanEnvelope<'a> {
    pub message: &'a [u8],
    pub schema_url: &'a [u8],
}

/// The IDs that a batch has had, each with its position.
#[derive(Debug)]
struct WrittenIds<Id>(HashMap<Id, u32>);

impl<Id: Eq + Hash + AsRef<[u8]>> WrittenIds<Id> {
    /// Writes an ID, and returns its position.
    #[inline]
    fn put(&mut self, id: Id, out: &mut PageStreams) -> usize {
        let count = to_u32(self.0.len());
        let (code, position) = match self.0.entry(id) {
            Entry::Occupied(known) => (count - known.get(), *known.get()),
            Entry::Vacant(new) => {
                out.plain.extend_from_slice(new.key().as_ref());
                (NEW_ID, *new.insert(count))
            }
        };
        put_varint(&mut out.codes, code.into());
        position as usize
    }
}

/// Encodes the spans of one batch, and teaches their types to a table.
#[derive(Debug)]
pub struct BatchEncoder<'t, 'a> {
    table: &'t mut TypeTable,
    received: &'t DefinitionSet,
    /// The definitions that the batch needs and the receiver lacks.
    missing: HashSet<u32>,
    rows: PageStreams,
    time_bits: Vec<(u64, u32)>,
    trace_ids: WrittenIds<[u8; 16]>,
    span_ids: WrittenIds<[u8; 8]>,
    /// The last start of each trace, and of the batch.
    trace_starts: Vec<u64>,
    last_start: u64,
    /// The hash and the position of each string that the batch spells out.
    strings: HashTable<(u32, u32, &'a [u8])>,
    shredded: ShreddedSpan<'a>,
}

impl<'t, 'a> BatchEncoder<'t, 'a> {
    /// For about so many `spans`, and a receiver that has `received` some definitions of the table.
    pub fn new(table: &'t mut TypeTable, received: &'t DefinitionSet, spans: usize) -> Self {
        let stream = |bytes_each: usize| Vec::with_capacity(spans * bytes_each);
        BatchEncoder {
            table,
            received,
            missing: HashSet::new(),
            rows: PageStreams { codes: stream(32), text: stream(32), plain: stream(32) },
            time_bits: Vec::with_capacity(2 * spans),
            trace_ids: WrittenIds(HashMap::with_capacity(spans / 2)),
            span_ids: WrittenIds(HashMap::with_capacity(2 * spans)),
            trace_starts: Vec::new(),
            last_start: 0,
            strings: HashTable::with_capacity(2 * spans),
            shredded: ShreddedSpan::default(),
        }
    }

    /// Appends encoded spans that have one resource and one scope.
    ///
    /// # Errors
    /// [`BlockError::NotOtlp`] if a span is damaged or lacks an ID. The batch is then unusable.
    pub fn push_run(
        &mut self,
        resource: SpanEnvelope<'_>,
        scope: SpanEnvelope<'_>,
        mut spans: impl ExactSizeIterator<Item = &'a [u8]>,
    ) -> Result<(), BlockError> {
        for envelope in [resource, scope] {
            let number = self.table.intern_envelope(envelope);
            self.require(number);
            put_varint(&mut self.rows.codes, number.into());
        }
        put_varint(&mut self.rows.codes, spans.len() as u64);
        let mut shredded = std::mem::take(&mut self.shredded);
        spans.try_for_each(|span| self.push_span(span, &mut shredded))?;
        self.shredded = shredded;
        Ok(())
    }

    #[inline]
    fn push_span(
        &mut self,
        raw: &'a [u8],
        shredded: &mut ShreddedSpan<'a>,
    ) -> Result<(), BlockError> {
        let outline = SpanOutline::parse(raw).ok_or(WireError::Truncated)?;
        let shape = shredded.shred(&mut self.table.shapes, raw, &outline.columnar)?;
        let shape = shape.ok_or(BlockError::Limit { what: "shapes in a batch", limit: 0 })?;
        let span = UntypedSpan { shape, shredded, outline: &outline, length: raw.len() };
        let span_type = self.table.find_type(&span);
        self.require(span_type.number);
        put_varint(&mut self.rows.codes, span_type.number.into());
        self.put_ids_and_times(&outline.columnar);
        let mut size = raw.len();
        for (at, (field, value)) in span.values().enumerate() {
            match value {
                _ if !span_type.is_open(at) => {}
                ShreddedValue::Bytes(bytes) => {
                    self.put_string(field, bytes);
                    size -= bytes.len();
                }
                ShreddedValue::Int(number) => self.put_number(field, number),
                ShreddedValue::Empty => {}
            }
        }
        put_varint(
            &mut self.rows.codes,
            zigzag(i64::from(to_u32(size)) - i64::from(span_type.size)),
        );
        Ok(())
    }

    #[inline]
    fn put_ids_and_times(&mut self, span: &ColumnarFields) {
        let trace = self.trace_ids.put(span.trace_id, &mut self.rows);
        self.span_ids.put(span.span_id, &mut self.rows);
        if let Some(parent) = span.parent {
            self.span_ids.put(parent, &mut self.rows);
        }
        if trace == self.trace_starts.len() {
            self.trace_starts.push(self.last_start);
        }
        let before = std::mem::replace(&mut self.trace_starts[trace], span.start);
        self.last_start = span.start;
        let [start, duration] =
            [span.start.abs_diff(before), span.end - span.start].map(VaryingNumber::new);
        put_varint(
            &mut self.rows.codes,
            2 * u64::from(start.code) + u64::from(span.start < before),
        );
        put_varint(&mut self.rows.codes, duration.code.into());
        self.time_bits.extend([start.bits, duration.bits]);
    }

    #[inline]
    fn put_number(&mut self, field: u32, number: i64) {
        match self.table.shapes.shapes().fields()[field as usize].encoding {
            FieldEncoding::Double => self.rows.plain.extend_from_slice(&number.to_le_bytes()),
            _ => put_varint(&mut self.rows.codes, zigzag(number)),
        }
    }

    #[inline]
    fn put_string(&mut self, field: u32, value: &'a [u8]) {
        let code = self.choose_code(field, value);
        put_varint(&mut self.rows.codes, code.to_number());
        match code {
            StringCode::Text => {
                put_varint(&mut self.rows.codes, value.len() as u64);
                self.rows.text.extend_from_slice(value);
            }
            StringCode::Hex => {
                put_varint(&mut self.rows.codes, value.len() as u64 / 2);
                hex_id::put_id(&mut self.rows.plain, value);
            }
            StringCode::Uuid => hex_id::put_id(&mut self.rows.plain, value),
            StringCode::Earlier(_) => {}
            StringCode::Constant(number) => self.require(number),
        }
    }

    #[inline]
    fn choose_code(&mut self, field: u32, value: &'a [u8]) -> StringCode {
        let (hash, count) = (self.table.hash(field, value), to_u32(self.strings.len()));
        // An ID only repeats while its request lasts, so it is never a constant.
        let code = hex_id::classify(value);
        if code == StringCode::Text
            && let Some(number) = self.table.find_constant(field, hash, value)
        {
            return StringCode::Constant(number);
        }
        let is_same = |known: &(u32, u32, &[u8])| known.0 == hash && bytes_equal(known.2, value);
        if let Some((_, position, _)) = self.strings.find(widen_hash(hash), is_same) {
            return StringCode::Earlier(count - 1 - position);
        }
        if code == StringCode::Text
            && let Some(number) = self.table.count_string(field, hash, value)
        {
            return StringCode::Constant(number);
        }
        self.strings.insert_unique(widen_hash(hash), (hash, count, value), |it| widen_hash(it.0));
        code
    }

    /// Notes that the batch uses a definition.
    #[inline]
    fn require(&mut self, number: u32) {
        if !self.received.contains(number) {
            self.add_missing(number);
        }
    }

    fn add_missing(&mut self, number: u32) {
        if number != OPEN && self.missing.insert(number) {
            for at in 0..self.table.definitions.references(number).len() {
                self.require(self.table.definitions.references(number)[at]);
            }
        }
    }

    pub fn finish(self) -> EncodedBatch {
        let mut definitions = Vec::from_iter(self.missing);
        definitions.sort_unstable();
        let (mut streams, mut bits) = (PageStreams::default(), Vec::new());
        self.table.definitions.write(&definitions, &mut streams);
        streams.codes.extend_from_slice(&self.rows.codes);
        streams.text.extend_from_slice(&self.rows.text);
        streams.plain = self.rows.plain;
        put_varying_bits(&mut bits, self.time_bits.into_iter());
        EncodedBatch { table: self.table.id, definitions, streams, bits }
    }
}

/// A typed batch before its compression, which does not need the table.
#[derive(Debug)]
pub struct EncodedBatch {
    table: u64,
    /// The numbers of the definitions that it carries.
    pub definitions: Vec<u32>,
    streams: PageStreams,
    bits: Vec<u8>,
}

impl EncodedBatch {
    /// The stored form.
    ///
    /// # Errors
    /// [`BlockError::Engine`] if the compressor fails.
    pub fn compress(&self) -> Result<Vec<u8>, BlockError> {
        let mut out = self.table.to_le_bytes().to_vec();
        for raw in [&self.streams.codes, &self.streams.text] {
            put_varint(&mut out, raw.len() as u64);
            put_bytes(
                &mut out,
                &COMPRESSOR.with_borrow_mut(|zstd| zstd.compress(raw, ZSTD_LEVEL))?,
            );
        }
        put_bytes(&mut out, &self.bits);
        put_bytes(&mut out, &self.streams.plain);
        out.extend_from_slice(&crc32c::crc32c(&out).to_le_bytes());
        out.shrink_to_fit();
        Ok(out)
    }
}
