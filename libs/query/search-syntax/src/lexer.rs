//! From text to terms and operators. This never fails, because any message may be pasted: what
//! is malformed becomes a token, or words if the text has other words.

use std::ops::Range;

use crate::comparison::{Comparison, ComparisonNotation, split_comparison};
use crate::keys::is_short_key;
use crate::scan::{
    SyntaxMistake, TextKind, split_key, split_quoted, split_unquoted_value, split_while,
    starts_next_condition, starts_stages,
};

#[derive(Debug, PartialEq)]
pub(crate) struct Token<'a> {
    pub(crate) kind: TokenKind<'a>,
    pub(crate) range: Range<usize>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum TokenKind<'a> {
    Open,
    Close,
    And,
    Or,
    Not,
    Term(Term<'a>),
    /// A comparison that cannot be read, with a hint.
    Malformed(&'static str),
    /// An operator or a bracket that belongs to no comparison.
    StraySymbol,
}

pub(crate) struct TokenizedText<'a> {
    pub(crate) tokens: Vec<Token<'a>>,
    /// The offset of the stages that follow them.
    pub(crate) stages_start: usize,
    /// A malformed condition on a known key, which is searched for as text instead.
    pub(crate) taken_for_words: Option<&'a str>,
}

impl Token<'_> {
    pub(crate) const fn is_word(&self) -> bool {
        matches!(self.kind, TokenKind::Term(Term::Word(_)))
    }

    const fn is_condition(&self) -> bool {
        matches!(self.kind, TokenKind::Term(Term::Comparison(_)) | TokenKind::Malformed(_))
    }
}

#[derive(Debug, PartialEq)]
pub(crate) enum Term<'a> {
    Word(&'a str),
    Phrase(String),
    Comparison(Comparison<'a>),
}

pub(crate) fn tokenize(text: &str) -> TokenizedText<'_> {
    let (tokens, stages_start) = tokenize_as(text, TextKind::Conditions);
    if !tokens.iter().any(Token::is_word) {
        return TokenizedText { tokens, stages_start, taken_for_words: None };
    }
    let malformed = tokens.iter().filter(|token| matches!(token.kind, TokenKind::Malformed(_)));
    let taken_for_words = malformed
        .map(|token| &text[token.range.clone()])
        .find(|text| split_key(text, false).is_some_and(|(key, _)| is_short_key(key)));
    let (tokens, stages_start) = tokenize_as(text, TextKind::Message);
    TokenizedText { tokens, stages_start, taken_for_words }
}

fn tokenize_as(text: &str, text_kind: TextKind) -> (Vec<Token<'_>>, usize) {
    let (mut tokens, mut rest) = (Vec::new(), text.trim_start());
    while !rest.is_empty() && !starts_stages(rest) {
        let (kind, after) = split_token(rest, text_kind);
        let range = text.len() - rest.len()..text.len() - after.len();
        tokens.extend(kind.map(|kind| Token { kind, range }));
        rest = after.trim_start();
    }
    let end = text.len() - rest.len();
    let (whole, has_condition) = (text[..end].trim(), tokens.iter().any(Token::is_condition));
    if !has_condition || text_kind == TextKind::Message {
        tokens.retain(|token| token.kind != TokenKind::StraySymbol);
    }
    let has_term = tokens.iter().any(|token| matches!(token.kind, TokenKind::Term(_)));
    if !whole.is_empty() && !has_term && !has_condition {
        // Such as `???`.
        tokens =
            vec![Token { kind: TokenKind::Term(Term::Phrase(whole.to_owned())), range: 0..end }];
    }
    if has_condition {
        // A pasted statement has other words, too.
        let is_where = |token: &Token<'_>| text[token.range.clone()].eq_ignore_ascii_case("WHERE");
        if matches!(&tokens[..], [first, rest @ ..] if is_where(first) && has_only_operators(rest))
        {
            tokens.remove(0);
        }
        resolve_lower_case_operators(&mut tokens);
    }
    (tokens, end)
}

