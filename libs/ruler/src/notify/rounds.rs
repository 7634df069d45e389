//! Paces a task that one querier of the cluster runs at a time.

use std::time::Duration;

use clew_runtime::StopToken;

use crate::ruler::Ruler;

/// A querier that does not renew its lease for this long loses it.
const LEASE_DURATION: Duration = Duration::from_secs(45);

pub(crate) struct LeasedRounds<'a> {
    ruler: &'a Ruler,
    lease: &'static str,
    interval: Duration,
    stop: &'a StopToken,
    next_pause: Duration,
}

impl<'a> LeasedRounds<'a> {
    pub(crate) const fn new(
        ruler: &'a Ruler,
        lease: &'static str,
        interval: Duration,
        stop: &'a StopToken,
    ) -> Self {
        LeasedRounds { ruler, lease, interval, stop, next_pause: Duration::ZERO }
    }

    /// Waits for the next round, and returns whether this querier holds the lease. After the stop,
    /// it returns `None` and releases the lease, so that another querier can continue immediately.
    pub(crate) async fn next(&mut self) -> Option<bool> {
        let (Ruler { coordinator, deps, .. }, lease) = (self.ruler, self.lease);
        while self.stop.run_until_stopped(deps.clock.sleep(self.next_pause)).await.is_some() {
            self.next_pause = self.interval;
            match coordinator.acquire_lease(lease, LEASE_DURATION, 0).await {
                Ok(progress) => return Some(progress.is_some()),
                Err(error) => {
                    tracing::info!(lease, reason = %error.message, "cannot determine which querier holds a lease");
                }
            }
        }
        let _ = coordinator.acquire_lease(lease, Duration::ZERO, 0).await;
        None
    }
}
