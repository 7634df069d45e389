//! Lookups in a block, using its index, trace table and columns.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock};

use clew_model::TraceId;
use clew_model::time::TimeInterval;
use clew_traceql::plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Prefilter, ScopedField, ValuePredicate,
};
use clew_traceql::value::Static;

use super::column_reader::BlockColumns;
use super::keys::BlockKeys;
use super::postings::Postings;
use super::{IndexPart, LoadedIndexParts, OpenIndexPart};
use crate::columns::ParentLocation;
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::format::services::ServiceDictionary;
use crate::format::trace_table::TraceTable;
use crate::lookup::any_field::{AnyFieldLookup, lookup_any_field, lookup_each_field};
use crate::lookup::probe::scalar_probe;
use crate::lookup::records::lookup_resources;
use crate::lookup::source::{
    IndexSource, IndexedTraceInfo, PostingsAddress, RecordKind, TermSource,
};
use crate::lookup::tags::{self, TagName, TagValueSink, TagValuesEnd};
use crate::lookup::{FILTERED_SHARE, duration_bounds, lookup, row_values, wanted_span_id};
use crate::page::{BlockRecords, PageDirectory};
use crate::rowset::row_set::{LookupResult, RowSet, ValueRows};
use crate::term::{KeyScope, STRING_BYTES_MAX, code, intrinsic};
use crate::text::{TextDirectory, TextPattern, TextSearcher};

/// Evaluates conditions and tag requests on a block. Opened by
/// [`Block::search`](crate::Block::search).
///
/// A [lazy](crate::Block::search_lazily) searcher loads what it needs from a
/// [`PartCache`](crate::PartCache). After each operation, [`BlockSearcher::take_missing_parts`] returns
/// the cache misses. If there are any, the result is invalid: [supply](BlockSearcher::supply) the
/// parts and repeat the operation.
#[derive(Debug, Clone)]
pub struct BlockSearcher {
    pub(crate) keys: Arc<BlockKeys>,
    pub(crate) postings: Postings,
    pub(crate) parts: Arc<LoadedIndexParts>,
    pub(crate) records: Arc<BlockRecords>,
    pub(crate) pages: Arc<PageDirectory>,
    pub(crate) rows: u32,
    /// Whether the block has an index of span links.
    pub(crate) has_links: bool,
    pub(crate) text: Option<Arc<TextSearcher>>,
}

/// The placeholder for a trace table that is not loaded.
static NO_TRACES: LazyLock<TraceTable> = LazyLock::new(TraceTable::default);

impl BlockSearcher {
    pub(crate) fn use_text_index(&mut self, directory: Arc<TextDirectory>) {
        let text = TextSearcher::new(directory, Arc::clone(&self.parts), self.row_count());
        self.text = Some(Arc::new(text));
    }

    /// Whether any row may be a part of a span.
    pub fn has_zipkin_spans(&self) -> bool {
        self.records.scopes.iter().any(|scope| scope.is_zipkin())
    }

    /// Returns and clears the parts that were needed but not loaded.
    pub fn take_missing_parts(&self) -> BTreeSet<IndexPart> {
        self.parts.take_missing_parts()
    }

    /// Whether a needed part was not loaded. The operation will be repeated, so it may stop early.
    pub fn is_missing_parts(&self) -> bool {
        self.parts.has_missing()
    }

    /// Columns are decoded on first use, and a malformed one reads as empty. So the result of an
    /// operation is only valid if this succeeds after it.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`].
    pub fn check_columns(&self) -> Result<(), BlockError> {
        self.parts.check_columns()
    }

    /// Stores a part that the caller has loaded.
    pub fn supply(&self, part: IndexPart, opened: OpenIndexPart) {
        self.parts.supply(part, opened);
    }

