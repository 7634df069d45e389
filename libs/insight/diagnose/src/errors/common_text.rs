//! Finds messages that differ in one part of several words, such as a person's name. Fingerprints
//! only show differences in a single word.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::variants::WORD_VARIANTS_MIN;

/// A longer part is not taken for a value.
const PART_WORDS_MAX: usize = 5;

/// Unless the part looks like a name, this many words must be the same. `failed to …` is not one error.
const COMMON_WORDS_MIN: usize = 3;

/// If more than one in this many parts begin or end with the same word, that word is no part of a value.
const EDGE_SHARE_DIVISOR: usize = 4;

/// Messages that have the same words around one part.
#[derive(Debug, PartialEq, Eq)]
pub struct CommonTemplate {
    /// With `*` for that part.
    pub text: String,
    /// The positions of the messages, in ascending order.
    pub members: Vec<usize>,
}

/// The part of a message that a template leaves out.
struct VariablePart<'a> {
    message: usize,
    /// The number of variants that the message stands for.
    variants: usize,
    /// Its first and its last word.
    edges: [&'a str; 2],
}

/// The templates that many of these message templates share. Each comes with the number of variants that it
/// stands for, and is a member of at most one result.
pub fn find_common_templates(messages: &[(String, usize)]) -> Vec<CommonTemplate> {
    let mut candidates = BTreeMap::<String, Vec<VariablePart<'_>>>::new();
    for (message, (text, variants)) in messages.iter().enumerate() {
        for (template, edges) in generalizations(text) {
            let part = VariablePart { message, variants: *variants, edges };
            candidates.entry(template).or_default().push(part);
        }
    }
    let mut candidates =
        Vec::from_iter(candidates.into_iter().filter(|(_, parts)| is_value(parts)));
    // Of two templates for the same messages, the longer one says more.
    candidates.sort_by_key(|(text, parts)| Reverse((parts.len(), text.len())));
    let (mut is_taken, mut found) = (vec![false; messages.len()], Vec::new());
    for (text, mut parts) in candidates {
        parts.retain(|part| !is_taken[part.message]);
        if is_value(&parts) {
            let members = Vec::from_iter(parts.iter().map(|part| part.message));
            members.iter().for_each(|at| is_taken[*at] = true);
            found.push(CommonTemplate { text, members });
        }
    }
    found
}

fn is_value(parts: &[VariablePart<'_>]) -> bool {
    let variants: usize = parts.iter().map(|part| part.variants).sum();
    let mut by_edge = BTreeMap::<_, usize>::new();
    for part in parts {
        for edge in part.edges.into_iter().enumerate().filter(|(_, word)| *word != "*") {
            *by_edge.entry(edge).or_default() += part.variants;
        }
    }
    parts.len() > 1
        && variants >= WORD_VARIANTS_MIN
        && by_edge.values().all(|count| count * EDGE_SHARE_DIVISOR <= variants)
}

/// The message with `*` for each part that may be a value, and the edges of that part.
fn generalizations(message: &str) -> BTreeMap<String, [&str; 2]> {
    let (words, mut templates) =
        (Vec::from_iter(message.split_ascii_whitespace()), BTreeMap::new());
    for start in 0..words.len() {
        for end in start + 1..=words.len().min(start + PART_WORDS_MAX) {
            let edges = [words[start], words[end - 1]];
            let is_name = !edges.iter().any(|word| word.starts_with(char::is_lowercase));
            if words.len() - (end - start) >= if is_name { 1 } else { COMMON_WORDS_MIN } {
                templates
                    .insert([&words[..start], &["*"], &words[end..]].concat().join(" "), edges);
            }
        }
    }
    templates
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(messages: impl Iterator<Item = String>) -> Vec<(String, usize)> {
        let found = find_common_templates(&Vec::from_iter(messages.map(|text| (text, 1))));
        found.into_iter().map(|common| (common.text, common.members.len())).collect()
    }

    fn names() -> impl Iterator<Item = String> {
        let middles = ["", "van der ", "Ó "].into_iter().cycle();
        ('A'..='L').zip(middles).map(|(initial, middle)| format!("{initial}nn {middle}{initial}ee"))
    }

    #[test]
    fn a_name_of_any_length_is_a_value() {
        let locked = names().map(|name| format!("the account of {name} is locked"));
        let unknown = names().map(|name| format!("unknown customer {name}"));
        let other = ["the account of Ann Lee is empty", "unknown customer"].map(str::to_owned);
        assert_eq!(
            find(locked.chain(unknown).chain(other)),
            [("the account of * is locked".to_owned(), 12), ("unknown customer *".to_owned(), 12)]
        );
    }

    #[test]
    fn few_or_different_messages_stay_apart() {
        let ends =
            |end| ('A'..='L').map(move |at| format!("the account of {at}nn {at}ee is {end}"));
        assert_eq!(find(ends("locked").chain(ends("empty"))).len(), 2);
        assert_eq!(find(names().take(9).map(|name| format!("unknown customer {name}"))), []);
        assert_eq!(find(names().map(|name| format!("failed to {}", name.to_lowercase()))), []);
    }
}
