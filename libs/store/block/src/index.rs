//! The attribute index of a block: a dictionary of terms, and a posting list for each term.
//!
//! A dictionary key is the ordinal of the attribute key (4 bytes, big-endian), the type code and
//! the value bytes, so the terms of a key, of a type and of a range of values each lie together.

pub(crate) mod column_reader;
mod dictionary;
pub(crate) mod keys;
mod links;
mod locator;
mod parts;
pub(crate) mod postings;
mod searcher;
pub(crate) mod span_columns;
mod write;

use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

pub(crate) use self::dictionary::TermDictionary;
use self::keys::{BlockKey, BlockKeys};
pub(crate) use self::links::{SpanLinkIndex, link_hash};
use self::locator::locator_hash;
pub(crate) use self::locator::{LocatorChunks, RareValueLocator};
pub use self::parts::{IndexPart, OpenIndexPart, PartCache};
pub(crate) use self::parts::{IndexPartContent, IndexPartCounts, LoadedIndexParts};
use self::postings::Postings;
pub use self::searcher::BlockSearcher;
pub(crate) use self::searcher::SearcherInputs;
pub(crate) use self::write::{DROPPED, IndexSections, MappedTermStore, write_index};
use crate::encoding::bitpacking::PackedColumn;
use crate::encoding::hash::hash64;
use crate::error::BlockError;
use crate::lookup::probe::{ProbeValues, TermProbe};
use crate::lookup::source::{PostingsAddress, TermRef, TermVisitor};
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::code;

const NUMBERS: &str = "numbers";

/// The length of the key ordinal and type code that precede the value in a dictionary key.
const PREFIX_BYTES: usize = 5;

/// Dictionary and posting lists of a block, as far as they are loaded.
#[derive(Clone)]
pub(crate) struct AttributeIndex {
    keys: Arc<BlockKeys>,
    postings: Postings,
    parts: Arc<LoadedIndexParts>,
    rows: u32,
}

impl std::fmt::Debug for AttributeIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AttributeIndex").field("rows", &self.rows).finish_non_exhaustive()
    }
}

impl AttributeIndex {
    pub(crate) const fn new(
        keys: Arc<BlockKeys>,
        postings: Postings,
        parts: Arc<LoadedIndexParts>,
        rows: u32,
    ) -> AttributeIndex {
        AttributeIndex { keys, postings, parts, rows }
    }

    pub(crate) fn keys(&self) -> &BlockKeys {
        &self.keys
    }

    /// About how many bytes of memory the posting lists take once all were unpacked.
    pub(crate) fn postings_bytes(&self) -> usize {
        self.postings.raw_length()
    }

    pub(crate) const fn rows(&self) -> u32 {
        self.rows
    }

    /// Visits the terms of a key in a probe's range, in the order of their values.
    pub(crate) fn visit_terms(
        &self,
        key: u32,
        probe: Option<&TermProbe>,
        visit: &mut TermVisitor<'_>,
    ) -> Result<(), BlockError> {
        let Some(dictionary) = self.parts.dictionary() else { return Ok(()) };
        let (low, high) = match probe {
            None => {
                (Bound::Included(key_prefix(key, None)), prefix_upper_bound(key_prefix(key, None)))
            }
            Some(TermProbe { code, values: ProbeValues::One(value), .. }) => {
                let mut term = key_prefix(key, Some(*code));
                term.extend_from_slice(value);
                if let Some(rows) = dictionary.get(&term)? {
                    let address = PostingsAddress::Postings(rows.postings, rows.count);
                    let _ = visit(&TermRef { code: *code, value, address })?;
                }
                return Ok(());
            }
            Some(TermProbe { code, values: ProbeValues::Between(low, high), .. }) => {
                let begin = key_prefix(key, Some(*code));
                (
                    prefixed_bound(&begin, low, &|| Bound::Included(begin.clone())),
                    prefixed_bound(&begin, high, &|| prefix_upper_bound(begin.clone())),
                )
            }
        };
        dictionary.visit(&low, &high, &mut |term, rows| {
            let Some((prefix, value)) = term.split_at_checked(PREFIX_BYTES) else {
                return Err(BlockError::corrupt("term dictionary", "a term is too short"));
            };
            let address = PostingsAddress::Postings(rows.postings.clone(), rows.count);
            let code = prefix.last().copied().unwrap_or(code::PRESENT);
            visit(&TermRef { code, value, address })
        })
    }

    /// Adds the rows of a posting list.
    pub(crate) fn add_postings(
        &self,
        address: &Range<usize>,
        count: u32,
        rows: &mut RowSet,
    ) -> Result<(), BlockError> {
        self.postings.add(address, count, self.rows, rows, &self.parts)
    }

