//! Responses as messages of the Tempo API. HTTP and gRPC share this code.

mod indexed_part;

use std::sync::Arc;
use std::time::Duration;

use clew_api::search::UNSEARCHED_TRACES;
use clew_coordinator::queries::exemplars::unscoped_attribute;
use clew_coordinator::request::metrics::MetricsRequest;
use clew_coordinator::request::{SearchRequest, TagNamesQuery, TagScope, TagValuesQuery};
use clew_coordinator::{
    MetricsOutput, MissingSources, PartialResult, ProgressUpdate, QueryExplanation, SearchProgress,
    SearchResult, SearchTimeLimit, SeriesProgress, TagNamesResult, TagValuesResult, search_metrics,
};
use clew_engine::to_any_value;
use clew_model::TenantId;
use clew_model::time::format_rfc3339;
use clew_proto::common::v1::KeyValue;
use clew_proto::tempopb;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::MemoryReservation;
use clew_traceql::series::{Exemplar, LabelValue, SeriesLabels, StepSeries};
use clew_traceql::{FieldRef, Intrinsic, Query, SpanKind, SpanStatus};
use http::StatusCode;
use prost::Message;

use self::indexed_part::or_indexed_part;
use super::client_options::ResponseFields;
use super::encode::INTRINSIC_NAMES;
use super::paging::{encode_cursor, encode_resuming_cursor};
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::partial::{PartialResponsePolicy, SEARCH_TIMEOUT};
use crate::state::QuerierState;

/// Series take up this many times more space in memory than as a message.
const MESSAGE_GROWTH: u64 = 2;

/// What a client accepts in place of a complete search.
#[derive(Clone)]
pub(crate) struct SearchPolicy {
    partial: PartialResponsePolicy,
    /// Whether the client can continue a search that ran out of time.
    has_cursor: bool,
    /// `None` if the search fails at the timeout.
    time_limit: Option<SearchTimeLimit>,
}

impl SearchPolicy {
    /// For a request that has just arrived.
    pub(crate) fn new(api: &QuerierState, partial: PartialResponsePolicy) -> Self {
        let timeout = api.config.query_timeout.0;
        SearchPolicy { has_cursor: true, ..SearchPolicy::without_cursor(api, partial, timeout) }
    }

    /// For a client that cannot go on with a cursor, and needs the result within `timeout`.
    pub(crate) fn without_cursor(
        api: &QuerierState,
        partial: PartialResponsePolicy,
        timeout: Duration,
    ) -> Self {
        let time_limit =
            partial.allows_timeout().then(|| SearchTimeLimit::new(&api.deps.clock, timeout));
        SearchPolicy { partial, has_cursor: false, time_limit }
    }
}

/// The matching traces. For older clients, the first spanset has to be
/// [repeated](show_first_spanset).
pub(crate) async fn run_search(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &SearchRequest,
    SearchPolicy { partial, has_cursor, time_limit }: SearchPolicy,
    progress: &SearchProgress,
) -> QueryOutcome<SearchResult> {
    let whole = api.coordinator.search_within(tenants, request, progress, time_limit.as_ref());
    let mut result = match partial.allows_any_search() {
        true => Box::pin(or_indexed_part(api, tenants, request, whole)).await?,
        false => whole.await?,
    };
    api.coordinator.mark_capped_traces(tenants, request, time_limit.as_ref(), &mut result).await;
    partial.check_search(&result.missing).inspect_err(|_| api.count_missing(&result.missing))?;
    let response = &mut result.value.response;
    if let Some(after) = result.value.searched_after {
        let (timeout, time) = (api.config.query_timeout, format_rfc3339(after));
        let is_stuck = after >= request.remaining_range().end
            || request.page.and_then(|page| page.after).is_some_and(|last| after.0 >= last.value);
        if is_stuck {
            let message = format!("the query took longer than {timeout}");
            return Err(ApiError::new(StatusCode::GATEWAY_TIMEOUT, message));
        }
        // Such a client would say that nothing matches.
        if response.traces.is_empty() && !(has_cursor && partial.allows_any_search()) {
            let message =
                format!("the query took longer than {timeout}, and found no trace after {time}");
            return Err(ApiError::new(StatusCode::GATEWAY_TIMEOUT, message));
        }
        let cursor = if has_cursor { ", where nextCursor goes on" } else { "" };
        let why = format!("in {timeout}, the search only got back to {time}{cursor}");
        result.missing.add(SEARCH_TIMEOUT, UNSEARCHED_TRACES.to_owned(), why);
        response.searched_after_unix_nano = after.0;
        response.next_cursor = encode_resuming_cursor(request, after);
    } else if let Some(after) = result.value.next_page {
        response.next_cursor = encode_cursor(request, after);
    }
    if let Some(message) = result.missing.message() {
        response.status = tempopb::PartialStatus::Partial.into();
        response.message = message;
        // This is the only mark that Tempo's clients know.
        if let Some(metrics) = &mut response.metrics {
            metrics.total_jobs = metrics.completed_jobs.saturating_add(1);
        }
    } else if let Some(hint) = request.query.tree().ok().and_then(Query::double_count_hint) {
        response.message = hint;
    }
    Ok(result)
}

