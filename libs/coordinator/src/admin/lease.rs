//! Leases on background tasks that one querier at a time runs for the whole cluster.

use std::time::Duration;

use clew_catalog::{AcquireLease, CatalogRequest, LeaseOutcome};
use clew_runtime::ServiceError;

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// Acquires or renews a lease for `time`. Returns the task's stored progress, or `None` if
    /// another querier holds the lease.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or some nodes run a release without
    /// leases.
    pub async fn acquire_lease(
        &self,
        lease: &str,
        time: Duration,
        progress: u64,
    ) -> Result<Option<u64>, ServiceError> {
        let queriers = self.router.queriers();
        let own = queriers.iter().find(|peer| peer.channel.is_none());
        // A node that is being drained acquires no leases.
        let Some(own) = own else { return Ok(None) };
        let request =
            AcquireLease { name: lease.to_owned(), node: own.node.clone(), time, progress };
        match self.propose(request, "duty_refused").await? {
            LeaseOutcome::Held { progress } => Ok(Some(progress)),
            LeaseOutcome::Taken => Ok(None),
        }
    }

    /// Proposes a change to the catalog. If the metastore rejects it, the error has the reason
    /// `refused`.
    pub(crate) async fn propose<R: CatalogRequest>(
        &self,
        request: R,
        refused: &'static str,
    ) -> Result<R::Response, ServiceError> {
        let applied = self.catalog.apply(request).await;
        applied.map_err(|error| error.into_service_error(refused))
    }
}
