//! Evaluates a condition on an index. The result is a superset of the matching rows, and says
//! whether it is exact.
//!
//! A condition on a field that is not indexed returns all rows, so a caller can always intersect
//! results. Values that the index cannot decide (strings too long for a term, numbers near the
//! limits of doubles, nested arrays) never lose a row. They only make the result inexact.
//!
//! A row matches a condition on events if any of its events does.

pub(crate) mod any_field;
pub(crate) mod probe;
pub(crate) mod records;
pub(crate) mod row_values;
pub(crate) mod source;
pub(crate) mod stored_terms;
pub(crate) mod tags;
mod unindexed;

use std::ops::{Bound, ControlFlow};

use clew_model::TraceId;
use clew_model::otlp::view::ScopeView;
use clew_traceql::plan::{
    AttributeScope, FieldCondition, Intrinsic, Prefilter, ScopedField, ValuePredicate,
};
use clew_traceql::value::Static;

use self::probe::negation::other_values;
use self::probe::{ProbePlan, ProbeValues, TermProbe};
use self::records::{RecordMatch, attribute_match, lookup_resources, lookup_scopes, text_match};
use self::source::{IndexSource, IndexedTraceInfo, TermSource};
use crate::error::BlockError;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::term::{KeyScope, SEVERAL_EVENTS, code, intrinsic, long_string_hash};

/// Candidate rows are tested individually if they are at most one in this many.
pub(crate) const FILTERED_SHARE: u32 = 8;

pub(crate) fn lookup(
    source: &impl IndexSource,
    condition: &FieldCondition,
) -> Result<LookupResult, BlockError> {
    match &condition.field {
        ScopedField::Attribute(AttributeScope::Resource, _) => {
            lookup_resources(source, &[&Prefilter::Condition(condition.clone())])
        }
        ScopedField::Attribute(AttributeScope::Instrumentation, name) => {
            lookup_scopes(source, &condition.test, |message, plan| {
                attribute_match(ScopeView::parse(message)?.attributes(), name, plan)
            })
        }
        ScopedField::Attribute(scope, name) => match KeyScope::from_scope(*scope) {
            Some(scope) => lookup_attribute(source, scope, name.as_bytes(), &condition.test),
            None => Ok(inexact_all_rows(source)),
        },
        ScopedField::Intrinsic(field) => lookup_intrinsic(source, *field, &condition.test),
    }
}

/// The rows in which two conditions may hold for different events.
pub(crate) fn rows_with_several_events(source: &impl IndexSource) -> Result<RowSet, BlockError> {
    let key = |name: &str| source.key(KeyScope::Intrinsic, name.as_bytes());
    let names = key(intrinsic::NAMES[intrinsic::EVENT_NAME as usize]);
    let key = names.filter(|names| !names.has_nesting).or_else(|| key(SEVERAL_EVENTS));
    key.map_or_else(|| Ok(RowSet::new()), |key| source.key_rows(key.handle))
}

fn inexact_all_rows(source: &impl IndexSource) -> LookupResult {
    LookupResult::from_superset(RowSet::from_range(0..source.row_limit()))
}

fn exact_all_rows(source: &impl IndexSource) -> LookupResult {
    LookupResult::from_exact(RowSet::from_range(0..source.row_limit()))
}

fn lookup_attribute(
    source: &impl IndexSource,
    scope: KeyScope,
    name: &[u8],
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    let plan = probe::plan_probes(test);
    let Some(key) = source.key(scope, name) else {
        // An absent value matches nothing, unless the index does not support the test.
        return Ok(match plan {
            ProbePlan::Unknown => inexact_all_rows(source),
            _ => LookupResult::from_exact(RowSet::new()),
        });
    };
    let certain =
        !key.repeated && (scope == KeyScope::Span || scope == KeyScope::Event && key.has_nesting);
    match plan {
        ProbePlan::Unknown => Ok(inexact_all_rows(source)),
        ProbePlan::Exists => {
            let incomparable = probe::scalar_probe(code::PRESENT, &[]);
            let exact = certain && !has_term(source, key.handle, &incomparable)?;
            Ok(LookupResult { rows: source.key_rows(key.handle)?, exact })
        }
        ProbePlan::Probes(probes) => {
            let mut found = probe_terms(source, key.handle, &probes)?;
            found.exact &= certain || found.rows.is_empty();
            Ok(found)
        }
    }
}

