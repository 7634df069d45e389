//! The value dictionary of a block: the strings that its pages keep repeating, by field. With many
//! services, a page has most names, routes and statements only once, so they do not compress there.
//!
//! Stored form: the number of fields; for each, the number of its values and their lengths (varints),
//! and then their bytes.

use clew_model::wire::put_varint;
use hashbrown::HashTable;

use super::read_values::value_between;
use crate::encoding::codec::{SectionReader, to_u32};
use crate::encoding::hash::hash64;
use crate::error::BlockError;

/// Reading any page takes the whole dictionary, so it has to stay small.
const BYTES_MAX: usize = 1 << 20;

/// A reference to a shorter value saves nothing, and longer ones would crowd out many others.
const VALUE_BYTES: std::ops::RangeInclusive<usize> = 4..=16 << 10;

/// A value is added once this many earlier pages had it.
const PAGES_MIN: u8 = 2;

/// The strings that the pages of a block share.
#[derive(Debug, Default)]
pub struct ValueDictionary {
    /// By the ordinal of the field.
    fields: Vec<FieldDictionary>,
}

#[derive(Debug, Default)]
pub(super) struct FieldDictionary {
    text: Vec<u8>,
    ends: Vec<u32>,
}

impl FieldDictionary {
    #[inline]
    pub(super) fn get(&self, ordinal: usize) -> Option<&[u8]> {
        value_between(&self.text, &self.ends, ordinal)
    }
}

impl ValueDictionary {
    pub(crate) fn read(reader: &mut SectionReader<'_>) -> Result<ValueDictionary, BlockError> {
        let mut fields = Vec::new();
        for _ in 0..reader.count(1)? {
            let (mut ends, mut end) = (vec![0; reader.count(1)?], 0u32);
            for each in &mut ends {
                end = end.saturating_add(reader.varint_u32()?);
                *each = end;
            }
            fields.push(FieldDictionary { text: reader.take(end as usize)?.to_vec(), ends });
        }
        Ok(ValueDictionary { fields })
    }

    pub(super) fn field(&self, field: usize) -> Option<&FieldDictionary> {
        self.fields.get(field)
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        let bytes = |field: &FieldDictionary| {
            size_of_val(field) + field.text.len() + size_of_val(&*field.ends)
        };
        self.fields.iter().map(bytes).sum()
    }
}

/// Builds the dictionary while pages are written, so a page only refers to what is known by then.
#[derive(Debug, Default)]
pub(super) struct ValueDictionaryWriter {
    fields: Vec<FieldDictionary>,
    bytes: usize,
    /// The hash, field and ordinal of each value.
    index: HashTable<(u64, u32, u32)>,
    /// A lossy count of the pages with each other value: a fingerprint and a count for each 16-bit
    /// hash. Unique values thus take no memory, and rare ones are forgotten.
    candidates: Vec<[u8; 2]>,
}

impl ValueDictionaryWriter {
    /// Records that one more page has a value. Returns its ordinal if it is in the dictionary now.
    pub(super) fn record(&mut self, field: u32, value: &[u8]) -> Option<u32> {
        if !VALUE_BYTES.contains(&value.len()) {
            return None;
        }
        // The seed is fixed, because collisions of candidates affect the bytes of the block.
        let hash = hash64(field.into(), value);
        let known = self.index.find(hash, |&(other, owner, ordinal)| {
            (other, owner) == (hash, field)
                && self.fields[field as usize].get(ordinal as usize) == Some(value)
        });
        if let Some((.., ordinal)) = known {
            return Some(*ordinal);
        }
        if self.bytes + value.len() > BYTES_MAX || self.count_candidate(hash) <= PAGES_MIN {
            return None;
        }
        if self.fields.len() <= field as usize {
            self.fields.resize_with(field as usize + 1, FieldDictionary::default);
        }
        let FieldDictionary { text, ends } = &mut self.fields[field as usize];
        let ordinal = to_u32(ends.len());
        text.extend_from_slice(value);
        ends.push(to_u32(text.len()));
        self.bytes += value.len();
        self.index.insert_unique(hash, (hash, field, ordinal), |(hash, ..)| *hash);
        Some(ordinal)
    }

    fn count_candidate(&mut self, hash: u64) -> u8 {
        self.candidates.resize(1 << u16::BITS, [0; 2]);
        let [low, high, fingerprint, ..] = hash.to_le_bytes();
        let [known, pages] = &mut self.candidates[usize::from(u16::from_le_bytes([low, high]))];
        *pages = if *known == fingerprint { pages.saturating_add(1) } else { 1 };
        *known = fingerprint;
        *pages
    }

    pub(super) fn finish(self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, self.fields.len() as u64);
        for FieldDictionary { text, ends } in self.fields {
            put_varint(&mut out, ends.len() as u64);
            let mut start = 0;
            for end in ends {
                put_varint(&mut out, u64::from(end - std::mem::replace(&mut start, end)));
            }
            out.extend(text);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_shares_a_value_from_its_third_page_on() {
        let mut writer = ValueDictionaryWriter::default();
        let ordinals = [1, 1, 0, 1, 1].map(|field| writer.record(field, b"GET /cart"));
        assert_eq!(ordinals, [None, None, None, Some(0), Some(0)]);
        let stored = writer.finish();
        let read = ValueDictionary::read(&mut SectionReader::new("test", &stored)).unwrap();
        assert_eq!(read.field(0).unwrap().get(0), None);
        assert_eq!(read.field(1).unwrap().get(0), Some(&b"GET /cart"[..]));
    }

    #[test]
    fn a_full_dictionary_keeps_its_values_and_takes_no_more() {
        let mut writer = ValueDictionaryWriter::default();
        let mut add = |byte| [(); 3].map(|()| writer.record(0, &[byte; BYTES_MAX / 128]))[2];
        assert!((0..=255).filter_map(&mut add).eq(0..128));
        assert_eq!(add(7), Some(7));
    }
}
