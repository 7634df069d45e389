//! Compiles the regular expressions of a query, within a limit on their total size.

use promql_parser::label::{MatchOp, Matcher};
use promql_parser::parser::token::T_EQL_REGEX;
use regex::{Regex, RegexBuilder};

use crate::error::PromqlError;

/// The `regex` crate does not report the size of an expression, only whether it fits a limit. So
/// these limits are tried in turn.
const SIZES: [usize; 4] = [16 << 10, 64 << 10, 256 << 10, 1 << 20];

/// Maximum size of all expressions of a query.
const TOTAL_BYTES_MAX: usize = 8 << 20;

/// An expression also has a program for searching backwards, and caches for both directions.
const OVERHEAD_FACTOR: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct RegexCompiler {
    compiled_bytes: usize,
}

impl RegexCompiler {
    /// Compiles an expression that must match a whole value. As in Prometheus 3, `.` also matches
    /// a line break.
    pub(crate) fn compile(&mut self, pattern: &str) -> Result<Regex, PromqlError> {
        let anchored = format!("^(?:{pattern})$");
        if let Some(regex) = self.compile_anchored(&anchored)? {
            return Ok(regex);
        }
        // Go accepts braces that are no repetition, as in `/user/{id}`. The parser escapes them.
        let regex = match Matcher::new_matcher(T_EQL_REGEX, String::new(), pattern.to_owned()) {
            Ok(Matcher { op: MatchOp::Re(escaped), .. }) => {
                self.compile_anchored(escaped.as_str())?
            }
            _ => None,
        };
        regex.ok_or_else(|| {
            let shown: String = pattern.chars().take(100).collect();
            PromqlError::Syntax(format!("invalid regular expression {shown:?}"))
        })
    }

    /// `None` if the syntax is invalid.
    fn compile_anchored(&mut self, pattern: &str) -> Result<Option<Regex>, PromqlError> {
        let too_large = |what, max| PromqlError::TooLarge { what, max, hint: "use simpler ones" };
        for size in SIZES {
            if self.compiled_bytes + size > TOTAL_BYTES_MAX {
                return Err(too_large("bytes of compiled regular expressions", TOTAL_BYTES_MAX));
            }
            let mut builder = RegexBuilder::new(pattern);
            match builder.dot_matches_new_line(true).size_limit(size).dfa_size_limit(size).build() {
                Ok(regex) => {
                    self.compiled_bytes += size;
                    return Ok(Some(regex));
                }
                Err(regex::Error::CompiledTooBig(_)) => {}
                Err(_) => return Ok(None),
            }
        }
        Err(too_large("bytes in a compiled regular expression", SIZES[SIZES.len() - 1]))
    }

    /// An upper bound on the memory of the compiled expressions.
    pub(crate) const fn bytes(&self) -> usize {
        self.compiled_bytes * OVERHEAD_FACTOR
    }
}

/// The strings that an expression matches, if it only lists them, as in `(a|b\.c)`. Grafana writes
/// this for a variable with several values.
pub(crate) fn literal_alternatives(pattern: &str) -> Option<Vec<String>> {
    let inner = pattern.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let (mut letters, mut values) = (inner.unwrap_or(pattern).chars(), vec![String::new()]);
    // `\<` and `\>` are word boundaries.
    let is_escapable = |letter: &char| letter.is_ascii_punctuation() && !"<>".contains(*letter);
    while let Some(letter) = letters.next() {
        match letter {
            '|' => values.push(String::new()),
            '\\' => values.last_mut()?.push(letters.next().filter(is_escapable)?),
            _ if ".+*?()[]{}^$".contains(letter) => return None,
            _ => values.last_mut()?.push(letter),
        }
    }
    Some(values)
}
