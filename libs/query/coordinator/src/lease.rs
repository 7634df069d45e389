//! Leases on background tasks that one querier at a time runs for the whole cluster.

use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{AcquireLease, LeaseOutcome};
use clew_cluster_client::MetastoreClient;
use clew_runtime::{Clock, ServiceError};

use crate::fanout::context::QueryContext;
use crate::routing::ReadRouter;

/// This querier's claim to a task. The catalog stores the task's progress with it, for the successor.
pub struct TaskLease {
    catalog: MetastoreClient,
    router: Arc<dyn ReadRouter>,
    clock: Clock,
    name: String,
    duration: Duration,
    renew_after: Duration,
    /// When it was last renewed, on the monotonic clock, and the stored progress.
    held: Option<(Duration, u64)>,
}

impl TaskLease {
    pub(crate) fn new(
        context: &QueryContext,
        catalog: &MetastoreClient,
        name: &str,
        duration: Duration,
        renew_after: Duration,
    ) -> TaskLease {
        let (router, clock) = (Arc::clone(&context.router), context.clock.clone());
        let (catalog, name) = (catalog.clone(), name.to_owned());
        TaskLease { catalog, router, clock, name, duration, renew_after, held: None }
    }

    /// Acquires the lease, or renews it if that is due or there is further `progress`. Returns the
    /// stored progress, or `None` if another querier holds the lease.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or its feature level has no leases.
    pub async fn hold(&mut self, progress: u64) -> Result<Option<u64>, ServiceError> {
        let now = self.clock.monotonic();
        if self.held.is_none_or(|(at, stored)| now >= at + self.renew_after || progress > stored) {
            self.held = self.acquire(self.duration, progress).await?.map(|stored| (now, stored));
        }
        Ok(self.held.map(|(_, stored)| stored))
    }

    /// Renews the lease, and returns once another querier has it. A renewal that fails does not end it.
    pub async fn keep(&mut self) {
        loop {
            self.clock.sleep(self.duration / 3).await;
            if let Ok(None) = self.hold(0).await {
                return;
            }
        }
    }

    /// Lets another querier continue immediately. If that fails, the lease expires.
    pub async fn release(&mut self, progress: u64) {
        if self.held.take().is_some() {
            self.acquire(Duration::ZERO, progress).await.ok();
        }
    }

    async fn acquire(&self, time: Duration, progress: u64) -> Result<Option<u64>, ServiceError> {
        let queriers = self.router.queriers();
        // A node that is being drained acquires no leases.
        let Some(own) = queriers.iter().find(|peer| peer.channel.is_none()) else {
            return Ok(None);
        };
        let request =
            AcquireLease { name: self.name.clone(), node: own.node.clone(), time, progress };
        let outcome = self.catalog.apply(request).await;
        Ok(match outcome.map_err(|error| error.into_service_error("duty_refused"))? {
            LeaseOutcome::Held { progress } => Some(progress),
            LeaseOutcome::Taken => None,
        })
    }
}
