//! Opens, reads and verifies blocks in the bucket.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use clew_block::{Block, BlockError, SearchSections, SectionKind};
use clew_bucket::Bucket;
use clew_catalog::{ObjectKey, TenantBlock};
use clew_compactor::block_identity;
use clew_model::{ErrorKind, Trace, TraceId};

/// Sections that are neither in the tail nor opened with the index.
const OPTIONAL_SECTIONS: [SectionKind; 9] = [
    SectionKind::TextLists,
    SectionKind::TextTerms,
    SectionKind::Seconds,
    SectionKind::RowResources,
    SectionKind::QuantizedDurations,
    SectionKind::Rollup,
    SectionKind::PartitionedRollup,
    SectionKind::SpanTrees,
    SectionKind::Removed,
];

/// Why a block cannot be read or does not match the catalog.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BlockReadError {
    /// Reading from the bucket failed.
    #[error(transparent)]
    Storage(#[from] clew_bucket::BucketError),
    /// The data is not that of the block.
    #[error(transparent)]
    Block(#[from] BlockError),
    /// The data is intact, but does not match the footer.
    #[error("it has {found} spans, expected {stated}")]
    Spans {
        /// The actual number.
        found: u64,
        /// The expected number.
        stated: u64,
    },
}

impl BlockReadError {
    /// [`ErrorKind::Corrupt`] means that the block is damaged. Other kinds say nothing about it.
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            BlockReadError::Storage(error) => error.kind(),
            BlockReadError::Block(error) => error.kind(),
            BlockReadError::Spans { .. } => ErrorKind::Corrupt,
        }
    }
}

/// An open block in the bucket.
pub(super) struct BlockReader<'a> {
    bucket: &'a Bucket,
    key: ObjectKey,
    block_meta: &'a TenantBlock,
    pub(super) block: Block,
}

impl<'a> BlockReader<'a> {
    /// Opens a block and checks that it is the one in the catalog.
    pub(super) async fn open(
        bucket: &'a Bucket,
        key: ObjectKey,
        block_meta: &'a TenantBlock,
    ) -> Result<Self, BlockReadError> {
        let end = block_meta.offset.saturating_add(block_meta.length);
        let mut tail_length = u64::from(block_meta.tail_length).min(block_meta.length);
        loop {
            let tail = bucket.get_range(&key.to_string(), end - tail_length..end).await?;
            match Block::open(&tail) {
                // The catalog may underestimate the size of the footer, but not that of the block.
                Err(BlockError::TailTooShort { needed }) if needed > block_meta.length => {
                    let (section, reason) = ("footer", "it is part of a longer block");
                    return Err(BlockError::Corrupt { section, reason }.into());
                }
                Err(BlockError::TailTooShort { needed }) if needed > tail_length => {
                    tail_length = needed;
                }
                opened => {
                    let block = opened?;
                    block_identity(key, block_meta).check(block.footer())?;
                    return Ok(BlockReader { bucket, key, block_meta, block });
                }
            }
        }
    }

    pub(super) fn page_numbers(&self) -> Range<usize> {
        0..self.block.pages().entries().len()
    }

    /// The traces of a page.
    pub(super) async fn page(&self, number: usize) -> Result<Vec<Trace>, BlockReadError> {
        let BlockReader { bucket, key, block_meta, block } = self;
        let Some(entry) = block.pages().entries().get(number) else { return Ok(Vec::new()) };
        let ranges =
            [object_range(block_meta, &entry.bytes), object_range(block_meta, &entry.columns)];
        let read = bucket.get_ranges(&key.to_string(), &ranges).await?;
        let [packed, columns] = read.as_slice() else {
            return Err(missing_section_error("page").into());
        };
        Ok(block.page(number, packed, columns)?.all_traces(block.records())?)
    }
}

/// Reads a whole block and verifies its checksums. A damaged one is read a second time, since the
/// error may be in the transfer.
pub(crate) async fn verify(
    bucket: &Bucket,
    key: ObjectKey,
    block_meta: &TenantBlock,
) -> Result<(), BlockReadError> {
    let logs = block_meta.log_block();
    for block in std::iter::once(block_meta).chain(&logs) {
        match verify_once(bucket, key, block).await {
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                verify_once(bucket, key, block).await?
            }
            verified => verified?,
        }
    }
    Ok(())
}

async fn verify_once(
    bucket: &Bucket,
    key: ObjectKey,
    block_meta: &TenantBlock,
) -> Result<(), BlockReadError> {
    let reader = BlockReader::open(bucket, key, block_meta).await?;
    let mut spans = 0;
    for number in reader.page_numbers() {
        let traces = reader.page(number).await?;
        spans += traces.iter().map(|trace| trace.spans.len() as u64).sum::<u64>();
    }
    if spans != block_meta.spans {
        return Err(BlockReadError::Spans { found: spans, stated: block_meta.spans });
    }
    let block = &reader.block;
    let ranges = block.search_ranges()?;
    let selected = [
        ranges.traces,
        ranges.dictionary,
        ranges.postings,
        ranges.locator,
        ranges.numbers,
        ranges.columns,
        ranges.links,
    ];
    let selected = selected.map(|range| object_range(block_meta, &range));
    let read = bucket.get_ranges(&key.to_string(), &selected).await?;
    let [traces, dictionary, postings, locator, numbers, columns, links] =
        <[Bytes; 7]>::try_from(read).map_err(|_| missing_section_error("index"))?;
    let sections =
        SearchSections { traces, dictionary, postings, locator, numbers, columns, links };
    block.search(&sections)?;
    for kind in OPTIONAL_SECTIONS {
        if let Ok(range) = block.footer().section_range(kind) {
            let bytes =
                bucket.get_range(&key.to_string(), object_range(block_meta, &range)).await?;
            block.verify_section(kind, &bytes)?;
        }
    }
    Ok(())
}

/// The carriers of a block's log records, by trace.
pub(super) async fn log_records(
    bucket: &Bucket,
    key: ObjectKey,
    block_meta: &TenantBlock,
) -> Result<BTreeMap<TraceId, Trace>, BlockReadError> {
    let mut records = BTreeMap::new();
    let Some(logs) = block_meta.log_block() else { return Ok(records) };
    let reader = BlockReader::open(bucket, key, &logs).await?;
    for number in reader.page_numbers() {
        for Trace { id, spans } in reader.page(number).await? {
            records.entry(id).or_insert(Trace { id, spans: Vec::new() }).spans.extend(spans);
        }
    }
    Ok(records)
}

/// Converts a range of a block to one of its object.
fn object_range(block_meta: &TenantBlock, range: &Range<u64>) -> Range<u64> {
    block_meta.offset.saturating_add(range.start)..block_meta.offset.saturating_add(range.end)
}

/// Cannot happen: the bucket returns every range that was requested.
fn missing_section_error(section: &'static str) -> BlockError {
    BlockError::Corrupt { section, reason: "missing" }
}

pub(super) fn object_error(key: ObjectKey, error: &BlockReadError) -> String {
    format!("{key}: {error}")
}
