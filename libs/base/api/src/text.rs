//! Parts of responses as text for people. Anybody who can send a span chooses its texts, so neither
//! a terminal nor a renderer of Markdown may obey them.

use std::fmt;

use crate::changes::Release;
use crate::diagnose::{CauseImpact, CauseUnit, RequestMetric};
use crate::figure::format_share;
use crate::variant_name;

/// Control characters, line separators, and the characters that reorder bidirectional text.
pub fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text on one line, with controls written as `\n` or `\u{1b}`.
pub fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match is_control(character) {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    escaped
}

/// Markdown for the text, for any place but a table or the beginning of a block.
///
/// Words that might mean something become code spans. Backslashes would not do: issue trackers find
/// mentions and addresses after they have removed those.
pub fn escape_markdown(text: &str) -> String {
    let escape_word = |word: &str| {
        let (before, rest) = word.split_at(usize::from(word.starts_with('(')));
        let (core, after) = rest.split_at(rest.trim_end_matches([',', ';', ':', '.', ')']).len());
        let is_number = core.chars().all(|each| each.is_ascii_digit() || ".:".contains(each));
        let is_plain = core.chars().all(|each| each.is_alphanumeric() || "-/%'\"".contains(each));
        match is_number || is_plain || ["->", "="].contains(&core) {
            true => word.to_owned(),
            false => format!("{before}{}{after}", markdown_code(core)),
        }
    };
    let (words, mut escaped) = (Vec::from_iter(text.split_whitespace()), Vec::new());
    let mut rest = &words[..];
    while let Some(first) = rest.first() {
        let (phrase, others) = rest.split_at(quoted_words(rest).unwrap_or(1));
        match phrase.iter().all(|word| escape_word(word) == **word) {
            true => escaped.push(phrase.join(" ")),
            false if phrase.len() == 1 => escaped.push(escape_word(first)),
            // A space is not plain, so this makes one code span.
            false => escaped.push(escape_word(&phrase.join(" "))),
        }
        rest = others;
    }
    escaped.join(" ")
}

/// The number of words in the quotation with which some words begin. It may have quoted names inside.
fn quoted_words(words: &[&str]) -> Option<usize> {
    words.first()?.trim_start_matches('(').strip_prefix('"')?;
    let mut quotes = 0;
    let last = words.iter().position(|word| {
        quotes += word.matches('"').count();
        quotes.is_multiple_of(2) && word.trim_end_matches([',', ';', ':', '.', ')']).ends_with('"')
    });
    last.map(|last| last + 1)
}

/// The text as one code span.
pub fn markdown_code(text: &str) -> String {
    let backticks = text.split(|character| character != '`').map(str::len).max().unwrap_or(0);
    let (fence, padding) = ("`".repeat(backticks + 1), if backticks > 0 { " " } else { "" });
    format!("{fence}{padding}{}{padding}{fence}", escape_controls(text))
}

/// Joins the parts that are not empty, each after its prefix.
pub fn join_parts(parts: &[(&str, &str)], separator: &str) -> String {
    let given = parts.iter().filter(|(_, text)| !text.is_empty());
    Vec::from_iter(given.map(|(prefix, text)| format!("{prefix}{text}"))).join(separator)
}

pub fn format_value(value: f64, unit: CauseUnit) -> String {
    match unit {
        CauseUnit::Rate => format_share(value),
        CauseUnit::Ms if value >= 10_000.0 => format!("{:.0} s", value / 1000.0),
        CauseUnit::Ms if value >= 1_000.0 => format!("{:.2} s", value / 1000.0),
        CauseUnit::Ms if value >= 10.0 => format!("{value:.0} ms"),
        CauseUnit::Ms => format!("{value:.1} ms"),
        _ => format!("{:.0}", value.round()),
    }
}

/// A duration in whole minutes, such as `2 h 5 min`.
pub fn format_minutes(seconds: u64) -> String {
    match (seconds / 3_600, seconds / 60 % 60) {
        (0, minutes) => format!("{minutes} min"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

/// Such as `web GET /cart: p50 41 ms -> 1.80 s (over 70 requests)`.
impl fmt::Display for CauseImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figure = match self.figure {
            RequestMetric::ErrorRate => "failures".to_owned(),
            RequestMetric::RejectedRate => "rejections".to_owned(),
            RequestMetric::PerMinute => "requests a minute".to_owned(),
            other => variant_name(other),
        };
        let counted = if self.figure == RequestMetric::Lag { "messages" } else { "requests" };
        let name = join_parts(&[("", &self.service), ("", &self.operation)], " ");
        let [from, to] = [self.from, self.to].map(|value| format_value(value, self.unit));
        let part = self.failed.map_or_else(|| "over".to_owned(), |failed| format!("{failed} of"));
        write!(f, "{name}: {figure} {from} -> {to} ({part} {} {counted})", self.requests)
    }
}

/// Such as `catalog 2.2.4 -> 2.3.0`.
impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let versions = join_parts(&[("", &self.previous_version), ("", &self.version)], " -> ");
        f.write_str(&join_parts(&[("", &self.service), ("", &versions)], " "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_in_markdown() {
        let plain = "cart's GET /cart got slower (4.7 ms -> 1.2 s) at 02:40, after release 2.3.0.";
        for (text, markdown) in [
            (plain, plain),
            ("<!channel> (@all), www.a.example", "`<!channel>` (`@all`), `www.a.example`"),
            ("![a](//b) *c* &amp;", "`![a](//b`) `*c*` `&amp`;"),
            ("a\n\n# b\x1b[2J \\", "a `#` `b\\u{1b}[2J` `\\`"),
            (
                r#"in "SELECT * FROM "t" WHERE "t"."id" = $1", with E ("no funds")"#,
                r#"in `"SELECT * FROM "t" WHERE "t"."id" = $1"`, with E ("no funds")"#,
            ),
            ("\"open *a*", "\"open `*a*`"),
            ("`a``<b>", "``` `a``<b> ```"),
        ] {
            assert_eq!(escape_markdown(text), markdown);
        }
    }
}
