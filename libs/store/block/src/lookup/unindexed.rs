//! Finds out whether a condition depends on texts that only the pages contain in full.

use clew_traceql::plan::{FieldCondition, Intrinsic, ScopedField};

use super::has_term;
use super::probe::{ProbeValues, TermProbe};
use super::source::TermSource;
use crate::error::BlockError;
use crate::index::BlockSearcher;
use crate::term::{KeyScope, code, intrinsic};

impl BlockSearcher {
    /// Whether the pages may know more than the index about which values pass a condition on spans or
    /// events.
    ///
    /// # Errors
    /// [`BlockError::Corrupt`] when the index is damaged.
    pub fn needs_scan(&self, condition: &FieldCondition) -> Result<bool, BlockError> {
        let key = match &condition.field {
            ScopedField::Attribute(scope, name) => KeyScope::from_scope(*scope)
                .and_then(|scope| self.key(scope, name.as_bytes()))
                .map(|key| key.handle),
            ScopedField::Intrinsic(Intrinsic::Name) => Some(intrinsic::NAME),
            ScopedField::Intrinsic(Intrinsic::StatusMessage) => Some(intrinsic::STATUS_MESSAGE),
            ScopedField::Intrinsic(Intrinsic::EventName) => Some(intrinsic::EVENT_NAME),
            _ => None,
        };
        let Some(key) = key else { return Ok(false) };
        let mut any = self.has_rare_texts(key);
        for code in [code::LONG_STRING, code::LONG_STRING | code::ARRAY] {
            any |= has_term(self, key, &TermProbe::new(code, ProbeValues::ALL, true))?;
        }
        Ok(any)
    }
}
