//! Why a document cannot be used.

/// A part of a document that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{location}: {message}")]
pub struct SloError {
    /// Where it is, such as `slos[0].target`.
    pub location: String,
    /// What is wrong, and how to fix it.
    pub message: String,
}

impl SloError {
    pub(crate) fn new(location: impl Into<String>, message: impl Into<String>) -> SloError {
        SloError { location: location.into(), message: message.into() }
    }
}
