//! The result of checking a rare string value against the pages of a block.

use std::sync::Arc;

/// The rows in which a span attribute has a given string value.
#[derive(Debug, Clone)]
pub(super) struct VerifiedRows {
    pub(super) name: Arc<str>,
    pub(super) text: Arc<str>,
    pub(super) rows: Vec<u32>,
}
