//! Reads the terms and posting lists of a block, as far as they are loaded.

use std::ops::{Bound, Range};

use super::{BlockSearcher, PREFIX_BYTES};
use crate::encoding::bitpacking::PackedColumn;
use crate::error::BlockError;
use crate::lookup::probe::{ProbeValues, TermProbe};
use crate::lookup::source::{KeyInfo, PostingsAddress, TermRef, TermSource, TermVisitor};
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::{KeyScope, code};

const NUMBERS: &str = "numbers";

impl BlockSearcher {
    /// Adds the rows of a posting list.
    pub(super) fn add_postings(
        &self,
        address: &Range<usize>,
        count: u32,
        rows: &mut RowSet,
    ) -> Result<(), BlockError> {
        self.postings.add(address, count, self.rows, rows, &self.parts)
    }

    /// Calls `visit` with the rows of a posting list.
    fn visit_postings(
        &self,
        address: &Range<usize>,
        count: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        if self.parts.has_missing() {
            self.postings.require(address, count, &self.parts);
            return Ok(());
        }
        self.postings.read_list(address, count, self.rows, &self.parts, |list| list.visit(visit))
    }

    /// The pages that may contain a rare string for a key, given the hash of the string.
    pub(super) fn pages_of_text(&self, key: u32, hash: u64) -> Vec<u32> {
        match self.keys.get(key) {
            Some(key) if key.rare_texts.is_some() => {
                let locator = self.parts.locator();
                locator
                    .map(|locator| locator.candidate_pages(key.hash(), hash, &*self.parts))
                    .unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }
}

impl TermSource for BlockSearcher {
    fn key(&self, scope: KeyScope, name: &[u8]) -> Option<KeyInfo> {
        let handle = self.keys.find(scope, name)?;
        let key = self.keys.get(handle)?;
        Some(KeyInfo { handle, repeated: key.repeated, has_nesting: key.has_nesting })
    }

    /// Terms come in the order of their values.
    fn visit_terms(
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
                let join = |value: &Vec<u8>| [&begin[..], value].concat();
                let low = match low {
                    Bound::Unbounded => Bound::Included(begin.clone()),
                    low => low.as_ref().map(join),
                };
                match high {
                    Bound::Unbounded => (low, prefix_upper_bound(begin)),
                    high => (low, high.as_ref().map(join)),
                }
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

    fn visit_rows(
        &self,
        address: &PostingsAddress,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        match address {
            PostingsAddress::Postings(range, count) => self.visit_postings(range, *count, visit),
            PostingsAddress::Term(_) => Ok(()),
        }
    }

    fn rare_text_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        let mut rows = RowSet::new();
        if let Some(rare) = self.keys.get(key).and_then(|key| key.rare_texts.as_ref()) {
            self.postings.add_untyped(
                &rare.range,
                rare.count,
                self.rows,
                &mut rows,
                &self.parts,
            )?;
        }
        Ok(rows)
    }

    fn visit_rare_text_rows(
        &self,
        key: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        let rare = self.keys.get(key).and_then(|key| key.rare_texts.as_ref());
        rare.map_or(Ok(()), |rare| self.visit_postings(&rare.range, rare.count, visit))
    }

    fn visit_rare_numbers(
        &self,
        key: u32,
        type_code: u8,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<(), BlockError> {
        let rare = self.keys.get(key).and_then(|key| key.rare_numbers(type_code));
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