    /// The rows that may match a condition.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup(&self, condition: &FieldCondition) -> Result<LookupResult, BlockError> {
        lookup(self, condition)
    }

    /// The rows whose resource may pass all of some conditions on its attributes.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup_resources(&self, conditions: &[&Prefilter]) -> Result<LookupResult, BlockError> {
        lookup_resources(self, conditions)
    }

    /// The rows that may match a phrase or a wildcard.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup_any_field(
        &self,
        condition: &AnyFieldCondition,
    ) -> Result<LookupResult, BlockError> {
        lookup_any_field(self, condition)
    }

    /// The rows that may have more than one event.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn rows_with_several_events(&self) -> Result<RowSet, BlockError> {
        crate::lookup::rows_with_several_events(self)
    }

    /// Like [`BlockSearcher::lookup_any_field`], for a caller that verifies candidates in the pages.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup_each_field(
        &self,
        condition: &AnyFieldCondition,
    ) -> Result<AnyFieldLookup, BlockError> {
        lookup_each_field(self, condition)
    }

    /// The indexes of the pages to read for an exact result, if the condition is an equality with a
    /// rare string. A lookup alone returns every row of these pages that has any rare string. Empty
    /// for other conditions.
    pub fn pages_to_verify(&self, condition: &FieldCondition) -> Vec<usize> {
        let (
            ScopedField::Attribute(AttributeScope::Span, name),
            ValuePredicate::Equals(Static::String(text)),
        ) = (&condition.field, &condition.test)
        else {
            return Vec::new();
        };
        match self.key(KeyScope::Span, name.as_bytes()) {
            Some(key) if !key.repeated && text.len() <= STRING_BYTES_MAX => {
                let pages = self.pages_of_text(key.handle, hash64(0, text.as_bytes()));
                pages.into_iter().map(|page| page as usize).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Repeats a lookup with the rows that were `verified` against the pages of
    /// [`BlockSearcher::pages_to_verify`].
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn lookup_verified(
        &self,
        condition: &FieldCondition,
        verified: &[u32],
    ) -> Result<LookupResult, BlockError> {
        let mut found = self.lookup(condition)?;
        let ScopedField::Attribute(AttributeScope::Span, name) = &condition.field else {
            return Ok(found);
        };
        if let Some(key) = self.key(KeyScope::Span, name.as_bytes()) {
            // A row has only one value, so no row with a rare string also matched a term.
            found.rows.subtract(&self.rare_text_rows(key.handle)?);
            found.rows.union_with(&RowSet::from_ascending(verified));
            found.exact = true;
        }
        Ok(found)
    }

    /// Retains the rows that may match a condition, and returns whether the result is exact.
    /// Returns `None` if [`BlockSearcher::lookup`] is at least as cheap.
    pub fn filter(&self, condition: &FieldCondition, rows: &mut RowSet) -> Option<bool> {
        if rows.len() > u64::from(self.row_count() / FILTERED_SHARE) {
            return None;
        }
        if let Some(id) = wanted_span_id(condition) {
            *rows = self.columns().filter_by_span_id(rows.iter(), id);
            return Some(false);
        }
        let (shortest, longest, exact) = duration_bounds(condition)?;
        *rows = RowSet::from_ascending(
            &self.columns().filter_by_duration(&rows.to_vec(), &(shortest..=longest)),
        );
        Some(exact)
    }

    /// The names of attributes that spans have, of one scope or of all, sorted.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn tag_names(&self, scope: Option<AttributeScope>) -> Result<Vec<TagName>, BlockError> {
        tags::tag_names(self, scope)
    }

    /// Visits the values of a field, only on the rows in `within` if given. Values of attributes
    /// come once each, by type and then ascending.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn tag_values(
        &self,
        field: &ScopedField,
        within: Option<&RowSet>,
        sink: &mut TagValueSink<'_>,
    ) -> Result<TagValuesEnd, BlockError> {
        tags::visit_tag_values(self, field, within, sink)
    }

    /// Visits the value of a span attribute, name or status message for each row in `within`.
    /// Returns the rows whose complete value is not in the index. All other rows have no value.
    /// Passing a `test` that all rows satisfy makes this cheaper.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn row_values(
        &self,
        field: &ScopedField,
        within: &RowSet,
        test: Option<&ValuePredicate>,
        visit: &mut dyn FnMut(u32, &Static),
    ) -> Result<RowSet, BlockError> {
        row_values::visit(self, field, within, test, visit)
    }

    pub fn row_count(&self) -> u32 {
        self.rows
    }

    /// About how many bytes of memory the posting lists take.
    pub fn postings_bytes(&self) -> usize {
        self.postings.memory_bytes()
    }

    pub fn traces(&self) -> &TraceTable {
        self.parts.traces().map_or_else(|| &*NO_TRACES, Arc::as_ref)
    }

    pub fn columns(&self) -> BlockColumns<'_> {
        BlockColumns::new(&self.pages, &self.parts)
    }

    /// Whether the rows of a key have a posting list of their own.
    pub(crate) fn has_key_postings(&self, key: u32) -> bool {
        self.keys.get(key).is_some_and(|key| !key.postings.is_empty())
    }

    pub(crate) fn has_rare_texts(&self, key: u32) -> bool {
        self.keys.get(key).is_some_and(|key| key.rare_texts.is_some())
    }

    /// The start and end of a row's span, nanoseconds since the epoch.
    pub fn row_start_end(&self, row: u32) -> Option<(u64, u64)> {
        let (traces, columns) = (self.traces(), self.columns());
        let trace = traces.get(traces.trace_of_row(row)?)?;
        let start = trace.start().saturating_add(columns.start_in_trace(row)?);
        Some((start, start.saturating_add(columns.duration(row)?)))
    }

    /// Reads the span ID, start and end of rows, which have to be in ascending order.
    pub fn span_cursor(&self) -> impl FnMut(u32) -> Option<([u8; 8], TimeInterval)> {
        let (traces, mut chunk_of, mut ordinal) = (self.traces(), self.columns().chunks(), 0);
        move |row| {
            ordinal = traces.seek_trace(ordinal, row);
            let (trace, chunk) = (traces.get(u32::try_from(ordinal).ok()?)?, chunk_of(row)?);
            let start = trace.start().saturating_add(chunk.start_in_trace(row)?);
            let end = start.saturating_add(chunk.duration(row)?);
            Some((chunk.span_id(row)?, TimeInterval { start, end }))
        }
    }
}

