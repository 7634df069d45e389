//! The attribute that a rule names. People write it as TraceQL and the usage page show it: bare, in
//! quotes, or after a scope.

/// Where in a request an attribute is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttributeScope {
    Resource,
    Instrumentation,
    Span,
    Event,
    Link,
    Log,
}

/// The prefixes of names. Those without a scope stand for all.
const PREFIXES: [(&str, Option<AttributeScope>); 8] = [
    ("resource.", Some(AttributeScope::Resource)),
    ("instrumentation.", Some(AttributeScope::Instrumentation)),
    ("span.", Some(AttributeScope::Span)),
    ("event.", Some(AttributeScope::Event)),
    ("link.", Some(AttributeScope::Link)),
    ("log.", Some(AttributeScope::Log)),
    ("any.", None),
    (".", None),
];

const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Outside of quotes, these are the remains of a query, a list or a word processor.
const RESERVED: [char; 11] = ['"', '\'', '`', '“', '”', '‘', '’', '{', '}', ',', '='];

/// How TraceQL's intrinsics begin.
const INTRINSIC_PREFIXES: [&str; 5] = ["span:", "trace:", "event:", "link:", "instrumentation:"];

/// The names that a rule applies to.
#[derive(Debug, Clone)]
pub(crate) struct NamePattern {
    /// A regular expression for the whole name.
    pub(crate) expression: String,
    /// `None` for all.
    scope: Option<AttributeScope>,
}

impl NamePattern {
    /// In `name`, `*` matches any text.
    fn new(name: &str, scope: Option<AttributeScope>) -> NamePattern {
        let expression = format!("(?is)^{}$", regex::escape(name).replace("\\*", ".*"));
        NamePattern { expression, scope }
    }

    /// Parses the name at the start of `text`, and returns the rest as well. A name such as
    /// `event.id` has two patterns, because its prefix may be a scope or part of the key.
    pub(crate) fn parse_prefix(text: &str) -> Result<(Vec<NamePattern>, &str), String> {
        let scoped = split_scope(text);
        let (scope, unscoped) = scoped.unwrap_or((None, text));
        if let Some(quote) = unscoped.chars().next().filter(|first| QUOTES.contains(first)) {
            let (name, rest) = unquote(&unscoped[1..], quote)?;
            return Ok((vec![NamePattern::new(&name, scope)], rest.trim()));
        }
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        check_bare_name(word)?;
        let mut patterns = vec![NamePattern::new(word, None)];
        // `log.*` is for keys such as `log.file.path`. It must not empty every record.
        let key = split_scope(word).filter(|(_, key)| !key.trim_matches('*').is_empty());
        patterns.extend(key.map(|(scope, key)| NamePattern::new(key, scope)));
        Ok((patterns, rest.trim()))
    }

    /// `scope` is `None` for a value that may have been an attribute anywhere.
    pub(crate) fn applies_in(&self, scope: Option<AttributeScope>) -> bool {
        match (self.scope, scope) {
            // To TraceQL, a log record is an event.
            (Some(AttributeScope::Event), Some(AttributeScope::Log)) => true,
            (Some(wanted), Some(scope)) => wanted == scope,
            _ => true,
        }
    }
}

/// How a rule names the attributes with exactly this key. `None` if it cannot.
pub fn quote_name(key: &str) -> Option<String> {
    if key.is_empty() || key.contains(|it: char| it == '*' || it.is_control()) {
        return None;
    }
    let is_bare = !key.contains(char::is_whitespace)
        && split_scope(key).is_none()
        && check_bare_name(key).is_ok();
    Some(match is_bare {
        true => key.to_owned(),
        false => format!("\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\"")),
    })
}

fn split_scope(name: &str) -> Option<(Option<AttributeScope>, &str)> {
    PREFIXES.iter().find_map(|(prefix, scope)| {
        let (start, key) = name.split_at_checked(prefix.len())?;
        start.eq_ignore_ascii_case(prefix).then_some((*scope, key))
    })
}

/// Refuses what would be accepted as a name and never match.
fn check_bare_name(word: &str) -> Result<(), String> {
    if word.is_empty() {
        Err("name an attribute, as in `drop http.request.header.*`".to_owned())
    } else if let Some(reserved) = word.chars().find(|it| RESERVED.contains(it)) {
        Err(format!(
            "unexpected `{reserved}`: a rule names one attribute, as in `drop user.email`. If the \
             name has this character, put it in \"quotes\""
        ))
    } else if word.len() > 1 && word.starts_with('/') && word.ends_with('/') {
        Err("a name is no regular expression: use `*` for any text, as in `drop user.*`".to_owned())
    } else if INTRINSIC_PREFIXES.iter().any(|prefix| word.starts_with(prefix)) {
        Err(format!("`{word}` is no attribute: use `mask /EXPRESSION/` for names and messages"))
    } else {
        Ok(())
    }
}

/// The text up to the closing quote, and what follows it. A backslash escapes the next character.
fn unquote(text: &str, quote: char) -> Result<(String, &str), String> {
    let (mut name, mut characters) = (String::new(), text.chars());
    while let Some(character) = characters.next() {
        match character {
            '\\' => name.extend(characters.next()),
            _ if character != quote => name.push(character),
            _ if name.is_empty() => return Err("name an attribute between the quotes".to_owned()),
            _ => return Ok((name, characters.as_str())),
        }
    }
    Err(format!("end the name with {quote}"))
}
