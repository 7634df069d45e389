//! What was skipped, counted by reason.

use std::fmt::Display;

pub use clew_api::import::ImportProblem;

/// The longest message, in characters. Messages quote the input.
const MESSAGE_CHARS_MAX: usize = 500;

/// Further reasons are counted with the last one. Only a server could name so many.
const REASONS_MAX: usize = 32;

/// Problems in the order of their first occurrence.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportProblems(Vec<ImportProblem>);

impl From<Vec<ImportProblem>> for ImportProblems {
    fn from(problems: Vec<ImportProblem>) -> ImportProblems {
        ImportProblems(problems)
    }
}

impl ImportProblems {
    /// What precedes the cause in a message about log records.
    pub const LOST_LOG_RECORD: &str = "a log record is left out: ";

    /// Counts an occurrence that loses `spans` spans.
    pub fn add(&mut self, reason: &str, spans: u64, message: impl Display) {
        self.add_repeated(reason, 1, spans, &message);
    }

    /// Counts log records that are lost.
    pub fn add_log_records(&mut self, reason: &str, records: u64, message: impl Display) {
        let message = format_args!("{}{message}", Self::LOST_LOG_RECORD);
        self.add_repeated(reason, records, 0, &message);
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