impl IndexSource for BlockSearcher {
    fn row_limit(&self) -> u32 {
        self.rows
    }

    fn visit_keys(&self, visit: &mut dyn FnMut(KeyScope, &str, u64)) {
        for key in self.keys.all() {
            visit(key.scope, &key.name, u64::from(key.rows));
        }
    }

    fn add_rows(&self, address: &PostingsAddress, rows: &mut RowSet) -> Result<(), BlockError> {
        match address {
            PostingsAddress::Postings(range, count) => self.add_postings(range, *count, rows),
            PostingsAddress::Term(_) => Ok(()),
        }
    }

    fn add_rare_text(&self, key: u32, text: &[u8], rows: &mut RowSet) -> Result<bool, BlockError> {
        self.add_rare_hash(key, hash64(0, text), rows)
    }

    fn add_rare_hash(&self, key: u32, hash: u64, rows: &mut RowSet) -> Result<bool, BlockError> {
        let pages = self.pages_of_text(key, hash);
        if pages.is_empty() {
            return Ok(true);
        }
        let rare = self.rare_text_rows(key)?;
        for page in pages {
            let page = self.pages.entries().get(page as usize);
            let page = page.map_or(0..0, |page| page.first_row..page.first_row + page.rows);
            rare.range(page).for_each(|row| rows.insert(row));
        }
        Ok(false)
    }

    fn lookup_texts(
        &self,
        key: u32,
        pattern: &TextPattern,
    ) -> Result<Option<LookupResult>, BlockError> {
        self.text.as_ref().map_or(Ok(None), |text| text.lookup(key, pattern))
    }

    fn count_rows(&self, address: &PostingsAddress) -> u64 {
        match address {
            PostingsAddress::Postings(_, count) => u64::from(*count),
            PostingsAddress::Term(_) => 0,
        }
    }

