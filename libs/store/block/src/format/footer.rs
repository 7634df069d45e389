//! The footer: the metadata of a block and the offsets of its sections. It is located from the end
//! of the block, so a reader needs no other information.
//!
//! The last 24 bytes are the trailer: footer length (4 bytes), format version (2), zero (2),
//! CRC-32C of the footer and of the trailer's first 8 bytes (4), length of the tail (4), magic (8).
//! The tail is what a reader fetches to open the block: all sections but pages, index, columns and
//! traces, and the footer. Numbers are little-endian.
//!
//! Version rules: a reader refuses a version above its own. What a new release can add without a
//! new version: section kinds (unknown ones are ignored) and fields at the end of the footer.

use std::ops::Range;

use clew_model::wire::put_varint;
use clew_model::{LogBlockMeta, TenantId, UnixNanos};

use super::compaction_meta::CompactionMeta;
use crate::encoding::codec::{SectionReader, put_bytes, to_u32};
use crate::error::BlockError;

/// A version of the block format. Version 1 was never released.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u16)]
pub enum FormatVersion {
    V2 = 2,
    /// Pages share a value dictionary, and more columns and sections are compressed.
    V3 = 3,
    /// Rows have types, to which pages and posting lists refer.
    V4 = 4,
}

impl FormatVersion {
    fn from_number(version: u16) -> Result<FormatVersion, BlockError> {
        match version {
            2 => Ok(FormatVersion::V2),
            3 => Ok(FormatVersion::V3),
            4 => Ok(FormatVersion::V4),
            _ => Err(BlockError::UnsupportedVersion { version }),
        }
    }
}

/// The length of the trailer in bytes.
pub const TRAILER_BYTES: usize = 24;

/// The longest footer; a longer one counts as damage.
const FOOTER_BYTES_MAX: usize = 16 << 20;

const SECTION: &str = "footer";
const MAGIC: &[u8; 8] = b"ClewBlk1";

/// The type of a section, as stored in the footer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum SectionKind {
    /// The trace pages, each with a checksum of its own in the directory.
    Pages = 1,
    /// The byte range, rows and first trace of each page.
    PageDirectory = 2,
    /// One entry per trace.
    Traces = 3,
    /// The distinct resources and, from version 3 on, the value dictionary.
    Resources = 4,
    /// The distinct instrumentation scopes.
    Scopes = 5,
    /// The trace-id filter.
    Filter = 6,
    /// The IDs of split traces, which may have spans in other sources.
    SplitIds = 7,
    /// The attribute keys.
    Keys = 8,
    /// The term dictionary.
    Dictionary = 9,
    /// The posting lists.
    Postings = 10,
    /// IDs, times and other numbers of every span, a chunk per page, each with a checksum of its
    /// own in the directory.
    Columns = 11,
    /// Which fields spans have, and in which order.
    Shapes = 12,
    /// Maps rare strings, which are not in the dictionary, to their pages.
    Locator = 13,
    /// Columns of rare numbers, which are not in the dictionary.
    Numbers = 14,
    /// Offsets and checksums of the postings frames and locator chunks. Earlier writers left it
    /// out.
    IndexDirectory = 15,
    /// Hashes of the trace IDs in span links. Earlier writers left it out.
    Links = 16,
    /// How many spans, calls and requests there were in each minute. Earlier writers left it out.
    Rollup = 17,
    /// The traces that sampling has removed. Most blocks have none.
    Removed = 18,
    /// The second in which each span starts. Earlier writers left it out.
    Seconds = 19,
    /// The resource of each span. Earlier writers left it out.
    RowResources = 20,
    /// The quantized duration of each span. Earlier writers left it out.
    QuantizedDurations = 21,
    /// Makes the trace ID filter more precise. Earlier writers left it out.
    SecondFilter = 22,
    /// Only in flushes of releases up to 0.3.0. Queries do not need it.
    SpanTrees = 23,
    /// The rollup in chunks that are read on their own. It replaces [`SectionKind::Rollup`].
    PartitionedRollup = 24,
    /// The dictionary of the text index. Earlier writers left the text index out, and so do blocks
    /// without rare or long texts.
    TextTerms = 25,
    /// The posting lists, positions and rows of the text index, in chunks.
    TextLists = 26,
    /// The keys of the text index, and the offsets and checksums of its chunks.
    TextDirectory = 27,
    /// A whole block with the log records, which has checksums of its own.
    Logs = 28,
}

