//! Reads typed batches.

use std::hash::Hasher as _;
use std::ops::Range;

use bytes::Bytes;
use clew_model::wire::unzigzag;

use super::definition::DefinitionKind;
use super::type_store::{
    BATCH_BYTES_MAX, DefinitionOrdinals, ReceivedType, TypeSlot, TypeStore, corrupt,
};
use super::{NEW_ID, SECTION, StringCode, hex_id};
use crate::encoding::codec::{Decompressor, SectionReader, to_u32, verify_checksum};
use crate::encoding::hash::table_hasher;
use crate::encoding::varying_number::VaryingNumberReader;
use crate::error::BlockError;
use crate::page::{
    AttributeSelection, ColumnarFields, FieldValueSource, ShapeField, SpanOutline, assemble_span,
};
use crate::term::{kind_byte, status_byte};

/// The rows of a typed batch. They refer to the store that has their definitions.
#[derive(Debug)]
pub struct DecodedBatch<'s> {
    store: &'s TypeStore,
    /// The ordinals of a resource and a scope, and the number of the rows that have them.
    runs: Vec<([u32; 2], usize)>,
    rows: Vec<DecodedRow>,
    open_values: Vec<OpenValue>,
    /// The strings that the batch spells out.
    text: Vec<u8>,
}

#[derive(Debug)]
struct DecodedRow {
    columnar: ColumnarFields,
    span_type: u32,
    /// Its size as OTLP.
    length: u32,
    first_open_value: u32,
}

#[derive(Debug, Clone)]
enum OpenValue {
    Number(i64),
    Constant(u32),
    Text(Range<u32>),
}

/// A resource or a scope: its message and its schema URL.
type EnvelopeRef<'a> = (&'a [u8], &'a str);

impl TypeStore {
    /// Keeps the new definitions of a typed batch, and decodes its rows.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] if the batch is damaged, or needs a definition that this store never got.
    pub fn decode(&mut self, stored: &[u8]) -> Result<DecodedBatch<'_>, BlockError> {
        let (stored, crc32c) = stored.split_last_chunk().ok_or(corrupt("it ends too early"))?;
        verify_checksum(SECTION, stored, u32::from_le_bytes(*crc32c))?;
        let mut reader = SectionReader::new(SECTION, stored);
        let table = reader.u64()?;
        let (codes, text) = (decompress(&mut reader)?, decompress(&mut reader)?);
        let [mut codes, mut text] = [&codes, &text].map(|raw| SectionReader::new(SECTION, raw));
        let (bits, plain) = (reader.bytes()?, reader.bytes()?);
        reader.finish()?;
        self.read_definitions(table, &mut codes, &mut text)?;
        // Most rows have a span ID in `plain`.
        let rows = plain.len() / 16;
        let batch = DecodedBatch {
            store: self,
            runs: Vec::new(),
            rows: Vec::with_capacity(rows),
            open_values: Vec::with_capacity(4 * rows),
            text: Vec::with_capacity(text.remaining() + plain.len()),
        };
        let rows = RowReader {
            batch,
            ordinals: &self.ordinals[&table],
            codes,
            text,
            plain: SectionReader::new(SECTION, plain),
            bits: VaryingNumberReader::new(bits),
            traces: Vec::new(),
            span_ids: Vec::with_capacity(2 * rows),
            strings: Vec::with_capacity(2 * rows),
            otlp_bytes: 0,
        };
        rows.read()
    }
}

fn decompress(reader: &mut SectionReader<'_>) -> Result<Bytes, BlockError> {
    match reader.varint_u32()? as usize {
        length @ ..=BATCH_BYTES_MAX => {
            Decompressor::default().decompress(SECTION, reader.bytes()?, length)
        }
        _ => Err(corrupt("a stream is too long")),
    }
}

