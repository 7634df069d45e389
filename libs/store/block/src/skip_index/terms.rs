//! The terms of a value index, and those that a condition needs. Both are part of its format.
//!
//! - An **equality term** stands for the name of a field with a text or a whole number. It has no scope,
//!   so that `.a` takes one look-up.
//! - A **gram** is eight characters of a word, which is a run of ASCII letters and digits, in lower case.
//!   A phrase may begin in the middle of a word, so whole words could not rule it out. Every third gram
//!   of a word is a term, and so is every gram of digits.

use clew_traceql::plan::{
    AnyFieldCondition, AttributeScope, FieldCondition, Intrinsic, Prefilter, ScopedField,
    ValuePredicate,
};
use clew_traceql::value::Static;

use crate::encoding::hash::hash64;

const GRAM_BYTES: usize = 8;

/// Every third gram of a word is indexed, so any ten characters of the word contain an indexed gram.
const GRAM_STRIDE: usize = 3;

/// The seeds of the kinds of terms.
const TEXT: u64 = 1;
const NUMBER: u64 = 2;
const GRAM: u64 = 3;

/// Each further clause of a phrase takes a round trip, and rules out few blocks.
const PHRASE_CLAUSES_MAX: usize = 3;

/// After these, a word begins in every text that a phrase matches. Other characters also match an
/// escape that ends with a letter or a digit, such as `\u003d`.
const WORD_SEPARATORS: &[u8] = b" !#$%()*,-./:;?@[]^_{|}~";

/// The characters other than ASCII that match an ASCII letter when case is ignored.
const FOLDED_TO_ASCII: [(char, &str); 2] = [('\u{17f}', "s"), ('\u{212a}', "k")];

pub(crate) const NAME: &str = "span:name";
pub(crate) const STATUS_MESSAGE: &str = "span:statusMessage";
pub(crate) const EVENT_NAME: &str = "event:name";

/// The hash of an equality term or of a gram.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueTerm(pub(super) u64);

/// A block can only match a condition if it has one of these terms.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ValueClause {
    pub terms: Vec<ValueTerm>,
    pub has_grams: bool,
}

/// The scope of a field whose values are indexed, unless it is an intrinsic, and its name.
pub(super) fn indexed_field(field: &ScopedField) -> Option<(Option<AttributeScope>, &str)> {
    Some(match field {
        ScopedField::Attribute(scope, name) => (Some(*scope), name),
        ScopedField::Intrinsic(Intrinsic::Name) => (None, NAME),
        ScopedField::Intrinsic(Intrinsic::StatusMessage) => (None, STATUS_MESSAGE),
        ScopedField::Intrinsic(Intrinsic::EventName) => (None, EVENT_NAME),
        ScopedField::Intrinsic(_) => return None,
    })
}

/// Makes the equality terms of one field.
#[derive(Debug, Clone, Copy)]
pub(super) struct FieldHasher(u64);

impl FieldHasher {
    pub(super) fn new(name: &str) -> FieldHasher {
        FieldHasher(hash64(0, name.as_bytes()))
    }

    #[inline]
    pub(super) fn text_term(self, text: &[u8]) -> ValueTerm {
        ValueTerm(hash64(self.0 ^ TEXT, text))
    }

    /// Integers and doubles compare by value, so both are hashed as doubles.
    #[inline]
    #[allow(clippy::cast_precision_loss, reason = "neighbours may share a term")]
    pub(super) fn number_term(self, value: &Static) -> Option<ValueTerm> {
        let number = match *value {
            Static::Int(number) | Static::Duration(number) => number as f64,
            Static::Float(number) if number.fract() == 0.0 => number + 0.0,
            _ => return None,
        };
        Some(ValueTerm(hash64(self.0 ^ NUMBER, &number.to_le_bytes())))
    }
}