impl SectionKind {
    /// Every kind that this release knows.
    pub const ALL: [SectionKind; 28] = [
        SectionKind::Pages,
        SectionKind::PageDirectory,
        SectionKind::Traces,
        SectionKind::Resources,
        SectionKind::Scopes,
        SectionKind::Filter,
        SectionKind::SplitIds,
        SectionKind::Keys,
        SectionKind::Dictionary,
        SectionKind::Postings,
        SectionKind::Columns,
        SectionKind::Shapes,
        SectionKind::Locator,
        SectionKind::Numbers,
        SectionKind::IndexDirectory,
        SectionKind::Links,
        SectionKind::Rollup,
        SectionKind::Removed,
        SectionKind::Seconds,
        SectionKind::RowResources,
        SectionKind::QuantizedDurations,
        SectionKind::SecondFilter,
        SectionKind::SpanTrees,
        SectionKind::PartitionedRollup,
        SectionKind::TextTerms,
        SectionKind::TextLists,
        SectionKind::TextDirectory,
        SectionKind::Logs,
    ];

    /// The name of the section that a footer lists as `kind`, if this release knows it.
    pub fn name_from_code(kind: u8) -> Option<&'static str> {
        SectionKind::ALL.iter().find(|known| **known as u8 == kind).map(|known| known.as_str())
    }

    /// The name used in errors and documents.
    pub const fn as_str(self) -> &'static str {
        match self {
            SectionKind::Pages => "pages",
            SectionKind::PageDirectory => "page directory",
            SectionKind::Traces => "trace table",
            SectionKind::Resources => "resources",
            SectionKind::Scopes => "scopes",
            SectionKind::Filter => "filter",
            SectionKind::SplitIds => "split ids",
            SectionKind::Keys => "keys",
            SectionKind::Dictionary => "term dictionary",
            SectionKind::Postings => "postings",
            SectionKind::Columns => "columns",
            SectionKind::Shapes => "shapes",
            SectionKind::Locator => "locator",
            SectionKind::Numbers => "numbers",
            SectionKind::IndexDirectory => "index directory",
            SectionKind::Links => "links",
            SectionKind::Rollup => "rollup",
            SectionKind::Removed => "removed traces",
            SectionKind::Seconds => "seconds",
            SectionKind::RowResources => "row resources",
            SectionKind::QuantizedDurations => "rough durations",
            SectionKind::SecondFilter => "second filter",
            SectionKind::SpanTrees => "skeletons",
            SectionKind::PartitionedRollup => "partitioned rollup",
            SectionKind::TextTerms => "text terms",
            SectionKind::TextLists => "text lists",
            SectionKind::Logs => "logs",
            SectionKind::TextDirectory => "text directory",
        }
    }
}

/// How a section is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum SectionCodec {
    /// Uncompressed.
    Raw = 0,
    /// One zstd frame.
    Zstd = 1,
}

/// Where a section is and how to verify it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SectionEntry {
    /// The [`SectionKind`] as a number; may be one this release does not know.
    pub kind: u8,
    pub codec: SectionCodec,
    /// Its bytes, counted from the beginning of the block.
    pub bytes: Range<u64>,
    /// Its length after decompression.
    pub raw_length: u64,
    /// The CRC-32C of its stored bytes. Zero for pages and columns, which are verified page by
    /// page.
    pub crc32c: u32,
}

/// The shard and log range that a block was built from. The format does not interpret them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BlockOrigin {
    pub shard: u64,
    /// The incarnation of its log.
    pub incarnation: u64,
    /// The first log index.
    pub from: u64,
    /// The last log index.
    pub through: u64,
}

/// The metadata and section table of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockFooter {
    pub version: FormatVersion,
    pub tenant: TenantId,
    pub origin: BlockOrigin,
    /// Keys of the objects it replaces.
    pub lineage: Vec<String>,
    pub spans: u64,
    pub traces: u64,
    /// The number of split traces, which may have spans in other sources.
    pub split: u64,
    /// The earliest start of a span, nanoseconds since the epoch.
    pub min_start: u64,
    /// The latest end of a span.
    pub max_end: u64,
    /// The sections in the order of their bytes.
    pub sections: Vec<SectionEntry>,
    /// Metadata for rebuilding a catalog.
    pub compaction_meta: CompactionMeta,
    /// Describes [`SectionKind::Logs`].
    pub logs: Option<Box<LogBlockMeta>>,
    /// How many bytes at the block's end hold everything that is read when it is opened.
    pub tail_length: u32,
    /// Where the footer begins, which is the length of all sections.
    pub footer_start: u64,
    /// The length of footer and trailer in bytes; not stored, as it follows from the trailer.
    pub footer_length: u32,
}

