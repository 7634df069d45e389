//! Lists names and values of attributes from blocks and heads.

use async_trait::async_trait;
use clew_model::TenantId;
use clew_proto::query::v1::{
    Inspected, TagNamesRequest, TagNamesResponse, TagValuesRequest, TagValuesResponse,
};
use clew_proto::tempopb;
use clew_query::{
    SplitSet, TagField, encode_ids, merge_tag_names, merge_tag_values, tag_query_needs_traces,
};
use clew_runtime::ServiceError;

use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query;
use crate::fanout::local_blocks::to_service_error;
use crate::fanout::run::{ReadStep, SnapshotRead, bounds};
use crate::partial::missing::MissingSources;
use crate::request::{RequestRange, TagNamesQuery, TagValuesQuery};
use crate::snapshot::tenant::{BlockRef, TenantSnapshot};
use crate::split::batches::PendingSplitTraces;
use crate::{PartialResult, QueryCoordinator};

/// The metric that says that a list was truncated.
const CUT: &str = "truncated";

/// Names by scope.
#[derive(Debug, Default)]
pub struct TagNamesResult {
    pub scopes: Vec<tempopb::SearchTagsV2Scope>,
    pub metrics: tempopb::MetadataMetrics,
}

/// Values with their types.
#[derive(Debug, Default)]
pub struct TagValuesResult {
    pub values: Vec<tempopb::TagValue>,
    pub metrics: tempopb::MetadataMetrics,
}

struct TagNamesRead<'a>(&'a TagNamesQuery);

#[async_trait]
impl SnapshotRead for TagNamesRead<'_> {
    type Value = TagNamesResponse;

    async fn read(
        &self,
        root: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TagNamesResponse>, ServiceError> {
        let ask = self.0;
        let range = ask.range.unwrap_or(RequestRange::ALL);
        snapshot.report_known_missing(range, missing);
        let (split, blocks) =
            root.split_for_tags(snapshot, &ask.query, None, range, missing).await?;
        let (start_unix_nanos, end_unix_nanos) = bounds(ask.range);
        let request = TagNamesRequest {
            tenant: snapshot.tenant.to_string(),
            scope: ask.scope.leaf_scope().unwrap_or_default().to_owned(),
            query: ask.query.clone(),
            start_unix_nanos,
            end_unix_nanos,
            limit: ask.limit,
            split_ids: encode_ids(split.ids()).into(),
        };
        let work = leaf_query::TagNamesLeafQuery(&request);
        let (of_blocks, heads) = futures::join!(
            root.query_blocks(snapshot, &blocks, &work, missing),
            root.query_heads(snapshot, &work)
        );
        let of_blocks = of_blocks?;
        let ReadStep::Done(answers) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let mut answers: Vec<_> = answers.into_iter().map(|(_, answer)| answer).collect();
        answers.extend(of_blocks);
        let named = answers.iter().map(|answer| answer.split_candidates.as_ref());
        let mut waiting = PendingSplitTraces::from_id_lists(named)?;
        loop {
            match root.next_whole_traces(snapshot, &mut waiting, range, last, missing).await? {
                ReadStep::Moved => return Ok(ReadStep::Moved),
                ReadStep::Done(None) => break,
                ReadStep::Done(Some(whole)) => {
                    let of_traces =
                        root.blocks.engine().tag_names_from_traces(whole.traces, &request);
                    answers.push(of_traces.await.map_err(to_service_error)?);
                }
            }
        }
        Ok(ReadStep::Done(merge_tag_names(answers, ask.limit)))
    }
}

struct TagValuesRead<'a>(&'a TagValuesQuery);

