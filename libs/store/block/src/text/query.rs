//! Finds the literals that every match of a regular expression contains.

use clew_traceql::{Phrase, PhraseChar};
use regex::Regex;
use regex_syntax::hir::{Class, Dot, Hir, HirKind, Look};

use super::budget::{BudgetExhausted, LookupBudget};
use super::phrase::{CharSet, TokenPhrase};
use super::{MatchCertainty, TextPattern};

/// A class with more characters is not part of a literal.
const CLASS_CHARS_MAX: usize = 10;

/// The maximum number of phrases that are looked up for one expression.
const PHRASES_MAX: usize = 32;

/// Of a phrase with escapes, only this many characters and runs between them are looked up.
const ESCAPED_PARTS_MAX: usize = 6;

/// A condition on templates that holds if their text matches an expression.
#[derive(Debug, Clone)]
pub(super) enum TextQuery {
    Phrase(TokenPhrase),
    And(Vec<TextQuery>),
    Or(Vec<TextQuery>),
}

impl TextQuery {
    /// `None` if the pattern requires no literal.
    pub(super) fn new(pattern: &TextPattern) -> Option<TextQuery> {
        match pattern {
            TextPattern::Regex(regex) => TextQuery::from_regex(regex),
            TextPattern::Phrase(phrase) => TextQuery::from_phrase(phrase),
        }
    }

    /// A text has the phrase as it is, or with at least one escape.
    fn from_phrase(phrase: &Phrase) -> Option<TextQuery> {
        let chars = Vec::from_iter(phrase.chars());
        let plain = literal_query(&chars, MatchCertainty::Certain)?;
        let escapes = chars.iter().flat_map(|character| &character.escapes);
        let mut starts = Vec::from_iter(escapes.filter_map(|escape| escape.get(..2)));
        if starts.is_empty() {
            return Some(plain);
        }
        starts.sort_unstable();
        starts.dedup();
        let any_escape = starts.into_iter().map(escape_query).collect::<Option<_>>()?;
        let parts = chars.chunk_by(|a, b| a.escapes.is_empty() && b.escapes.is_empty());
        let parts = parts.filter_map(|part| {
            // The halves of a surrogate pair may have several backslashes between them.
            let escapes =
                part[0].escapes.iter().map(|all| escape_query(all.get(..6).unwrap_or(all)));
            let forms = escapes.chain([literal_query(part, MatchCertainty::Possible)]);
            forms.collect::<Option<_>>().map(TextQuery::Or)
        });
        let escaped = parts.take(ESCAPED_PARTS_MAX).chain([TextQuery::Or(any_escape)]);
        Some(TextQuery::Or(vec![plain, TextQuery::And(escaped.collect())]))
    }

    fn from_regex(regex: &Regex) -> Option<TextQuery> {
        let expression = regex_syntax::parse(regex.as_str()).ok()?;
        let items = flatten(&expression);
        let query = match strip_wildcards(&items) {
            Some(inner) => required_by_all(inner, MatchCertainty::Certain)?,
            None => required_by_all(&items, MatchCertainty::Possible)?,
        };
        (query.phrases().len() <= PHRASES_MAX).then_some(query)
    }

    /// From left to right.
    pub(super) fn phrases(&self) -> Vec<&TokenPhrase> {
        match self {
            TextQuery::Phrase(phrase) => vec![phrase],
            TextQuery::And(parts) | TextQuery::Or(parts) => {
                parts.iter().flat_map(TextQuery::phrases).collect()
            }
        }
    }

    /// `None` if no text whose template has these tokens matches.
    pub(super) fn test(
        &self,
        tokens: &[&str],
        budget: &mut LookupBudget,
    ) -> Result<Option<MatchCertainty>, BudgetExhausted> {
        match self {
            TextQuery::Phrase(phrase) => phrase.test(tokens, budget),
            // `None` is the smallest value.
            TextQuery::And(parts) => {
                parts.iter().try_fold(Some(MatchCertainty::Certain), |all, part| {
                    Ok(all.min(part.test(tokens, budget)?))
                })
            }
            TextQuery::Or(parts) => {
                parts.iter().try_fold(None, |any, part| Ok(any.max(part.test(tokens, budget)?)))
            }
        }
    }
}

