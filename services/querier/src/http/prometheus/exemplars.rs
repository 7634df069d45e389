//! Exemplars: spans behind series. Rollups do not have any, so this runs a metrics query that
//! selects the spans which the series count.

use std::collections::BTreeMap;

use clew_model::TenantId;
use clew_promql::{CONNECTOR_PREFIX, Condition, Grid, Selector};
use clew_rollup::{MINUTE_NANOS, Minute, pattern_of};
use clew_traceql::Static;
use clew_traceql::series::{Exemplar, Series};
use serde_json::{Value, json};

use super::super::metrics::MetricsRequest;
use super::super::{Api, ApiError};
use super::ask::Asked;
use super::budgeted::reserve;
use super::compile;
use super::reply::Said;
use crate::root::{Missing, SeriesProgress};

/// Only metrics with this prefix have exemplars.
const OF_SPANS: &str = "traces_spanmetrics_";
const OF_CALLS: &str = "traces_service_graph_request_";

/// Approximate memory of an exemplar or of the labels of a series, as a JSON value and as text.
const EXEMPLAR_BYTES: usize = 2 << 10;

const SERVICE: &str = "resource.service.name";

/// The fields that distinguish series of spans.
const OPERATION: &str = "resource.service.name, resource.service.namespace, name, kind, status";

/// Kinds and status codes, each as a label value and in TraceQL.
const KINDS: [(&str, &str); 6] = [
    ("SPAN_KIND_UNSPECIFIED", "unspecified"),
    ("SPAN_KIND_INTERNAL", "internal"),
    ("SPAN_KIND_SERVER", "server"),
    ("SPAN_KIND_CLIENT", "client"),
    ("SPAN_KIND_PRODUCER", "producer"),
    ("SPAN_KIND_CONSUMER", "consumer"),
];
const CODES: [(&str, &str); 3] =
    [("STATUS_CODE_UNSET", "unset"), ("STATUS_CODE_OK", "ok"), ("STATUS_CODE_ERROR", "error")];

/// The exemplars of every series that a query reads.
pub(super) async fn answer(api: &Api, asked: &Asked) -> Result<Said, ApiError> {
    let (start, end) = asked.range(api.now())?;
    let plan = compile(api, asked.query()?.to_owned(), Grid::instant(0)).await?;
    let (mut hold, mut entries) = (clew_node::reads::hold(), 0);
    let (mut found, mut missing) = (Vec::new(), Missing::default());
    let mut queries: Vec<(String, BTreeMap<&str, String>)> =
        plan.selectors().filter_map(traceql).collect();
    queries.sort();
    queries.dedup();
    for (query, labels) in queries {
        let request = MetricsRequest {
            query,
            start: Some(nanos(start)),
            end: Some(nanos(end)),
            ..MetricsRequest::default()
        };
        let ask = request.check(&asked.limits, api.deps.clock.now_unix())?;
        let nobody = SeriesProgress::default();
        let answer = api.root.metrics(&asked.tenants, &ask, &nobody).await?;
        missing.merge(answer.missing);
        let with_exemplars = answer.value.series.iter().filter(|one| !one.exemplars.is_empty());
        entries += with_exemplars.map(|series| 1 + series.exemplars.len()).sum::<usize>();
        reserve(&mut hold, entries * EXEMPLAR_BYTES).await?;
        found.extend(answer.value.series.iter().filter_map(|series| shown(series, &labels)));
    }
    let said = Said::complete(Value::Array(found));
    Ok(Said { missing, hold, ..said })
}

/// An example span of an operation.
pub(crate) struct SpanExample {
    /// The labels of the operation.
    pub(crate) labels: BTreeMap<&'static str, String>,
    pub(crate) trace_id: String,
    /// Duration in seconds.
    pub(crate) seconds: f64,
    /// The start, in milliseconds since 1970.
    pub(crate) time: i64,
}

