//! Protects the parser from queries that it cannot handle: it panics on some durations, and deeply
//! nested trees overflow the stack.

use std::borrow::Cow;
use std::sync::Once;

use promql_parser::parser::value::ValueType;
use promql_parser::parser::{self, Expr, Function};
use promql_parser::util::{escape_string, unquote_string};

use crate::error::PromqlError;
use crate::pattern::RegexCompiler;

/// Maximum number of tokens in a query.
const TOKENS_MAX: usize = 2_000;

/// Maximum number of regular expressions in a query.
const PATTERNS_MAX: usize = 32;

/// Maximum length of a duration in characters. Longer ones exceed the range of timestamps.
const DURATION_CHARS_MAX: usize = 12;

/// Parses a query.
pub(crate) fn parse(text: &str) -> Result<Expr, PromqlError> {
    let text = replace_backticks(text);
    check(&text)?;
    register_holt_winters();
    parser::parse(&text).map_err(PromqlError::Syntax)
}

/// Registers `holt_winters`, which is the name of `double_exponential_smoothing` in Prometheus 2.
fn register_holt_winters() {
    static REGISTERED: Once = Once::new();
    REGISTERED.call_once(|| {
        let arguments = vec![ValueType::Matrix, ValueType::Scalar, ValueType::Scalar];
        let function = Function::new("holt_winters", arguments, 0, ValueType::Vector, false);
        // This only fails if the parser already knows the name.
        let _ = parser::register_extra_functions(vec![function]);
    });
}

/// Replaces backticks with quotes and escapes, because the parser processes escapes in backticks
/// too.
fn replace_backticks(text: &str) -> Cow<'_, str> {
    if !text.contains('`') {
        return Cow::Borrowed(text);
    }
    let (mut written, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((token, after)) = next_token(rest) {
        // Drop comments, but keep a separator between tokens.
        written.push_str(if rest.starts_with(token) { "" } else { " " });
        match token.strip_prefix('`').and_then(|token| token.strip_suffix('`')) {
            Some(inner) => written.push_str(&format!("\"{}\"", escape_string(inner))),
            None => written.push_str(token),
        }
        rest = after;
    }
    Cow::Owned(written)
}

fn check(text: &str) -> Result<(), PromqlError> {
    let (mut rest, mut tokens, mut patterns) = (text, 0, 0);
    let (mut in_range, mut regexes) = (false, RegexCompiler::default());
    // The previous two tokens, the later one first.
    let mut before = ("", "");
    while let Some((token, after)) = next_token(rest) {
        tokens += 1;
        if tokens > TOKENS_MAX {
            let hint = "split it into several queries";
            return Err(PromqlError::TooLarge { what: "tokens", max: TOKENS_MAX, hint });
        }
        if is_duration_after(before, in_range)
            && token.starts_with(|c: char| c.is_alphanumeric() || c == '.')
        {
            check_duration(token)?;
        }
        if before == ("~", "=") || before == ("~", "!") {
            patterns += 1;
            check_pattern(token, patterns, &mut regexes)?;
        }
        in_range = token == "[" || in_range && token != "]";
        before = (token, before.0);
        rest = after;
    }
    Ok(())
}

/// Whether a duration follows these tokens.
fn is_duration_after((last, earlier): (&str, &str), in_range: bool) -> bool {
    let offset = |token: &str| token.eq_ignore_ascii_case("offset");
    // Names can contain colons, too.
    in_range && matches!(last, "[" | ":")
        || offset(last)
        || matches!(last, "+" | "-") && offset(earlier)
}

fn check_duration(token: &str) -> Result<(), PromqlError> {
    let known = |c: char| c.is_ascii_digit() || ".smhdwy".contains(c);
    match token.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && token.chars().all(known)
        && token.len() <= DURATION_CHARS_MAX
    {
        true => Ok(()),
        false => {
            let shown: String = token.chars().take(20).collect();
            Err(PromqlError::Syntax(format!(
                "invalid duration {shown:?}: use a form like 5m or 1h30m"
            )))
        }
    }
}

/// Compiles a regular expression within the query's total limit. The parser's own limit applies to
/// each one separately, and is too generous.
fn check_pattern(
    token: &str,
    count: usize,
    regexes: &mut RegexCompiler,
) -> Result<(), PromqlError> {
    if count > PATTERNS_MAX {
        let hint = "combine them with |";
        return Err(PromqlError::TooLarge { what: "regular expressions", max: PATTERNS_MAX, hint });
    }
    regexes.compile(&unquote_string(token).unwrap_or_default()).map(drop)
}

