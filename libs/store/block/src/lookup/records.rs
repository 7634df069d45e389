//! Evaluates conditions on resources and scopes. Their attributes are not indexed: each distinct
//! record is tested, and there may be one for each of 10,000 pods.

use clew_model::otlp::KeyValueView;
use clew_model::otlp::view::{messages, parse_short_key_value};
use clew_model::semconv::SERVICE_NAME;
use clew_model::wire::WireError;
use clew_traceql::plan::{AttributeScope, FieldCondition, Prefilter, ScopedField, ValuePredicate};
use clew_traceql::value::Static;
use hashbrown::HashMap;
use memchr::memmem::Finder;

use super::inexact_all_rows;
use super::probe::{ProbePlan, plan_probes};
use super::source::{IndexSource, RecordKind};
use crate::error::BlockError;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::rowset::union::RowUnion;
use crate::term::{code, text_term, value_terms, with_bytes};

/// Above this many records, filling one bitmap is cheaper than a union per record.
const UNITED_RECORDS_MAX: usize = 32;

/// The number of `attributes` in OTLP's message `Resource`.
const RESOURCE_ATTRIBUTES_FIELD: u32 = 1;

/// Whether a record passes a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordMatch {
    No,
    Maybe,
    Yes,
}

/// The ordinals of the records that may pass, in ascending order.
type RecordCandidates = Vec<(u32, RecordMatch)>;

/// The rows whose resource may pass all conditions. Each condition narrows the candidates.
pub(crate) fn lookup_resources(
    source: &impl IndexSource,
    conditions: &[&Prefilter],
) -> Result<LookupResult, BlockError> {
    let mut candidates = all_records(source, RecordKind::Resource);
    retain_by_all(source, conditions.iter().copied(), &mut candidates);
    candidate_rows(source, RecordKind::Resource, &candidates)
}

pub(super) fn lookup_scopes(
    source: &impl IndexSource,
    test: &ValuePredicate,
    passes: impl Fn(&[u8], &ProbePlan) -> Result<RecordMatch, WireError>,
) -> Result<LookupResult, BlockError> {
    let (plan, kind) = (plan_probes(test), RecordKind::Scope);
    if matches!(plan, ProbePlan::Unknown) {
        return Ok(inexact_all_rows(source));
    }
    let mut candidates = all_records(source, kind);
    retain(&mut candidates, |ordinal| passes(source.record_message(kind, ordinal), &plan));
    candidate_rows(source, kind, &candidates)
}

fn all_records(source: &impl IndexSource, kind: RecordKind) -> RecordCandidates {
    (0..source.record_count(kind)).map(|ordinal| (ordinal, RecordMatch::Yes)).collect()
}

fn retain(
    candidates: &mut RecordCandidates,
    mut passes: impl FnMut(u32) -> Result<RecordMatch, WireError>,
) {
    candidates.retain_mut(|(ordinal, passed)| {
        // An unreadable record is a candidate. Reading its spans will report the error.
        *passed = passes(*ordinal).unwrap_or(RecordMatch::Maybe).min(*passed);
        *passed != RecordMatch::No
    });
}

fn retain_by_all<'a>(
    source: &impl IndexSource,
    conditions: impl Iterator<Item = &'a Prefilter>,
    candidates: &mut RecordCandidates,
) {
    for condition in services_first(conditions) {
        retain_resources(source, condition, candidates);
    }
}

/// A condition on the service needs no parsing, and leaves few resources for the others.
fn services_first<'a>(conditions: impl Iterator<Item = &'a Prefilter>) -> Vec<&'a Prefilter> {
    let mut conditions = Vec::from_iter(conditions);
    conditions.sort_by_key(|condition| !is_on_service(condition));
    conditions
}

fn is_on_service(condition: &Prefilter) -> bool {
    match condition {
        Prefilter::Condition(FieldCondition { field: ScopedField::Attribute(_, name), .. }) => {
            **name == *SERVICE_NAME
        }
        Prefilter::And(parts) | Prefilter::Or(parts) => parts.iter().all(is_on_service),
        _ => false,
    }
}

