//! From text to terms and operators. This never fails, because any message may be pasted.

use std::ops::Range;

use clew_traceql::{AttributeScope, Intrinsic};

/// Anything longer is a word. The translation repeats a key for each reading of each value.
const KEY_BYTES_MAX: usize = 512;

/// Longer ones first, so that the first that fits is the longest.
const OPERATORS: [&str; 9] = ["!=", "=~", "!~", "<=", ">=", "==", "<", ">", "="];

/// The functions that start a stage, besides those that end with `_over_time`.
const STAGES: [&str; 10] =
    ["rate", "compare", "select", "by", "coalesce", "count", "avg", "min", "max", "sum"];

#[derive(Debug, PartialEq)]
pub(crate) struct Token<'a> {
    pub(crate) kind: TokenKind<'a>,
    pub(crate) range: Range<usize>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum TokenKind<'a> {
    Open,
    Close,
    And,
    Or,
    Not,
    Term(Term<'a>),
}

#[derive(Debug, PartialEq)]
pub(crate) enum Term<'a> {
    Word(&'a str),
    Phrase(String),
    Comparison(Comparison<'a>),
}

#[derive(Debug, PartialEq)]
pub(crate) struct Comparison<'a> {
    pub(crate) key: &'a str,
    /// As TraceQL writes it.
    pub(crate) operator: &'static str,
    /// Whether it was written as `key:value`.
    pub(crate) has_colon: bool,
    /// Several for `key=(a OR b)`.
    pub(crate) values: Vec<ComparedValue>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct ComparedValue {
    pub(crate) text: String,
    pub(crate) is_quoted: bool,
}

/// The tokens, and the offset of the stages that follow them.
pub(crate) fn tokenize(text: &str) -> (Vec<Token<'_>>, usize) {
    let (mut tokens, mut rest) = (Vec::new(), text.trim_start());
    while !rest.is_empty() && !starts_stages(rest) {
        let (kind, after) = split_token(rest);
        let range = text.len() - rest.len()..text.len() - after.len();
        tokens.extend(kind.map(|kind| Token { kind, range }));
        rest = after.trim_start();
    }
    let end = text.len() - rest.len();
    let whole = text[..end].trim();
    if !whole.is_empty() && !tokens.iter().any(|token| matches!(token.kind, TokenKind::Term(_))) {
        // Such as `???`.
        tokens =
            vec![Token { kind: TokenKind::Term(Term::Phrase(whole.to_owned())), range: 0..end }];
    }
    resolve_lower_case_operators(&mut tokens);
    (tokens, end)
}

/// In a text that has only conditions besides them, `and`, `or` and `not` are no words of a message.
fn resolve_lower_case_operators(tokens: &mut [Token<'_>]) {
    let operator = |token: &Token<'_>| match token.kind {
        TokenKind::Term(Term::Word(word)) => Some(keyword(&word.to_ascii_uppercase())),
        _ => None,
    };
    let has_condition =
        tokens.iter().any(|token| matches!(token.kind, TokenKind::Term(Term::Comparison(_))));
    if has_condition && tokens.iter().filter_map(operator).all(|kind| kind.is_some()) {
        for token in tokens {
            if let Some(kind) = operator(token).flatten() {
                token.kind = kind;
            }
        }
    }
}

fn keyword(word: &str) -> Option<TokenKind<'static>> {
    match word {
        "AND" | "&&" => Some(TokenKind::And),
        "OR" | "||" => Some(TokenKind::Or),
        "NOT" => Some(TokenKind::Not),
        _ => None,
    }
}

