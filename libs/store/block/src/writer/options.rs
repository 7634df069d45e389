//! The inputs of a block writer other than spans: options, block metadata and per-trace flags.

use clew_model::TenantId;
use clew_rollup::RollupOptions;

use crate::format::compaction_meta::CompactionMeta;
use crate::format::footer::{BlockOrigin, FormatVersion};

/// How a block is written. The defaults are measured, see `docs/design/block-format.md`.
///
/// Only tests turn off the last four switches, to get blocks like those of earlier releases.
#[derive(Debug, Clone)]
pub struct BlockOptions {
    /// The zstd level of pages.
    pub page_level: i32,
    /// How many bytes the spans of a page should have, at most 16 MiB.
    pub page_bytes: usize,
    /// How the rollup is counted, or `None` for a block without one.
    pub rollup: Option<RollupOptions>,
    /// Whether rare and long texts are indexed for regular expressions.
    pub text_index: bool,
    /// Whether the block has span types, and thus format 4. Nodes of 0.5.0 only read format 3.
    pub span_types: bool,
    /// Whether the size of each span is stored. If not, rollups count the mean of its page.
    pub span_sizes: bool,
    /// Whether the index has the texts in maps, and knows which spans have several events and which
    /// keys an event has twice. If not, only the pages can tell.
    pub nesting: bool,
    /// Whether the index says so if all spans without a parent ID are roots. If not, a search for
    /// roots has to read the columns of all of them.
    pub verified_roots: bool,
    /// Whether a span is marked if it displaces a different one with the same identity.
    pub conflict_marks: bool,
}

impl Default for BlockOptions {
    fn default() -> BlockOptions {
        BlockOptions {
            page_level: 1,
            page_bytes: 512 << 10,
            rollup: Some(RollupOptions::DEFAULT),
            text_index: true,
            span_types: true,
            span_sizes: true,
            nesting: true,
            verified_roots: true,
            conflict_marks: true,
        }
    }
}

impl BlockOptions {
    pub(crate) const fn version(&self) -> FormatVersion {
        if self.span_types { FormatVersion::V4 } else { FormatVersion::V3 }
    }
}

/// The metadata that a writer stores in the footer.
#[derive(Debug, Clone)]
pub struct BlockMeta {
    pub tenant: TenantId,
    pub origin: BlockOrigin,
    /// Keys of the objects it replaces.
    pub lineage: Vec<String>,
    /// Further metadata for rebuilding a catalog.
    pub compaction_meta: CompactionMeta,
}

/// Per-trace metadata that is not derived from its spans.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TraceFlags {
    /// The trace may have spans in other sources.
    pub split: bool,
    /// The sampling weight: how many traces it represents.
    pub weight: f32,
}

impl Default for TraceFlags {
    fn default() -> TraceFlags {
        TraceFlags { split: false, weight: 1.0 }
    }
}