fn literal_query(chars: &[PhraseChar], certainty: MatchCertainty) -> Option<TextQuery> {
    let sets = chars.iter().map(|character| CharSet::new(character.cases.clone()));
    TokenPhrase::new(&sets.collect::<Option<Vec<_>>>()?, certainty).map(TextQuery::Phrase)
}

fn escape_query(escape: &str) -> Option<TextQuery> {
    let sets = escape.chars().map(|lower| CharSet::new(vec![lower, lower.to_ascii_uppercase()]));
    TokenPhrase::new(&sets.collect::<Option<Vec<_>>>()?, MatchCertainty::Possible)
        .map(TextQuery::Phrase)
}

/// The parts of an expression that follow each other, without groups.
fn flatten(expression: &Hir) -> Vec<&Hir> {
    match expression.kind() {
        HirKind::Concat(parts) => parts.iter().flat_map(flatten).collect(),
        HirKind::Capture(group) => flatten(&group.sub),
        _ => vec![expression],
    }
}

/// Whether this is `.*`.
pub(crate) fn is_wildcard(item: &Hir) -> bool {
    matches!(item.kind(), HirKind::Repetition(repetition)
        if (repetition.min, repetition.max) == (0, None) && *repetition.sub == Hir::dot(Dot::AnyChar))
}