impl BlockFooter {
    /// Footer and trailer as bytes, to follow the last section.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(&mut out, self.tenant.as_str().as_bytes());
        let BlockOrigin { shard, incarnation, from, through } = self.origin;
        for number in [shard, incarnation, from, through] {
            put_varint(&mut out, number);
        }
        put_varint(&mut out, self.lineage.len() as u64);
        for key in &self.lineage {
            put_bytes(&mut out, key.as_bytes());
        }
        for number in [self.spans, self.traces, self.split, self.min_start, self.max_end] {
            put_varint(&mut out, number);
        }
        put_varint(&mut out, self.footer_start);
        put_varint(&mut out, self.sections.len() as u64);
        for section in &self.sections {
            out.push(section.kind);
            out.push(section.codec as u8);
            put_varint(&mut out, section.bytes.start);
            put_varint(&mut out, section.bytes.end - section.bytes.start);
            put_varint(&mut out, section.raw_length);
            out.extend_from_slice(&section.crc32c.to_le_bytes());
        }
        self.compaction_meta.encode_into(&mut out, self.logs.is_some());
        if let Some(logs) = &self.logs {
            let LogBlockMeta { tail_length, min_time, max_time, records, traces, detached, .. } =
                **logs;
            out.extend_from_slice(&tail_length.to_le_bytes());
            for number in [min_time.0, max_time.0, records, traces, detached] {
                put_varint(&mut out, number);
            }
        }
        let footer_length = to_u32(out.len());
        let tail = self.footer_start - self.tail_start() + out.len() as u64 + TRAILER_BYTES as u64;
        out.extend_from_slice(&footer_length.to_le_bytes());
        out.extend_from_slice(&(self.version as u16).to_le_bytes());
        out.extend_from_slice(&[0; 2]);
        let tail = u32::try_from(tail).unwrap_or(u32::MAX);
        let crc = crc32c::crc32c_append(crc32c::crc32c(&out), &tail.to_le_bytes());
        out.extend_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&tail.to_le_bytes());
        out.extend_from_slice(MAGIC);
        out
    }

    /// The offset of the first section that is read when a block is opened.
    fn tail_start(&self) -> u64 {
        self.sections
            .iter()
            .filter(|section| TAIL_SECTIONS.iter().any(|kind| *kind as u8 == section.kind))
            .map(|section| section.bytes.start)
            .min()
            .unwrap_or(self.footer_start)
    }

    /// Parses the footer of the block that ends with `tail`.
    ///
    /// # Errors
    /// [`BlockError::TailTooShort`] with what is needed, [`BlockError::Corrupt`], or
    /// [`BlockError::UnsupportedVersion`].
    pub fn parse(tail: &[u8]) -> Result<BlockFooter, BlockError> {
        let Some((before, trailer)) = tail.split_last_chunk::<TRAILER_BYTES>() else {
            return Err(BlockError::TailTooShort { needed: TRAILER_BYTES as u64 });
        };
        let mut reader = SectionReader::new(SECTION, trailer);
        let length = reader.u32()? as usize;
        let (version, _zero) = (reader.u16()?, reader.u16()?);
        let crc = reader.u32()?;
        let tail_length = reader.u32()?;
        if reader.take(MAGIC.len())? != MAGIC {
            return Err(reader.corrupt("it does not end like a block"));
        }
        if length > FOOTER_BYTES_MAX {
            return Err(reader.corrupt("its length is out of range"));
        }
        let Some(start) = before.len().checked_sub(length) else {
            let needed = (length + TRAILER_BYTES) as u64;
            return Err(BlockError::TailTooShort { needed });
        };
        let checked = &tail[start..before.len() + 8];
        let actual = crc32c::crc32c_append(crc32c::crc32c(checked), &tail_length.to_le_bytes());
        if actual != crc && !cfg!(fuzzing) {
            return Err(reader.corrupt("checksum mismatch"));
        }
        let version = FormatVersion::from_number(version)?;
        let mut footer = BlockFooter::read(&before[start..], version, tail_length)?;
        footer.footer_length = to_u32(length + TRAILER_BYTES);
        if u64::from(tail_length) > footer.block_length()
            || (tail_length as usize) < length + TRAILER_BYTES
        {
            return Err(reader.corrupt("the length of its tail is out of range"));
        }
        Ok(footer)
    }

    fn read(
        bytes: &[u8],
        version: FormatVersion,
        tail_length: u32,
    ) -> Result<BlockFooter, BlockError> {
        let mut reader = SectionReader::new(SECTION, bytes);
        let tenant = TenantId::parse(reader.text()?)
            .map_err(|_| BlockError::corrupt(SECTION, "its tenant is invalid"))?;
        let origin = BlockOrigin {
            shard: reader.short_varint()?,
            incarnation: reader.short_varint()?,
            from: reader.short_varint()?,
            through: reader.short_varint()?,
        };
        let lineage = (0..reader.count(1)?)
            .map(|_| reader.text().map(str::to_owned))
            .collect::<Result<Vec<_>, _>>()?;
        let (spans, traces, split) =
            (reader.short_varint()?, reader.short_varint()?, reader.short_varint()?);
        let (min_start, max_end) = (reader.short_varint()?, reader.short_varint()?);
        let footer_start = reader.short_varint()?;
        let count = reader.count(9)?;
        let mut sections: Vec<SectionEntry> = Vec::with_capacity(count);
        for _ in 0..count {
            let section = read_section(&mut reader)?;
            let begin = sections.last().map_or(0, |before| before.bytes.end);
            if section.bytes.start < begin || section.bytes.end > footer_start {
                return Err(reader.corrupt("a section is outside the block"));
            }
            if sections.iter().any(|other| other.kind == section.kind) {
                return Err(reader.corrupt("a section occurs twice"));
            }
            sections.push(section);
        }
        let compaction_meta = CompactionMeta::read(&mut reader)?;
        let logs = sections.iter().find(|section| section.kind == SectionKind::Logs as u8);
        let logs = logs.map(|section| read_log_meta(&mut reader, section)).transpose()?;
        Ok(BlockFooter {
            version,
            tenant,
            origin,
            lineage,
            spans,
            traces,
            split,
            min_start,
            max_end,
            sections,
            compaction_meta,
            logs: logs.map(Box::new),
            tail_length,
            footer_start,
            footer_length: 0,
        })
    }

    /// The length of the whole block in bytes.
    pub fn block_length(&self) -> u64 {
        self.footer_start.saturating_add(u64::from(self.footer_length))
    }

    /// Where a section is.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the block lacks it.
    pub fn section(&self, kind: SectionKind) -> Result<&SectionEntry, BlockError> {
        self.sections
            .iter()
            .find(|section| section.kind == kind as u8)
            .ok_or_else(|| BlockError::corrupt(kind.as_str(), "it is missing"))
    }

    /// Whether the block has a section. Blocks of earlier releases lack some.
    pub fn has_section(&self, kind: SectionKind) -> bool {
        self.sections.iter().any(|section| section.kind == kind as u8)
    }

    /// The bytes of a section, counted from the beginning of the block.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the block lacks it.
    pub fn section_range(&self, kind: SectionKind) -> Result<Range<u64>, BlockError> {
        Ok(self.section(kind)?.bytes.clone())
    }
}

