//! Reads a comparison: `key=value`, and the ways in which Lucene, Datadog and SQL write one.

use clew_traceql::Intrinsic;

use crate::keys::is_short_key;
use crate::scan::{
    SyntaxMistake, TextKind, split_column, split_key, split_quoted_key, split_unquoted_value,
};
use crate::sql::split_sql_test;
use crate::values::{
    OPERATOR_HINT, Parsed, ValueTest, skip_value, split_lucene_test, split_operator, split_test,
};

/// Operators of other query languages, which are refused with a hint.
const FOREIGN_OPERATORS: [&str; 6] = ["~=", "~*", "~ ", "^=", "$=", "*="];

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Comparison<'a> {
    pub(crate) key: &'a str,
    pub(crate) test: ValueTest,
    pub(crate) notation: ComparisonNotation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ComparisonNotation {
    /// `key=value`
    Operator,
    /// `key:value`
    Colon,
    /// `key: value` and `key LIKE value`, which also occur in messages and statements.
    Prose,
}

pub(crate) fn split_comparison(text: &str, text_kind: TextKind) -> Parsed<'_, Comparison<'_>> {
    let parsed = split_existence(text)
        .or_else(|| split_with_operator(text))
        .or_else(|| split_with_colon(text))
        .or_else(|| split_with_spaced_colon(text, text_kind))
        .or_else(|| split_with_keyword(text, text_kind))?;
    Some(parsed.map(|(mut comparison, rest)| {
        let rest = append_time_unit(&mut comparison, rest).unwrap_or(rest);
        (comparison, rest)
    }))
}

fn with_key<'a>(
    key: &'a str,
    notation: ComparisonNotation,
    test: Parsed<'a, ValueTest>,
) -> Parsed<'a, Comparison<'a>> {
    Some(test?.map(|(test, rest)| (Comparison { key, test, notation }, rest)))
}

/// Whether it is more likely a key than a word.
fn is_known_key(key: &str) -> bool {
    is_short_key(key) || key.starts_with('@') || key.trim_end_matches('.').contains('.')
}

/// Lucene's `_exists_:key`.
fn split_existence(text: &str) -> Parsed<'_, Comparison<'_>> {
    let (test, rest) = match text.strip_prefix("_missing_:") {
        Some(rest) => (ValueTest::exists().negated(), rest),
        None => (ValueTest::exists(), text.strip_prefix("_exists_:")?),
    };
    let (key, rest) = split_column(rest.trim_start())?;
    with_key(key, ComparisonNotation::Operator, Some(Ok((test, rest))))
}

fn split_with_operator(text: &str) -> Parsed<'_, Comparison<'_>> {
    let (key, after_key) = split_column(text)?;
    // `duration:>1s` is a comparison, but `error: <nil>` is none.
    let bare = key.strip_suffix(':').filter(|_| text.starts_with(key));
    let (key, rest) = bare.map_or((key, after_key.trim_start()), |key| (key, after_key));
    let Some((operator, operand)) = split_operator(rest) else {
        let operand = FOREIGN_OPERATORS.iter().find_map(|operator| rest.strip_prefix(operator))?;
        let rest = skip_value(operand.trim_start());
        return is_known_key(key).then_some(Err(SyntaxMistake { hint: OPERATOR_HINT, rest }));
    };
    // Not `List<String>` or `Cart.<init>` in a stack trace.
    let (type_argument, after) = split_key(&rest[1..], false).unwrap_or_default();
    if after_key.starts_with('<') && !type_argument.is_empty() && after.starts_with(['>', '<', ','])
    {
        return None;
    }
    with_key(key, ComparisonNotation::Operator, split_test(operator, operand))
}

fn split_with_colon(text: &str) -> Parsed<'_, Comparison<'_>> {
    let mut scoped = Intrinsic::all().filter_map(Intrinsic::scoped_name);
    let intrinsic = scoped.find_map(|name| Some((name, text.strip_prefix(name)?)));
    // With double quotes, it would be a member of pasted JSON.
    let quoted = || split_quoted_key(text).filter(|_| text.starts_with('`'));
    let (key, rest) = intrinsic.or_else(|| split_key(text, false)).or_else(quoted)?;
    // Not a URL, a path of Windows, or a name in C++.
    let is_path =
        |rest: &str| rest.starts_with('\\') && (key.len() == 1 || !rest.starts_with("\\/"));
    let is_value =
        |rest: &&str| !rest.starts_with("//") && !rest.starts_with(':') && !is_path(rest);
    with_key(
        key,
        ComparisonNotation::Colon,
        split_lucene_test(rest.strip_prefix(':').filter(is_value)?),
    )
}

/// `service: cart`, but not `TimeoutError: upstream`.
fn split_with_spaced_colon(text: &str, text_kind: TextKind) -> Parsed<'_, Comparison<'_>> {
    let (key, rest) = split_key(text, false)?;
    let rest = rest.trim_start().strip_prefix(':')?.strip_prefix(' ')?.trim_start();
    let (operator, rest) =
        split_operator(rest).filter(|_| is_short_key(key)).unwrap_or(("=", rest));
    let (test, rest) = split_test(operator, rest)?.ok()?;
    let is_flag = test.single().is_some_and(|(_, value)| value.text.parse::<bool>().is_ok());
    let lower = key.to_lowercase();
    let names_error =
        ["error", "exception"].iter().any(|suffix| lower.ends_with(suffix)) && !is_flag;
    (is_short_key(key) || text_kind == TextKind::Conditions && !names_error)
        .then_some(Ok((Comparison { key, test, notation: ComparisonNotation::Prose }, rest)))
}

fn split_with_keyword(text: &str, text_kind: TextKind) -> Parsed<'_, Comparison<'_>> {
    let (key, rest) = split_column(text)?;
    with_key(key, ComparisonNotation::Prose, split_sql_test(rest, text_kind, is_known_key(key)))
}

/// Takes the unit of `duration > 2 sec` from `rest`.
fn append_time_unit<'a>(comparison: &mut Comparison<'_>, rest: &'a str) -> Option<&'a str> {
    let ValueTest::Compare(_, value) = &mut comparison.test else { return None };
    let (word, rest) = split_unquoted_value(rest.trim_start());
    let is_duration = comparison.key.to_lowercase().ends_with("duration");
    let is_number = !value.is_quoted && value.text.parse::<f64>().is_ok();
    value.text.push_str(time_unit(word).filter(|_| is_duration && is_number)?);
    Some(rest)
}

/// A unit of time as TraceQL writes it.
pub(crate) fn time_unit(word: &str) -> Option<&str> {
    match word {
        "ns" | "us" | "µs" | "ms" => Some(word),
        "s" | "sec" | "secs" | "second" | "seconds" => Some("s"),
        "m" | "min" | "mins" | "minute" | "minutes" => Some("m"),
        "h" | "hour" | "hours" => Some("h"),
        _ => None,
    }
}
