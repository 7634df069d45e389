//! Responses as messages of the Tempo API. HTTP and gRPC share this code.

use std::sync::Arc;

use clew_model::TenantId;
use clew_node::Problem;
use clew_node::reads::Hold;
use clew_proto::common::v1::KeyValue;
use clew_proto::tempopb;
use clew_query::message_of;
use clew_traceql::series::{Exact, Exemplar, Labels, Series};
use clew_traceql::{FieldRef, Intrinsic, Kind, Status};
use prost::Message;

use crate::ask::{MetricsAsk, SearchAsk, TagNamesAsk, TagScope, TagValuesAsk};
use crate::http::{Api, ApiError, PartialSearchPolicy};
use crate::root::{
    Answer, Counted, Explanation, Found, FoundTraces, Missing, SearchProgress, SeriesProgress,
    TagNames, TagValues, metrics_of,
};
use crate::shape::INTRINSIC_NAMES;

/// Series take up this many times more space in memory than as a message.
const MESSAGE_GROWTH: u64 = 2;

/// The newest matching traces. For older clients, the first spanset has to be
/// [repeated](show_first_spanset).
pub(crate) async fn search(
    api: &Api,
    tenants: &[TenantId],
    ask: &SearchAsk,
    partial: PartialSearchPolicy,
    progress: &SearchProgress,
) -> Result<Answer<FoundTraces>, ApiError> {
    let mut answer = api.root.search(tenants, ask, progress).await?;
    partial.check(&answer.missing).inspect_err(|_| api.count_missing(&answer.missing))?;
    let response = &mut answer.value.response;
    if let Some(message) = answer.missing.message() {
        response.status = tempopb::PartialStatus::Partial.into();
        response.message = message;
    }
    Ok(answer)
}

/// Older clients only look at this field.
pub(crate) fn show_first_spanset(trace: &mut tempopb::TraceSearchMetadata) {
    trace.span_set = trace.span_sets.first().cloned();
}

/// The response to a metrics query.
pub(crate) struct MetricsAnswer<T> {
    pub(crate) response: T,
    pub(crate) explanation: Explanation,
    pub(crate) hold: Hold,
}

impl<T: Message> MetricsAnswer<T> {
    async fn new(response: T, explanation: Explanation, mut hold: Hold) -> Result<Self, ApiError> {
        hold.set(MESSAGE_GROWTH * response.encoded_len() as u64).await.map_err(Problem::from)?;
        Ok(MetricsAnswer { response, explanation, hold })
    }
}

/// The series of a metrics query.
pub(crate) async fn metrics_range(
    api: &Api,
    tenants: &[TenantId],
    ask: &MetricsAsk,
    progress: &SeriesProgress,
) -> Result<Answer<MetricsAnswer<tempopb::QueryRangeResponse>>, ApiError> {
    let counted = api.root.metrics(tenants, ask, progress).await;
    let counted = counted.map_err(|problem| api.limits.fault_of(tenants, problem));
    let Answer { value, mut missing } = counted?;
    let Counted { mut series, inspected, reach, explanation, hold } = value;
    api.limits.check_series(tenants, series.len())?;
    leave_out(&mut series, ask, &mut missing);
    let (status, message) = status_of(&missing);
    let value = tempopb::QueryRangeResponse {
        series: all_time_series(series, ask),
        metrics: Some(metrics_of(inspected, reach)),
        status,
        message,
    };
    Ok(Answer { value: MetricsAnswer::new(value, explanation, hold).await?, missing })
}

/// The values of a metrics query over its whole range.
pub(crate) async fn metrics_instant(
    api: &Api,
    tenants: &[TenantId],
    ask: &MetricsAsk,
    progress: &SeriesProgress,
) -> Result<Answer<MetricsAnswer<tempopb::QueryInstantResponse>>, ApiError> {
    let counted = api.root.metrics(tenants, ask, progress).await;
    let counted = counted.map_err(|problem| api.limits.fault_of(tenants, problem));
    let Answer { value, mut missing } = counted?;
    let Counted { mut series, inspected, reach, explanation, hold } = value;
    api.limits.check_series(tenants, series.len())?;
    leave_out(&mut series, ask, &mut missing);
    let (status, message) = status_of(&missing);
    let value = tempopb::QueryInstantResponse {
        series: series.into_iter().map(instant_series).collect(),
        metrics: Some(metrics_of(inspected, reach)),
        status,
        message,
    };
    Ok(Answer { value: MetricsAnswer::new(value, explanation, hold).await?, missing })
}

