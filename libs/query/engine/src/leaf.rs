//! The single entry point for all requests from the root of a query to a leaf, whether that reads a
//! head or blocks.

use std::sync::Arc;

use clew_model::TraceId;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{CopyPeriodResponse, Period, SplitIdsResponse};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};

use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, SourceFailure};
use crate::metrics::MetricsPlan;
use crate::plan::SearchPlan;
use crate::rollup::RollupPlan;
use crate::source::SpanSource;
use crate::split::split_set::{SplitSet, encode_ids};

/// Encoding a smaller result takes less time than handing it to another thread.
const SMALL_BYTES: u64 = 4096;

impl QueryEngine {
    /// Executes a leaf query on the sources.
    ///
    /// # Errors
    /// [`QueryError`] if the query is invalid or exceeds a limit.
    pub fn execute<'a>(
        &'a self,
        sources: &'a [Arc<dyn SpanSource>],
        query: LeafOperation,
    ) -> BoxFuture<'a, Result<LeafOutcome<LeafResult>, QueryError>> {
        // The futures of some queries are large, and every caller would compile them again.
        Box::pin(self.dispatch(sources, query))
    }

    async fn dispatch(
        &self,
        sources: &[Arc<dyn SpanSource>],
        query: LeafOperation,
    ) -> Result<LeafOutcome<LeafResult>, QueryError> {
        Ok(match query {
            LeafOperation::Search(request) => {
                let plan = SearchPlan::from_request(&request)?;
                let deadline = self.deadline_for(&request);
                self.search_until(sources, &plan, deadline.as_ref()).await?.map(LeafResult::Search)
            }
            LeafOperation::Fetch(request) => {
                self.fetch(sources, &request).await?.map(LeafResult::Fetch)
            }
            LeafOperation::TagNames(request) => {
                self.tag_names(sources, &request).await?.map(LeafResult::TagNames)
            }
            LeafOperation::TagValues(request) => {
                self.tag_values(sources, &request).await?.map(LeafResult::TagValues)
            }
            LeafOperation::SplitIds(_) => self.split_ids(sources).await.map(|ids| {
                LeafResult::SplitIds(SplitIdsResponse { split_ids: encode_ids(&ids).into() })
            }),
            LeafOperation::Extents(request) => {
                self.extents(sources, &request).await?.map(LeafResult::Extents)
            }
            LeafOperation::CopyPeriod(_) => {
                self.copy_period(sources).await.map(LeafResult::CopyPeriod)
            }
            LeafOperation::Metrics(request) => {
                let plan = MetricsPlan::from_request(&request, self.limits.samples_max)?;
                let LeafOutcome { response, failed } = self.metrics(sources, &plan).await?;
                // Heads often have nothing in the time range.
                let response = match response.bytes() < SMALL_BYTES {
                    true => response.encode()?,
                    false => self.tasks.compute(move || response.encode()).await??,
                };
                LeafOutcome { response: LeafResult::Metrics(response), failed }
            }
            LeafOperation::Rollup(request) => {
                let plan = RollupPlan::from_request(&request)?;
                let LeafOutcome { response, failed } = self.roll_up(sources, &plan).await?;
                let response =
                    self.tasks.compute(move || response.encode(plan.options().format())).await?;
                LeafOutcome { response: LeafResult::Rollup(response), failed }
            }
        })
    }

    /// The period in which other sources may have copies or parts of the spans in these.
    pub async fn copy_period(
        &self,
        sources: &[Arc<dyn SpanSource>],
    ) -> LeafOutcome<CopyPeriodResponse> {
        let period = |at: usize| async move {
            let info = sources[at].info();
            // The step that reads the source reports an error.
            match sources[at].has_span_parts().await {
                Ok(false) => (info.min_time.0, info.max_time.0),
                Ok(true) | Err(_) => (0, u64::MAX),
            }
        };
        let with_spans =
            Vec::from_iter((0..sources.len()).filter(|at| sources[*at].info().spans > 0));
        let periods = stream::iter(with_spans).map(period);
        let periods: Vec<_> =
            periods.buffer_unordered(self.limits.probes_at_once(sources)).collect().await;
        let period = periods.into_iter().reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
        let period = period
            .map(|(start_unix_nanos, end_unix_nanos)| Period { start_unix_nanos, end_unix_nanos });
        LeafOutcome { response: CopyPeriodResponse { period }, failed: Vec::new() }
    }

    /// The traces that may also have spans elsewhere, in ascending order.
    pub async fn split_ids(&self, sources: &[Arc<dyn SpanSource>]) -> LeafOutcome<Vec<TraceId>> {
        let mut lists = stream::iter(0..sources.len())
            .map(|at| async move { (at, sources[at].split_ids().await) })
            .buffer_unordered(self.limits.probes_at_once(sources));
        let mut outcome = LeafOutcome { response: Vec::new(), failed: Vec::new() };
        while let Some((at, list)) = lists.next().await {
            match list {
                Ok(list) => outcome.response.extend(list),
                Err(error) => {
                    let source = Arc::clone(&sources[at].info().name);
                    outcome.failed.push(SourceFailure { source, error });
                }
            }
        }
        outcome.map(|ids| SplitSet::from_iter(ids).ids().to_vec())
    }
}
