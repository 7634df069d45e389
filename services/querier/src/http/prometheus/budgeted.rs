//! Runs the steps of a PromQL query on the compute threads, within the memory budget of reads.

use clew_node::Problem;
use clew_node::reads::{self, Hold, Refused};
use clew_promql::{Error, QueryBudget};
use http::StatusCode;

use super::super::{Api, ApiError};
use super::fault_of;

/// A reservation grows by a quarter more than is needed, and at least by this much, so that a step
/// is rarely repeated.
const HEADROOM_BYTES_MIN: usize = 128 << 10;

/// The state of a query, with the memory that is reserved for it.
pub(super) struct Budgeted<S> {
    pub(super) state: S,
    budget: QueryBudget,
    reservation: Hold,
}

impl<S: Send + 'static> Budgeted<S> {
    pub(super) fn new(state: S) -> Budgeted<S> {
        Budgeted { state, budget: QueryBudget::new(0), reservation: reads::hold() }
    }

    /// Runs a step, and again whenever it stops because it needs more memory. If the request is
    /// dropped, the step ends early, and the memory stays reserved until it has.
    pub(super) async fn run<T, F>(mut self, api: &Api, mut step: F) -> Result<(Self, T), ApiError>
    where
        T: Send + 'static,
        F: Fn(&mut S, &mut QueryBudget) -> Result<T, Error> + Send + 'static,
    {
        let _cancel = self.budget.cancel_on_drop();
        loop {
            let attempt = move || {
                let result = step(&mut self.state, &mut self.budget);
                (self, step, result)
            };
            let result;
            (self, step, result) = api.root.compute(attempt).await?;
            let Err(Error::MemoryNotReserved { bytes }) = result else {
                return Ok((self, result.map_err(fault_of)?));
            };
            let bytes = bytes.saturating_add((bytes / 4).max(HEADROOM_BYTES_MIN));
            reserve(&mut self.reservation, bytes).await?;
            self.budget.set_reserved_bytes(bytes);
        }
    }

    /// Continues with another state.
    pub(super) fn with_state<T>(self, state: T) -> Budgeted<T> {
        Budgeted { state, budget: self.budget, reservation: self.reservation }
    }

    pub(super) fn into_parts(self) -> (S, Hold) {
        (self.state, self.reservation)
    }
}

/// Sets a reservation to `bytes`.
pub(super) async fn reserve(reservation: &mut Hold, bytes: usize) -> Result<(), ApiError> {
    reservation.set(bytes as u64).await.map_err(|refused| match refused {
        Refused::TooLarge { limit } => {
            let message = format!(
                "the query needs more than {limit} of memory: select fewer series, a longer step or \
                 a shorter range"
            );
            ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, message)
        }
        refused => Problem::from(refused).into(),
    })
}
