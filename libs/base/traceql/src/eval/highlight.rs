//! Finds out where the phrases and wildcards of a query matched a span, so that results can show it.

use std::ops::Range;

use super::any_field::{
    FieldMatch, find_attribute, find_phrase, shadowing_attribute, wildcard_targets,
};
use super::compile::compile_predicate;
use super::predicate::{EventLinkCursor, FieldSlot, Predicate, SpanValues, ValueTest};
use crate::ast::FieldExpr;
use crate::field::AttributeScope;
use crate::pattern::RegexPattern;
use crate::phrase::Phrase;
use crate::value::{CompareOp, Static};

/// The maximum number of fields that are highlighted in one span.
pub const HIGHLIGHTS_MAX: usize = 4;

/// The phrases and wildcard tests of some filters. Negated ones are left out: they hold if there is
/// nothing to show.
#[derive(Debug, Clone, Default)]
pub struct Highlighter {
    terms: Vec<HighlightTerm>,
}

#[derive(Debug, Clone)]
enum HighlightTerm {
    Phrase(Phrase),
    Wildcard {
        scope: Option<AttributeScope>,
        test: ValueTest,
        /// Its first group is the part of a value to highlight.
        capturing: Option<RegexPattern>,
    },
}

impl Highlighter {
    pub fn new<'a>(filters: impl IntoIterator<Item = &'a FieldExpr>) -> Highlighter {
        let mut highlighter = Highlighter::default();
        filters.into_iter().for_each(|filter| highlighter.add_terms(filter, false));
        highlighter
    }

    fn add_terms(&mut self, expr: &FieldExpr, negated: bool) {
        match expr {
            FieldExpr::And(terms) | FieldExpr::Or(terms) => {
                terms.iter().for_each(|term| self.add_terms(term, negated));
            }
            FieldExpr::Not(inner) => self.add_terms(inner, !negated),
            _ if negated => {}
            FieldExpr::Phrase(phrase) => self.terms.push(HighlightTerm::Phrase(phrase.clone())),
            FieldExpr::Match { negated: true, .. }
            | FieldExpr::Compare { op: CompareOp::Ne, .. } => {}
            _ => {
                if let Predicate::Tests { slot: FieldSlot::Wildcard(scope), mut tests, .. } =
                    compile_predicate(expr)
                    && let Some(test) = tests.pop()
                {
                    let capturing = match expr {
                        FieldExpr::Match { pattern, .. } => capture_inner_part(pattern),
                        _ => None,
                    };
                    self.terms.push(HighlightTerm::Wildcard { scope, test, capturing });
                }
            }
        }
    }

    /// The most matches that [`Highlighter::find_matches`] can return.
    pub fn matches_max(&self) -> usize {
        self.terms.len().min(HIGHLIGHTS_MAX)
    }

    /// The first match of each term, in the order of the query, and at most one per field.
    /// `matched` has the event and the link for which the filter holds.
    pub fn find_matches(&self, span: &dyn SpanValues, matched: EventLinkCursor) -> Vec<FieldMatch> {
        let mut matches: Vec<FieldMatch> = Vec::new();
        for found in self.terms.iter().filter_map(|term| term.find(span, matched)) {
            if matches.iter().all(|earlier| earlier.field != found.field) {
                matches.push(found);
            }
            if matches.len() == HIGHLIGHTS_MAX {
                break;
            }
        }
        matches
    }
}

impl HighlightTerm {
    fn find(&self, span: &dyn SpanValues, matched: EventLinkCursor) -> Option<FieldMatch> {
        let (scope, test, capturing) = match self {
            HighlightTerm::Phrase(phrase) => return find_phrase(phrase, span),
            HighlightTerm::Wildcard { scope, test, capturing } => (*scope, test, capturing),
        };
        // Results show an attribute named `*` like any other that the query mentions.
        if shadowing_attribute(scope, span, matched).is_some() {
            return None;
        }
        let locate = |value: &Static| {
            test.accepts(value).then(|| match value {
                Static::String(text) => capturing
                    .as_ref()
                    .and_then(|pattern| first_group(pattern, text))
                    .unwrap_or(0..text.len()),
                _ => 0..0,
            })
        };
        wildcard_targets(scope, matched)
            .find_map(|(scope, index)| find_attribute(span, scope, index, &locate))
    }
}

/// An expression matches a whole value, but what the author of `.*timeout.*` looks for is
/// `timeout`. This returns the expression with a group around the part between such ends.
fn capture_inner_part(pattern: &RegexPattern) -> Option<RegexPattern> {
    let source = pattern.source();
    let flags = source.strip_prefix("(?").and_then(|rest| rest.split_once(')'));
    let flags = flags.filter(|(flags, _)| flags.bytes().all(|flag| flag.is_ascii_alphabetic()));
    let (flags, rest) = source.split_at(flags.map_or(0, |(flags, _)| flags.len() + "(?)".len()));
    let (before, rest) = match rest.strip_prefix(".*?").or_else(|| rest.strip_prefix(".*")) {
        Some(rest) => (".*?", rest),
        None => ("", rest),
    };
    let (inner, after) = rest.strip_suffix(".*").map_or((rest, ""), |inner| (inner, ".*"));
    if inner.is_empty() || before.is_empty() && after.is_empty() {
        return None;
    }
    RegexPattern::new(&format!("{flags}{before}({inner}){after}")).ok()
}

fn first_group(pattern: &RegexPattern, text: &str) -> Option<Range<usize>> {
    Some(pattern.regex().captures(text)?.get(1)?.range())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_part_between_open_ends_is_captured() {
        let text = "Read Timeout, read timeout...";
        for (source, expected) in [
            (".*timeout.*", Some(19..26)),
            ("(?i).*timeout.*", Some(5..12)),
            ("(?i).*?(time|x)out.*", Some(5..12)),
            ("Read.*", Some(0..4)),
            (".*out\\.+", Some(23..29)),
            (".*timeout\\.*", None),
            ("(?:R|r)ead.*", Some(0..4)),
            (".*", None),
            ("Read.+", None),
        ] {
            let capturing = capture_inner_part(&RegexPattern::new(source).unwrap());
            assert_eq!(capturing.and_then(|found| first_group(&found, text)), expected, "{source}");
        }
    }
}