/// Reads the rows of one batch.
struct RowReader<'s, 'a> {
    batch: DecodedBatch<'s>,
    ordinals: &'s DefinitionOrdinals,
    codes: SectionReader<'a>,
    text: SectionReader<'a>,
    plain: SectionReader<'a>,
    bits: VaryingNumberReader<'a>,
    /// The ID and the last start of each trace.
    traces: Vec<([u8; 16], u64)>,
    span_ids: Vec<[u8; 8]>,
    /// Where each string that was spelled out lies in the text of the batch.
    strings: Vec<Range<u32>>,
    otlp_bytes: usize,
}

/// The position of the entry that is `back` from the end of a list.
#[inline]
fn position_back<T>(all: &[T], back: u32) -> Result<usize, BlockError> {
    all.len().checked_sub(back as usize).ok_or(corrupt("it refers to a value before its first"))
}

impl<'s> RowReader<'s, '_> {
    fn read(mut self) -> Result<DecodedBatch<'s>, BlockError> {
        while self.codes.remaining() > 0 {
            let mut envelope =
                || self.ordinals.get(DefinitionKind::Envelope, self.codes.varint_u32()?);
            let (envelopes, rows) = ([envelope()?, envelope()?], self.codes.count(1)?);
            self.batch.runs.push((envelopes, rows));
            (0..rows).try_for_each(|_| self.read_row())?;
        }
        self.text.finish()?;
        self.plain.finish()?;
        match self.bits.is_at_end() {
            true => Ok(self.batch),
            false => Err(corrupt("its times do not fit their bits")),
        }
    }

    #[inline]
    fn read_row(&mut self) -> Result<(), BlockError> {
        let ordinal = self.ordinals.get(DefinitionKind::Type, self.codes.varint_u32()?)?;
        let span_type = &self.batch.store.types[ordinal as usize];
        let trace = self.read_trace()?;
        let span_id = self.read_span_id()?;
        let parent = span_type.has_parent.then(|| self.read_span_id()).transpose()?;
        let (code, (trace_id, start)) = (self.codes.short_varint()?, &mut self.traces[trace]);
        let distance = self.bits.read(code / 2);
        *start = start.wrapping_add(if code % 2 == 1 { distance.wrapping_neg() } else { distance });
        let columnar = ColumnarFields {
            trace_id: *trace_id,
            span_id,
            parent,
            start: *start,
            end: start.saturating_add(self.bits.read(self.codes.short_varint()?)),
            kind: kind_byte(span_type.kind),
            status: status_byte(span_type.status),
        };
        let (first_open_value, mut open_bytes) = (to_u32(self.batch.open_values.len()), 0);
        for slot in &span_type.slots {
            let value = match slot {
                TypeSlot::OpenString => self.read_string(&mut open_bytes)?,
                TypeSlot::OpenInt => OpenValue::Number(unzigzag(self.codes.short_varint()?)),
                TypeSlot::OpenDouble => OpenValue::Number(self.plain.u64()?.cast_signed()),
                TypeSlot::String(_) | TypeSlot::Number(_) => continue,
            };
            self.batch.open_values.push(value);
        }
        let size = i64::from(span_type.size).saturating_add(unzigzag(self.codes.short_varint()?));
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        // A forged size must not hide what the row expands to.
        self.otlp_bytes = self.otlp_bytes.saturating_add(size.max(span_type.size_min));
        self.otlp_bytes = self.otlp_bytes.saturating_add(open_bytes);
        if self.otlp_bytes > BATCH_BYTES_MAX {
            return Err(corrupt("its spans are too large"));
        }
        let length = to_u32(size + open_bytes);
        self.batch.rows.push(DecodedRow { columnar, span_type: ordinal, length, first_open_value });
        Ok(())
    }

    /// Returns the position of the trace.
    #[inline]
    fn read_trace(&mut self) -> Result<usize, BlockError> {
        let code = self.codes.varint_u32()?;
        if code == NEW_ID {
            let start = self.batch.rows.last().map_or(0, |row| row.columnar.start);
            self.traces.push((self.plain.array()?, start));
        }
        position_back(&self.traces, code.max(1))
    }

    #[inline]
    fn read_span_id(&mut self) -> Result<[u8; 8], BlockError> {
        let code = self.codes.varint_u32()?;
        if code == NEW_ID {
            self.span_ids.push(self.plain.array()?);
        }
        Ok(self.span_ids[position_back(&self.span_ids, code.max(1))?])
    }

    /// Adds the length of the string to `bytes`.
    #[inline]
    fn read_string(&mut self, bytes: &mut usize) -> Result<OpenValue, BlockError> {
        let (text, mut back) = (&mut self.batch.text, 0);
        let start = to_u32(text.len());
        match StringCode::from_number(self.codes.varint_u32()?) {
            StringCode::Constant(number) => {
                let ordinal = self.ordinals.get(DefinitionKind::Constant, number)?;
                *bytes += self.batch.store.constant(ordinal).len();
                return Ok(OpenValue::Constant(ordinal));
            }
            StringCode::Earlier(distance) => back = distance + 1,
            StringCode::Text => {
                text.extend_from_slice(self.text.take(self.codes.varint_u32()? as usize)?)
            }
            StringCode::Hex => {
                hex_id::put_digits(text, self.plain.take(self.codes.varint_u32()? as usize)?)
            }
            StringCode::Uuid => hex_id::put_uuid(text, &self.plain.array()?),
        }
        if back == 0 {
            self.strings.push(start..to_u32(text.len()));
        }
        let range = self.strings[position_back(&self.strings, back.max(1))?].clone();
        *bytes += range.len();
        Ok(OpenValue::Text(range))
    }
}