/// The next token, and the text after it.
fn next_token(text: &str) -> Option<(&str, &str)> {
    let mut text = text.trim_start();
    while let Some(comment) = text.strip_prefix('#') {
        text = comment.split_once('\n').map_or("", |(_, after)| after).trim_start();
    }
    let first = text.chars().next()?;
    let in_word = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    let length = match first {
        '"' | '\'' | '`' => string_length(text, first),
        _ if in_word(first) => text.find(|c| !in_word(c)).unwrap_or(text.len()),
        _ => first.len_utf8(),
    };
    Some(text.split_at(length))
}

/// The length in bytes of the string at the start of `text`, including its quotes.
fn string_length(text: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' if quote != '`' => escaped = true,
            _ if c == quote => return at + c.len_utf8(),
            _ => {}
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn queries_that_would_crash_the_parser_are_refused() {
        for text in [
            "a[1e300]",
            "a[inf]",
            "a[ # x\n nan]",
            "a[5m:inf]",
            "a[5m:1e99]",
            "a offset inf",
            "a OFFSET - 1e300",
            "a offset 99999999999999999999",
            "a[0x7fffffffffffffff]",
        ] {
            assert!(parse(text).unwrap_err().to_string().contains("invalid duration"), "{text}");
        }
        let deep = format!("{}1{}", "(".repeat(100_000), ")".repeat(100_000));
        assert!(matches!(parse(&deep), Err(PromqlError::TooLarge { .. })));
        assert!(matches!(
            parse(&format!("1{}", "+1".repeat(50_000))),
            Err(PromqlError::TooLarge { .. })
        ));
        assert!(matches!(parse("a{b=~\"(\\\\w{100}){100}\"}"), Err(PromqlError::TooLarge { .. })));
        // The same in forms that the parser rewrites first.
        for text in ["a{b=~`(\\w{10}){10}`}", "a{b=~\"(\\\\w{10}){10}{id}\"}"] {
            assert!(matches!(parse(text), Err(PromqlError::TooLarge { .. })), "{text}");
        }
        let large = ["b=~`\\w{12}`"; 9].join(",");
        assert!(matches!(parse(&format!("a{{{large}}}")), Err(PromqlError::TooLarge { .. })));
        let many = vec!["b=~\"x\""; 33].join(",");
        assert!(matches!(parse(&format!("a{{{many}}}")), Err(PromqlError::TooLarge { .. })));
    }

    #[test]
    fn the_deepest_query_can_be_parsed_and_dropped() {
        let nested = format!("{}a{}", "(".repeat(990), ")".repeat(990));
        assert!(parse(&nested).is_ok());
        assert!(parse(&format!("a{}", "+a".repeat(990))).is_ok());
        assert!(parse(&format!("{}a", "-".repeat(1_990))).is_ok());
    }

    #[test]
    fn strings_in_backticks_have_no_escapes() {
        let selector = |text: &str| format!("{:?}", parse(text).unwrap());
        let quoted = "a{b=\"\\\\d \\\"x\\\"\"}[5m] offset 1m";
        assert_eq!(selector("a{b=`\\d \"x\"`}[5m] # `\n offset 1m"), selector(quoted));
    }

    #[test]
    fn ordinary_queries_pass() {
        for text in [
            "1+1",
            "a{b=\"[1e300]\", c='x # y'}[5m] offset 1h30m",
            "rate(a[5m:30s] offset -1w)",
            "a{b=~`GET /x/\\{id\\}|\\w+`} # [inf]",
            "a[300]",
            "slo:sli_error:ratio_rate5m",
        ] {
            assert!(parse(text).is_ok(), "{text}: {:?}", parse(text));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]
        #[test]
        fn no_text_makes_the_parser_panic(
            parts in prop::collection::vec(
                prop::sample::select(vec![
                    "a", "sum", "by", "rate", "(", ")", "[", "]", "{", "}", ":", ",", "=", "~", "!",
                    "<", "+", "-", "*", "/", "^", "%", "@", "\"", "'", "`", "\\", "\\x", "\\u12", "#",
                    "\n", " ", "5m", "1", "0x", "08", "1e9", "1e400", "inf", "nan", ".", "offset",
                    "bool", "on", "group_left", "fill", "start", "end", "é", "\u{0}", "and", "5m5m",
                    "99999999y", "time", "1_0",
                ]),
                0..14,
            )
        ) {
            let _ = parse(&parts.concat());
        }
    }
}
