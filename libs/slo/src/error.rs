//! Why a document cannot be used.

use clew_model::ErrorKind;

/// A part of a document that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {message}")]
pub struct SloError {
    /// Where it is, such as `slos[0].target`.
    pub place: String,
    /// What is wrong, and what is right.
    pub message: String,
}

impl SloError {
    pub(crate) fn new(place: impl Into<String>, message: impl Into<String>) -> SloError {
        SloError { place: place.into(), message: message.into() }
    }

    /// What the caller should do about it.
    pub const fn kind(&self) -> ErrorKind {
        ErrorKind::Invalid
    }
}
