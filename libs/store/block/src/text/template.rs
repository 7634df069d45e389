//! Templates: texts without their IDs.
//!
//! A word that looks like an ID becomes a placeholder. In other words, each run of digits becomes
//! `0`. These rules are part of the block format, because queries rely on them.

use hashbrown::HashTable;

use super::budget::LookupBudget;
use super::query::TextQuery;
use super::tokenizer::{HEX_PLACEHOLDER, OPAQUE_PLACEHOLDER, TokenIter, is_word_char, word_length};
use super::{MatchCertainty, OPAQUE_CHARS_MIN, TextPattern, UUID_GROUP_CHARS};
use crate::encoding::codec::to_u32;
use crate::encoding::hash::table_hash;
use crate::rowset::row_set::{LookupResult, RowSet};
use crate::term::store::{KeyEntry, TermOrdinal, TermStore};

/// Longer texts are not indexed.
const TEXT_BYTES_MAX: usize = 128 << 10;

/// The maximum total size of the templates in a term store, and in a block.
pub(super) const TEMPLATE_BYTES_MAX: usize = 64 << 20;

/// What a template takes in memory besides its text.
const TEMPLATE_OVERHEAD_BYTES: usize = 48;

/// If the templates of a key in a head are larger, it is cheaper to run an expression on its spans.
const HEAD_SCAN_BYTES_MAX: usize = 1 << 20;

/// Longer words are opaque.
const WORD_BYTES_MAX: usize = 64;

/// The template of texts that are not indexed, and so may match anything.
const UNINDEXED: u32 = u32::MAX;

/// Replaces the content of `template` with the template of `text`.
pub(super) fn write_template(text: &str, template: &mut String) {
    template.clear();
    let mut rest = text;
    loop {
        let (unchanged, changing) = rest.split_at(unchanged_len(rest.as_bytes()));
        template.push_str(unchanged);
        let Some(first) = changing.chars().next() else { return };
        let (word, after) = changing.split_at(word_length(changing));
        if word.is_empty() {
            template.push(first);
            rest = &changing[first.len_utf8()..];
        } else {
            push_word(word, template.ends_with('-') && after.starts_with('-'), template);
            rest = after;
        }
    }
}

/// The length of the ASCII text before the first word that [`push_word`] may change.
fn unchanged_len(text: &[u8]) -> usize {
    let mut word_start = 0;
    for (at, &byte) in text.iter().enumerate() {
        if byte.is_ascii_alphabetic() {
            continue;
        }
        let length = at - word_start;
        let ends_word = byte.is_ascii() && !is_word_char(byte.into());
        if !ends_word || length > WORD_BYTES_MAX || (byte == b'-' && length == UUID_GROUP_CHARS) {
            return word_start;
        }
        word_start = at + 1;
    }
    if text.len() - word_start > WORD_BYTES_MAX { word_start } else { text.len() }
}

fn push_word(word: &str, is_between_dashes: bool, template: &mut String) {
    let bytes = word.as_bytes();
    // Without branches, because the characters of IDs are unpredictable.
    let (has_digit, is_hex) = bytes.iter().fold((false, true), |(has_digit, is_hex), byte| {
        let is_digit = byte.is_ascii_digit();
        (has_digit | is_digit, is_hex & (is_digit | (b'a'..=b'f').contains(&(byte | 0x20))))
    });
    let is_uuid_group = is_between_dashes && bytes.len() == UUID_GROUP_CHARS;
    if (has_digit || is_uuid_group) && is_hex {
        return template.push(HEX_PLACEHOLDER);
    }
    let runs = || word.split(|c: char| !c.is_ascii_digit()).filter(|run| !run.is_empty());
    let is_id = || bytes.len() >= OPAQUE_CHARS_MIN && word.is_ascii() && runs().count() > 1;
    let has_placeholder = bytes.iter().any(u8::is_ascii_control);
    if bytes.len() > WORD_BYTES_MAX || has_placeholder || (has_digit && is_id()) {
        template.push(OPAQUE_PLACEHOLDER);
    } else if has_digit {
        for character in word.chars() {
            if !character.is_ascii_digit() {
                template.push(character);
            } else if !template.ends_with('0') {
                template.push('0');
            }
        }
    } else {
        template.push_str(word);
    }
}

/// Limits the templates of all keys of a term store.
#[derive(Debug, Default)]
pub(crate) struct TemplateBudget {
    used_bytes: usize,
    /// Reused for every text.
    buffer: String,
}

impl TemplateBudget {
    pub(crate) const fn used_bytes(&self) -> usize {
        self.used_bytes
    }
}

/// The templates of the rare and long texts of one key in a term store.
#[derive(Debug, Default)]
pub(crate) struct KeyTemplates {
    templates: Vec<Box<str>>,
    bytes: usize,
    index: HashTable<(u64, u32)>,
    /// The template of each rare text, in the order of [`KeyEntry::rare_texts`].
    rare: Vec<u32>,
    /// The terms of long texts, with their templates.
    long: Vec<(TermOrdinal, u32)>,
}

