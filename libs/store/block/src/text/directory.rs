//! The text directory: which keys the text index has, and where the chunks of its lists are.
//!
//! Stored form: the number of keys; for each its ordinal, its number of documents, and 1 if the
//! first of them stands for texts that are not indexed; then the raw length of all chunks (all
//! varints); then for each chunk its packed length (varint) and CRC-32C (4 bytes).

use std::ops::Range;

use bytes::Bytes;
use clew_model::wire::put_varint;

use crate::encoding::codec::{Compressor, Decompressor, SectionReader, verify_checksum};
use crate::error::BlockError;
use crate::format::footer::SectionKind;

/// The raw length of all chunks but the last.
pub(super) const CHUNK_BYTES: usize = 32 << 10;
const CHUNK_LEVEL: i32 = 1;

const LISTS: &str = SectionKind::TextLists.as_str();

/// The documents of an attribute key.
#[derive(Debug, Clone)]
pub(super) struct KeyDocuments {
    pub(super) key: u32,
    pub(super) documents: Range<u32>,
    /// Whether the first document stands for texts that are not indexed.
    pub(super) has_unindexed: bool,
}

#[derive(Debug)]
pub(crate) struct TextDirectory {
    /// Ascending.
    keys: Vec<KeyDocuments>,
    raw_length: usize,
    /// The bytes of each chunk in its section, and their checksum.
    chunks: Vec<(Range<u64>, u32)>,
}

impl TextDirectory {
    /// Compresses `lists` in chunks. Returns them, and the directory.
    pub(super) fn encode(
        keys: &[KeyDocuments],
        lists: &[u8],
    ) -> Result<(Vec<u8>, Vec<u8>), BlockError> {
        let (mut chunks, mut directory) = (Vec::new(), Vec::new());
        put_varint(&mut directory, keys.len() as u64);
        for key in keys {
            put_varint(&mut directory, u64::from(key.key));
            put_varint(&mut directory, key.documents.len() as u64);
            put_varint(&mut directory, u64::from(key.has_unindexed));
        }
        put_varint(&mut directory, lists.len() as u64);
        let mut zstd = Compressor::default();
        for raw in lists.chunks(CHUNK_BYTES) {
            let packed = zstd.compress(raw, CHUNK_LEVEL)?;
            put_varint(&mut directory, packed.len() as u64);
            directory.extend_from_slice(&crc32c::crc32c(&packed).to_le_bytes());
            chunks.extend_from_slice(&packed);
        }
        Ok((chunks, directory))
    }

    /// `lists_length` is the stored length of the section with the chunks.
    pub(crate) fn parse(raw: &[u8], lists_length: u64) -> Result<TextDirectory, BlockError> {
        let mut reader = SectionReader::new(SectionKind::TextDirectory.as_str(), raw);
        let (mut keys, mut first) = (Vec::new(), 0u32);
        for _ in 0..reader.count(3)? {
            let (key, count) = (reader.varint_u32()?, reader.varint_u32()?);
            let documents = first..first.saturating_add(count);
            first = documents.end;
            keys.push(KeyDocuments { key, documents, has_unindexed: reader.varint_u32()? != 0 });
        }
        let raw_length = reader.varint_u32()? as usize;
        let (mut chunks, mut start) = (Vec::new(), 0u64);
        for _ in 0..raw_length.div_ceil(CHUNK_BYTES) {
            let end = start + u64::from(reader.varint_u32()?);
            chunks.push((start..end, reader.u32()?));
            start = end;
        }
        if start != lists_length || !keys.is_sorted_by(|a, b| a.key < b.key) {
            return Err(reader.corrupt("it does not fit the text index"));
        }
        Ok(TextDirectory { keys, raw_length, chunks })
    }

    pub(super) fn key(&self, key: u32) -> Option<&KeyDocuments> {
        self.keys.binary_search_by_key(&key, |entry| entry.key).ok().map(|at| &self.keys[at])
    }

    /// The length of all chunks once they are decompressed.
    pub(crate) const fn raw_length(&self) -> usize {
        self.raw_length
    }

    pub(crate) const fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// Where a chunk lies in its section.
    pub(crate) fn chunk_range(&self, chunk: u32) -> Option<Range<u64>> {
        self.chunks.get(chunk as usize).map(|(range, _)| range.clone())
    }

    /// Verifies and decompresses a chunk.
    pub(crate) fn open_chunk(&self, chunk: u32, packed: &[u8]) -> Result<Bytes, BlockError> {
        let entry = self.chunks.get(chunk as usize);
        let (_, crc32c) = entry.ok_or(BlockError::NotLoaded { section: LISTS })?;
        verify_checksum(LISTS, packed, *crc32c)?;
        let length = CHUNK_BYTES.min(self.raw_length - chunk as usize * CHUNK_BYTES);
        Decompressor::default().decompress(LISTS, packed, length)
    }
}
