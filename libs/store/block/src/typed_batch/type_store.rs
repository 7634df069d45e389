//! The definitions that a receiver has got from the senders of one tenant.

use std::hash::Hasher as _;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use hashbrown::HashMap;

use super::definition::{DefinitionKind, OPEN};
use super::{SECTION, TypedValue};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::encoding::hash::{table_hash, table_hasher};
use crate::error::BlockError;
use crate::page::{ColumnType, FieldEncoding, ShapeField};

/// The maximum size of a batch as OTLP, and of each of its streams. Distributors send far smaller ones.
pub(super) const BATCH_BYTES_MAX: usize = 256 << 20;

static NEXT_STORE_ID: AtomicU64 = AtomicU64::new(1);

pub(super) const fn corrupt(reason: &'static str) -> BlockError {
    BlockError::corrupt(SECTION, reason)
}

/// The definitions of the typed batches that one tenant's senders have sent so far. Each has an *ordinal*
/// among those of its kind.
#[derive(Debug)]
pub struct TypeStore {
    /// Tells a span table whether the ordinals that it has seen still have their meaning.
    pub(super) id: u64,
    seed: u64,
    /// By the ID of the sender's table.
    pub(super) ordinals: HashMap<u64, DefinitionOrdinals>,
    contents: Vec<u8>,
    constants: Vec<ReceivedConstant>,
    pub(super) fields: Vec<ShapeField>,
    pub(super) shapes: Vec<ReceivedShape>,
    pub(super) types: Vec<ReceivedType>,
    pub(super) envelopes: Vec<ReceivedEnvelope>,
    bytes: usize,
}

/// The ordinals of one sender's definitions, by their numbers.
#[derive(Debug, Default)]
pub(super) struct DefinitionOrdinals(HashMap<u32, (DefinitionKind, u32)>);

impl DefinitionOrdinals {
    #[inline]
    pub(super) fn get(&self, kind: DefinitionKind, number: u32) -> Result<u32, BlockError> {
        match self.0.get(&number) {
            Some((its_kind, ordinal)) if *its_kind == kind => Ok(*ordinal),
            _ => Err(corrupt("a definition is missing")),
        }
    }
}

#[derive(Debug)]
struct ReceivedConstant {
    content: Range<usize>,
    hash: u64,
}

#[derive(Debug)]
pub(super) struct ReceivedShape {
    /// The ordinals of its fields.
    pub(super) steps: Box<[u32]>,
    /// A hash of its fields, which does not depend on how a sender numbers them.
    hash: u64,
    /// No span of this shape is smaller.
    length_min: usize,
}

#[derive(Debug)]
pub(super) struct ReceivedType {
    pub(super) shape: u32,
    pub(super) kind: i32,
    pub(super) status: i32,
    pub(super) has_parent: bool,
    pub(super) size: u32,
    /// No span of this type is smaller without its open strings.
    pub(super) size_min: usize,
    /// The sum of the hashes of its shape and its constants.
    pub(super) hash: u64,
    /// One for each field of the shape that has a value.
    pub(super) slots: Box<[TypeSlot]>,
}

/// What a type says about one field.
#[derive(Debug, Clone, Copy)]
pub(super) enum TypeSlot {
    /// The ordinal of a constant.
    String(u32),
    Number(i32),
    OpenString,
    OpenInt,
    OpenDouble,
}

#[derive(Debug)]
pub(super) struct ReceivedEnvelope {
    pub(super) message: Box<[u8]>,
    pub(super) schema_url: Box<str>,
    /// Of both.
    pub(super) hash: u64,
}

fn push<T>(all: &mut Vec<T>, new: T) -> u32 {
    all.push(new);
    to_u32(all.len() - 1)
}

impl TypeStore {
    /// `seed` goes into the fingerprints of spans, and should not be guessable by senders.
    pub fn new(seed: u64) -> TypeStore {
        TypeStore {
            id: NEXT_STORE_ID.fetch_add(1, Ordering::Relaxed),
            seed,
            ordinals: HashMap::new(),
            contents: Vec::new(),
            constants: Vec::new(),
            fields: Vec::new(),
            shapes: Vec::new(),
            types: Vec::new(),
            envelopes: Vec::new(),
            bytes: 0,
        }
    }