/// Some spans of a minute, including slow and failed ones.
pub(crate) async fn examples_of_spans(
    api: &Api,
    tenants: &[TenantId],
    minute: Minute,
) -> Result<Vec<SpanExample>, ApiError> {
    let start = u64::from(minute) * MINUTE_NANOS;
    let request = MetricsRequest {
        query: format!("{{}} | max_over_time(duration) by ({OPERATION})"),
        start: Some(start),
        end: Some(start + MINUTE_NANOS),
        step: Some(MINUTE_NANOS),
        ..MetricsRequest::default()
    };
    let ask = request.check(&api.config.query, api.deps.clock.now_unix())?;
    let answer = api.root.metrics(tenants, &ask, &SeriesProgress::default()).await?;
    let of_series = |series: &Series| {
        let labels = labels_of(series, false);
        let example = |exemplar: &Exemplar| SpanExample {
            labels: labels.clone(),
            trace_id: label(exemplar, "trace:id"),
            seconds: exemplar.value,
            time: i64::try_from(exemplar.start / 1_000_000).unwrap_or(i64::MAX),
        };
        series.exemplars.iter().map(example).collect::<Vec<_>>()
    };
    Ok(answer.value.series.iter().flat_map(of_series).collect())
}

/// Converts milliseconds to nanoseconds.
fn nanos(millis: i64) -> u64 {
    u64::try_from(millis).unwrap_or(0).saturating_mul(1_000_000)
}

/// The metrics query for the spans that a selector counts, and the labels that are known from the
/// selector. `None` if the selector cannot match any series.
fn traceql(selector: &Selector) -> Option<(String, BTreeMap<&str, String>)> {
    let conditions: Vec<Condition<'_>> = selector.conditions()?.collect();
    let is_connector = selector.metric()?.starts_with(CONNECTOR_PREFIX);
    let service_label = if is_connector { "service_name" } else { "service" };
    let (is_of, by) = match selector.metric()? {
        name if name.starts_with(OF_SPANS) || is_connector => (OF_SPANS, OPERATION),
        name if name.starts_with(OF_CALLS) => (OF_CALLS, SERVICE),
        _ => return None,
    };
    let mut labels = BTreeMap::from([("__name__", selector.metric()?.to_owned())]);
    let (mut of_span, mut of_caller) = (Vec::new(), Vec::new());
    for condition in conditions {
        let label = condition.label();
        match (is_of, label) {
            (_, "le" | "__name__") => continue,
            (OF_SPANS, _) if label == service_label => of_span.push(text(SERVICE, condition)),
            (OF_CALLS, "server") => of_span.push(text(SERVICE, condition)),
            (OF_SPANS, "service_namespace") | (OF_CALLS, "server_service_namespace") => {
                of_span.push(text("resource.service.namespace", condition));
            }
            (OF_CALLS, "client") => of_caller.push(text(SERVICE, condition)),
            (OF_CALLS, "client_service_namespace") => {
                of_caller.push(text("resource.service.namespace", condition));
            }
            (OF_SPANS, "span_name") => of_span.push(text("name", condition)),
            (OF_SPANS, "span_kind") => of_span.push(word("kind", &KINDS, condition)?),
            (OF_SPANS, "status_code") => of_span.push(word("status", &CODES, condition)?),
            // All other labels are absent, or have no field of their own.
            _ if condition.holds("") => continue,
            _ => return None,
        }
        if condition.operator() == "=" {
            labels.insert(label, condition.value().to_owned());
        }
    }
    if is_of == OF_CALLS {
        of_span.push("kind = server".to_owned());
    }
    if labels["__name__"].ends_with("_failed_total") {
        of_span.push("status = error".to_owned());
    }
    let span = format!("{{ {} }}", of_span.join(" && "));
    let spans = match is_of {
        OF_CALLS => format!("{{ {} }} > {span}", of_caller.join(" && ")),
        _ => span,
    };
    Some((format!("{spans} | max_over_time(duration) by ({by})"), labels))
}