impl DecodedBatch<'_> {
    /// Each resource and scope, with the number of consecutive spans that have them.
    pub(crate) fn runs(&self) -> impl Iterator<Item = ([EnvelopeRef<'_>; 2], usize)> {
        let envelope = |ordinal: u32| {
            let envelope = &self.store.envelopes[ordinal as usize];
            (&*envelope.message, &*envelope.schema_url)
        };
        self.runs.iter().map(move |(envelopes, rows)| (envelopes.map(envelope), *rows))
    }

    /// The ID of its store, and the ordinals that the resource and the scope of a run have there.
    #[inline]
    pub(crate) fn envelope_ordinals(&self, run: usize) -> (u64, [u32; 2]) {
        (self.store.id, self.runs[run].0)
    }

    /// A hash of the resource and the scope of a run, which depends on the seed of the store as well.
    #[inline]
    pub(crate) fn envelope_hash(&self, run: usize, seed: u64) -> u64 {
        let mut hasher = table_hasher(seed);
        self.runs[run]
            .0
            .iter()
            .for_each(|at| hasher.write_u64(self.store.envelopes[*at as usize].hash));
        hasher.finish()
    }

    /// The span at a position that exists.
    #[inline]
    pub(crate) fn span(&self, at: usize) -> TypedSpan<'_> {
        TypedSpan { batch: self, row: &self.rows[at] }
    }
}

/// One span of a typed batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TypedSpan<'a> {
    batch: &'a DecodedBatch<'a>,
    row: &'a DecodedRow,
}

/// The value of one field of a typed span.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TypedValue<'a> {
    Number(i64),
    Text(&'a [u8]),
    /// The ordinal of a constant in its store.
    Constant(u32),
}

impl<'a> TypedSpan<'a> {
    /// The ID of the store that its shape and constants are numbered by.
    pub(crate) const fn store_id(&self) -> u64 {
        self.batch.store.id
    }

    /// Its size as OTLP.
    pub(crate) const fn length(&self) -> usize {
        self.row.length as usize
    }

    pub(crate) const fn trace_id(&self) -> [u8; 16] {
        self.row.columnar.trace_id
    }