    /// The approximate memory use in bytes.
    pub const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub(super) fn constant(&self, ordinal: u32) -> &[u8] {
        &self.contents[self.constants[ordinal as usize].content.clone()]
    }

    /// The hash of the value at a position of a span. Those of a span are added up, so their sum is the same
    /// whichever of them its type has.
    #[inline]
    pub(super) fn value_hash(&self, position: usize, value: TypedValue<'_>) -> u64 {
        let mut hasher = table_hasher(self.seed);
        hasher.write_usize(position);
        hasher.write_u64(match value {
            TypedValue::Number(number) => number.cast_unsigned(),
            TypedValue::Text(text) => table_hash(self.seed, text),
            TypedValue::Constant(ordinal) => self.constants[ordinal as usize].hash,
        });
        hasher.finish()
    }

    /// Reads the definitions at the beginning of a batch from the table `table`.
    pub(super) fn read_definitions(
        &mut self,
        table: u64,
        codes: &mut SectionReader<'_>,
        text: &mut SectionReader<'_>,
    ) -> Result<(), BlockError> {
        let mut ordinals = self.ordinals.remove(&table).unwrap_or_default();
        let read = self.read_into(&mut ordinals, codes, text);
        self.ordinals.insert(table, ordinals);
        read
    }

    fn read_into(
        &mut self,
        ordinals: &mut DefinitionOrdinals,
        codes: &mut SectionReader<'_>,
        text: &mut SectionReader<'_>,
    ) -> Result<(), BlockError> {
        const OVERHEAD_BYTES: usize = 64;
        let (mut number, mut references, bytes_before) = (OPEN, Vec::new(), self.bytes);
        for _ in 0..codes.count(4)? {
            number = number.saturating_add(codes.varint_u32()?);
            let kind =
                DefinitionKind::from_code(codes.u8()?).ok_or(corrupt("a kind is unknown"))?;
            references.clear();
            for _ in 0..codes.count(1)? {
                references.push(codes.varint_u32()?);
            }
            let content = text.take(codes.varint_u32()? as usize)?;
            // Batches that were on their way together carry the same definitions.
            if ordinals.0.contains_key(&number) {
                continue;
            }
            let ordinal = match kind {
                DefinitionKind::Constant => self.add_constant(content),
                DefinitionKind::Field => self.add_field(content)?,
                DefinitionKind::Shape => self.add_shape(&references, ordinals)?,
                DefinitionKind::Type => self.add_type(&references, content, ordinals)?,
                DefinitionKind::Envelope => self.add_envelope(&references, ordinals)?,
            };
            ordinals.0.insert(number, (kind, ordinal));
            self.bytes += OVERHEAD_BYTES + content.len() + references.len() * size_of::<TypeSlot>();
            if self.bytes - bytes_before > 4 * BATCH_BYTES_MAX {
                return Err(corrupt("its definitions are too large"));
            }
        }
        Ok(())
    }

    fn add_constant(&mut self, value: &[u8]) -> u32 {
        let content = self.contents.len()..self.contents.len() + value.len();
        self.contents.extend_from_slice(value);
        push(&mut self.constants, ReceivedConstant { content, hash: table_hash(self.seed, value) })
    }

    fn add_field(&mut self, content: &[u8]) -> Result<u32, BlockError> {
        let mut reader = SectionReader::new(SECTION, content);
        let encoding =
            FieldEncoding::from_code(reader.u8()?).ok_or(corrupt("a form is unknown"))?;
        let field =
            ShapeField { encoding, in_event: reader.u8()? != 0, name: reader.rest().into() };
        Ok(push(&mut self.fields, field))
    }

