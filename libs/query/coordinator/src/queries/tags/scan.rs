//! Lists names or values of attributes in the sources of one scope.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use clew_block::TagDirectory;
use clew_engine::{
    LogPlan, QueryEngine, QueryError, SplitSet, TagField, decode_ids, encode_ids, merge_tag_names,
    merge_tag_values, tag_query_has_filter, tag_query_log_plan,
};
use clew_model::{TimeRange, Trace, TraceId};
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::query::v1::leaf_response::LeafResult;
use clew_proto::query::v1::{TagNamesRequest, TagValuesRequest};
use clew_runtime::ServiceError;
use clew_traceql::AttributeScope;
use futures::StreamExt;
use prost::Message;

use crate::error::ReadResult;
use crate::fanout::leaf_query::{LeafQuery, decode_leaf_response};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;
use crate::request::leaf_bounds;
use crate::shard_groups::{ShardQuery, TraceQuery, take_undeferred};
use crate::skip_index::{SummarisedTags, TagSelection};
use crate::split::batches::PendingSplitTraces;
use crate::split::detached::TracesWithLogsElsewhere;
use crate::split::paused::{PauseQuery, PausedTraces};

/// What differs between a request for names and one for values.
#[async_trait]
pub(crate) trait TagRequest:
    LeafQuery<Response: Message + 'static> + Send + Clone + 'static
{
    fn with_scope(&self, range: TimeRange, split: &SplitSet) -> Self;
    fn log_plan(&self) -> Option<Arc<LogPlan>>;
    /// The part of the request that is about events, without its query.
    fn for_events(&self) -> Option<Self>;

    async fn list_traces(
        &self,
        engine: &QueryEngine,
        traces: Vec<Trace>,
    ) -> Result<Self::Response, QueryError>;
    /// `None` unless tag summaries can answer it.
    fn selection(&self) -> Option<TagSelection>;
    fn list_summarised(
        &self,
        engine: &QueryEngine,
        tags: &SummarisedTags,
    ) -> Result<Self::Response, QueryError>;
    fn merge(&self, responses: Vec<Self::Response>) -> Self::Response;
    fn candidates(response: &mut Self::Response) -> &mut Bytes;
    fn to_leaf_result(response: Self::Response) -> LeafResult;
}

pub(crate) struct TagScan<R> {
    request: R,
    logs: Option<Arc<LogPlan>>,
    /// Traces that are listed on their own.
    skipped: SplitSet,
}

impl<R: TagRequest> TagScan<R> {
    pub(crate) fn new(request: R) -> TagScan<R> {
        TagScan { logs: request.log_plan(), request, skipped: SplitSet::default() }
    }

    /// Unless the filter `needs_traces` or log records, every fragment is listed on its own.
    pub(super) async fn run(
        &self,
        scope: QueryScope<'_>,
        needs_traces: bool,
        missing: &mut MissingSources,
    ) -> ReadResult<R::Response> {
        if !needs_traces && (self.logs.is_none() || !scope.has_logs()) {
            let of_spans = self.list_fragments(scope, missing).await?;
            let Some(request) = self.request.for_events().filter(|_| scope.has_logs()) else {
                return Ok(of_spans);
            };
            let (scan, logs) = (TagScan::new(request), scope.snapshot.logs());
            let of_logs = scan.list_fragments(scope.with_snapshot(&logs), missing).await?;
            return Ok(self.request.merge(vec![of_spans, of_logs]));
        }
        let paused = match needs_traces {
            true => scope.paused_traces(PauseQuery::of_range(scope.range, &[]), missing).await?,
            false => PausedTraces::default(),
        };
        let scan = TagScan { skipped: paused.ids(), ..TagScan::new(self.request.clone()) };
        let mut sum = match paused.scope(scope) {
            Some(gathered) => self.request.merge(
                self.list_gathered(gathered, scope.range, scan.skipped.ids(), missing).await?,
            ),
            None => self.request.merge(Vec::new()),
        };
        for slice in scope.time_slices() {
            let part = scope.with_range(slice).evaluate(&scan, &scan.skipped, missing).await?;
            sum = self.request.merge(vec![sum, part]);
        }
        Ok(sum)
    }