/// Whether a key has a term in the range of a probe.
fn has_term(source: &impl TermSource, key: u32, probe: &TermProbe) -> Result<bool, BlockError> {
    let mut any = false;
    source.visit_terms(key, Some(probe), &mut |_| {
        any = true;
        Ok(ControlFlow::Break(()))
    })?;
    Ok(any)
}

/// The rows of all terms and rare values that the probes admit.
fn probe_terms(
    source: &impl IndexSource,
    key: u32,
    probes: &[TermProbe],
) -> Result<LookupResult, BlockError> {
    let texts = match probes.iter().find_map(|probe| probe.pattern.as_ref()) {
        Some(pattern) => source.lookup_texts(key, pattern)?,
        None => None,
    };
    // The text index stands in for the terms of long texts and for the list of rare ones.
    let has_texts = texts.is_some();
    let mut found = texts.unwrap_or_else(|| LookupResult::from_exact(RowSet::new()));
    for probe in probes.iter().filter(|probe| !has_texts || probe.pattern.is_some()) {
        let rows = source.term_rows(key, Some(probe), &mut |term| {
            let is_match = probe.matches(term.value);
            found.exact &= probe.exact || !is_match;
            is_match
        })?;
        found.rows.unite(rows);
        if !has_texts {
            probe_rare(source, key, probe, &mut found)?;
        }
    }
    Ok(found)
}

fn probe_rare(
    source: &impl IndexSource,
    key: u32,
    probe: &TermProbe,
    found: &mut LookupResult,
) -> Result<(), BlockError> {
    match (probe.code, &probe.values) {
        (code::STRING | code::LONG_STRING, ProbeValues::One(term)) => {
            let before = found.rows.len();
            let certain = match probe.code {
                code::STRING => source.add_rare_text(key, term, &mut found.rows)?,
                _ => source.add_rare_hash(key, long_string_hash(term), &mut found.rows)?,
            };
            found.exact &= certain || found.rows.len() == before;
        }
        // Every range of long strings comes with one of strings, which has the rare ones of both.
        (code::STRING, ProbeValues::Between(..)) => {
            let rows = source.rare_text_rows(key)?;
            found.exact &= rows.is_empty() || admits_all_rare_texts(source, key, probe)?;
            found.rows.union_with(&rows);
        }
        (code::INT | code::FLOAT, values) => {
            let Some((low, high)) = word_bounds(values) else { return Ok(()) };
            let mut rows = Vec::new();
            source.visit_rare_numbers(key, probe.code, &mut |row, value| {
                if (low..=high).contains(&value) {
                    rows.push(row);
                }
            })?;
            found.exact &= probe.exact || rows.is_empty();
            found.rows.extend_sorted(&rows);
        }
        _ => {}
    }
    Ok(())
}

/// Whether a probe admits every rare text of a key, whatever these are.
fn admits_all_rare_texts(
    source: &impl IndexSource,
    key: u32,
    probe: &TermProbe,
) -> Result<bool, BlockError> {
    if probe.pattern.is_some()
        || probe.excluded.is_some()
        || !probe.values.has_every_nonempty_text()
    {
        return Ok(false);
    }
    let mut empty = RowSet::new();
    if !probe.values.contains_value(&[]) {
        source.add_rare_text(key, &[], &mut empty)?;
    }
    Ok(empty.is_empty())
}

/// The smallest and the largest number of a range of terms; `None` if there is none.
fn word_bounds(values: &ProbeValues) -> Option<(u64, u64)> {
    let word = |bytes: &Vec<u8>| bytes.as_slice().try_into().ok().map(u64::from_be_bytes);
    let (low, high) = match values {
        ProbeValues::One(value) => return Some((word(value)?, word(value)?)),
        ProbeValues::Between(low, high) => (low, high),
    };
    let low = match low {
        Bound::Unbounded => 0,
        Bound::Included(low) => word(low)?,
        Bound::Excluded(low) => word(low)?.checked_add(1)?,
    };
    let high = match high {
        Bound::Unbounded => u64::MAX,
        Bound::Included(high) => word(high)?,
        Bound::Excluded(high) => word(high)?.checked_sub(1)?,
    };
    Some((low, high))
}

