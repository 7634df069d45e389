//! Reads the values of a field for given rows from an index. Searches use this to show spans
//! without decoding them, and metrics queries to group and aggregate.

use std::cell::{Cell, OnceCell};
use std::ops::{ControlFlow, Range};

use clew_traceql::plan::{AttributeScope, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::value::Static;
use hashbrown::HashMap;

use super::probe::{self, ProbePlan, ProbeValues, TermProbe};
use super::source::{IndexSource, KeyInfo, TermRef};
use crate::encoding::codec::to_u32;
use crate::error::BlockError;
use crate::rowset::bitmap::RowBitmap;
use crate::rowset::row_set::{RowSet, ValueRows};
use crate::term::{DecodedTerm, KeyScope, SENDER_WEIGHT, code, decode, intrinsic};

/// Receives a value and rows that have it. The same value may be passed several times.
pub type ValueVisitor<'a> = dyn FnMut(&Static, ValueRows<'_>) + 'a;

/// Visits the value of an [indexed](index_key) field for each row in `within`. Returns the rows
/// whose complete value is not in the index. All other rows have no value. If all rows satisfy a
/// `test`, only the terms in its range are read.
pub(crate) fn visit(
    source: &impl IndexSource,
    field: &ScopedField,
    within: &RowSet,
    test: Option<&ValuePredicate>,
    visit: &mut dyn FnMut(u32, &Static),
) -> Result<RowSet, BlockError> {
    visit_by_value(source, field, Some(within), test, &mut |value, rows| {
        rows.for_each(|row| visit(row, value));
    })
}

/// Like [`visit`], but grouped by value. Covers all rows if `within` is `None`.
pub(crate) fn visit_by_value(
    source: &impl IndexSource,
    field: &ScopedField,
    within: Option<&RowSet>,
    test: Option<&ValuePredicate>,
    visit: &mut ValueVisitor<'_>,
) -> Result<RowSet, BlockError> {
    let Some((scope, name)) = index_key(field) else {
        return Ok(within.cloned().unwrap_or(RowSet::from_range(0..source.row_limit())));
    };
    match source.key(scope, name.as_bytes()) {
        Some(key) => visit_key(source, key, within, test, visit),
        None => Ok(RowSet::new()),
    }
}

/// Like [`visit_by_value`], but also for the attributes and names of events. The index does not
/// know the order of a span's events, so rows with different values are returned as unknown, even
/// though they were visited.
pub(crate) fn visit_with_events(
    source: &impl IndexSource,
    field: &ScopedField,
    within: Option<&RowSet>,
    visit: &mut ValueVisitor<'_>,
) -> Result<RowSet, BlockError> {
    let (scope, name) = match field {
        ScopedField::Attribute(AttributeScope::Event, name) => (KeyScope::Event, &**name),
        ScopedField::Intrinsic(Intrinsic::EventName) => {
            (KeyScope::Intrinsic, intrinsic::NAMES[intrinsic::EVENT_NAME as usize])
        }
        _ => return visit_by_value(source, field, within, None, visit),
    };
    let Some(key) = source.key(scope, name.as_bytes()) else { return Ok(RowSet::new()) };
    let (mut seen, mut ambiguous) = (vec![false; source.row_limit() as usize], RowSet::new());
    let mut unknown = visit_key(source, key, within, None, &mut |value, rows| {
        rows.for_each(|row| {
            if seen.get_mut(row as usize).is_some_and(|seen| std::mem::replace(seen, true)) {
                ambiguous.insert(row);
            }
        });
        visit(value, rows);
    })?;
    unknown.union_with(&ambiguous);
    Ok(unknown)
}

/// The key whose terms are the values of a field, if there is one.
fn index_key(field: &ScopedField) -> Option<(KeyScope, &str)> {
    let ordinal = match field {
        ScopedField::Attribute(AttributeScope::Span, name) => return Some((KeyScope::Span, name)),
        ScopedField::Intrinsic(Intrinsic::Name) => intrinsic::NAME,
        ScopedField::Intrinsic(Intrinsic::Status) => intrinsic::STATUS,
        ScopedField::Intrinsic(Intrinsic::StatusMessage) => intrinsic::STATUS_MESSAGE,
        ScopedField::Intrinsic(Intrinsic::Kind) => intrinsic::KIND,
        _ => return None,
    };
    Some((KeyScope::Intrinsic, intrinsic::NAMES[ordinal as usize]))
}

