//! Reads from a span table, each up to a row limit.

use std::ops::ControlFlow;
use std::sync::Arc;

use clew_model::otlp::view::LINK_TYPE;
use clew_model::trace::{ResourceRecord, RootRank, SpanRecord, Trace, TraceSummary};
use clew_model::{TimeInterval, TraceId};
use clew_traceql::plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Prefilter, ScopedField,
};

use super::{SpanTable, SpanTableTrace};
use crate::encoding::codec::to_u32;
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::format::services::ServiceDictionary;
use crate::format::trace_table::TraceExtent;
use crate::index::link_hash;
use crate::lookup::any_field::lookup_any_field;
use crate::lookup::records::lookup_resources;
use crate::lookup::source::{IndexSource, IndexedTraceInfo, PostingsAddress, RecordKind};
use crate::lookup::stored_terms::StoredTerms;
use crate::lookup::tags::{self, TagName, TagValueSink, TagValuesEnd};
use crate::lookup::{FILTERED_SHARE, duration_bounds, lookup, wanted_span_id};
use crate::page::AttributeSelection;
use crate::rowset::bitmap::RowBitmap;
use crate::rowset::row_set::{LookupResult, RowSet, ValueRows};
use crate::rowset::union::RowUnion;
use crate::term::KeyScope;
use crate::term::extract::visit_texts;
use crate::term::store::{KeyEntry, TermStore};
use crate::text::TextPattern;

impl SpanTable {
    /// The rows below `rows_max` that may match a condition.
    ///
    /// # Errors
    /// Never fails for a table in memory.
    pub fn lookup(
        &self,
        condition: &FieldCondition,
        rows_max: u32,
    ) -> Result<LookupResult, BlockError> {
        lookup(&self.view(rows_max), condition)
    }

    /// The rows below `rows_max` that may match a phrase or a wildcard.
    ///
    /// # Errors
    /// Never fails for a table in memory.
    pub fn lookup_any_field(
        &self,
        condition: &AnyFieldCondition,
        rows_max: u32,
    ) -> Result<LookupResult, BlockError> {
        lookup_any_field(&self.view(rows_max), condition)
    }

    /// The rows that have more than one event.
    ///
    /// # Errors
    /// Never fails for a table in memory.
    pub fn rows_with_several_events(&self, rows_max: u32) -> Result<RowSet, BlockError> {
        crate::lookup::rows_with_several_events(&self.view(rows_max))
    }