    /// Calls `visit` with the rows of a posting list.
    pub(crate) fn visit_postings(
        &self,
        address: &Range<usize>,
        count: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        if self.parts.has_missing() {
            self.postings.require(address, &self.parts);
            return Ok(());
        }
        let list = self.postings.list(address, count, self.rows, &self.parts)?;
        list.map_or(Ok(()), |list| list.visit(visit))
    }

    /// The pages that may contain a rare string for a key.
    pub(crate) fn pages_of_text(&self, key: u32, text: &[u8]) -> Vec<u32> {
        match self.keys.get(key) {
            Some(key) if key.rare_texts.is_some() => {
                let hash = locator_hash(key.hash(), hash64(0, text));
                let locator = self.parts.locator();
                locator
                    .map(|locator| locator.candidate_pages(hash, &*self.parts))
                    .unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    /// The rows that have rare texts under a key.
    pub(crate) fn rare_text_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        let mut rows = RowSet::new();
        if let Some(rare) = self.keys.get(key).and_then(|key| key.rare_texts.as_ref()) {
            self.add_postings(&rare.range, rare.count, &mut rows)?;
        }
        Ok(rows)
    }

    /// Like [`AttributeIndex::rare_text_rows`], without building a set.
    pub(crate) fn visit_rare_text_rows(
        &self,
        key: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        let rare = self.keys.get(key).and_then(|key| key.rare_texts.as_ref());
        rare.map_or(Ok(()), |rare| self.visit_postings(&rare.range, rare.count, visit))
    }

    /// Visits the rare numbers of a type with their rows, which ascend.
    pub(crate) fn visit_rare_numbers(
        &self,
        key: u32,
        type_code: u8,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<(), BlockError> {
        let rare = self.keys.get(key).and_then(|key: &BlockKey| key.rare_numbers(type_code));
        let Some((rare, numbers)) = rare.and_then(|rare| Some((rare, self.parts.numbers()?)))
        else {
            return Ok(());
        };
        let outside = || BlockError::corrupt(NUMBERS, "a column is outside the section");
        let address = rare.range.clone();
        let bytes = (address.end <= numbers.len()).then(|| numbers.slice(address));
        let (distances, rest) = PackedColumn::parse(&bytes.ok_or_else(outside)?, rare.count)?;
        let (values, _) = PackedColumn::parse(&rest, rare.count)?;
        let mut rows = Vec::with_capacity(distances.len());
        let mut row = 0u64;
        distances.for_each(|_, distance| {
            row = row.saturating_add(distance);
            rows.push(u32::try_from(row).unwrap_or(u32::MAX));
        });
        if rows.last().is_some_and(|row| *row >= self.rows) {
            return Err(outside());
        }
        values.for_each(|at, value| {
            if let Some(row) = rows.get(at as usize) {
                visit(*row, value);
            }
        });
        Ok(())
    }

    /// The rows that have a key.
    pub(crate) fn key_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        let Some(entry) = self.keys.get(key) else { return Ok(RowSet::new()) };
        let mut rows = RowSet::new();
        if entry.postings.is_empty() {
            self.visit_terms(key, None, &mut |term| {
                if let PostingsAddress::Postings(address, count) = &term.address {
                    self.add_postings(address, *count, &mut rows)?;
                }
                Ok(ControlFlow::Continue(()))
            })?;
        } else {
            self.add_postings(&entry.postings, entry.rows, &mut rows)?;
        }
        Ok(rows)
    }
}

/// The dictionary prefix of all terms of an attribute key, or of those with one type code.
fn key_prefix(key: u32, code: Option<u8>) -> Vec<u8> {
    let mut prefix = key.to_be_bytes().to_vec();
    prefix.extend(code);
    prefix
}

/// The exclusive upper bound of all byte strings that start with `prefix`.
fn prefix_upper_bound(mut prefix: Vec<u8>) -> Bound<Vec<u8>> {
    while let Some(last) = prefix.pop() {
        if let Some(next) = last.checked_add(1) {
            prefix.push(next);
            return Bound::Excluded(prefix);
        }
    }
    Bound::Unbounded
}

fn prefixed_bound(
    prefix: &[u8],
    bound: &Bound<Vec<u8>>,
    open: &dyn Fn() -> Bound<Vec<u8>>,
) -> Bound<Vec<u8>> {
    let join = |value: &Vec<u8>| [prefix, value].concat();
    match bound {
        Bound::Unbounded => open(),
        Bound::Included(value) => Bound::Included(join(value)),
        Bound::Excluded(value) => Bound::Excluded(join(value)),
    }
}
