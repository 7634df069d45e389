//! Metrics of requests to the object store.

use std::time::Duration;

use clew_model::ErrorKind;
use clew_runtime::MetricsRegistry;
use prometheus::{HistogramVec, IntCounterVec};

use crate::error::{BucketError, BucketOperation};

#[derive(Debug, Clone)]
pub(crate) struct StorageMetrics {
    /// The outcome is `ok`, or the kind of the error.
    requests: IntCounterVec,
    bytes: IntCounterVec,
    seconds: HistogramVec,
    hedges: IntCounterVec,
}

impl StorageMetrics {
    pub(crate) fn new(metrics: &MetricsRegistry) -> StorageMetrics {
        StorageMetrics {
            requests: metrics.counters(
                "clew_storage_requests_total",
                "Requests to the object store, including retries, by operation and outcome.",
                &["operation", "outcome"],
            ),
            bytes: metrics.counters(
                "clew_storage_bytes_total",
                "Bytes sent to and received from the object store, by operation.",
                &["operation"],
            ),
            seconds: metrics.seconds_by(
                "clew_storage_request_duration_seconds",
                "Duration of requests to the object store, by operation.",
                &["operation"],
            ),
            hedges: metrics.counters(
                "clew_storage_hedges_total",
                "Slow reads for which a second request was considered, by outcome: won by the \
                 second request, lost, or refused by the limit.",
                &["outcome"],
            ),
        }
    }

    /// Counts one attempt that took `duration`.
    pub(crate) fn attempt<T>(
        &self,
        operation: BucketOperation,
        duration: Duration,
        result: &Result<T, BucketError>,
        measure: impl Fn(&T) -> u64,
    ) {
        self.seconds.with_label_values(&[operation.as_str()]).observe(duration.as_secs_f64());
        if let Ok(value) = result {
            self.bytes.with_label_values(&[operation.as_str()]).inc_by(measure(value));
        }
        let outcome = result.as_ref().map_or_else(|error| error.kind().as_str(), |_| "ok");
        self.requests.with_label_values(&[operation.as_str(), outcome]).inc();
    }

    /// Counts a slow read.
    pub(crate) fn hedge(&self, outcome: &'static str) {
        self.hedges.with_label_values(&[outcome]).inc();
    }
}

/// Counts the unused request of a hedged read when dropped: as `cancelled`, unless it failed.
pub(crate) struct HedgedReadGuard<'a> {
    metrics: &'a StorageMetrics,
    outcome: &'static str,
}

impl HedgedReadGuard<'_> {
    pub(crate) fn new(metrics: &StorageMetrics) -> HedgedReadGuard<'_> {
        HedgedReadGuard { metrics, outcome: ErrorKind::Cancelled.as_str() }
    }

    /// Records that one request failed while the other continues.
    pub(crate) fn failed(&mut self, error: &BucketError) {
        self.outcome = error.kind().as_str();
    }
}

impl Drop for HedgedReadGuard<'_> {
    fn drop(&mut self) {
        let labels = [BucketOperation::Get.as_str(), self.outcome];
        self.metrics.requests.with_label_values(&labels).inc();
    }
}