    /// The rows whose resource may pass all of some conditions on its attributes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup_resources(
        &self,
        conditions: &[&Prefilter],
        rows_max: u32,
    ) -> Result<LookupResult, BlockError> {
        lookup_resources(&self.view(rows_max), conditions)
    }

    /// Retains the rows that may match a condition, and returns whether the result is exact.
    /// Returns `None` if [`SpanTable::lookup`] is at least as cheap.
    pub fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool> {
        if rows.len() > u64::from(self.row_count() / FILTERED_SHARE) {
            return None;
        }
        if let Some(id) = wanted_span_id(condition) {
            let has_id =
                |row: &u32| self.rows.get(*row as usize).is_some_and(|it| it.span_id == id);
            *rows = rows.iter().filter(has_id).collect();
            return Some(false);
        }
        let (shortest, longest, exact) = duration_bounds(condition)?;
        let passes = |row: &u32| {
            let nanos = self.metrics_columns.durations.get(*row as usize);
            nanos.is_some_and(|nanos| (shortest..=longest).contains(nanos))
        };
        *rows = rows.iter().filter(passes).collect();
        Some(exact)
    }

    /// The ordinal of the trace that a row belongs to.
    pub fn trace_of_row(&self, row: u32) -> Option<u32> {
        self.row_traces.get(row as usize).copied()
    }

    /// The ordinals of the traces that have one of the rows; ascending, each once.
    pub fn traces_of_rows(&self, rows: impl Iterator<Item = u32>) -> Vec<u32> {
        let mut bits = vec![0u64; self.traces.len().div_ceil(64)];
        for trace in rows.filter_map(|row| self.row_traces.get(row as usize)) {
            bits[*trace as usize / 64] |= 1 << (trace % 64);
        }
        RowBitmap::new(bits).to_vec()
    }

    /// The start and end of a span in nanoseconds since the epoch. A span without times gets the
    /// start of its trace. The end is never before the start.
    pub fn row_start_end(&self, row: u32) -> Option<(u64, u64)> {
        self.row_period(row).map(|period| (period.start, period.end))
    }

    /// The start that [`SpanTable::row_start_end`] returns, or zero if the row does not exist.
    #[inline]
    pub(crate) fn row_start(&self, row: u32) -> u64 {
        match self.rows.get(row as usize).map(|row| row.period.start) {
            Some(start @ 1..) => start,
            _ => self.row_period(row).map_or(0, |period| period.start),
        }
    }

    fn row_period(&self, row: u32) -> Option<TimeInterval> {
        let period = self.rows.get(row as usize)?.period;
        if period.is_known() {
            return Some(period);
        }
        let trace = self.traces.get(self.trace_of_row(row)? as usize)?;
        Some(period.within(trace.period))
    }

    /// The earliest start and the latest end of a trace's spans below `rows_max`, nanoseconds
    /// since the epoch, and how many spans there are; `None` if there are none.
    pub fn trace_extent(&self, trace: u32, rows_max: u32) -> Option<TraceExtent> {
        let entry = self.traces.get(trace as usize)?;
        let SpanTableTrace { id, mut period, rows: mut spans, .. } = *entry;
        if entry.last >= rows_max {
            (period, spans) = (TimeInterval::default(), 0);
            for row in self.rows_of_trace(trace, rows_max) {
                period = period.covering(self.rows[row as usize].period);
                spans += 1;
            }
        }
        let TimeInterval { start, end } = period;
        (spans > 0).then_some(TraceExtent { id, start, end, spans })
    }

    /// The earliest start and the latest end of all spans, regardless of any row limit.
    pub fn start_end(&self) -> Option<(u64, u64)> {
        self.bounds
    }

    /// A trace's spans below `rows_max` in the order of arrival, not merged: a span sent twice
    /// appears twice. `None` if there are none.
    pub fn fetch(&self, trace: u32, rows_max: u32) -> Option<Trace> {
        self.project(trace, rows_max, AttributeSelection::All)
    }

    /// Like [`SpanTable::fetch`], with only some attributes.
    pub fn project(
        &self,
        trace: u32,
        rows_max: u32,
        attributes: AttributeSelection<'_>,
    ) -> Option<Trace> {
        let (id, rows) = (self.trace_id(trace)?, self.rows_of_trace(trace, rows_max));
        let spans = Vec::from_iter(rows.filter_map(|row| self.projected_span(row, attributes)));
        (!spans.is_empty()).then_some(Trace { id, spans })
    }

    /// The span of a row, with its resource and scope.
    pub fn span(&self, row: u32) -> Option<SpanRecord> {
        self.projected_span(row, AttributeSelection::All)
    }

    fn projected_span(&self, row: u32, attributes: AttributeSelection<'_>) -> Option<SpanRecord> {
        let bytes = self.projected_bytes(row, attributes)?.into_owned().into();
        let row = self.rows.get(row as usize)?;
        Some(SpanRecord {
            resource: self.resources.entries()[row.resource as usize].record.clone(),
            scope: self.scopes.entries()[row.scope as usize].record.clone(),
            bytes,
        })
    }

    /// The resource with this ordinal.
    pub fn resource(&self, ordinal: u32) -> Option<&Arc<ResourceRecord>> {
        self.resources.entries().get(ordinal as usize).map(|entry| &entry.record)
    }

    /// The fixed fields of a row, without decoding its span.
    pub fn row_summary(&self, at: u32) -> Option<RowSummary> {
        let TimeInterval { start, end } = self.row_period(at)?;
        self.rows.get(at as usize).map(|row| RowSummary {
            start,
            end,
            span_id: row.span_id,
            is_root: row.parent_id == [0; 8],
            parent_id: row.parent_id,
            kind: row.kind,
            status: self.status(at).into(),
            resource: row.resource,
        })
    }

    /// The rank of a parentless row as a candidate for the root of its trace.
    pub fn root_rank(&self, row: u32) -> Option<RootRank> {
        let info = self.rows.get(row as usize)?;
        let is_linked_child =
            self.has_links_to_parents() && self.stored_span(info).is_linked_child();
        Some(RootRank::new(is_linked_child, info.period, info.span_id, info.kind))
    }

    /// Whether any link has OpenTracing's reference type attribute. Only then do spans have to be
    /// decoded to rank roots.
    fn has_links_to_parents(&self) -> bool {
        self.terms.find_key(KeyScope::Link, LINK_TYPE.as_bytes()).is_some()
    }

    /// The names of attributes that spans below `rows_max` have, of one scope or of all, sorted.
    ///
    /// # Errors
    /// Never fails for a table in memory.
    pub fn tag_names(
        &self,
        scope: Option<AttributeScope>,
        rows_max: u32,
    ) -> Result<Vec<TagName>, BlockError> {
        tags::tag_names(&self.view(rows_max), scope)
    }

    /// Visits the values of a field on spans below `rows_max`, only on the rows in `within` if
    /// given. Values come once each, in no particular order.
    ///
    /// # Errors
    /// Never fails for a table in memory.
    pub fn tag_values(
        &self,
        field: &ScopedField,
        rows_max: u32,
        within: Option<&RowSet>,
        sink: &mut TagValueSink<'_>,
    ) -> Result<TagValuesEnd, BlockError> {
        tags::visit_tag_values(&self.view(rows_max), field, within, sink)
    }

    pub(crate) fn view(&self, rows_max: u32) -> TableView<'_> {
        TableView { table: self, rows_max: rows_max.min(self.row_count()) }
    }
}

