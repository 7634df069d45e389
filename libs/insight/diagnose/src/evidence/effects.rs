//! Tells the values that a failure has produced from those that may have led to it.
//!
//! A span does not say when it got an attribute. Whatever is on a span that was still open at the
//! failure may be its result: no tokens, no rows, the state `aborted`. Such a value goes with the
//! failures perfectly, and explains nothing.

use std::collections::BTreeSet;

use clew_traceql::AttributeScope;

use super::attributes::{AttributeValue, names_sender, words};
use super::observation::SpanObservation;
use super::sample::EvidenceSample;

/// When a span knows an attribute, going by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RecordingTime {
    Start,
    End,
    Unknown,
}

fn recording_time(value: &AttributeValue) -> RecordingTime {
    let words = Vec::from_iter(words(&value.name));
    let has = |list: &str| list.split(' ').any(|word| words.iter().any(|own| own == word));
    // The result of a flag is what the code acts on.
    if has("flag feature experiment") {
        RecordingTime::Start
    } else if has("response reply result results output usage cost rows returned affected finish") {
        RecordingTime::End
    } else if names_sender(value)
        || has("request input id version route url path target method agent address host peer")
        || has("model provider destination partition shard index namespace statement query")
    {
        RecordingTime::Start
    } else {
        RecordingTime::Unknown
    }
}

/// What a measurement is left at if nothing was measured.
fn is_blank(value: &AttributeValue) -> bool {
    let text = value.text.to_lowercase();
    matches!(&*text, "" | "0" | "-1" | "none" | "null" | "undefined" | "unknown" | "[]" | "{}")
}

/// The values of the `failed` observations that follow from their failure. `has_grown` says whether a
/// value is more frequent among all requests than in the baseline.
pub(super) fn find_effects<'a>(
    failed: &[&'a SpanObservation],
    sample: &EvidenceSample,
    has_grown: &dyn Fn(&AttributeValue) -> bool,
) -> BTreeSet<&'a AttributeValue> {
    let mut effects = BTreeSet::<&'a AttributeValue>::new();
    let mut earlier = effects.clone();
    for observation in failed.iter().copied().filter(|each| each.failure.is_some()) {
        effects.extend(observation.attributes.iter().map(|value| &**value));
        earlier.extend(observation.before_failure.iter().map(|value| &**value));
    }
    effects.retain(|value| value.scope != AttributeScope::Resource && !earlier.contains(value));
    if effects.is_empty() {
        return effects;
    }
    let all = sample.baseline.iter().chain(&sample.now);
    let successes = all.filter(|each| each.failure.is_none() && !each.request_failed);
    let usual = successes.flat_map(|each| &each.attributes).map(|value| &**value);
    let usual: BTreeSet<&AttributeValue> = usual.collect();
    // Sorted, so the values of one attribute are neighbours.
    let usual = Vec::from_iter(usual);
    effects.retain(|value| {
        let (Ok(at) | Err(at)) = usual.binary_search_by(|other| (**other).cmp(value));
        let nearby = &usual[at.saturating_sub(2)..usual.len().min(at + 2)];
        let is_usual = nearby.contains(value);
        let choices = nearby.iter().filter(|other| other.is_same_attribute(value)).count();
        match recording_time(value) {
            RecordingTime::Start => false,
            RecordingTime::End => true,
            // Failures cannot change how often their condition occurs.
            RecordingTime::Unknown if is_blank(value) => !is_usual || has_grown(value),
            // A new coupon is one of many. A state has one value on success, or none.
            RecordingTime::Unknown => !is_usual && choices <= 1,
        }
    });
    effects
}
