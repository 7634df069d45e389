//! Limits the work of a lookup to about that of the scan which it replaces.
//!
//! A scan reads each text once. A lookup reads the occurrences of every token of its phrases, and in
//! a list of numbers, each of those fits everywhere.

/// A lookup of this many steps is too quick to give up.
const STEPS_MIN: usize = 32 << 10;

/// What a scan costs for each row, apart from its text.
const STEPS_PER_ROW: usize = 16;

/// A scan reads whole pages, so it passes up to about this many rows for each one that it needs.
const ROWS_PER_PAGE: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the lookup would cost more than a scan")]
pub(super) struct BudgetExhausted;

/// The steps that a lookup has left. A step tests one token, or reads one posting or position.
#[derive(Debug)]
pub(super) struct LookupBudget(usize);

impl LookupBudget {
    /// For a key that `key_rows` of the `source_rows` have.
    pub(super) fn new(key_rows: usize, source_rows: usize) -> LookupBudget {
        let scanned = key_rows.saturating_mul(ROWS_PER_PAGE).min(source_rows);
        LookupBudget(scanned.saturating_mul(STEPS_PER_ROW).saturating_add(STEPS_MIN))
    }

    /// Allows for more text that a scan would read.
    pub(super) const fn add_text(&mut self, bytes: usize) {
        self.0 = self.0.saturating_add(bytes / 2);
    }

    pub(super) fn spend(&mut self, steps: usize) -> Result<(), BudgetExhausted> {
        self.0 = self.0.checked_sub(steps).ok_or(BudgetExhausted)?;
        Ok(())
    }
}
