//! `/api/v1/query_exemplars`. Rollups have no exemplars, so this runs a TraceQL metrics query that
//! selects the spans which the series count.

use std::collections::BTreeMap;

use clew_coordinator::queries::budgeted::reserve;
use clew_coordinator::queries::exemplars::{
    CODES, KINDS, OPERATION, exemplar_label, to_prometheus_labels, unscoped_attribute,
};
use clew_coordinator::request::metrics::MetricsParams;
use clew_coordinator::{MissingSources, SeriesProgress};
use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_promql::{CONNECTOR_PREFIX, EvalGrid, LabelMatcher, MetricSchema, SeriesSelector};
use clew_rollup::id_pattern;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD};
use clew_traceql::series::{Exemplar, StepSeries};
use serde_json::{Value, json};

use super::request::PrometheusRequest;
use super::response::PrometheusResponse;
use crate::http::error::ApiError;
use crate::state::QuerierState;

/// Only metrics with this prefix have exemplars.
const SPAN_METRICS_PREFIX: &str = "traces_spanmetrics_";
const SERVICE_GRAPH_PREFIX: &str = "traces_service_graph_request_";

/// Approximate memory of an exemplar or of the labels of a series, as a JSON value and as text.
const EXEMPLAR_BYTES: usize = 2 << 10;

/// The exemplars of every series that a query reads.
pub(super) async fn query_exemplars(
    api: &QuerierState,
    request: &PrometheusRequest,
) -> Result<PrometheusResponse, ApiError> {
    let (start, end) = request.range(api.deps.clock.now_unix())?;
    let plan =
        api.coordinator.compile_promql(request.query()?.to_owned(), EvalGrid::instant(0)).await?;
    let (mut reservation, mut entries) = (clew_runtime::memory_budget::new_reservation(), 0);
    let (mut found, mut missing) = (Vec::new(), MissingSources::default());
    let mut queries: Vec<(String, BTreeMap<&str, String>)> =
        plan.selectors().filter_map(|selector| to_traceql(selector, plan.schema())).collect();
    queries.sort();
    queries.dedup();
    for (query, labels) in queries {
        let params = MetricsParams {
            query: query.into(),
            start: Some(nanos(start)),
            end: Some(nanos(end)),
            ..MetricsParams::default()
        };
        let metrics = params.check(&request.limits, api.deps.clock.now_unix())?;
        let no_progress = SeriesProgress::default();
        let response = api.coordinator.metrics(&request.tenants, &metrics, &no_progress).await?;
        missing.merge(response.missing);
        let with_exemplars = response.value.series.iter().filter(|one| !one.exemplars.is_empty());
        entries += with_exemplars.map(|series| 1 + series.exemplars.len()).sum::<usize>();
        reserve(&mut reservation, entries * EXEMPLAR_BYTES).await?;
        found
            .extend(response.value.series.iter().filter_map(|series| series_json(series, &labels)));
    }
    let response = PrometheusResponse::complete(Value::Array(found));
    Ok(PrometheusResponse { missing, reservation, ..response })
}

/// Converts milliseconds to nanoseconds.
fn nanos(millis: i64) -> u64 {
    u64::try_from(millis).unwrap_or(0).saturating_mul(1_000_000)
}

/// The metrics query for the spans that a selector counts, and the labels that are known from the
/// selector. `None` if the selector cannot match any series.
fn to_traceql<'a>(
    selector: &'a SeriesSelector,
    schema: &MetricSchema,
) -> Option<(String, BTreeMap<&'a str, String>)> {
    let conditions: Vec<LabelMatcher<'_>> = selector.conditions()?.collect();
    let is_connector = selector.metric()?.starts_with(CONNECTOR_PREFIX);
    let (prefix, service_label, by) = match selector.metric()? {
        _ if is_connector => (SPAN_METRICS_PREFIX, "service_name", OPERATION),
        name if name.starts_with(SPAN_METRICS_PREFIX) => {
            (SPAN_METRICS_PREFIX, "service", OPERATION)
        }
        name if name.starts_with(SERVICE_GRAPH_PREFIX) => {
            (SERVICE_GRAPH_PREFIX, "server", SERVICE_FIELD)
        }
        _ => return None,
    };
    let mut labels = BTreeMap::from([("__name__", selector.metric()?.to_owned())]);
    let (mut span_conditions, mut caller_conditions) = (Vec::new(), Vec::new());
    for condition in conditions {
        let label = condition.label();
        match (prefix, label) {
            (_, "le" | "__name__") => continue,
            _ if label == service_label => {
                span_conditions.push(string_condition(SERVICE_FIELD, condition))
            }
            (SPAN_METRICS_PREFIX, "service_namespace")
            | (SERVICE_GRAPH_PREFIX, "server_service_namespace") => {
                span_conditions.push(string_condition(NAMESPACE_FIELD, condition));
            }
            (SERVICE_GRAPH_PREFIX, "client") => {
                caller_conditions.push(string_condition(SERVICE_FIELD, condition))
            }
            (SERVICE_GRAPH_PREFIX, "client_service_namespace") => {
                caller_conditions.push(string_condition(NAMESPACE_FIELD, condition));
            }
            (SPAN_METRICS_PREFIX, "span_name") => {
                span_conditions.push(string_condition("name", condition))
            }
            (SPAN_METRICS_PREFIX, "span_kind") => {
                span_conditions.push(enum_condition("kind", &KINDS, condition)?)
            }
            (SPAN_METRICS_PREFIX, "status_code") => {
                span_conditions.push(enum_condition("status", &CODES, condition)?)
            }
            _ => match schema.dimensions().iter().find(|dimension| dimension.label == label) {
                Some(dimension) => {
                    span_conditions.push(dimension_condition(&dimension.attribute, condition))
                }
                // All other labels are absent, or have no field of their own.
                None if condition.holds("") => continue,
                None => return None,
            },
        }
        if condition.operator() == "=" {
            labels.insert(label, condition.value().to_owned());
        }
    }
    if prefix == SERVICE_GRAPH_PREFIX {
        span_conditions.push("kind = server".to_owned());
    }
    if labels["__name__"].ends_with("_failed_total") {
        span_conditions.push("status = error".to_owned());
    }
    let span = format!("{{ {} }}", span_conditions.join(" && "));
    let spans = match prefix {
        SERVICE_GRAPH_PREFIX => format!("{{ {} }} > {span}", caller_conditions.join(" && ")),
        _ => span,
    };
    Some((format!("{spans} | max_over_time(duration) by ({by})"), labels))
}

