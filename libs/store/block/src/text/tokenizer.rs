//! Cuts texts into tokens: words, and single characters of any other kind.
//!
//! One space between two words is not a token. Nothing else is dropped, so the tokens determine the
//! text. These rules are part of the block format.

use tantivy::tokenizer::{Token, TokenStream, Tokenizer};

/// Stands for a word of hexadecimal digits in a template.
pub(super) const HEX_PLACEHOLDER: char = '\u{1}';
/// Stands for any other word that a template leaves out.
pub(super) const OPAQUE_PLACEHOLDER: char = '\u{2}';

/// The length of [`key_prefix`].
pub(super) const KEY_PREFIX_BYTES: usize = 8;

/// Whether a character is part of words. The ranges are the scripts that separate words by spaces;
/// in Chinese, Japanese, Korean and Thai, each character is a token. [`char::is_alphanumeric`] would
/// not do, because it changes with the version of Unicode.
#[inline]
pub(super) const fn is_word_char(character: char) -> bool {
    character.is_ascii_alphanumeric()
        || matches!(
            character,
            HEX_PLACEHOLDER
                | OPAQUE_PLACEHOLDER
                | '\u{c0}'..='\u{dff}'
                | '\u{1c80}'..='\u{1fff}'
                // Ohm, Kelvin and Angstrom are upper-case forms of letters.
                | '\u{2126}'
                | '\u{212a}'
                | '\u{212b}'
        )
}

/// Unlike comparisons with three ranges, a table needs no branches, which IDs make unpredictable.
static IS_ALPHANUMERIC: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0u8);
    while byte.is_ascii() {
        table[byte as usize] = byte.is_ascii_alphanumeric();
        byte += 1;
    }
    table
};

/// The length in bytes of the word that `text` starts with, or 0.
#[inline]
pub(super) fn word_length(text: &str) -> usize {
    let ascii = text.bytes().take_while(|byte| IS_ALPHANUMERIC[usize::from(*byte)]).count();
    let rest = &text[ascii..];
    ascii + rest.find(|character| !is_word_char(character)).unwrap_or(rest.len())
}

/// The tokens of a text.
pub(super) struct TokenIter<'a>(pub(super) &'a str);

impl<'a> Iterator for TokenIter<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let first = self.0.chars().next()?;
        let word = word_length(self.0);
        let (token, rest) = self.0.split_at(word.max(first.len_utf8()));
        let next_word = rest.strip_prefix(' ').filter(|rest| rest.starts_with(is_word_char));
        self.0 = next_word.filter(|_| word > 0).unwrap_or(rest);
        Some(token)
    }
}

/// What the terms of an attribute key begin with, so that they lie together in the dictionary.
pub(super) fn key_prefix(key: u32) -> String {
    format!("{key:08x}")
}

/// Tokenizes a [`key_prefix`] followed by a template, and gives each token that prefix.
#[derive(Clone, Default)]
pub(super) struct TemplateTokenizer(Token);

pub(super) struct TemplateTokenStream<'a> {
    tokens: TokenIter<'a>,
    token: &'a mut Token,
}

impl Tokenizer for TemplateTokenizer {
    type TokenStream<'a> = TemplateTokenStream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> TemplateTokenStream<'a> {
        let (prefix, template) = text.split_at_checked(KEY_PREFIX_BYTES).unwrap_or_default();
        self.0.reset();
        self.0.position_length = 1;
        self.0.text.push_str(prefix);
        TemplateTokenStream { tokens: TokenIter(template), token: &mut self.0 }
    }
}

impl TokenStream for TemplateTokenStream<'_> {
    fn advance(&mut self) -> bool {
        let Some(text) = self.tokens.next() else { return false };
        self.token.text.truncate(KEY_PREFIX_BYTES);
        self.token.text.push_str(text);
        self.token.position = self.token.position.wrapping_add(1);
        true
    }

    fn token(&self) -> &Token {
        self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        self.token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_space_between_words_is_dropped() {
        let tokens: Vec<&str> = TokenIter(" a b  c, Größe 连接 رفض الاتصال").collect();
        assert_eq!(tokens.join("|"), " |a|b| | |c|,| |Größe| |连|接| |رفض|الاتصال");
    }
}
