//! Turns parser errors into hints at their usual causes.

use libyaml_safer::{Error, Mark};

use super::YamlError;

pub(super) const NOT_A_KEY: &str = "a key has to be a plain text; put `{{ … }}` and other \
                                    placeholders in quotes";

const NO_BREAK_SPACE: char = '\u{a0}';

const HAS_NO_BREAK_SPACE: &str = "contains a no-break space: replace it by an ordinary one";

/// The parser's error with the usual reason for it, as the line shows it.
pub(super) fn explain(text: &str, error: &Error) -> YamlError {
    let mark = error.problem_mark().unwrap_or_default();
    let line = line_number(&mark);
    let last = text.trim_end().lines().count();
    if line > last
        && let Some(begin) = error.context_mark()
    {
        let message = "a bracket or quote that opens here is not closed";
        return YamlError::new(line_number(&begin).min(last), message);
    }
    let written = text.lines().nth(line - 1).unwrap_or_default();
    // A key without a value is noticed on the line after it.
    let before = text.lines().nth(line.saturating_sub(2)).unwrap_or_default();
    let reason = if indentation(written).contains('\t') {
        "indented with a tab: use spaces".to_owned()
    } else if written.contains(NO_BREAK_SPACE) || before.contains(NO_BREAK_SPACE) {
        HAS_NO_BREAK_SPACE.to_owned()
    } else if let Some(key) = key_without_space(written).or_else(|| key_without_space(before)) {
        format!("put a space after `{key}:`")
    } else if written.trim_start().starts_with("```") {
        "remove the ``` around the text".to_owned()
    } else if written.contains("{{") || written.contains("{%") {
        "contains a template placeholder: render the file first".to_owned()
    } else {
        reword_error(error.problem()).to_owned()
    };
    YamlError::new(line, reason)
}

/// Rewords the most frequent parser errors.
fn reword_error(problem: &str) -> &str {
    match problem {
        "mapping values are not allowed in this context" => {
            "unexpected `: `: check the indentation, and put a value that contains it in quotes"
        }
        "did not find expected key" | "did not find expected '-' indicator" => {
            "unexpected text: check the indentation and the quotes"
        }
        other => other,
    }
}

/// The line of a position, counted from 1.
pub(super) fn line_number(mark: &Mark) -> usize {
    usize::try_from(mark.line).unwrap_or(usize::MAX).saturating_add(1)
}

/// Refuses keys with a no-break space, which looks like an ordinary one.
pub(super) fn check_key(key: &str, line: usize) -> Result<(), YamlError> {
    if key.contains(NO_BREAK_SPACE) {
        return Err(YamlError::new(line, HAS_NO_BREAK_SPACE));
    }
    Ok(())
}

fn indentation(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

/// The key of `key:value`, which is one text to YAML.
fn key_without_space(line: &str) -> Option<&str> {
    let (key, value) = line.trim_start().split_once(':')?;
    let is_key =
        !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    (is_key && !value.is_empty() && !value.starts_with([' ', '\t', '/'])).then_some(key)
}
