//! Chooses the words and phrases to search for, from a sample of the generated texts.

use std::collections::{BTreeMap, BTreeSet};

use clew_workload::{DataSet, GeneratedSpan, GeneratedValue, TraceWave, WorkloadRng, find};

/// The number of waves in the sample.
const SAMPLE_WAVES: u64 = 32;
/// The number of words in a phrase.
const PHRASE_WORDS: usize = 3;
/// Shorter words are not searched alone.
const WORD_BYTES_MIN: usize = 4;
/// Shorter numbers are not searched: ClickHouse would find them in many numeric attributes.
const NUMBER_BYTES_MIN: usize = 6;
/// Shorter terms are less rare than their count says, because they also occur inside IDs.
const RARE_BYTES_MIN: usize = 8;
/// A term is common if at least one in this many texts has it.
const COMMON_ONE_IN: usize = 100;
/// The number of absent words that are made up.
const ABSENT_WORDS: usize = 256;

/// An attribute whose texts are searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TextField {
    /// What the report calls it.
    pub(super) name: &'static str,
    pub(super) key: &'static str,
    /// Whether the attribute belongs to events instead of spans.
    pub(super) is_on_events: bool,
}

impl TextField {
    pub(super) const fn on_spans(name: &'static str, key: &'static str) -> TextField {
        TextField { name, key, is_on_events: false }
    }

    /// Its values in some waves, spread evenly over the data set.
    pub(super) fn sample_texts(self, data_set: &DataSet) -> Vec<String> {
        let (topology, count) = (data_set.topology(), SAMPLE_WAVES.min(data_set.waves()));
        let mut texts = Vec::new();
        for index in 0..count {
            let wave = TraceWave::new(&topology, data_set, index * data_set.waves() / count);
            let spans = wave.traces.iter().flat_map(|trace| &trace.spans);
            texts.extend(spans.filter_map(|span| self.text_of(span)));
        }
        texts
    }

    fn text_of(self, span: &GeneratedSpan<'_>) -> Option<String> {
        let value = match self.is_on_events {
            true => span.events.iter().find_map(|event| find(&event.attributes, self.key)),
            false => span.attribute(self.key),
        };
        match value? {
            GeneratedValue::Text(text) => Some(text.to_string()),
            _ => None,
        }
    }
}

/// Search terms for one field. Each list is in the order in which its terms are to be used.
#[derive(Debug)]
pub(super) struct SearchTerms {
    pub(super) common_words: Vec<String>,
    pub(super) common_phrases: Vec<String>,
    /// The least frequent first. They include IDs, if the texts have any.
    pub(super) rare_words: Vec<String>,
    pub(super) rare_phrases: Vec<String>,
    pub(super) absent_words: Vec<String>,
    /// Common words in an order that the sample does not have.
    pub(super) absent_phrases: Vec<String>,
}

impl SearchTerms {
    pub(super) fn choose(texts: &[String], rng: &mut WorkloadRng) -> SearchTerms {
        let words = count_terms(texts, 1);
        let phrases = count_terms(texts, PHRASE_WORDS);
        let common_min = (texts.len() / COMMON_ONE_IN).max(2);
        let (common_words, rare_words) = split_by_frequency(&words, common_min, rng);
        let (common_phrases, rare_phrases) = split_by_frequency(&phrases, common_min, rng);
        let present: BTreeSet<String> =
            phrases.keys().map(|phrase| split_words(phrase).join(" ").to_lowercase()).collect();
        let reverse =
            |phrase: &String| split_words(phrase).into_iter().rev().collect::<Vec<_>>().join(" ");
        let absent_phrases = (common_phrases.iter().map(reverse))
            .filter(|phrase| !present.contains(&phrase.to_lowercase()))
            .collect();
        // No generated word has a "q" without a "u" in its middle.
        let absent_words = (0..ABSENT_WORDS)
            .map(|_| {
                let mut letter = || char::from(*rng.pick(b"abcdefghilmnoprst"));
                (0..9).map(|position| if position == 4 { 'q' } else { letter() }).collect()
            })
            .collect();
        SearchTerms {
            common_words,
            common_phrases,
            rare_words,
            rare_phrases,
            absent_words,
            absent_phrases,
        }
    }
}

/// Whether a term has a long number or hexadecimal word.
pub(super) fn has_id(term: &str) -> bool {
    let is_id = |word: &&str| {
        word.len() >= NUMBER_BYTES_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    split_words(term).iter().any(is_id)
}

fn split_words(text: &str) -> Vec<&str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect()
}

/// For each run of `length` words, the number of texts that have it. A run includes what is between
/// its words, and does not cross the end of a line or of a JSON string.
fn count_terms(texts: &[String], length: usize) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for text in texts {
        let mut terms = BTreeSet::new();
        for part in text.split(['\n', '"']) {
            let offset = |word: &str| word.as_ptr().addr() - part.as_ptr().addr();
            for run in split_words(part).windows(length) {
                let (first, last) = (run[0], run[length - 1]);
                terms.insert(&part[offset(first)..offset(last) + last.len()]);
            }
        }
        terms.retain(|term| match term.contains(char::is_alphabetic) {
            true => term.len() >= WORD_BYTES_MIN,
            false => term.len() >= NUMBER_BYTES_MIN,
        });
        terms.into_iter().for_each(|term| *counts.entry(term).or_default() += 1);
    }
    counts
}

/// The common terms in random order, and all terms with the least frequent first.
fn split_by_frequency(
    counts: &BTreeMap<&str, usize>,
    common_min: usize,
    rng: &mut WorkloadRng,
) -> (Vec<String>, Vec<String>) {
    let mut terms: Vec<(&str, usize)> = counts.iter().map(|(term, n)| (*term, *n)).collect();
    rng.shuffle(&mut terms);
    let common = terms.iter().filter(|(_, count)| *count >= common_min);
    let common = common.map(|(term, _)| (*term).to_owned()).collect();
    terms.sort_by_key(|(term, count)| (*count, term.len() < RARE_BYTES_MIN));
    (common, terms.into_iter().map(|(term, _)| term.to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_common_rare_or_absent() {
        let mut texts = vec!["read timed out\nagain 2000".to_owned(); 300];
        texts.push("read: a1b2c3/out".to_owned());
        let mut terms = SearchTerms::choose(&texts, &mut WorkloadRng::new(1, 0));
        terms.common_words.sort();
        assert_eq!(terms.common_words, ["again", "read", "timed"]);
        assert_eq!(terms.common_phrases, ["read timed out"]);
        assert_eq!(terms.rare_words[0], "a1b2c3");
        assert_eq!(terms.rare_phrases[0], "read: a1b2c3/out");
        assert_eq!(terms.absent_phrases, ["out timed read"]);
        assert!(has_id(&terms.rare_phrases[0]) && !has_id("again 2000 v2"));

        texts.push("Out, timed, read".to_owned());
        let terms = SearchTerms::choose(&texts, &mut WorkloadRng::new(1, 0));
        assert_eq!(terms.absent_phrases, [""; 0]);
    }
}
