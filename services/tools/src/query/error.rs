//! How the commands that query fail.

use std::io;

/// Why a command did not print its whole result.
#[derive(Debug, thiserror::Error)]
pub enum QueryCommandError {
    /// The query or an option has to be changed.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Failed(String),
    #[error("cannot write the result: {0}")]
    Output(#[from] io::Error),
}

impl From<String> for QueryCommandError {
    fn from(message: String) -> QueryCommandError {
        QueryCommandError::Failed(message)
    }
}

impl QueryCommandError {
    /// Whether the reader has all that it wants, as `head` does. That is no failure.
    pub fn is_closed_pipe(&self) -> bool {
        matches!(self, QueryCommandError::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// An invalid query has the same code as an invalid command line.
    pub fn exit_code(&self) -> u8 {
        if matches!(self, QueryCommandError::Invalid(_)) { 2 } else { 1 }
    }
}