/// Visits the sampling weights that senders reported, grouped by value. Rows that are not visited
/// have none.
pub(crate) fn sender_weights(
    source: &impl IndexSource,
    within: Option<&RowSet>,
    visit: &mut ValueVisitor<'_>,
) -> Result<(), BlockError> {
    if let Some(key) = source.key(KeyScope::Intrinsic, SENDER_WEIGHT.as_bytes()) {
        visit_key(source, key, within, None, visit)?;
    }
    Ok(())
}

fn visit_key(
    source: &impl IndexSource,
    key: KeyInfo,
    within: Option<&RowSet>,
    test: Option<&ValuePredicate>,
    visit: &mut ValueVisitor<'_>,
) -> Result<RowSet, BlockError> {
    if key.repeated {
        return Ok(source.key_rows(key.handle)?.restricted_to(within));
    }
    let mut unknown = source.rare_text_rows(key.handle)?.restricted_to(within);
    let selector = within.map(RowSelector::new);
    let mut take = |term: &TermRef<'_>| {
        let value = match decode(term.code, term.value) {
            Some(DecodedTerm::Value(value)) if term.code & code::ARRAY == 0 => Some(value),
            Some(_) => None,
            None => return Err(invalid_term_error()),
        };
        let mut emit = |rows: ValueRows<'_>| match &value {
            _ if rows.is_empty() => {}
            Some(value) => visit(value, rows),
            None => rows.for_each(|row| unknown.insert(row)),
        };
        source.visit_rows(&term.address, &mut |rows| match &selector {
            Some(selector) => selector.visit(rows, &mut emit),
            None => emit(rows),
        })?;
        Ok(ControlFlow::Continue(()))
    };
    match test.map(probe::plan_probes) {
        Some(ProbePlan::Probes(probes)) => {
            for probe in &probes {
                source.visit_terms(key.handle, Some(probe), &mut |term| {
                    if probe.matches(term.value) {
                        take(term)
                    } else {
                        Ok(ControlFlow::Continue(()))
                    }
                })?;
            }
        }
        _ => source.visit_terms(key.handle, None, &mut take)?,
    }
    for type_code in [code::INT, code::FLOAT] {
        source.visit_rare_numbers(key.handle, type_code, &mut |row, value| {
            if within.is_none_or(|within| within.contains(row))
                && let Some(DecodedTerm::Value(value)) = decode(type_code, &value.to_be_bytes())
            {
                visit(&value, ValueRows::One(row));
            }
        })?;
    }
    Ok(unknown)
}

/// Selects some rows from the lists of many terms.
pub(crate) struct RowSelector<'a> {
    set: &'a RowSet,
    extent: Range<u32>,
    /// The same as plain bits, which are quicker to test.
    bits: OnceCell<RowBitmap>,
}

impl RowSelector<'_> {
    pub(crate) fn new(set: &RowSet) -> RowSelector<'_> {
        RowSelector { set, extent: set.extent(), bits: OnceCell::new() }
    }

    pub(crate) fn visit(&self, rows: ValueRows<'_>, visit: impl FnOnce(ValueRows<'_>)) {
        let bits = self.bits.get_or_init(|| RowBitmap::from(self.set));
        if let ValueRows::Bits(rows) = rows {
            return visit(ValueRows::Bits(&rows.intersection(bits)));
        }
        let mut kept = Vec::new();
        rows.trim_to_range(&self.extent)
            .for_each(|row| kept.extend(bits.contains(row).then_some(row)));
        visit(ValueRows::List(&kept));
    }
}

pub(super) fn invalid_term_error() -> BlockError {
    BlockError::corrupt("index", "a term is not a value")
}

/// A value whose text is not copied.
#[derive(Debug, Clone, PartialEq)]
pub enum BorrowedValue<'a> {
    Text(&'a str),
    /// Never a string.
    Other(Static),
}

impl<'a> From<&'a Static> for BorrowedValue<'a> {
    fn from(value: &'a Static) -> BorrowedValue<'a> {
        match value {
            Static::String(text) => BorrowedValue::Text(text),
            other => BorrowedValue::Other(other.clone()),
        }
    }
}

/// Receives a value and all its rows. Most values are not needed, so they are decoded on demand.
/// `None` means that the complete value is not in the index.
pub type ValueRowsVisitor<'a> =
    dyn for<'v> FnMut(&dyn Fn() -> Option<BorrowedValue<'v>>, ValueRows<'_>) + 'a;