    fn count_record_rows(&self, kind: RecordKind) -> Result<Vec<u64>, BlockError> {
        let mut counts = vec![0; self.record_count(kind) as usize];
        self.visit_terms(record_key(kind), None, &mut |term| {
            let ordinal = term.value.try_into().map_or(u32::MAX, u32::from_be_bytes);
            if let Some(count) = counts.get_mut(ordinal as usize) {
                *count = self.count_rows(&term.address);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(counts)
    }

    fn key_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        let Some(entry) = self.keys.get(key) else { return Ok(RowSet::new()) };
        if entry.postings.is_empty() {
            return self.term_rows(key, None, &mut |_| true);
        }
        let mut rows = RowSet::new();
        self.add_postings(&entry.postings, entry.rows, &mut rows)?;
        Ok(rows)
    }

    fn record_count(&self, kind: RecordKind) -> u32 {
        crate::encoding::codec::to_u32(match kind {
            RecordKind::Resource => self.records.resources.len(),
            RecordKind::Scope => self.records.scopes.len(),
        })
    }

    fn record_message(&self, kind: RecordKind, ordinal: u32) -> &[u8] {
        let at = ordinal as usize;
        match kind {
            RecordKind::Resource => self.records.resources.get(at).map_or(&[], |r| &r.bytes),
            RecordKind::Scope => self.records.scopes.get(at).map_or(&[], |s| &s.bytes),
        }
    }

    fn record_rows(&self, kind: RecordKind, ordinal: u32) -> Result<RowSet, BlockError> {
        let probe = scalar_probe(code::ORDINAL, &ordinal.to_be_bytes());
        self.term_rows(record_key(kind), Some(&probe), &mut |_| true)
    }

    fn visit_record_rows(
        &self,
        kind: RecordKind,
        ordinals: &[u32],
        visit: &mut dyn FnMut(u32, ValueRows<'_>),
    ) -> Result<(), BlockError> {
        let mut wanted = ordinals.iter().peekable();
        // Each lookup of a single term would decode a block of the dictionary.
        self.visit_terms(record_key(kind), None, &mut |term| {
            let ordinal = term.value.try_into().map_or(u32::MAX, u32::from_be_bytes);
            while let Some(next) = wanted.next_if(|next| **next <= ordinal) {
                if *next == ordinal {
                    self.visit_rows(&term.address, &mut |rows| visit(ordinal, rows))?;
                }
            }
            Ok(wanted.peek().map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(())))
        })
    }

    fn service_dictionary(&self) -> Option<&ServiceDictionary> {
        let BlockRecords { services, resources, .. } = &*self.records;
        services.get_or_init(|| ServiceDictionary::from_resources(resources)).as_ref()
    }

    fn rows_by_duration(&self, shortest: u64, longest: u64) -> RowSet {
        let all = Vec::from_iter(0..self.row_count());
        RowSet::from_ascending(&self.columns().filter_by_duration(&all, &(shortest..=longest)))
    }

    fn rows_with_span_id(&self, id: [u8; 8]) -> RowSet {
        self.columns().filter_by_span_id(0..self.row_count(), id)
    }

    fn retain_roots(&self, rows: &mut RowSet) {
        if self.keys.get(intrinsic::ROOT).is_some_and(|key| key.has_only_roots) {
            return;
        }
        let columns = self.columns();
        let is_root = |row: &u32| columns.parent(*row) == Some(ParentLocation::Root);
        *rows = rows.iter().filter(is_root).collect();
    }

    fn visit_traces(
        &self,
        visit: &mut dyn FnMut(u32, &IndexedTraceInfo<'_>) -> ControlFlow<()>,
    ) -> Result<(), BlockError> {
        for (ordinal, trace) in (0..).zip(self.traces().entries()) {
            let info = IndexedTraceInfo {
                start: trace.start(),
                end: trace.end(),
                root: trace.root().map(|(service, name)| (&**name, &**service)),
                uncertain: trace.is_split(),
            };
            if visit(ordinal, &info).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn rows_linking_to(&self, trace: &[u8]) -> Option<RowSet> {
        let links = self.has_links.then(|| self.parts.links())?;
        Some(links.map(|links| links.rows(trace, self.rows)).unwrap_or_default())
    }

    fn find_trace(&self, id: &TraceId) -> Option<u32> {
        self.traces().find(id)
    }

    fn add_trace_rows(&self, trace: u32, rows: &mut RowSet) {
        if let Some(trace) = self.traces().get(trace) {
            rows.insert_range(trace.rows());
        }
    }
}

/// The intrinsic key that maps record ordinals to rows.
const fn record_key(kind: RecordKind) -> u32 {
    match kind {
        RecordKind::Resource => intrinsic::RESOURCE,
        RecordKind::Scope => intrinsic::SCOPE,
    }
}
