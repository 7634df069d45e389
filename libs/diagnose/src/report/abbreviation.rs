//! Shortens names and messages for a headline, and keeps the part that tells them apart.

use super::evidence::shorten;

const ELLIPSIS: &str = "...";

/// A part of a message gives a reason if it begins with so many plain words, or has no others.
const REASON_WORDS: usize = 3;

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

/// A wrapped error, such as `Get "…": dial tcp: connection refused`, has its reason last.
pub(super) fn abbreviate_message(message: &str, chars_max: usize) -> String {
    if message.chars().count() <= chars_max {
        return shorten(message, chars_max);
    }
    let is_reason = |part: &&str| {
        let mut words = part.split_whitespace().take(REASON_WORDS);
        words.clone().count() > 1 && words.all(|word| word.chars().all(char::is_alphabetic))
    };
    shorten(message.rsplit(": ").find(is_reason).unwrap_or(message), chars_max)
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
                "certificate has expired or is not ye...",
            ),
            ("dial tcp 10.0.0.1:5432: connect: connection refused", "connection refused"),
            (
                "invalid literal for int() with base 10: 'abc'",
                "invalid literal for int() with base ...",
            ),
        ] {
            assert_eq!(abbreviate_message(message, 36), expected);
        }
    }
}
