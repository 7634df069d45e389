//! What remains of an error when its spans are gone: hashes that tell it from other errors.
//!
//! Rollups store fingerprints. So all that goes into one is part of the
//! [counting rules](crate::semconv::CountingRules), and must not change within a released version.

use std::fmt;

use super::stack::ApplicationStack;
use super::template::MessageTemplate;
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// Only this many words at the start of a template can turn out to be values.
const WORDS_MAX: u32 = 24;

/// Identifies the type, the frames and the message template of an error.
///
/// Which words of a message are values often only shows among many messages, and these are not
/// stored. So the words are hashed in a way that lets one [leave out](Self::without_word) any of
/// them later: with the sums Σ h(i) and Σ i·h(i), the combination Σ (i − p)·h(i) does not depend on
/// word p.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ErrorFingerprint {
    /// The hash of everything but the words of the message.
    class: u64,
    sum: u32,
    weighted_sum: u32,
    /// A bit for each word, set if it has a placeholder, and then a set bit that marks the end.
    words: u32,
    is_located: bool,
}

/// FNV-1a, with a last step that spreads the high bits.
fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let state = fnv1a(seed.rotate_left(32) ^ FNV_OFFSET_BASIS, bytes);
    (state ^ state >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

pub(super) fn hash_text(text: &str) -> u64 {
    hash(0, text.as_bytes())
}

impl ErrorFingerprint {
    pub(super) fn new(
        error_type: &str,
        template: &MessageTemplate,
        stack: &ApplicationStack<'_>,
    ) -> ErrorFingerprint {
        let parts = [error_type, &template.http_status, stack.detail].into_iter();
        let parts = parts.chain(stack.frames.iter().map(String::as_str));
        let (mut sum, mut weighted_sum, mut placeholders, mut count) = (0u32, 0u32, 0, 0u32);
        for word in template.text.split_ascii_whitespace() {
            let hash = (hash(count.into(), word.as_bytes()) >> 32) as u32;
            sum = sum.wrapping_add(hash);
            weighted_sum = weighted_sum.wrapping_add(hash.wrapping_mul(count));
            if count < WORDS_MAX && word.contains('*') {
                placeholders |= 1 << count;
            }
            count += 1;
        }
        ErrorFingerprint {
            class: parts.fold(0, |seed, part| hash(seed, part.as_bytes())),
            sum,
            weighted_sum,
            words: placeholders | 1 << count.min(WORDS_MAX),
            is_located: !stack.frames.is_empty() && !template.is_specific,
        }
    }

    /// The same error with a status code, given by its hash.
    pub(super) fn with_status(self, status: u64) -> ErrorFingerprint {
        ErrorFingerprint { class: hash(self.class, &status.to_le_bytes()), ..self }
    }

    /// Whether the frames identify the error: it has some, and its message names no code and no
    /// part of the program.
    pub const fn is_located(self) -> bool {
        self.is_located
    }

    /// The number of words that can be left out.
    pub const fn word_count(self) -> u32 {
        (self.words | 1).ilog2()
    }

    pub const fn has_placeholder(self, word: u32) -> bool {
        word < self.word_count() && self.words >> word & 1 == 1
    }

    /// What all errors have in common that differ from this one only in a word of the message.
    #[must_use]
    pub const fn without_word(self, word: u32) -> ErrorFingerprint {
        let weighted_sum = self.weighted_sum.wrapping_sub(self.sum.wrapping_mul(word));
        ErrorFingerprint { sum: word, weighted_sum, words: 1 << self.word_count(), ..self }
    }

    /// What all errors have in common that differ from this one only in their message.
    #[must_use]
    pub const fn without_message(self) -> ErrorFingerprint {
        ErrorFingerprint { sum: 0, weighted_sum: 0, words: 0, ..self }
    }

    /// Names the errors of this class whose messages have a common template. It is never stored.
    #[must_use]
    pub fn with_template(self, template: &str) -> ErrorFingerprint {
        ErrorFingerprint { class: hash(self.class, template.as_bytes()), ..self.without_message() }
    }

    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<ErrorFingerprint> {
        let number =
            |range| u32::from_str_radix(text.get::<std::ops::Range<usize>>(range)?, 16).ok();
        let shape = number(32..text.len())?;
        Some(ErrorFingerprint {
            class: u64::from_str_radix(text.get(..16)?, 16).ok()?,
            sum: number(16..24)?,
            weighted_sum: number(24..32)?,
            words: shape >> 1,
            is_located: shape & 1 == 1,
        })
    }
}

impl fmt::Display for ErrorFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ErrorFingerprint { class, sum, weighted_sum, words, is_located } = *self;
        write!(f, "{class:016x}{sum:08x}{weighted_sum:08x}{:x}", words << 1 | u32::from(is_located))
    }
}
