//! Tests regular expressions on the stored values of single fields, without assembling spans. This
//! needs only the bytes of a page, not its columns.

use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::otlp::view::array_elements;
use clew_model::wire::{ProtobufReader, WireError};
use clew_traceql::plan::{AttributeScope, FieldCondition, Intrinsic, ScopedField};
use regex::Regex;
use regex_syntax::hir::{Hir, HirKind, Look};

use super::BlockRecords;
use super::field_column::ValueMemo;
use super::fields::{FieldSelection, PageFields};
use super::shapes::{ColumnType, FieldEncoding, ShapeField, SpanShapes};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::text::{TextPattern, is_wildcard};

/// From this many candidates on, it pays to compile a faster form of an expression.
const RECOMPILED_ROWS_MIN: u64 = 8_192;

/// Verifies the candidate rows of some conditions, page by page.
#[derive(Debug)]
pub struct PageScanner {
    records: Arc<BlockRecords>,
    scans: Vec<FieldScan>,
}

/// One condition of a [`PageScanner`].
#[derive(Debug)]
struct FieldScan {
    pattern: TextPattern,
    candidates: RowSet,
    /// The ordinals of the fields that may hold the value, in ascending order.
    fields: Vec<u32>,
    /// The protobuf fields in which a raw value may hold it.
    raw_numbers: &'static [u32],
    /// Whether a span matches if its only value does.
    is_decisive: bool,
}

/// What the values of one candidate row have shown so far.
#[derive(Debug, Clone, Copy, Default)]
struct RowEvidence {
    is_candidate: bool,
    values: u8,
    verdict: ValueVerdict,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum ValueVerdict {
    #[default]
    Fails,
    Matches,
    /// Only the assembled span can tell.
    Unknown,
}

/// Where a page stores a field of TraceQL.
struct FieldLayout<'a> {
    /// `None` for attributes, which have an encoding for each type.
    encoding: Option<FieldEncoding>,
    in_event: bool,
    name: &'a str,
    raw_numbers: &'static [u32],
    is_decisive: bool,
}

impl<'a> FieldLayout<'a> {
    /// `None` if pages have no column for the field.
    fn new(field: &'a ScopedField) -> Option<FieldLayout<'a>> {
        // A raw value is a whole span, a field of a span, or a field of an event.
        let (encoding, in_event, name, raw_numbers): (_, _, &str, &[u32]) = match field {
            ScopedField::Attribute(AttributeScope::Span, name) => (None, false, name, &[9]),
            ScopedField::Attribute(AttributeScope::Event, name) => (None, true, name, &[3, 11]),
            ScopedField::Intrinsic(Intrinsic::Name) => (Some(FieldEncoding::Name), false, "", &[5]),
            ScopedField::Intrinsic(Intrinsic::StatusMessage) => {
                (Some(FieldEncoding::StatusMessage), false, "", &[15])
            }
            ScopedField::Intrinsic(Intrinsic::EventName) => {
                (Some(FieldEncoding::EventName), true, "", &[2, 11])
            }
            _ => return None,
        };
        // A later status replaces an earlier one.
        let is_decisive = encoding != Some(FieldEncoding::StatusMessage);
        Some(FieldLayout { encoding, in_event, name, raw_numbers, is_decisive })
    }

    fn may_be_in(&self, field: &ShapeField) -> bool {
        let is_attribute = field.encoding.is_attribute();
        field.encoding == FieldEncoding::Raw
            || (self.encoding.map_or(is_attribute, |encoding| encoding == field.encoding)
                && field.in_event == self.in_event
                && *field.name == *self.name.as_bytes())
    }
}

/// The expression of a condition that a scan can verify, and where its field is stored.
fn scannable(condition: &FieldCondition) -> Option<(TextPattern, FieldLayout<'_>)> {
    let pattern = TextPattern::from_predicate(&condition.test)?;
    let layout = FieldLayout::new(&condition.field)?;
    // An intrinsic that is empty has no stored value.
    (layout.encoding.is_none() || !pattern.is_match("")).then_some((pattern, layout))
}

impl PageScanner {
    /// Whether a scan can verify the condition.
    pub fn supports(condition: &FieldCondition) -> bool {
        scannable(condition).is_some()
    }