    /// Lists each source on its own, or takes its tags from a summary.
    async fn list_fragments(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<R::Response> {
        let none = &SplitSet::default();
        let Some(selection) = self.request.selection() else {
            return self.query_leaves(scope, none, missing).await;
        };
        let QueryScope { context, snapshot, range, .. } = scope;
        let mut blocks = scope.blocks(false, missing);
        blocks.retain(|block| range.overlaps(block.block.min_time, block.block.max_time));
        let (mut sum, mut unsummarised) = (self.request.merge(Vec::new()), Vec::new());
        let mut shards = Box::pin(context.indexes.summarised_tags(snapshot, blocks, &selection));
        while let Some((tags, blocks)) = shards.next().await {
            unsummarised.extend(blocks);
            let (request, engine) = (self.request.clone(), context.blocks.engine().clone());
            let add = move || {
                request.list_summarised(&engine, &tags).map(|list| request.merge(vec![sum, list]))
            };
            sum = context.compute(add).await??;
        }
        let request = self.request.with_scope(range, none);
        let mut responses = scope.query_leaves(&unsummarised, &request, missing).await?;
        responses.push(sum);
        Ok(self.request.merge(responses))
    }

    async fn query_leaves(
        &self,
        scope: QueryScope<'_>,
        split: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<R::Response> {
        let (request, blocks) =
            (self.request.with_scope(scope.range, split), scope.blocks(!split.is_empty(), missing));
        let responses = scope.query_leaves(&blocks, &request, missing).await?;
        Ok(self.merge_with_candidates(responses))
    }

    /// Gathers traces from `scope`, and lists their spans in `range`.
    async fn list_gathered(
        &self,
        scope: QueryScope<'_>,
        range: TimeRange,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> ReadResult<Vec<R::Response>> {
        let mut pending = PendingSplitTraces::for_query(ids, self.logs.as_deref(), None);
        let (request, mut lists) =
            (self.request.with_scope(range, &SplitSet::default()), Vec::new());
        while let Some(whole) = scope.next_whole_traces(&mut pending, missing).await? {
            lists.push(request.list_traces(scope.context.blocks.engine(), whole.traces).await?);
        }
        Ok(lists)
    }

    fn merge_with_candidates(&self, mut responses: Vec<R::Response>) -> R::Response {
        let lists = responses.iter_mut().map(|response| std::mem::take(R::candidates(response)));
        let candidates = Vec::from_iter(lists).concat();
        let mut sum = self.request.merge(responses);
        *R::candidates(&mut sum) = candidates.into();
        sum
    }
}

#[async_trait]
impl<R: TagRequest> ShardQuery for TagScan<R> {
    type Partial = R::Response;

    async fn evaluate(
        &self,
        scope: QueryScope<'_>,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let split = scope.split_set(missing).await?.union(deferred);
        let partial = self.query_leaves(scope, &split, missing).await?;
        self.join(scope, partial, deferred, missing).await
    }

    async fn merge(
        &self,
        _: QueryScope<'_>,
        parts: [Self::Partial; 2],
    ) -> Result<Self::Partial, ServiceError> {
        Ok(self.merge_with_candidates(parts.into()))
    }

    fn bytes(partial: &R::Response) -> u64 {
        partial.encoded_len() as u64
    }

    fn message(&self) -> LeafOperation {
        self.request.message()
    }

    fn encode(partial: Self::Partial) -> Result<LeafResult, ServiceError> {
        Ok(R::to_leaf_result(partial))
    }

    fn decode(&self, answer: Option<LeafResult>) -> Result<Self::Partial, ServiceError> {
        decode_leaf_response(&self.request, answer)
    }
}

#[async_trait]
impl<R: TagRequest> TraceQuery for TagScan<R> {
    fn log_plan(&self) -> Option<&LogPlan> {
        self.logs.as_deref()
    }

    fn add_detached(&self, partial: &mut Self::Partial, traces: TracesWithLogsElsewhere) {
        let candidates = R::candidates(partial);
        *candidates = [&candidates[..], &encode_ids(traces.ids.ids())].concat().into();
    }

    async fn join(
        &self,
        scope: QueryScope<'_>,
        mut partial: Self::Partial,
        deferred: &SplitSet,
        missing: &mut MissingSources,
    ) -> ReadResult<Self::Partial> {
        let mut candidates = decode_ids(R::candidates(&mut partial))?;
        let mut ids = take_undeferred(&mut candidates, deferred).ids().to_vec();
        ids.retain(|id| !self.skipped.contains(id));
        *R::candidates(&mut partial) = encode_ids(&candidates).into();
        let mut responses = vec![partial];
        responses.extend(self.list_gathered(scope, scope.range, &ids, missing).await?);
        Ok(self.merge_with_candidates(responses))
    }
}

#[async_trait]
impl TagRequest for TagNamesRequest {
    fn log_plan(&self) -> Option<Arc<LogPlan>> {
        tag_query_log_plan(&self.query, None, &self.scope)
    }

    fn for_events(&self) -> Option<Self> {
        let scope = AttributeScope::Event.as_str();
        ["", scope].contains(&&*self.scope).then(|| TagNamesRequest {
            scope: scope.to_owned(),
            query: String::new(),
            ..self.clone()
        })
    }

    fn with_scope(&self, range: TimeRange, split: &SplitSet) -> Self {
        let (start_unix_nanos, end_unix_nanos) =
            leaf_bounds(Some(range).filter(|range| *range != TimeRange::ALL));
        TagNamesRequest {
            start_unix_nanos,
            end_unix_nanos,
            split_ids: encode_ids(split.ids()).into(),
            ..self.clone()
        }
    }

    async fn list_traces(
        &self,
        engine: &QueryEngine,
        traces: Vec<Trace>,
    ) -> Result<Self::Response, QueryError> {
        engine.tag_names_from_traces(traces, self).await
    }

    fn selection(&self) -> Option<TagSelection> {
        (!tag_query_has_filter(&self.query)).then_some(TagSelection::Names)
    }

    fn list_summarised(
        &self,
        engine: &QueryEngine,
        tags: &SummarisedTags,
    ) -> Result<Self::Response, QueryError> {
        engine.tag_names_from_list(&tags.names, self)
    }

    fn merge(&self, responses: Vec<Self::Response>) -> Self::Response {
        merge_tag_names(responses, self.limit)
    }

    fn candidates(response: &mut Self::Response) -> &mut Bytes {
        &mut response.split_candidates
    }

    fn to_leaf_result(response: Self::Response) -> LeafResult {
        LeafResult::TagNames(response)
    }
}

#[async_trait]
impl TagRequest for TagValuesRequest {
    fn log_plan(&self) -> Option<Arc<LogPlan>> {
        tag_query_log_plan(&self.query, Some(&TagField::parse(&self.tag).ok()?), "")
    }

    fn for_events(&self) -> Option<Self> {
        TagField::parse(&self.tag)
            .ok()?
            .is_event()
            .then(|| TagValuesRequest { query: String::new(), ..self.clone() })
    }

    fn with_scope(&self, range: TimeRange, split: &SplitSet) -> Self {
        let (start_unix_nanos, end_unix_nanos) =
            leaf_bounds(Some(range).filter(|range| *range != TimeRange::ALL));
        TagValuesRequest {
            start_unix_nanos,
            end_unix_nanos,
            split_ids: encode_ids(split.ids()).into(),
            ..self.clone()
        }
    }

    async fn list_traces(
        &self,
        engine: &QueryEngine,
        traces: Vec<Trace>,
    ) -> Result<Self::Response, QueryError> {
        engine.tag_values_from_traces(traces, self).await
    }

    fn selection(&self) -> Option<TagSelection> {
        let fields = TagField::parse(&self.tag).ok()?.fields();
        let is_summarised = !fields.is_empty() && fields.iter().all(TagDirectory::supports);
        (is_summarised && !tag_query_has_filter(&self.query))
            .then_some(TagSelection::Values(fields))
    }

    fn list_summarised(
        &self,
        engine: &QueryEngine,
        tags: &SummarisedTags,
    ) -> Result<Self::Response, QueryError> {
        engine.tag_values_from_list(&tags.values, self)
    }

    fn merge(&self, responses: Vec<Self::Response>) -> Self::Response {
        merge_tag_values(responses, self.limit, self.bytes_max)
    }

    fn candidates(response: &mut Self::Response) -> &mut Bytes {
        &mut response.split_candidates
    }

    fn to_leaf_result(response: Self::Response) -> LeafResult {
        LeafResult::TagValues(response)
    }
}
