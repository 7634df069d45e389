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
    pub news: Option<T>,
    /// Number of completed steps.
    pub done: u32,
    /// Number of steps known so far.
    pub steps: u32,
}

/// Collects intermediate results of a query for a listener. Cheap to clone. By default, there is no
/// listener.
#[derive(Debug, Clone, Default)]
pub struct QueryProgress<T>(Option<Arc<Mutex<ProgressUpdate<T>>>>);

/// For a search: the newest matches so far. If there are several tenants, their traces follow one
/// after the other.
pub type SearchProgress = QueryProgress<Vec<TraceSearchMetadata>>;

/// For a metrics query: the current series.
pub type SeriesProgress = QueryProgress<Vec<StepSeries>>;

impl<T: Default> QueryProgress<T> {
    /// Creates one with a listener.
    pub fn with_listener() -> QueryProgress<T> {
        QueryProgress(Some(Arc::default()))
    }

    /// The results since the last call, and the progress of the query.
    pub fn take(&self) -> ProgressUpdate<T> {
        let Some(found) = &self.0 else { return ProgressUpdate::default() };
        let mut found = found.lock();
        ProgressUpdate { news: found.news.take(), done: found.done, steps: found.steps }
    }

    /// Adds steps to be done.
    pub fn add_steps(&self, steps: usize) {
        if let Some(found) = &self.0 {
            let mut found = found.lock();
            found.steps = found.steps.saturating_add(u32::try_from(steps).unwrap_or(u32::MAX));
        }
    }

    /// Completes steps.
    pub fn advance(&self, steps: usize) {
        if let Some(found) = &self.0 {
            let mut found = found.lock();
            found.done = found.done.saturating_add(u32::try_from(steps).unwrap_or(u32::MAX));
        }
    }

    /// Whether the last results were taken, so that it is worth preparing others.
    pub fn is_awaited(&self) -> bool {
        self.0.as_ref().is_some_and(|found| found.lock().news.is_none())
    }

    /// Replaces the results.
    pub fn publish(&self, news: T) {
        if let Some(found) = &self.0 {
            found.lock().news = Some(news);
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
        let traces = response.traces.iter().filter_map(|trace| trace.metadata.as_ref());
        let newest = traces.take_while(|trace| {
            bytes += trace.encoded_len();
            bytes <= BYTES_MAX
        });
        self.publish(newest.cloned().collect());
    }
}
