//! Lists names and values of attributes from blocks and heads.

pub(crate) mod scan;

use async_trait::async_trait;
use clew_engine::{
    TagField, merge_tag_names, merge_tag_values, tag_query_has_filter, tag_query_needs_traces,
};
use clew_model::{TenantId, TimeRange};
use clew_proto::query::v1::{
    Inspected, TagNamesRequest, TagNamesResponse, TagValuesRequest, TagValuesResponse,
};
use clew_proto::tempopb;
use clew_runtime::ServiceError;
use clew_traceql::ast::{MetricsExpr, QueryBody};
use clew_traceql::{FieldRef, Static};
use futures::future::BoxFuture;

use self::scan::TagScan;
use crate::SeriesProgress;
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::request::metrics::MetricsParams;
use crate::request::{TagNamesQuery, TagValuesQuery};
use crate::run::SnapshotRead;

/// The key in `additional_metrics` that marks a list as truncated.
const TRUNCATED_METRIC: &str = "truncated";

/// Maximum number of values of a computed field in a list.
const COMPUTED_VALUES_MAX: u32 = 1_000;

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

/// Number of blocks in a sample of names.
const SAMPLED_BLOCKS: usize = 6;

struct TagNamesRead<'a> {
    query: &'a TagNamesQuery,
    is_sample: bool,
}

#[async_trait]
impl SnapshotRead for TagNamesRead<'_> {
    type Value = TagNamesResponse;

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<TagNamesResponse> {
        let (tags_query, QueryScope { snapshot, range, .. }) = (self.query, scope);
        snapshot.report_known_missing(range, missing);
        let request = TagNamesRequest {
            tenant: snapshot.tenant.to_string(),
            scope: tags_query.scope.leaf_scope().unwrap_or_default().to_owned(),
            query: tags_query.query.clone(),
            limit: tags_query.limit,
            ..Default::default()
        };
        // The few spans that pass a filter may all be in the other blocks.
        let is_sample = self.is_sample && !tag_query_has_filter(&tags_query.query);
        let sample = is_sample.then(|| {
            let blocks = snapshot.blocks_in(range);
            let one_in = blocks.len().div_ceil(SAMPLED_BLOCKS).max(1);
            snapshot.with_sources(blocks.into_iter().step_by(one_in).collect(), |_| true)
        });
        let scope = scope.narrowed_to(sample.as_ref().unwrap_or(snapshot));
        let needs_traces = tag_query_needs_traces(&tags_query.query, None);
        TagScan::new(request).run(scope, needs_traces, missing).await
    }
}

#[async_trait]
impl SnapshotRead for TagValuesQuery {
    type Value = TagValuesResponse;

    async fn read(
        &self,
        scope: QueryScope<'_>,
        missing: &mut MissingSources,
    ) -> ReadResult<TagValuesResponse> {
        let field = TagField::parse(&self.tag)?;
        scope.snapshot.report_known_missing(scope.range, missing);
        let request = TagValuesRequest {
            tenant: scope.snapshot.tenant.to_string(),
            tag: self.tag.clone(),
            query: self.query.clone(),
            limit: self.limit,
            bytes_max: scope.context.config.query.tag_values_bytes_max.0,
            ..Default::default()
        };
        let needs_traces = tag_query_needs_traces(&self.query, Some(&field));
        TagScan::new(request).run(scope, needs_traces, missing).await
    }
}

