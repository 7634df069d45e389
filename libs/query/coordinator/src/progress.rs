//! Intermediate results of running queries.

use std::sync::Arc;

use clew_proto::query::v1 as query;
use clew_proto::tempopb::TraceSearchMetadata;
use clew_traceql::series::StepSeries;
use parking_lot::Mutex;
use prost::Message;

/// Maximum size of the traces in an intermediate result. The others are only in the final response.
const BYTES_MAX: usize = 1 << 20;

/// Intermediate results, and the progress of the query.
#[derive(Debug, Clone, Default)]
pub struct ProgressUpdate<T> {
    /// New results since the last call, if there are any.
    pub latest: Option<T>,
    /// Number of completed steps.
    pub done: u32,
    /// Number of steps known so far.
    pub steps: u32,
}

/// Collects intermediate results of a query for a listener. Cheap to clone. By default, there is no
/// listener.
#[derive(Debug, Clone, Default)]
pub struct QueryProgress<T>(Option<Arc<Mutex<ProgressUpdate<T>>>>);

/// For a search: the first matches so far. If there are several tenants, their traces follow one
/// after the other.
pub type SearchProgress = QueryProgress<Vec<TraceSearchMetadata>>;

/// For a metrics query: the current series.
pub type SeriesProgress = QueryProgress<Vec<StepSeries>>;

impl<T: Default> QueryProgress<T> {
    /// Creates a collector whose results a listener will [take](QueryProgress::take).
    pub fn with_listener() -> QueryProgress<T> {
        QueryProgress(Some(Arc::default()))
    }

    /// The results since the last call, and the progress of the query.
    pub fn take(&self) -> ProgressUpdate<T> {
        let Some(update) = &self.0 else { return ProgressUpdate::default() };
        let mut update = update.lock();
        ProgressUpdate { latest: update.latest.take(), done: update.done, steps: update.steps }
    }

    /// Adds steps to be done.
    pub fn add_steps(&self, steps: usize) {
        if let Some(update) = &self.0 {
            let mut update = update.lock();
            update.steps = update.steps.saturating_add(u32::try_from(steps).unwrap_or(u32::MAX));
        }
    }

    /// Completes steps.
    pub(crate) fn advance(&self, steps: usize) {
        if let Some(update) = &self.0 {
            let mut update = update.lock();
            update.done = update.done.saturating_add(u32::try_from(steps).unwrap_or(u32::MAX));
        }
    }

    /// Whether the listener has taken the last results, so that it is worth computing new ones.
    pub(crate) fn is_update_due(&self) -> bool {
        self.0.as_ref().is_some_and(|update| update.lock().latest.is_none())
    }

    /// Replaces the results.
    pub(crate) fn publish(&self, latest: T) {
        if let Some(update) = &self.0 {
            update.lock().latest = Some(latest);
        }
    }
}

impl SearchProgress {
    /// Completes steps, and replaces the traces found so far.
    pub fn report(&self, steps: usize, response: &query::SearchResponse) {
        if self.0.is_none() {
            return;
        }
        self.advance(steps);
        let mut bytes = 0;
        let traces = response.traces.iter().filter_map(|trace| trace.metadata.as_deref());
        let first = traces.take_while(|trace| {
            bytes += trace.encoded_len();
            bytes <= BYTES_MAX
        });
        self.publish(first.cloned().collect());
    }
}