fn lookup_intrinsic(
    source: &impl IndexSource,
    field: Intrinsic,
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    match (field, test) {
        (
            Intrinsic::Name | Intrinsic::Duration | Intrinsic::Status | Intrinsic::Kind,
            ValuePredicate::Exists,
        ) => Ok(exact_all_rows(source)),
        (Intrinsic::Name, _) => lookup_intrinsic_key(source, intrinsic::NAME, test),
        (Intrinsic::EventName, _) => lookup_intrinsic_key(source, intrinsic::EVENT_NAME, test),
        (Intrinsic::StatusMessage, _) => lookup_status_message(source, test),
        (Intrinsic::Status, ValuePredicate::Equals(Static::Status(status))) => {
            let probe = probe::scalar_probe(code::STATUS, &[*status as u8]);
            probe_terms(source, intrinsic::STATUS, &[probe])
        }
        (Intrinsic::Kind, ValuePredicate::Equals(Static::Kind(kind))) => {
            let probe = probe::scalar_probe(code::KIND, &[*kind as u8]);
            probe_terms(source, intrinsic::KIND, &[probe])
        }
        (Intrinsic::Status, ValuePredicate::NotEquals(Static::Status(status))) => {
            probe_terms(source, intrinsic::STATUS, &other_values(code::STATUS, &[*status as u8]))
        }
        (Intrinsic::Kind, ValuePredicate::NotEquals(Static::Kind(kind))) => {
            probe_terms(source, intrinsic::KIND, &other_values(code::KIND, &[*kind as u8]))
        }
        (Intrinsic::Duration, _) => Ok(lookup_duration(source, test)),
        (Intrinsic::InstrumentationName, _) => lookup_scopes(source, test, |message, plan| {
            Ok(text_match(plan, ScopeView::parse(message)?.name))
        }),
        (Intrinsic::InstrumentationVersion, _) => lookup_scopes(source, test, |message, plan| {
            Ok(text_match(plan, ScopeView::parse(message)?.version))
        }),
        (Intrinsic::NestedSetParent, _) => lookup_nested_set_parent(source, test),
        (Intrinsic::TraceId, ValuePredicate::Equals(Static::String(text))) => {
            Ok(lookup_trace_id(source, text))
        }
        (Intrinsic::SpanId, ValuePredicate::Equals(Static::String(text))) => {
            let rows = parse_span_id(text).map(|id| source.rows_with_span_id(id));
            Ok(LookupResult::from_superset(rows.unwrap_or_default()))
        }
        (Intrinsic::LinkTraceId, ValuePredicate::Equals(Static::String(text))) => {
            Ok(lookup_links(source, text).unwrap_or_else(|| inexact_all_rows(source)))
        }
        (Intrinsic::RootName | Intrinsic::RootService, _) => {
            let plan = probe::plan_probes(test);
            lookup_traces(source, |info| {
                info.root_field(field).is_none_or(|text| text_match(&plan, text) != RecordMatch::No)
            })
        }
        (Intrinsic::TraceDuration, _) => lookup_trace_duration(source, test),
        _ => Ok(inexact_all_rows(source)),
    }
}

/// A field indexed under one of the intrinsic keys.
fn lookup_intrinsic_key(
    source: &impl IndexSource,
    key: u32,
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    match probe::plan_probes(test) {
        ProbePlan::Unknown => Ok(inexact_all_rows(source)),
        ProbePlan::Exists => Ok(LookupResult::from_exact(source.key_rows(key)?)),
        ProbePlan::Probes(probes) => probe_terms(source, key, &probes),
    }
}

/// Empty status messages are not indexed, so the index cannot decide a test that matches the empty
/// string.
fn lookup_status_message(
    source: &impl IndexSource,
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    let plan = probe::plan_probes(test);
    if matches!(test, ValuePredicate::Exists) || text_match(&plan, "") != RecordMatch::No {
        return Ok(inexact_all_rows(source));
    }
    lookup_intrinsic_key(source, intrinsic::STATUS_MESSAGE, test)
}

/// The bounds of a test on a number.
#[allow(clippy::cast_precision_loss, reason = "the bounds are widened where doubles are coarse")]
fn number_bounds(test: &ValuePredicate) -> Option<(Bound<f64>, Bound<f64>)> {
    let one = match test {
        ValuePredicate::NumberRange(low, high) => return Some((*low, *high)),
        ValuePredicate::Equals(Static::Int(number) | Static::Duration(number)) => *number as f64,
        ValuePredicate::Equals(Static::Float(number)) => *number,
        _ => return None,
    };
    Some((Bound::Included(one), Bound::Included(one)))
}

/// The inclusive bounds of a duration test in nanoseconds, and whether they are exact. `None` if
/// the test is not numeric, and `Some(None)` if nothing matches.
fn nanos_bounds(test: &ValuePredicate) -> Option<Option<(u64, u64, bool)>> {
    let (low, high) = number_bounds(test)?;
    let Some((low, high, exact)) = probe::int_bounds(low, high) else { return Some(None) };
    let Ok(longest) = u64::try_from(high) else { return Some(None) };
    // Durations beyond 2^63 nanoseconds are not distinguished.
    let longest = if high == i64::MAX { u64::MAX } else { longest };
    Some(Some((u64::try_from(low).unwrap_or(0), longest, exact)))
}

