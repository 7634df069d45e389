//! Phrases: strings that stand alone as a condition, and are searched for in every text of a span.

use std::ops::Range;
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};

use crate::pattern::RegexPattern;

/// The longest phrase, in bytes. Any phrase up to this length fits into a compiled expression.
pub const PHRASE_BYTES_MAX: usize = 2048;

/// A substring to search for, ignoring case by Unicode's simple case folding.
#[derive(Debug, Clone)]
pub struct Phrase {
    text: Arc<str>,
    pattern: RegexPattern,
    /// Not anchored, so it can skip ahead to the phrase, and tell its position.
    finder: Arc<Regex>,
}

/// Why a string cannot be a phrase.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PhraseError {
    #[error("a phrase must not be empty; use {{}} to match all spans")]
    Empty,
    #[error("a phrase may have up to {PHRASE_BYTES_MAX} bytes, found {0}; search for a part of it")]
    TooLong(usize),
    #[error("the phrase cannot be compiled: {0}")]
    Compile(String),
}

impl PartialEq for Phrase {
    fn eq(&self, other: &Phrase) -> bool {
        self.text == other.text
    }
}

impl Phrase {
    /// Compiles a phrase, in which no character has a special meaning.
    ///
    /// # Errors
    /// It is empty, or longer than [`PHRASE_BYTES_MAX`].
    pub fn new(text: &str) -> Result<Phrase, PhraseError> {
        if text.is_empty() {
            return Err(PhraseError::Empty);
        }
        if text.len() > PHRASE_BYTES_MAX {
            return Err(PhraseError::TooLong(text.len()));
        }
        let escaped = regex_syntax::escape(text);
        let pattern = RegexPattern::new(&format!("(?is).*{escaped}.*"))
            .map_err(|error| PhraseError::Compile(error.to_string()))?;
        let finder = RegexBuilder::new(&escaped)
            .case_insensitive(true)
            .build()
            .map_err(|error| PhraseError::Compile(error.to_string()))?;
        Ok(Phrase { text: Arc::from(text), pattern, finder: Arc::new(finder) })
    }

    /// The phrase as the user wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The regular expression that matches the texts which contain the phrase.
    pub fn pattern(&self) -> &RegexPattern {
        &self.pattern
    }

    /// Whether the phrase occurs in these bytes. They need not be UTF-8 throughout, so one call can
    /// rule out all strings of an encoded message.
    pub fn occurs_in(&self, bytes: &[u8]) -> bool {
        self.finder.is_match(bytes)
    }

    /// The byte range of the first occurrence.
    pub fn find(&self, text: &str) -> Option<Range<usize>> {
        self.finder.find(text.as_bytes()).map(|found| found.range())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_longest_phrases_compile() {
        // Each of these letters has three or four forms.
        for letter in ["k", "s", "θ", "ι"] {
            let text = letter.repeat(PHRASE_BYTES_MAX / letter.len());
            assert!(Phrase::new(&text).unwrap().pattern().is_match(&text.to_uppercase()));
            assert!(matches!(Phrase::new(&format!("{text}x")), Err(PhraseError::TooLong(_))));
        }
    }

    proptest! {
        #[test]
        fn the_pattern_agrees_with_the_finder(
            phrase in "[ -~\n\t\0σςΣKſ连ا]{1,3}",
            text in "[ -~\nσςΣKſ连ا]{0,40}",
        ) {
            let compiled = Phrase::new(&phrase).unwrap();
            prop_assert_eq!(compiled.pattern().is_match(&text), compiled.find(&text).is_some());
            let containing = format!("{text}{}{text}", phrase.to_ascii_uppercase());
            prop_assert!(compiled.pattern().is_match(&containing));
            prop_assert!(compiled.occurs_in(containing.as_bytes()));
        }
    }
}
