//! Limits the memory and the work of one query.
//!
//! Only the caller can reserve memory, and it may have to wait for it. So a step that needs more
//! than is reserved stops before it allocates, with [`PromqlError::MemoryNotReserved`]. The caller
//! reserves more, and runs the step again.

use std::sync::{Arc, Weak};

use crate::error::PromqlError;

/// Maximum work of a query, in units of about one operation on one value. This takes seconds.
const WORK_MAX: usize = 2_000_000_000;

#[derive(Debug, Default)]
pub struct QueryBudget {
    reserved_bytes: usize,
    used_bytes: usize,
    work: usize,
    caller: Option<Weak<()>>,
}

/// Cancels the query when it is dropped.
#[derive(Debug)]
pub struct CancelGuard {
    _alive: Arc<()>,
}

impl QueryBudget {
    /// A budget for which the caller has reserved this much memory.
    pub fn new(reserved_bytes: usize) -> QueryBudget {
        QueryBudget { reserved_bytes, ..QueryBudget::default() }
    }

    pub const fn set_reserved_bytes(&mut self, bytes: usize) {
        self.reserved_bytes = bytes;
    }

    /// The memory that the query uses between its steps.
    pub const fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    /// Makes steps fail with [`PromqlError::Cancelled`] once the guard is dropped. It replaces any
    /// earlier guard.
    pub fn cancel_on_drop(&mut self) -> CancelGuard {
        let alive = Arc::new(());
        self.caller = Some(Arc::downgrade(&alive));
        CancelGuard { _alive: alive }
    }

    /// Fails unless the reservation has room for `bytes` more.
    pub(crate) fn ensure(&self, bytes: usize) -> Result<(), PromqlError> {
        match self.used_bytes.saturating_add(bytes) {
            bytes if bytes > self.reserved_bytes => Err(PromqlError::MemoryNotReserved { bytes }),
            _ => Ok(()),
        }
    }

    /// Accounts for memory that is about to be allocated.
    pub(crate) fn allocate(&mut self, bytes: usize) -> Result<(), PromqlError> {
        self.ensure(bytes)?;
        self.used_bytes = self.used_bytes.saturating_add(bytes);
        Ok(())
    }

    pub(crate) const fn release(&mut self, bytes: usize) {
        self.used_bytes = self.used_bytes.saturating_sub(bytes);
    }

    /// Releases what was allocated since [`QueryBudget::used_bytes`] was `bytes`.
    pub(crate) const fn release_to(&mut self, bytes: usize) {
        self.used_bytes = bytes;
    }

    /// Accounts for work that is about to be done.
    pub(crate) fn spend(&mut self, work: usize) -> Result<(), PromqlError> {
        self.work = self.work.saturating_add(work);
        if self.work > WORK_MAX {
            let hint = "use a longer step, a shorter range or fewer series";
            return Err(PromqlError::TooLarge {
                what: "operations on values",
                max: WORK_MAX,
                hint,
            });
        }
        self.check_cancelled()
    }

    pub(crate) fn check_cancelled(&self) -> Result<(), PromqlError> {
        match &self.caller {
            Some(caller) if caller.strong_count() == 0 => Err(PromqlError::Cancelled),
            _ => Ok(()),
        }
    }

    /// Runs a step, and rolls back its memory and work if it fails, so that only the last attempt
    /// counts.
    pub(crate) fn attempt<T>(
        &mut self,
        step: impl FnOnce(&mut QueryBudget) -> Result<T, PromqlError>,
    ) -> Result<T, PromqlError> {
        let before = (self.used_bytes, self.work);
        step(self).inspect_err(|_| (self.used_bytes, self.work) = before)
    }
}
