//! Runs the steps of a PromQL query on the compute threads, within the memory budget for reads.

use clew_model::ErrorKind;
use clew_promql::{PromqlError, QueryBudget};
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryRefusal, MemoryReservation};

use crate::coordinator::QueryCoordinator;
use crate::error::{PROMQL_VALUES, promql_error};

/// A reservation grows by a quarter more than is needed, and at least by this much, so that a step
/// is rarely repeated.
const HEADROOM_BYTES_MIN: usize = 128 << 10;

/// The state of a query, with the memory that is reserved for it.
pub struct BudgetedState<S> {
    pub state: S,
    budget: QueryBudget,
    reservation: MemoryReservation,
}

impl<S: Send + 'static> BudgetedState<S> {
    pub fn new(state: S) -> BudgetedState<S> {
        BudgetedState {
            state,
            budget: QueryBudget::new(0),
            reservation: memory_budget::new_reservation(),
        }
    }

    /// Runs a step, and repeats it with a larger reservation whenever it runs out of memory. If the
    /// request is dropped, the step is cancelled, and the memory stays reserved until it has ended.
    pub async fn run<T, F>(
        mut self,
        coordinator: &QueryCoordinator,
        mut step: F,
    ) -> Result<(Self, T), ServiceError>
    where
        T: Send + 'static,
        F: Fn(&mut S, &mut QueryBudget) -> Result<T, PromqlError> + Send + 'static,
    {
        let _cancel = self.budget.cancel_on_drop();
        loop {
            let attempt = move || {
                let result = step(&mut self.state, &mut self.budget);
                (self, step, result)
            };
            let result;
            (self, step, result) = coordinator.compute(attempt).await?;
            let Err(PromqlError::MemoryNotReserved { bytes }) = result else {
                return Ok((self, result.map_err(promql_error)?));
            };
            let bytes = bytes.saturating_add((bytes / 4).max(HEADROOM_BYTES_MIN));
            reserve(&mut self.reservation, bytes).await?;
            self.budget.set_reserved_bytes(bytes);
        }
    }

    /// Replaces the state, and keeps the budget and the reservation.
    pub fn with_state<T>(self, state: T) -> BudgetedState<T> {
        BudgetedState { state, budget: self.budget, reservation: self.reservation }
    }

    pub fn into_parts(self) -> (S, MemoryReservation) {
        (self.state, self.reservation)
    }
}

/// Sets a reservation to `bytes`.
pub async fn reserve(
    reservation: &mut MemoryReservation,
    bytes: usize,
) -> Result<(), ServiceError> {
    reservation.set(bytes as u64).await.map_err(|refused| match refused {
        MemoryRefusal::TooLarge { limit } => {
            let message = format!(
                "the query needs more than {limit} of memory: select fewer series, a longer step or \
                 a shorter range"
            );
            ServiceError::new(ErrorKind::Invalid, PROMQL_VALUES, message)
        }
        refused => refused.into(),
    })
}
