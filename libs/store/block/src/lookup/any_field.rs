//! Looks up phrases and wildcards: the union of the lookups of all keys and records that they cover.
//!
//! Every key is probed, even if parts of the index turn out to be missing, so that one pass
//! discovers all of them and they are read together.

use clew_model::otlp::KeyValueView;
use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_model::wire::WireError;
use clew_traceql::plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Intrinsic, ScopedField, ValuePredicate,
};
use clew_traceql::{Phrase, WILDCARD};

use super::probe::{ProbePlan, ProbeValues, TermProbe, plan_probes};
use super::records::{RecordMatch, candidate_rows, term_match};
use super::source::{IndexSource, RecordKind};
use super::{inexact_all_rows, probe_terms};
use crate::error::BlockError;
use crate::page::PageScanner;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::term::{KeyScope, NESTED_TEXT, TermBytes, code, intrinsic, value_terms, with_bytes};

/// The intrinsics in which phrases are searched.
const TEXT_INTRINSICS: [(u32, Intrinsic); 3] = [
    (intrinsic::NAME, Intrinsic::Name),
    (intrinsic::STATUS_MESSAGE, Intrinsic::StatusMessage),
    (intrinsic::EVENT_NAME, Intrinsic::EventName),
];

/// The rows that may match a phrase or a wildcard, with the fields apart that a [`PageScanner`] can
/// verify.
#[derive(Debug, Clone)]
pub struct AnyFieldLookup {
    /// The condition on each field that the index cannot decide, with its candidates.
    pub undecided: Vec<(FieldCondition, RowSet)>,
    /// The result in all other fields.
    pub rest: LookupResult,
    /// Whether a span matches if any of its fields does.
    pub is_union: bool,
}

impl AnyFieldLookup {
    /// The result in all fields, given that in each of the undecided ones.
    pub fn unite<'a>(&'a self, fields: impl Iterator<Item = (&'a RowSet, bool)>) -> LookupResult {
        let (mut certain, mut possible) = (RowSet::new(), RowSet::new());
        for (rows, exact) in fields.chain([(&self.rest.rows, self.rest.exact)]) {
            if exact && self.is_union {
                certain.union_with(rows)
            } else {
                possible.union_with(rows)
            }
        }
        unite(certain, &possible)
    }
}

fn unite(mut certain: RowSet, possible: &RowSet) -> LookupResult {
    let count = certain.len();
    certain.union_with(possible);
    LookupResult { exact: certain.len() == count, rows: certain }
}

pub(crate) fn lookup_any_field(
    source: &impl IndexSource,
    condition: &AnyFieldCondition,
) -> Result<LookupResult, BlockError> {
    let found = lookup_each_field(source, condition)?;
    Ok(found.unite(found.undecided.iter().map(|(_, rows)| (rows, false))))
}

pub(crate) fn lookup_each_field(
    source: &impl IndexSource,
    condition: &AnyFieldCondition,
) -> Result<AnyFieldLookup, BlockError> {
    let test = condition.predicate();
    let plan = plan_probes(&test);
    let ProbePlan::Probes(probes) = &plan else {
        let rest = inexact_all_rows(source);
        return Ok(AnyFieldLookup { undecided: Vec::new(), rest, is_union: false });
    };
    let mut union = AnyFieldUnion {
        test: &test,
        plan: &plan,
        probes,
        certain: RowSet::new(),
        possible: RowSet::new(),
        undecided: Vec::new(),
        has_wildcard_name: false,
    };
    let is_union = match condition {
        AnyFieldCondition::Phrase(phrase) => {
            for (key, field) in TEXT_INTRINSICS {
                union.add_key(source, key, ScopedField::Intrinsic(field), &RowSet::new())?;
            }
            for scope in AttributeScope::ALL {
                union.add_scope(source, scope, Some(phrase))?;
            }
            union.add_nested_texts(source)?;
            // It does not matter which event or link has a phrase, or which value of a repeated key.
            true
        }
        AnyFieldCondition::LoggedPhrase(phrase) => {
            let field = ScopedField::Intrinsic(Intrinsic::EventName);
            union.add_key(source, intrinsic::EVENT_NAME, field, &RowSet::new())?;
            union.add_scope(source, AttributeScope::Event, Some(phrase))?;
            union.add_nested_texts(source)?;
            true
        }
        AnyFieldCondition::Wildcard(scope, _) => {
            for scope in AttributeScope::expand(*scope) {
                union.add_scope(source, scope, None)?;
            }
            // Only the query can decide which event or link a test refers to, and whether an
            // attribute named `*` hides the others.
            !union.has_wildcard_name
                && !matches!(scope, Some(AttributeScope::Event | AttributeScope::Link))
        }
    };
    let rest = unite(union.certain, &union.possible);
    Ok(AnyFieldLookup { undecided: union.undecided, rest, is_union })
}

/// The rows whose value is a map or an array, which may have texts without a term.
fn compound_rows(source: &impl IndexSource, key: u32) -> Result<RowSet, BlockError> {
    let elements = [code::STRING, code::LONG_STRING, code::BOOL, code::INT, code::FLOAT];
    let mut rows = RowSet::new();
    for code in elements.map(|code| code | code::ARRAY).into_iter().chain([code::PRESENT]) {
        let probe = TermProbe::new(code, ProbeValues::ALL, true);
        rows.unite(source.term_rows(key, Some(&probe), &mut |_| true)?);
    }
    Ok(rows)
}