/// The series of a running metrics query that changed since the last call.
pub(crate) fn range_so_far(
    progress: &SeriesProgress,
    ask: &MetricsAsk,
) -> tempopb::QueryRangeResponse {
    let found = progress.take();
    let metrics = Some(jobs_of(&found));
    let series = all_time_series(found.news.unwrap_or_default(), ask);
    tempopb::QueryRangeResponse { series, metrics, ..tempopb::QueryRangeResponse::default() }
}

/// The values of a running metrics query. If nothing changed, those in `last` are repeated, because
/// clients only show the latest message.
pub(crate) fn instant_so_far(
    progress: &SeriesProgress,
    last: &mut Vec<tempopb::InstantSeries>,
) -> tempopb::QueryInstantResponse {
    let found = progress.take();
    let metrics = Some(jobs_of(&found));
    if let Some(news) = found.news {
        *last = news.into_iter().map(instant_series).collect();
    }
    let series = last.clone();
    tempopb::QueryInstantResponse { series, metrics, ..tempopb::QueryInstantResponse::default() }
}

/// The progress of a query, in the form that clients show.
pub(crate) fn jobs_of<T>(found: &Found<T>) -> tempopb::SearchMetrics {
    tempopb::SearchMetrics {
        completed_jobs: found.done,
        total_jobs: found.steps,
        ..tempopb::SearchMetrics::default()
    }
}

/// Truncates the series to the requested number, and reports that some are missing.
fn leave_out(series: &mut Vec<Series>, ask: &MetricsAsk, missing: &mut Missing) {
    let (found, wanted) = (series.len(), usize::try_from(ask.series).unwrap_or(usize::MAX));
    if wanted > 0 && found > wanted {
        series.truncate(wanted);
        let why = format!("only {wanted} of {found} are shown (maxSeries)");
        missing.add("series", "series".to_owned(), why);
    }
}

fn status_of(missing: &Missing) -> (i32, String) {
    match missing.message() {
        Some(message) => (tempopb::PartialStatus::Partial.into(), message),
        None => (tempopb::PartialStatus::Complete.into(), String::new()),
    }
}

fn labels_of(labels: Labels) -> Vec<KeyValue> {
    let label = |(name, value): (Arc<str>, Exact)| KeyValue {
        key: name.to_string(),
        value: Some(message_of(&value.0)),
    };
    labels.into_iter().map(label).collect()
}

fn instant_series(series: Series) -> tempopb::InstantSeries {
    tempopb::InstantSeries {
        value: series.values.first().copied().unwrap_or(f64::NAN),
        labels: labels_of(series.labels),
    }
}

fn millis(nanos: u64) -> i64 {
    i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX)
}

fn all_time_series(series: Vec<Series>, ask: &MetricsAsk) -> Vec<tempopb::TimeSeries> {
    let times = Vec::from_iter((0..ask.grid.count()).map(|step| millis(ask.grid.end_of(step))));
    series.into_iter().map(|series| time_series(series, &times)).collect()
}

/// `times` has the end of each step in milliseconds.
fn time_series(series: Series, times: &[i64]) -> tempopb::TimeSeries {
    let Series { labels, values, exemplars } = series;
    let sample =
        |(value, time): (&f64, &i64)| tempopb::Sample { value: *value, timestamp_ms: *time };
    let exemplar = |exemplar: Exemplar| tempopb::Exemplar {
        labels: labels_of(exemplar.labels),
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
        labels: labels_of(labels),
        samples,
        exemplars: exemplars.into_iter().map(exemplar).collect(),
    }
}

/// Attribute names in one sorted list.
pub(crate) async fn tag_names_v1(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagNamesAsk,
) -> Result<Answer<tempopb::SearchTagsResponse>, ApiError> {
    let Answer { value, missing } = names(api, tenants, ask).await?;
    let mut tag_names: Vec<String> =
        value.scopes.into_iter().flat_map(|scope| scope.tags).collect();
    if ask.scope == TagScope::Intrinsic {
        tag_names.extend(INTRINSIC_NAMES.map(str::to_owned));
    }
    tag_names.sort();
    tag_names.dedup();
    let value = tempopb::SearchTagsResponse { tag_names, metrics: Some(value.metrics) };
    Ok(Answer { value, missing })
}

/// Attribute names by scope, including intrinsics.
pub(crate) async fn tag_names_v2(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagNamesAsk,
) -> Result<Answer<tempopb::SearchTagsV2Response>, ApiError> {
    let Answer { value, missing } = names(api, tenants, ask).await?;
    let mut scopes = value.scopes;
    if ask.scope.has_intrinsics() {
        let tags = INTRINSIC_NAMES.map(str::to_owned).to_vec();
        scopes.push(tempopb::SearchTagsV2Scope { name: "intrinsic".to_owned(), tags });
    }
    let value = tempopb::SearchTagsV2Response { scopes, metrics: Some(value.metrics) };
    Ok(Answer { value, missing })
}

