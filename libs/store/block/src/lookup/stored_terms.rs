//! Reads the terms of a store in memory: that of a span table, or of a block that is being written.

use super::probe::{ProbeValues, TermProbe};
use super::source::{KeyInfo, PostingsAddress, TermRef, TermSource, TermVisitor};
use crate::error::BlockError;
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::KeyScope;
use crate::term::store::TermStore;

/// A term store up to some row.
pub(crate) trait StoredTerms {
    fn terms(&self) -> &TermStore;

    fn rows_max(&self) -> u32;
}

impl<T: StoredTerms> TermSource for T {
    fn key(&self, scope: KeyScope, name: &[u8]) -> Option<KeyInfo> {
        let handle = self.terms().find_key(scope, name)?;
        let key = &self.terms().keys()[handle as usize];
        (key.first_row < self.rows_max()).then_some(KeyInfo {
            handle,
            repeated: key.repeated,
            has_nesting: true,
        })
    }

    fn visit_terms(
        &self,
        key: u32,
        probe: Option<&TermProbe>,
        visit: &mut TermVisitor<'_>,
    ) -> Result<(), BlockError> {
        let terms = self.terms();
        if let Some(TermProbe { code, values: ProbeValues::One(value), .. }) = probe {
            if let Some(address) = terms.find_term(key, *code, value).map(PostingsAddress::Term) {
                let _ = visit(&TermRef { code: *code, value, address })?;
            }
            return Ok(());
        }
        let Some(key) = terms.keys().get(key as usize) else { return Ok(()) };
        for &ordinal in &key.terms {
            let term = terms.term(ordinal);
            let value = terms.value(term);
            let is_selected = probe
                .is_none_or(|probe| probe.code == term.code && probe.values.contains_value(value));
            if is_selected {
                let term =
                    TermRef { code: term.code, value, address: PostingsAddress::Term(ordinal) };
                if visit(&term)?.is_break() {
                    break;
                }
            }
        }
        Ok(())
    }

    fn visit_rows(
        &self,
        address: &PostingsAddress,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        if let PostingsAddress::Term(term) = address {
            self.terms().term(*term).postings.visit(self.rows_max(), visit);
        }
        Ok(())
    }

    fn rare_text_rows(&self, key: u32) -> Result<RowSet, BlockError> {
        Ok(RowSet::from_ascending(&rows_of_rare_texts(self, key)))
    }

    fn visit_rare_text_rows(
        &self,
        key: u32,
        visit: &mut dyn FnMut(ValueRows<'_>),
    ) -> Result<(), BlockError> {
        visit(ValueRows::List(&rows_of_rare_texts(self, key)));
        Ok(())
    }

    fn visit_rare_numbers(
        &self,
        key: u32,
        type_code: u8,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<(), BlockError> {
        let key = self.terms().keys().get(key as usize);
        if let Some(rare) = key.and_then(|key| key.rare_numbers(type_code)) {
            rare.below(self.rows_max()).for_each(|(row, value)| visit(row, value));
        }
        Ok(())
    }

    fn visit_peer_texts(&self, key: u32, visit: &mut dyn FnMut(&str, &[u32])) -> bool {
        let key = self.terms().keys().get(key as usize);
        let Some(texts) = key.and_then(|key| key.peer_texts.as_ref()) else { return false };
        texts.below(self.rows_max()).for_each(|(text, rows)| visit(text, rows));
        true
    }
}

/// In ascending order.
fn rows_of_rare_texts(store: &impl StoredTerms, key: u32) -> Vec<u32> {
    let Some(key) = store.terms().keys().get(key as usize) else { return Vec::new() };
    let mut rows: Vec<u32> = key.rare_texts.below(store.rows_max()).map(|(row, _)| row).collect();
    rows.dedup();
    rows
}