/// The rows that have a matching value in any of the fields added so far.
struct AnyFieldUnion<'a> {
    test: &'a ValuePredicate,
    plan: &'a ProbePlan,
    probes: &'a [TermProbe],
    /// Rows from exact lookups.
    certain: RowSet,
    /// Rows from other lookups that a scan cannot verify.
    possible: RowSet,
    undecided: Vec<(FieldCondition, RowSet)>,
    /// Whether one of the fields is an attribute named `*`.
    has_wildcard_name: bool,
}

impl AnyFieldUnion<'_> {
    fn add_rows(&mut self, rows: &RowSet, exact: bool) {
        if exact { self.certain.union_with(rows) } else { self.possible.union_with(rows) }
    }

    fn add_nested_texts(&mut self, source: &impl IndexSource) -> Result<(), BlockError> {
        if let Some(key) = source.key(KeyScope::Intrinsic, NESTED_TEXT.as_bytes()) {
            let found = probe_terms(source, key.handle, self.probes)?;
            self.add_rows(&found.rows, found.exact);
        }
        Ok(())
    }

    /// The `unindexed` rows are candidates whatever their terms are.
    fn add_key(
        &mut self,
        source: &impl IndexSource,
        key: u32,
        field: ScopedField,
        unindexed: &RowSet,
    ) -> Result<(), BlockError> {
        let mut found = probe_terms(source, key, self.probes)?;
        found.rows.union_with(unindexed);
        found.exact &= unindexed.is_empty();
        let condition = FieldCondition { field, test: self.test.clone() };
        if found.exact || !PageScanner::supports(&condition) {
            self.add_rows(&found.rows, found.exact);
        } else {
            self.undecided.push((condition, found.rows));
        }
        Ok(())
    }

    fn add_scope(
        &mut self,
        source: &impl IndexSource,
        scope: AttributeScope,
        phrase: Option<&Phrase>,
    ) -> Result<(), BlockError> {
        let Some(key_scope) = KeyScope::from_scope(scope) else {
            let is_resource = scope == AttributeScope::Resource;
            let kind = if is_resource { RecordKind::Resource } else { RecordKind::Scope };
            return self.add_records(source, kind, phrase);
        };
        let mut keys = Vec::new();
        source.visit_keys(&mut |own_scope, name, _| {
            if own_scope == key_scope {
                self.has_wildcard_name |= name == WILDCARD;
                let key = source.key(key_scope, name.as_bytes());
                keys.extend(key.map(|key| (key, ScopedField::Attribute(scope, name.into()))));
            }
        });
        keys.into_iter().try_for_each(|(key, field)| {
            let unindexed = match phrase {
                Some(_) if !key.has_nesting => compound_rows(source, key.handle)?,
                _ => RowSet::new(),
            };
            self.add_key(source, key.handle, field, &unindexed)
        })
    }

    fn add_records(
        &mut self,
        source: &impl IndexSource,
        kind: RecordKind,
        phrase: Option<&Phrase>,
    ) -> Result<(), BlockError> {
        let mut candidates = Vec::new();
        for ordinal in 0..source.record_count(kind) {
            let message = source.record_message(kind, ordinal);
            if phrase.is_some_and(|phrase| !phrase.occurs_in(message)) {
                continue;
            }
            let passed = match kind {
                RecordKind::Resource => self.match_attributes(resource_attributes(message)),
                RecordKind::Scope => ScopeView::parse(message)
                    .and_then(|scope| self.match_attributes(scope.attributes())),
            };
            // An unreadable record is a candidate. Reading its spans will report the error.
            let passed = passed.unwrap_or(RecordMatch::Maybe);
            if passed != RecordMatch::No {
                candidates.push((ordinal, passed));
            }
        }
        candidates.sort_by_key(|(_, passed)| *passed);
        for alike in candidates.chunk_by(|a, b| a.1 == b.1) {
            let found = candidate_rows(source, kind, alike)?;
            self.add_rows(&found.rows, found.exact);
        }
        Ok(())
    }

    fn match_attributes<'a>(
        &mut self,
        attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    ) -> Result<RecordMatch, WireError> {
        let mut best = RecordMatch::No;
        for pair in attributes {
            let pair = pair?;
            self.has_wildcard_name |= pair.key == WILDCARD;
            if let ValuePredicate::Contains(phrase) = self.test {
                pair.value.visit_nested_texts(&mut |text| {
                    if phrase.occurs_in(text.as_bytes()) {
                        best = RecordMatch::Yes;
                    }
                });
            }
            value_terms(&pair.value, &mut |code, value| {
                best = best.max(self.match_value(code, &value));
            })?;
        }
        Ok(best)
    }

    fn match_value(&self, code: u8, value: &TermBytes<'_>) -> RecordMatch {
        match (self.probes.iter().find_map(|probe| probe.pattern.as_ref()), value) {
            // A record has the whole text. Otherwise, one long command line would make all spans of
            // a process candidates for every expression.
            (Some(pattern), TermBytes::Long(text)) => {
                let matches = std::str::from_utf8(text).is_ok_and(|text| pattern.is_match(text));
                if matches { RecordMatch::Yes } else { RecordMatch::No }
            }
            _ => with_bytes(value, |bytes| term_match(self.plan, code, bytes)),
        }
    }
}
