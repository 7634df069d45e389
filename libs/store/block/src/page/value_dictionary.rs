//! The value dictionary of a block: the values that its traces keep repeating, by field. With many
//! services, a page has most names, routes and statements only once, so they do not compress there.
//!
//! Stored form: the number of fields; for each, the number of its values and their lengths (varints),
//! and then their bytes. A number has 8 bytes. From format 4 on, the [types](super::types) follow, and
//! then the zstd dictionaries for the codes and for the text of the pages (bytes). All that is
//! then compressed by itself, and stored as its length (varint) and a zstd frame (bytes).

use std::sync::{Arc, OnceLock};

use clew_model::wire::put_varint;
use hashbrown::{HashMap, HashTable};

use super::read_values::value_between;
use super::types::SpanTypes;
use crate::encoding::codec::{Compressor, Decompressor, SectionReader, put_bytes, to_u32};
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::format::footer::FormatVersion;

const SECTION: &str = "value dictionary";
const ZSTD_LEVEL: i32 = 3;

/// Reading any page takes the whole dictionary, so it has to stay small.
const BYTES_MAX: usize = 1 << 20;

/// Longer values would crowd out many others.
const VALUE_BYTES_MAX: usize = 16 << 10;

/// A value is *common*, and is added, once this many traces have had it.
const TRACES_MIN: u8 = 3;

/// When this many values are being counted, the rare ones are dropped to limit memory.
const CANDIDATES_MAX: usize = 100_000;

/// What the pages of a block share. From format 4 on, it stays compressed until a page is read, which most
/// searches and metrics queries never do.
#[derive(Debug, Default)]
pub struct ValueDictionary {
    packed: Vec<u8>,
    raw_length: usize,
    /// `None` if it is malformed.
    open: OnceLock<Option<OpenValueDictionary>>,
}

#[derive(Debug, Default)]
pub(super) struct OpenValueDictionary {
    /// By the ordinal of the field. Decoded pages share them.
    pub(super) fields: Arc<[FieldDictionary]>,
    pub(super) types: SpanTypes,
    /// The zstd dictionaries of the pages' streams.
    pub(super) codes: Vec<u8>,
    pub(super) text: Vec<u8>,
}

#[derive(Debug, Default)]
pub(super) struct FieldDictionary {
    text: Vec<u8>,
    ends: Vec<u32>,
}

impl FieldDictionary {
    pub(super) const fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    pub(super) fn get(&self, ordinal: usize) -> Option<&[u8]> {
        value_between(&self.text, &self.ends, ordinal)
    }
}

/// Reads a list of strings: their bytes, and where each ends.
pub(super) fn read_strings(
    reader: &mut SectionReader<'_>,
) -> Result<(Vec<u8>, Vec<u32>), BlockError> {
    let (mut ends, mut end) = (vec![0; reader.count(1)?], 0u32);
    for each in &mut ends {
        end = end.saturating_add(reader.varint_u32()?);
        *each = end;
    }
    Ok((reader.take(end as usize)?.to_vec(), ends))
}

pub(super) fn put_strings(out: &mut Vec<u8>, text: &[u8], ends: &[u32]) {
    put_varint(out, ends.len() as u64);
    let mut start = 0;
    ends.iter()
        .for_each(|end| put_varint(out, u64::from(end - std::mem::replace(&mut start, *end))));
    out.extend_from_slice(text);
}

impl ValueDictionary {
    pub(crate) fn read(
        reader: &mut SectionReader<'_>,
        version: FormatVersion,
    ) -> Result<ValueDictionary, BlockError> {
        if version < FormatVersion::V4 {
            let open = Some(OpenValueDictionary::read(reader, version)?).into();
            return Ok(ValueDictionary { open, ..ValueDictionary::default() });
        }
        let raw_length = reader.varint_u32()? as usize;
        Ok(ValueDictionary { raw_length, packed: reader.bytes()?.to_vec(), open: OnceLock::new() })
    }

    /// The stored form in format 4.
    pub(super) fn pack(raw: &[u8]) -> Result<Vec<u8>, BlockError> {
        let mut out = Vec::new();
        put_varint(&mut out, raw.len() as u64);
        put_bytes(&mut out, &Compressor::default().compress(raw, ZSTD_LEVEL)?);
        Ok(out)
    }

    pub(super) fn open(&self) -> Result<&OpenValueDictionary, BlockError> {
        let unpack = || {
            let raw =
                Decompressor::default().decompress(SECTION, &self.packed, self.raw_length).ok()?;
            let mut reader = SectionReader::new(SECTION, &raw);
            let open = OpenValueDictionary::read(&mut reader, FormatVersion::V4).ok()?;
            reader.finish().ok().map(|()| open)
        };
        self.open
            .get_or_init(unpack)
            .as_ref()
            .ok_or(BlockError::corrupt(SECTION, "it is malformed"))
    }

    /// The approximate memory use in bytes, once it is open.
    pub fn memory_bytes(&self) -> usize {
        // The end of a value takes three bytes more than its length did.
        let estimate = self.raw_length + self.raw_length / 4;
        let open = self.open.get().and_then(Option::as_ref);
        self.packed.len() + open.map_or(estimate, OpenValueDictionary::memory_bytes)
    }
}

