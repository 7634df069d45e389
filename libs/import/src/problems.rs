//! What was skipped, counted by reason.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// The longest message, in characters. Messages quote the input.
const MESSAGE_CHARS_MAX: usize = 500;

/// Further reasons are counted with the last one. Only a server could name so many.
const REASONS_MAX: usize = 32;

/// All occurrences of one kind of problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportProblem {
    /// A stable name, such as `invalid_trace_id`.
    pub reason: String,
    /// How often it occurred.
    pub count: u64,
    /// The spans that are lost. 0 if they cannot be counted.
    pub spans: u64,
    /// Describes the first occurrence.
    pub message: String,
}

impl Display for ImportProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ImportProblem { count, spans, message, .. } = self;
        match (spans, count) {
            (0, 0 | 1) => f.write_str(message),
            (0, _) => write!(f, "{message} (and {} more like it)", count - 1),
            (1, _) => write!(f, "1 span: {message}"),
            (_, 1) => write!(f, "{spans} spans: {message}"),
            _ => write!(f, "{spans} spans, the first: {message}"),
        }
    }
}

/// Problems in the order of their first occurrence.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportProblems(Vec<ImportProblem>);

impl ImportProblems {
    /// Counts an occurrence that loses `spans` spans.
    pub fn add(&mut self, reason: &str, spans: u64, message: impl Display) {
        self.add_repeated(reason, 1, spans, &message);
    }

    pub fn merge(&mut self, other: &ImportProblems) {
        for ImportProblem { reason, count, spans, message } in other.iter() {
            self.add_repeated(reason, *count, *spans, message);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &ImportProblem> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The spans that are known to be lost.
    pub fn count_spans(&self) -> u64 {
        self.iter().fold(0, |sum, problem| sum.saturating_add(problem.spans))
    }

    pub(crate) fn add_repeated(
        &mut self,
        reason: &str,
        count: u64,
        spans: u64,
        message: &dyn Display,
    ) {
        let at = self.0.iter().position(|problem| problem.reason == reason);
        match self.0.get_mut(at.unwrap_or(REASONS_MAX - 1)) {
            Some(known) => {
                known.count = known.count.saturating_add(count);
                known.spans = known.spans.saturating_add(spans);
            }
            None => {
                let message = message.to_string().chars().take(MESSAGE_CHARS_MAX).collect();
                self.0.push(ImportProblem { reason: reason.to_owned(), count, spans, message });
            }
        }
    }
}
