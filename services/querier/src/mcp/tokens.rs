//! Estimates how many tokens a text has for a language model, and shortens values to fit.

use serde_json::Value;

/// Ever stricter limits for a value: the tokens of each text in it, and the entries of each list.
const SHORTENING_STEPS: [(usize, usize); 5] = [(500, 200), (150, 200), (150, 20), (50, 8), (20, 3)];

/// An estimate that is too high rather than too low. A fixed number of bytes per token would not
/// do: words have about four, but IDs two, and rare scripts one.
pub(super) fn estimate_tokens(text: &str) -> usize {
    quarter_tokens(text).map(|(_, quarters)| quarters).sum::<usize>().div_ceil(4)
}

/// The position of each character, and its cost in quarters of a token.
fn quarter_tokens(text: &str) -> impl Iterator<Item = (usize, usize)> {
    let is_vowel = |letter: char| "aeiouy".contains(letter.to_ascii_lowercase());
    let mut last = '\n';
    text.char_indices().map(move |(at, next)| {
        let previous = std::mem::replace(&mut last, next);
        let quarters = match next {
            _ if !next.is_ascii() => 4 * next.len_utf8(),
            // Letters that can be pronounced are likely to be part of a word.
            'a'..='z' if previous.is_ascii_alphabetic() && is_vowel(previous) != is_vowel(next) => {
                1
            }
            'a'..='z' if previous.is_ascii_alphabetic() => 3,
            'a'..='z' if matches!(previous, ' ' | '_' | '.') => 1,
            '0'..='9' if previous.is_ascii_digit() => 3,
            '"' | ':' | ',' if previous.is_ascii_punctuation() => 1,
            _ => 4,
        };
        (at, quarters)
    })
}

/// The longest beginning of a text that has at most `tokens` as a JSON string.
pub(super) fn prefix_within(text: &str, tokens: usize) -> &str {
    let mut sum = 0;
    let mut costs = quarter_tokens(text);
    let end = costs.find(|(at, quarters)| {
        sum += match text.as_bytes()[*at] {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 8,
            ..b' ' => 24,
            _ => *quarters,
        };
        sum > 4 * tokens
    });
    end.map_or(text, |(at, _)| &text[..at])
}

/// Cuts a text after `tokens`, and says how much is missing.
pub(super) fn shorten_text(text: &str, tokens: usize) -> String {
    let kept = prefix_within(text, tokens);
    match text[kept.len()..].chars().count() {
        0 => text.to_owned(),
        more => format!("{kept}…[{more} more characters]"),
    }
}

/// For a name that many rows repeat. They are only cut to the size of a response after all are made.
pub(super) fn shorten_name(name: &str) -> String {
    const NAME_TOKENS_MAX: usize = 120;
    shorten_text(name, NAME_TOKENS_MAX)
}

/// Shortens the texts and lists in a value until it has at most `tokens`.
pub(super) fn shorten_value(value: &Value, tokens: usize) -> Value {
    let mut attempts =
        SHORTENING_STEPS.iter().map(|(text, entries)| shorten_parts(value, *text, *entries));
    let fitting = attempts.find(|value| estimate_tokens(&value.to_string()) <= tokens);
    fitting.unwrap_or_else(|| shorten_text(&value.to_string(), tokens / 2).into())
}

fn shorten_parts(value: &Value, text_tokens: usize, entries_max: usize) -> Value {
    let shorten = |value| shorten_parts(value, text_tokens, entries_max);
    let marker = |count: usize, kept: usize| {
        (count > kept).then(|| Value::from(format!("…[{} more entries]", count - kept)))
    };
    match value {
        Value::String(text) => shorten_text(text, text_tokens).into(),
        Value::Array(list) => {
            let kept = list.iter().take(entries_max).map(shorten);
            kept.chain(marker(list.len(), entries_max)).collect()
        }
        Value::Object(fields) => {
            // The fields of Clew's own objects always stay. Only attributes can be more.
            let fields_max = entries_max.max(32);
            let kept = fields.iter().take(fields_max);
            let kept = kept.map(|(name, value)| (shorten_text(name, text_tokens), shorten(value)));
            kept.chain(marker(fields.len(), fields_max).map(|more| ("…".to_owned(), more)))
                .collect()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    proptest! {
        #[test]
        fn any_value_fits(text in "(?s).{0,900}", copies in 0..40usize, tokens in 100..1500usize) {
            let value = json!({ &text: vec![json!([&text, { "a": &text }]); copies] });
            prop_assert!(estimate_tokens(&shorten_value(&value, tokens).to_string()) <= tokens);
        }
    }
}
