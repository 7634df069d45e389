//! Reads what follows the operator of a comparison: a value, a range, an array, or a group such as
//! `(>=400 AND <500)`.

use clew_traceql::conditions::escape_regex;

use crate::numbers::is_number;
use crate::scan::{SyntaxMistake, split_quoted, split_unquoted_value, split_while};

/// Each spelling with its operator in TraceQL. Longer ones first, so that the first that fits is the
/// longest.
const OPERATORS: [(&str, &str); 12] = [
    ("===", "="),
    ("!==", "!="),
    ("!=", "!="),
    ("<>", "!="),
    ("=~", "=~"),
    ("!~", "!~"),
    ("<=", "<="),
    (">=", ">="),
    ("==", "="),
    ("<", "<"),
    (">", ">"),
    ("=", "="),
];

/// The characters that Lucene and Datadog escape with a backslash.
const ESCAPED: &str = "+-=&|><!(){}[]^\"~*?:\\/ ";

/// The deepest nesting of brackets in a value. It also bounds how often a text is scanned.
const DEPTH_MAX: usize = 6;

pub(crate) const OPERATOR_HINT: &str =
    "the operators are =, !=, <, <=, >, >=, =~ and !~. To search for these characters, use quotes";
const GROUP_HINT: &str = "write several values as (a OR b) or (>=1 AND <5), and a range as \
    [1 TO 5]. To search for brackets, use quotes";

