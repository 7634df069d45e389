//! Writes blocks: from span tables at flush, or from merged traces in compaction.
//!
//! In both cases, traces are written in ascending ID order, and the row of a span is its position.
//! The assembler writes each trace. The index is written at the end, from interned terms.

mod assemble;
mod attribute_keys;
mod copy;
mod errors;
mod logs;
mod narrow;
mod options;
mod parents;
mod rollup;
mod sections;
mod tables;

use std::sync::Arc;

use clew_model::TimeInterval;
use clew_model::otlp::SpanView;
use clew_model::trace::{ResourceRecord, ScopeRecord, Trace};
use clew_model::wire::WireError;
use clew_rollup::Rollup;

use self::assemble::BlockAssembler;
pub use self::attribute_keys::AttributeKeys;
pub use self::logs::write_block_with_logs;
pub use self::options::{BlockMeta, BlockOptions, TraceFlags};
use self::parents::PositionedSpan;
pub use self::tables::{TablePrefix, write_block};
use crate::error::BlockError;
use crate::format::removed_traces::RemovedTraces;
use crate::index::MappedTermStore;
use crate::page::{RowCopier, StoredSpan};
use crate::term::extract::{KeyPredictor, TermExtractor, index_span};
use crate::term::store::TermStore;

/// The writer's state for one input block of a merge.
#[derive(Debug, Default)]
struct MergeInputState {
    copier: RowCopier,
    /// Maps its resource and scope ordinals to those of the output block.
    resources: Vec<u32>,
    scopes: Vec<u32>,
}

/// Writes a block from merged traces that come in ascending order of their IDs.
pub struct BlockWriter {
    assembler: BlockAssembler,
    terms: TermStore,
    predictor: KeyPredictor,
    span_bytes: u64,
    /// Indexed by merge input.
    inputs: Vec<MergeInputState>,
    options: BlockOptions,
    seed: u64,
    /// Writes the block with the log records, once there are any.
    logs: Option<Box<BlockWriter>>,
}

impl std::fmt::Debug for BlockWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockWriter").finish_non_exhaustive()
    }
}

impl BlockWriter {
    /// A writer of one block. `seed` goes into its hash tables and has no influence on the block.
    ///
    /// # Errors
    /// [`BlockError::Engine`] when the compressor does not start.
    pub fn new(
        options: &BlockOptions,
        meta: BlockMeta,
        seed: u64,
    ) -> Result<BlockWriter, BlockError> {
        Ok(BlockWriter {
            assembler: BlockAssembler::new(options, meta, seed)?,
            terms: TermStore::new(seed),
            predictor: KeyPredictor::default(),
            span_bytes: 0,
            inputs: Vec::new(),
            options: options.clone(),
            seed,
            logs: None,
        })
    }

    /// How many spans there are so far.
    pub const fn spans(&self) -> u32 {
        self.assembler.rows
    }

    /// The size of the spans so far as OTLP. Memory use is proportional to it.
    pub const fn span_bytes(&self) -> u64 {
        self.span_bytes
    }

    /// Appends a merged trace. A trace without spans is left out.
    ///
    /// # Errors
    /// [`BlockError::OutOfOrder`] when the ID is not above that of the trace before,
    /// [`BlockError::NotOtlp`] when a span is damaged, [`BlockError::Limit`] when the block is
    /// full. The writer is unusable after an error.
    pub fn push_trace(&mut self, trace: &Trace, flags: TraceFlags) -> Result<(), BlockError> {
        let bytes = trace.spans.iter().map(|span| span.bytes.len()).sum();
        self.terms.reserve(bytes)?;
        self.span_bytes = self.span_bytes.saturating_add(bytes as u64);
        let first_row = self.assembler.next_row(trace.spans.len())?;
        let mut spans = Vec::with_capacity(trace.spans.len());
        let mut at: Option<(&Arc<ResourceRecord>, &Arc<ScopeRecord>, u32, u32)> = None;
        let mut extracted = TermExtractor::default();
        for (row, record) in (first_row..).zip(&trace.spans) {
            let has_ids = |view: &SpanView<'_>| view.trace().is_some() && view.span().is_some();
            let (terms, predictor) = (&mut self.terms, &mut self.predictor);
            let view = index_span(terms, predictor, &mut extracted, &record.bytes, row, has_ids)?;
            let Some((view, id)) = view.and_then(|view| Some((view, view.span()?))) else {
                return Err(WireError::Truncated.into());
            };
            let (resource, scope) = match at {
                Some((resource, scope, resource_at, scope_at))
                    if Arc::ptr_eq(resource, &record.resource)
                        && Arc::ptr_eq(scope, &record.scope) =>
                {
                    (resource_at, scope_at)
                }
                _ => self.assembler.intern(&record.resource, &record.scope),
            };
            at = Some((&record.resource, &record.scope, resource, scope));
            spans.push(PositionedSpan {
                stored: StoredSpan::Encoded(&record.bytes),
                table: 0,
                period: view.period(),
                span_id: id.0,
                parent_id: view.parent().map_or([0; 8], |parent| parent.0),
                kind: view.kind,
                status: view.status_code,
                resource,
                scope,
            });
        }
        self.assembler.add_trace(trace.id, flags, &spans)
    }

    /// Replaces the rollup of the block's spans with one that also has traces of `period` which were
    /// removed.
    ///
    /// # Errors
    /// [`BlockError::Engine`] if the compressor fails.
    pub fn keep_rollup(&mut self, rollup: &Rollup, period: TimeInterval) -> Result<(), BlockError> {
        self.assembler.keep_rollup(rollup, &rollup::STEPS, (period.start, period.end))
    }

    /// Adds the usage of the blocks that this one replaces to the rollup of its spans.
    pub fn add_usage(&mut self, usage: Rollup) {
        self.assembler.usage.add_usage(usage);
    }

    /// Says in the footer that sums of the inputs' rollups no longer hold.
    pub fn mark_recounted(&mut self) {
        self.assembler.meta.compaction_meta.is_recounted = true;
    }

    /// Records the traces that sampling removed from the blocks that this one replaces.
    pub fn set_removed_traces(&mut self, removed: RemovedTraces) {
        self.assembler.removed = removed;
    }

    /// The finished block.
    ///
    /// # Errors
    /// [`BlockError::Engine`] when the index or the compressor fails.
    pub fn finish(mut self) -> Result<Vec<u8>, BlockError> {
        self.assembler.logs = self.logs.map(|logs| logs.finish()).transpose()?;
        let rows =
            MappedTermStore { terms: &self.terms, renumbered: None, rows_max: self.assembler.rows };
        self.assembler.finish(&[rows])
    }
}

/// Writes a block without spans, which keeps the hourly and daily rollup of those that have expired.
/// `period` is in nanoseconds since 1970.
///
/// # Errors
/// [`BlockError::Engine`] if the index or the compressor fails.
pub fn write_rollup(
    rollup: &Rollup,
    options: &BlockOptions,
    period: (u64, u64),
    meta: BlockMeta,
) -> Result<Vec<u8>, BlockError> {
    let mut assembler = BlockAssembler::new(options, meta, 0)?;
    assembler.keep_rollup(rollup, &rollup::STEPS[1..], period)?;
    assembler.finish(&[])
}