/// The name that a condition requires a service to have.
fn required_service(condition: &Prefilter) -> Option<&str> {
    match condition {
        Prefilter::Condition(FieldCondition {
            field: ScopedField::Attribute(AttributeScope::Resource, name),
            test: ValuePredicate::Equals(Static::String(text)),
        }) if **name == *SERVICE_NAME => Some(text),
        Prefilter::And(parts) => parts.iter().find_map(required_service),
        _ => None,
    }
}

/// The candidates of each service that one of some alternatives requires, so that a list of services
/// takes one pass over the resources. Empty if the source has no dictionary of services.
fn candidates_by_service<'a>(
    source: &impl IndexSource,
    alternatives: &'a [Prefilter],
    candidates: &[(u32, RecordMatch)],
) -> HashMap<&'a str, RecordCandidates> {
    let names = alternatives.iter().filter_map(required_service);
    let mut by_service = HashMap::from_iter(names.map(|name| (name, Vec::new())));
    let Some(services) = source.service_dictionary().filter(|_| !by_service.is_empty()) else {
        return HashMap::new();
    };
    for candidate in candidates {
        let name = services.service_name(candidate.0);
        if let Some(own) = name.and_then(|name| by_service.get_mut(&**name)) {
            own.push(*candidate);
        }
    }
    by_service
}

fn retain_resources(
    source: &impl IndexSource,
    condition: &Prefilter,
    candidates: &mut RecordCandidates,
) {
    match condition {
        Prefilter::Condition(FieldCondition {
            field: ScopedField::Attribute(AttributeScope::Resource, name),
            test,
        }) => retain_by_attribute(source, name, test, candidates),
        Prefilter::And(parts) => retain_by_all(source, parts.iter(), candidates),
        Prefilter::Or(parts) => {
            let mut best =
                vec![RecordMatch::No; source.record_count(RecordKind::Resource) as usize];
            let by_service = candidates_by_service(source, parts, candidates);
            for part in parts {
                let own = required_service(part).and_then(|name| by_service.get(name));
                let mut undecided = own.unwrap_or(candidates).clone();
                undecided.retain(|(ordinal, passed)| best[*ordinal as usize] < *passed);
                retain_resources(source, part, &mut undecided);
                undecided.into_iter().for_each(|(ordinal, passed)| best[ordinal as usize] = passed);
            }
            retain(candidates, |ordinal| Ok(best[ordinal as usize]));
        }
        _ => retain(candidates, |_| Ok(RecordMatch::Maybe)),
    }
}

fn retain_by_attribute(
    source: &impl IndexSource,
    name: &str,
    test: &ValuePredicate,
    candidates: &mut RecordCandidates,
) {
    let plan = plan_probes(test);
    if matches!(plan, ProbePlan::Unknown) {
        return retain(candidates, |_| Ok(RecordMatch::Maybe));
    }
    if name == SERVICE_NAME
        && let Some(services) = source.service_dictionary()
    {
        // A service has many resources, and is tested once.
        let mut matches = vec![None; services.names.len()];
        return retain(candidates, |ordinal| {
            let at = services.per_resource[ordinal as usize] as usize;
            Ok(*matches[at].get_or_insert_with(|| text_match(&plan, &services.names[at])))
        });
    }
    let text = if let ValuePredicate::Equals(Static::String(text)) = test { &**text } else { "" };
    // Searching the bytes of a resource is much cheaper than parsing them.
    let required = [text, name].map(Finder::new);
    retain(candidates, |ordinal| {
        let message = source.record_message(RecordKind::Resource, ordinal);
        match required.iter().all(|bytes| bytes.find(message).is_some()) {
            true => attribute_match(resource_attributes_with_key(message, name), name, &plan),
            false => Ok(RecordMatch::No),
        }
    });
}

