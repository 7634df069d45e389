//! Computes the rollup of a block from its columns and from the terms of its
//! index, so that no span is read again.

use bytes::Bytes;
use clew_model::SpanId;
use clew_model::trace::{ResourceRecord, ScopeRecord};
use clew_rollup::{
    AttributeColumns, Rollup, RollupBuilder, RollupField, RollupOptions, RollupParent,
    RollupResource, RollupSelection, RollupSpan, RollupWriter, ServiceSet, SpanTraits, StringId,
};
use clew_traceql::Static;

use super::errors::BlockErrors;
use crate::columns::{ColumnChunk, ColumnRow, ParentLocation, UnpackedRows};
use crate::error::BlockError;
use crate::format::records::RecordInterner;
use crate::format::trace_table::TraceTableInput;
use crate::index::MappedTermStore;
use crate::page::PageEntry;
use crate::term::store::{KeyEntry, TermStore};
use crate::term::{
    DecodedTerm, KeyScope, SENDER_WEIGHT, STRING_BYTES_MAX, code, decode, intrinsic,
};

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

/// What rollups need of the rows, apart from their columns.
struct RowValues {
    /// By the ordinal of the resource.
    resources: Vec<RollupResource>,
    names: Vec<StringId>,
    attributes: AttributeColumns,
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
        let mut keys =
            self.stores.iter().filter_map(|store| find_key(store, KeyScope::Span, attribute));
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
        let rows = self.read_rows(&mut builder);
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
                spans.push(rows.span(&mut builder, row, &columns, trace.start, first_row));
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

    fn read_rows(&self, builder: &mut RollupBuilder) -> RowValues {
        let rows = self.traces.iter().map(|trace| trace.spans as usize).sum();
        let records = self.resources.entries().iter();
        let resources = records.map(|entry| builder.resource(&entry.record.bytes)).collect();
        let (mut names, mut attributes) =
            (vec![builder.intern_text(""); rows], AttributeColumns::new(rows));
        let fields = builder.fields();
        for store in self.stores {
            let name_terms = store.terms.keys().get(intrinsic::NAME as usize).map(|key| &key.terms);
            for term in name_terms.into_iter().flatten() {
                if let Some(text) = term_text(store.terms, *term) {
                    let name = builder.operation(text);
                    term_rows(store, *term).for_each(|row| names[row] = name);
                }
            }
            fields
                .iter()
                .for_each(|field| read_field(store, field, &names, builder, &mut attributes));
        }
        if builder.reads_traits() {
            for scope in self.scopes.entries() {
                attributes.set_scope(
                    &scope.record.bytes,
                    scope.rows(u32::MAX).iter().map(|row| *row as usize),
                );
            }
        }
        RowValues { resources, names, attributes }
    }
}

impl RowValues {
    #[inline]
    fn span(
        &self,
        builder: &mut RollupBuilder,
        row: u32,
        columns: &ColumnRow,
        trace_start: u64,
        first_row: u32,
    ) -> RollupSpan {
        let resource = self.resources[columns.resource as usize];
        let mut span = RollupSpan {
            service: resource.service,
            name: self.names[row as usize],
            kind: columns.kind,
            status: columns.status,
            start: trace_start.saturating_add(columns.start_in_trace),
            nanos: columns.duration,
            bytes: columns.size,
            parent: match columns.parent {
                ParentLocation::Root => RollupParent::Root,
                ParentLocation::Elsewhere => RollupParent::Missing,
                ParentLocation::Row(parent) => RollupParent::Span(parent.wrapping_sub(first_row)),
            },
            peer: None,
            dimensions: None,
            traits: SpanTraits::default(),
        };
        builder.complete_span(&mut span, resource, &self.attributes, row as usize);
        span
    }
}

fn find_key<'a>(store: &MappedTermStore<'a>, scope: KeyScope, name: &str) -> Option<&'a KeyEntry> {
    store.terms.keys().get(store.terms.find_key(scope, name.as_bytes())? as usize)
}

fn read_field(
    store: &MappedTermStore<'_>,
    field: &RollupField,
    names: &[StringId],
    builder: &mut RollupBuilder,
    attributes: &mut AttributeColumns,
) {
    let key = match &field.attribute {
        Some(name) => find_key(store, KeyScope::Span, name),
        None => find_key(store, KeyScope::Intrinsic, SENDER_WEIGHT),
    };
    let Some(key) = key else { return };
    let is_fallback = key.peer_texts.is_some();
    for (text, rows) in key.peer_texts.iter().flat_map(|texts| texts.below(store.rows_max)) {
        let rows = rows.iter().filter_map(|row| store.block_row(*row)).map(|row| row as usize);
        if rows.clone().any(|row| attributes.needs(field, row, names[row]))
            && let Some(value) = builder.attribute_value(field, Some(&Static::string(text)))
        {
            rows.for_each(|row| attributes.set(field, row, value, builder));
        }
    }
    for term in &key.terms {
        if is_fallback
            && !term_rows(store, *term).any(|row| attributes.needs(field, row, names[row]))
        {
            continue;
        }
        let entry = store.terms.term(*term);
        let text = term_text(store.terms, *term).map(Static::string);
        let value = text.or_else(|| scalar(entry.code, store.terms.value(entry)));
        if let Some(value) = builder.attribute_value(field, value.as_ref()) {
            term_rows(store, *term).for_each(|row| attributes.set(field, row, value, builder));
        }
    }
    // A weight or a port may have so many values that they are not terms.
    for (code, rare) in [(code::INT, &key.rare_ints), (code::FLOAT, &key.rare_floats)] {
        for (row, number) in rare.rows.iter().zip(&rare.values) {
            let row = store.block_row(*row).filter(|_| *row < store.rows_max);
            if let Some(row) =
                row.filter(|row| attributes.needs(field, *row as usize, names[*row as usize]))
                && let Some(value) =
                    builder.attribute_value(field, scalar(code, &number.to_be_bytes()).as_ref())
            {
                attributes.set(field, row as usize, value, builder);
            }
        }
    }
}

/// The rows of the block that have a term.
fn term_rows<'a>(store: &'a MappedTermStore<'_>, term: u32) -> impl Iterator<Item = usize> + 'a {
    let rows = store.terms.term(term).postings.rows(store.rows_max);
    (0..rows.len()).filter_map(move |at| store.block_row(rows[at])).map(|row| row as usize)
}

/// The value of a term, unless it is an element of an array.
fn scalar(code: u8, bytes: &[u8]) -> Option<Static> {
    match decode(code, bytes) {
        Some(DecodedTerm::Value(value)) if code & code::ARRAY == 0 => Some(value),
        _ => None,
    }
}

/// The string of a term, or its beginning if it is long.
fn term_text(store: &TermStore, term: u32) -> Option<&str> {
    let entry = store.term(term);
    let value = store.value(entry);
    let text = match entry.code {
        code::STRING => value,
        code::LONG_STRING => value.get(..STRING_BYTES_MAX)?,
        _ => return None,
    };
    match std::str::from_utf8(text) {
        Ok(text) => Some(text),
        // It was cut within a character.
        Err(error) => std::str::from_utf8(&text[..error.valid_up_to()]).ok(),
    }
}