/// Copies the first spanset to `span_set`, the only field that older clients read.
pub(crate) fn show_first_spanset(trace: &mut tempopb::TraceSearchMetadata) {
    trace.span_set = trace.span_sets.first().cloned().map(Box::new);
}

/// The response to a metrics query.
pub(crate) struct MetricsResult<T> {
    pub(crate) response: T,
    pub(crate) is_estimate: bool,
    pub(crate) explanation: QueryExplanation,
    pub(crate) reservation: MemoryReservation,
}

impl<T: Message> MetricsResult<T> {
    /// `to_message` gets the series, what was read, and the status with its text.
    async fn new(
        PartialResult { value, missing }: PartialResult<MetricsOutput>,
        request: &MetricsRequest,
        to_message: impl FnOnce(Vec<StepSeries>, tempopb::SearchMetrics, (i32, String)) -> T,
    ) -> QueryOutcome<Self> {
        let MetricsOutput { series, is_estimate, explanation, mut reservation, .. } = value;
        let metrics = search_metrics(value.inspected, value.extent);
        let response = to_message(series, metrics, partial_status(&missing, request));
        let bytes = MESSAGE_GROWTH * response.encoded_len() as u64;
        reservation.set(bytes).await.map_err(ServiceError::from)?;
        let value = MetricsResult { response, is_estimate, explanation, reservation };
        Ok(PartialResult { value, missing })
    }
}

/// The series of a metrics query.
pub(crate) async fn run_metrics_range(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &MetricsRequest,
    fields: ResponseFields,
    progress: &SeriesProgress,
) -> QueryOutcome<MetricsResult<tempopb::QueryRangeResponse>> {
    let found = query_metrics(api, tenants, request, fields, progress).await?;
    let result = MetricsResult::new(found, request, |series, metrics, (status, message)| {
        let series = all_time_series(series, request);
        tempopb::QueryRangeResponse { series, metrics: Some(metrics), status, message }
    });
    result.await
}

/// The values of a metrics query over its whole range.
pub(crate) async fn run_metrics_instant(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &MetricsRequest,
    fields: ResponseFields,
    progress: &SeriesProgress,
) -> QueryOutcome<MetricsResult<tempopb::QueryInstantResponse>> {
    let found = query_metrics(api, tenants, request, fields, progress).await?;
    let result = MetricsResult::new(found, request, |series, metrics, (status, message)| {
        let series = series.into_iter().map(instant_series).collect();
        tempopb::QueryInstantResponse { series, metrics: Some(metrics), status, message }
    });
    result.await
}

pub(crate) async fn query_metrics(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &MetricsRequest,
    fields: ResponseFields,
    progress: &SeriesProgress,
) -> QueryOutcome<MetricsOutput> {
    let counted = api.coordinator.metrics_in_complete_steps(tenants, request, progress).await;
    let PartialResult { mut value, mut missing } =
        counted.map_err(|error| api.limits.to_api_error(tenants, error))?;
    api.limits.check_series(tenants, value.series.len())?;
    truncate_series(&mut value.series, request, &mut missing);
    if !request.as_stored {
        value.coverage.report_estimates(&mut missing);
    }
    fields.restrict_labels(&mut value.series);
    Ok(PartialResult { value, missing })
}

/// The series of a running metrics query that changed since the last call.
pub(crate) fn range_update(
    progress: &SeriesProgress,
    request: &MetricsRequest,
    fields: ResponseFields,
) -> tempopb::QueryRangeResponse {
    let found = progress.take();
    let metrics = Some(progress_metrics(&found));
    let mut latest = found.latest.unwrap_or_default();
    fields.restrict_labels(&mut latest);
    let series = all_time_series(latest, request);
    tempopb::QueryRangeResponse { series, metrics, ..tempopb::QueryRangeResponse::default() }
}

/// The values of a running metrics query. If nothing changed, those in `last` are repeated, because
/// clients only show the latest message.
pub(crate) fn instant_update(
    progress: &SeriesProgress,
    last: &mut Vec<tempopb::InstantSeries>,
    fields: ResponseFields,
) -> tempopb::QueryInstantResponse {
    let found = progress.take();
    let metrics = Some(progress_metrics(&found));
    if let Some(mut latest) = found.latest {
        fields.restrict_labels(&mut latest);
        *last = latest.into_iter().map(instant_series).collect();
    }
    let series = last.clone();
    tempopb::QueryInstantResponse { series, metrics, ..tempopb::QueryInstantResponse::default() }
}