    #[inline]
    fn span_type(&self) -> &'a ReceivedType {
        &self.batch.store.types[self.row.span_type as usize]
    }

    #[inline]
    pub(crate) fn outline(&self) -> SpanOutline {
        let span_type = self.span_type();
        SpanOutline { columnar: self.row.columnar, kind: span_type.kind, status: span_type.status }
    }

    /// The ordinal of its shape in the store.
    #[inline]
    pub(crate) fn shape(&self) -> u32 {
        self.span_type().shape
    }

    fn steps(&self) -> &'a [u32] {
        &self.batch.store.shapes[self.shape() as usize].steps
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = &'a ShapeField> + use<'a> {
        let fields = &self.batch.store.fields;
        self.steps().iter().map(move |step| &fields[*step as usize])
    }

    #[inline]
    pub(crate) fn constant(&self, ordinal: u32) -> &'a [u8] {
        self.batch.store.constant(ordinal)
    }

    /// The values of those of its fields that have one.
    #[inline]
    pub(crate) fn values(&self) -> impl Iterator<Item = TypedValue<'a>> + use<'a> {
        let mut open = self.open_values();
        self.span_type().slots.iter().map_while(move |slot| match *slot {
            TypeSlot::String(ordinal) => Some(TypedValue::Constant(ordinal)),
            TypeSlot::Number(number) => Some(TypedValue::Number(number.into())),
            TypeSlot::OpenString | TypeSlot::OpenInt | TypeSlot::OpenDouble => open.next(),
        })
    }

    /// Its open values, and then those of later spans.
    #[inline]
    fn open_values(&self) -> impl Iterator<Item = TypedValue<'a>> + use<'a> {
        let DecodedBatch { open_values, text, .. } = self.batch;
        open_values[self.row.first_open_value as usize..].iter().map(|value| match value {
            OpenValue::Number(number) => TypedValue::Number(*number),
            OpenValue::Constant(ordinal) => TypedValue::Constant(*ordinal),
            OpenValue::Text(at) => TypedValue::Text(&text[at.start as usize..at.end as usize]),
        })
    }

    /// Two hashes: of its IDs, and of all that it has. They depend on the seed of the store, but not on
    /// which values its sender has made constants.
    pub(crate) fn hashes(&self, ids_seed: u64, seed: u64) -> [u64; 2] {
        let (span_type, span) = (self.span_type(), &self.row.columnar);
        let is_open = |slot: &TypeSlot| !matches!(slot, TypeSlot::String(_) | TypeSlot::Number(_));
        let positions = span_type.slots.iter().enumerate().filter(|(_, slot)| is_open(slot));
        let values = positions.zip(self.open_values());
        let values = values.map(|((at, _), value)| self.batch.store.value_hash(at, value));
        let values = values.fold(span_type.hash, u64::wrapping_add);
        let (mut ids, mut all) = (table_hasher(ids_seed), table_hasher(seed));
        ids.write_u128(u128::from_le_bytes(span.trace_id));
        ids.write_u64(u64::from_le_bytes(span.span_id));
        let parent = u64::from_le_bytes(span.parent.unwrap_or_default());
        let outcome = u16::from_le_bytes([span.kind, span.status]).into();
        for number in [ids.finish(), parent, span.start, span.end, outcome, values] {
            all.write_u64(number);
        }
        [ids.finish(), all.finish()]
    }

    /// The span as OTLP, unless its type is malformed.
    pub(crate) fn to_otlp(self) -> Option<Vec<u8>> {
        let (mut out, fields) = (Vec::with_capacity(self.length()), &self.batch.store.fields);
        let values = self.values();
        let (mut values, all) = (TypedValueSource { span: self, values }, AttributeSelection::All);
        assemble_span(&mut out, self.steps(), fields, all, &self.row.columnar, &mut values).ok()?;
        Some(out)
    }
}

struct TypedValueSource<'a, Values> {
    span: TypedSpan<'a>,
    values: Values,
}

impl<'a, Values: Iterator<Item = TypedValue<'a>>> FieldValueSource
    for TypedValueSource<'a, Values>
{
    type String = &'a [u8];

    fn next_string(&mut self, _: u32) -> Result<&'a [u8], BlockError> {
        match self.values.next() {
            Some(TypedValue::Text(text)) => Ok(text),
            Some(TypedValue::Constant(ordinal)) => Ok(self.span.constant(ordinal)),
            _ => Err(corrupt("a string is missing")),
        }
    }

    fn next_int(&mut self, _: u32) -> Result<i64, BlockError> {
        match self.values.next() {
            Some(TypedValue::Number(number)) => Ok(number),
            _ => Err(corrupt("a number is missing")),
        }
    }
}
