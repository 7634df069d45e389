//! The search parameters from before TraceQL: in `tags=key=value`, each pair must match some span
//! of the trace.

use std::sync::Arc;

use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{
    AttributeScope, FieldCondition, Intrinsic, Prefilter, ScopedField, ValuePredicate,
};
use clew_traceql::value::{CompareOp, SpanStatus, Static, compare_any};
use regex::Regex;

use crate::QueryError;

/// One `key=value`, which must match some span of the trace.
#[derive(Debug, Clone)]
pub(crate) struct TagMatcher {
    /// The fields that may match.
    fields: Vec<ScopedField>,
    test: TagValueTest,
}

#[derive(Debug, Clone)]
enum TagValueTest {
    /// A string that contains the value. Indexes take this as a regular expression.
    Contains(Arc<Regex>),
    /// Equal to one of these: the value as text and, if it can be read as such, as a number or
    /// boolean.
    OneOf(Vec<Static>),
}

impl TagMatcher {
    /// The rule for a pair as the user wrote it.
    ///
    /// # Errors
    /// [`QueryError::BadRequest`] for an unknown status.
    pub(crate) fn new(key: &str, value: &str) -> Result<TagMatcher, QueryError> {
        let rule = match key {
            "service.name" => {
                let field = ScopedField::Attribute(AttributeScope::Resource, Arc::from(key));
                TagMatcher { fields: vec![field], test: contains_test(value)? }
            }
            "name" => intrinsic_matcher(Intrinsic::Name, contains_test(value)?),
            "root.name" => intrinsic_matcher(Intrinsic::RootName, contains_test(value)?),
            "root.service.name" => intrinsic_matcher(Intrinsic::RootService, contains_test(value)?),
            "status.code" => {
                let status = SpanStatus::from_word(value).ok_or_else(|| {
                    QueryError::bad_request(
                        "tags",
                        format!("unknown status.code {value}: use ok, error or unset"),
                    )
                })?;
                intrinsic_matcher(
                    Intrinsic::Status,
                    TagValueTest::OneOf(vec![Static::Status(status)]),
                )
            }
            _ => TagMatcher {
                fields: [AttributeScope::Span, AttributeScope::Resource]
                    .map(|scope| ScopedField::Attribute(scope, Arc::from(key)))
                    .to_vec(),
                test: TagValueTest::OneOf(possible_values(value)),
            },
        };
        Ok(rule)
    }

    /// The spans that match the rule, for lookups in an index.
    pub(crate) fn prefilter(&self) -> Prefilter {
        let tests: Vec<ValuePredicate> = match &self.test {
            TagValueTest::Contains(regex) => vec![ValuePredicate::Matches(Arc::clone(regex))],
            TagValueTest::OneOf(values) => {
                values.iter().cloned().map(ValuePredicate::Equals).collect()
            }
        };
        let conditions = self.fields.iter().flat_map(|field| {
            tests.iter().map(|test| {
                Prefilter::Condition(FieldCondition { field: field.clone(), test: test.clone() })
            })
        });
        Prefilter::Or(conditions.collect())
    }

    pub(crate) fn matches(&self, span: &dyn SpanValues) -> bool {
        self.fields.iter().any(|field| {
            let value = match field {
                ScopedField::Attribute(scope, name) => span.attribute(*scope, name),
                ScopedField::Intrinsic(intrinsic) => span.intrinsic(*intrinsic),
            };
            value.is_some_and(|value| self.test.matches(&value))
        })
    }
}

impl TagValueTest {
    fn matches(&self, value: &Static) -> bool {
        match (self, value) {
            (TagValueTest::Contains(regex), Static::String(text)) => regex.is_match(text),
            (TagValueTest::Contains(_), Static::Array(elements)) => {
                elements.iter().any(|element| self.matches(element))
            }
            (TagValueTest::Contains(_), _) => false,
            (TagValueTest::OneOf(expected), value) => {
                expected.iter().any(|expected| compare_any(CompareOp::Eq, value, expected))
            }
        }
    }
}

fn intrinsic_matcher(intrinsic: Intrinsic, test: TagValueTest) -> TagMatcher {
    TagMatcher { fields: vec![ScopedField::Intrinsic(intrinsic)], test }
}

fn contains_test(value: &str) -> Result<TagValueTest, QueryError> {
    let regex = Regex::new(&regex::escape(value))
        .map_err(|error| QueryError::bad_request("tags", error.to_string()))?;
    Ok(TagValueTest::Contains(Arc::new(regex)))
}

/// The possible meanings of a value. Legacy tags have no types, so 500 also finds the number.
fn possible_values(value: &str) -> Vec<Static> {
    let mut meanings = vec![Static::string(value)];
    if let Ok(number) = value.parse::<i64>() {
        meanings.push(Static::Int(number));
    } else if let Ok(number) = value.parse::<f64>()
        && number.is_finite()
    {
        meanings.push(Static::Float(number));
    }
    if let Ok(truth) = value.parse::<bool>() {
        meanings.push(Static::Bool(truth));
    }
    meanings
}
