//! What a sender has learned about the spans of one tenant.
//!
//! Spans with the same shape, name, kind and status have one type. It begins with the values of the first
//! such span as constants. When a later one differs, a new type replaces it, which leaves these values open.

use std::hash::Hasher as _;

use clew_model::wire::{ProtobufReader, put_varint};
use hashbrown::{HashMap, HashTable};

use super::definition::{DefinitionKind, Definitions, OPEN};
use super::{SpanEnvelope, StringCode, hex_id};
use crate::encoding::codec::to_u32;
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::{table_hash, table_hasher};
use crate::page::{FieldEncoding, ShreddedSpan, ShreddedValue, SpanOutline, SpanShapesBuilder};
use crate::term::store::{shorten_hash, widen_hash};

/// Longer values would soon fill the table.
const CONSTANT_BYTES_MAX: usize = 16 << 10;

/// An open string becomes a constant in the batch that brings its count to this.
const BATCHES_MIN: u8 = 3;

/// When this many open strings are being counted, the counts start again.
const CANDIDATES_MAX: usize = 50_000;

/// Stands for the field of the constants that resources and scopes are made of.
const ENVELOPE_FIELD: u32 = u32::MAX;

/// The definitions of one sender for one tenant. It only grows, so its owner replaces it when it is too large.
#[derive(Debug)]
pub struct TypeTable {
    pub(super) id: u64,
    seed: u64,
    pub(super) shapes: SpanShapesBuilder,
    pub(super) definitions: Definitions,
    /// By the ordinal of the field.
    fields: Vec<LearnedField>,
    /// The number of each shape's definition.
    shape_numbers: Vec<u32>,
    /// The hash, the field and the number of each constant.
    constants: HashTable<(u32, u32, u32)>,
    /// The number of batches that had an open string, by its hash.
    candidates: HashMap<u32, u8>,
    types: HashMap<TypeKey, CurrentType>,
    /// By two hashes of their bytes. Comparing those instead would miss the CPU cache for each field.
    envelopes: HashMap<[u64; 2], u32>,
}

#[derive(Debug)]
struct LearnedField {
    number: u32,
    /// How often the second span of a type had the value of the first one, and how often another one.
    repeats: u32,
    changes: u32,
}

