//! The inputs of a block writer other than spans: options, block metadata and per-trace flags.

use clew_model::TenantId;
use clew_rollup::RollupOptions;

use crate::format::compaction_meta::CompactionMeta;
use crate::format::footer::{BlockOrigin, FormatVersion};

/// How a block is written. The defaults are measured, see `docs/design/block-format.md`.
#[derive(Debug, Clone)]
pub struct BlockOptions {
    pub version: FormatVersion,
    /// The zstd level of pages.
    pub page_level: i32,
    /// How many bytes the spans of a page should have, at most 16 MiB.
    pub page_bytes: usize,
    /// How the rollup is counted, or `None` for a block without one.
    pub rollup: Option<RollupOptions>,
    /// A flush stores the span trees of its open traces if they have at most this percentage of its
    /// spans. They take about 25 bytes per span.
    pub open_percent_max: u8,
    /// Whether rare and long texts are indexed for regular expressions.
    pub text_index: bool,
    /// Whether the size of each span is stored. If not, rollups count the mean of its page.
    pub span_sizes: bool,
    /// Whether the index has the texts in maps, and knows which spans have several events and which
    /// keys an event has twice. If not, only the pages can tell.
    pub nesting: bool,
}

impl Default for BlockOptions {
    fn default() -> BlockOptions {
        BlockOptions {
            version: FormatVersion::V3,
            page_level: 1,
            page_bytes: 512 << 10,
            rollup: Some(RollupOptions::DEFAULT),
            open_percent_max: 25,
            text_index: true,
            span_sizes: true,
            nesting: true,
        }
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