    fn add_shape(
        &mut self,
        fields: &[u32],
        ordinals: &DefinitionOrdinals,
    ) -> Result<u32, BlockError> {
        let steps = fields.iter().map(|field| ordinals.get(DefinitionKind::Field, *field));
        let steps = steps.collect::<Result<Box<[u32]>, _>>()?;
        let (mut hash, mut length_min) = (self.seed, steps.len());
        for ShapeField { encoding, in_event, name } in
            steps.iter().map(|at| &self.fields[*at as usize])
        {
            hash = table_hash(hash ^ ((*encoding as u64) << 1 | u64::from(*in_event)), name);
            length_min += name.len();
            if length_min > BATCH_BYTES_MAX {
                return Err(corrupt("a shape is too large"));
            }
        }
        Ok(push(&mut self.shapes, ReceivedShape { steps, hash, length_min }))
    }

    fn add_type(
        &mut self,
        references: &[u32],
        content: &[u8],
        ordinals: &DefinitionOrdinals,
    ) -> Result<u32, BlockError> {
        let mut numbers = references.iter().copied();
        let mut next = || numbers.next().ok_or(corrupt("a type does not fit its shape"));
        let shape = ordinals.get(DefinitionKind::Shape, next()?)?;
        let &ReceivedShape { ref steps, mut hash, length_min: mut size_min } =
            &self.shapes[shape as usize];
        let mut slots = Vec::with_capacity(references.len());
        let encodings = steps.iter().map(|at| self.fields[*at as usize].encoding);
        for encoding in encodings.filter(|it| it.column_type() != ColumnType::Empty) {
            let (is_string, number) = (encoding.column_type() == ColumnType::Bytes, next()?);
            if number == OPEN {
                slots.push(match encoding {
                    _ if is_string => TypeSlot::OpenString,
                    FieldEncoding::Double => TypeSlot::OpenDouble,
                    _ => TypeSlot::OpenInt,
                });
                continue;
            }
            let ordinal = ordinals.get(DefinitionKind::Constant, number)?;
            let (slot, value) = if is_string {
                size_min += self.constant(ordinal).len();
                (TypeSlot::String(ordinal), TypedValue::Constant(ordinal))
            } else {
                let number = self.constant(ordinal).try_into().ok().map(i64::from_le_bytes);
                let number = number.and_then(|number| i32::try_from(number).ok());
                let number = number.ok_or(corrupt("a number is malformed"))?;
                (TypeSlot::Number(number), TypedValue::Number(number.into()))
            };
            hash = hash.wrapping_add(self.value_hash(slots.len(), value));
            slots.push(slot);
        }
        let mut reader = SectionReader::new(SECTION, content);
        let new = ReceivedType {
            shape,
            kind: reader.varint_u32()?.cast_signed(),
            status: reader.varint_u32()?.cast_signed(),
            has_parent: reader.varint_u32()? != 0,
            size: reader.varint_u32()?,
            size_min,
            hash,
            slots: slots.into(),
        };
        Ok(push(&mut self.types, new))
    }

    fn add_envelope(
        &mut self,
        pieces: &[u32],
        ordinals: &DefinitionOrdinals,
    ) -> Result<u32, BlockError> {
        let piece = |number: &u32| {
            ordinals.get(DefinitionKind::Constant, *number).map(|ordinal| self.constant(ordinal))
        };
        let pieces = pieces.iter().map(piece).collect::<Result<Vec<_>, _>>()?;
        let length: usize = pieces.iter().map(|piece| piece.len()).sum();
        let parts = pieces.split_first().filter(|_| length <= BATCH_BYTES_MAX);
        let (schema_url, message) = parts.ok_or(corrupt("a resource or a scope is malformed"))?;
        let schema_url = str::from_utf8(schema_url).map_err(|_| corrupt("a URL is not UTF-8"))?;
        let message = message.concat();
        let hash = table_hash(table_hash(self.seed, schema_url.as_bytes()), &message);
        let new = ReceivedEnvelope { message: message.into(), schema_url: schema_url.into(), hash };
        self.bytes += length;
        Ok(push(&mut self.envelopes, new))
    }
}
