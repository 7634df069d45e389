//! Recognizes what stands in the place of a secret, but is none: prose, code and placeholders.

use std::sync::LazyLock;

use regex::Regex;

const PLACEHOLDER: &str = r#"(?ix-u) ^ (?:
      [*.?{\[(-]*
    # What libraries write for a secret. psycopg2 writes `xxx`, and Go's URLs `xxxxx`.
    | [\[<(]? (?: x{3,16} | censored | filtered | hidden | masked | obfuscated | omitted
        | protected | redacted | removed | sanitized | scrubbed ) >?
    # Values that say something about a secret.
    | <? (?: true | false | nil | none | null | undefined | required | missing | invalid | expired
        | allowed | approved | granted | declined | denied | failed ) >?
    # Parameters of SQL, and variables of templates.
    | [?:@$] (?: p | param | v )? _? [0-9]{1,3}
    | %[sv] | %\( \w+ \)s | (?: [$\#{] \{ ) [\w.]+ \}
    | [:@${<] [a-z_-]* (?: password | passwd | pwd | secret | token | key ) [a-z_]* (?: _[0-9] )? >?
    # Columns, and source code in stack traces: members, arguments and calls.
    | (?: [a-z_]\w* \. )+ "? [a-z_]* (?: password | passwd | pwd | _secret | token | key ) "?
    | (?: db_ | access_ | auth_ )? (?: password | passwd | pwd | token | api_key ) [,)]
    | (?: [a-z]+ (?: [._]+ [a-z]+ )+ | crypt | md5 | sha2 ) [(\[] (?: ["'$?:@%)] (?u:.)* )?
    )
    # The rest of the statement, if no space sets it apart.
    [.,;)}\]"']* (?: , ["`]? \w+ ["`]? = | $ )"#;

/// Whether a value stands for a secret that is elsewhere, was removed, or does not exist.
pub(crate) fn is_placeholder(value: &str) -> bool {
    #[allow(clippy::expect_used, reason = "the expression is a constant, which tests compile")]
    static EXPRESSION: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(PLACEHOLDER).expect("a valid expression"));
    EXPRESSION.is_match(value)
}

pub(super) fn is_not_a_placeholder(value: &str) -> bool {
    !is_placeholder(value)
}

/// Whether a value is more than a placeholder, or the next word of a sentence.
pub(super) fn is_not_prose(value: &str) -> bool {
    !is_word(value.trim_end_matches(['.', ',', ':', ';', '!', ')'])) && !is_placeholder(value)
}

/// Whether a value is more than a placeholder, or words joined by punctuation.
pub(super) fn looks_generated(value: &str) -> bool {
    !value.split(['_', '-', '.', ':', '/', '!', '=']).all(is_word) && !is_placeholder(value)
}

/// Whether what follows `Bearer` is a token, and neither prose nor a parameter of the header
/// `WWW-Authenticate`.
pub(super) fn is_bearer_token(value: &str) -> bool {
    const PROSE: [&str; 5] = ["token", "tokens", "auth", "authentication", "scheme"];
    const PARAMETERS: [&str; 4] = ["realm=", "error=", "scope=", "resource_metadata="];
    if value.contains('/') {
        return looks_generated(value) && !value.contains("=\"");
    }
    !PROSE.iter().any(|word| word.eq_ignore_ascii_case(value))
        && !PARAMETERS.iter().any(|name| value.starts_with(name))
        && !is_placeholder(value)
}

/// Whether a text is a small number, or is written like `word`, `WORD` or `SomeWords`.
fn is_word(text: &str) -> bool {
    let is_lower_case = |part: &str| part.len() < 16 && part.chars().all(char::is_lowercase);
    let mut parts = text.split(char::is_uppercase);
    (text.len() <= 3 && text.chars().all(char::is_alphanumeric))
        || (text.len() < 16 && text.chars().all(char::is_uppercase))
        || (parts.next().is_none_or(is_lower_case)
            && parts.all(|part| part.len() >= 2 && is_lower_case(part)))
}
