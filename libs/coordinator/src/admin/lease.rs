//! Duties: background work that one querier at a time does for the whole cluster.

use std::time::Duration;

use clew_catalog::{CatalogRequest, DutyOutcome, HoldDuty};
use clew_runtime::ServiceError;

use crate::QueryCoordinator;

impl QueryCoordinator {
    /// Takes or renews a duty for some time. Returns its progress, or `None` if another querier has
    /// it.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or some nodes run a release without duties.
    pub async fn acquire_lease(
        &self,
        duty: &str,
        time: Duration,
        progress: u64,
    ) -> Result<Option<u64>, ServiceError> {
        let queriers = self.router.queriers();
        let own = queriers.iter().find(|peer| peer.channel.is_none());
        // A node that is being drained does not take duties.
        let Some(own) = own else { return Ok(None) };
        let request = HoldDuty { duty: duty.to_owned(), node: own.node.clone(), time, progress };
        match self.propose(request, "duty_refused").await? {
            DutyOutcome::Held { progress } => Ok(Some(progress)),
            DutyOutcome::Taken => Ok(None),
        }
    }

    /// Asks the metastore to change the catalog. If it refuses, the problem has the code `refused`.
    pub(crate) async fn propose<R: CatalogRequest>(
        &self,
        request: R,
        refused: &'static str,
    ) -> Result<R::Answer, ServiceError> {
        let applied = self.catalog.apply(request).await;
        applied.map_err(|error| error.into_problem(refused))
    }
}
