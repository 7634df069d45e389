//! The sections at the very end of a block, which say what traces it has. A query needs them of every
//! block in the trace horizon, and they are a small part of the tail.

use std::sync::Arc;

use bytes::Bytes;
use clew_model::TraceId;

use super::{copy_from_tail, unpack_section};
use crate::encoding::codec::Decompressor;
use crate::error::BlockError;
use crate::format::footer::{BlockFooter, SectionKind};
use crate::format::trace_filter::TraceFilter;

const SECTIONS: [SectionKind; 3] =
    [SectionKind::Filter, SectionKind::SecondFilter, SectionKind::SplitIds];

/// Both filters together take less than this for each trace, unless there are few.
const FILTER_BYTES_PER_TRACE: u64 = 3;

/// Room for the footer, and for the overhead of small filters.
const FOOTER_BYTES: u64 = 8 << 10;

/// Which traces a block may have, and which of them are split. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BlockTraceIds {
    pub filter: Arc<TraceFilter>,
    pub split: Arc<SplitIds>,
}

impl BlockTraceIds {
    /// How many bytes from the end of a block are nearly always enough for [`BlockTraceIds::parse`].
    pub const fn estimate_length(traces: u64, splits: u64) -> u64 {
        let filters = traces.saturating_mul(FILTER_BYTES_PER_TRACE);
        let ids = splits.saturating_mul(size_of::<TraceId>() as u64);
        filters.saturating_add(ids).saturating_add(FOOTER_BYTES)
    }

    /// Reads them from the last bytes of the block.
    ///
    /// # Errors
    /// [`BlockError::TailTooShort`] with the number of bytes needed, or [`BlockError::Corrupt`].
    pub fn parse(footer: &BlockFooter, end: &Bytes) -> Result<BlockTraceIds, BlockError> {
        let starts =
            SECTIONS.iter().filter_map(|kind| Some(footer.section(*kind).ok()?.bytes.start));
        let needed = starts.min().map_or(0, |start| footer.block_length().saturating_sub(start));
        if (end.len() as u64) < needed {
            return Err(BlockError::TailTooShort { needed });
        }
        let read = |kind| {
            let stored = copy_from_tail(footer, kind, end)?;
            unpack_section(kind, footer.section(kind)?, stored, &mut Decompressor::default())
        };
        let [first, second, split] = SECTIONS;
        let second = footer.has_section(second).then(|| read(second)).transpose()?;
        Ok(BlockTraceIds {
            filter: Arc::new(TraceFilter::from_bytes(&read(first)?, second.as_deref())?),
            split: Arc::new(SplitIds::parse(&read(split)?)?),
        })
    }

    /// The approximate memory use in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.filter.memory_bytes() + size_of_val(self.split.ids())
    }
}

/// The ascending IDs of split traces, which may have spans in other sources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitIds(Vec<TraceId>);

impl SplitIds {
    fn parse(raw: &[u8]) -> Result<SplitIds, BlockError> {
        let corrupt = |reason| BlockError::corrupt(SectionKind::SplitIds.as_str(), reason);
        let (ids, rest) = raw.as_chunks::<16>();
        if !rest.is_empty() {
            return Err(corrupt("it ends in the middle of an ID"));
        }
        let ids: Vec<TraceId> = ids.iter().copied().map(TraceId).collect();
        if !ids.is_sorted_by(|a, b| a < b) {
            return Err(corrupt("its IDs are not sorted"));
        }
        Ok(SplitIds(ids))
    }

    pub fn ids(&self) -> &[TraceId] {
        &self.0
    }

    pub fn contains(&self, id: &TraceId) -> bool {
        self.0.binary_search(id).is_ok()
    }
}
