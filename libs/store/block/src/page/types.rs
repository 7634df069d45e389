//! Span types: what spans repeat. A type is a shape, a scope, and for each value of the shape either a
//! constant from the [value dictionary](super::value_dictionary) or a gap. A page stores the type of each
//! row, and only the *open* values, which fill the gaps.
//!
//! Stored form: the number of types and the length of each (varints), then the types. A type is the
//! ordinals of its shape and its scope, and then a *slot* for each value: [`OPEN`], or one plus the
//! ordinal of the constant (varints). A type is only [parsed](super::rows) when it is needed.

use clew_model::wire::put_varint;
use hashbrown::HashTable;

use super::read_values::value_between;
use super::value_dictionary::{put_strings, read_strings};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::encoding::hash::table_hash;
use crate::error::BlockError;

/// The slot of a value that the type does not have.
pub(super) const OPEN: u32 = 0;

/// Beyond either limit, only types without constants are added.
const TYPES_MAX: usize = 60_000;
const BYTES_MAX: usize = 2 << 20;

/// The types of a block.
#[derive(Debug, Default)]
pub(super) struct SpanTypes {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

impl SpanTypes {
    pub(super) fn read(reader: &mut SectionReader<'_>) -> Result<SpanTypes, BlockError> {
        let (bytes, ends) = read_strings(reader)?;
        Ok(SpanTypes { bytes, ends })
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        put_strings(out, &self.bytes, &self.ends);
    }

    /// The stored form of a type.
    #[inline]
    pub(super) fn get(&self, ordinal: u32) -> Option<&[u8]> {
        value_between(&self.bytes, &self.ends, ordinal as usize)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&*self.ends)
    }
}

/// What a type is made of.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpanType<'a> {
    pub(super) shape: u32,
    pub(super) scope: u32,
    /// The kind and the status code. They are not stored, but tell types apart for the index.
    pub(super) kind_and_status: [u8; 2],
    pub(super) slots: &'a [u32],
}

/// Collects the types of a block, each once.
#[derive(Debug)]
pub(super) struct SpanTypesBuilder {
    seed: u64,
    types: SpanTypes,
    /// The hash, the kind and status, and the ordinal of each type.
    index: HashTable<(u64, [u8; 2], u32)>,
    encoded: Vec<u8>,
}

impl SpanTypesBuilder {
    /// `seed` goes into hash tables only.
    pub(super) fn new(seed: u64) -> SpanTypesBuilder {
        let (types, index) = Default::default();
        SpanTypesBuilder { seed, types, index, encoded: Vec::new() }
    }

    /// The ordinal of a type. `None` if it is new, has constants, and there is no room for it.
    pub(super) fn intern(&mut self, wanted: SpanType<'_>) -> Option<u32> {
        let SpanTypesBuilder { seed, types, index, encoded } = self;
        encoded.clear();
        for number in [wanted.shape, wanted.scope].iter().chain(wanted.slots) {
            put_varint(encoded, u64::from(*number));
        }
        let outcome = wanted.kind_and_status;
        let hash = table_hash(*seed ^ u64::from(u16::from_le_bytes(outcome)), encoded);
        let known = index.find(hash, |(other, its_outcome, ordinal)| {
            (*other, *its_outcome) == (hash, outcome) && types.get(*ordinal) == Some(encoded)
        });
        if let Some((.., ordinal)) = known {
            return Some(*ordinal);
        }
        let is_full = types.ends.len() >= TYPES_MAX || types.bytes.len() >= BYTES_MAX;
        if is_full && wanted.slots.iter().any(|slot| *slot != OPEN) {
            return None;
        }
        let ordinal = to_u32(types.ends.len());
        types.bytes.extend_from_slice(encoded);
        types.ends.push(to_u32(types.bytes.len()));
        index.insert_unique(hash, (hash, outcome, ordinal), |(hash, ..)| *hash);
        Some(ordinal)
    }

    pub(super) const fn types(&self) -> &SpanTypes {
        &self.types
    }
}