/// Takes at least one character. Mere punctuation gives no token.
fn split_token(text: &str) -> (Option<TokenKind<'_>>, &str) {
    if let Some(rest) = text.strip_prefix('(') {
        return (Some(TokenKind::Open), rest);
    }
    if let Some(rest) = text.strip_prefix(')') {
        return (Some(TokenKind::Close), rest);
    }
    if let Some(rest) = text.strip_prefix(['-', '!']).filter(|rest| can_be_negated(rest)) {
        return (Some(TokenKind::Not), rest);
    }
    if let Some((phrase, rest)) = split_quoted(text) {
        return ((!phrase.is_empty()).then_some(TokenKind::Term(Term::Phrase(phrase))), rest);
    }
    let (word, rest) = split_while(text, |c| c.is_ascii_uppercase() || "&|".contains(c));
    let is_whole = rest.chars().next().is_none_or(|c| c.is_whitespace() || "()".contains(c));
    if let Some(kind) = keyword(word).filter(|_| is_whole) {
        return (Some(kind), rest);
    }
    if let Some((comparison, rest)) = split_comparison(text) {
        return (Some(TokenKind::Term(Term::Comparison(comparison))), rest);
    }
    let (word, rest) = split_bare(text);
    let word = trim_punctuation(word);
    let is_noise = word.chars().all(|c| c.is_ascii_punctuation() || "–—→•·".contains(c));
    ((!is_noise).then_some(TokenKind::Term(Term::Word(word))), rest)
}

/// Not `-1` or `-v`, which are parts of messages.
fn can_be_negated(text: &str) -> bool {
    text.starts_with('(')
        || text.chars().take(3).filter(|c| c.is_alphabetic()).count() == 3
        || split_quoted(text).is_some()
        || split_comparison(text).is_some()
}

/// Removes what surrounds a word of a pasted message, but may not do so in the stored text.
pub(crate) fn trim_punctuation(word: &str) -> &str {
    word.trim_start_matches(|c| "\"'`“‘([{<,;:".contains(c))
        .trim_end_matches(|c| "\"'`”’)]}>,;:.!?…".contains(c))
}

pub(crate) fn split_while(text: &str, accept: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !accept(c)).unwrap_or(text.len()))
}

/// Whether the text starts with a call such as `rate(`.
fn is_stage(text: &str) -> bool {
    let (name, rest) = split_while(text.trim_start(), |c| c.is_ascii_lowercase() || c == '_');
    (STAGES.contains(&name) || name.ends_with("_over_time")) && rest.trim_start().starts_with('(')
}

fn starts_stages(text: &str) -> bool {
    text.strip_prefix('|').is_some_and(is_stage)
}

/// Up to white space, the stages, or a `)` that it has not opened.
fn split_bare(text: &str) -> (&str, &str) {
    let mut depth = 0usize;
    for (at, character) in text.char_indices() {
        match character {
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            c if c == ')' || c.is_whitespace() || starts_stages(&text[at..]) => {
                return text.split_at(at);
            }
            _ => {}
        }
    }
    (text, "")
}

/// The content of the quotes that the text starts with, and the rest.
pub(crate) fn split_quoted(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let (content, rest) = match characters.next()? {
        '"' => {
            while characters.find(|c| matches!(c, '"' | '\\'))? == '\\' {
                characters.next();
            }
            let rest = characters.as_str();
            let content = &text[1..text.len() - rest.len() - 1];
            return Some((unescape(content).unwrap_or_else(|| content.to_owned()), rest));
        }
        '“' => {
            let (content, rest) = split_while(characters.as_str(), |c| !"“”".contains(c));
            (content, rest.strip_prefix('”')?)
        }
        // Within a word, it is an apostrophe.
        '\'' => characters
            .as_str()
            .split_once('\'')
            .filter(|(_, rest)| !rest.starts_with(char::is_alphanumeric))?,
        _ => return None,
    };
    Some((content.to_owned(), rest))
}

