//! Compresses the sections of a block, and lays them out.

use clew_model::wire::put_varint;

use crate::encoding::codec::{Compressor, put_bytes};
use crate::error::BlockError;
use crate::format::footer::{SectionCodec, SectionEntry, SectionKind};
use crate::format::records::{InternedRecord, SchemaRecord};

/// The zstd level of sections that are compressed as a whole.
const SECTION_LEVEL: i32 = 3;

/// Concatenates sections and records their footer entries.
#[derive(Default)]
pub(super) struct SectionBuffer {
    zstd: Compressor,
    pub(super) bytes: Vec<u8>,
    pub(super) sections: Vec<SectionEntry>,
}

impl SectionBuffer {
    /// Appends a section whose parts have their own checksums.
    pub(super) fn put_parts(&mut self, kind: SectionKind, mut parts: Vec<u8>) {
        let start = self.bytes.len() as u64;
        let raw_length = parts.len() as u64;
        if self.bytes.is_empty() {
            self.bytes = parts;
        } else {
            self.bytes.append(&mut parts);
        }
        self.sections.push(SectionEntry {
            kind: kind as u8,
            codec: SectionCodec::Raw,
            bytes: start..start + raw_length,
            raw_length,
            crc32c: 0,
        });
    }

    pub(super) fn put_raw(&mut self, kind: SectionKind, raw: &[u8]) {
        self.put(kind, SectionCodec::Raw, raw, raw.len());
    }

    pub(super) fn put_compressed(
        &mut self,
        kind: SectionKind,
        raw: &[u8],
    ) -> Result<(), BlockError> {
        let packed = self.zstd.compress(raw, SECTION_LEVEL)?;
        self.put(kind, SectionCodec::Zstd, &packed, raw.len());
        Ok(())
    }

    fn put(&mut self, kind: SectionKind, codec: SectionCodec, stored: &[u8], raw_length: usize) {
        let start = self.bytes.len() as u64;
        self.bytes.extend_from_slice(stored);
        self.sections.push(SectionEntry {
            kind: kind as u8,
            codec,
            bytes: start..self.bytes.len() as u64,
            raw_length: raw_length as u64,
            crc32c: crc32c::crc32c(stored),
        });
    }
}

pub(super) fn put_records<R: SchemaRecord>(entries: &[InternedRecord<R>]) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint(&mut out, entries.len() as u64);
    for entry in entries {
        put_bytes(&mut out, entry.record.message());
        put_bytes(&mut out, entry.record.schema_url().as_bytes());
    }
    out
}
