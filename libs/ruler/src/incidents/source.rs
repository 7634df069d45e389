//! Reads for the watcher of a tenant. Each read has the time and the memory of a query, but is not
//! admitted, limited, counted or logged as one of the tenant's.

use std::ops::Range;

use async_trait::async_trait;
use clew_analysis::TenantReader;
use clew_analysis::diagnose::{
    DiagnoseRequest, read_sums, read_visits, run_diagnosis, sample_lags,
};
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{CauseUnit, Diagnosis, DiagnosisQuery, LagHistory, QueueEdge, VisitsByMinute};
use clew_incident::{IncidentId, WatchSource};
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_rollup::{Minute, Rollup, ServiceSet};
use clew_runtime::ServiceError;
use futures::future::BoxFuture;

use crate::ruler::Ruler;

/// The error reason if a read takes too long.
pub(super) const TIMEOUT: &str = "timeout";

pub(super) struct WatcherReader<'a> {
    pub(super) ruler: &'a Ruler,
    pub(super) tenant: &'a TenantId,
    /// Whether to go on without the shards and blocks that cannot be read at the moment.
    pub(super) allows_partial: bool,
}

impl WatcherReader<'_> {
    pub(super) fn reader(&self) -> TenantReader<'_> {
        TenantReader::new(&self.ruler.coordinator, std::slice::from_ref(self.tenant))
    }

    pub(super) async fn run<T>(
        &self,
        read: BoxFuture<'_, Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let Ruler { deps, coordinator, .. } = self.ruler;
        let read = self.ruler.read(self.tenant, read);
        deps.clock.timeout(coordinator.query_timeout(), read).await.unwrap_or_else(|| {
            Err(ServiceError::new(
                ErrorKind::Unavailable,
                TIMEOUT,
                "a read took longer than querier.query_timeout",
            ))
        })
    }

    /// Fails if it is worth trying again. A shard is back in seconds, but a bucket may not be.
    async fn check(&self, missing: &MissingSources) -> Result<(), ServiceError> {
        match missing.message().filter(|_| lacks_sums(missing) && !self.allows_partial) {
            Some(message) if !self.ruler.coordinator.is_bucket_down().await => {
                Err(ServiceError::new(ErrorKind::Unavailable, "partial", message))
            }
            _ => Ok(()),
        }
    }
}

fn lacks_sums(missing: &MissingSources) -> bool {
    missing.temporary_reasons().any(|reason| ["shard", "block"].contains(&reason))
}

#[async_trait]
impl WatchSource for WatcherReader<'_> {
    type Error = ServiceError;

    fn now(&self) -> UnixNanos {
        self.ruler.deps.clock.now_unix()
    }

    fn new_id(&self) -> IncidentId {
        IncidentId(self.ruler.deps.rng.next_u64())
    }

    async fn sums(
        &self,
        minutes: Range<Minute>,
        services: &ServiceSet,
        names: bool,
    ) -> Result<Rollup, ServiceError> {
        let sums = self.run(Box::pin(read_sums(self.reader(), minutes, services, names))).await?;
        self.check(&sums.missing).await?;
        Ok(sums.value)
    }

    async fn visits(
        &self,
        environment: &str,
        minutes: Range<Minute>,
        step: u32,
    ) -> Result<VisitsByMinute, ServiceError> {
        let read = read_visits(self.reader(), environment, minutes, step);
        let visits = self.run(Box::pin(read)).await?;
        self.check(&visits.missing).await?;
        Ok(visits.value)
    }

    async fn accepts_spans(&self) -> bool {
        self.ruler.coordinator.accepts_spans().await
    }

    async fn sample_lags(
        &self,
        query: &DiagnosisQuery,
        queues: &[QueueEdge],
        recent: Range<Minute>,
    ) -> Result<Vec<(QueueEdge, LagHistory)>, ServiceError> {
        let lags = self.run(Box::pin(sample_lags(self.reader(), query, queues, recent))).await;
        let lags = lags.inspect_err(|error| {
            tracing::warn!(tenant = %self.tenant, reason = error.message, "cannot watch queues");
        })?;
        self.check(&lags.missing).await?;
        Ok(lags.value)
    }

    async fn diagnose(&self, query: DiagnosisQuery) -> Result<(Diagnosis, bool), ServiceError> {
        self.ruler.metrics.watch.diagnoses.inc();
        let request = DiagnoseRequest { query, filter: None };
        let PartialResult { mut value, missing } =
            self.run(Box::pin(run_diagnosis(self.reader(), &request))).await?;
        if lacks_sums(&missing) {
            // The other shards are a fair sample of the traces, but their counts are too low.
            value.causes.retain(|cause| cause.unit != CauseUnit::PerMinute);
        }
        Ok((value, !missing.is_empty()))
    }

    async fn compute<T, F>(&self, work: F) -> Result<T, ServiceError>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.ruler.coordinator.compute(work).await
    }
}
