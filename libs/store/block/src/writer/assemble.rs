//! The part of writing that flushes and compactions share: pages, trace table, columns, filter and
//! footer.

use std::ops::Range;

use bytes::Bytes;
use clew_model::otlp::view::status;
use clew_model::trace::{ParentResolver, ResourceRecord, RootRank, ScopeRecord};
use clew_model::{TimeInterval, TraceId};
use clew_rollup::{Rollup, RollupOptions};

use super::errors::BlockErrors;
use super::logs::describe_log_block;
use super::narrow::NarrowColumnsWriter;
use super::parents::{PositionedSpan, locate_parent};
use super::rollup::{BlockRollupInput, EncodedRollup};
use super::sections::{SectionBuffer, put_records};
use super::{BlockMeta, BlockOptions, TraceFlags};
use crate::columns::{ColumnRow, ParentLocation};
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::format::footer::{BlockFooter, FormatVersion, SectionKind};
use crate::format::records::RecordInterner;
use crate::format::removed_traces::RemovedTraces;
use crate::format::trace_filter::TraceFilter;
use crate::format::trace_table::{TraceTableInput, TraceTableWriter};
use crate::index::keys::put_keys;
use crate::index::{IndexSections, MappedTermStore, write_index};
use crate::memtable::ROWS_MAX;
use crate::page::{CopiedRow, PageSections, PageSpan, PageTrace, PagesWriter, RowCopier};
use crate::term::extract::KeyPredictor;
use crate::term::store::TermStore;
use crate::term::{intrinsic, kind_byte, status_byte};
use crate::text::TextIndexWriter;

/// Builds the sections of a block, trace by trace.
pub(super) struct BlockAssembler {
    pub(super) meta: BlockMeta,
    rollup_options: Option<RollupOptions>,
    version: FormatVersion,
    has_text_index: bool,
    has_nesting: bool,
    /// Whether all spans so far without a parent ID are roots, if the block is to say so.
    has_only_roots: bool,
    /// A rollup that also has spans that are not in the block.
    kept_rollup: Option<EncodedRollup>,
    /// The rollup of the traces, if the caller has counted them.
    counted: Option<Rollup>,
    /// Is added to the rollup that is counted from the spans.
    pub(super) usage: Rollup,
    pub(super) removed: RemovedTraces,
    pub(super) errors: BlockErrors,
    /// The block with the log records.
    pub(super) logs: Option<Vec<u8>>,
    pub(super) pages: PagesWriter,
    narrow: NarrowColumnsWriter,
    traces: TraceTableWriter,
    resources: RecordInterner<ResourceRecord>,
    scopes: RecordInterner<ScopeRecord>,
    /// The text ordinal of each resource's service.
    services: Vec<u32>,
    pub(super) rows: u32,
    min_start: u64,
    max_end: u64,
    parents: ParentResolver,
    /// Spans and errors per resource of the current trace.
    counts: Vec<(u32, u32, u32)>,
}

impl BlockAssembler {
    /// # Errors
    /// [`BlockError::Engine`] when the compressor does not start.
    pub(super) fn new(
        options: &BlockOptions,
        meta: BlockMeta,
        seed: u64,
    ) -> Result<BlockAssembler, BlockError> {
        Ok(BlockAssembler {
            meta,
            rollup_options: options.rollup.clone(),
            version: options.version(),
            has_text_index: options.text_index,
            has_nesting: options.nesting,
            has_only_roots: options.verified_roots,
            errors: BlockErrors::new(options.rollup.as_ref()),
            kept_rollup: None,
            counted: None,
            usage: Rollup::default(),
            removed: RemovedTraces::default(),
            logs: None,
            pages: PagesWriter::new(options, seed)?,
            narrow: NarrowColumnsWriter::default(),
            traces: TraceTableWriter::default(),
            resources: RecordInterner::new(seed),
            scopes: RecordInterner::new(seed),
            services: Vec::new(),
            rows: 0,
            min_start: u64::MAX,
            max_end: 0,
            parents: ParentResolver::default(),
            counts: Vec::new(),
        })
    }

    /// Gives the block a rollup of the spans in a period, whether they are in it or not.
    pub(super) fn keep_rollup(
        &mut self,
        rollup: &Rollup,
        steps: &[u32],
        (start, end): (u64, u64),
    ) -> Result<(), BlockError> {
        (self.min_start, self.max_end) = (self.min_start.min(start), self.max_end.max(end));
        let options = self.rollup_options.clone().unwrap_or_default();
        self.kept_rollup = Some(EncodedRollup::new(rollup, options, steps)?);
        Ok(())
    }