impl KeyTemplates {
    /// Notes the key's next rare text.
    pub(crate) fn add_rare(&mut self, text: &[u8], seed: u64, budget: &mut TemplateBudget) {
        let template = self.intern(text, seed, budget);
        self.rare.push(template);
    }

    /// Notes the whole text of a new term.
    pub(crate) fn add_long(
        &mut self,
        term: TermOrdinal,
        text: &[u8],
        seed: u64,
        budget: &mut TemplateBudget,
    ) {
        let template = self.intern(text, seed, budget);
        self.long.push((term, template));
    }

    fn intern(&mut self, text: &[u8], seed: u64, budget: &mut TemplateBudget) -> u32 {
        if text.len() > TEXT_BYTES_MAX {
            return UNINDEXED;
        }
        let Ok(text) = std::str::from_utf8(text) else { return UNINDEXED };
        write_template(text, &mut budget.buffer);
        let template = budget.buffer.as_str();
        let hash = table_hash(seed, template.as_bytes());
        let is_same = |(_, known): &(u64, u32)| *self.templates[*known as usize] == *template;
        if let Some((_, known)) = self.index.find(hash, is_same) {
            return *known;
        }
        let used_bytes = budget.used_bytes + template.len() + TEMPLATE_OVERHEAD_BYTES;
        if used_bytes > TEMPLATE_BYTES_MAX {
            return UNINDEXED;
        }
        budget.used_bytes = used_bytes;
        self.bytes += template.len();
        let ordinal = to_u32(self.templates.len());
        self.templates.push(template.into());
        self.index.insert_unique(hash, (hash, ordinal), |(hash, _)| *hash);
        ordinal
    }

    /// All templates by ordinal. `None` is the last, and stands for texts that are not indexed.
    pub(super) fn templates(&self) -> impl Iterator<Item = Option<&str>> {
        self.templates.iter().map(|template| Some(&**template)).chain([None])
    }

    /// Visits the rows below `rows_max`, each with its position in [`KeyTemplates::templates`].
    pub(super) fn visit_rows(
        &self,
        (store, key): (&TermStore, &KeyEntry),
        rows_max: u32,
        mut visit: impl FnMut(usize, u32),
    ) {
        let position = |template: &u32| (*template as usize).min(self.templates.len());
        for ((row, _), template) in key.rare_texts.below(rows_max).zip(&self.rare) {
            visit(position(template), row);
        }
        for (term, template) in &self.long {
            for row in store.term(*term).postings.rows(rows_max).iter() {
                visit(position(template), *row);
            }
        }
    }

    /// The rows of a head whose rare or long texts may match, by testing each template. `None` if
    /// that would not narrow them, or cost more than it saves.
    pub(crate) fn lookup(
        &self,
        key: (&TermStore, &KeyEntry),
        rows_max: u32,
        pattern: &TextPattern,
    ) -> Option<LookupResult> {
        if self.bytes > HEAD_SCAN_BYTES_MAX {
            return None;
        }
        let query = TextQuery::new(pattern)?;
        let mut budget = LookupBudget::new(key.1.rows as usize, rows_max as usize);
        budget.add_text(self.bytes);
        let test = |template: Option<&str>| match template {
            Some(template) => query.test(&Vec::from_iter(TokenIter(template)), &mut budget),
            None => Ok(Some(MatchCertainty::Possible)),
        };
        let matches = self.templates().map(test).collect::<Result<Vec<_>, _>>().ok()?;
        let (mut rows, mut exact) = (Vec::new(), true);
        self.visit_rows(key, rows_max, |template, row| {
            if let Some(certainty) = matches[template] {
                rows.push(row);
                exact &= certainty == MatchCertainty::Certain;
            }
        });
        rows.sort_unstable();
        rows.dedup();
        Some(LookupResult { rows: RowSet::from_ascending(&rows), exact })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_masked_and_words_stay() {
        let long_words = format!("{0} a {0}", "x".repeat(WORD_BYTES_MAX + 1));
        let cases = [
            (long_words.as_str(), "* a *"),
            ("a-beef-b Größe7", "a-#-b Größe0"),
            ("GET /v1/orders/48213377?a=7", "GET /v0/orders/#?a=#"),
            ("0b7e12aa-beef-4c1d-9a77-00ffab12cd34", "#-#-#-#-#"),
            ("a decade of bad beef", "a decade of bad beef"),
            ("cus_9sKx72LmQpZr4TtAb thread12x345", "cus_* thread0x0"),
            ("订单12失败", "订单#失败"),
            ("x\u{1}y \u{2}", "* *"),
        ];
        let mut template = String::new();
        for (text, expected) in cases {
            write_template(text, &mut template);
            let shown = template.replace(HEX_PLACEHOLDER, "#").replace(OPAQUE_PLACEHOLDER, "*");
            assert_eq!(shown, expected);
        }
    }
}