    /// A scanner for conditions with their candidate rows. `None` unless it
    /// [supports](Self::supports) all of them.
    pub fn new<'a>(
        records: &Arc<BlockRecords>,
        conditions: impl IntoIterator<Item = (&'a FieldCondition, RowSet)>,
    ) -> Option<PageScanner> {
        let scan = |(condition, candidates): (&FieldCondition, RowSet)| {
            let (mut pattern, layout) = scannable(condition)?;
            let fields = (0..).zip(records.shapes.fields());
            let fields = fields.filter(|(_, field)| layout.may_be_in(field));
            if let TextPattern::Regex(regex) = &mut pattern
                && candidates.len() >= RECOMPILED_ROWS_MIN
                && let Some(faster) = unanchor(regex)
            {
                *regex = Arc::new(faster);
            }
            Some(FieldScan {
                pattern,
                candidates,
                fields: fields.map(|(ordinal, _)| ordinal).collect(),
                raw_numbers: layout.raw_numbers,
                is_decisive: layout.is_decisive,
            })
        };
        let scans = conditions.into_iter().map(scan).collect::<Option<_>>()?;
        Some(PageScanner { records: Arc::clone(records), scans })
    }

    /// Whether a page has candidates.
    pub fn needs(&self, page: &PageEntry) -> bool {
        self.scans.iter().any(|scan| scan.has_candidates_in(page))
    }

    /// For each condition, the candidates in a page that may match it.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the bytes are not what the directory describes.
    pub fn scan(&self, page: &PageEntry, packed: &[u8]) -> Result<Vec<LookupResult>, BlockError> {
        let shapes = &self.records.shapes;
        let scans = self.scans.iter().filter(|scan| scan.has_candidates_in(page));
        let wanted = Vec::from_iter(scans.flat_map(|scan| &scan.fields).copied());
        let fields =
            PageFields::read(packed, page, &self.records, FieldSelection::Fields(&wanted))?;
        Ok(self.scans.iter().map(|scan| scan.matching_rows(page, &fields, shapes)).collect())
    }
}

impl FieldScan {
    fn has_candidates_in(&self, page: &PageEntry) -> bool {
        let next = self.candidates.first_at_or_after(page.first_row);
        next.is_some_and(|row| row - page.first_row < page.rows)
    }

    fn matching_rows(
        &self,
        page: &PageEntry,
        fields: &PageFields,
        shapes: &SpanShapes,
    ) -> LookupResult {
        if !self.has_candidates_in(page) {
            return LookupResult::from_exact(RowSet::new());
        }
        let mut evidence = vec![RowEvidence::default(); fields.rows.all().len()];
        for row in self.candidates.range(page.first_row..page.first_row + page.rows) {
            evidence[(row - page.first_row) as usize].is_candidate = true;
        }
        for field in &self.fields {
            self.test_field(*field, fields, shapes, &mut evidence);
        }
        let (mut rows, mut exact) = (Vec::new(), true);
        for (row, evidence) in (page.first_row..).zip(evidence) {
            if evidence.verdict != ValueVerdict::Fails {
                rows.push(row);
                // Of several values, only one counts.
                exact &= evidence.verdict == ValueVerdict::Matches && evidence.values == 1;
            }
        }
        let exact = exact && (self.is_decisive || rows.is_empty());
        LookupResult { rows: RowSet::from_ascending(&rows), exact }
    }

    /// Tests the values that candidates have in one field, each entry of a dictionary only once.
    fn test_field(
        &self,
        field: u32,
        fields: &PageFields,
        shapes: &SpanShapes,
        evidence: &mut [RowEvidence],
    ) {
        let encoding = shapes.fields()[field as usize].encoding;
        let mut add = |offset: u32, verdict: &mut dyn FnMut() -> ValueVerdict| {
            let evidence = &mut evidence[offset as usize];
            if evidence.is_candidate {
                evidence.verdict = evidence.verdict.max(verdict());
                evidence.values =
                    evidence.values.saturating_add((encoding != FieldEncoding::Raw).into());
            }
        };
        match encoding.column_type() {
            ColumnType::Empty => {
                for (offset, row) in (0..).zip(fields.rows.all()) {
                    let steps = shapes.shape(row.shape).into_iter().flatten();
                    let own = steps.filter(|step| **step == field);
                    own.for_each(|_| add(offset, &mut ValueVerdict::default));
                }
            }
            ColumnType::Ints => {
                fields.visit_values(field, shapes, |at, _| add(at, &mut ValueVerdict::default));
            }
            ColumnType::Bytes => {
                let (mut strings, mut known) = (fields.strings(field), ValueMemo::default());
                fields.visit_values(field, shapes, |offset, location| {
                    add(offset, &mut || {
                        let Some(value) = strings.get(location) else {
                            return ValueVerdict::Unknown;
                        };
                        let test = || self.test_value(encoding, value);
                        match known.entry(&fields.columns[field as usize], location) {
                            Some(known) => *known.get_or_insert_with(test),
                            None => test(),
                        }
                    });
                });
            }
        }
    }