    /// Provides the rollup of all traces that will be added.
    pub(super) fn set_counted(&mut self, rollup: Rollup) {
        (self.counted, self.errors) = (Some(rollup), BlockErrors::new(None));
    }

    pub(super) fn resources(&self) -> impl Iterator<Item = &ResourceRecord> {
        self.resources.entries().iter().map(|entry| &*entry.record)
    }

    pub(super) fn last_trace(&self) -> Option<TraceId> {
        self.traces.traces.last().map(|trace| trace.id)
    }

    /// The row of the next span. Fails unless `more` spans fit.
    pub(super) fn next_row(&self, more: usize) -> Result<u32, BlockError> {
        if u64::from(self.rows) + more as u64 > ROWS_MAX {
            return Err(BlockError::Limit { what: "rows in a block", limit: ROWS_MAX });
        }
        Ok(self.rows)
    }

    /// The block's ordinals of a resource and a scope.
    pub(super) fn intern(&mut self, resource: &ResourceRecord, scope: &ScopeRecord) -> (u32, u32) {
        let ordinal = self.resources.intern(&resource.bytes, &resource.schema_url);
        if ordinal as usize == self.services.len() {
            let service = resource.service_name().unwrap_or_default();
            self.services.push(self.traces.texts.intern(service));
        }
        (ordinal, self.scopes.intern(&scope.bytes, &scope.schema_url))
    }

    /// Appends the trace that `copier` has read, whose resource and scope ordinals are already
    /// remapped to this block. Its spans have `size` bytes.
    pub(super) fn add_copied_trace(
        &mut self,
        id: TraceId,
        flags: TraceFlags,
        size: usize,
        copier: &mut RowCopier,
        terms: &mut TermStore,
        predictor: &mut KeyPredictor,
    ) -> Result<(), BlockError> {
        let (start, _) = copier.trace_position();
        let page_trace = self.begin_trace(id, start, copier.rows().len())?;
        let mut end = start;
        for (row, copied) in (page_trace.first_row..).zip(copier.rows()) {
            let columns = &copied.columns;
            self.resources.add_row(columns.resource, row);
            self.scopes.add_row(copied.scope, row);
            self.narrow.push(start, columns);
            self.has_only_roots &= !copied.is_root || columns.parent == ParentLocation::Root;
            let span_start = start.saturating_add(columns.start_in_trace);
            end = end.max(span_start.saturating_add(columns.duration));
        }
        let count = |copied: &CopiedRow| {
            let columns = &copied.columns;
            (columns.resource, i32::from(columns.status) == status::ERROR)
        };
        let counted = self.count_services(copier.rows().iter().map(count));
        if counted.1 > 0 {
            for (at, row) in copier.rows().iter().enumerate().filter(|(_, row)| count(row).1) {
                let resource = &self.resources.entries()[row.columns.resource as usize].record;
                self.errors.add_encoded(id, at, copier.assembled_span(row), &resource.bytes)?;
            }
        }
        let root = match copier.rows().iter().position(|row| row.is_root) {
            Some(at) => {
                let resource = copier.rows()[at].columns.resource;
                let name = self.traces.texts.intern(copier.name(at)?);
                Some((self.services[resource as usize], name))
            }
            None => None,
        };
        let page = copier.write_rows(&page_trace, size, &mut self.pages, terms, predictor)?;
        self.end_trace(&page_trace, flags, page, end, root, counted);
        Ok(())
    }

    /// Assigns an ordinal and rows to the next trace.
    fn begin_trace(
        &mut self,
        id: TraceId,
        start: u64,
        spans: usize,
    ) -> Result<PageTrace, BlockError> {
        if self.traces.traces.last().is_some_and(|before| before.id >= id) {
            return Err(BlockError::OutOfOrder);
        }
        let first_row = self.next_row(spans)?;
        self.rows += to_u32(spans);
        Ok(PageTrace { id, ordinal: to_u32(self.traces.traces.len()), start, first_row })
    }

    /// Adds a finished trace to the trace table.
    fn end_trace(
        &mut self,
        page_trace: &PageTrace,
        flags: TraceFlags,
        page: u32,
        end: u64,
        root: Option<(u32, u32)>,
        (services, errors): (Range<usize>, u32),
    ) {
        self.min_start = self.min_start.min(page_trace.start);
        self.max_end = self.max_end.max(end);
        self.traces.traces.push(TraceTableInput {
            id: page_trace.id,
            spans: self.rows - page_trace.first_row,
            page,
            start: page_trace.start,
            end,
            root,
            errors,
            services,
            split: flags.split,
            weight: flags.weight,
        });
    }

