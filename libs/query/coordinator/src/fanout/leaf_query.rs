//! The queries that the context sends to every source: the heads of shards, blocks that this
//! process reads, and blocks that other queriers read. Each kind implements [`LeafQuery`], so all
//! are sent the same way.

use std::sync::Arc;

use async_trait::async_trait;
use clew_engine::{
    FetchedTraces, LeafOutcome, MetricsPlan, PartialMetrics, PartialRollup, Projection,
    QueryEngine, QueryError, RollupPlan, SearchDeadline, SearchPlan, SpanSource, decode_ids,
    encode_ids,
};
use clew_model::{ErrorKind, TraceId};
use clew_proto::query::v1 as query;
use clew_proto::query::v1::leaf_request::LeafOperation as Message;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_rollup::RollupOptions;
use clew_runtime::ServiceError;

/// A leaf query in two forms: compiled for this process, and as a message for others.
#[async_trait]
pub(crate) trait LeafQuery: Sync {
    type Response: Send;

    /// The request to another process.
    fn message(&self) -> Message;

    /// Decodes the response of another process. `None` if it belongs to another kind of query.
    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError>;

    /// Runs the query on blocks that this process reads.
    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError>;

    /// What the leaf has read for a response, if it says.
    fn inspected(_response: &Self::Response) -> Option<&query::Inspected> {
        None
    }

    /// The traces that the query is limited to, if any.
    fn traces(&self) -> Option<&[TraceId]> {
        None
    }
}

#[derive(Clone, Copy)]
pub(crate) struct SearchLeafQuery<'a> {
    pub(crate) request: &'a query::SearchRequest,
    pub(crate) plan: &'a SearchPlan,
    pub(crate) deadline: Option<&'a SearchDeadline>,
}

/// Fetches a source's fragments of some traces.
#[derive(Clone, Copy)]
pub(crate) struct FetchLeafQuery<'a> {
    pub(crate) ids: &'a [TraceId],
    pub(crate) detail: FetchDetail<'a>,
}

/// How much of a trace is needed.
#[derive(Clone, Copy)]
pub(crate) enum FetchDetail<'a> {
    Spans,
    /// Spans with the fields that a query names.
    Projection(&'a Arc<Projection>),
    /// Span trees, from which rollups are computed.
    SpanTrees(&'a RollupOptions),
}

/// Lists traces that may have spans elsewhere.
pub(crate) struct SplitIdsLeafQuery;

/// Finds the period in which other sources may have copies or parts of spans.
pub(crate) struct CopyPeriodLeafQuery;

/// A metrics query, with its plan.
pub(crate) struct MetricsLeafQuery<'a> {
    pub(crate) request: &'a query::MetricsRequest,
    pub(crate) plan: &'a MetricsPlan,
}

/// Counts spans, calls and requests.
pub(crate) struct RollupLeafQuery<'a>(pub(crate) &'a RollupPlan);

#[async_trait]
impl LeafQuery for SearchLeafQuery<'_> {
    type Response = query::SearchResponse;

    fn inspected(response: &query::SearchResponse) -> Option<&query::Inspected> {
        response.inspected.as_ref()
    }

    fn message(&self) -> Message {
        let time_limit_nanos = self.deadline.map_or(0, SearchDeadline::time_limit_nanos);
        Message::Search(query::SearchRequest { time_limit_nanos, ..self.request.clone() })
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let LeafResult::Search(answer) = answer { Some(answer) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.search_until(sources, self.plan, self.deadline).await
    }
}

#[async_trait]
impl LeafQuery for FetchLeafQuery<'_> {
    type Response = FetchedTraces;

    fn inspected(response: &FetchedTraces) -> Option<&query::Inspected> {
        Some(&response.inspected)
    }

    fn message(&self) -> Message {
        Message::Fetch(query::FetchRequest {
            tenant: String::new(),
            trace_ids: encode_ids(self.ids).into(),
            projection: match self.detail {
                FetchDetail::Projection(projection) => Some(projection.encode()),
                _ => None,
            },
            span_trees: matches!(self.detail, FetchDetail::SpanTrees(_)),
            rollup_options: match self.detail {
                FetchDetail::SpanTrees(options) => clew_engine::encode_rollup_options(options),
                _ => bytes::Bytes::new(),
            },
        })
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        let LeafResult::Fetch(answer) = answer else { return Ok(None) };
        FetchedTraces::decode(answer).map(Some)
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        match self.detail {
            FetchDetail::Projection(projection) => {
                engine.project_traces(sources, self.ids, Some(projection)).await
            }
            FetchDetail::SpanTrees(options) => engine.span_trees(sources, self.ids, options).await,
            FetchDetail::Spans => engine.fetch_traces(sources, self.ids).await,
        }
    }

    fn traces(&self) -> Option<&[TraceId]> {
        Some(self.ids)
    }
}

