//! Copies one value from an input page to the output page and the term store.

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::is_utf8;
use clew_model::wire::WireError;

use super::plan::{FieldCopyStep, NONE};
use crate::error::BlockError;
use crate::page::field_column::{ValueLocation, ValueMemo};
use crate::page::fields::{PageFields, missing_value_error};
use crate::page::shapes::FieldEncoding;
use crate::page::write::PagesWriter;
use crate::term::extract::{KeyPredictor, StandaloneFieldTerm, TermExtractor, weight_term};
use crate::term::store::{KeyOrdinal, TermOrdinal, TermStore};
use crate::term::{code, text_term, value_terms};

/// A value of a row that has been read.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowValue {
    pub(super) location: ValueLocation,
    /// The value itself, if it is a number.
    pub(super) number: i64,
}

/// The term of a value in the output block.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownTerm {
    term: TermOrdinal,
    /// Whether no other value maps to the same term.
    is_unique_value: bool,
}

/// A value that is being copied.
pub(super) struct CopiedValue<'a> {
    pub(super) page: &'a PageFields,
    pub(super) step: &'a FieldCopyStep,
    pub(super) value: RowValue,
    /// The terms of the field's values.
    pub(super) known: &'a mut ValueMemo<KnownTerm>,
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
        let value = self.page.string(self.step.from, self.value.location);
        let value = value.ok_or_else(missing_value_error)?.bytes(self.buffer);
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
        let (step, location) = (self.step, self.value.location);
        let value = self.page.string(step.from, location).ok_or_else(missing_value_error)?;
        let value = value.bytes(self.buffer);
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
                let cached = self.known.entry(&self.page.columns[step.from as usize], location);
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
    pub(super) fn put_int(self, indexed: IndexTarget<'_>, pages: &mut PagesWriter) {
        let (step, RowValue { location, number }) = (self.step, self.value);
        pages.put_int(step.to, number);
        let Some((row, terms)) = indexed.filter(|_| step.key != NONE) else { return };
        terms.add_key_row(step.key, row);
        match self.known.entry(&self.page.columns[step.from as usize], location) {
            Some(Some(KnownTerm { term, .. })) => terms.add_term_row(*term, row),
            cached => {
                let (code, word) = step.encoding.number_term(number);
                if let (Some(cached), Some(term)) = (cached, terms.add(step.key, code, &word, row))
                {
                    *cached = Some(KnownTerm { term, is_unique_value: true });
                }
            }
        }
    }
}

/// Indexes a text. Returns its term if that was cached, and stands for no other value.
#[inline]
fn index_text(
    terms: &mut TermStore,
    key: KeyOrdinal,
    text: &[u8],
    row: u32,
    cached: Option<&mut Option<KnownTerm>>,
) -> Result<Option<TermOrdinal>, BlockError> {
    terms.add_key_row(key, row);
    if let Some(Some(known)) = cached.as_deref() {
        terms.add_term_row(known.term, row);
        return Ok(known.is_unique_value.then_some(known.term));
    }
    if !is_utf8(text) {
        return Err(WireError::NotUtf8(1).into());
    }
    let (code, bytes) = text_term(text);
    if let (Some(cached), Some(term)) = (cached, terms.add(key, code, &bytes, row)) {
        *cached = Some(KnownTerm { term, is_unique_value: code == code::STRING });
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
