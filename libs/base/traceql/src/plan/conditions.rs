//! Conditions that an index can look up, and the prefilter that combines them.

use std::ops::Bound;
use std::sync::Arc;

use crate::field::{AttributeScope, ScopedField};
use crate::phrase::Phrase;
use crate::value::Static;

/// The maximum number of conditions in a prefilter. The filter evaluates the rest.
pub const CONDITIONS_MAX: usize = 1024;

/// A test on one value.
#[derive(Debug, Clone)]
pub enum ValuePredicate {
    /// The field has a value.
    Exists,
    /// Some value (array element, event) equals this scalar; numbers compare by value across
    /// int, float and duration. Identifiers are lower-case hex digits at full width.
    Equals(Static),
    /// Some value of a comparable type differs from this scalar. Arrays are only candidates,
    /// because `!=` also requires that no element is equal.
    NotEquals(Static),
    /// Some numeric value (int, float, duration) lies within the bounds. A bound of a magnitude of
    /// 2^53 or more is inclusive and may be rounded, so that an index may convert its values to
    /// doubles: what such a bound admits need not pass the filter.
    NumberRange(Bound<f64>, Bound<f64>),
    /// Some string value is within the bounds, compared by bytes.
    StringRange(Bound<Arc<str>>, Bound<Arc<str>>),
    /// Some string value matches the (already anchored) expression.
    Matches(Arc<regex::Regex>),
    /// Some string value does not match the expression. Arrays are only candidates, because `!~`
    /// also requires that no element matches.
    NotMatches(Arc<regex::Regex>),
    /// Some string value contains the phrase. It is the [test](AnyFieldCondition::predicate) of a
    /// phrase on one of its fields.
    Contains(Phrase),
}

impl PartialEq for ValuePredicate {
    fn eq(&self, other: &ValuePredicate) -> bool {
        use ValuePredicate::{
            Contains, Equals, Exists, Matches, NotEquals, NotMatches, NumberRange, StringRange,
        };
        match (self, other) {
            (Exists, Exists) => true,
            (Equals(a), Equals(b)) | (NotEquals(a), NotEquals(b)) => a == b,
            (NumberRange(a, b), NumberRange(c, d)) => (a, b) == (c, d),
            (StringRange(a, b), StringRange(c, d)) => (a, b) == (c, d),
            (Matches(a), Matches(b)) | (NotMatches(a), NotMatches(b)) => a.as_str() == b.as_str(),
            (Contains(a), Contains(b)) => a == b,
            _ => false,
        }
    }
}

/// A test on a field: true for a span if any of the field's values passes.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldCondition {
    pub field: ScopedField,
    pub test: ValuePredicate,
}

/// A test on many fields: true for a span if any value of any of them passes.
#[derive(Debug, Clone, PartialEq)]
pub enum AnyFieldCondition {
    /// On the name, the status message, the names of events, and the attributes of all scopes.
    Phrase(Phrase),
    /// On the names and attributes of events, in an index of log records.
    LoggedPhrase(Phrase),
    /// On the attributes of a scope, or else of the span and its resource.
    Wildcard(Option<AttributeScope>, ValuePredicate),
}

impl AnyFieldCondition {
    /// The test that a value has to pass.
    pub fn predicate(&self) -> ValuePredicate {
        match self {
            AnyFieldCondition::Phrase(phrase) | AnyFieldCondition::LoggedPhrase(phrase) => {
                ValuePredicate::Contains(phrase.clone())
            }
            AnyFieldCondition::Wildcard(_, test) => test.clone(),
        }
    }
}

/// A combination of conditions that holds for every span the filter matches, and maybe for more.
#[derive(Debug, Clone, PartialEq)]
pub enum Prefilter {
    /// Nothing is known: every span is a candidate.
    All,
    /// No span can match.
    None,
    /// Spans that pass one condition.
    Condition(FieldCondition),
    /// Spans that pass a phrase or a wildcard.
    AnyField(AnyFieldCondition),
    /// Spans in all of these.
    And(Vec<Prefilter>),
    /// Spans in any of these.
    Or(Vec<Prefilter>),
}

impl Prefilter {
    /// Whether no span can match.
    pub const fn is_none(&self) -> bool {
        matches!(self, Prefilter::None)
    }

    /// Whether nothing is excluded.
    pub const fn is_all(&self) -> bool {
        matches!(self, Prefilter::All)
    }

    pub fn condition(field: ScopedField, test: ValuePredicate) -> Prefilter {
        Prefilter::Condition(FieldCondition { field, test })
    }

    /// Spans in all of these, simplified.
    pub fn and(parts: impl IntoIterator<Item = Prefilter>) -> Prefilter {
        let mut flat = Vec::new();
        for part in parts {
            match part {
                Prefilter::All => {}
                Prefilter::None => return Prefilter::None,
                Prefilter::And(inner) => flat.extend(inner),
                other => flat.push(other),
            }
        }
        match flat.len() {
            0 => Prefilter::All,
            1 => flat.pop().unwrap_or(Prefilter::All),
            _ => Prefilter::And(flat),
        }
    }

    /// Spans in any of these, simplified.
    pub fn or(parts: impl IntoIterator<Item = Prefilter>) -> Prefilter {
        let mut flat = Vec::new();
        for part in parts {
            match part {
                Prefilter::None => {}
                Prefilter::All => return Prefilter::All,
                Prefilter::Or(inner) => flat.extend(inner),
                other => flat.push(other),
            }
        }
        match flat.len() {
            0 => Prefilter::None,
            1 => flat.pop().unwrap_or(Prefilter::None),
            _ => Prefilter::Or(flat),
        }
    }

    /// The number of conditions.
    pub fn conditions(&self) -> usize {
        match self {
            Prefilter::All | Prefilter::None => 0,
            Prefilter::Condition(_) | Prefilter::AnyField(_) => 1,
            Prefilter::And(parts) | Prefilter::Or(parts) => {
                parts.iter().map(Prefilter::conditions).sum()
            }
        }
    }

    /// Limits the prefilter to `max` conditions, by widening it.
    pub(super) fn bounded(self, max: usize) -> Prefilter {
        if self.conditions() <= max {
            return self;
        }
        match self {
            Prefilter::And(parts) => {
                let mut left = max;
                let mut kept = Vec::new();
                for part in parts {
                    let part = part.bounded(left);
                    left -= part.conditions();
                    kept.push(part);
                }
                Prefilter::and(kept)
            }
            _ => Prefilter::All,
        }
    }
}