#[async_trait]
impl LeafQuery for query::TagNamesRequest {
    type Response = query::TagNamesResponse;

    fn inspected(response: &query::TagNamesResponse) -> Option<&query::Inspected> {
        response.inspected.as_ref()
    }

    fn message(&self) -> Message {
        Message::TagNames(self.clone())
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let LeafResult::TagNames(answer) = answer { Some(answer) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.tag_names(sources, self).await
    }
}

#[async_trait]
impl LeafQuery for query::TagValuesRequest {
    type Response = query::TagValuesResponse;

    fn inspected(response: &query::TagValuesResponse) -> Option<&query::Inspected> {
        response.inspected.as_ref()
    }

    fn message(&self) -> Message {
        Message::TagValues(self.clone())
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let LeafResult::TagValues(answer) = answer { Some(answer) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.tag_values(sources, self).await
    }
}

#[async_trait]
impl LeafQuery for SplitIdsLeafQuery {
    type Response = Vec<TraceId>;

    fn message(&self) -> Message {
        Message::SplitIds(query::SplitIdsRequest {})
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        let LeafResult::SplitIds(answer) = answer else { return Ok(None) };
        decode_ids(&answer.split_ids).map(Some)
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        Ok(engine.split_ids(sources).await)
    }
}

#[async_trait]
impl LeafQuery for MetricsLeafQuery<'_> {
    type Response = PartialMetrics;

    fn inspected(response: &PartialMetrics) -> Option<&query::Inspected> {
        Some(&response.inspected)
    }

    fn message(&self) -> Message {
        Message::Metrics(self.request.clone())
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        let LeafResult::Metrics(answer) = answer else { return Ok(None) };
        PartialMetrics::decode(self.plan, answer).map(Some)
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.metrics(sources, self.plan).await
    }
}

#[async_trait]
impl LeafQuery for RollupLeafQuery<'_> {
    type Response = PartialRollup;

    fn inspected(response: &PartialRollup) -> Option<&query::Inspected> {
        Some(&response.inspected)
    }

    fn message(&self) -> Message {
        Message::Rollup(self.0.request())
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        let LeafResult::Rollup(answer) = answer else { return Ok(None) };
        PartialRollup::decode(&answer).map(Some)
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        engine.roll_up(sources, self.0).await
    }
}

#[async_trait]
impl LeafQuery for CopyPeriodLeafQuery {
    type Response = query::CopyPeriodResponse;

    fn message(&self) -> Message {
        Message::CopyPeriod(query::CopyPeriodRequest {})
    }

    fn decode_response(&self, answer: LeafResult) -> Result<Option<Self::Response>, QueryError> {
        Ok(if let LeafResult::CopyPeriod(answer) = answer { Some(answer) } else { None })
    }

    async fn execute(
        &self,
        engine: &QueryEngine,
        sources: &[Arc<dyn SpanSource>],
    ) -> Result<LeafOutcome<Self::Response>, QueryError> {
        Ok(engine.copy_period(sources).await)
    }
}

/// Decodes the response of another process.
pub(crate) fn decode_leaf_response<Q: LeafQuery>(
    query: &Q,
    answer: Option<LeafResult>,
) -> Result<Q::Response, ServiceError> {
    let read = answer.map(|answer| query.decode_response(answer)).transpose();
    let unreadable = |why: String| {
        let message = format!("invalid response from a leaf: {why}");
        ServiceError::new(ErrorKind::Internal, "leaf_answer", message)
    };
    match read {
        Ok(answer) => {
            answer.flatten().ok_or_else(|| unreadable("it does not match the request".to_owned()))
        }
        // The sum of all responses exceeds a limit.
        Err(error) if error.fails_whole_query() => Err(error.into()),
        Err(error) => Err(unreadable(error.to_string())),
    }
}
