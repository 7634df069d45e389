//! Finds the values that templates miss, such as the names of users, by comparing fingerprints.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clew_model::semconv::ErrorFingerprint;

use super::group::{ErrorGroup, GroupStats};

/// If this many templates differ only in one word or part, that is a value.
pub const WORD_VARIANTS_MIN: usize = 10;

/// If the same frames have this many different messages, the whole message is a value.
const MESSAGE_VARIANTS_MIN: usize = 10;

/// A variant with at most this many failures may be an ID that happens to look like a word.
const ID_OBSERVED_MAX: u64 = 3;

/// The failures of one site. Most have few fingerprints, so boxes keep the nodes of the map small.
pub(super) type SiteErrors = BTreeMap<ErrorFingerprint, Box<GroupStats>>;

/// What differs between the message templates of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum MessageVariation {
    #[default]
    Nothing,
    /// The word at this position.
    Word(u32),
    /// The part for which this template has a `*`.
    Part(String),
    Everything,
}

impl MessageVariation {
    /// Turns the message template of one failure into the template of its group.
    pub fn generalize(&self, template: &str) -> String {
        match self {
            MessageVariation::Nothing => template.to_owned(),
            MessageVariation::Word(position) => {
                let words = (0..).zip(template.split_ascii_whitespace());
                Vec::from_iter(words.map(|(at, word)| if at == *position { "*" } else { word }))
                    .join(" ")
            }
            MessageVariation::Part(common) => common.clone(),
            MessageVariation::Everything => "*".to_owned(),
        }
    }
}

/// The groups of one site, without the site.
pub(super) fn join_variants(mut errors: SiteErrors) -> Vec<ErrorGroup> {
    let mut all = Vec::from_iter(errors.keys().copied());
    all.sort_by_key(|fingerprint| fingerprint.without_message());
    let mut groups = Vec::with_capacity(all.len());
    for members in all.chunk_by(|a, b| a.without_message() == b.without_message()) {
        let class = members[0].without_message();
        let mut joined = join_by_word(members, &mut errors);
        for &member in members {
            if errors.contains_key(&member) {
                joined.push(take_group(
                    member,
                    vec![member],
                    MessageVariation::Nothing,
                    &mut errors,
                ));
            }
        }
        if class.is_located() && joined.len() >= MESSAGE_VARIANTS_MIN {
            joined = vec![combine(Some(class), joined)];
        }
        groups.append(&mut joined);
    }
    groups
}

/// One group for failures whose messages have nothing in common.
pub(super) fn combine(key: Option<ErrorFingerprint>, groups: Vec<ErrorGroup>) -> ErrorGroup {
    let mut sum =
        ErrorGroup { key, variation: MessageVariation::Everything, ..ErrorGroup::default() };
    for group in groups {
        sum.fingerprints.extend(group.fingerprints);
        sum.stats.merge(group.stats);
    }
    sum.fingerprints.sort_unstable();
    sum
}

/// Takes the members that differ only in a value out of `errors`.
fn join_by_word(members: &[ErrorFingerprint], errors: &mut SiteErrors) -> Vec<ErrorGroup> {
    let mut sets: BTreeMap<(u32, ErrorFingerprint), Vec<ErrorFingerprint>> = BTreeMap::new();
    for member in members.iter().filter(|_| members.len() > 1) {
        for word in 0..member.word_count() {
            sets.entry((word, member.without_word(word))).or_default().push(*member);
        }
    }
    let mut sets = Vec::from_iter(sets.into_iter().filter(|(_, variants)| variants.len() > 1));
    sets.sort_by_key(|(_, variants)| Reverse(variants.len()));
    let mut groups = Vec::new();
    for ((word, common), mut variants) in sets {
        variants.retain(|variant| errors.contains_key(variant));
        // It identifies the group, so that the ID does not depend on whether the others occur.
        let masked = variants.iter().copied().find(|variant| variant.has_placeholder(word));
        let mut is_value =
            variants.len() >= if common.is_located() { 2 } else { WORD_VARIANTS_MIN };
        if !is_value && masked.is_some() {
            variants.retain(|variant| {
                Some(*variant) == masked
                    || !variant.has_placeholder(word) && errors[variant].observed <= ID_OBSERVED_MAX
            });
            // A single other word, such as `null`, may be a bug of its own.
            is_value = variants.len() > 2;
        }
        if is_value {
            groups.push(take_group(
                masked.unwrap_or(common),
                variants,
                MessageVariation::Word(word),
                errors,
            ));
        }
    }
    groups
}

fn take_group(
    key: ErrorFingerprint,
    fingerprints: Vec<ErrorFingerprint>,
    variation: MessageVariation,
    errors: &mut SiteErrors,
) -> ErrorGroup {
    let mut members = fingerprints.iter().filter_map(|member| Some(*errors.remove(member)?));
    let mut stats = members.next().unwrap_or_default();
    members.for_each(|more| stats.merge(more));
    ErrorGroup { key: Some(key), fingerprints, variation, stats, ..ErrorGroup::default() }
}