/// The `x` of an expression `\A.*x.*\z`, which matches all texts that contain a match of `x`.
fn strip_wildcards<'a>(items: &'a [&'a Hir]) -> Option<&'a [&'a Hir]> {
    let [start, before, inner @ .., after, end] = items else { return None };
    let is_anchored = **start == Hir::look(Look::Start) && **end == Hir::look(Look::End);
    (is_anchored && is_wildcard(before) && is_wildcard(after)).then_some(inner)
}

/// What a text needs to contain a match of `items`. `certainty` is that of a text that does.
fn required_by_all(items: &[&Hir], certainty: MatchCertainty) -> Option<TextQuery> {
    if let Some(literals) = items.iter().map(|item| char_sets(item)).collect::<Option<Vec<_>>>() {
        return TokenPhrase::new(&literals.concat(), certainty).map(TextQuery::Phrase);
    }
    if let [item] = items {
        return required_by_one(item, certainty);
    }
    let (mut parts, mut literal) = (Vec::new(), Vec::new());
    let phrase = |literal: &[CharSet]| {
        TokenPhrase::new(literal, MatchCertainty::Possible).map(TextQuery::Phrase)
    };
    for item in items {
        if let Some(sets) = char_sets(item) {
            literal.extend(sets);
        } else {
            parts.extend(phrase(&std::mem::take(&mut literal)));
            parts.extend(required_by_one(item, MatchCertainty::Possible));
        }
    }
    parts.extend(phrase(&literal));
    (!parts.is_empty()).then_some(TextQuery::And(parts))
}

/// Like [`required_by_all`], for one item that is not a literal.
fn required_by_one(item: &Hir, certainty: MatchCertainty) -> Option<TextQuery> {
    match item.kind() {
        HirKind::Alternation(branches) => {
            let required = |branch| required_by_all(&flatten(branch), certainty);
            branches.iter().map(required).collect::<Option<_>>().map(TextQuery::Or)
        }
        HirKind::Repetition(repetition) if repetition.min > 0 => {
            required_by_all(&flatten(&repetition.sub), MatchCertainty::Possible)
        }
        _ => None,
    }
}

/// The characters of a literal or a small class.
fn char_sets(item: &Hir) -> Option<Vec<CharSet>> {
    match item.kind() {
        HirKind::Literal(literal) => {
            let text = std::str::from_utf8(&literal.0).ok()?;
            text.chars().map(|character| CharSet::new(vec![character])).collect()
        }
        HirKind::Class(Class::Unicode(class)) => {
            let chars = class.iter().flat_map(|range| range.start()..=range.end());
            let chars: Vec<char> = chars.take(CLASS_CHARS_MAX + 1).collect();
            (chars.len() <= CLASS_CHARS_MAX).then(|| Some(vec![CharSet::new(chars)?]))?
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use clew_traceql::RegexPattern;
    use proptest::prelude::*;

    use super::*;
    use crate::text::template::write_template;
    use crate::text::tokenizer::TokenIter;

    /// `None` if the index cannot narrow the expression.
    fn test_text(pattern: &RegexPattern, text: &str) -> Option<Option<MatchCertainty>> {
        let mut template = String::new();
        write_template(text, &mut template);
        let tokens: Vec<&str> = TokenIter(&template).collect();
        Some(
            TextQuery::from_regex(pattern.regex())?
                .test(&tokens, &mut LookupBudget::new(1, 1))
                .unwrap(),
        )
    }

    #[test]
    fn literals_decide_what_they_can() {
        let (certain, possible) = (Some(MatchCertainty::Certain), Some(MatchCertainty::Possible));
        let text =
            "java.net.ConnectException: Connection refused (order 4711) 连接被拒绝 رفض الاتصال";
        let cases = [
            ("(?i).*connection refused.*", Some(certain)),
            (".*connection refused.*", Some(None)),
            (".*ction ref.*", Some(certain)),
            (".*refused Connection.*", Some(None)),
            (".*net\\.Connect.*", Some(certain)),
            (".*(timeout|refused).*", Some(certain)),
            (".*被拒.*", Some(certain)),
            (".*拒被.*", Some(None)),
            (".*فض الات.*", Some(certain)),
            (".*order 9999.*", Some(possible)),
            (".*invoice 4711.*", Some(None)),
            ("java.*refused.*", Some(possible)),
            ("java.*timeout.*", Some(None)),
            (".*(refused)?.*", None),
            ("\\w+", None),
        ];
        for (source, expected) in cases {
            assert_eq!(test_text(&RegexPattern::new(source).unwrap(), text), expected, "{source}");
        }
    }

    fn text() -> impl Strategy<Value = String> {
        let piece = prop_oneof![
            4 => "[abkKsx01 -]{1,4}",
            1 => "[\u{1}\u{2}\u{212a}ſßẞσςΣµμ连\n.]",
            1 => "-[a-f]{4}-",
            1 => "[x7]{14,18}",
            1 => "é{31,34}",
        ];
        prop::collection::vec(piece, 1..8).prop_map(|pieces| pieces.concat())
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(3_000))]

        #[test]
        fn templates_lose_no_escaped_phrase(
            phrase in "[aK1 üÖ连🎉/\"\n\\\\]{1,12}", choices: [u8; 12], around in text(),
        ) {
            let phrase = Phrase::new(&phrase).unwrap();
            let spelled = String::from_iter(phrase.chars().zip(choices).map(|(forms, choice)| {
                let mut all = Vec::from_iter(forms.cases.iter().map(char::to_string));
                all.extend(forms.escapes.iter().map(|escape| escape.replace('\\', r"\\")));
                all.extend(forms.escapes);
                all.swap_remove(usize::from(choice) % all.len())
            }));
            let (text, mut template) = (format!("{around}{spelled}{around}"), String::new());
            prop_assert!(phrase.find(&text).is_some());
            write_template(&text, &mut template);
            if let Some(query) = TextQuery::from_phrase(&phrase) {
                let tokens = Vec::from_iter(TokenIter(&template));
                prop_assert_ne!(query.test(&tokens, &mut LookupBudget::new(1, 1)), Ok(None));
            }
        }

        #[test]
        fn templates_lose_no_match_and_invent_none(
            text in text(), other in text(), start in 0usize..20, length in 1usize..40,
            form in prop::sample::select(vec![
                ".*@.*", "(?i).*@.*", "@.*", ".*(@|xa).*", ".*@[ab].*", ".*@\\s.*", ".*(@)+\\d.*",
            ]),
        ) {
            let literal: String = text.chars().skip(start).take(length).collect();
            for literal in [literal.to_uppercase(), literal] {
                let source = form.replace('@', &format!("\\Q{literal}\\E"));
                let pattern = RegexPattern::new(&source).unwrap();
                for text in [&text, &other, &text.replace('1', "0"), &text.replace(' ', "  ")] {
                    match test_text(&pattern, text) {
                        Some(None) => prop_assert!(!pattern.is_match(text), "{source} {text}"),
                        Some(Some(MatchCertainty::Certain)) => {
                            prop_assert!(pattern.is_match(text), "{source} {text}");
                        }
                        _ => {}
                    }
                }
            }
        }
    }
}