    fn test_value(&self, encoding: FieldEncoding, value: &[u8]) -> ValueVerdict {
        let matches = match encoding {
            FieldEncoding::Raw => (self.may_be_in_raw(value) == Ok(false)).then_some(false),
            FieldEncoding::Other => self.matches_any_value(value).ok(),
            _ => std::str::from_utf8(value).ok().map(|text| self.pattern.is_match(text)),
        };
        match matches {
            Some(true) => ValueVerdict::Matches,
            Some(false) => ValueVerdict::Fails,
            None => ValueVerdict::Unknown,
        }
    }

    /// Most raw values are links, which cannot hold the field.
    fn may_be_in_raw(&self, raw: &[u8]) -> Result<bool, WireError> {
        let mut reader = ProtobufReader::new(raw);
        while let Some(field) = reader.next_field()? {
            if self.raw_numbers.contains(&field.number) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether an encoded `AnyValue` is a text that matches, or an array with one. A phrase may
    /// also be nested more deeply.
    fn matches_any_value(&self, encoded: &[u8]) -> Result<bool, WireError> {
        let matches =
            |value| matches!(value, AnyValueView::String(text) if self.pattern.is_match(text));
        let (value, mut is_nested) = (AnyValueView::parse(encoded)?, false);
        if matches!(self.pattern, TextPattern::Phrase(_)) {
            value.visit_nested_texts(&mut |text| is_nested |= self.pattern.is_match(text));
        }
        match value {
            _ if is_nested => Ok(true),
            AnyValueView::Array(raw) => {
                array_elements(raw).try_fold(false, |any, element| Ok(any || matches(element?)))
            }
            value => Ok(matches(value)),
        }
    }
}

/// An equivalent of `\A.*X.*\z` without the wildcards and their anchors, if it has any. The `regex`
/// crate then searches for the literals of X with SIMD, instead of running an automaton over every
/// byte.
fn unanchor(regex: &Regex) -> Option<Regex> {
    let HirKind::Concat(parts) = regex_syntax::parse(regex.as_str()).ok()?.into_kind() else {
        return None;
    };
    let mut kept = parts.as_slice();
    if let [anchor, wildcard, rest @ ..] = kept
        && *anchor.kind() == HirKind::Look(Look::Start)
        && is_wildcard(wildcard)
    {
        kept = rest;
    }
    if let [rest @ .., wildcard, anchor] = kept
        && *anchor.kind() == HirKind::Look(Look::End)
        && is_wildcard(wildcard)
    {
        kept = rest;
    }
    let shorter = Hir::concat(kept.to_vec());
    // `\B` also holds inside of a character, where a wildcard cannot end.
    let is_equivalent = !shorter.properties().look_set().contains(Look::WordAsciiNegate);
    (kept.len() < parts.len() && is_equivalent).then(|| Regex::new(&shorter.to_string()).ok())?
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn anchored(source: &str) -> Regex {
        Regex::new(&format!("\\A(?s:{source})\\z")).unwrap()
    }

    #[test]
    fn wildcards_at_the_ends_are_removed() {
        for source in [".*abc.*", "(?i).*abc.*", ".*?abc.*"] {
            let shorter = unanchor(&anchored(source)).unwrap();
            assert!(!shorter.as_str().contains("\\A") && !shorter.as_str().contains("\\z"));
        }
        for source in ["abc", ".+abc.+", ".*a|b.*", "(?-s).*abc.*"] {
            assert!(unanchor(&anchored(source)).is_none(), "{source}");
        }
    }

    proptest! {
        #[test]
        fn an_unanchored_expression_matches_the_same_texts(
            parts in prop::collection::vec(prop::sample::select(vec![
                ".*", ".*", ".*", "a", "é", "(?i)", "|", ".", "(a|b)+", "(?:ab)?", "^", "(?m:$)",
                "(?-u:\\b)", "(?-u:\\B)", "[^a]*",
            ]), 0..6),
            texts in prop::collection::vec("[abAé \n]{0,5}", 20),
        ) {
            let regex = anchored(&parts.concat());
            if let Some(shorter) = unanchor(&regex) {
                for text in texts {
                    prop_assert_eq!(shorter.is_match(&text), regex.is_match(&text), "{:?}", text);
                }
            }
        }
    }
}
