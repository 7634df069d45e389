//! Bounds the values that a search copies into its results.
//!
//! Results are reserved by estimate, and measured once they are built. But each span has its own copy
//! of a selected value, so one long value of a resource or scope can exceed any estimate.

use std::sync::atomic::{AtomicU64, Ordering};

use clew_proto::common::v1::KeyValue;
use clew_runtime::memory_budget;

use crate::QueryError;
use crate::memory_size::attributes_bytes;
use crate::plan::SearchPlan;

/// The values of a span only count from this size on. Ordinary searches then never run twice.
const COUNTED_BYTES_MIN: usize = 2 << 10;

/// The budget of the first attempt.
const FIRST_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug)]
pub(crate) struct ValueBudget {
    used: AtomicU64,
    max: u64,
}

impl ValueBudget {
    pub(crate) const fn new(max: u64) -> ValueBudget {
        ValueBudget { used: AtomicU64::new(0), max }
    }

    /// Counts the values of one span.
    pub(crate) fn spend(&self, attributes: &[KeyValue]) {
        let bytes = attributes_bytes(attributes);
        if bytes >= COUNTED_BYTES_MIN {
            self.used.fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }

    /// If so, spans are left empty, and the attempt is discarded.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.max
    }
}

/// Runs `search` with a budget, which doubles for as long as the query may have what it has used.
pub(super) async fn within_value_budget<T, F: Future<Output = Result<T, QueryError>>>(
    plan: &SearchPlan,
    search: impl Fn(SearchPlan) -> F,
) -> Result<T, QueryError> {
    let mut bytes_max = FIRST_BYTES_MAX;
    loop {
        let plan = plan.with_value_budget(ValueBudget::new(bytes_max));
        let response = search(plan.clone()).await?;
        if !plan.value_budget().is_exceeded() {
            return Ok(response);
        }
        drop(response);
        memory_budget::new_reservation().grow(bytes_max).await?;
        bytes_max = bytes_max.saturating_mul(2);
    }
}