#[async_trait]
impl SnapshotRead for TagValuesRead<'_> {
    type Value = TagValuesResponse;

    async fn read(
        &self,
        root: &QueryCoordinator,
        snapshot: &TenantSnapshot,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<TagValuesResponse>, ServiceError> {
        let ask = self.0;
        let field = TagField::parse(&ask.tag).map_err(to_service_error)?;
        let range = ask.range.unwrap_or(RequestRange::ALL);
        snapshot.report_known_missing(range, missing);
        let (split, blocks) =
            root.split_for_tags(snapshot, &ask.query, Some(&field), range, missing).await?;
        let (start_unix_nanos, end_unix_nanos) = bounds(ask.range);
        let bytes_max = root.config.query.tag_values_bytes_max.0;
        let request = TagValuesRequest {
            tenant: snapshot.tenant.to_string(),
            tag: ask.tag.clone(),
            query: ask.query.clone(),
            start_unix_nanos,
            end_unix_nanos,
            limit: ask.limit,
            bytes_max,
            split_ids: encode_ids(split.ids()).into(),
        };
        let work = leaf_query::TagValuesLeafQuery(&request);
        let (of_blocks, heads) = futures::join!(
            root.query_blocks(snapshot, &blocks, &work, missing),
            root.query_heads(snapshot, &work)
        );
        let of_blocks = of_blocks?;
        let ReadStep::Done(answers) = collect_head_responses(heads, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let mut answers: Vec<_> = answers.into_iter().map(|(_, answer)| answer).collect();
        answers.extend(of_blocks);
        let named = answers.iter().map(|answer| answer.split_candidates.as_ref());
        let mut waiting = PendingSplitTraces::from_id_lists(named)?;
        loop {
            match root.next_whole_traces(snapshot, &mut waiting, range, last, missing).await? {
                ReadStep::Moved => return Ok(ReadStep::Moved),
                ReadStep::Done(None) => break,
                ReadStep::Done(Some(whole)) => {
                    let of_traces =
                        root.blocks.engine().tag_values_from_traces(whole.traces, &request);
                    answers.push(of_traces.await.map_err(to_service_error)?);
                }
            }
        }
        Ok(ReadStep::Done(merge_tag_values(answers, ask.limit, bytes_max)))
    }
}

impl QueryCoordinator {
    /// The blocks to ask and, if the query of a tag request is evaluated on whole traces, the set
    /// F.
    async fn split_for_tags(
        &self,
        snapshot: &TenantSnapshot,
        query: &str,
        field: Option<&TagField>,
        range: RequestRange,
        missing: &mut MissingSources,
    ) -> Result<(SplitSet, Vec<BlockRef>), ServiceError> {
        if !tag_query_needs_traces(query, field) {
            return Ok((SplitSet::default(), snapshot.blocks_in(range, 0, false)));
        }
        let split = self.split_set(snapshot, range, missing).await?;
        let blocks = snapshot.remaining_blocks(range, self.horizon(), !split.is_empty(), missing);
        Ok((split, blocks))
    }

    /// The attribute names on spans of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, or if nothing can be read.
    pub async fn tag_names(
        &self,
        tenants: &[TenantId],
        ask: &TagNamesQuery,
    ) -> Result<PartialResult<TagNamesResult>, ServiceError> {
        let (found, mut missing) = self.run(tenants, &TagNamesRead(ask)).await?;
        let merged = merge_tag_names(found, ask.limit);
        let metrics = self.tag_metrics(merged.inspected, merged.cut, &mut missing);
        let scope = |scope: clew_proto::query::v1::tag_names_response::Scope| {
            tempopb::SearchTagsV2Scope { name: scope.name, tags: scope.tags }
        };
        let scopes = merged.scopes.into_iter().map(scope).collect();
        let value = TagNamesResult { scopes, metrics };
        Ok(PartialResult { value, missing })
    }

    /// The values of an attribute on spans of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, or if nothing can be read.
    pub async fn tag_values(
        &self,
        tenants: &[TenantId],
        ask: &TagValuesQuery,
    ) -> Result<PartialResult<TagValuesResult>, ServiceError> {
        let (found, mut missing) = self.run(tenants, &TagValuesRead(ask)).await?;
        let merged = merge_tag_values(found, ask.limit, self.config.query.tag_values_bytes_max.0);
        let metrics = self.tag_metrics(merged.inspected, merged.cut, &mut missing);
        let value = |value: clew_proto::query::v1::tag_values_response::Value| tempopb::TagValue {
            r#type: value.r#type,
            value: value.value,
        };
        let values = merged.values.into_iter().map(value).collect();
        let value = TagValuesResult { values, metrics };
        Ok(PartialResult { value, missing })
    }

    /// The metrics of a response, including whether it was truncated.
    fn tag_metrics(
        &self,
        inspected: Option<Inspected>,
        cut: bool,
        missing: &mut MissingSources,
    ) -> tempopb::MetadataMetrics {
        let Inspected { bytes, reads, .. } = inspected.unwrap_or_default();
        let mut metrics = tempopb::MetadataMetrics {
            inspected_bytes: bytes,
            backend_reads: reads,
            completed_jobs: 1,
            total_jobs: 1,
            ..tempopb::MetadataMetrics::default()
        };
        if cut {
            let limit = self.config.query.tag_values_bytes_max;
            let why =
                format!("it was truncated to {limit}: use a narrower query or a shorter range");
            missing.add("cut", "the list".to_owned(), why);
            // Streamed responses have no other field for this.
            metrics.additional_metrics.insert(CUT.to_owned(), 1);
        }
        metrics
    }
}
