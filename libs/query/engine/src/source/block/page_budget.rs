//! Bounds the pages that one step of a query holds while it probes many blocks. A block that has to
//! read pages waits for its turn, so that the query is not refused for lack of memory.

use clew_runtime::memory_budget::{self, MemoryReservation};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::QueryError;

/// A step may hold the memory budget for reads divided by this, within the next two limits.
const BUDGET_DIVISOR: u64 = 64;
const BYTES_MIN: u32 = 4 << 20;
const BYTES_MAX: u32 = 32 << 20;

#[derive(Debug)]
pub(super) struct PageBudget {
    bytes: u32,
    /// One permit for each byte.
    available: Semaphore,
}

/// A part of a [`PageBudget`], which is also reserved for the query.
pub(super) struct PagePermit<'a> {
    _reservation: MemoryReservation,
    _permit: Option<SemaphorePermit<'a>>,
}

impl PageBudget {
    /// The budget in a process whose reads may use `read_memory` bytes.
    pub(super) fn new(read_memory: u64) -> PageBudget {
        let bytes = u32::try_from(read_memory / BUDGET_DIVISOR).unwrap_or(BYTES_MAX);
        let bytes = bytes.clamp(BYTES_MIN, BYTES_MAX);
        PageBudget { bytes, available: Semaphore::new(bytes as usize) }
    }

    pub(super) fn bytes(&self) -> u64 {
        u64::from(self.bytes)
    }

    /// Waits until `bytes` are available. A request for more than the budget waits for all of it.
    pub(super) async fn acquire(&self, bytes: u64) -> Result<PagePermit<'_>, QueryError> {
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes);
        // This only fails for a closed semaphore, and nothing closes it.
        let permit = self.available.acquire_many(permits).await.ok();
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(bytes).await?;
        Ok(PagePermit { _reservation: reservation, _permit: permit })
    }
}
