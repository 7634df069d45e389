//! Why a translation failed.

use clew_model::wire::WireError;

/// Why a message cannot be translated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JaegerError {
    #[error("not a valid Jaeger message: {0}")]
    Malformed(String),
    #[error("the spans are too large as OTLP: more than {bytes_max} bytes")]
    TooLarge { bytes_max: usize },
}

impl JaegerError {
    pub(crate) fn malformed(cause: impl std::fmt::Display) -> JaegerError {
        JaegerError::Malformed(cause.to_string())
    }
}

impl From<WireError> for JaegerError {
    fn from(error: WireError) -> JaegerError {
        JaegerError::malformed(error)
    }
}