/// A condition on a string.
fn string_condition(field: &str, condition: LabelMatcher<'_>) -> String {
    match condition.value() {
        // An empty label means that there is none. Every span has a service.
        "" if field != SERVICE_FIELD && condition.operator() == "=" => format!("{field} = nil"),
        "" if field != SERVICE_FIELD && condition.operator() == "!=" => format!("{field} != nil"),
        value => {
            let (operator, value) = match (condition.operator(), id_pattern(value)) {
                ("=", Some(pattern)) if field == "name" => ("=~", pattern),
                (operator, _) => (operator, value.to_owned()),
            };
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            format!("{field} {operator} \"{value}\"")
        }
    }
}

/// A condition on a dimension, under any of its names.
fn dimension_condition(attribute: &str, condition: LabelMatcher<'_>) -> String {
    let names = match ENVIRONMENT_ATTRIBUTES.contains(&attribute) {
        true => &ENVIRONMENT_ATTRIBUTES[..],
        false => &[attribute],
    };
    let on_name = |name: &&str| string_condition(&unscoped_attribute(name), condition);
    format!("({})", names.iter().map(on_name).collect::<Vec<_>>().join(" || "))
}

/// A condition on a field with a few fixed values, or `None` if none of them meets it.
fn enum_condition(
    field: &str,
    words: &[(&str, &str)],
    condition: LabelMatcher<'_>,
) -> Option<String> {
    let met = words.iter().filter(|(label, _)| condition.holds(label));
    let met: Vec<String> = met.map(|(_, word)| format!("{field} = {word}")).collect();
    (!met.is_empty()).then(|| format!("({})", met.join(" || ")))
}

/// A series with its exemplars, as in the Prometheus API.
fn series_json(series: &StepSeries, known: &BTreeMap<&str, String>) -> Option<Value> {
    if series.exemplars.is_empty() {
        return None;
    }
    let mut labels = known.clone();
    labels
        .extend(to_prometheus_labels(series, known["__name__"].starts_with(SERVICE_GRAPH_PREFIX)));
    let is_connector = known["__name__"].starts_with(CONNECTOR_PREFIX);
    if is_connector && let Some(service) = labels.remove("service") {
        labels.insert("service_name", service);
    }
    // The connector measures durations in milliseconds.
    let scale = if is_connector { 1_000.0 } else { 1.0 };
    let exemplars: Vec<Value> = series.exemplars.iter().map(|one| exemplar(one, scale)).collect();
    Some(json!({"seriesLabels": labels, "exemplars": exemplars}))
}

fn exemplar(exemplar: &Exemplar, scale: f64) -> Value {
    let seconds = (exemplar.start / 1_000_000) as f64 / 1_000.0;
    json!({
        "labels": {"trace_id": exemplar_label(exemplar, "trace:id"), "span_id": exemplar_label(exemplar, "span:id")},
        "value": (exemplar.value * scale).to_string(),
        "timestamp": seconds,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(selector: &str) -> Option<String> {
        let schema = MetricSchema::new(&["region".into()], &[], &[]);
        to_traceql(&SeriesSelector::parse(selector).unwrap(), &schema).map(|(query, _)| query)
    }

    #[test]
    fn selectors_become_traceql() {
        for (selector, expected) in [
            (
                "traces_spanmetrics_latency_bucket{service=\"a\\\"b\",span_name=~\"GET .*\",le=\"0.1\"}",
                "{ resource.service.name = \"a\\\"b\" && name =~ \"GET .*\" } | max_over_time(duration) by \
                 (resource.service.name, resource.service.namespace, name, kind, status)",
            ),
            (
                "traces_spanmetrics_calls_total{span_kind=~\".*(SERVER|CONSUMER)\",status_code=\"STATUS_CODE_ERROR\"}",
                "{ (kind = server || kind = consumer) && (status = error) } | max_over_time(duration) by \
                 (resource.service.name, resource.service.namespace, name, kind, status)",
            ),
            (
                "traces_service_graph_request_failed_total{client=\"a\",server=\"b\"}",
                "{ resource.service.name = \"a\" } > { resource.service.name = \"b\" && kind = server && \
                 status = error } | max_over_time(duration) by (resource.service.name)",
            ),
        ] {
            let made = query(selector).unwrap();
            assert_eq!(made, expected);
            clew_traceql::parse(&made).unwrap();
        }
        let in_region = query("traces_spanmetrics_calls_total{region=\"eu\"}").unwrap();
        assert!(in_region.starts_with("{ (.\"region\" = \"eu\") }"), "{in_region}");
        assert_eq!(query("test"), None);
        assert_eq!(query("traces_spanmetrics_calls_total{cluster=\"x\"}"), None);
        assert!(query("traces_spanmetrics_calls_total{cluster=\"\"}").is_some());
    }
}
