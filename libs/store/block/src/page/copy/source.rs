//! Copies one value from an input page to the output page and the term store.

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::is_utf8;
use clew_model::wire::WireError;

use super::plan::{FieldCopyStep, NONE};
use crate::error::BlockError;
use crate::page::SpanPage;
use crate::page::assemble::missing_value_error;
use crate::page::read_values::{FieldValues, StringColumnReader};
use crate::page::shapes::FieldEncoding;
use crate::page::write::PagesWriter;
use crate::term::extract::{KeyPredictor, StandaloneFieldTerm, index_link, weight_term};
use crate::term::store::{KeyOrdinal, TermOrdinal, TermStore};
use crate::term::{TermBytes, code, encode_float, encode_int, text_term, value_terms};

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
        let Some(FieldValues::Bytes(strings)) = self.page.columns.get(self.step.from as usize)
        else {
            return Err(missing_value_error());
        };
        let value = resolve_bytes(strings, self.value, self.buffer)?;
        pages.put_bytes(self.step.to, value);
        if let (Some((row, terms)), StandaloneFieldTerm::Link(link)) =
            (indexed, StandaloneFieldTerm::read(value))
        {
            index_link(terms, predictor, link, row)?;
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
        let Some(FieldValues::Bytes(strings)) = self.page.columns.get(step.from as usize) else {
            return Err(missing_value_error());
        };
        let distinct_count = strings.distinct_count();
        let value = resolve_bytes(strings, self.value, self.buffer)?;
        let Some((row, terms)) = indexed.filter(|_| step.key != NONE) else {
            pages.put_bytes(step.to, value);
            return Ok(());
        };
        if step.encoding == FieldEncoding::Other {
            put_other(terms, step.key, value, row)?;
            pages.put_bytes(step.to, value);
            return Ok(());
        }
        if step.encoding == FieldEncoding::TraceState {
            if let Some(weight) = std::str::from_utf8(value).ok().and_then(weight_term) {
                terms.add_scalar(step.key, weight, row);
            }
            pages.put_bytes(step.to, value);
            return Ok(());
        }
        if step.encoding == FieldEncoding::StatusMessage && value.is_empty() {
            pages.put_bytes(step.to, value);
            return Ok(());
        }
        terms.add_key_row(step.key, row);
        let dictionary = distinct_count.map(|count| {
            self.dictionary.resize(count, UNKNOWN);
            &mut self.dictionary[to_usize(self.value)]
        });
        match dictionary {
            Some(DictionaryValueInfo { term, is_unique_value }) if *term != NONE => {
                terms.add_term_row(*term, row);
                match is_unique_value {
                    true => pages.put_term(step.to, *term, || value),
                    false => drop(pages.put_bytes(step.to, value)),
                }
            }
            dictionary => {
                if !is_utf8(value) {
                    return Err(WireError::NotUtf8(1).into());
                }
                let (code, bytes) = text_term(value);
                let term = terms.add(step.key, code, &bytes, row);
                pages.put_bytes(step.to, value);
                if let (Some(dictionary), Some(term)) = (dictionary, term) {
                    *dictionary =
                        DictionaryValueInfo { term, is_unique_value: code == code::STRING };
                }
            }
        }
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
        let Some(FieldValues::Ints(ints)) = self.page.columns.get(step.from as usize) else {
            return Err(missing_value_error());
        };
        let distinct_count = ints.distinct_count();
        let value = match distinct_count {
            Some(_) => ints.distinct_at(to_usize(self.value)).ok_or_else(missing_value_error)?,
            None => self.value.cast_signed(),
        };
        pages.put_int(step.to, value);
        let Some((row, terms)) = indexed.filter(|_| step.key != NONE) else { return Ok(()) };
        terms.add_key_row(step.key, row);
        let dictionary = distinct_count.map(|count| {
            self.dictionary.resize(count, UNKNOWN);
            &mut self.dictionary[to_usize(self.value)]
        });
        match dictionary {
            Some(DictionaryValueInfo { term, .. }) if *term != NONE => {
                terms.add_term_row(*term, row)
            }
            dictionary => {
                let (code, word) = match step.encoding {
                    FieldEncoding::Double => {
                        (code::FLOAT, encode_float(f64::from_bits(value.cast_unsigned())))
                    }
                    _ => (code::INT, encode_int(value)),
                };
                let term = terms.add(step.key, code, &TermBytes::Word(word), row);
                if let (Some(dictionary), Some(term)) = (dictionary, term) {
                    *dictionary = DictionaryValueInfo { term, is_unique_value: true };
                }
            }
        }
        Ok(())
    }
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