/// The fields of a row that are available without decoding its span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowSummary {
    /// Nanoseconds since the epoch.
    pub start: u64,
    /// Nanoseconds since the epoch; never before the start.
    pub end: u64,
    pub span_id: [u8; 8],
    /// Whether the span has no parent.
    pub is_root: bool,
    /// The parent's ID; all zero for a root.
    pub parent_id: [u8; 8],
    /// The kind as it was sent.
    pub kind: i32,
    /// The status code. An unknown one counts as unset.
    pub status: i32,
    /// The ordinal of its resource in the table.
    pub resource: u32,
}

/// The rows of a table below a limit.
pub(crate) struct TableView<'a> {
    table: &'a SpanTable,
    rows_max: u32,
}

impl TableView<'_> {
    fn record_row_list(&self, kind: RecordKind, ordinal: u32) -> &[u32] {
        let at = ordinal as usize;
        match kind {
            RecordKind::Resource => self.table.resources.entries()[at].rows(self.rows_max),
            RecordKind::Scope => self.table.scopes.entries()[at].rows(self.rows_max),
        }
    }

    pub(crate) fn table(&self) -> &SpanTable {
        self.table
    }

    /// Checks a hash match against the span's actual attribute values.
    fn has_text(&self, key: &KeyEntry, row: u32, text: &[u8]) -> Option<bool> {
        let span = self.table.span_bytes(row)?;
        let name = self.table.terms.key_name(key);
        let mut found = false;
        visit_texts(&span, key.scope, name, &mut |value| found |= value == text).ok()?;
        Some(found)
    }

    fn merged_summary(&self, trace: u32) -> Option<TraceSummary> {
        Some(Trace::merge([self.table.fetch(trace, self.rows_max)?])?.summary())
    }

    /// Computes the time range and root row of a trace, and whether it has duplicate spans.
    fn accumulate_trace(
        &self,
        trace: u32,
        identities: &mut Vec<([u8; 8], i32)>,
    ) -> Option<TraceAccumulator> {
        identities.clear();
        let mut sum: Option<TraceAccumulator> = None;
        for at in self.table.rows_of_trace(trace, self.rows_max) {
            let row = &self.table.rows[at as usize];
            identities.push((row.span_id, row.kind));
            let sum = sum.get_or_insert(TraceAccumulator::default());
            sum.period = sum.period.covering(row.period);
            if row.parent_id == [0; 8]
                && let Some(rank) = self.table.root_rank(at)
                && sum.root.is_none_or(|(best, _)| rank < best)
            {
                sum.root = Some((rank, at));
            }
        }
        identities.sort_unstable();
        let has_duplicates = identities.windows(2).any(|pair| pair[0] == pair[1])
            || self.table.with_span_parts.contains(&trace);
        sum.map(|sum| TraceAccumulator { has_duplicates, ..sum })
    }
}

