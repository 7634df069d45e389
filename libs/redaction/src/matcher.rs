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
}
