//! Paces a task that one querier of the cluster runs at a time.

use std::time::Duration;

use clew_coordinator::TaskLease;
use clew_runtime::StopToken;
use futures::future::{Either, select};

use crate::ruler::Ruler;

/// A querier that does not renew its lease for this long loses it.
const LEASE_DURATION: Duration = Duration::from_secs(45);

/// A renewal that fails is repeated after this time, because the lease may not last for another round.
const RETRY_PAUSE: Duration = Duration::from_secs(3);

pub(crate) struct LeasedRounds<'a> {
    ruler: &'a Ruler,
    name: &'static str,
    lease: TaskLease,
    interval: Duration,
    stop: &'a StopToken,
    next_pause: Duration,
}

impl<'a> LeasedRounds<'a> {
    pub(crate) fn new(
        ruler: &'a Ruler,
        name: &'static str,
        interval: Duration,
        stop: &'a StopToken,
    ) -> Self {
        let lease = ruler.coordinator.lease(name, LEASE_DURATION, Duration::ZERO);
        LeasedRounds { ruler, name, lease, interval, stop, next_pause: Duration::ZERO }
    }

    /// Waits for the next round, and returns whether this querier holds the lease. After the stop,
    /// it returns `None` and releases the lease, so that another querier can continue immediately.
    pub(crate) async fn next(&mut self) -> Option<bool> {
        let (deps, lease) = (&self.ruler.deps, self.name);
        while self.stop.run_until_stopped(deps.clock.sleep(self.next_pause)).await.is_some() {
            self.next_pause = self.interval;
            match self.lease.hold(0).await {
                Ok(progress) => return Some(progress.is_some()),
                Err(error) => {
                    tracing::info!(lease, reason = %error.message, "cannot determine which querier holds a lease");
                    self.next_pause = RETRY_PAUSE;
                }
            }
        }
        self.lease.release(0).await;
        None
    }

    /// Renews the lease while a round runs. Otherwise a second querier would start beside a slow round,
    /// and send the same notifications.
    pub(crate) async fn renew_during<T>(&mut self, round: impl Future<Output = T> + Unpin) -> T {
        match select(round, Box::pin(self.lease.keep())).await {
            Either::Left((outcome, _)) => outcome,
            Either::Right(((), round)) => round.await,
        }
    }
}