#[derive(Debug, Default)]
struct TraceAccumulator {
    period: TimeInterval,
    root: Option<(RootRank, u32)>,
    has_duplicates: bool,
}

impl StoredTerms for TableView<'_> {
    fn terms(&self) -> &TermStore {
        &self.table.terms
    }

    fn rows_max(&self) -> u32 {
        self.rows_max
    }
}

impl IndexSource for TableView<'_> {
    fn row_limit(&self) -> u32 {
        self.rows_max
    }

    fn visit_keys(&self, visit: &mut dyn FnMut(KeyScope, &str, u64)) {
        for key in self.table.terms.keys() {
            if key.first_row < self.rows_max
                && let Ok(name) = std::str::from_utf8(self.table.terms.key_name(key))
            {
                visit(key.scope, name, u64::from(key.rows));
            }
        }
    }

    fn add_rows(&self, address: &PostingsAddress, rows: &mut RowSet) -> Result<(), BlockError> {
        if let PostingsAddress::Term(term) = address {
            self.table.terms.term(*term).postings.add_to(rows, self.rows_max);
        }
        Ok(())
    }

    fn count_rows(&self, address: &PostingsAddress) -> u64 {
        let PostingsAddress::Term(term) = address else { return 0 };
        self.table.terms.term(*term).postings.count(self.rows_max) as u64
    }

    fn count_record_rows(&self, kind: RecordKind) -> Result<Vec<u64>, BlockError> {
        let count = |ordinal| self.record_row_list(kind, ordinal).len() as u64;
        Ok((0..self.record_count(kind)).map(count).collect())
    }

    fn add_rare_text(&self, key: u32, text: &[u8], rows: &mut RowSet) -> Result<bool, BlockError> {
        let Some(key) = self.table.terms.keys().get(key as usize) else { return Ok(true) };
        let hash = hash64(0, text);
        for (row, value) in key.rare_texts.below(self.rows_max) {
            // Unreadable spans are never indexed.
            if value == hash && self.has_text(key, row, text).unwrap_or(true) {
                rows.insert(row);
            }
        }
        Ok(true)
    }

    fn lookup_texts(
        &self,
        key: u32,
        pattern: &TextPattern,
    ) -> Result<Option<LookupResult>, BlockError> {
        let terms = &self.table.terms;
        let key = terms.keys().get(key as usize);
        Ok(key.and_then(|key| key.templates.as_ref()?.lookup((terms, key), self.rows_max, pattern)))
    }

    fn key_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        let terms = &self.table.terms;
        let Some(key) = terms.keys().get(key as usize) else { return Ok(RowSet::new()) };
        if key.rows == self.table.row_count() {
            return Ok(RowSet::from_range(0..self.rows_max));
        }
        let mut union = RowUnion::new(self.row_limit());
        for &ordinal in &key.terms {
            terms.term(ordinal).postings.visit(self.rows_max, |rows| union.add(rows));
        }
        for rare in [&key.rare_texts, &key.rare_ints, &key.rare_floats] {
            rare.below(self.rows_max).for_each(|(row, _)| union.insert(row));
        }
        Ok(union.into_set())
    }

    fn record_count(&self, kind: RecordKind) -> u32 {
        to_u32(match kind {
            RecordKind::Resource => self.table.resources.entries().len(),
            RecordKind::Scope => self.table.scopes.entries().len(),
        })
    }

    fn service_dictionary(&self) -> Option<&ServiceDictionary> {
        self.table.services.dictionary()
    }

    fn record_message(&self, kind: RecordKind, ordinal: u32) -> &[u8] {
        let at = ordinal as usize;
        match kind {
            RecordKind::Resource => &self.table.resources.entries()[at].record.bytes,
            RecordKind::Scope => &self.table.scopes.entries()[at].record.bytes,
        }
    }

    fn record_rows(&self, kind: RecordKind, ordinal: u32) -> Result<RowSet, BlockError> {
        Ok(RowSet::from_ascending(self.record_row_list(kind, ordinal)))
    }

    fn visit_record_rows(
        &self,
        kind: RecordKind,
        ordinals: &[u32],
        visit: &mut dyn FnMut(u32, ValueRows<'_>),
    ) -> Result<(), BlockError> {
        for &ordinal in ordinals {
            visit(ordinal, ValueRows::List(self.record_row_list(kind, ordinal)));
        }
        Ok(())
    }

    fn rows_by_duration(&self, shortest: u64, longest: u64) -> RowSet {
        (0..self.rows_max)
            .zip(&self.table.metrics_columns.durations)
            .filter(|(_, nanos)| (shortest..=longest).contains(*nanos))
            .map(|(at, _)| at)
            .collect()
    }

    fn rows_with_span_id(&self, id: [u8; 8]) -> RowSet {
        let rows = (0..self.rows_max).zip(&self.table.rows);
        rows.filter(|(_, row)| row.span_id == id).map(|(at, _)| at).collect()
    }

    fn retain_roots(&self, rows: &mut RowSet) {
        *rows = rows
            .iter()
            .filter(|row| !self.table.is_shared_id_server_span(*row, self.rows_max))
            .collect();
    }

    fn visit_traces(
        &self,
        visit: &mut dyn FnMut(u32, &IndexedTraceInfo<'_>) -> ControlFlow<()>,
    ) -> Result<(), BlockError> {
        let mut identities = Vec::new();
        for (trace, entry) in (0..).zip(&self.table.traces) {
            let Some(sum) = self.accumulate_trace(trace, &mut identities) else { continue };
            let root = sum.root.map(|(_, at)| {
                let row = &self.table.rows[at as usize];
                let resource = &self.table.resources.entries()[row.resource as usize].record;
                (self.table.stored_span(row).name(), resource.service_name().unwrap_or_default())
            });
            let TimeInterval { start, end } = sum.period;
            let mut info = IndexedTraceInfo { start, end, root, uncertain: entry.split };
            // Only one copy of a duplicate span counts, and a merge decides which. This is rare.
            let merged = sum.has_duplicates.then(|| self.merged_summary(trace)).flatten();
            if let Some(merged) = &merged {
                info.start = merged.start.0;
                info.end = merged.end.0;
                info.root = merged.root_name.as_deref().zip(merged.root_service.as_deref());
            }
            if visit(trace, &info).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn rows_linking_to(&self, trace: &[u8]) -> Option<RowSet> {
        let is_selected = link_hash(trace);
        let links = self.table.terms.links().below(self.rows_max);
        let mut rows: Vec<u32> =
            links.filter(|(_, hash)| *hash == is_selected).map(|(row, _)| row).collect();
        rows.dedup();
        Some(RowSet::from_ascending(&rows))
    }

    fn find_trace(&self, id: &TraceId) -> Option<u32> {
        self.table.find(id)
    }

    fn add_trace_rows(&self, trace: u32, rows: &mut RowSet) {
        for row in self.table.rows_of_trace(trace, self.rows_max) {
            rows.insert(row);
        }
    }
}
