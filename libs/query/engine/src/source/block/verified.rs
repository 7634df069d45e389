//! Makes lookups of rare strings exact. For these, the index of a block only knows the pages that
//! may contain them, so the pages are read. The result is cached, because several steps of a search
//! need it, and it is much smaller than the pages.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use clew_block::{BlockError, BlockSearcher, IndexPart, LookupResult};
use clew_traceql::plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Prefilter, ScopedField, ValuePredicate,
};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;
use parking_lot::Mutex;
use rustc_hash::FxBuildHasher;

use super::cache::CachedPartKind;
use super::index::BorrowedIndex;
use super::pages::decoded_page_bytes;
use super::reader::BlockSource;
use super::scan_plan::{AnyFieldRows, ConditionRows, prefilters};
use crate::QueryError;
use crate::logs::JoinedLogs;
use crate::select::candidates::TraceSelection;

/// Maximum number of pages that are read for one selection. If there are more, traces are evaluated
/// one by one.
const PAGES_MAX: usize = 32;

/// Maximum number of lookups that one operation remembers.
const VALUES_MAX: usize = 16;

/// The rows in which a span attribute has a given string value.
#[derive(Debug, Clone)]
pub(super) struct VerifiedRows {
    pub(super) name: Arc<str>,
    pub(super) text: Arc<str>,
    pub(super) rows: Vec<u32>,
}

/// The lookups that one operation has verified or repeated in a block.
#[derive(Default)]
pub(super) struct VerifiedRowsCache {
    pub(super) texts: Vec<VerifiedRows>,
    pub(super) scanned: Vec<ConditionRows>,
    pub(super) any_fields: Vec<AnyFieldRows>,
    pub(super) logs: Option<Arc<JoinedLogs>>,
    /// Lookups of single values. Work that lacked a part of the index is restarted, and reuses
    /// them.
    values: Mutex<Vec<(ScopedField, LabelValue, LookupResult)>>,
}

impl VerifiedRowsCache {
    pub(super) fn new(
        texts: Vec<VerifiedRows>,
        logs: Option<Arc<JoinedLogs>>,
    ) -> VerifiedRowsCache {
        VerifiedRowsCache { texts, logs, ..VerifiedRowsCache::default() }
    }

    /// Like the lookup of the index, with what the pages have shown.
    pub(super) fn lookup(
        &self,
        index: &BlockSearcher,
        condition: &FieldCondition,
    ) -> Result<LookupResult, BlockError> {
        if let Some(scanned) = self.scanned.iter().find(|known| known.is_for(condition)) {
            return Ok(scanned.found.clone());
        }
        let ValuePredicate::Equals(value) = &condition.test else {
            return index.lookup(condition);
        };
        let (field, value, mut values) =
            (&condition.field, LabelValue(value.clone()), self.values.lock());
        if let Some((.., found)) = values.iter().find(|known| known.0 == *field && known.1 == value)
        {
            return Ok(found.clone());
        }
        let verified = attribute_and_text(condition)
            .and_then(|(name, text)| self.texts.iter().find(|known| known.is_for(name, text)));
        let found = match verified {
            Some(verified) => index.lookup_verified(condition, &verified.rows)?,
            None => index.lookup(condition)?,
        };
        if values.len() < VALUES_MAX && !index.is_missing_parts() {
            values.push((field.clone(), value, found.clone()));
        }
        Ok(found)
    }

    pub(super) fn lookup_any_field(
        &self,
        index: &BlockSearcher,
        condition: &AnyFieldCondition,
    ) -> Result<LookupResult, BlockError> {
        match self.any_fields.iter().find(|known| known.is_for(condition)) {
            Some(known) => Ok(known.rows(&self.scanned)),
            None => index.lookup_any_field(condition),
        }
    }
}

/// Texts, each with the pages that may contain it.
type TextsToVerify = Vec<(VerifiedRows, Vec<usize>)>;

