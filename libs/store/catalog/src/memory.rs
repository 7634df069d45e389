//! The catalog without consensus: the real state machine behind a lock, for tests.

use std::sync::Arc;

use clew_model::UnixNanos;
use parking_lot::Mutex;

use crate::command::CatalogRequest;
use crate::outcome::CommandError;
use crate::state::CatalogState;

/// A catalog in memory. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct MemoryCatalog {
    state: Arc<Mutex<CatalogState>>,
}

/// A response, with the revision of its command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RevisionedResponse<T> {
    pub revision: u64,
    pub response: T,
}

impl MemoryCatalog {
    /// An empty catalog.
    pub fn new() -> MemoryCatalog {
        MemoryCatalog::default()
    }

    /// Proposes a request as of time `at`, through the same bytes as a replicated catalog.
    ///
    /// # Errors
    /// The [`CommandError`], if the command was refused.
    pub fn propose<R: CatalogRequest>(
        &self,
        request: R,
        at: UnixNanos,
    ) -> Result<RevisionedResponse<R::Response>, CommandError> {
        let command = request.into_command().encode(at);
        let mut state = self.state.lock();
        let revision = state.revision() + 1;
        let response = R::response(state.apply(revision, &command))?;
        Ok(RevisionedResponse { revision, response })
    }

    pub fn read<T>(&self, inspect: impl FnOnce(&CatalogState) -> T) -> T {
        inspect(&self.state.lock())
    }
}