impl QueryCoordinator {
    /// The attribute names on spans of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, or if nothing can be read.
    pub fn tag_names<'a>(
        &'a self,
        tenants: &'a [TenantId],
        tags_query: &'a TagNamesQuery,
    ) -> BoxFuture<'a, Result<PartialResult<TagNamesResult>, ServiceError>> {
        Box::pin(async move {
            let range = tags_query.range.unwrap_or(TimeRange::ALL);
            let is_sample = tags_query.may_sample && self.has_many_spans(tenants, range).await?;
            let read = TagNamesRead { query: tags_query, is_sample };
            let (found, mut missing) = self.run(tenants, range, &read).await?;
            let merged = merge_tag_names(found, tags_query.limit);
            let metrics = self.tag_metrics(merged.inspected, merged.cut, &mut missing);
            let scope = |scope: clew_proto::query::v1::tag_names_response::Scope| {
                tempopb::SearchTagsV2Scope { name: scope.name, tags: scope.tags }
            };
            let scopes = merged.scopes.into_iter().map(scope).collect();
            let value = TagNamesResult { scopes, metrics };
            Ok(PartialResult { value, missing })
        })
    }

    /// The values of an attribute on spans of `tenants`.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid, or if nothing can be read.
    pub fn tag_values<'a>(
        &'a self,
        tenants: &'a [TenantId],
        tags_query: &'a TagValuesQuery,
    ) -> BoxFuture<'a, Result<PartialResult<TagValuesResult>, ServiceError>> {
        Box::pin(async move {
            let range = tags_query.range.unwrap_or(TimeRange::ALL);
            let (found, mut missing) = match clew_traceql::parse_field(&tags_query.tag) {
                Ok(field) if field.is_computed() => {
                    Box::pin(self.computed_values(tenants, tags_query, &field)).await?
                }
                _ => self.run(tenants, range, tags_query).await?,
            };
            let bytes_max = self.context.config.query.tag_values_bytes_max.0;
            let merged = merge_tag_values(found, tags_query.limit, bytes_max);
            let metrics = self.tag_metrics(merged.inspected, merged.cut, &mut missing);
            let value = |value: clew_proto::query::v1::tag_values_response::Value| {
                tempopb::TagValue { r#type: value.r#type, value: value.value }
            };
            let values = merged.values.into_iter().map(value).collect();
            let value = TagValuesResult { values, metrics };
            Ok(PartialResult { value, missing })
        })
    }

    /// No index lists the values of a computed field, but a metrics query can group by it.
    async fn computed_values(
        &self,
        tenants: &[TenantId],
        TagValuesQuery { tag, query, range, limit, .. }: &TagValuesQuery,
        field: &FieldRef,
    ) -> Result<(Vec<TagValuesResponse>, MissingSources), ServiceError> {
        let spans = match clew_traceql::parse_unfinished(query).map(|query| query.body) {
            Ok(QueryBody::Search(pipeline)) => pipeline.to_string(),
            Ok(QueryBody::Metrics(MetricsExpr::Query(query))) => query.pipeline.to_string(),
            _ => "{}".to_owned(),
        };
        let wanted = if *limit == 0 { u32::MAX } else { limit.saturating_add(2) };
        let count = wanted.min(COMPUTED_VALUES_MAX);
        let query =
            format!("{spans} | count_over_time() by ({field}) | topk({count}) with(sample=true)");
        let (start, end) = range.map(|range| (range.start.0, range.end.0)).unzip();
        let (query, instant) = (query.as_str().into(), true);
        let request = MetricsParams { query, start, end, instant, ..MetricsParams::default() }
            .check(self.query_limits(), self.clock().now_unix())?;
        let PartialResult { value, mut missing } =
            self.metrics(tenants, &request, &SeriesProgress::default()).await?;
        if value.series.len() >= COMPUTED_VALUES_MAX as usize {
            let why = format!("it has only the {COMPUTED_VALUES_MAX} most frequent values");
            missing.add("list", "the list".to_owned(), why);
        }
        let labels = value.series.iter().flat_map(|series| series.labels.iter());
        let values = labels.flat_map(|(_, value)| match &value.0 {
            Static::Array(elements) => elements.clone(),
            // The label of the spans without a value.
            Static::String(text) if &**text == "nil" => Vec::new(),
            value => vec![value.clone()],
        });
        let request = TagValuesRequest { tag: tag.clone(), limit: *limit, ..Default::default() };
        let found =
            self.context.blocks.engine().tag_values_from_list(&Vec::from_iter(values), &request);
        Ok((vec![found?], missing))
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
            let limit = self.context.config.query.tag_values_bytes_max;
            let why =
                format!("it was truncated to {limit}: use a narrower query or a shorter range");
            missing.add("list", "the list".to_owned(), why);
            // Streamed responses have no other field for this.
            metrics.additional_metrics.insert(TRUNCATED_METRIC.to_owned(), 1);
        }
        metrics
    }
}
