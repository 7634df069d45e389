//! Writes the [carriers](clew_model::logs) of log records as a block, nested in that of their
//! spans. It marks the traces that have no span there as split.

use clew_model::{LogBlockMeta, UnixNanos};
use clew_rollup::Rollup;

use super::assemble::BlockAssembler;
use super::tables::write_tables;
use super::{BlockMeta, BlockOptions, BlockWriter, TablePrefix, TraceFlags};
use crate::error::BlockError;
use crate::format::compaction_meta::CompactionMeta;
use crate::format::footer::BlockFooter;
use crate::memtable::{SpanTable, SpanTableTrace};
use crate::merge::MergedTrace;

/// As [`write_block`](super::write_block), with the carriers in `logs`. If the traces have been
/// `counted` with the options of the block, only usage is added to that rollup.
///
/// # Errors
/// As [`write_block`](super::write_block).
pub fn write_block_with_logs(
    tables: &[TablePrefix<'_>],
    logs: Option<&SpanTable>,
    counted: Option<Rollup>,
    options: &BlockOptions,
    meta: BlockMeta,
) -> Result<Vec<u8>, BlockError> {
    let mut assembler = BlockAssembler::new(options, meta, 0)?;
    if let Some(rollup) = counted {
        assembler.set_counted(rollup);
    }
    if let Some(logs) = logs.filter(|logs| logs.row_count() > 0) {
        let (options, meta) = for_log_block(options, &assembler.meta);
        let is_detached = |trace: &SpanTableTrace| {
            !tables.iter().any(|spans| spans.table.has_trace(&trace.id, spans.rows_max))
        };
        let rows = [TablePrefix { table: logs, rows_max: logs.row_count() }];
        let nested = BlockAssembler::new(&options, meta, 0)?;
        assembler.logs = Some(write_tables(&rows, None, &options, nested, &is_detached)?);
    }
    write_tables(tables, logs, options, assembler, &|trace| trace.split)
}

impl BlockWriter {
    /// Appends the carriers of a trace. If the block has its spans, they must come just before.
    ///
    /// # Errors
    /// As [`BlockWriter::push_merged`].
    pub fn push_logs(&mut self, carriers: &MergedTrace) -> Result<(), BlockError> {
        if carriers.spans == 0 {
            return Ok(());
        }
        let logs = match &mut self.logs {
            Some(logs) => logs,
            empty => {
                let (options, meta) = for_log_block(&self.options, &self.assembler.meta);
                empty.insert(Box::new(BlockWriter::new(&options, meta, self.seed)?))
            }
        };
        self.assembler.errors.add_logs(carriers.id, || carriers.trace().map(Some))?;
        let split = self.assembler.last_trace() != Some(carriers.id);
        logs.push_merged(carriers, TraceFlags { split, ..TraceFlags::default() })
    }

    /// The writer of the log records, if there are any so far.
    pub fn logs(&self) -> Option<&BlockWriter> {
        self.logs.as_deref()
    }
}

fn for_log_block(options: &BlockOptions, meta: &BlockMeta) -> (BlockOptions, BlockMeta) {
    let meta = BlockMeta {
        tenant: meta.tenant.clone(),
        origin: meta.origin,
        lineage: Vec::new(),
        compaction_meta: CompactionMeta::default(),
    };
    (BlockOptions { rollup: None, span_sizes: false, ..options.clone() }, meta)
}

pub(super) fn describe_log_block(block: &[u8], offset: u64) -> Result<LogBlockMeta, BlockError> {
    let footer = BlockFooter::parse(block)?;
    Ok(LogBlockMeta {
        offset,
        length: footer.block_length(),
        tail_length: footer.tail_length,
        min_time: UnixNanos(footer.min_start),
        max_time: UnixNanos(footer.max_end),
        records: footer.spans,
        traces: footer.traces,
        detached: footer.split,
        orphan_check: None,
    })
}
