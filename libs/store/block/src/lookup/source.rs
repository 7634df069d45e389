//! The interface that span tables and block indexes share, so that the same code serves lookups and
//! tag requests for both.

use std::ops::{ControlFlow, Range};

use clew_model::TraceId;
use clew_traceql::plan::Intrinsic;

use super::probe::TermProbe;
use crate::error::BlockError;
use crate::format::services::ServiceDictionary;
use crate::rowset::row_set::{LookupResult, RowSet, ValueRows};
use crate::rowset::union::RowUnion;
use crate::term::KeyScope;
use crate::text::TextPattern;

/// The result of looking up a key in an index.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyInfo {
    /// The key's ordinal in this index.
    pub(crate) handle: u32,
    /// A row may have this key more than once, in which case only one value counts.
    pub(crate) repeated: bool,
    /// See [`BlockOptions::nesting`](crate::BlockOptions::nesting).
    pub(crate) has_nesting: bool,
}

/// Where an index keeps the rows of a term.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PostingsAddress {
    /// In a term store.
    Term(u32),
    /// In the postings section, with the number of rows.
    Postings(Range<usize>, u32),
}

/// The current term of a visit.
#[derive(Debug)]
pub(crate) struct TermRef<'a> {
    pub(crate) code: u8,
    pub(crate) value: &'a [u8],
    pub(crate) address: PostingsAddress,
}

/// The time range and root of the fragment of a trace in this source.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IndexedTraceInfo<'a> {
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The root's name and service, if there is a root.
    pub(crate) root: Option<(&'a str, &'a str)>,
    /// The trace is split, so other fragments may change these values.
    pub(crate) uncertain: bool,
}

impl IndexedTraceInfo<'_> {
    /// The value of [`Intrinsic::RootName`] or [`Intrinsic::RootService`].
    pub(super) fn root_field(&self, field: Intrinsic) -> Option<&str> {
        self.root.map(|(name, service)| if field == Intrinsic::RootName { name } else { service })
    }
}

/// Receives a term. Breaking ends the visit.
pub(crate) type TermVisitor<'a> =
    dyn FnMut(&TermRef<'_>) -> Result<ControlFlow<()>, BlockError> + 'a;

/// Resources or scopes: which of the two tables of records is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordKind {
    Resource,
    Scope,
}

/// The keys and terms of an index, which a block has before the rest of it is written.
pub(crate) trait TermSource {
    /// A key, if some row may have it.
    fn key(&self, scope: KeyScope, name: &[u8]) -> Option<KeyInfo>;

    /// Visits the terms of a key that lie in the probe's range; all without a probe.
    fn visit_terms(
        &self,
        key: u32,
        probe: Option<&TermProbe>,
        visit: &mut TermVisitor<'_>,
    ) -> Result<(), BlockError>;

