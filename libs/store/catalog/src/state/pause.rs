//! The pause of retention and sampling after a restore.
//!
//! A restored catalog may lack the latest retention and sampling rules of a tenant, and the
//! defaults would remove what those were meant to keep. So nothing is removed by age or by size
//! until an operator has checked the settings. Deletions that somebody requested continue.

use super::{CatalogState, RetentionPause};
use crate::outcome::CommandOutcome;

impl CatalogState {
    /// The pause that the last restore began, until an operator ends it.
    pub fn retention_pause(&self) -> Option<RetentionPause> {
        self.retention_pause
    }

    pub(super) fn resume_retention(&mut self) -> CommandOutcome {
        self.retention_pause = None;
        CommandOutcome::RetentionResumed
    }
}
