//! All that the watcher of a tenant needs from outside.

use std::ops::Range;

use async_trait::async_trait;
use clew_diagnose::{Cause, Diagnosis, DiagnosisQuery, LagHistory, QueueEdge, SegmentRollup};
use clew_model::UnixNanos;
use clew_rollup::{Minute, Rollup, RollupSelection, ServiceSet};

use crate::incident::IncidentId;

#[async_trait]
pub trait WatchSource: Sync {
    type Error: Send;

    fn now(&self) -> UnixNanos;

    fn new_id(&self) -> IncidentId;

    /// The sums of each minute by service and edge and, with `names`, by operation and endpoint. Also
    /// returns whether they are partial.
    async fn sums(
        &self,
        minutes: Range<Minute>,
        services: &ServiceSet,
        names: bool,
    ) -> Result<(Rollup, bool), Self::Error>;

    /// Sums of any age, perhaps in longer steps than were selected. Fails unless they are complete.
    async fn history(&self, selection: RollupSelection) -> Result<SegmentRollup, Self::Error>;

    /// Whether Clew itself takes the tenant's spans at the moment.
    async fn accepts_spans(&self) -> bool;

    /// The lags of those linked `queues` that may be late in the `recent` minutes.
    async fn sample_lags(
        &self,
        query: &DiagnosisQuery,
        queues: &[QueueEdge],
        recent: Range<Minute>,
    ) -> Result<Vec<(QueueEdge, LagHistory)>, Self::Error>;

    /// A full diagnosis with evidence, and whether it is partial.
    async fn diagnose(&self, query: DiagnosisQuery) -> Result<(Diagnosis, bool), Self::Error>;

    /// The releases that use far more tokens of language models. `None` if that is unknown at the moment.
    async fn token_causes(&self, query: DiagnosisQuery) -> Option<Vec<Cause>>;

    /// Runs CPU-heavy work.
    async fn compute<T, F>(&self, work: F) -> Result<T, Self::Error>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static;
}
