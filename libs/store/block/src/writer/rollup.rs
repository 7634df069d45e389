//! Computes the rollup of a block from its columns and from the terms of its
//! index, so that no span is read again.

use bytes::Bytes;
use clew_model::SpanId;
use clew_model::trace::{ResourceRecord, ScopeRecord};
use clew_rollup::{
    Rollup, RollupBuilder, RollupOptions, RollupParent, RollupSelection, RollupWriter, ServiceSet,
};

use super::errors::BlockErrors;
use crate::columns::{ColumnChunk, ParentLocation, UnpackedRows};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::format::records::RecordInterner;
use crate::format::trace_table::TraceTableInput;
use crate::index::MappedTermStore;
use crate::rollup_columns::{RollupColumns, RollupRow, visit_rollup_values};
use crate::term::KeyScope;

/// At most this many cells are in memory, at a few hundred bytes each. If there are more, the
/// services are counted in several passes.
const CELLS_MAX: usize = 1 << 20;

/// The builder is emptied at this size, so that a service with too many names is limited early.
const BUILDER_CELLS_MAX: usize = CELLS_MAX / 2;

/// If a partition is still too large, the block has no rollup, and queries count its spans.
const PARTITIONS_MAX: u32 = 64;

/// The minutes in a cell: rollups are stored by minute, by hour and by day.
pub(super) const STEPS: [u32; 3] = [1, 60, 24 * 60];

/// The content of a block's rollup section.
pub(super) struct EncodedRollup {
    pub(super) bytes: Vec<u8>,
    pub(super) options: RollupOptions,
}

impl EncodedRollup {
    pub(super) fn new(
        rollup: &Rollup,
        options: RollupOptions,
        steps: &[u32],
    ) -> Result<EncodedRollup, BlockError> {
        if options.is_legacy() {
            return Ok(EncodedRollup { bytes: rollup.encode_legacy(steps), options });
        }
        let options = RollupOptions { replace_ids: rollup.is_without_ids(), ..options };
        let mut writer =
            RollupWriter::new(options.clone(), steps).map_err(BlockError::engine("compression"))?;
        writer.add(rollup).map_err(BlockError::engine("compression"))?;
        Ok(EncodedRollup { bytes: writer.finish(), options })
    }
}

/// The parts of a block from which its rollup is computed.
pub(super) struct BlockRollupInput<'a> {
    pub(super) stores: &'a [MappedTermStore<'a>],
    pub(super) resources: &'a RecordInterner<ResourceRecord>,
    pub(super) scopes: &'a RecordInterner<ScopeRecord>,
    pub(super) traces: &'a [TraceTableInput],
    pub(super) pages: &'a [PageEntry],
    pub(super) errors: &'a BlockErrors,
    pub(super) usage: &'a Rollup,
    /// The section of columns.
    pub(super) columns: &'a Bytes,
}

#[derive(Default)]
struct UnpackedPage {
    rows: UnpackedRows,
    /// The row after its last.
    end: u32,
}