#[inline]
fn gram_term(gram: &[u8]) -> ValueTerm {
    let mut lower = [0; GRAM_BYTES];
    // This bit makes a letter lower case, and digits have it already.
    lower.iter_mut().zip(gram).for_each(|(lower, byte)| *lower = byte | 0x20);
    ValueTerm(hash64(GRAM, &lower))
}

fn is_digits(gram: &[u8]) -> bool {
    gram.iter().all(u8::is_ascii_digit)
}

/// Visits the indexed grams of a text.
#[inline]
pub(super) fn visit_grams(text: &[u8], mut visit: impl FnMut(ValueTerm)) {
    let folded = (!text.is_ascii()).then(|| {
        let text = String::from_utf8_lossy(text).into_owned();
        FOLDED_TO_ASCII.iter().fold(text, |text, (from, to)| text.replace(*from, to))
    });
    let text = folded.as_ref().map_or(text, String::as_bytes);
    for word in text.split(|byte| !byte.is_ascii_alphanumeric()) {
        for (at, gram) in word.windows(GRAM_BYTES).enumerate() {
            if at % GRAM_STRIDE == 0 || is_digits(gram) {
                visit(gram_term(gram));
            }
        }
    }
}

/// The clauses that all hold for a block with a span that passes the prefilter, the most selective
/// first. Empty if a value index cannot tell.
pub fn value_clauses(prefilter: &Prefilter) -> Vec<ValueClause> {
    use AnyFieldCondition::{LoggedPhrase, Phrase, Wildcard};
    match prefilter {
        Prefilter::Condition(condition) => Vec::from_iter(equality_clause(condition)),
        Prefilter::AnyField(Phrase(phrase) | LoggedPhrase(phrase)) => gram_clauses(phrase.text()),
        // Unlike a phrase, a whole text begins with a word.
        Prefilter::AnyField(Wildcard(_, ValuePredicate::Equals(Static::String(text)))) => {
            gram_clauses(&format!(" {text}"))
        }
        Prefilter::And(parts) => parts.iter().flat_map(value_clauses).collect(),
        Prefilter::Or(parts) => {
            let mut union = ValueClause::default();
            for part in parts {
                let Some(first) = value_clauses(part).into_iter().next() else { return Vec::new() };
                union.terms.extend(first.terms);
                union.has_grams |= first.has_grams;
            }
            vec![union]
        }
        Prefilter::All | Prefilter::None | Prefilter::AnyField(Wildcard(..)) => Vec::new(),
    }
}

fn equality_clause(FieldCondition { field, test }: &FieldCondition) -> Option<ValueClause> {
    let (scope, name) = indexed_field(field)?;
    let term = match test {
        // An empty intrinsic is not stored.
        ValuePredicate::Equals(Static::String(text)) if scope.is_some() || !text.is_empty() => {
            FieldHasher::new(name).text_term(text.as_bytes())
        }
        ValuePredicate::Equals(value) => FieldHasher::new(name).number_term(value)?,
        _ => return None,
    };
    Some(ValueClause { terms: vec![term], has_grams: false })
}

/// The clauses for a text that contains `phrase`. Words with many digits come first, and their ends
/// before their beginnings, because that is where IDs differ.
fn gram_clauses(phrase: &str) -> Vec<ValueClause> {
    let (mut words, mut start) = (Vec::new(), 0usize);
    for word in phrase.as_bytes().split(|byte| !byte.is_ascii_alphanumeric()) {
        let before = start.checked_sub(1).map(|before| phrase.as_bytes()[before]);
        words.push((word, before.is_some_and(|before| WORD_SEPARATORS.contains(&before))));
        start += word.len() + 1;
    }
    let digits = |word: &[u8]| word.iter().filter(|byte| byte.is_ascii_digit()).count();
    words.sort_by_key(|(word, _)| std::cmp::Reverse((digits(word), word.len())));
    let mut clauses = Vec::new();
    for (word, is_whole_start) in words {
        // Padded and counted IDs differ in their last digits, but may share a gram of any longer list.
        let digits = word.windows(GRAM_BYTES).rfind(|gram| is_digits(gram));
        clauses.extend(digits.map(|gram| vec![gram_term(gram)]));
        let mut choices = gram_choices(word, is_whole_start);
        let last = choices.pop();
        let first = choices.into_iter().next().filter(|_| word.len() >= 2 * GRAM_BYTES);
        clauses.extend(last.into_iter().chain(first));
    }
    clauses.dedup();
    let to_clause = |terms| ValueClause { terms, has_grams: true };
    clauses.into_iter().take(PHRASE_CLAUSES_MAX).map(to_clause).collect()
}