/// The inclusive bounds in nanoseconds of a condition on the span duration, and whether they are
/// exact. `None` for other conditions and for an empty range.
pub(crate) fn duration_bounds(condition: &FieldCondition) -> Option<(u64, u64, bool)> {
    match condition.field {
        ScopedField::Intrinsic(Intrinsic::Duration) => nanos_bounds(&condition.test)?,
        _ => None,
    }
}

fn lookup_duration(source: &impl IndexSource, test: &ValuePredicate) -> LookupResult {
    match nanos_bounds(test) {
        None => inexact_all_rows(source),
        Some(None) => LookupResult::from_exact(RowSet::new()),
        Some(Some((shortest, longest, exact))) => {
            LookupResult { rows: source.rows_by_duration(shortest, longest), exact }
        }
    }
}

fn lookup_trace_duration(
    source: &impl IndexSource,
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    match nanos_bounds(test) {
        None => Ok(inexact_all_rows(source)),
        Some(None) => lookup_traces(source, |_| false),
        Some(Some((shortest, longest, _))) => lookup_traces(source, |info| {
            (shortest..=longest).contains(&info.end.saturating_sub(info.start))
        }),
    }
}

/// A root's parent is -1 and every other value is positive or, for orphaned spans, zero. So a test
/// that admits no other negative number than -1 is a test for roots.
fn lookup_nested_set_parent(
    source: &impl IndexSource,
    test: &ValuePredicate,
) -> Result<LookupResult, BlockError> {
    let bounds = number_bounds(test).map(|(low, high)| probe::int_bounds(low, high));
    match bounds {
        Some(Some((_, -1, _))) => {
            let root = probe::scalar_probe(code::BOOL, &[1]);
            let mut found = probe_terms(source, intrinsic::ROOT, &[root])?;
            source.retain_roots(&mut found.rows);
            Ok(found)
        }
        Some(None | Some((_, ..-1, _))) => Ok(LookupResult::from_exact(RowSet::new())),
        _ => Ok(inexact_all_rows(source)),
    }
}

fn lookup_trace_id(source: &impl IndexSource, text: &str) -> LookupResult {
    let mut rows = RowSet::new();
    if let Some(trace) = parse_id(text).and_then(|id| source.find_trace(&id)) {
        source.add_trace_rows(trace, &mut rows);
    }
    LookupResult::from_superset(rows)
}

/// Leading zeros do not count, so more than 32 digits can still be an ID.
fn parse_id(text: &str) -> Option<TraceId> {
    let digits = text.trim_start_matches('0');
    TraceId::parse_padded(if digits.is_empty() { "0" } else { digits }).ok()
}

fn parse_span_id(text: &str) -> Option<[u8; 8]> {
    u64::try_from(u128::from_be_bytes(parse_id(text)?.0)).ok().map(u64::to_be_bytes)
}

/// The ID in a condition of the form `span:id = "…"`. `None` for other conditions and invalid IDs.
pub(crate) fn wanted_span_id(condition: &FieldCondition) -> Option<[u8; 8]> {
    match (&condition.field, &condition.test) {
        (
            ScopedField::Intrinsic(Intrinsic::SpanId),
            ValuePredicate::Equals(Static::String(text)),
        ) => parse_span_id(text),
        _ => None,
    }
}

/// The rows that may have a link to a trace. The index only supports IDs in lower-case hexadecimal;
/// the query has to evaluate any other form.
fn lookup_links(source: &impl IndexSource, text: &str) -> Option<LookupResult> {
    let id = TraceId::parse_padded(text).ok().filter(|id| id.to_string() == text)?;
    Some(LookupResult::from_superset(source.rows_linking_to(&id.0)?))
}

/// The rows of all traces that may match. Split traces are always included.
fn lookup_traces(
    source: &impl IndexSource,
    passes: impl Fn(&IndexedTraceInfo<'_>) -> bool,
) -> Result<LookupResult, BlockError> {
    let mut rows = RowSet::new();
    source.visit_traces(&mut |trace, info| {
        if info.uncertain || passes(info) {
            source.add_trace_rows(trace, &mut rows);
        }
        ControlFlow::Continue(())
    })?;
    Ok(LookupResult::from_superset(rows))
}
