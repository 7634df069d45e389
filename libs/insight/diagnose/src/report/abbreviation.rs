//! Shortens names and messages for a headline, and keeps the part that tells them apart.

const ELLIPSIS: &str = "...";

/// A part of a message gives a reason if it begins with so many plain words, or has no others.
const REASON_WORDS: usize = 3;

pub(super) fn shorten(text: &str, chars_max: usize) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}

/// Shortens a route from the front, because its last segments identify it, and other names from the end.
pub(super) fn abbreviate_name(name: &str, chars_max: usize) -> String {
    let name = shorten(&as_template(name), usize::MAX);
    let (method, path) = match name.split_once(' ') {
        Some((method, path)) if !method.contains('/') => (format!("{method} "), path),
        _ => (String::new(), name.as_str()),
    };
    let endings = path.match_indices('/').map(|(at, _)| &path[at..]).filter(|end| end.len() > 1);
    let abbreviations = endings.map(|ending| format!("{method}{ELLIPSIS}{ending}"));
    let mut wordings = [name.clone()].into_iter().chain(abbreviations);
    wordings.find(|of| of.chars().count() <= chars_max).unwrap_or_else(|| shorten(&name, chars_max))
}

/// Django names a route by its regular expression. `^(?P<id>\d+)/edit$` becomes `{id}/edit`.
fn as_template(name: &str) -> String {
    let Some((method, pattern)) = name.split_once('^').filter(|(before, _)| is_method(before))
    else {
        return name.to_owned();
    };
    let (mut template, mut depth) = (method.to_owned(), 0_usize);
    let mut characters = pattern.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => template.extend(characters.next().filter(|_| depth == 0).map(|of| of.1)),
            '(' => {
                let named = pattern[at..].strip_prefix("(?P<").and_then(|of| of.split_once('>'));
                if depth == 0 {
                    template += &format!("{{{}}}", named.map_or("", |(name, _)| name));
                }
                depth += 1;
            }
            ')' => depth = depth.saturating_sub(1),
            '^' | '$' | '?' => {}
            _ => template.extend((depth == 0).then_some(character)),
        }
    }
    if depth == 0 && template.len() > method.len() { template } else { name.to_owned() }
}

/// Whether this is nothing but an HTTP method and a space, if anything.
fn is_method(prefix: &str) -> bool {
    prefix.is_empty()
        || prefix.strip_suffix(' ').is_some_and(|of| of.bytes().all(|c| c.is_ascii_uppercase()))
}

/// A wrapped error, such as `Get "…": dial tcp: connection refused`, has its reason last. So has a
/// statement that is followed by a dash and its error.
pub(super) fn abbreviate_message(message: &str, chars_max: usize) -> String {
    let message = shorten(message, usize::MAX);
    if message.chars().count() <= chars_max {
        return message;
    }
    let separators = message.match_indices(": ").chain(message.match_indices(" - "));
    let mut starts = Vec::from_iter(separators.map(|(at, separator)| at + separator.len()));
    starts.sort_unstable();
    let reason = starts.into_iter().rev().find_map(|start| {
        let rest = &message[start..];
        let part = rest.split(": ").next().unwrap_or(rest);
        let mut words = part.split_whitespace().take(REASON_WORDS);
        let is_reason = words.clone().count() > 1
            && words.all(|word| word.chars().all(|c| c.is_alphabetic() || c == '\''));
        // Details follow the reason if there is room, or if they close its brackets.
        let is_whole = rest.chars().count() <= chars_max || part.contains('(');
        is_reason.then_some(if is_whole { rest } else { part })
    });
    shorten_middle(reason.unwrap_or(&message), chars_max)
}

/// Leaves out words in the middle, because the end of a message has its object or its code.
fn shorten_middle(text: &str, chars_max: usize) -> String {
    let length = |part: &str| part.chars().count();
    if length(text) <= chars_max {
        return text.to_owned();
    }
    let spaces = || text.match_indices(' ').map(|(at, _)| at);
    let tail = spaces().map(|at| &text[at..]).find(|tail| length(tail) <= chars_max * 2 / 3);
    let Some(tail) = tail else { return shorten(text, chars_max) };
    let heads = spaces().map(|at| &text[..at]);
    match heads.take_while(|head| length(head) + length(tail) <= chars_max).last() {
        Some(head) => format!("{head}{ELLIPSIS}{tail}"),
        None => format!("{ELLIPSIS}{}", tail.trim_start()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_keeps_its_end_and_loses_its_regular_expression() {
        for (name, expected) in [
            ("GET /cart", "GET /cart"),
            (r"GET ^(?P<id>\d+)/edit\.html$", "GET {id}/edit.html"),
            (r"^files/(?P<path>(a|\))+)/?$", "files/{path}/"),
            (
                "POST ^(?P<organizer>[^/]+)/(?P<event>[^/]+)/checkout/confirm/$",
                "POST .../{event}/checkout/confirm/",
            ),
            ("/api/v1/organizations/{id}/members/{user}/roles", ".../{id}/members/{user}/roles"),
            ("GET ^$", "GET ^$"),
            ("GET ^(torn", "GET ^(torn"),
            ("compute 2^n", "compute 2^n"),
            (
                "a.very.long.name.without.any.slashes.in.it",
                "a.very.long.name.without.any.slashes...",
            ),
        ] {
            assert_eq!(abbreviate_name(name, 36), expected);
        }
    }

    #[test]
    fn a_long_message_keeps_its_reason() {
        for (message, expected) in [
            ("pay: no funds", "pay: no funds"),
            (
                "Get \"https://etcd:2379/v3\": tls: failed to verify certificate: x509: certificate \
                 has expired or is not yet valid: current time 2027-01-04 is after 2027-01-03",
                "certificate has... or is not yet valid",
            ),
            ("dial tcp 10.0.0.1:5432: connect: connection refused", "connection refused"),
            (
                "invalid literal for int() with base 10: 'abc'",
                "invalid literal... with base 10: 'abc'",
            ),
            (
                "query failed: PostgreSQL error of type 'error' occurred (code: 25006)",
                "PostgreSQL... occurred (code: 25006)",
            ),
            (
                "insert into orders (id) values ($1) - cannot execute INSERT in a read-only transaction",
                "cannot... a read-only transaction",
            ),
        ] {
            assert_eq!(abbreviate_message(message, 36), expected);
        }
    }
}
