//! Reads for the watcher of a tenant. Each read has the time and the memory of a query, but is not
//! admitted, limited, counted or logged as one of the tenant's.

use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use clew_analysis::TenantReader;
use clew_analysis::changes::find_token_causes;
use clew_analysis::diagnose::{
    DiagnoseRequest, read_history, read_sums, run_diagnosis, sample_lags,
};
use clew_analysis::services::DetectedSampler;
use clew_catalog::FeatureLevel;
use clew_coordinator::{MissingSources, PartialResult};
use clew_diagnose::{
    Cause, CauseUnit, Diagnosis, DiagnosisQuery, LagHistory, QueueEdge, SegmentRollup,
};
use clew_incident::{IncidentId, WatchSource};
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_rollup::{Minute, Rollup, RollupSelection, ServiceSet};
use clew_runtime::ServiceError;
use futures::future::BoxFuture;

use crate::ruler::Ruler;

/// The error reason if a read takes too long.
pub(super) const TIMEOUT: &str = "timeout";

/// A page waits for history, so it goes out without it after this time.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct WatcherReader<'a> {
    pub(super) ruler: &'a Ruler,
    pub(super) tenant: &'a TenantId,
    /// Whether to go on without the shards and blocks that cannot be read at the moment.
    pub(super) allows_partial: bool,
    /// A sampler whose missing weights the sums get.
    pub(super) sampling: Option<&'a DetectedSampler>,
}

impl WatcherReader<'_> {
    pub(super) fn reader(&self) -> TenantReader<'_> {
        self.ruler.reader(self.tenant).with_sampler(self.sampling)
    }

    pub(super) async fn run<T>(
        &self,
        read: BoxFuture<'_, Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        self.run_within(Duration::MAX, read).await
    }

    async fn run_within<T>(
        &self,
        limit: Duration,
        read: BoxFuture<'_, Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let Ruler { deps, coordinator, .. } = self.ruler;
        let (read, limit) =
            (self.ruler.read(self.tenant, read), limit.min(coordinator.query_timeout()));
        deps.clock.timeout(limit, read).await.unwrap_or_else(|| {
            let message = format!("a read took longer than {limit:?}");
            Err(ServiceError::new(ErrorKind::Unavailable, TIMEOUT, message))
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
    ) -> Result<(Rollup, bool), ServiceError> {
        let sums = self.run(Box::pin(read_sums(self.reader(), minutes, services, names))).await?;
        self.check(&sums.missing).await?;
        Ok((sums.value, lacks_sums(&sums.missing)))
    }

    async fn history(&self, selection: RollupSelection) -> Result<SegmentRollup, ServiceError> {
        let partial = |why: String| ServiceError::new(ErrorKind::Unavailable, "partial", why);
        if self.ruler.coordinator.is_bucket_down().await {
            return Err(partial("the bucket does not respond".to_owned()));
        }
        let read =
            self.run_within(HISTORY_TIMEOUT, Box::pin(read_history(self.reader(), selection)));
        let PartialResult { value, missing } = read.await.inspect_err(|error| {
            tracing::info!(tenant = %self.tenant, reason = error.message, "cannot compare with earlier days");
        })?;
        match missing.message().filter(|_| lacks_sums(&missing)) {
            Some(message) => Err(partial(message)),
            None => Ok(value),
        }
    }

    async fn accepts_spans(&self) -> bool {
        self.ruler.coordinator.accepts_spans(self.tenant).await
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

    async fn token_causes(&self, query: DiagnosisQuery) -> Option<Vec<Cause>> {
        // Older nodes cannot read such an incident.
        self.ruler.coordinator.require_level(FeatureLevel::DOCUMENTS).ok()?;
        if self.ruler.coordinator.is_bucket_down().await {
            return None;
        }
        let read =
            self.run_within(HISTORY_TIMEOUT, Box::pin(find_token_causes(self.reader(), &query)));
        let found = read.await.inspect_err(|error| {
            tracing::info!(tenant = %self.tenant, reason = error.message, "cannot compare the tokens of releases");
        });
        found.ok().filter(|found| !lacks_sums(&found.missing)).map(|found| found.value)
    }

    async fn compute<T, F>(&self, work: F) -> Result<T, ServiceError>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.ruler.coordinator.compute(work).await
    }
}
