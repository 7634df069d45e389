//! Why reading cannot continue where it is.

use std::io;

use clew_model::utf8::UNKNOWN_ENCODING;

/// An error after which the position in the input is no longer that of a record.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    /// The receiver of the spans wants no more.
    #[error("the import was stopped")]
    Stopped,
    #[error("cannot read the rest: {0}")]
    Io(io::Error),
    #[error("it is cut off: the data ends in the middle of a record")]
    Truncated,
    #[error("{0}")]
    Malformed(String),
    #[error("{UNKNOWN_ENCODING}")]
    NotUtf8,
    #[error("{0}")]
    UnknownFormat(&'static str),
}

impl ReadError {
    /// The stable name of the problem.
    pub(crate) const fn reason(&self) -> &'static str {
        match self {
            ReadError::Stopped | ReadError::Io(_) => "unreadable",
            ReadError::Truncated => "truncated",
            ReadError::Malformed(_) => "malformed",
            ReadError::NotUtf8 => "not_utf8",
            ReadError::UnknownFormat(_) => "unknown_format",
        }
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> ReadError {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => ReadError::Truncated,
            _ => ReadError::Io(error),
        }
    }
}
