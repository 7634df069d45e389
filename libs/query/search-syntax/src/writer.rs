//! Writes the tree as conditions of a TraceQL filter.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use clew_model::logs::{SEVERITY_NUMBER, Severity};
use clew_traceql::conditions::{all_of, any_of, escape_regex};
use clew_traceql::{PATTERNS_MAX, Static};

use crate::ids::from_header;
use crate::keys::AttributeReach;
use crate::lexer::{Term, Token, TokenKind, trim_punctuation};
use crate::numbers::is_number;
use crate::parser::{Node, NodeKind};
use crate::readings::{ClauseContext, FieldComparison};
use crate::spellings::url_spelling;
use crate::values::unescaped_characters;
use crate::{AttributeNames, Clause};

/// Of a long message, only this many words are searched for. That leaves room for other patterns.
const WORDS_MAX: usize = PATTERNS_MAX / 2;

/// This many characters always fit into a phrase of TraceQL.
const PHRASE_CHARACTERS_MAX: usize = 500;

pub(crate) struct FilterWriter<'a> {
    text: &'a str,
    has_words: bool,
    /// The distinct words, the longest first.
    words: Vec<&'a str>,
    has_long_phrase: bool,
}

impl<'a> FilterWriter<'a> {
    pub(crate) fn new(text: &'a str, tokens: &'a [Token<'a>]) -> Self {
        let has_words = tokens.iter().any(Token::is_word);
        let mut writer =
            FilterWriter { text, has_words, words: Vec::new(), has_long_phrase: false };
        for token in tokens {
            let TokenKind::Term(term) = &token.kind else { continue };
            let word = writer.as_word(term, &token.range);
            let phrase = if let Term::Phrase(phrase) = term { Some(phrase.as_str()) } else { word };
            writer.has_long_phrase |=
                phrase.is_some_and(|text| text.chars().count() > PHRASE_CHARACTERS_MAX);
            writer.words.extend(word);
        }
        writer.words.sort_unstable_by_key(|word| (Reverse(word.len()), *word));
        writer.words.dedup();
        writer
    }

    pub(crate) fn note(&self) -> Option<String> {
        if self.words.len() > WORDS_MAX {
            return Some(format!(
                "Searched for the {WORDS_MAX} longest of {} words.",
                self.words.len()
            ));
        }
        self.has_long_phrase.then(|| {
            format!("Searched for the first {PHRASE_CHARACTERS_MAX} characters of a phrase.")
        })
    }

    /// The distinct clauses, each with its offset in the text.
    pub(crate) fn clauses(
        &self,
        nodes: &[Node<'a>],
        stored: &AttributeNames,
    ) -> Vec<(usize, Clause)> {
        // A condition on its own selects the spans that have the attribute.
        let reach = if nodes.len() > 1 { AttributeReach::Trace } else { AttributeReach::Span };
        let context = ClauseContext { stored, reach, is_negated: false };
        let mut seen = BTreeSet::new();
        let clause = |node: &Node<'a>| {
            let expression = self.write(node, context).filter(|new| seen.insert(new.clone()))?;
            let text = &self.text[node.range.clone()];
            let is_any = matches!(node.kind, NodeKind::Any(_));
            let text = if is_any { format!("({text})") } else { text.to_owned() };
            Some((
                node.range.start,
                Clause { text, expression, condition: self.condition(node, context) },
            ))
        };
        nodes.iter().filter_map(clause).collect()
    }

    /// The text of a term that is, or may be, a word of a message.
    fn as_word(&self, term: &Term<'a>, range: &Range<usize>) -> Option<&'a str> {
        match term {
            Term::Word(word) => Some(word),
            Term::Comparison(comparison) if comparison.may_be_text(self.has_words) => {
                Some(trim_punctuation(&self.text[range.clone()])).filter(|word| !word.is_empty())
            }
            Term::Comparison(_) | Term::Phrase(_) => None,
        }
    }

    fn condition(&self, node: &Node<'a>, context: ClauseContext<'_>) -> Option<FieldComparison> {
        match &node.kind {
            NodeKind::Term(Term::Comparison(comparison)) if comparison.test.single().is_some() => {
                let readings = comparison.readings(&comparison.test, context);
                let [only] = <[_; 1]>::try_from(readings.into_iter().next()?).ok()?;
                Some(only)
            }
            NodeKind::Not(inner) => {
                let excluded = self.condition(inner, context.negated());
                Some(FieldComparison {
                    operator: "!=",
                    ..excluded.filter(|inner| inner.operator == "=")?
                })
            }
            _ => None,
        }
    }

    /// An operand of `&&`, or `None` if all words of the node are left out.
    fn write(&self, node: &Node<'a>, context: ClauseContext<'_>) -> Option<String> {
        let write_each = |nodes: &[Node<'a>], context| {
            Some(Vec::from_iter(nodes.iter().filter_map(|node| self.write(node, context))))
                .filter(|all| !all.is_empty())
        };
        match &node.kind {
            NodeKind::Term(term) => self.alternatives(term, &node.range, context).map(any_of),
            NodeKind::Any(nodes) => write_each(nodes, context).map(any_of),
            NodeKind::All(nodes) => {
                let reach = if nodes.len() > 1 { AttributeReach::Trace } else { context.reach };
                write_each(nodes, ClauseContext { reach, ..context }).map(all_of)
            }
            NodeKind::Not(inner) => {
                let operand = self.write(inner, context.negated())?;
                // The alternatives of these are in parentheses already.
                let is_text = matches!(inner.kind, NodeKind::Term(Term::Word(_) | Term::Phrase(_)));
                Some(if is_text { format!("!{operand}") } else { format!("!({operand})") })
            }
        }
    }

    fn alternatives(
        &self,
        term: &Term<'a>,
        range: &Range<usize>,
        context: ClauseContext<'_>,
    ) -> Option<Vec<String>> {
        let word = self.as_word(term, range);
        if word.is_some_and(|word| self.words.iter().take(WORDS_MAX).all(|kept| *kept != word)) {
            return None;
        }
        let header = from_header(trim_punctuation(&self.text[range.clone()]));
        let trace = header.map(|found| format!("trace:id = \"{}\"", found.trace));
        let readings = match term {
            Term::Phrase(text) => [phrase(text)]
                .into_iter()
                .chain(url_spelling(text).as_deref().map(phrase))
                .collect(),
            Term::Word(word) => self.word_alternatives(word, context),
            Term::Comparison(comparison) => {
                let all = comparison.alternatives(&comparison.test, context);
                all.into_iter().chain(word.map(phrase)).collect()
            }
        };
        Some(trace.into_iter().chain(readings).collect())
    }

    /// A word may also be an ID, a number or a pattern.
    fn word_alternatives(&self, word: &str, context: ClauseContext<'_>) -> Vec<String> {
        if let Some(all) = wildcard_alternatives(word) {
            return all;
        }
        let text = phrase(word);
        let is_id = |digits| {
            (14..=digits).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let mut all = Vec::from_iter(is_id(16).then(|| format!("span:id = {text}")));
        all.extend(is_id(32).then(|| format!("trace:id = {text}")));
        if is_number(word) {
            all.push(format!(".* = {word}"));
            all.extend((!context.is_negated).then(|| logged_number(word)));
        }
        // As a substring, a short number is in nearly every address and name of a pod.
        if is_number(word) && word.len() < 4 && self.words.len() == 1 {
            all.push(format!(".* = {text}"));
            all.extend((!context.is_negated).then(|| format!("event.* = {text}")));
        } else {
            all.push(text);
        }
        let unescaped =
            String::from_iter(unescaped_characters(word).map(|(character, _)| character));
        // A query has room for two phrases for each word.
        let other =
            Some(unescaped).filter(|unescaped| unescaped != word).or_else(|| url_spelling(word));
        all.extend(other.as_deref().map(phrase));
        all
    }
}

/// A number among the attributes of an event, but not the severity that every log record has.
fn logged_number(number: &str) -> String {
    let is_severity =
        number.parse().is_ok_and(|number| (0..=Severity::HIGHEST.number()).contains(&number));
    let other = is_severity.then(|| format!("!(event.{SEVERITY_NUMBER} = {number})"));
    all_of([format!("event.* = {number}")].into_iter().chain(other))
}

/// `Timeout*` and `Read*Error`. Other words with a star, such as `count(*)`, are text.
fn wildcard_alternatives(word: &str) -> Option<Vec<String>> {
    let is_plain = word.chars().all(|c| c.is_alphanumeric() || "*._-/@".contains(c));
    let parts = Vec::from_iter(word.split('*').filter(|part| !part.is_empty()));
    match parts[..] {
        _ if !is_plain || !word.contains('*') || word.len() > PHRASE_CHARACTERS_MAX => None,
        // A phrase may begin and end within a word.
        [only] => Some(vec![phrase(only)]),
        _ => {
            let pattern = Vec::from_iter(parts.into_iter().map(escape_regex)).join(r"\S*");
            let pattern = Static::string(&format!("(?i).*{pattern}.*"));
            Some(
                ["name", "statusMessage", ".*", "event.*"]
                    .map(|of| format!("{of} =~ {pattern}"))
                    .into(),
            )
        }
    }
}

fn phrase(text: &str) -> String {
    Static::string(&String::from_iter(text.chars().take(PHRASE_CHARACTERS_MAX))).to_string()
}