impl LearnedField {
    /// New types leave such a field open from the start, so that most are never replaced.
    const fn varies(&self) -> bool {
        self.changes > 2 + self.repeats / 4
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct TypeKey {
    shape: u32,
    name_hash: u32,
    kind: i32,
    status: i32,
    has_parent: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct CurrentType {
    pub(super) number: u32,
    /// The size of its first span as OTLP, without the open strings.
    pub(super) size: u32,
    constants: ValuePositions,
    /// The hash of its constants. Comparing them instead would miss the CPU cache for each. A span is only
    /// held against this one hash, so it is mistaken for its type once in 2^64.
    hash: u64,
    is_confirmed: bool,
}

impl CurrentType {
    #[inline]
    pub(super) fn is_open(&self, position: usize) -> bool {
        !self.constants.contains(position)
    }
}

/// Some positions among the first values of a span. Later values are always open.
#[derive(Debug, Clone, Copy, Default)]
struct ValuePositions(u64);

impl ValuePositions {
    const LEN_MAX: usize = u64::BITS as usize;

    #[inline]
    const fn contains(self, position: usize) -> bool {
        position < ValuePositions::LEN_MAX && self.0 >> position & 1 == 1
    }
}

/// A span whose type is wanted.
pub(super) struct UntypedSpan<'s, 'a> {
    pub(super) shape: u32,
    pub(super) shredded: &'s ShreddedSpan<'a>,
    pub(super) outline: &'s SpanOutline,
    pub(super) length: usize,
}

impl<'a> UntypedSpan<'_, 'a> {
    /// The fields that have a value, each with that.
    #[inline]
    pub(super) fn values(&self) -> impl Iterator<Item = (u32, ShreddedValue<'a>)> {
        let all = self.shredded.steps.iter().copied().zip(self.shredded.items.iter().copied());
        all.filter(|(_, value)| !matches!(value, ShreddedValue::Empty))
    }

    #[inline]
    fn hash(&self, seed: u64, positions: ValuePositions) -> u64 {
        let mut hasher = table_hasher(seed);
        for (_, (_, value)) in self.values().enumerate().filter(|(at, _)| positions.contains(*at)) {
            hasher.write_u64(with_content(value, |content| table_hash(seed, content)));
        }
        hasher.finish()
    }
}

#[inline]
fn with_content<R>(value: ShreddedValue<'_>, read: impl FnOnce(&[u8]) -> R) -> R {
    match value {
        ShreddedValue::Bytes(bytes) => read(bytes),
        ShreddedValue::Int(number) => read(&number.to_le_bytes()),
        ShreddedValue::Empty => read(&[]),
    }
}

impl TypeTable {
    /// Receivers tell the tables of their senders apart by `id`, which must be random. `seed` goes into hash
    /// tables, and should not be guessable by those who send the spans.
    pub fn new(id: u64, seed: u64) -> TypeTable {
        TypeTable {
            id,
            seed,
            shapes: SpanShapesBuilder::new(seed),
            definitions: Definitions::default(),
            fields: Vec::new(),
            shape_numbers: Vec::new(),
            constants: HashTable::new(),
            candidates: HashMap::new(),
            types: HashMap::new(),
            envelopes: HashMap::new(),
        }
    }

    pub const fn id(&self) -> u64 {
        self.id
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.shapes.memory_bytes()
            + self.definitions.memory_bytes()
            + size_of_val(&*self.fields)
            + size_of_val(&*self.shape_numbers)
            + self.constants.allocation_size()
            + self.candidates.allocation_size()
            + self.types.allocation_size()
            + self.envelopes.allocation_size()
    }

    /// A type whose constants the span has.
    #[inline]
    pub(super) fn find_type(&mut self, span: &UntypedSpan<'_, '_>) -> CurrentType {
        let fields = self.shapes.shapes().fields();
        let name =
            span.values().find(|(at, _)| fields[*at as usize].encoding == FieldEncoding::Name);
        let key = TypeKey {
            shape: span.shape,
            name_hash: name.map_or(0, |(at, name)| with_content(name, |it| self.hash(at, it))),
            kind: span.outline.kind,
            status: span.outline.status,
            has_parent: span.outline.columnar.parent.is_some(),
        };
        let Some(current) = self.types.get_mut(&key) else { return self.add_type(key, span, None) };
        let known = *current;
        current.is_confirmed = true;
        let fits = span.hash(self.seed, known.constants) == known.hash;
        if !known.is_confirmed {
            self.learn(span, known.number);
        }
        if fits { known } else { self.add_type(key, span, Some(known.number)) }
    }

    /// Counts which constants of a type its second span has too.
    #[cold]
    fn learn(&mut self, span: &UntypedSpan<'_, '_>, span_type: u32) {
        let slots = span.values().zip(&self.definitions.references(span_type)[1..]);
        for ((field, value), slot) in slots.filter(|(_, slot)| **slot != OPEN) {
            let is_same = with_content(value, |value| value == self.definitions.content(*slot));
            let LearnedField { repeats, changes, .. } = &mut self.fields[field as usize];
            *if is_same { repeats } else { changes } += 1;
        }
    }

    /// With `replaced`, the type keeps those constants of that one which the span has too.
    #[cold]
    fn add_type(
        &mut self,
        key: TypeKey,
        span: &UntypedSpan<'_, '_>,
        replaced: Option<u32>,
    ) -> CurrentType {
        self.define_new_shapes();
        let mut references = Vec::with_capacity(span.shredded.steps.len());
        references.push(self.shape_numbers[key.shape as usize]);
        let (mut constants, mut size) = (ValuePositions::default(), span.length);
        for (at, (field, value)) in span.values().enumerate() {
            let slot = with_content(value, |content| match replaced {
                Some(replaced) => {
                    let slot = self.definitions.references(replaced)[1 + at];
                    if self.definitions.content(slot) == content { slot } else { OPEN }
                }
                None if at < ValuePositions::LEN_MAX && self.may_be_constant(field, value) => {
                    self.intern_constant(field, content)
                }
                None => OPEN,
            });
            match (slot, value) {
                (OPEN, ShreddedValue::Bytes(bytes)) => size -= bytes.len(),
                (OPEN, _) => {}
                _ => constants.0 |= 1 << at,
            }
            references.push(slot);
        }
        let (mut content, size) = (Vec::with_capacity(16), to_u32(size));
        let outcome = [key.kind, key.status].map(i32::cast_unsigned);
        for number in outcome.into_iter().chain([key.has_parent.into(), size]) {
            put_varint(&mut content, number.into());
        }
        let number = self.definitions.add(DefinitionKind::Type, &references, &content);
        let (hash, is_confirmed) = (span.hash(self.seed, constants), replaced.is_some());
        let current = CurrentType { number, size, constants, hash, is_confirmed };
        self.types.insert(key, current);
        current
    }

    fn may_be_constant(&self, field: u32, value: ShreddedValue<'_>) -> bool {
        !self.fields[field as usize].varies()
            && match value {
                ShreddedValue::Bytes(text) => {
                    text.len() <= CONSTANT_BYTES_MAX && hex_id::classify(text) == StringCode::Text
                }
                ShreddedValue::Int(number) => i32::try_from(number).is_ok(),
                ShreddedValue::Empty => false,
            }
    }

    fn define_new_shapes(&mut self) {
        let shapes = self.shapes.shapes();
        for field in &shapes.fields()[self.fields.len()..] {
            let content = [&[field.encoding as u8, field.in_event.into()], &*field.name].concat();
            let number = self.definitions.add(DefinitionKind::Field, &[], &content);
            self.fields.push(LearnedField { number, repeats: 0, changes: 0 });
        }
        while let Some(steps) = shapes.shape(to_u32(self.shape_numbers.len())) {
            let fields = Vec::from_iter(steps.iter().map(|at| self.fields[*at as usize].number));
            self.shape_numbers.push(self.definitions.add(DefinitionKind::Shape, &fields, &[]));
        }
    }

    /// A value is a constant of one field, so that a receiver can keep its term.
    #[inline]
    pub(super) fn hash(&self, field: u32, value: &[u8]) -> u32 {
        shorten_hash(table_hash(self.seed ^ u64::from(field), value))
    }

    #[inline]
    pub(super) fn find_constant(&self, field: u32, hash: u32, value: &[u8]) -> Option<u32> {
        let found = self.constants.find(widen_hash(hash), |&(other, owner, number)| {
            (other, owner) == (hash, field) && bytes_equal(self.definitions.content(number), value)
        });
        found.map(|(.., number)| *number)
    }

    fn add_constant(&mut self, field: u32, hash: u32, value: &[u8]) -> u32 {
        let number = self.definitions.add(DefinitionKind::Constant, &[], value);
        self.constants
            .insert_unique(widen_hash(hash), (hash, field, number), |it| widen_hash(it.0));
        number
    }

    fn intern_constant(&mut self, field: u32, value: &[u8]) -> u32 {
        let hash = self.hash(field, value);
        self.find_constant(field, hash, value)
            .unwrap_or_else(|| self.add_constant(field, hash, value))
    }

    /// Records that a batch has this string. Once it is common, makes it a constant and returns its number.
    #[inline]
    pub(super) fn count_string(&mut self, field: u32, hash: u32, value: &[u8]) -> Option<u32> {
        if self.candidates.len() >= CANDIDATES_MAX {
            self.candidates.clear();
        }
        let batches = self.candidates.entry(hash).or_default();
        *batches = batches.saturating_add(1);
        let is_common = *batches >= BATCHES_MIN && value.len() <= CONSTANT_BYTES_MAX;
        is_common.then(|| self.add_constant(field, hash, value))
    }

    /// The number of a resource or a scope. Each of its fields is a constant, because pods share most.
    pub(super) fn intern_envelope(&mut self, envelope: SpanEnvelope<'_>) -> u32 {
        let SpanEnvelope { message, schema_url } = envelope;
        let hashes =
            [self.seed, !self.seed].map(|seed| table_hash(table_hash(seed, schema_url), message));
        if let Some(number) = self.envelopes.get(&hashes) {
            return *number;
        }
        let mut references = vec![self.intern_constant(ENVELOPE_FIELD, schema_url)];
        let mut rest = message;
        while !rest.is_empty() {
            let mut reader = ProtobufReader::new(rest);
            let after = reader.next_field().map_or(0, |_| reader.rest().len());
            let piece;
            (piece, rest) = rest.split_at(rest.len() - after);
            references.push(self.intern_constant(ENVELOPE_FIELD, piece));
        }
        let number = self.definitions.add(DefinitionKind::Envelope, &references, &[]);
        self.envelopes.insert(hashes, number);
        number
    }
}