impl BlockSource {
    /// Finds the rows of the rare strings in a selection, by reading the pages that may contain
    /// them.
    pub(super) async fn verify_texts(
        &self,
        index: &BorrowedIndex,
        selection: &TraceSelection,
    ) -> Result<VerifiedRowsCache, QueryError> {
        let mut to_verify = loop {
            let to_verify = texts_to_verify(&index.search, selection);
            if !index.search.is_missing_parts() {
                break to_verify;
            }
            request_lookup_parts(&index.search, selection);
            self.load_parts(index, index.search.take_missing_parts()).await?;
        };
        let mut known = VerifiedRowsCache::default();
        to_verify.retain(|(text, _)| match self.cached::<VerifiedRows>(text.part()) {
            Some(cached) if cached.is_for(&text.name, &text.text) => {
                known.texts.push(Arc::unwrap_or_clone(cached));
                false
            }
            _ => true,
        });
        for text in self.read_texts(index, selection, to_verify).await? {
            let bytes = text.name.len() + text.text.len() + size_of_val(&*text.rows);
            self.cache_part(text.part(), Arc::new(text.clone()), bytes);
            known.texts.push(text);
        }
        Ok(known)
    }

    async fn read_texts(
        &self,
        index: &BorrowedIndex,
        selection: &TraceSelection,
        to_verify: TextsToVerify,
    ) -> Result<Vec<VerifiedRows>, QueryError> {
        let numbers: BTreeSet<usize> =
            to_verify.iter().flat_map(|(_, pages)| pages).copied().collect();
        if numbers.is_empty() || numbers.len() > PAGES_MAX {
            return Ok(Vec::new());
        }
        let block = Arc::clone(&index.block);
        let _permit = self.step.page_budget.acquire(decoded_page_bytes(&block, &numbers)).await?;
        // The locator is rarely wrong, so what a match needs is read together with the pages.
        request_lookup_parts(&index.search, selection);
        index.search.traces();
        let parts = self.load_parts(index, index.search.take_missing_parts());
        let (pages, ()) = futures::try_join!(self.pages(&block, numbers), parts)?;
        for (number, page) in &pages {
            if let Ok(number) = u32::try_from(*number) {
                self.cache_index_part(IndexPart::Columns(number), page.columns_part());
            }
        }
        let verify = move || {
            let verified = to_verify.into_iter().map(|(mut verified, mut numbers)| {
                numbers.sort_unstable();
                for page in numbers.iter().filter_map(|number| pages.get(number)) {
                    let (name, text) = (&verified.name, &verified.text);
                    let mut rows = page.rows_with_text(name, text, block.records());
                    verified.rows.append(&mut rows);
                }
                verified
            });
            Ok(verified.collect())
        };
        self.compute(verify).await
    }
}

/// Requests the parts that the lookups of strings will need, so that they take no rounds of their
/// own.
fn request_lookup_parts(index: &BlockSearcher, selection: &TraceSelection) {
    for prefilter in prefilters(selection) {
        visit_conditions(prefilter, &mut |condition| {
            if attribute_and_text(condition).is_some() {
                // An error occurs again when the result is needed.
                drop(index.lookup(condition));
            }
        });
    }
}

fn texts_to_verify(index: &BlockSearcher, selection: &TraceSelection) -> TextsToVerify {
    let mut to_verify = TextsToVerify::new();
    for condition in prefilters(selection) {
        visit_conditions(condition, &mut |condition| {
            let Some((name, text)) = attribute_and_text(condition) else { return };
            let pages = index.pages_to_verify(condition);
            let is_duplicate = to_verify.iter().any(|(known, _)| known.is_for(name, text));
            if !pages.is_empty() && !is_duplicate {
                let (name, text) = (Arc::clone(name), Arc::clone(text));
                to_verify.push((VerifiedRows { name, text, rows: Vec::new() }, pages));
            }
        });
    }
    to_verify
}

impl VerifiedRows {
    fn part(&self) -> CachedPartKind {
        CachedPartKind::Text(FxBuildHasher.hash_one((&self.name, &self.text)))
    }

    fn is_for(&self, name: &str, text: &str) -> bool {
        *self.name == *name && *self.text == *text
    }
}

/// The attribute and the text of a condition on a span attribute.
fn attribute_and_text(condition: &FieldCondition) -> Option<(&Arc<str>, &Arc<str>)> {
    match (&condition.field, &condition.test) {
        (
            ScopedField::Attribute(AttributeScope::Span, name),
            ValuePredicate::Equals(Static::String(text)),
        ) => Some((name, text)),
        _ => None,
    }
}

pub(super) fn visit_conditions(prefilter: &Prefilter, found: &mut dyn FnMut(&FieldCondition)) {
    match prefilter {
        Prefilter::All | Prefilter::None | Prefilter::AnyField(_) => {}
        Prefilter::Condition(condition) => found(condition),
        Prefilter::And(parts) | Prefilter::Or(parts) => {
            parts.iter().for_each(|part| visit_conditions(part, found));
        }
    }
}