impl OpenValueDictionary {
    fn read(
        reader: &mut SectionReader<'_>,
        version: FormatVersion,
    ) -> Result<OpenValueDictionary, BlockError> {
        let mut dictionary = OpenValueDictionary::default();
        if version >= FormatVersion::V3 {
            let fields = (0..reader.count(1)?)
                .map(|_| read_strings(reader).map(|(text, ends)| FieldDictionary { text, ends }));
            dictionary.fields = fields.collect::<Result<_, _>>()?;
        }
        if version >= FormatVersion::V4 {
            dictionary.types = SpanTypes::read(reader)?;
            dictionary.codes = reader.bytes()?.to_vec();
            dictionary.text = reader.bytes()?.to_vec();
        }
        Ok(dictionary)
    }

    fn memory_bytes(&self) -> usize {
        let bytes = |field: &FieldDictionary| {
            size_of::<FieldDictionary>() + field.text.len() + size_of_val(&*field.ends)
        };
        self.fields.iter().map(bytes).sum::<usize>()
            + self.types.memory_bytes()
            + self.codes.len()
            + self.text.len()
    }
}

/// The seed is fixed, because collisions among candidates affect the bytes of the block.
pub(super) fn value_hash(field: u32, value: &[u8]) -> u64 {
    hash64(field.into(), value)
}

/// Builds the dictionary while pages are written, so a page only refers to what is known by then.
#[derive(Debug, Default)]
pub(super) struct ValueDictionaryWriter {
    fields: Vec<FieldDictionary>,
    bytes: usize,
    /// The hash, field and ordinal of each value.
    index: HashTable<(u64, u32, u32)>,
    /// The number of traces with each value, by half of its hash.
    candidates: HashMap<u32, u8>,
}

const fn candidate_key(hash: u64) -> u32 {
    (hash >> 32) as u32
}

impl ValueDictionaryWriter {
    /// Records that more traces have the value with this [hash](value_hash).
    pub(super) fn count(&mut self, hash: u64, traces: u8) {
        if self.candidates.len() >= CANDIDATES_MAX {
            self.candidates.retain(|_, traces| *traces > 1);
            if self.candidates.len() >= CANDIDATES_MAX / 2 {
                self.candidates.clear();
            }
        }
        let count = self.candidates.entry(candidate_key(hash)).or_default();
        *count = count.saturating_add(traces);
    }

    /// Whether any value of a field has been added.
    pub(super) fn has_field(&self, field: u32) -> bool {
        self.fields.get(field as usize).is_some_and(|field| field.len() > 0)
    }

    pub(super) fn is_common(&self, hash: u64) -> bool {
        self.candidates.get(&candidate_key(hash)).is_some_and(|traces| *traces >= TRACES_MIN)
    }

    /// The ordinal of a value that has been added.
    #[inline]
    pub(super) fn find(&self, field: u32, hash: u64, value: &[u8]) -> Option<u32> {
        let known = self.index.find(hash, |&(other, owner, ordinal)| {
            (other, owner) == (hash, field)
                && self.fields[field as usize].get(ordinal as usize) == Some(value)
        });
        known.map(|(.., ordinal)| *ordinal)
    }

    /// The ordinal of a value. It is added if it is common and there is room.
    pub(super) fn share(&mut self, field: u32, hash: u64, value: &[u8]) -> Option<u32> {
        if let Some(ordinal) = self.find(field, hash, value) {
            return Some(ordinal);
        }
        let has_room = value.len() <= VALUE_BYTES_MAX && self.bytes + value.len() <= BYTES_MAX;
        if !has_room || !self.is_common(hash) {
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

    pub(super) fn finish(self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, self.fields.len() as u64);
        self.fields.iter().for_each(|field| put_strings(&mut out, &field.text, &field.ends));
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(writer: &mut ValueDictionaryWriter, field: u32, value: &[u8]) -> Option<u32> {
        let hash = value_hash(field, value);
        writer.count(hash, 1);
        writer.share(field, hash, value)
    }

    #[test]
    fn a_field_shares_a_value_from_its_third_trace_on() {
        let mut writer = ValueDictionaryWriter::default();
        let ordinals = [1, 1, 0, 1, 1].map(|field| record(&mut writer, field, b"GET /cart"));
        assert_eq!(ordinals, [None, None, None, Some(0), Some(0)]);
        let stored = writer.finish();
        let mut reader = SectionReader::new("test", &stored);
        let read = OpenValueDictionary::read(&mut reader, FormatVersion::V3).unwrap();
        assert_eq!(read.fields[0].get(0), None);
        assert_eq!(read.fields[1].get(0), Some(&b"GET /cart"[..]));
    }

    #[test]
    fn a_full_dictionary_keeps_its_values_and_takes_no_more() {
        let mut writer = ValueDictionaryWriter::default();
        let mut add = |byte| [(); 3].map(|()| record(&mut writer, 0, &[byte; BYTES_MAX / 128]))[2];
        assert!((0..=255).filter_map(&mut add).eq(0..128));
        assert_eq!(add(7), Some(7));
    }

    #[test]
    fn unique_values_are_forgotten_before_repeated_ones() {
        let mut writer = ValueDictionaryWriter::default();
        writer.count(value_hash(0, b"twice"), 2);
        (0..3 * CANDIDATES_MAX).for_each(|it| writer.count(value_hash(0, &it.to_le_bytes()), 1));
        assert!(writer.candidates.len() <= CANDIDATES_MAX);
        assert_eq!(record(&mut writer, 0, b"twice"), Some(0));
    }
}
