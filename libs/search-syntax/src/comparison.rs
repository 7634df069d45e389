//! Reads a comparison: `key=value`, and the ways in which Lucene, Datadog and SQL write one.

use clew_traceql::Intrinsic;
use clew_traceql::conditions::escape_regex;

use crate::keys::is_short_key;
use crate::lexer::{TextKind, split_key, split_quoted, split_unquoted_value, split_while};

/// Longer ones first, so that the first that fits is the longest.
const OPERATORS: [&str; 9] = ["!=", "=~", "!~", "<=", ">=", "==", "<", ">", "="];

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Comparison<'a> {
    pub(crate) key: &'a str,
    pub(crate) test: ValueTest,
    pub(crate) notation: Notation,
    /// As in `key NOT IN (a, b)`.
    pub(crate) is_negated: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ValueTest {
    /// With an operator as TraceQL writes it. One of the values must pass.
    Compare(&'static str, Vec<ComparedValue>),
    /// The lower and the upper bound, each with its operator.
    Range([(&'static str, ComparedValue); 2]),
    /// An array in JSON: its text, and its elements.
    Array(ComparedValue, Vec<ComparedValue>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notation {
    /// `key=value`
    Operator,
    /// `key:value`
    Colon,
    /// `key: value` and `key LIKE value`, which also occur in messages and statements.
    Prose,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ComparedValue {
    pub(crate) text: String,
    pub(crate) is_quoted: bool,
}

impl ComparedValue {
    fn bare(text: &str) -> ComparedValue {
        ComparedValue { text: text.to_owned(), is_quoted: false }
    }

    const fn quoted(text: String) -> ComparedValue {
        ComparedValue { text, is_quoted: true }
    }

    fn is_wildcard(&self) -> bool {
        !self.is_quoted && self.text == "*"
    }
}

impl ValueTest {
    fn exists() -> ValueTest {
        ValueTest::Compare("=", vec![ComparedValue::bare("*")])
    }

    pub(crate) const fn value_count(&self) -> usize {
        match self {
            ValueTest::Compare(_, values) | ValueTest::Array(_, values) => values.len(),
            ValueTest::Range(bounds) => bounds.len(),
        }
    }

    /// Its operator and its value, if it has just one.
    pub(crate) fn single(&self) -> Option<(&'static str, &ComparedValue)> {
        match self {
            ValueTest::Compare(operator, values) if values.len() == 1 => {
                Some((operator, &values[0]))
            }
            _ => None,
        }
    }
}

pub(crate) fn split_comparison(text: &str, text_kind: TextKind) -> Option<(Comparison<'_>, &str)> {
    let (mut comparison, rest) = split_existence(text)
        .or_else(|| split_with_symbol(text))
        .or_else(|| split_with_spaced_colon(text, text_kind))
        .or_else(|| split_with_keyword(text, text_kind))?;
    let rest = append_time_unit(&mut comparison, rest).unwrap_or(rest);
    Some((comparison, rest))
}

/// Lucene's `_exists_:key`.
fn split_existence(text: &str) -> Option<(Comparison<'_>, &str)> {
    let (prefix, is_negated) = [("_exists_:", false), ("_missing_:", true)]
        .into_iter()
        .find(|(prefix, _)| text.starts_with(prefix))?;
    let (key, rest) = split_key(text[prefix.len()..].trim_start(), true)?;
    let test = ValueTest::exists();
    Some((Comparison { key, test, notation: Notation::Operator, is_negated }, rest))
}

fn split_with_symbol(text: &str) -> Option<(Comparison<'_>, &str)> {
    let (key, rest) = split_key(text, true)?;
    // `duration:>1s` is a comparison, but `error: <nil>` is none.
    let (key, rest) = key.strip_suffix(':').map_or((key, rest.trim_start()), |key| (key, rest));
    let (key, notation, (test, rest)) = match split_operator(rest) {
        Some((operator, rest)) => (key, Notation::Operator, split_test(operator, rest)?),
        None => {
            let mut scoped = Intrinsic::all().filter_map(Intrinsic::scoped_name);
            let intrinsic = scoped.find_map(|name| Some((name, text.strip_prefix(name)?)));
            let (key, rest) = intrinsic.or_else(|| split_key(text, false))?;
            // Not a URL, a path of Windows, or a name in C++.
            let is_value = |rest: &&str| !rest.starts_with("//") && !rest.starts_with(['\\', ':']);
            (key, Notation::Colon, split_test("=", rest.strip_prefix(':').filter(is_value)?)?)
        }
    };
    Some((Comparison { key, test, notation, is_negated: false }, rest))
}

fn split_operator(text: &str) -> Option<(&'static str, &str)> {
    let operator = OPERATORS.into_iter().find(|operator| text.starts_with(operator))?;
    Some((if operator == "==" { "=" } else { operator }, text[operator.len()..].trim_start()))
}

/// `service: cart`, but not `TimeoutError: upstream`.
fn split_with_spaced_colon(text: &str, text_kind: TextKind) -> Option<(Comparison<'_>, &str)> {
    let (key, rest) = split_key(text, false)?;
    let rest = rest.trim_start().strip_prefix(':')?.strip_prefix(' ')?.trim_start();
    let (operator, rest) =
        split_operator(rest).filter(|_| is_short_key(key)).unwrap_or(("=", rest));
    let (test, rest) = split_test(operator, rest)?;
    let is_flag = test.single().is_some_and(|(_, value)| value.text.parse::<bool>().is_ok());
    let lower = key.to_lowercase();
    let names_error =
        ["error", "exception"].iter().any(|suffix| lower.ends_with(suffix)) && !is_flag;
    (is_short_key(key) || text_kind == TextKind::Conditions && !names_error)
        .then_some((Comparison { key, test, notation: Notation::Prose, is_negated: false }, rest))
}

/// The operators of SQL. In a message, they need capitals.
fn split_with_keyword(text: &str, text_kind: TextKind) -> Option<(Comparison<'_>, &str)> {
    let (key, rest) = split_key(text, true)?;
    let split_keyword = |text| {
        let (space, text) = split_while(text, char::is_whitespace);
        let (word, rest) = split_while(text, |c| c.is_ascii_alphabetic());
        let upper = word.to_ascii_uppercase();
        let is_whole = rest.chars().next().is_none_or(|c| c.is_whitespace() || "([)".contains(c));
        let has_right_case = text_kind == TextKind::Conditions || upper == word;
        (!space.is_empty() && is_whole && has_right_case).then_some((upper, rest))
    };
    let (first, rest) = split_keyword(rest)?;
    let is_negated = first == "NOT";
    let (keyword, rest) = if is_negated { split_keyword(rest)? } else { (first, rest) };
    let operand = rest.trim_start();
    let matching = |to_pattern: &dyn Fn(&str) -> String| {
        let (value, rest) = split_value(operand)?;
        Some((ValueTest::Compare("=~", vec![ComparedValue::quoted(to_pattern(&value.text))]), rest))
    };
    let (test, rest) = match keyword.as_str() {
        "EXISTS" => (ValueTest::exists(), rest),
        "IN" => {
            split_list(operand).map(|(values, rest)| (ValueTest::Compare("=", values), rest))?
        }
        "BETWEEN" => {
            let (lower, rest) = split_value(operand)?;
            let (_, rest) = split_keyword(rest).filter(|(word, _)| word == "AND")?;
            let (upper, rest) = split_value(rest.trim_start())?;
            (ValueTest::Range([(">=", lower), ("<=", upper)]), rest)
        }
        "CONTAINS" => matching(&|text| format!("(?i).*{}.*", escape_regex(text)))?,
        "LIKE" => matching(&like_pattern)?,
        "ILIKE" => matching(&|text| format!("(?i){}", like_pattern(text)))?,
        "REGEXP" => matching(&|text| format!(".*(?:{text}).*"))?,
        _ => return None,
    };
    Some((Comparison { key, test, notation: Notation::Prose, is_negated }, rest))
}

fn like_pattern(text: &str) -> String {
    escape_regex(text).replace('%', ".*").replace('_', ".")
}

/// What follows an operator.
fn split_test<'a>(operator: &'static str, text: &'a str) -> Option<(ValueTest, &'a str)> {
    let several = || {
        let alternatives =
            split_list(text).filter(|(values, _)| values.len() > 1 && text.starts_with('('));
        alternatives
            .map(|(values, rest)| (ValueTest::Compare("=", values), rest))
            .or_else(|| split_range(text))
            .or_else(|| split_array(text))
    };
    (operator == "=").then(several).flatten().or_else(|| {
        split_value(text).map(|(value, rest)| (ValueTest::Compare(operator, vec![value]), rest))
    })
}

fn split_value(text: &str) -> Option<(ComparedValue, &str)> {
    if let Some((text, rest)) = split_quoted(text) {
        return Some((ComparedValue::quoted(text), rest));
    }
    let (bare, rest) = split_unquoted_value(text);
    let text = bare.strip_suffix([',', ';']).filter(|text| !text.is_empty()).unwrap_or(bare);
    (!text.is_empty()).then(|| (ComparedValue::bare(text), rest))
}

/// A value between brackets. Another bracket ends it, so that no text is read more than a few times.
fn split_element(text: &str) -> Option<(ComparedValue, &str)> {
    let text = text.trim_start();
    if let Some((text, rest)) = split_quoted(text) {
        return Some((ComparedValue::quoted(text), rest.trim_start()));
    }
    let (bare, rest) = split_while(text, |c| !c.is_whitespace() && !",()[]".contains(c));
    (!bare.is_empty()).then(|| (ComparedValue::bare(bare), rest.trim_start()))
}

/// `(a OR b)`, `(a, b)` or `[a, b]`
fn split_list(text: &str) -> Option<(Vec<ComparedValue>, &str)> {
    let close = if text.starts_with('(') { ')' } else { ']' };
    let (mut values, mut rest) = (Vec::new(), text.strip_prefix(['(', '['])?);
    loop {
        let (value, after) = split_element(rest)?;
        values.push(value);
        if let Some(after) = after.strip_prefix(close) {
            return Some((values, after));
        }
        let (word, after_word) = split_while(after, |c| c.is_alphabetic() || c == '|');
        let is_or = word.eq_ignore_ascii_case("OR") || word == "||";
        rest = after.strip_prefix(',').or(is_or.then_some(after_word))?;
    }
}

/// Lucene's `[400 TO 499]`. A brace excludes its bound, and `*` stands for none.
fn split_range(text: &str) -> Option<(ValueTest, &str)> {
    let above = if text.starts_with('[') { ">=" } else { ">" };
    let (lower, rest) = split_element(text.strip_prefix(['[', '{'])?)?;
    let (_, rest) = rest.split_at_checked(3).filter(|(to, _)| to.eq_ignore_ascii_case("TO "))?;
    let (upper, rest) = split_while(rest.trim_start(), |c| !c.is_whitespace() && !"]}".contains(c));
    let ((upper, _), rest) = (split_element(upper)?, rest.trim_start());
    let below = if rest.starts_with(']') { "<=" } else { "<" };
    let test = match (lower.is_wildcard(), upper.is_wildcard()) {
        (true, true) => ValueTest::exists(),
        (true, false) => ValueTest::Compare(below, vec![upper]),
        (false, true) => ValueTest::Compare(above, vec![lower]),
        (false, false) => ValueTest::Range([(above, lower), (below, upper)]),
    };
    Some((test, rest.strip_prefix([']', '}'])?))
}

/// `["a", "b"]`, as an array is shown.
fn split_array(text: &str) -> Option<(ValueTest, &str)> {
    let (elements, rest) = split_list(text).filter(|_| text.starts_with('['))?;
    let whole = ComparedValue::quoted(text[..text.len() - rest.len()].to_owned());
    // Not `[::1]:80`.
    split_unquoted_value(rest).0.is_empty().then_some((ValueTest::Array(whole, elements), rest))
}

/// Takes the unit of `duration > 2 sec` from `rest`.
fn append_time_unit<'a>(comparison: &mut Comparison<'_>, rest: &'a str) -> Option<&'a str> {
    let ValueTest::Compare(_, values) = &mut comparison.test else { return None };
    let value =
        values.first_mut().filter(|value| !value.is_quoted && value.text.parse::<f64>().is_ok())?;
    let (word, rest) = split_unquoted_value(rest.trim_start());
    let unit = time_unit(word).filter(|_| comparison.key.to_lowercase().ends_with("duration"))?;
    value.text.push_str(unit);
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