/// What was read and the rest, or a mistake. `None` if the text is something else altogether.
pub(crate) type Parsed<'a, T> = Option<Result<(T, &'a str), SyntaxMistake<'a>>>;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ValueTest {
    /// With an operator as TraceQL writes it.
    Compare(&'static str, ComparedValue),
    /// The lower and the upper bound, each with its operator.
    Range([(&'static str, ComparedValue); 2]),
    /// An array in JSON: its text, and its elements.
    Array(ComparedValue, Vec<ComparedValue>),
    Any(Vec<ValueTest>),
    All(Vec<ValueTest>),
    Not(Box<ValueTest>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ComparedValue {
    pub(crate) text: String,
    pub(crate) is_quoted: bool,
}

impl ComparedValue {
    pub(crate) fn bare(text: &str) -> ComparedValue {
        ComparedValue { text: text.to_owned(), is_quoted: false }
    }

    pub(crate) const fn quoted(text: String) -> ComparedValue {
        ComparedValue { text, is_quoted: true }
    }

    fn is_wildcard(&self) -> bool {
        !self.is_quoted && self.text == "*"
    }
}

impl ValueTest {
    pub(crate) fn exists() -> ValueTest {
        ValueTest::Compare("=", ComparedValue::bare("*"))
    }

    pub(crate) const fn matches(pattern: String) -> ValueTest {
        ValueTest::Compare("=~", ComparedValue::quoted(pattern))
    }

    pub(crate) fn or(self, other: Option<ValueTest>) -> ValueTest {
        match other {
            Some(other) => ValueTest::Any(vec![self, other]),
            None => self,
        }
    }

    pub(crate) fn negated(self) -> ValueTest {
        ValueTest::Not(Box::new(self))
    }

    pub(crate) fn value_count(&self) -> usize {
        match self {
            ValueTest::Compare(..) => 1,
            ValueTest::Array(_, values) => values.len(),
            ValueTest::Range(bounds) => bounds.len(),
            ValueTest::Any(tests) | ValueTest::All(tests) => {
                tests.iter().map(ValueTest::value_count).sum()
            }
            ValueTest::Not(test) => test.value_count(),
        }
    }

    /// Its operator and its value, if it has just one.
    pub(crate) const fn single(&self) -> Option<(&'static str, &ComparedValue)> {
        match self {
            ValueTest::Compare(operator, value) => Some((*operator, value)),
            _ => None,
        }
    }

    /// Turns `(a OR b)` into `(!=a AND !=b)`. `None` unless it is a list of values.
    fn excluded(self) -> Option<ValueTest> {
        match self {
            ValueTest::Compare("=", value) => Some(ValueTest::Compare("!=", value)),
            ValueTest::Any(tests) => tests
                .into_iter()
                .map(ValueTest::excluded)
                .collect::<Option<_>>()
                .map(ValueTest::All),
            _ => None,
        }
    }
}

pub(crate) fn split_operator(text: &str) -> Option<(&'static str, &str)> {
    let split = |(spelling, operator)| Some((operator, text.strip_prefix(spelling)?.trim_start()));
    OPERATORS.into_iter().find_map(split)
}

/// What follows an operator other than `:`.
pub(crate) fn split_test<'a>(operator: &'static str, text: &'a str) -> Parsed<'a, ValueTest> {
    let several = match operator {
        "=" => split_several(text).or_else(|| split_printed_collection(text)),
        "!=" => split_alternatives(text).and_then(|(test, rest)| Some((test.excluded()?, rest))),
        _ => None,
    };
    if let Some(several) = several {
        return Some(Ok(several));
    }
    if let Some(mistake) = find_mistake(operator, text) {
        return Some(Err(mistake));
    }
    split_value(text).map(|(value, rest)| Ok((ValueTest::Compare(operator, value), rest)))
}

/// What follows the colon of `key:value`, where Lucene's escapes and patterns apply.
pub(crate) fn split_lucene_test(text: &str) -> Parsed<'_, ValueTest> {
    if let Some(several) = split_several(text) {
        return Some(Ok(several));
    }
    if let Some(mistake) = find_mistake("=", text) {
        return Some(Err(mistake));
    }
    let (value, rest) = split_value(text)?;
    if value.is_quoted {
        return Some(Ok((ValueTest::Compare("=", value), rest)));
    }
    let (bare, rest) = split_escaped(text, |text| split_unquoted_value(text).0.len());
    let bare = trim_separator(bare);
    let stem = bare.trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix(['~', '^']);
    if stem.is_some_and(|stem| !stem.is_empty() && stem.chars().all(char::is_alphabetic)) {
        let hint = "there is no fuzzy search, and no boost. Use * for any characters";
        return Some(Err(SyntaxMistake { hint, rest }));
    }
    Some(Ok((lucene_test(bare), rest)))
}

fn lucene_test(bare: &str) -> ValueTest {
    let literal = ValueTest::Compare("=", ComparedValue::bare(bare));
    // A path may also look like a pattern.
    let pattern = bare.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
    if let Some(pattern) = pattern.filter(|of| of.contains(['[', '|', '+']) || of.contains(".*")) {
        return ValueTest::Any(vec![literal, ValueTest::matches(pattern.replace("\\/", "/"))]);
    }
    let is_url = bare.contains(['/', '=']);
    if !bare.contains('\\') && (is_url || !bare.contains('?')) {
        return literal;
    }
    let (mut text, mut pattern, mut has_wildcard) = (String::new(), String::new(), false);
    for (character, is_escaped) in unescaped_characters(bare) {
        let wildcard = match character {
            '*' if !is_escaped => Some(".*"),
            '?' if !is_escaped && !is_url => Some("."),
            _ => None,
        };
        has_wildcard |= wildcard.is_some();
        text.push(character);
        pattern += &wildcard.map_or_else(|| escape_regex(&character.to_string()), str::to_owned);
    }
    match has_wildcard {
        true => ValueTest::matches(pattern).or(numbers_with_places(bare, '?')),
        false => ValueTest::Compare("=", ComparedValue::quoted(text)),
    }
}

/// The numbers that fit `5??`, where `wildcard` stands for a digit.
pub(crate) fn numbers_with_places(pattern: &str, wildcard: char) -> Option<ValueTest> {
    let [first, last] = ["0", "9"].map(|digit| pattern.replace(wildcard, digit));
    let digits = pattern.trim_end_matches(wildcard);
    let is_whole = is_number(digits) && digits.bytes().all(|byte| byte.is_ascii_digit());
    let bounds = [(">=", ComparedValue::bare(&first)), ("<=", ComparedValue::bare(&last))];
    (is_whole && is_number(&first)).then_some(ValueTest::Range(bounds))
}

/// Each character, and whether a backslash stood before it. Other backslashes are characters.
pub(crate) fn unescaped_characters(text: &str) -> impl Iterator<Item = (char, bool)> {
    let mut characters = text.chars().peekable();
    std::iter::from_fn(move || {
        let character = characters.next()?;
        let escaped = characters.next_if(|next| character == '\\' && ESCAPED.contains(*next));
        Some(escaped.map_or((character, false), |escaped| (escaped, true)))
    })
}

/// Splits off a value. `length` finds the next delimiter, and escaped delimiters are skipped.
fn split_escaped(text: &str, length: impl Fn(&str) -> usize) -> (&str, &str) {
    let mut end = length(text);
    loop {
        let backslashes = text[..end].bytes().rev().take_while(|byte| *byte == b'\\').count();
        if backslashes % 2 == 0 || !text[end..].starts_with(|c| ESCAPED.contains(c)) {
            return text.split_at(end);
        }
        end += 1 + length(&text[end + 1..]);
    }
}

/// Recognises an operator or a bracket that would otherwise become a part of the value.
fn find_mistake<'a>(operator: &str, text: &'a str) -> Option<SyntaxMistake<'a>> {
    if operator.ends_with('~') {
        return None;
    }
    if text.starts_with(['(', '[', '{']) {
        let (inside, _) = split_brackets(text).unwrap_or((" ", ""));
        let is_value = !inside.contains(char::is_whitespace)
            && !inside.contains("..")
            && matches!(operator, "=" | "!=");
        return (!is_value).then(|| SyntaxMistake { hint: GROUP_HINT, rest: skip_value(text) });
    }
    let (bare, _) = split_unquoted_value(text);
    // Such as `<nil>` and `~/.profile`.
    let is_value = bare.starts_with('<') && bare.contains('>') || bare.starts_with("~/");
    let (symbols, rest) = split_while(text, |c| "=<>!~".contains(c));
    (!symbols.is_empty() && !is_value)
        .then(|| SyntaxMistake { hint: OPERATOR_HINT, rest: skip_value(rest.trim_start()) })
}

/// What follows a value of any form. A bracket that is not closed takes the whole text.
pub(crate) fn skip_value(text: &str) -> &str {
    match text.starts_with(['(', '[', '{']) {
        true => split_brackets(text).map_or("", |(_, rest)| rest),
        false => split_value(text).map_or(text, |(_, rest)| rest),
    }
}

/// Splits after the bracket, of any kind, that closes the first one.
fn split_brackets(text: &str) -> Option<(&str, &str)> {
    let mut depth = 0;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'(' | b'[' | b'{' if depth == DEPTH_MAX => return None,
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' if depth <= 1 => return Some(text.split_at(at + 1)),
            b')' | b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// A value may also stand in backticks, as in TraceQL.
fn split_quoted_value(text: &str) -> Option<(String, &str)> {
    split_quoted(text).or_else(|| {
        let (content, rest) = text.strip_prefix('`')?.split_once('`')?;
        ends_value(rest).then(|| (content.to_owned(), rest))
    })
}

pub(crate) fn split_value(text: &str) -> Option<(ComparedValue, &str)> {
    if let Some((text, rest)) = split_quoted_value(text) {
        return Some((ComparedValue::quoted(text), rest));
    }
    let (bare, rest) = split_unquoted_value(text);
    (!bare.is_empty()).then(|| (ComparedValue::bare(trim_separator(bare)), rest))
}

fn trim_separator(bare: &str) -> &str {
    bare.strip_suffix([',', ';']).filter(|text| !text.is_empty()).unwrap_or(bare)
}

/// A group, a range or an array.
fn split_several(text: &str) -> Option<(ValueTest, &str)> {
    if !text.starts_with('(') {
        return split_range(text).or_else(|| split_array(text));
    }
    let (test, rest) = split_alternatives(text)?;
    let written = &text[..text.len() - rest.len()];
    // The parentheses of `(anonymous)` may belong to the value.
    let is_name = matches!(test.single(), Some(("=", value)) if !value.is_quoted)
        && written[1..].starts_with(char::is_alphabetic);
    let literal = ValueTest::Compare("=", ComparedValue::quoted(written.to_owned()));
    Some((test.or(is_name.then_some(literal)), rest))
}

/// Reads a logged collection, such as `[a b]` or `{id: 5}`, as one literal value.
fn split_printed_collection(text: &str) -> Option<(ValueTest, &str)> {
    let (value, rest) = text.starts_with(['[', '{']).then(|| split_brackets(text))??;
    let is_range = value.contains("..") || value.contains(" TO");
    (value.contains(' ') && !is_range && ends_value(rest))
        .then(|| (ValueTest::Compare("=", ComparedValue::quoted(value.to_owned())), rest))
}

/// A group or a list, as after `IN`.
pub(crate) fn split_alternatives(text: &str) -> Option<(ValueTest, &str)> {
    let list = || {
        let (values, rest) = split_list(text)?;
        let tests = values.into_iter().map(|value| ValueTest::Compare("=", value));
        Some((ValueTest::Any(tests.collect()), rest))
    };
    split_group(text, 0).or_else(list).filter(|(_, rest)| ends_value(rest))
}

/// False after the bracket of `[::1]:80`.
fn ends_value(rest: &str) -> bool {
    rest.chars().next().is_none_or(|c| c.is_whitespace() || "),;|&".contains(c))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BooleanOperator {
    And,
    Or,
    /// Only white space.
    Implicit,
}

/// Operands in parentheses. `AND` binds more tightly than `OR`. A mere space cannot be mixed with
/// either, because here it may mean both.
fn split_group(text: &str, depth: usize) -> Option<(ValueTest, &str)> {
    let mut rest = text.strip_prefix('(')?;
    let (mut alternatives, mut tests, mut is_implicit) = (Vec::new(), Vec::new(), None);
    loop {
        let (test, after) = split_operand(rest.trim_start(), depth + 1)?;
        tests.push(test);
        if let Some(after) = after.trim_start().strip_prefix(')') {
            if is_implicit == Some(true) {
                return Some((combine_implicit(tests), after));
            }
            alternatives.push(combine(tests, ValueTest::All)?);
            return Some((combine(alternatives, ValueTest::Any)?, after));
        }
        let (next, after) = split_connective(after)?;
        let is_space = next == BooleanOperator::Implicit;
        if *is_implicit.get_or_insert(is_space) != is_space {
            return None;
        }
        if next == BooleanOperator::Or {
            alternatives.push(combine(std::mem::take(&mut tests), ValueTest::All)?);
        }
        rest = after;
    }
}

fn split_connective(text: &str) -> Option<(BooleanOperator, &str)> {
    let (space, text) = split_while(text, char::is_whitespace);
    let (word, rest) = split_while(text, |c| !c.is_whitespace() && !"()".contains(c));
    match word.to_ascii_uppercase().as_str() {
        _ if word.starts_with(',') => Some((BooleanOperator::Or, &text[1..])),
        "OR" | "||" | "|" => Some((BooleanOperator::Or, rest)),
        "AND" | "&&" | "&" => Some((BooleanOperator::And, rest)),
        "TO" => None,
        _ => (!space.is_empty()).then_some((BooleanOperator::Implicit, text)),
    }
}

fn combine(mut tests: Vec<ValueTest>, join: fn(Vec<ValueTest>) -> ValueTest) -> Option<ValueTest> {
    if tests.len() > 1 { Some(join(tests)) } else { tests.pop() }
}

/// As in Lucene, `(a b)` is either value, and `(>=1 <5 -c)` requires everything.
fn combine_implicit(tests: Vec<ValueTest>) -> ValueTest {
    let is_alternative = |test: &ValueTest| {
        matches!(test, ValueTest::Compare("=", _) | ValueTest::Range(_) | ValueTest::Any(_))
    };
    let (any, mut all): (Vec<_>, Vec<_>) = tests.into_iter().partition(is_alternative);
    if all.is_empty() {
        return ValueTest::Any(any);
    }
    all.extend((!any.is_empty()).then_some(ValueTest::Any(any)));
    ValueTest::All(all)
}

fn split_operand(text: &str, depth: usize) -> Option<(ValueTest, &str)> {
    if depth > DEPTH_MAX {
        return None;
    }
    let (word, after_word) = split_while(text, |c| !c.is_whitespace() && !"(),".contains(c));
    let is_signed_number = word.starts_with(['-', '+']) && word.parse::<f64>().is_ok();
    let operator = split_operator(text);
    let negated = match word.eq_ignore_ascii_case("NOT") {
        true => Some(after_word.trim_start()),
        false => text.strip_prefix(['-', '!']).filter(|_| !is_signed_number && operator.is_none()),
    };
    if let Some(rest) = negated {
        return split_operand(rest, depth + 1).map(|(test, rest)| (test.negated(), rest));
    }
    if let Some(rest) = text.strip_prefix('+').filter(|_| !is_signed_number) {
        return split_operand(rest, depth + 1)
            .map(|(test, rest)| (ValueTest::All(vec![test]), rest));
    }
    if matches!(word, "AND" | "OR" | "&&" | "||") {
        return None;
    }
    split_group(text, depth).or_else(|| split_range(text)).or_else(|| {
        let (value, rest) = split_element(operator.map_or(text, |(_, rest)| rest))?;
        match operator {
            _ if !value.is_quoted && value.text.starts_with(['=', '<', '>', '~']) => None,
            None if !value.is_quoted => Some((lucene_test(&value.text), rest)),
            _ => Some((ValueTest::Compare(operator.map_or("=", |(of, _)| of), value), rest)),
        }
    })
}

/// A value between brackets. Another bracket ends it, so that no text is read more than a few times.
fn split_element(text: &str) -> Option<(ComparedValue, &str)> {
    let text = text.trim_start();
    if let Some((text, rest)) = split_quoted_value(text) {
        return Some((ComparedValue::quoted(text), rest));
    }
    let is_inside = |c: char| !c.is_whitespace() && !",()[]".contains(c);
    let (bare, rest) = split_escaped(text, |text| split_while(text, is_inside).0.len());
    (!bare.is_empty()).then(|| (ComparedValue::bare(bare), rest))
}

/// `[a, b]`
fn split_list(text: &str) -> Option<(Vec<ComparedValue>, &str)> {
    let (mut values, mut rest) = (Vec::new(), text.strip_prefix('[')?);
    loop {
        let (value, after) = split_element(rest)?;
        values.push(value);
        if let Some(after) = after.trim_start().strip_prefix(']') {
            return Some((values, after));
        }
        (_, rest) = split_connective(after).filter(|(next, _)| *next == BooleanOperator::Or)?;
    }
}

/// Lucene's `[400 TO 499]`. A brace excludes its bound, and `*` stands for none.
fn split_range(text: &str) -> Option<(ValueTest, &str)> {
    let above = if text.starts_with('[') { ">=" } else { ">" };
    let (lower, rest) = split_element(text.strip_prefix(['[', '{'])?)?;
    let is_to = |(to, _): &(&str, &str)| to.eq_ignore_ascii_case("TO ");
    let (_, rest) = rest.trim_start().split_at_checked(3).filter(is_to)?;
    let (upper, rest) = split_while(rest.trim_start(), |c| !c.is_whitespace() && !"]}".contains(c));
    let ((upper, _), rest) = (split_element(upper)?, rest.trim_start());
    let below = if rest.starts_with(']') { "<=" } else { "<" };
    let test = match (lower.is_wildcard(), upper.is_wildcard()) {
        (true, true) => ValueTest::exists(),
        (true, false) => ValueTest::Compare(below, upper),
        (false, true) => ValueTest::Compare(above, lower),
        (false, false) => ValueTest::Range([(above, lower), (below, upper)]),
    };
    Some((test, rest.strip_prefix([']', '}'])?))
}

/// `["a", "b"]`, as an array is shown.
fn split_array(text: &str) -> Option<(ValueTest, &str)> {
    let (elements, rest) = split_list(text).filter(|(_, rest)| ends_value(rest))?;
    let whole = ComparedValue::quoted(text[..text.len() - rest.len()].to_owned());
    let is_range = matches!(&elements[..], [only] if !only.is_quoted && only.text.contains(".."));
    (!is_range).then_some((ValueTest::Array(whole, elements), rest))
}