    /// Appends a trace whose spans are in final order. A span without times is recorded as if it
    /// had happened when the trace began; its bytes stay as they are.
    pub(super) fn add_trace(
        &mut self,
        id: TraceId,
        flags: TraceFlags,
        spans: &[PositionedSpan<'_>],
    ) -> Result<(), BlockError> {
        if spans.is_empty() {
            return Ok(());
        }
        let whole = spans
            .iter()
            .map(|span| span.period)
            .fold(TimeInterval::default(), TimeInterval::covering);
        let page_trace = self.begin_trace(id, whole.start, spans.len())?;
        self.parents.read(spans.iter().map(PositionedSpan::link));
        let mut page_spans = Vec::with_capacity(spans.len());
        for (at, (row, span)) in (page_trace.first_row..).zip(spans).enumerate() {
            self.resources.add_row(span.resource, row);
            self.scopes.add_row(span.scope, row);
            let parent = locate_parent(&self.parents, spans, at, page_trace.first_row);
            self.has_only_roots &= span.parent_id != [0; 8] || parent == ParentLocation::Root;
            let period = span.period.within(whole);
            let columns = ColumnRow {
                span_id: span.span_id,
                start_in_trace: period.start - whole.start,
                duration: period.nanos(),
                resource: span.resource,
                kind: kind_byte(span.kind),
                status: status_byte(span.status),
                parent,
                absent_parent: (parent == ParentLocation::Elsewhere).then_some(span.parent_id),
                size: span.stored.length() as u64,
            };
            self.narrow.push(whole.start, &columns);
            let PositionedSpan { stored, table, parent_id, scope, .. } = *span;
            page_spans.push(PageSpan { stored, table, parent_id, scope, columns });
        }
        let page = self.pages.add(&page_trace, &page_spans)?;
        let count = |span: &PositionedSpan<'_>| (span.resource, span.status == status::ERROR);
        let counted = self.count_services(spans.iter().map(count));
        if counted.1 > 0 {
            for (at, span) in spans.iter().enumerate().filter(|(_, span)| count(span).1) {
                let resource = &self.resources.entries()[span.resource as usize].record;
                self.errors.add_stored(id, at, span, &resource.bytes)?;
            }
        }
        let root = self.root(spans);
        self.end_trace(&page_trace, flags, page, whole.end, root, counted);
        Ok(())
    }

    /// Counts spans and errors per service, given the resource of each span and whether it failed.
    /// Returns the range of the new entries, sorted by service name, and the total number of
    /// errors.
    fn count_services(&mut self, spans: impl Iterator<Item = (u32, bool)>) -> (Range<usize>, u32) {
        self.counts.clear();
        let mut errors = 0;
        for (resource, failed) in spans {
            let service = self.services[resource as usize];
            let failed = u32::from(failed);
            errors += failed;
            match self.counts.iter_mut().find(|count| count.0 == service) {
                Some(count) => {
                    count.1 += 1;
                    count.2 += failed;
                }
                None => self.counts.push((service, 1, failed)),
            }
        }
        let texts = &self.traces.texts;
        self.counts.sort_unstable_by(|a, b| texts.get(a.0).cmp(texts.get(b.0)));
        let start = self.traces.services.len();
        self.traces.services.extend_from_slice(&self.counts);
        (start..self.traces.services.len(), errors)
    }

    /// The service and name of the root span, chosen by [`RootRank`].
    fn root(&mut self, spans: &[PositionedSpan<'_>]) -> Option<(u32, u32)> {
        let rank = |span: &&PositionedSpan<'_>| {
            RootRank::new(span.stored.is_linked_child(), span.period, span.span_id, span.kind)
        };
        let mut roots = spans.iter().filter(|span| span.parent_id == [0; 8]);
        let first = roots.next()?;
        let root = match roots.next() {
            None => first,
            Some(second) => [first, second].into_iter().chain(roots).min_by_key(rank)?,
        };
        let name = self.traces.texts.intern(root.stored.name());
        Some((self.services[root.resource as usize], name))
    }

    /// The whole block, with the index of the given terms.
    pub(super) fn finish(self, stores: &[MappedTermStore<'_>]) -> Result<Vec<u8>, BlockError> {
        let (resources, scopes) = (&self.resources, &self.scopes);
        let min_start = if self.min_start == u64::MAX { 0 } else { self.min_start };
        let traces = &self.traces.traces;
        let filter = TraceFilter::build(traces.iter().map(|trace| &trace.id));
        let mut split_ids = Vec::new();
        for trace in traces.iter().filter(|trace| trace.split) {
            split_ids.extend_from_slice(&trace.id.0);
        }
        let PageSections { pages, columns, directory, shapes, values, row_types, entries } =
            self.pages.finish()?;
        let columns = Bytes::from(columns);
        let input = BlockRollupInput {
            stores,
            resources,
            scopes,
            traces,
            pages: &entries,
            errors: &self.errors,
            usage: &self.usage,
            columns: &columns,
        };
        let rollup = match (self.kept_rollup, self.counted, &self.rollup_options) {
            (None, Some(counted), Some(options)) => Some(input.add_usage(counted, options)?),
            (None, None, Some(options)) => input.rollup(options)?,
            (kept, ..) => kept,
        };
        let text = self.has_text_index.then(TextIndexWriter::default);
        let mut index =
            write_index(stores, resources, scopes, &entries, row_types, text, self.has_nesting)?;
        index.keys[intrinsic::ROOT as usize].has_only_roots = self.has_only_roots;
        let IndexSections { dictionary, postings, locator, numbers, links, .. } = index;
        let mut out = SectionBuffer::default();
        out.put_parts(SectionKind::Pages, pages);
        // Growing in steps would copy the block, and need its memory twice.
        let rollup_bytes = rollup.as_ref().map_or(0, |rollup| rollup.bytes.len());
        out.bytes.reserve(2 * (postings.len() + columns.len()) + rollup_bytes);
        if let Some(text) = &index.text {
            // The terms are next to the dictionary, because a lookup reads both.
            out.put_raw(SectionKind::TextLists, &text.lists);
            out.put_compressed(SectionKind::TextTerms, &text.terms)?;
        }
        out.put_compressed(SectionKind::Dictionary, &dictionary)?;
        drop(dictionary);
        out.put_raw(SectionKind::Postings, &postings);
        drop(postings);
        out.put_raw(SectionKind::Locator, &locator);
        out.put_compressed(SectionKind::Numbers, &numbers)?;
        match self.version >= FormatVersion::V4 {
            true => out.put_compressed(SectionKind::Links, &links)?,
            false => out.put_raw(SectionKind::Links, &links),
        }
        out.put_parts(SectionKind::Columns, columns.into());
        out.put_compressed(SectionKind::Traces, &self.traces.finish(min_start))?;
        self.narrow.finish(self.version, &mut out)?;
        if let Some(rollup) = rollup {
            match rollup.options.is_legacy() {
                true => out.put_compressed(SectionKind::Rollup, &rollup.bytes)?,
                false => out.put_raw(SectionKind::PartitionedRollup, &rollup.bytes),
            }
        }
        if !self.removed.is_empty() {
            out.put_raw(SectionKind::Removed, &self.removed.into_bytes());
        }
        let mut logs = None;
        if let Some(block) = self.logs {
            logs = Some(Box::new(describe_log_block(&block, out.bytes.len() as u64)?));
            out.put_parts(SectionKind::Logs, block);
        }
        out.put_compressed(SectionKind::PageDirectory, &directory)?;
        out.put_compressed(
            SectionKind::Resources,
            &[put_records(resources.entries()), values].concat(),
        )?;
        out.put_compressed(SectionKind::Scopes, &put_records(scopes.entries()))?;
        out.put_compressed(SectionKind::Shapes, &shapes)?;
        out.put_compressed(SectionKind::Keys, &put_keys(&index.keys))?;
        out.put_raw(SectionKind::IndexDirectory, &index.directory);
        if let Some(text) = &index.text {
            out.put_raw(SectionKind::TextDirectory, &text.directory);
        }
        let (first, second) = filter.to_bytes();
        out.put_raw(SectionKind::Filter, &first);
        if let Some(second) = second {
            out.put_raw(SectionKind::SecondFilter, &second);
        }
        out.put_raw(SectionKind::SplitIds, &split_ids);
        let footer = BlockFooter {
            version: self.version,
            tenant: self.meta.tenant,
            origin: self.meta.origin,
            lineage: self.meta.lineage,
            compaction_meta: self.meta.compaction_meta,
            logs,
            spans: u64::from(self.rows),
            traces: traces.len() as u64,
            split: split_ids.len() as u64 / 16,
            min_start,
            max_end: self.max_end,
            footer_start: out.bytes.len() as u64,
            sections: out.sections,
            // `to_bytes` computes both.
            tail_length: 0,
            footer_length: 0,
        };
        let mut block = out.bytes;
        block.extend_from_slice(&footer.to_bytes());
        Ok(block)
    }
}
