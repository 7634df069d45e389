//! Errors of the load test itself. Wrong responses from the server are not errors, but
//! [mismatches](crate::check::Mismatch).

use std::fmt::Display;
use std::path::Path;

use clew_model::ErrorKind;

/// Why a command of the load test could not be carried out.
#[derive(Debug, thiserror::Error)]
pub enum LoadtestError {
    /// A number out of its range.
    #[error("invalid value for {name}: {value}; use {allowed}")]
    Setting { name: &'static str, value: u64, allowed: String },
    /// An invalid option or combination of options.
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    DataSet(#[from] clew_workload::DataSetError),
    /// A malformed URL.
    #[error("invalid address {address}: {reason}")]
    Address { address: String, reason: String },
    /// A request could not be sent, or its response could not be read.
    #[error("no response from {uri}: {reason}")]
    NoResponse { uri: String, reason: String },
    /// A file could not be read or written.
    #[error("cannot use file {path}: {reason}")]
    File { path: String, reason: String },
    /// A server that the load test started has failed.
    #[error("the server: {0}")]
    Server(String),
    /// The ClickHouse that the benchmark started has failed.
    #[error("ClickHouse: {0}")]
    ClickHouse(String),
    /// A background task ended without a result.
    #[error("background work failed: {0}")]
    Task(#[from] clew_runtime::tasks::TaskError),
}

impl LoadtestError {
    pub fn file(path: &Path, reason: impl Display) -> LoadtestError {
        LoadtestError::File { path: path.display().to_string(), reason: reason.to_string() }
    }

    pub(crate) fn address(address: &str, reason: impl Display) -> LoadtestError {
        LoadtestError::Address { address: address.to_owned(), reason: reason.to_string() }
    }

    /// The category of the error, which determines the exit code.
    pub fn kind(&self) -> ErrorKind {
        match self {
            LoadtestError::Setting { .. }
            | LoadtestError::Usage(_)
            | LoadtestError::DataSet(_)
            | LoadtestError::File { .. }
            | LoadtestError::Address { .. } => ErrorKind::Invalid,
            LoadtestError::NoResponse { .. }
            | LoadtestError::Server(_)
            | LoadtestError::ClickHouse(_) => ErrorKind::Unavailable,
            LoadtestError::Task(_) => ErrorKind::Internal,
        }
    }
}
