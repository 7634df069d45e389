//! What can go wrong in the load test itself. Answers of the server that are wrong are findings,
//! not errors; see [`crate::check`].

use clew_model::ErrorKind;

/// Why a command of the load test could not be carried out.
#[derive(Debug, thiserror::Error)]
pub enum LoadtestError {
    /// A number out of its range.
    #[error("invalid value for {name}: {value}; use {allowed}")]
    Setting {
        /// What the number is for.
        name: &'static str,
        /// The number.
        value: u64,
        allowed: String,
    },
    /// A setting that makes no sense, as text.
    #[error("{0}")]
    Usage(String),
    /// A data set that this program cannot make again.
    #[error(
        "the data set comes from version {found} of the generator, but this program has version \
         {known}"
    )]
    Generator {
        /// The version of the data set.
        found: u32,
        /// The version of this program.
        known: u32,
    },
    /// An address that is none.
    #[error("invalid address {address}: {reason}")]
    Address {
        /// What was given.
        address: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A query could not be sent or its answer not be read.
    #[error("no response from {uri}: {reason}")]
    NoAnswer {
        /// What was asked.
        uri: String,
        /// What happened.
        reason: String,
    },
    /// A file could not be read or written.
    #[error("cannot use file {path}: {reason}")]
    File {
        /// The file.
        path: String,
        /// What happened.
        reason: String,
    },
    /// A server of one's own did not do what it was started for.
    #[error("the server: {0}")]
    Server(String),
    /// Work in the background ended without a result.
    #[error("background work failed: {0}")]
    Task(#[from] clew_runtime::tasks::TaskError),
}

impl LoadtestError {
    /// What the caller can do about it.
    pub fn kind(&self) -> ErrorKind {
        match self {
            LoadtestError::Setting { .. }
            | LoadtestError::Usage(_)
            | LoadtestError::Generator { .. }
            | LoadtestError::Address { .. } => ErrorKind::Invalid,
            LoadtestError::NoAnswer { .. } | LoadtestError::Server(_) => ErrorKind::Unavailable,
            LoadtestError::File { .. } => ErrorKind::Invalid,
            LoadtestError::Task(_) => ErrorKind::Internal,
        }
    }
}