/// Visits every value that spans have under a field once, and each element of an array on its
/// own. Returns whether a row may have several values.
pub(crate) fn visit_every_value(
    source: &impl IndexSource,
    field: &ScopedField,
    visit: &mut ValueRowsVisitor<'_>,
) -> Result<bool, BlockError> {
    let key = index_key(field).and_then(|(scope, name)| source.key(scope, name.as_bytes()));
    let Some(key) = key else { return Ok(false) };
    let mut several = key.repeated;
    source.visit_rare_text_rows(key.handle, &mut |rows| visit(&|| None, rows))?;
    let is_damaged = Cell::new(false);
    source.visit_terms(key.handle, None, &mut |term| {
        several |= term.code & code::ARRAY != 0;
        source.visit_rows(&term.address, &mut |rows| {
            visit(&|| decode_whole_value(term.code, term.value, &is_damaged), rows)
        })?;
        Ok(ControlFlow::Continue(()))
    })?;
    for type_code in [code::INT, code::FLOAT] {
        visit_rare_numbers(source, key.handle, type_code, |value, rows| {
            let bytes = value.to_be_bytes();
            visit(&|| decode_whole_value(type_code, &bytes, &is_damaged), ValueRows::List(rows));
        })?;
    }
    if is_damaged.get() { Err(invalid_term_error()) } else { Ok(several) }
}

/// The rows whose text under a field is rare or long, so that the index does not have all of it.
pub(crate) fn unindexed_text_rows(
    source: &impl IndexSource,
    field: &ScopedField,
) -> Result<RowSet, BlockError> {
    let key = index_key(field).and_then(|(scope, name)| source.key(scope, name.as_bytes()));
    let Some(key) = key else { return Ok(RowSet::new()) };
    let mut found = source.rare_text_rows(key.handle)?;
    for code in [code::LONG_STRING, code::LONG_STRING | code::ARRAY] {
        let probe = TermProbe::new(code, ProbeValues::ALL, true);
        source.visit_terms(key.handle, Some(&probe), &mut |term| {
            source.visit_rows(&term.address, &mut |rows| rows.for_each(|row| found.insert(row)))?;
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(found)
}

/// Decodes a term. `None` if the index does not store the complete value.
fn decode_whole_value<'a>(
    type_code: u8,
    bytes: &'a [u8],
    is_damaged: &Cell<bool>,
) -> Option<BorrowedValue<'a>> {
    if type_code & !code::ARRAY == code::STRING
        && let Ok(text) = std::str::from_utf8(bytes)
    {
        return Some(BorrowedValue::Text(text));
    }
    match decode(type_code, bytes) {
        Some(DecodedTerm::Value(value)) => Some(BorrowedValue::Other(value)),
        other => {
            is_damaged.set(is_damaged.get() || other.is_none());
            None
        }
    }
}

/// Visits the rare numbers of a type in ascending order, each with all its rows. Grouping the rows
/// by a hash table is quicker than sorting them by value.
fn visit_rare_numbers(
    source: &impl IndexSource,
    key: u32,
    type_code: u8,
    mut visit: impl FnMut(u64, &[u32]),
) -> Result<(), BlockError> {
    let (mut ordinals, mut values, mut rows) = (HashMap::new(), Vec::new(), Vec::new());
    source.visit_rare_numbers(key, type_code, &mut |row, value| {
        let ordinal = *ordinals.entry(value).or_insert_with(|| {
            values.push((value, 0usize));
            to_u32(values.len() - 1)
        });
        values[ordinal as usize].1 += 1;
        rows.push((ordinal, row));
    })?;
    // Turn the counts into write positions, as in a counting sort.
    let mut total = 0;
    values.iter_mut().for_each(|(_, count)| total += std::mem::replace(count, total));
    let mut sorted = vec![0; total];
    for (ordinal, row) in rows {
        let (_, next) = &mut values[ordinal as usize];
        sorted[*next] = row;
        *next += 1;
    }
    let mut begin = 0;
    let range = |(value, end)| (value, std::mem::replace(&mut begin, end)..end);
    let mut values: Vec<_> = values.into_iter().map(range).collect();
    values.sort_unstable_by_key(|(value, _)| *value);
    values.into_iter().for_each(|(value, range)| visit(value, &sorted[range]));
    Ok(())
}
