//! Errors of building and reading blocks.

use std::panic::{AssertUnwindSafe, catch_unwind};

use clew_model::ErrorKind;
use clew_model::wire::WireError;

/// Why a block, an object or a span table refused its input.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// Stored bytes failed verification or are malformed.
    #[error("block section {section} is damaged: {reason}")]
    Corrupt { section: &'static str, reason: &'static str },
    /// The tail given to open a block does not reach back to the start of its footer.
    #[error("the end of the block is too short: {needed} bytes are needed")]
    TailTooShort {
        /// How many bytes from the end of the block are needed.
        needed: u64,
    },
    /// A section that is needed lies before the tail that was read.
    #[error("block section {section} is not loaded")]
    NotLoaded {
        /// The missing section.
        section: &'static str,
    },
    /// Written by a newer release.
    #[error("unsupported version of the block format: {version}")]
    UnsupportedVersion { version: u16 },
    /// The input is not valid OTLP `TracesData`.
    #[error("the spans are not valid OTLP: {0}")]
    NotOtlp(#[from] WireError),
    /// A limit of the format or of a table was reached. Nothing was changed.
    #[error("too many {what}: the limit is {limit}")]
    Limit {
        /// The limited quantity.
        what: &'static str,
        limit: u64,
    },
    /// Traces were handed to a writer in the wrong order.
    #[error("traces must be sorted by ID")]
    OutOfOrder,
    /// The index engine or the compressor failed.
    #[error("{operation} failed: {source}")]
    Engine {
        /// The operation that failed.
        operation: &'static str,
        source: std::io::Error,
    },
}

impl BlockError {
    /// Classifies the error for retries and status codes.
    pub const fn kind(&self) -> ErrorKind {
        match self {
            BlockError::Corrupt { .. } => ErrorKind::Corrupt,
            BlockError::NotOtlp(_) => ErrorKind::Invalid,
            BlockError::Limit { .. } => ErrorKind::Overloaded,
            BlockError::TailTooShort { .. }
            | BlockError::NotLoaded { .. }
            | BlockError::UnsupportedVersion { .. }
            | BlockError::OutOfOrder
            | BlockError::Engine { .. } => ErrorKind::Internal,
        }
    }

    pub(crate) const fn corrupt(section: &'static str, reason: &'static str) -> BlockError {
        BlockError::Corrupt { section, reason }
    }

    pub(crate) fn engine(operation: &'static str) -> impl Fn(std::io::Error) -> BlockError {
        move |source| BlockError::Engine { operation, source }
    }
}

/// Runs tantivy on the bytes of a section. It panics if they are malformed although their checksum
/// is right. That is damage to one block, and must not fail the whole query.
pub(crate) fn contain_panic<T>(
    section: &'static str,
    read: impl FnOnce() -> T,
) -> Result<T, BlockError> {
    catch_unwind(AssertUnwindSafe(read))
        .map_err(|_| BlockError::corrupt(section, "it is malformed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_told_apart_from_bad_input() {
        let damage = BlockError::corrupt("pages", "checksum mismatch");
        assert_eq!(damage.kind(), ErrorKind::Corrupt);
        assert_eq!(damage.to_string(), "block section pages is damaged: checksum mismatch");
        assert_eq!(BlockError::from(WireError::BadTag).kind(), ErrorKind::Invalid);
    }
}