impl BlockRollupInput<'_> {
    /// `None` if there are no cells, or too many cells.
    pub(super) fn rollup(
        &self,
        options: &RollupOptions,
    ) -> Result<Option<EncodedRollup>, BlockError> {
        let mut options = options.clone();
        options.dimensions.retain(|name| self.has_terms_for(name));
        let traces = match self.count(&options, ServiceSet::All)? {
            Ok(rollup) if rollup.is_empty() => return Ok(None),
            Ok(rollup) => return EncodedRollup::new(&rollup, options, &STEPS).map(Some),
            Err(_) if options.is_legacy() => return Ok(None),
            Err(traces) => traces,
        };
        let estimate = u32::try_from(self.traces.len() / traces.max(1)).unwrap_or(u32::MAX);
        let mut partitions = estimate.saturating_add(1).min(PARTITIONS_MAX).next_power_of_two();
        while partitions <= PARTITIONS_MAX {
            if let Some(bytes) = self.write_partitions(&options, partitions)? {
                return Ok(Some(EncodedRollup { bytes, options }));
            }
            partitions *= 2;
        }
        Ok(None)
    }

    /// Completes a rollup of all traces.
    pub(super) fn add_usage(
        &self,
        mut counted: Rollup,
        options: &RollupOptions,
    ) -> Result<EncodedRollup, BlockError> {
        counted.add_usage(self.usage.clone());
        counted.limit_cardinality();
        EncodedRollup::new(&counted, options.clone(), &STEPS)
    }

    /// Whether all values of a span attribute are terms. Of one with very many, the index only has
    /// hashes, and it would not make a useful dimension.
    fn has_terms_for(&self, attribute: &str) -> bool {
        let mut keys = self.stores.iter().filter_map(|MappedTermStore { terms, .. }| {
            terms.keys().get(terms.find_key(KeyScope::Span, attribute.as_bytes())? as usize)
        });
        keys.all(|key| {
            [&key.rare_texts, &key.rare_ints, &key.rare_floats]
                .iter()
                .all(|rare| rare.rows.is_empty())
        })
    }

    /// `None` if a partition has too many cells.
    fn write_partitions(
        &self,
        options: &RollupOptions,
        partitions: u32,
    ) -> Result<Option<Vec<u8>>, BlockError> {
        let failed = BlockError::engine("compression");
        let mut writer = RollupWriter::new(options.clone(), &STEPS).map_err(&failed)?;
        for number in 0..partitions {
            let Ok(rollup) = self.count(options, ServiceSet::partition(number, partitions))? else {
                return Ok(None);
            };
            writer.add(&rollup).map_err(&failed)?;
        }
        Ok(Some(writer.finish()))
    }

    /// The rollup of some services, or the number of traces after which it had too many cells.
    fn count(
        &self,
        options: &RollupOptions,
        services: ServiceSet,
    ) -> Result<Result<Rollup, usize>, BlockError> {
        let selection = RollupSelection { services, ..RollupSelection::STORED };
        let mut usage = self.usage.clone();
        if selection.services != ServiceSet::All {
            usage.project(&selection);
        }
        let mut builder = RollupBuilder::new(selection).with_options(options.clone());
        let rows = self.read_rows(&mut builder)?;
        let (mut sum, mut page, mut first_row) = (Rollup::default(), UnpackedPage::default(), 0);
        let (mut spans, mut ids) = (Vec::new(), Vec::new());
        for (ordinal, trace) in self.traces.iter().enumerate() {
            spans.clear();
            ids.clear();
            for row in first_row..first_row + trace.spans {
                if row >= page.end {
                    self.unpack(row, &mut page)?;
                }
                let Some(columns) = page.rows.row(row) else { break };
                let fields = RollupRow {
                    resource: columns.resource,
                    kind: columns.kind,
                    status: columns.status,
                    start: trace.start.saturating_add(columns.start_in_trace),
                    nanos: columns.duration,
                    bytes: columns.size,
                    parent: match columns.parent {
                        ParentLocation::Root => RollupParent::Root,
                        ParentLocation::Elsewhere => RollupParent::Missing,
                        ParentLocation::Row(at) => RollupParent::Span(at.wrapping_sub(first_row)),
                    },
                };
                spans.extend(rows.span(row as usize, fields, &mut builder));
                ids.push(SpanId(columns.span_id));
            }
            first_row += trace.spans;
            match (trace.errors > 0).then(|| self.errors.get(trace.id)).flatten() {
                Some(errors) => drop(builder.add_failed_trace(&spans, &ids, errors)),
                None => builder.add_trace(&spans),
            }
            if builder.len() > BUILDER_CELLS_MAX {
                sum.merge(builder.take());
                sum.limit_cardinality();
                if sum.cell_count() > CELLS_MAX {
                    return Ok(Err(ordinal + 1));
                }
            }
        }
        drop(rows);
        sum.merge(builder.take());
        sum.add_usage(usage);
        sum.limit_cardinality();
        Ok(Ok(sum))
    }

    /// Unpacks the columns of the page that has a row.
    fn unpack(&self, row: u32, into: &mut UnpackedPage) -> Result<(), BlockError> {
        let end = |page: &PageEntry| page.first_row.saturating_add(page.rows);
        let Some(page) = self.pages.get(self.pages.partition_point(|page| end(page) <= row)) else {
            return Ok(());
        };
        let begin = self.pages[0].columns.start;
        let place = |at: u64| usize::try_from(at - begin).unwrap_or(usize::MAX);
        let chunk = self.columns.slice(place(page.columns.start)..place(page.columns.end));
        ColumnChunk::parse(&chunk, page)?.unpack(&mut into.rows);
        into.end = end(page);
        Ok(())
    }

    fn read_rows(&self, builder: &mut RollupBuilder) -> Result<RollupColumns, BlockError> {
        let spans = self.traces.iter().map(|trace| trace.spans as usize).sum();
        let records = self.resources.entries().iter();
        let resources = records.map(|entry| Some(builder.resource(&entry.record.bytes))).collect();
        let mut columns = RollupColumns::new(spans, resources, builder);
        let fields = builder.fields();
        for store in self.stores {
            let span_of = |row| store.block_row(row).map(|row| row as usize);
            for field in [None].into_iter().chain(fields.iter().map(Some)) {
                // No rare text counts: a store keeps what peers need, and dimensions have none.
                visit_rollup_values(store, field, None, &mut |value, rows| {
                    columns.set(field, value, rows, span_of, builder);
                })?;
            }
        }
        if builder.reads_traits() {
            for scope in self.scopes.entries() {
                let rows = scope.rows(u32::MAX).iter().map(|row| *row as usize);
                columns.attributes.set_scope(&scope.record.bytes, rows);
            }
        }
        Ok(columns)
    }
}
