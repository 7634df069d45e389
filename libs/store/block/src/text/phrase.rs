//! A literal of a regular expression, as the tokens that a template has if its text contains it.

use super::budget::{BudgetExhausted, LookupBudget};
use super::tokenizer::{HEX_PLACEHOLDER, OPAQUE_PLACEHOLDER, is_word_char};
use super::{MatchCertainty, OPAQUE_CHARS_MIN, UUID_GROUP_CHARS};

/// Further tokens of a literal are not looked up.
const TOKENS_MAX: usize = 64;

/// The characters that may stand at one position of a literal, such as the cases of a letter.
/// Templates treat all of them alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CharSet {
    chars: Vec<char>,
    kind: CharKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CharKind {
    Letter,
    Digit,
    Space,
    Other,
}

impl CharSet {
    /// `None` if templates treat the characters differently, or do not keep them.
    pub(super) fn new(chars: Vec<char>) -> Option<CharSet> {
        let kind_of = |character: &char| match *character {
            HEX_PLACEHOLDER | OPAQUE_PLACEHOLDER => None,
            '0'..='9' => Some(CharKind::Digit),
            ' ' => Some(CharKind::Space),
            letter if is_word_char(letter) => Some(CharKind::Letter),
            _ => Some(CharKind::Other),
        };
        let kind = kind_of(chars.first()?)?;
        chars.iter().all(|other| kind_of(other) == Some(kind)).then_some(CharSet { chars, kind })
    }

    const fn is_word_char(&self) -> bool {
        matches!(self.kind, CharKind::Letter | CharKind::Digit)
    }

    /// Whether a character of a template fits.
    fn admits(&self, character: char) -> bool {
        match self.kind {
            CharKind::Digit => character == '0',
            _ => self.chars.contains(&character),
        }
    }
}

/// Decides which tokens of templates fit one token of a literal.
#[derive(Debug, Clone)]
pub(super) struct TokenPattern {
    /// With one set for each run of digits.
    sets: Vec<CharSet>,
    /// Whether the word may begin before the literal does, and whether it may go on after it.
    is_open: (bool, bool),
    has_digits: bool,
    may_be_hex: bool,
    may_be_opaque: bool,
}

impl TokenPattern {
    fn new(token: &[CharSet], is_open: (bool, bool)) -> TokenPattern {
        let is_word = token.iter().all(CharSet::is_word_char);
        let is_open = if is_word { is_open } else { (false, false) };
        let is_part = is_open != (false, false);
        let has_digits = token.iter().any(|set| set.kind == CharKind::Digit);
        let is_hex = token.iter().all(|set| set.chars.iter().any(char::is_ascii_hexdigit));
        let mut sets = token.to_vec();
        sets.dedup_by(|a, b| (a.kind, b.kind) == (CharKind::Digit, CharKind::Digit));
        TokenPattern {
            sets,
            is_open,
            has_digits,
            may_be_hex: is_hex && (is_part || has_digits || token.len() == UUID_GROUP_CHARS),
            may_be_opaque: is_part || token.len() >= OPAQUE_CHARS_MIN,
        }
    }

    /// `None` if the token does not fit.
    pub(super) fn test(&self, token: &str) -> Option<MatchCertainty> {
        let starts_with_sets = |text: &str, is_open_at_end: bool| {
            let mut chars = text.chars();
            self.sets.iter().all(|set| chars.next().is_some_and(|next| set.admits(next)))
                && (is_open_at_end || chars.next().is_none())
        };
        let fits = match (token.chars().next()?, self.is_open) {
            (HEX_PLACEHOLDER, _) => return self.may_be_hex.then_some(MatchCertainty::Possible),
            (OPAQUE_PLACEHOLDER, _) => {
                return self.may_be_opaque.then_some(MatchCertainty::Possible);
            }
            _ if token.len() < self.sets.len() => false,
            (_, (false, at_end)) => starts_with_sets(token, at_end),
            (_, (true, at_end)) => {
                token.char_indices().any(|(at, _)| starts_with_sets(&token[at..], at_end))
            }
        };
        let certainty =
            if self.has_digits { MatchCertainty::Possible } else { MatchCertainty::Certain };
        fits.then_some(certainty)
    }
}

/// Tokens that follow each other.
#[derive(Debug, Clone)]
pub(super) struct TokenPhrase {
    /// Not empty.
    pub(super) tokens: Vec<TokenPattern>,
    /// What it means for the expression if a template has the tokens.
    pub(super) certainty: MatchCertainty,
}

impl TokenPhrase {
    /// `certainty` is that of a text that contains `literal`. Returns `None` if the literal has no
    /// token.
    pub(super) fn new(literal: &[CharSet], mut certainty: MatchCertainty) -> Option<TokenPhrase> {
        let (mut tokens, mut start) = (Vec::new(), 0usize);
        for token in literal.chunk_by(|a, b| a.is_word_char() && b.is_word_char()) {
            let before = start.checked_sub(1).map(|at| &literal[at]);
            start += token.len();
            let neighbours = [before, literal.get(start)];
            let may_be_between_words =
                neighbours.iter().all(|neighbour| neighbour.is_none_or(CharSet::is_word_char));
            if token[0].kind != CharKind::Space || !may_be_between_words {
                tokens.push(TokenPattern::new(token, neighbours.map(|set| set.is_none()).into()));
            } else if neighbours.contains(&None) {
                // Whether this space is a token depends on what lies outside the literal.
                certainty = MatchCertainty::Possible;
            }
        }
        if tokens.len() > TOKENS_MAX {
            tokens.truncate(TOKENS_MAX);
            certainty = MatchCertainty::Possible;
        }
        (!tokens.is_empty()).then_some(TokenPhrase { tokens, certainty })
    }

    /// `None` if the tokens of a template do not contain the phrase.
    pub(super) fn test(
        &self,
        tokens: &[&str],
        budget: &mut LookupBudget,
    ) -> Result<Option<MatchCertainty>, BudgetExhausted> {
        let mut best = None;
        for window in tokens.windows(self.tokens.len()) {
            let mut pairs = self.tokens.iter().zip(window);
            let fit = pairs.try_fold(self.certainty, |all, (pattern, token)| {
                Some(all.min(pattern.test(token)?))
            });
            budget.spend(window.len() - pairs.len())?;
            best = best.max(fit);
        }
        Ok(best)
    }
}
