//! How a regular expression match locates a secret.

use std::ops::Range;

/// How the secret is located, given a match of a regular expression.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SecretMatcher {
    /// The match is the secret or, if the expression has groups, the first group that matches.
    WholeMatch,
    /// Like `WholeMatch`, but only if the function accepts the secret.
    Checked(fn(&str) -> bool),
    /// A function finds the secret in or after the match, given the text and the match.
    AfterMatch(fn(&str, Range<usize>) -> Option<Range<usize>>),
    /// The group is a list of cookies, some of which are secrets.
    Cookies,
}

/// What the prefilter looks for: one of the keywords, and then a match of `then`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PrefilterTrigger {
    /// In lower case, and separated by spaces. They match in any case.
    pub(crate) keywords: &'static str,
    /// A regular expression for bytes. It only sees the next hundred bytes or so, and these go on
    /// past the end of the text. So an unbounded repetition must also accept the end, `$`.
    pub(crate) then: &'static str,
}

/// One kind of secret of a preset.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SecretPattern {
    pub(crate) expression: &'static str,
    pub(crate) matcher: SecretMatcher,
    /// Every text in which the pattern finds a secret has one of these.
    pub(crate) triggers: &'static [PrefilterTrigger],
}
