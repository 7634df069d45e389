//! What all queries have in common: they run once per tenant, start again if a head no longer has
//! their cut, and report what could not be read.

use std::sync::Arc;

use async_trait::async_trait;
use clew_engine::RollupPlan;
use clew_model::{ErrorKind, TenantId, TimeRange};
use clew_runtime::ServiceError;
use futures::FutureExt;
use futures::stream::{self, StreamExt};

use crate::batch::QueryBatch;
use crate::coordinator::QueryCoordinator;
use crate::error::{RESTARTS_MAX, ReadResult, is_request_error, unless_restarted};
use crate::fanout::scope::QueryScope;
use crate::freshness::ReadFreshness;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

/// Number of tenants that a query reads concurrently.
const TENANTS_AT_ONCE: usize = 8;

/// A kind of query, as a read of one tenant's snapshot.
#[async_trait]
pub(crate) trait SnapshotRead: Send + Sync {
    type Value: Send;

    fn shards(&self) -> ShardSelection<'_> {
        ShardSelection::All
    }

    /// The rollups that it reads in a range, if it needs nothing else, and how old they may be.
    fn only_rollups(&self, _: TimeRange) -> Option<(Vec<RollupPlan>, &ReadFreshness)> {
        None
    }

    /// Sources that cannot be read are added to `missing`. In the [last](QueryScope::last) attempt,
    /// this includes shards that were flushed in the meantime.
    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Value>;
}

impl QueryCoordinator {
    /// Runs `read` for each tenant. Fails if it fails for all of them.
    pub(crate) async fn run<R: SnapshotRead>(
        &self,
        tenants: &[TenantId],
        range: TimeRange,
        read: &R,
    ) -> Result<(Vec<R::Value>, MissingSources), ServiceError> {
        let mut runs = Vec::new();
        for tenant in tenants {
            runs.push(self.retry_until_stable(tenant, range, read).boxed());
        }
        let runs = stream::iter(runs).buffered(TENANTS_AT_ONCE).collect().await;
        join_tenants(tenants, runs)
    }

    /// Reads new snapshots until one stays readable to the end.
    async fn retry_until_stable<R: SnapshotRead>(
        &self,
        tenant: &TenantId,
        range: TimeRange,
        read: &R,
    ) -> Result<PartialResult<R::Value>, ServiceError> {
        let mut summed = None;
        if let Some((plans, freshness)) = read.only_rollups(range) {
            let sums = &self.rollup_store.head_sums;
            summed = Box::pin(sums.snapshot(&self.context, tenant, &plans, freshness)).await;
        }
        self.context.metrics.head_sum_reads.inc_by(summed.is_some().into());
        let mut restarts = 0;
        loop {
            let snapshot = match summed.take() {
                Some((snapshot, _)) => Arc::new(snapshot),
                None => self.take_snapshot(tenant, read.shards(), range, restarts > 0).await?,
            };
            if let Some(result) =
                self.read_snapshot(read, &snapshot, range, restarts == RESTARTS_MAX).await?
            {
                return Ok(result);
            }
            restarts += 1;
            self.context.metrics.restarts.inc();
        }
    }

    /// Within a batch, this may be the snapshot of an earlier query.
    async fn take_snapshot(
        &self,
        tenant: &TenantId,
        shards: ShardSelection<'_>,
        range: TimeRange,
        is_restart: bool,
    ) -> Result<Arc<TenantSnapshot>, ServiceError> {
        let batch = QueryBatch::current().filter(|_| matches!(shards, ShardSelection::All));
        let now = self.context.clock.monotonic();
        let shared = batch
            .as_ref()
            .filter(|_| !is_restart)
            .and_then(|batch| batch.snapshot(tenant, range, now));
        if let Some(shared) = shared {
            return Ok(shared);
        }
        let snapshot = Arc::new(self.context.snapshots.take(tenant, shards).await?);
        batch.inspect(|batch| batch.share_snapshot(&snapshot, range, now));
        Ok(snapshot)
    }

    /// `None` if the query has to start again.
    async fn read_snapshot<R: SnapshotRead>(
        &self,
        read: &R,
        snapshot: &TenantSnapshot,
        range: TimeRange,
        last: bool,
    ) -> Result<Option<PartialResult<R::Value>>, ServiceError> {
        let mut missing = snapshot.missing.clone();
        let scope = QueryScope::new(&self.context, snapshot, range, last);
        match unless_restarted(read.read(scope, &mut missing).await)? {
            Some(_) if snapshot.is_nothing_readable(&missing) => {
                let why = missing.message().unwrap_or_default();
                Err(ServiceError::new(ErrorKind::Unavailable, "nothing_readable", why))
            }
            value => Ok(value.map(|value| PartialResult { value, missing })),
        }
    }
}

/// Collects the results of all tenants. Fails only if there are none.
fn join_tenants<T>(
    tenants: &[TenantId],
    runs: Vec<Result<PartialResult<T>, ServiceError>>,
) -> Result<(Vec<T>, MissingSources), ServiceError> {
    let mut values = Vec::new();
    let mut missing = MissingSources::default();
    let mut failed = None;
    for (tenant, run) in tenants.iter().zip(runs) {
        match run {
            Ok(response) => {
                values.push(response.value);
                missing.merge(response.missing);
            }
            // An invalid or too large request fails for every tenant.
            Err(error) if is_request_error(&error) => return Err(error),
            Err(error) => {
                missing.add("tenant", format!("tenant {tenant}"), error.message.clone());
                failed = Some(error);
            }
        }
    }
    match failed {
        Some(error) if values.is_empty() => Err(error),
        _ => Ok((values, missing)),
    }
}
