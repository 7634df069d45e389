//! Looks up phrases and wildcards: the union of the lookups of all keys and records that they cover.
//!
//! Every key is probed, even if parts of the index turn out to be missing, so that one pass
//! discovers all of them and they are read together.

use clew_model::otlp::KeyValueView;
use clew_model::otlp::view::{ScopeView, resource_attributes};
use clew_model::wire::WireError;
use clew_traceql::plan::{AnyFieldCondition, AttributeScope, ValuePredicate};
use clew_traceql::{Phrase, WILDCARD};

use super::probe::{ProbePlan, TermProbe, plan_probes};
use super::source::{IndexSource, RecordKind};
use super::{RecordMatch, inexact_all_rows, probe_terms, term_match};
use crate::error::BlockError;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::term::{KeyScope, TermBytes, intrinsic, value_terms, with_bytes};

/// The intrinsics in which phrases are searched.
const TEXT_INTRINSICS: [u32; 3] =
    [intrinsic::NAME, intrinsic::STATUS_MESSAGE, intrinsic::EVENT_NAME];

pub(crate) fn lookup_any_field(
    source: &impl IndexSource,
    condition: &AnyFieldCondition,
) -> Result<LookupResult, BlockError> {
    let test = condition.predicate();
    let plan = plan_probes(&test);
    let ProbePlan::Probes(probes) = &plan else { return Ok(inexact_all_rows(source)) };
    let mut union = AnyFieldUnion {
        test: &test,
        plan: &plan,
        probes,
        certain: RowSet::new(),
        possible: RowSet::new(),
        has_wildcard_name: false,
    };
    match condition {
        AnyFieldCondition::Phrase(phrase) => {
            for key in TEXT_INTRINSICS {
                union.add_key(source, key)?;
            }
            for scope in AttributeScope::ALL {
                union.add_scope(source, scope, Some(phrase))?;
            }
            // It does not matter which event or link has a phrase, or which value of a repeated key.
            Ok(union.into_result())
        }
        AnyFieldCondition::Wildcard(scope, _) => {
            for scope in AttributeScope::expand(*scope) {
                union.add_scope(source, scope, None)?;
            }
            // Only the query can decide which event or link a test refers to, and whether an
            // attribute named `*` hides the others.
            let is_decided = !union.has_wildcard_name
                && !matches!(scope, Some(AttributeScope::Event | AttributeScope::Link));
            let mut found = union.into_result();
            found.exact &= is_decided || found.rows.is_empty();
            Ok(found)
        }
    }
}

/// The rows that have a matching value in any of the fields added so far.
struct AnyFieldUnion<'a> {
    test: &'a ValuePredicate,
    plan: &'a ProbePlan,
    probes: &'a [TermProbe],
    /// Rows from exact lookups.
    certain: RowSet,
    /// Rows from all other lookups.
    possible: RowSet,
    /// Whether one of the fields is an attribute named `*`.
    has_wildcard_name: bool,
}

impl AnyFieldUnion<'_> {
    fn add_rows(&mut self, rows: &RowSet, exact: bool) {
        if exact { self.certain.union_with(rows) } else { self.possible.union_with(rows) }
    }

    fn add_key(&mut self, source: &impl IndexSource, key: u32) -> Result<(), BlockError> {
        let found = probe_terms(source, key, self.probes)?;
        self.add_rows(&found.rows, found.exact);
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
        source.visit_keys(&mut |scope, name, _| {
            if scope == key_scope {
                self.has_wildcard_name |= name == WILDCARD;
                keys.extend(source.key(scope, name.as_bytes()));
            }
        });
        keys.into_iter().try_for_each(|key| self.add_key(source, key.handle))
    }

    fn add_records(
        &mut self,
        source: &impl IndexSource,
        kind: RecordKind,
        phrase: Option<&Phrase>,
    ) -> Result<(), BlockError> {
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
                self.add_rows(&source.record_rows(kind, ordinal)?, passed == RecordMatch::Yes);
            }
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
            value_terms(&pair.value, &mut |code, value| {
                best = best.max(self.match_value(code, &value));
            })?;
        }
        Ok(best)
    }

    fn match_value(&self, code: u8, value: &TermBytes<'_>) -> RecordMatch {
        match (self.test, value) {
            // A record has the whole text. Otherwise, one long command line would make all spans of
            // a process candidates for every expression.
            (ValuePredicate::Matches(regex), TermBytes::Long(text)) => {
                let matches = std::str::from_utf8(text).is_ok_and(|text| regex.is_match(text));
                if matches { RecordMatch::Yes } else { RecordMatch::No }
            }
            _ => with_bytes(value, |bytes| term_match(self.plan, code, bytes)),
        }
    }

    fn into_result(self) -> LookupResult {
        let mut rows = self.certain;
        let certain = rows.len();
        rows.union_with(&self.possible);
        LookupResult { exact: rows.len() == certain, rows }
    }
}