/// A condition on a string.
fn text(field: &str, condition: Condition<'_>) -> String {
    match condition.value() {
        // An empty label means that there is none. Every span has a service.
        "" if field != SERVICE && condition.operator() == "=" => format!("{field} = nil"),
        "" if field != SERVICE && condition.operator() == "!=" => format!("{field} != nil"),
        value => {
            let (operator, value) = match (condition.operator(), pattern_of(value)) {
                ("=", Some(pattern)) if field == "name" => ("=~", pattern),
                (operator, _) => (operator, value.to_owned()),
            };
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            format!("{field} {operator} \"{value}\"")
        }
    }
}

/// A condition on a field with a few fixed values, or `None` if none of them meets it.
fn word(field: &str, words: &[(&str, &str)], condition: Condition<'_>) -> Option<String> {
    let met = words.iter().filter(|(label, _)| condition.holds(label));
    let met: Vec<String> = met.map(|(_, word)| format!("{field} = {word}")).collect();
    (!met.is_empty()).then(|| format!("({})", met.join(" || ")))
}

/// A series with its exemplars, as in the Prometheus API.
fn shown(series: &Series, known: &BTreeMap<&str, String>) -> Option<Value> {
    if series.exemplars.is_empty() {
        return None;
    }
    let mut labels = known.clone();
    labels.extend(labels_of(series, known["__name__"].starts_with(OF_CALLS)));
    let is_connector = known["__name__"].starts_with(CONNECTOR_PREFIX);
    if is_connector && let Some(service) = labels.remove("service") {
        labels.insert("service_name", service);
    }
    // The connector measures durations in milliseconds.
    let scale = if is_connector { 1_000.0 } else { 1.0 };
    let exemplars: Vec<Value> = series.exemplars.iter().map(|one| exemplar(one, scale)).collect();
    Some(json!({"seriesLabels": labels, "exemplars": exemplars}))
}

/// Converts the labels of a TraceQL series to those of Prometheus.
fn labels_of(series: &Series, is_call: bool) -> BTreeMap<&'static str, String> {
    let mut labels = BTreeMap::new();
    for (field, value) in series.labels.iter().filter(|(_, value)| !matches!(value.0, Static::Nil))
    {
        let text = value.text().to_string();
        let named = |words: &[(&str, &str)]| {
            let found = words.iter().find(|(_, word)| *word == text);
            found.map(|(label, _)| (*label).to_owned()).unwrap_or_default()
        };
        let (label, text) = match &**field {
            "resource.service.name" if is_call => ("server", text),
            "resource.service.name" => ("service", text),
            "resource.service.namespace" => ("service_namespace", text),
            "name" => ("span_name", text),
            "kind" => ("span_kind", named(&KINDS)),
            "status" => ("status_code", named(&CODES)),
            _ => continue,
        };
        labels.insert(label, text);
    }
    labels
}

fn label(exemplar: &Exemplar, name: &str) -> String {
    let found = exemplar.labels.iter().find(|(known, _)| &**known == name);
    found.map(|(_, value)| value.text().to_string()).unwrap_or_default()
}

fn exemplar(exemplar: &Exemplar, scale: f64) -> Value {
    let seconds = (exemplar.start / 1_000_000) as f64 / 1_000.0;
    json!({
        "labels": {"trace_id": label(exemplar, "trace:id"), "span_id": label(exemplar, "span:id")},
        "value": (exemplar.value * scale).to_string(),
        "timestamp": seconds,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(selector: &str) -> Option<String> {
        traceql(&Selector::parse(selector).unwrap()).map(|(query, _)| query)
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
        assert_eq!(query("test"), None);
        assert_eq!(query("traces_spanmetrics_calls_total{cluster=\"x\"}"), None);
        assert!(query("traces_spanmetrics_calls_total{cluster=\"\"}").is_some());
    }
}
