//! Errors from decoding catalog data.

use clew_model::ErrorKind;
use clew_model::wire::WireError;

/// These bytes are not a snapshot, view, list of changes or outcome of a catalog.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CatalogDecodeError {
    /// Invalid protobuf.
    #[error("cannot decode the catalog")]
    Malformed,
    /// Written by a later release in a way this one would misread.
    #[error("unsupported version of the catalog: {version}")]
    Unsupported { version: u32 },
    /// A value that the catalog never writes.
    #[error("the catalog is inconsistent: {what}")]
    Inconsistent {
        /// The name of the value.
        what: &'static str,
    },
}

impl CatalogDecodeError {
    /// The category of the error, which decides whether to retry.
    pub fn kind(&self) -> ErrorKind {
        match self {
            CatalogDecodeError::Unsupported { .. } => ErrorKind::Internal,
            CatalogDecodeError::Malformed | CatalogDecodeError::Inconsistent { .. } => {
                ErrorKind::Corrupt
            }
        }
    }
}

impl From<WireError> for CatalogDecodeError {
    fn from(_: WireError) -> CatalogDecodeError {
        CatalogDecodeError::Malformed
    }
}

impl From<prost::DecodeError> for CatalogDecodeError {
    fn from(_: prost::DecodeError) -> CatalogDecodeError {
        CatalogDecodeError::Malformed
    }
}