    /// Calls `visit` with the rows of a term in the form in which the index stores them. For the
    /// many terms with few rows, building a set would cost more than visiting them.
    fn visit_rows(
        &self,
        address: &PostingsAddress,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError>;

    /// The rows that have rare texts.
    fn rare_text_rows(&self, key: u32) -> Result<RowSet, BlockError>;

    /// Like [`TermSource::rare_text_rows`], without building a set.
    fn visit_rare_text_rows(
        &self,
        key: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError>;

    /// Visits the rare numbers of a type in row order. Numbers are in the order-preserving encoding
    /// of terms.
    fn visit_rare_numbers(
        &self,
        key: u32,
        type_code: u8,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<(), BlockError>;

    /// Visits what rollups need of the rare texts of a key. Returns false if the index lacks that.
    fn visit_peer_texts(&self, _key: u32, _visit: &mut dyn FnMut(&str, &[u32])) -> bool {
        false
    }
}

/// Read access to an index. Rows and traces beyond the row limit are invisible.
pub(crate) trait IndexSource: TermSource {
    fn row_limit(&self) -> u32;

    /// All keys with their scope and the number of rows that have them, which may count rows
    /// beyond the limit.
    fn visit_keys(&self, visit: &mut dyn FnMut(KeyScope, &str, u64));

    /// Adds the rows of a term to `rows`.
    fn add_rows(&self, address: &PostingsAddress, rows: &mut RowSet) -> Result<(), BlockError>;

    /// The union of the posting lists of the terms that are in the probe's range and pass `is_wanted`.
    fn term_rows(
        &self,
        key: u32,
        probe: Option<&TermProbe>,
        is_wanted: &mut dyn FnMut(&TermRef<'_>) -> bool,
    ) -> Result<RowSet, BlockError> {
        let mut addresses = Vec::new();
        self.visit_terms(key, probe, &mut |term| {
            addresses.extend(is_wanted(term).then(|| term.address.clone()));
            Ok(ControlFlow::Continue(()))
        })?;
        if let [_, _, ..] = &*addresses {
            let mut union = RowUnion::new(self.row_limit());
            for address in &addresses {
                self.visit_rows(address, &mut |rows| union.add(rows))?;
            }
            return Ok(union.into_set());
        }
        let mut rows = RowSet::new();
        addresses.iter().try_for_each(|only| self.add_rows(only, &mut rows))?;
        Ok(rows)
    }

    /// Adds the rows that may have a rare string, which is one without a term. Returns whether the
    /// result is exact.
    fn add_rare_text(&self, key: u32, text: &[u8], rows: &mut RowSet) -> Result<bool, BlockError>;

    /// As [`IndexSource::add_rare_text`] for a long string, of which a probe only has the hash. In a span
    /// table, all of them have terms.
    fn add_rare_hash(&self, _key: u32, _hash: u64, _rows: &mut RowSet) -> Result<bool, BlockError> {
        Ok(true)
    }

    /// The rows whose rare or long texts may match. `None` if any of them may.
    fn lookup_texts(
        &self,
        key: u32,
        pattern: &TextPattern,
    ) -> Result<Option<LookupResult>, BlockError>;

    /// How many rows a term has.
    fn count_rows(&self, address: &PostingsAddress) -> u64;

    /// How many rows each record has.
    fn count_record_rows(&self, kind: RecordKind) -> Result<Vec<u64>, BlockError>;

    /// The rows that have a key.
    fn key_rows(&self, key: u32) -> Result<RowSet, BlockError>;

    /// How many distinct records there are.
    fn record_count(&self, kind: RecordKind) -> u32;

    /// The encoded message of a record.
    fn record_message(&self, kind: RecordKind, ordinal: u32) -> &[u8];

    /// The rows of a record.
    fn record_rows(&self, kind: RecordKind, ordinal: u32) -> Result<RowSet, BlockError>;

    /// Visits the rows of many records, whose ordinals are in ascending order.
    fn visit_record_rows(
        &self,
        kind: RecordKind,
        ordinals: &[u32],
        visit: &mut dyn FnMut(u32, ValueRows<'_>),
    ) -> Result<(), BlockError>;

    /// The service of each resource, if the index keeps that.
    fn service_dictionary(&self) -> Option<&ServiceDictionary> {
        None
    }

    /// The rows whose span lasts at least `shortest` and at most `longest` nanoseconds.
    fn rows_by_duration(&self, shortest: u64, longest: u64) -> RowSet;

    /// Span IDs have no terms, so this passes over all rows.
    fn rows_with_span_id(&self, id: [u8; 8]) -> RowSet;

    /// Retains the true roots among rows without a parent ID. A server span that shares its ID with
    /// a client span is that span's child.
    fn retain_roots(&self, rows: &mut RowSet);

    /// Visits the traces with their ordinals.
    fn visit_traces(
        &self,
        visit: &mut dyn FnMut(u32, &IndexedTraceInfo<'_>) -> ControlFlow<()>,
    ) -> Result<(), BlockError>;

    /// The rows that may link to a trace, or `None` if links are not indexed.
    fn rows_linking_to(&self, trace: &[u8]) -> Option<RowSet>;

    /// The ordinal of a trace.
    fn find_trace(&self, id: &TraceId) -> Option<u32>;

    /// Adds the rows of a trace to `rows`.
    fn add_trace_rows(&self, trace: u32, rows: &mut RowSet);
}
