//! Lets small queries go first.
//!
//! Nobody knows in advance whether a query is small, so each is taken to be until its jobs have run
//! for a while. Until then, they have threads of their own, and wait neither for large queries nor
//! for flushes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::Clock;

/// A query is large once its jobs have run for this long.
pub(super) const SMALL_QUERY_TIME_MAX: Duration = Duration::from_millis(150);

tokio::task_local! {
    static CURRENT: QueryComputeTime;
}

/// How long the jobs of one query have run. Clones share their state.
#[derive(Clone)]
pub(super) struct QueryComputeTime {
    clock: Clock,
    total: Arc<Mutex<Duration>>,
}

/// Runs a query whose jobs go first while it is small.
pub(crate) fn run_as_query<F: Future>(clock: &Clock, query: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(QueryComputeTime { clock: clock.clone(), total: Arc::default() }, query)
}

impl QueryComputeTime {
    /// That of the running query.
    pub(super) fn current() -> Option<QueryComputeTime> {
        CURRENT.try_with(QueryComputeTime::clone).ok()
    }

    pub(super) fn is_small(&self) -> bool {
        *self.total.lock() < SMALL_QUERY_TIME_MAX
    }

    pub(super) fn measure<T>(&self, job: impl FnOnce() -> T) -> T {
        let began = self.clock.monotonic();
        let output = job();
        *self.total.lock() += self.clock.monotonic().saturating_sub(began);
        output
    }
}
