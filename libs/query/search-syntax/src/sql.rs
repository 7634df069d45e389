//! Reads the comparisons that SQL writes with a keyword, such as `key NOT IN (a, b)`.

use crate::numbers::is_number;
use crate::scan::{SyntaxMistake, TextKind, split_while};
use crate::spellings::part_pattern;
use crate::values::{
    ComparedValue, Parsed, ValueTest, numbers_with_places, skip_value, split_alternatives,
    split_value,
};

const VALUE_HINT: &str = "a value has to follow";

/// Reads what follows a key. Keywords are ordinary words, too, so in a message they need capitals.
/// `is_known_key` says whether the key can hardly be a word.
pub(crate) fn split_sql_test(
    text: &str,
    text_kind: TextKind,
    is_known_key: bool,
) -> Parsed<'_, ValueTest> {
    let split_keyword = |text| split_keyword(text, text_kind);
    let (first, after_first) = split_keyword(text)?;
    let is_negated = first == "NOT";
    let (keyword, rest) =
        if is_negated { split_keyword(after_first)? } else { (first, after_first) };
    let has_capitals = !text[..text.len() - rest.len()].contains(char::is_lowercase);
    let skip = |word: &str| split_keyword(rest).filter(|next| next.0 == word).map(|next| next.1);
    let matching = |text, before: &str, after: &str| {
        let pattern = |value: &str| format!("{before}{}{after}", part_pattern(value));
        split_operand(text, |value| ValueTest::matches(pattern(value)))
    };
    let (test, hint) = match keyword.as_str() {
        "EXISTS" => (Some((ValueTest::exists(), rest)), ""),
        // Nearly every span lacks an attribute `user`, so "user is null" has to remain a message.
        "IS" if is_known_key || has_capitals && text_kind == TextKind::Conditions => {
            let (operand, is_not) = skip("NOT").map_or((rest, false), |rest| (rest, true));
            (split_is(operand, is_not, has_capitals), "write IS NULL or IS NOT NULL")
        }
        "IN" => (split_alternatives(rest.trim_start()), "write a list as IN (a, b)"),
        "BETWEEN" => (split_between(rest, text_kind), "write a range as BETWEEN 1 AND 5"),
        "CONTAINS" => (matching(rest, "(?i).*", ".*"), VALUE_HINT),
        "STARTSWITH" => (matching(rest, "", ".*"), VALUE_HINT),
        "STARTS" => (matching(skip("WITH")?, "", ".*"), VALUE_HINT),
        "ENDSWITH" => (matching(rest, ".*", ""), VALUE_HINT),
        "ENDS" => (matching(skip("WITH")?, ".*", ""), VALUE_HINT),
        "LIKE" => (split_operand(rest, |pattern| like("", pattern)), VALUE_HINT),
        "ILIKE" => (split_operand(rest, |pattern| like("(?i)", pattern)), VALUE_HINT),
        "REGEXP" | "RLIKE" => {
            (split_operand(rest, |of| ValueTest::matches(format!(".*(?:{of}).*"))), VALUE_HINT)
        }
        _ => return None,
    };
    match test {
        Some((test, rest)) => Some(Ok((if is_negated { test.negated() } else { test }, rest))),
        None => (has_capitals && is_known_key)
            .then(|| Err(SyntaxMistake { hint, rest: skip_value(rest.trim_start()) })),
    }
}

/// The next word, in capitals.
fn split_keyword(text: &str, text_kind: TextKind) -> Option<(String, &str)> {
    let (space, text) = split_while(text, char::is_whitespace);
    let (word, rest) = split_while(text, |c| c.is_ascii_alphabetic());
    let upper = word.to_ascii_uppercase();
    let is_whole = rest.chars().next().is_none_or(|c| c.is_whitespace() || "([);".contains(c));
    let has_right_case = text_kind == TextKind::Conditions || upper == word;
    (!space.is_empty() && is_whole && has_right_case).then_some((upper, rest))
}

fn split_operand(text: &str, test: impl Fn(&str) -> ValueTest) -> Option<(ValueTest, &str)> {
    split_value(text.trim_start()).map(|(value, rest)| (test(&value.text), rest))
}

/// What follows `IS` or `IS NOT`. Only in capitals may it be any value.
fn split_is(text: &str, is_not: bool, has_capitals: bool) -> Option<(ValueTest, &str)> {
    let (value, rest) = split_value(text.trim_start())?;
    let operator = if is_not { "!=" } else { "=" };
    let test = match value.text.to_ascii_uppercase().as_str() {
        "NULL" | "NIL" if !value.is_quoted => {
            ValueTest::Compare(operator, ComparedValue::bare("nil"))
        }
        "EMPTY" if !value.is_quoted => {
            ValueTest::Compare(operator, ComparedValue::quoted(String::new()))
        }
        "DISTINCT" => return None,
        "TRUE" | "FALSE" => ValueTest::Compare(operator, value),
        _ => has_capitals.then_some(ValueTest::Compare(operator, value))?,
    };
    Some((test, rest))
}

fn split_between(text: &str, text_kind: TextKind) -> Option<(ValueTest, &str)> {
    let (lower, rest) = split_value(text.trim_start())?;
    let (_, rest) = split_keyword(rest, text_kind).filter(|(word, _)| word == "AND")?;
    let (upper, rest) = split_value(rest.trim_start())?;
    Some((ValueTest::Range([(">=", lower), ("<=", upper)]), rest))
}

fn like(flags: &str, pattern: &str) -> ValueTest {
    let (mut regex, mut characters) = (flags.to_owned(), pattern.chars().peekable());
    while let Some(character) = characters.next() {
        let escaped = characters.next_if(|next| character == '\\' && "%_".contains(*next));
        regex += &match (character, escaped) {
            ('%', _) => ".*".to_owned(),
            ('_', _) => ".".to_owned(),
            _ => part_pattern(&escaped.unwrap_or(character).to_string()),
        };
    }
    // `5%` and `5__` are also meant for attributes that are numbers.
    let numbers = match pattern.strip_suffix('%').filter(|digits| is_number(digits)) {
        Some(digits) => Some(ValueTest::Compare("=", ComparedValue::bare(&format!("{digits}*")))),
        None => numbers_with_places(pattern, '_'),
    };
    ValueTest::matches(regex).or(numbers)
}
