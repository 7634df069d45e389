//! How many extra requests (retries and repeated reads) a store or another node may get. Every
//! normal request earns a tenth of an extra one, so a server in trouble does not get much more to
//! do.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// The cost of an extra request, in normal requests.
const COST: i64 = 10;

/// A budget of extra requests, full at first. Clones share it.
#[derive(Debug, Clone)]
pub struct RetryBudget {
    saved: Arc<AtomicI64>,
    saved_max: i64,
}

impl RetryBudget {
    /// A budget that saves up to `extra_max` extra requests, for bursts.
    pub fn new(extra_max: u32) -> RetryBudget {
        let saved_max = i64::from(extra_max) * COST;
        RetryBudget { saved: Arc::new(AtomicI64::new(saved_max)), saved_max }
    }

    /// Credits a normal request.
    pub fn earn(&self) {
        let earned = |saved: i64| (saved < self.saved_max).then_some(saved + 1);
        // A full budget stays as it is.
        let _ = self.saved.try_update(Ordering::Relaxed, Ordering::Relaxed, earned);
    }

    /// Debits an extra request. Returns false if the budget is exhausted.
    pub fn spend(&self) -> bool {
        let spent = |saved: i64| (saved >= COST).then_some(saved - COST);
        self.saved.try_update(Ordering::Relaxed, Ordering::Relaxed, spent).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_requests_pay_for_one() {
        let budget = RetryBudget::new(2);
        assert!(budget.spend() && budget.spend() && !budget.spend());
        (0..9).for_each(|_| budget.earn());
        assert!(!budget.spend());
        budget.earn();
        assert!(budget.spend() && !budget.spend());
        (0..1_000).for_each(|_| budget.earn());
        assert!(budget.spend() && budget.spend() && !budget.spend());
    }
}