/// Whether all words are `and`, `or` and `not`.
fn has_only_operators(tokens: &[Token<'_>]) -> bool {
    tokens.iter().all(|token| !token.is_word() || lower_case_operator(token).is_some())
}

fn lower_case_operator(token: &Token<'_>) -> Option<TokenKind<'static>> {
    let TokenKind::Term(Term::Word(word)) = token.kind else { return None };
    keyword(&word.to_ascii_uppercase())
}

/// In a text that has only conditions besides them, `and`, `or` and `not` are no words of a message.
fn resolve_lower_case_operators(tokens: &mut [Token<'_>]) {
    if has_only_operators(tokens) {
        for token in tokens {
            if let Some(kind) = lower_case_operator(token) {
                token.kind = kind;
            }
        }
    }
}

fn keyword(word: &str) -> Option<TokenKind<'static>> {
    match word {
        "AND" | "&&" => Some(TokenKind::And),
        "OR" | "||" => Some(TokenKind::Or),
        "NOT" => Some(TokenKind::Not),
        _ => None,
    }
}

/// Takes at least one character. Mere punctuation gives no token.
fn split_token(text: &str, text_kind: TextKind) -> (Option<TokenKind<'_>>, &str) {
    if let Some(rest) = text.strip_prefix('(') {
        return (Some(TokenKind::Open), rest);
    }
    if let Some(rest) = text.strip_prefix(')') {
        return (Some(TokenKind::Close), rest);
    }
    if let Some(rest) = text.strip_prefix(['-', '!', '+']).filter(|rest| can_have_sign(rest)) {
        // Lucene's `+` requires a term, and all terms are required.
        return ((!text.starts_with('+')).then_some(TokenKind::Not), rest);
    }
    if starts_next_condition(text) {
        return (keyword(&text[..2]), &text[2..]);
    }
    let (word, rest) = split_while(text, |c| c.is_ascii_uppercase() || "&|".contains(c));
    let is_whole = rest.chars().next().is_none_or(|c| c.is_whitespace() || "()".contains(c));
    if let Some(kind) = keyword(word).filter(|_| is_whole) {
        return (Some(kind), rest);
    }
    let quoted = split_quoted(text);
    // In a message, `"name" is null` has a phrase and no key, and `"a" != "b"` may be either.
    let is_doubtful = quoted.is_some() && text_kind == TextKind::Message;
    match split_comparison(text, text_kind) {
        Some(Ok((comparison, _)))
            if is_doubtful && comparison.notation == ComparisonNotation::Prose => {}
        Some(Ok((mut comparison, rest))) => {
            if is_doubtful {
                comparison.notation = ComparisonNotation::Prose;
            }
            return (Some(TokenKind::Term(Term::Comparison(comparison))), rest);
        }
        Some(Err(SyntaxMistake { hint, rest })) if text_kind == TextKind::Conditions => {
            return (Some(TokenKind::Malformed(hint)), rest);
        }
        Some(Err(_)) | None => {}
    }
    if let Some((phrase, rest)) = quoted {
        return ((!phrase.is_empty()).then_some(TokenKind::Term(Term::Phrase(phrase))), rest);
    }
    let (word, rest) = split_unquoted_value(text);
    if word.chars().all(|c| "=<>~&|^[]{}".contains(c)) || word == "!=" {
        return (Some(TokenKind::StraySymbol), rest);
    }
    let word = trim_punctuation(word);
    let is_noise = word.chars().all(|c| c.is_ascii_punctuation() || "–—→•·".contains(c));
    ((!is_noise).then_some(TokenKind::Term(Term::Word(word))), rest)
}

/// Whether a sign before this text is an operator. In `-1`, `-v` and `+49` it is not.
fn can_have_sign(text: &str) -> bool {
    text.starts_with('(')
        || text.chars().take(3).filter(|c| c.is_alphabetic()).count() == 3
        || split_quoted(text).is_some()
        || split_comparison(text, TextKind::Message).is_some()
}

/// Removes what surrounds a word of a pasted message, but may not do so in the stored text.
pub(crate) fn trim_punctuation(word: &str) -> &str {
    word.trim_start_matches(|c| "\"'`“‘([{<,;:".contains(c))
        .trim_end_matches(|c| "\"'`”’)]}>,;:.!?…".contains(c))
}