/// The sections read when a block is opened.
const TAIL_SECTIONS: [SectionKind; 8] = [
    SectionKind::PageDirectory,
    SectionKind::Resources,
    SectionKind::Scopes,
    SectionKind::Keys,
    SectionKind::Filter,
    SectionKind::SecondFilter,
    SectionKind::SplitIds,
    SectionKind::IndexDirectory,
];

fn read_log_meta(
    reader: &mut SectionReader<'_>,
    section: &SectionEntry,
) -> Result<LogBlockMeta, BlockError> {
    let logs = LogBlockMeta {
        offset: section.bytes.start,
        length: section.bytes.end - section.bytes.start,
        tail_length: reader.u32()?,
        min_time: UnixNanos(reader.short_varint()?),
        max_time: UnixNanos(reader.short_varint()?),
        records: reader.short_varint()?,
        traces: reader.short_varint()?,
        detached: reader.short_varint()?,
        orphan_check: None,
    };
    match logs.fits_into(section.bytes.end) {
        true => Ok(logs),
        false => Err(reader.corrupt("its logs are out of range")),
    }
}

fn read_section(reader: &mut SectionReader<'_>) -> Result<SectionEntry, BlockError> {
    let kind = reader.u8()?;
    let codec = match reader.u8()? {
        0 => SectionCodec::Raw,
        1 => SectionCodec::Zstd,
        _ => return Err(reader.corrupt("a codec is unknown")),
    };
    let start = reader.short_varint()?;
    let end = start.checked_add(reader.short_varint()?);
    let end = end.ok_or_else(|| reader.corrupt("a section is outside the block"))?;
    let raw_length = reader.short_varint()?;
    let crc32c = reader.u32()?;
    Ok(SectionEntry { kind, codec, bytes: start..end, raw_length, crc32c })
}
