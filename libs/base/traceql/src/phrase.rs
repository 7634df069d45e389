//! Phrases: strings that stand alone as a condition, and are searched for in every text of a span.

use std::ops::Range;
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::hir::{ClassUnicode, ClassUnicodeRange};

/// The longest phrase, in bytes. Any phrase up to this length fits into a compiled expression.
pub const PHRASE_BYTES_MAX: usize = 2048;

/// A substring to search for, ignoring case by Unicode's simple case folding. A character
/// also matches its JSON escapes.
#[derive(Debug, Clone)]
pub struct Phrase {
    text: Arc<str>,
    /// Not anchored, so it can skip ahead to the phrase, and tell its position.
    finder: Arc<Regex>,
}

/// The ways in which a text can have one character of a phrase.
#[derive(Debug, Clone)]
pub struct PhraseChar {
    /// The character in all its cases.
    pub cases: Vec<char>,
    /// Their JSON escapes, such as `\u00fc`. These match in any case too, and with more
    /// backslashes, as in JSON within JSON.
    pub escapes: Vec<String>,
}

impl PhraseChar {
    fn new(character: char) -> PhraseChar {
        let mut class = ClassUnicode::new([ClassUnicodeRange::new(character, character)]);
        class.case_fold_simple();
        let cases = Vec::from_iter(class.iter().flat_map(|range| range.start()..=range.end()));
        let short = match character {
            '"' | '\\' | '/' => Some(character),
            '\u{8}' => Some('b'),
            '\u{c}' => Some('f'),
            '\n' => Some('n'),
            '\r' => Some('r'),
            '\t' => Some('t'),
            _ => None,
        };
        let mut escapes = Vec::from_iter(short.map(|letter| format!("\\{letter}")));
        // Of printable ASCII, encoders escape only what has a meaning in HTML.
        if !(' '..='~').contains(&character) || "\"&'+<=>`".contains(character) {
            escapes.extend(cases.iter().map(|case| {
                let mut units = [0; 2];
                let units = case.encode_utf16(&mut units).iter();
                Vec::from_iter(units.map(|unit| format!("\\u{unit:04x}"))).concat()
            }));
        }
        PhraseChar { cases, escapes }
    }
}

/// An expression for one character of a phrase, which has to be compiled to ignore case.
fn char_expression(character: char) -> String {
    let mut forms = vec![regex_syntax::escape(character.encode_utf8(&mut [0; 4]))];
    let escapes = PhraseChar::new(character).escapes;
    forms.extend(escapes.iter().map(|escape| escape.replace('\\', r"\\+")));
    format!("(?:{})", forms.join("|"))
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
        let finder = RegexBuilder::new(&String::from_iter(text.chars().map(char_expression)))
            .case_insensitive(true)
            .build()
            .map_err(|error| PhraseError::Compile(error.to_string()))?;
        Ok(Phrase { text: Arc::from(text), finder: Arc::new(finder) })
    }

    /// The phrase as the user wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn chars(&self) -> impl Iterator<Item = PhraseChar> {
        self.text.chars().map(PhraseChar::new)
    }

    /// Whether both stem from the same place in a query, and do not merely have the same text.
    pub fn is_same_occurrence(&self, other: &Phrase) -> bool {
        Arc::ptr_eq(&self.finder, &other.finder)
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
        // Each of these has several forms.
        for letter in ["k", "s", "θ", "ι", "\"", "🎉"] {
            let text = letter.repeat(PHRASE_BYTES_MAX / letter.len());
            assert!(Phrase::new(&text).unwrap().find(&text.to_uppercase()).is_some());
            assert!(matches!(Phrase::new(&format!("{text}x")), Err(PhraseError::TooLong(_))));
        }
    }

    #[test]
    fn a_character_matches_its_json_escapes() {
        for (phrase, text, expected) in [
            ("Rückgabe", r"die R\u00fcckgabe", Some(4..17)),
            ("rückgabe", r"R\u00DCCKGABE", Some(0..13)),
            ("Rück", r"R\\u00fcck", Some(0..10)),
            ("Rück", r"R\u00f6ck Ru00fcck", None),
            ("🎉", r"\ud83c\udf89", Some(0..12)),
            ("a \"b\"\n/<", r#"a \"b\"\n\/\u003c"#, Some(0..17)),
            (r"C:\x", r"C:\\x", Some(0..5)),
            (r"\u00fc", r"\u00fc", Some(0..6)),
        ] {
            assert_eq!(Phrase::new(phrase).unwrap().find(text), expected, "{phrase} in {text}");
        }
    }

    proptest! {
        #[test]
        fn no_character_has_a_special_meaning(
            phrase in "[ -~\n\t\0σςΣKſ连ا]{1,3}",
            text in "[ -~\nσςΣKſ连ا]{0,40}",
        ) {
            let compiled = Phrase::new(&phrase).unwrap();
            prop_assert_eq!(compiled.find("§§§"), None);
            let containing = format!("{text}{}{text}", phrase.to_ascii_uppercase());
            prop_assert!(compiled.occurs_in(containing.as_bytes()));
        }
    }
}