async fn names(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagNamesAsk,
) -> Result<Answer<TagNames>, ApiError> {
    if ask.scope.leaf_scope().is_none() {
        return Ok(Answer { value: TagNames::default(), missing: Missing::default() });
    }
    Ok(api.root.tag_names(tenants, ask).await?)
}

/// The values of a tag named as in version 1 of the API, as text.
pub(crate) async fn tag_values_v1(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagValuesAsk,
) -> Result<Answer<tempopb::SearchTagValuesResponse>, ApiError> {
    let readings = readings(ask).map(tag_v1).collect();
    let Answer { value, missing } = values(api, tenants, ask, readings).await?;
    let mut tag_values: Vec<String> = value.values.into_iter().map(|value| value.value).collect();
    tag_values.sort();
    tag_values.dedup();
    let value = tempopb::SearchTagValuesResponse { tag_values, metrics: Some(value.metrics) };
    Ok(Answer { value, missing })
}

/// The values of a TraceQL attribute, with their types.
pub(crate) async fn tag_values_v2(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagValuesAsk,
) -> Result<Answer<tempopb::SearchTagValuesV2Response>, ApiError> {
    let read = readings(ask).map(|tag| clew_traceql::parse_field(tag).map(|_| tag.to_owned()));
    let (valid, wrong): (Vec<_>, Vec<_>) = read.partition(Result::is_ok);
    let valid: Vec<String> = valid.into_iter().flatten().collect();
    if let (true, Some(Err(error))) = (valid.is_empty(), wrong.last()) {
        return Err(ApiError::bad(format!("please provide a valid tagName: {error}")));
    }
    let Answer { value, missing } = values(api, tenants, ask, valid).await?;
    let value = tempopb::SearchTagValuesV2Response {
        tag_values: value.values,
        metrics: Some(value.metrics),
    };
    Ok(Answer { value, missing })
}

/// The possible interpretations of the tag's name.
fn readings(ask: &TagValuesAsk) -> impl Iterator<Item = &str> {
    [Some(&ask.tag), ask.decoded_again.as_ref()].into_iter().flatten().map(String::as_str)
}

/// The values of the first interpretation that has any.
async fn values(
    api: &Api,
    tenants: &[TenantId],
    ask: &TagValuesAsk,
    readings: Vec<String>,
) -> Result<Answer<TagValues>, ApiError> {
    let mut answer = Answer { value: TagValues::default(), missing: Missing::default() };
    for tag in readings {
        answer = match every_word(&tag, ask.limit) {
            Some(value) => Answer { value, missing: Missing::default() },
            None => api.root.tag_values(tenants, &TagValuesAsk { tag, ..ask.clone() }).await?,
        };
        if !answer.value.values.is_empty() {
            break;
        }
    }
    Ok(answer)
}

/// All possible values of a status or a kind, whether a span has them or not.
fn every_word(tag: &str, limit: u32) -> Option<TagValues> {
    let mut words = match clew_traceql::parse_field(tag) {
        Ok(FieldRef::Intrinsic { intrinsic: Intrinsic::Status, .. }) => {
            Status::ALL.map(Status::as_str).to_vec()
        }
        Ok(FieldRef::Intrinsic { intrinsic: Intrinsic::Kind, .. }) => {
            Kind::ALL.map(Kind::as_str).to_vec()
        }
        _ => return None,
    };
    words.sort_unstable();
    words.truncate(if limit == 0 { usize::MAX } else { limit as usize });
    let value =
        |word: &str| tempopb::TagValue { r#type: "keyword".to_owned(), value: word.to_owned() };
    let metrics =
        tempopb::MetadataMetrics { completed_jobs: 1, total_jobs: 1, ..Default::default() };
    Some(TagValues { values: words.into_iter().map(value).collect(), metrics })
}

/// The TraceQL name for a tag of version 1 of the API, which has no scope.
fn tag_v1(name: &str) -> String {
    match name {
        "name" | "status" | "kind" | "duration" | "statusMessage" | "rootName"
        | "rootServiceName" | "traceDuration" => name.to_owned(),
        "root.name" => "rootName".to_owned(),
        "root.service.name" => "rootServiceName".to_owned(),
        "status.code" => "status".to_owned(),
        _ => {
            let quoted = name.replace('\\', "\\\\").replace('"', "\\\"");
            format!(".\"{quoted}\"")
        }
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