/// Resolves the escapes of JSON. `None` if there is another one, as in a path or a pattern.
fn unescape(content: &str) -> Option<String> {
    let (mut units, mut characters) = (Vec::new(), content.chars());
    while let Some(mut character) = characters.next() {
        if character == '\\' {
            character = match characters.next()? {
                'u' => {
                    let digits = String::from_iter(characters.by_ref().take(4));
                    units
                        .push(u16::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 4)?);
                    continue;
                }
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                same @ ('"' | '\\' | '/') => same,
                _ => return None,
            };
        }
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// A name, of which the parts after a dot may be in quotes. With `colons`, it may contain these.
pub(crate) fn split_key(text: &str, colons: bool) -> Option<(&str, &str)> {
    if !text.starts_with(|c: char| c.is_alphabetic() || "_.@".contains(c)) {
        return None;
    }
    let (first, after) = split_while(text, |c| c.is_ascii_lowercase());
    let has_scope =
        after.starts_with('.') && (first == "any" || AttributeScope::from_word(first).is_some());
    let in_name = |c: char| {
        c.is_alphanumeric()
            || "_.@-".contains(c)
            || colons && c == ':'
            || has_scope && "/#$*".contains(c)
    };
    let mut rest = text;
    loop {
        let (part, after) = split_while(rest, in_name);
        let length = Some(text.len() - after.len()).filter(|length| *length <= KEY_BYTES_MAX)?;
        match (part.ends_with('.') && after.starts_with('"')).then(|| split_quoted(after)) {
            Some(Some((_, after))) => rest = after,
            _ => return Some(text.split_at(length)),
        }
    }
}

fn split_comparison(text: &str) -> Option<(Comparison<'_>, &str)> {
    let (key, rest) = split_key(text, true)?;
    // `duration:>1s` is a comparison, but `error: <nil>` is none.
    let (key, rest) = key.strip_suffix(':').map_or((key, rest.trim_start()), |key| (key, rest));
    let written = OPERATORS.into_iter().find(|operator| rest.starts_with(operator));
    let (key, operator, rest) = match written {
        Some(operator) => (
            key,
            if operator == "==" { "=" } else { operator },
            rest[operator.len()..].trim_start(),
        ),
        None => {
            let mut scoped = Intrinsic::all().filter_map(Intrinsic::scoped_name);
            let intrinsic = scoped.find_map(|name| Some((name, text.strip_prefix(name)?)));
            let (key, rest) = intrinsic.or_else(|| split_key(text, false))?;
            // Not a URL, a path of Windows, or a name in C++.
            let is_value = |rest: &&str| !rest.starts_with("//") && !rest.starts_with(['\\', ':']);
            (key, "=", rest.strip_prefix(':').filter(is_value)?)
        }
    };
    let list = (operator == "=").then(|| split_alternatives(rest)).flatten();
    let (values, rest) =
        list.or_else(|| split_value(rest).map(|(value, rest)| (vec![value], rest)))?;
    let mut comparison = Comparison { key, operator, has_colon: written.is_none(), values };
    let rest = append_time_unit(&mut comparison, rest).unwrap_or(rest);
    Some((comparison, rest))
}

fn split_value(text: &str) -> Option<(ComparedValue, &str)> {
    if let Some((text, rest)) = split_quoted(text) {
        return Some((ComparedValue { text, is_quoted: true }, rest));
    }
    let (bare, rest) = split_bare(text);
    let text = bare.strip_suffix([',', ';']).filter(|text| !text.is_empty()).unwrap_or(bare);
    (!text.is_empty()).then(|| (ComparedValue { text: text.to_owned(), is_quoted: false }, rest))
}

/// `(a OR b)`
fn split_alternatives(text: &str) -> Option<(Vec<ComparedValue>, &str)> {
    let (mut values, mut rest) = (Vec::new(), text.strip_prefix('(')?);
    loop {
        // Another list ends this one, so that no text is read more than twice.
        let (value, after) = split_value(rest.trim_start())
            .filter(|(value, _)| value.is_quoted || !value.text.contains('('))?;
        values.push(value);
        let (word, after) = split_bare(after.trim_start());
        if keyword(&word.to_ascii_uppercase()) != Some(TokenKind::Or) {
            let after = after.strip_prefix(')').filter(|_| word.is_empty() && values.len() > 1)?;
            return Some((values, after));
        }
        rest = after;
    }
}

/// Takes the unit of `duration > 2 sec` from `rest`.
fn append_time_unit<'a>(comparison: &mut Comparison<'_>, rest: &'a str) -> Option<&'a str> {
    let value = comparison
        .values
        .first_mut()
        .filter(|value| !value.is_quoted && value.text.parse::<f64>().is_ok())?;
    let (word, rest) = split_bare(rest.trim_start());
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