/// Skips most attributes with other keys, without checking their texts.
fn resource_attributes_with_key<'a>(
    resource: &'a [u8],
    key: &str,
) -> impl Iterator<Item = Result<KeyValueView<'a>, WireError>> {
    let is_other = |pair| parse_short_key_value(pair).is_some_and(|(own, _)| own != key.as_bytes());
    messages(resource, RESOURCE_ATTRIBUTES_FIELD)
        .filter(move |pair| !pair.as_ref().is_ok_and(|pair| is_other(*pair)))
        .map(|pair| KeyValueView::parse(pair?))
}

pub(super) fn candidate_rows(
    source: &impl IndexSource,
    kind: RecordKind,
    candidates: &[(u32, RecordMatch)],
) -> Result<LookupResult, BlockError> {
    let ordinals = Vec::from_iter(candidates.iter().map(|(ordinal, _)| *ordinal));
    let mut rows = RowSet::new();
    if ordinals.len() <= UNITED_RECORDS_MAX {
        for ordinal in ordinals {
            rows.union_with(&source.record_rows(kind, ordinal)?);
        }
    } else if ordinals.len() == source.record_count(kind) as usize {
        rows.insert_range(0..source.row_limit());
    } else {
        let mut union = RowUnion::new(source.row_limit());
        source.visit_record_rows(kind, &ordinals, &mut |_, rows| union.add(rows))?;
        rows = union.into_set();
    }
    Ok(LookupResult { rows, exact: candidates.iter().all(|of| of.1 == RecordMatch::Yes) })
}

pub(super) fn attribute_match<'a>(
    attributes: impl Iterator<Item = Result<KeyValueView<'a>, WireError>>,
    name: &str,
    plan: &ProbePlan,
) -> Result<RecordMatch, WireError> {
    let mut best = RecordMatch::No;
    let mut values = 0;
    for pair in attributes {
        let pair = pair?;
        if pair.key != name {
            continue;
        }
        values += 1;
        value_terms(&pair.value, &mut |code, value| {
            best = best.max(with_bytes(&value, |bytes| term_match(plan, code, bytes)));
        })?;
    }
    Ok(if values > 1 { best.min(RecordMatch::Maybe) } else { best })
}

pub(super) fn term_match(plan: &ProbePlan, term_code: u8, value: &[u8]) -> RecordMatch {
    match plan {
        ProbePlan::Unknown => RecordMatch::Maybe,
        ProbePlan::Exists if term_code == code::PRESENT => RecordMatch::Maybe,
        ProbePlan::Exists => RecordMatch::Yes,
        ProbePlan::Probes(probes) => probes
            .iter()
            .filter(|probe| probe.admits(term_code, value))
            .map(|probe| if probe.exact { RecordMatch::Yes } else { RecordMatch::Maybe })
            .max()
            .unwrap_or(RecordMatch::No),
    }
}

pub(super) fn text_match(plan: &ProbePlan, text: &str) -> RecordMatch {
    let (code, value) = text_term(text.as_bytes());
    with_bytes(&value, |bytes| term_match(plan, code, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_on_the_service_are_tested_first_in_whichever_order_they_were_written() {
        let has = |name: &str| {
            let field = ScopedField::Attribute(AttributeScope::Resource, name.into());
            Prefilter::Condition(FieldCondition { field, test: ValuePredicate::Exists })
        };
        let conditions = [
            has("deployment.environment.name"),
            Prefilter::Or(vec![has("host.name"), has(SERVICE_NAME)]),
            Prefilter::Or(vec![has(SERVICE_NAME), has(SERVICE_NAME)]),
            has(SERVICE_NAME),
        ];
        let position =
            |tested: &Prefilter| conditions.iter().position(|of| std::ptr::eq(of, tested));
        let order = services_first(conditions.iter()).into_iter().filter_map(position);
        assert_eq!(Vec::from_iter(order), [2, 3, 0, 1]);
    }
}