/// The progress of a query, in the form that clients show.
pub(crate) fn progress_metrics<T>(found: &ProgressUpdate<T>) -> tempopb::SearchMetrics {
    tempopb::SearchMetrics {
        completed_jobs: found.done,
        // The query still runs, so it must not look finished between two steps.
        total_jobs: found.steps.max(found.done.saturating_add(1)),
        ..tempopb::SearchMetrics::default()
    }
}

/// Truncates the series to the requested number, and reports that some are missing.
fn truncate_series(
    series: &mut Vec<StepSeries>,
    request: &MetricsRequest,
    missing: &mut MissingSources,
) {
    let (found, wanted) = (series.len(), usize::try_from(request.series).unwrap_or(usize::MAX));
    if wanted > 0 && found > wanted {
        series.truncate(wanted);
        let why = format!("only {wanted} of {found} are shown (maxSeries)");
        missing.add("series", "series".to_owned(), why);
    }
}

fn partial_status(missing: &MissingSources, request: &MetricsRequest) -> (i32, String) {
    match missing.message() {
        Some(message) => (tempopb::PartialStatus::Partial.into(), message),
        None => (tempopb::PartialStatus::Complete.into(), request.hint().unwrap_or_default()),
    }
}

pub(crate) fn encode_labels(labels: SeriesLabels) -> Vec<KeyValue> {
    let label = |(name, value): (Arc<str>, LabelValue)| KeyValue {
        key: name.to_string(),
        value: Some(to_any_value(&value.0)),
    };
    labels.into_iter().map(label).collect()
}

fn instant_series(series: StepSeries) -> tempopb::InstantSeries {
    tempopb::InstantSeries {
        value: series.values.first().copied().unwrap_or(f64::NAN),
        labels: encode_labels(series.labels),
    }
}

fn millis(nanos: u64) -> i64 {
    i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX)
}

fn all_time_series(series: Vec<StepSeries>, request: &MetricsRequest) -> Vec<tempopb::TimeSeries> {
    let times =
        Vec::from_iter((0..request.grid.count()).map(|step| millis(request.grid.step_end(step))));
    series.into_iter().map(|series| time_series(series, &times)).collect()
}

/// `times` has the end of each step in milliseconds.
fn time_series(series: StepSeries, times: &[i64]) -> tempopb::TimeSeries {
    let StepSeries { labels, values, exemplars } = series;
    let sample =
        |(value, time): (&f64, &i64)| tempopb::Sample { value: *value, timestamp_ms: *time };
    let exemplar = |exemplar: Exemplar| tempopb::Exemplar {
        labels: encode_labels(exemplar.labels),
        value: exemplar.value,
        timestamp_ms: millis(exemplar.start),
    };
    let samples = values.iter().zip(times);
    // Counts have no gaps, and are copied much faster without a filter.
    let samples = match values.iter().fold(true, |all, value| all & value.is_finite()) {
        true => samples.map(sample).collect(),
        false => samples.filter(|(value, _)| value.is_finite()).map(sample).collect(),
    };
    tempopb::TimeSeries {
        labels: encode_labels(labels),
        samples,
        exemplars: exemplars.into_iter().map(exemplar).collect(),
    }
}

/// Attribute names in one sorted list.
pub(crate) async fn run_tag_names_v1(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagNamesQuery,
) -> QueryOutcome<tempopb::SearchTagsResponse> {
    let PartialResult { value, missing } = query_tag_names(api, tenants, request).await?;
    let mut tag_names: Vec<String> =
        value.scopes.into_iter().flat_map(|scope| scope.tags).collect();
    if request.scope == TagScope::Intrinsic {
        tag_names.extend(INTRINSIC_NAMES.map(str::to_owned));
    }
    tag_names.sort();
    tag_names.dedup();
    let value = tempopb::SearchTagsResponse { tag_names, metrics: Some(value.metrics) };
    Ok(PartialResult { value, missing })
}

/// Attribute names by scope, including intrinsics.
pub(crate) async fn run_tag_names_v2(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagNamesQuery,
) -> QueryOutcome<tempopb::SearchTagsV2Response> {
    let PartialResult { value, missing } = query_tag_names(api, tenants, request).await?;
    let mut scopes = value.scopes;
    if request.scope.has_intrinsics() {
        let tags = INTRINSIC_NAMES.map(str::to_owned).to_vec();
        scopes.push(tempopb::SearchTagsV2Scope { name: "intrinsic".to_owned(), tags });
    }
    let value = tempopb::SearchTagsV2Response { scopes, metrics: Some(value.metrics) };
    Ok(PartialResult { value, missing })
}