/// Lists of grams, from the beginning of a word to its end. Of each list, one is indexed for any word
/// that contains this one or, with `is_prefix`, that begins with it.
fn gram_choices(word: &[u8], is_prefix: bool) -> Vec<Vec<ValueTerm>> {
    let grams = Vec::from_iter(word.windows(GRAM_BYTES));
    let single = |gram: &&[u8]| vec![gram_term(gram)];
    if is_prefix && !is_digits(word) {
        grams.iter().step_by(GRAM_STRIDE).map(single).collect()
    } else if grams.len() >= GRAM_STRIDE && !is_digits(word) {
        let terms = |grams: &[&[u8]]| grams.iter().map(|gram| gram_term(gram)).collect();
        grams.windows(GRAM_STRIDE).map(terms).collect()
    } else {
        grams.iter().filter(|gram| is_digits(gram)).map(single).collect()
    }
}

#[cfg(test)]
mod tests {
    use clew_traceql::Phrase;
    use proptest::prelude::*;

    use super::*;

    fn may_contain(text: &str, phrase: &str) -> bool {
        let mut grams = Vec::new();
        visit_grams(text.as_bytes(), |term| grams.push(term));
        gram_clauses(phrase).iter().all(|clause| clause.terms.iter().any(|it| grams.contains(it)))
    }

    #[test]
    fn ids_rule_out_texts_with_other_ones() {
        let uuid = "738c3887-a75f-4ce4-8c52-644946b50586";
        for id in
            ["478a08146f", "95447892", "ord-9544789a", "0af7651916cd43dd8448eb211c80319c", uuid]
        {
            assert!(may_contain(&format!("GET /a/x{}y?b", id.to_uppercase()), id), "{id}");
            assert!(!may_contain(&id.replace(['4', '9'], "3"), id), "{id}");
        }
        assert!(!may_contain("/cart/c000000044", "c000000045"));
        for too_short in ["8123", "478a08146", "a=9544789a", "no such user"] {
            assert_eq!(gram_clauses(too_short), [], "{too_short}");
        }
    }

    #[test]
    fn an_id_of_ten_characters_has_one_gram() {
        let mut count = 0;
        visit_grams(b"478a08146f", |_| count += 1);
        assert_eq!(count, 1);
    }

    proptest! {
        #[test]
        fn a_text_is_not_ruled_out_for_a_phrase_that_it_contains(
            pieces in prop::collection::vec("[0-9]{1,9}|[a-cKkSs0-9]{1,12}|[ -~\n\u{17f}\u{212a}ü]", 1..9),
            (from, length) in (0usize..40, 1usize..40),
            is_escaped: bool,
        ) {
            let text = pieces.concat();
            let phrase = String::from_iter(text.chars().skip(from).take(length)).to_lowercase();
            let Ok(compiled) = Phrase::new(&phrase) else { return Ok(()) };
            let whole = Phrase::new(&text).unwrap();
            let write = |(character, forms): (char, clew_traceql::PhraseChar)| {
                let escape = forms.escapes.into_iter().last().filter(|_| is_escaped);
                escape.unwrap_or_else(|| character.to_string())
            };
            let text = String::from_iter(text.chars().zip(whole.chars()).map(write));
            prop_assert!(compiled.find(&text).is_none() || may_contain(&text, &phrase));
        }
    }
}
