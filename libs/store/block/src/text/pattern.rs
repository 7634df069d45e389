//! What texts are searched for.

use std::sync::Arc;

use clew_traceql::Phrase;
use clew_traceql::plan::ValuePredicate;
use regex::Regex;

/// A test on texts that the text index can narrow, and that a scan can verify.
#[derive(Debug, Clone)]
pub enum TextPattern {
    Regex(Arc<Regex>),
    Phrase(Phrase),
}

impl TextPattern {
    /// `None` for other tests.
    pub fn from_predicate(test: &ValuePredicate) -> Option<TextPattern> {
        match test {
            ValuePredicate::Matches(regex) => Some(TextPattern::Regex(Arc::clone(regex))),
            ValuePredicate::Contains(phrase) => Some(TextPattern::Phrase(phrase.clone())),
            _ => None,
        }
    }

    /// Whether both stem from the same place in a query.
    pub fn is_same_occurrence(&self, other: &TextPattern) -> bool {
        match (self, other) {
            (TextPattern::Regex(a), TextPattern::Regex(b)) => Arc::ptr_eq(a, b),
            (TextPattern::Phrase(a), TextPattern::Phrase(b)) => a.is_same_occurrence(b),
            _ => false,
        }
    }

    pub(crate) fn is_match(&self, text: &str) -> bool {
        match self {
            TextPattern::Regex(regex) => regex.is_match(text),
            TextPattern::Phrase(phrase) => phrase.occurs_in(text.as_bytes()),
        }
    }
}