async fn query_tag_names(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagNamesQuery,
) -> QueryOutcome<TagNamesResult> {
    if request.scope.leaf_scope().is_none() {
        return Ok(PartialResult::complete(TagNamesResult::default()));
    }
    Ok(api.coordinator.tag_names(tenants, request).await?)
}

/// The values of a tag named as in version 1 of the API, as text.
pub(crate) async fn run_tag_values_v1(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagValuesQuery,
) -> QueryOutcome<tempopb::SearchTagValuesResponse> {
    let interpretations = tag_interpretations(request).map(tag_v1).collect();
    let PartialResult { value, missing } =
        query_tag_values(api, tenants, request, interpretations).await?;
    let mut tag_values: Vec<String> = value.values.into_iter().map(|value| value.value).collect();
    tag_values.sort();
    tag_values.dedup();
    let value = tempopb::SearchTagValuesResponse { tag_values, metrics: Some(value.metrics) };
    Ok(PartialResult { value, missing })
}

/// The values of a TraceQL attribute, with their types.
pub(crate) async fn run_tag_values_v2(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagValuesQuery,
) -> QueryOutcome<tempopb::SearchTagValuesV2Response> {
    let read = tag_interpretations(request)
        .map(|tag| clew_traceql::parse_field(tag).map(|_| tag.to_owned()));
    let (valid, wrong): (Vec<_>, Vec<_>) = read.partition(Result::is_ok);
    let valid: Vec<String> = valid.into_iter().flatten().collect();
    if let (true, Some(Err(error))) = (valid.is_empty(), wrong.last()) {
        return Err(ApiError::bad_request(format!("please provide a valid tagName: {error}")));
    }
    let PartialResult { value, missing } = query_tag_values(api, tenants, request, valid).await?;
    let value = tempopb::SearchTagValuesV2Response {
        tag_values: value.values,
        metrics: Some(value.metrics),
    };
    Ok(PartialResult { value, missing })
}

/// The possible interpretations of the tag's name.
fn tag_interpretations(request: &TagValuesQuery) -> impl Iterator<Item = &str> {
    [Some(&request.tag), request.decoded_again.as_ref()].into_iter().flatten().map(String::as_str)
}

/// The values of the first interpretation that has any.
async fn query_tag_values(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &TagValuesQuery,
    interpretations: Vec<String>,
) -> QueryOutcome<TagValuesResult> {
    let mut response = PartialResult::complete(TagValuesResult::default());
    for tag in interpretations {
        response = match enum_values(&tag, request.limit) {
            Some(value) => PartialResult::complete(value),
            None => {
                api.coordinator
                    .tag_values(tenants, &TagValuesQuery { tag, ..request.clone() })
                    .await?
            }
        };
        if !response.value.values.is_empty() {
            break;
        }
    }
    Ok(response)
}

/// All possible values of a status or a kind, whether a span has them or not.
fn enum_values(tag: &str, limit: u32) -> Option<TagValuesResult> {
    let mut words = match clew_traceql::parse_field(tag) {
        Ok(FieldRef::Intrinsic { intrinsic: Intrinsic::Status, .. }) => {
            SpanStatus::ALL.map(SpanStatus::as_str).to_vec()
        }
        Ok(FieldRef::Intrinsic { intrinsic: Intrinsic::Kind, .. }) => {
            SpanKind::ALL.map(SpanKind::as_str).to_vec()
        }
        _ => return None,
    };
    words.sort_unstable();
    words.truncate(if limit == 0 { usize::MAX } else { limit as usize });
    let value =
        |word: &str| tempopb::TagValue { r#type: "keyword".to_owned(), value: word.to_owned() };
    let metrics =
        tempopb::MetadataMetrics { completed_jobs: 1, total_jobs: 1, ..Default::default() };
    Some(TagValuesResult { values: words.into_iter().map(value).collect(), metrics })
}

/// The TraceQL name for a tag of version 1 of the API, which has no scope.
fn tag_v1(name: &str) -> String {
    match name {
        "name" | "status" | "kind" | "duration" | "statusMessage" | "rootName"
        | "rootServiceName" | "traceDuration" => name.to_owned(),
        "root.name" => "rootName".to_owned(),
        "root.service.name" => "rootServiceName".to_owned(),
        "status.code" => "status".to_owned(),
        _ => unscoped_attribute(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_names_become_traceql() {
        assert_eq!(tag_v1("service.name"), ".\"service.name\"");
        assert_eq!(tag_v1("a\"b\\c d"), ".\"a\\\"b\\\\c d\"");
        assert_eq!(tag_v1("status.code"), "status");
        assert_eq!(tag_v1("root.service.name"), "rootServiceName");
    }
}
