//! Copies one value from an input page to the output page and the term store.

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::is_utf8;
use clew_model::wire::WireError;

use super::plan::{FieldCopyStep, NONE};
use crate::error::BlockError;
use crate::page::SpanPage;
use crate::page::assemble::missing_value_error;
use crate::page::read_values::StringColumnReader;
use crate::page::shapes::FieldEncoding;
use crate::page::write::PagesWriter;
use crate::term::extract::{KeyPredictor, StandaloneFieldTerm, TermExtractor, weight_term};
use crate::term::store::{KeyOrdinal, TermOrdinal, TermStore};
use crate::term::{code, text_term, value_terms};

/// Resolves a dictionary ordinal or position that `RowCopier` recorded to its bytes.
pub(super) fn resolve_bytes<'a>(
    strings: &'a StringColumnReader,
    value: u64,
    buffer: &'a mut Vec<u8>,
) -> Result<&'a [u8], BlockError> {
    let at = to_usize(value);
    if strings.distinct_count().is_some() {
        return strings.value_by_ordinal(at).ok_or_else(missing_value_error);
    }
    buffer.clear();
    if strings.append(at, buffer) { Ok(buffer) } else { Err(missing_value_error()) }
}

pub(super) fn to_usize(value: u64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}

/// The cached term of a value in a page's dictionary.
#[derive(Debug, Clone, Copy)]
pub(super) struct DictionaryValueInfo {
    /// The term, if it is known; [`NONE`] otherwise.
    term: TermOrdinal,
    /// Whether no other value maps to the same term.
    is_unique_value: bool,
}

const UNKNOWN: DictionaryValueInfo = DictionaryValueInfo { term: NONE, is_unique_value: false };

/// The cache entry of a value, if its column has a dictionary.
#[inline]
fn cached_term(
    cache: &mut Vec<DictionaryValueInfo>,
    distinct_count: Option<usize>,
    ordinal: u64,
) -> Option<&mut DictionaryValueInfo> {
    cache.resize(distinct_count?, UNKNOWN);
    Some(&mut cache[to_usize(ordinal)])
}

/// A value that is being copied.
pub(super) struct CopiedValue<'a> {
    pub(super) page: &'a SpanPage,
    pub(super) step: &'a FieldCopyStep,
    /// The ordinal, position or bits that `RowCopier` recorded.
    pub(super) value: u64,
    /// The cached terms of the field's dictionary.
    pub(super) dictionary: &'a mut Vec<DictionaryValueInfo>,
    pub(super) buffer: &'a mut Vec<u8>,
}

/// The row and term store to index a value under, or `None` to skip indexing.
pub(super) type IndexTarget<'t> = Option<(u32, &'t mut TermStore)>;

impl CopiedValue<'_> {
    /// Copies a raw field, and indexes it if it is a link.
    pub(super) fn put_raw(
        self,
        indexed: IndexTarget<'_>,
        predictor: &mut KeyPredictor,
        pages: &mut PagesWriter,
    ) -> Result<(), BlockError> {
        let value = resolve_bytes(self.page.strings(self.step.from)?, self.value, self.buffer)?;
        pages.put_bytes(self.step.to, value);
        if let (Some((row, terms)), StandaloneFieldTerm::Link(link)) =
            (indexed, StandaloneFieldTerm::read(value))
        {
            let mut extracted = TermExtractor::default();
            extracted.read_link(terms, predictor, link)?;
            extracted.apply(terms, row);
        }
        Ok(())
    }

    /// Copies a byte string, and indexes it if its field is indexed.
    #[inline]
    pub(super) fn put_bytes(
        self,
        indexed: IndexTarget<'_>,
        pages: &mut PagesWriter,
    ) -> Result<(), BlockError> {
        let step = self.step;
        let strings = self.page.strings(step.from)?;
        let value = resolve_bytes(strings, self.value, self.buffer)?;
        let Some((row, terms)) = indexed.filter(|_| step.key != NONE) else {
            pages.put_bytes(step.to, value);
            return Ok(());
        };
        match step.encoding {
            FieldEncoding::StatusMessage if value.is_empty() => {}
            FieldEncoding::Other => put_other(terms, step.key, value, row)?,
            FieldEncoding::TraceState => {
                if let Some(weight) = std::str::from_utf8(value).ok().and_then(weight_term) {
                    terms.add_scalar(step.key, weight, row);
                }
            }
            _ => {
                let cached = cached_term(self.dictionary, strings.distinct_count(), self.value);
                if let Some(term) = index_text(terms, step.key, value, row, cached)? {
                    pages.put_term(step.to, term, || value);
                    return Ok(());
                }
            }
        }
        pages.put_bytes(step.to, value);
        Ok(())
    }

    /// Copies a number, and indexes it if its field is indexed.
    #[inline]
    pub(super) fn put_int(
        self,
        indexed: IndexTarget<'_>,
        pages: &mut PagesWriter,
    ) -> Result<(), BlockError> {
        let step = self.step;
        let ints = self.page.ints(step.from)?;
        let distinct_count = ints.distinct_count();
        let value = match distinct_count {
            Some(_) => ints.distinct_at(to_usize(self.value)).ok_or_else(missing_value_error)?,
            None => self.value.cast_signed(),
        };
        pages.put_int(step.to, value);
        let Some((row, terms)) = indexed.filter(|_| step.key != NONE) else { return Ok(()) };
        terms.add_key_row(step.key, row);
        match cached_term(self.dictionary, distinct_count, self.value) {
            Some(DictionaryValueInfo { term, .. }) if *term != NONE => {
                terms.add_term_row(*term, row)
            }
            cached => {
                let (code, word) = step.encoding.number_term(value);
                if let (Some(cached), Some(term)) = (cached, terms.add(step.key, code, &word, row))
                {
                    *cached = DictionaryValueInfo { term, is_unique_value: true };
                }
            }
        }
        Ok(())
    }
}

/// Indexes a text. Returns its term if that was cached, and stands for no other value.
#[inline]
fn index_text(
    terms: &mut TermStore,
    key: KeyOrdinal,
    text: &[u8],
    row: u32,
    cached: Option<&mut DictionaryValueInfo>,
) -> Result<Option<TermOrdinal>, BlockError> {
    terms.add_key_row(key, row);
    if let Some(known) = cached.as_deref().filter(|known| known.term != NONE) {
        terms.add_term_row(known.term, row);
        return Ok(known.is_unique_value.then_some(known.term));
    }
    if !is_utf8(text) {
        return Err(WireError::NotUtf8(1).into());
    }
    let (code, bytes) = text_term(text);
    if let (Some(cached), Some(term)) = (cached, terms.add(key, code, &bytes, row)) {
        *cached = DictionaryValueInfo { term, is_unique_value: code == code::STRING };
    }
    Ok(None)
}

/// Indexes an attribute by its encoded `AnyValue`.
fn put_other(
    terms: &mut TermStore,
    key: KeyOrdinal,
    value: &[u8],
    row: u32,
) -> Result<(), BlockError> {
    terms.add_key_row(key, row);
    let value = AnyValueView::parse(value)?;
    terms.add_nested_texts(&value, row);
    value_terms(&value, &mut |code, value| {
        let _ = terms.add(key, code, &value, row);
    })?;
    Ok(())
}
