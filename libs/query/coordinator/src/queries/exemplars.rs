//! Exemplars for Prometheus series. Rollups have none, so they come from TraceQL metrics queries.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::TenantId;
pub use clew_promql::{CODES, KINDS};
use clew_rollup::{MINUTE_NANOS, Minute};
use clew_runtime::ServiceError;
use clew_traceql::Static;
use clew_traceql::conditions::{NAMESPACE_FIELD, SERVICE_FIELD};
use clew_traceql::series::{Exemplar, StepSeries};
use futures::future::BoxFuture;

use crate::coordinator::QueryCoordinator;
use crate::progress::SeriesProgress;
use crate::request::metrics::{MetricsParams, MetricsSampling};

/// The fields that distinguish series of spans.
pub const OPERATION: &str = "resource.service.name, resource.service.namespace, name, kind, status";

/// A span that serves as an exemplar of an operation.
pub struct SpanExemplar {
    /// The labels of the operation.
    pub labels: BTreeMap<&'static str, String>,
    /// The values of the [dimensions](clew_promql::MetricSchema::dimensions), in their order.
    pub dimensions: Vec<String>,
    pub trace_id: String,
    /// Duration in seconds.
    pub seconds: f64,
    /// The start, in milliseconds since 1970.
    pub time: i64,
}

impl QueryCoordinator {
    /// Some spans of a minute, including slow and failed ones.
    ///
    /// # Errors
    /// If nothing can be read.
    pub fn span_exemplars<'a>(
        &'a self,
        tenants: &'a [TenantId],
        minute: Minute,
    ) -> BoxFuture<'a, Result<Vec<SpanExemplar>, ServiceError>> {
        Box::pin(async move {
            let start = u64::from(minute) * MINUTE_NANOS;
            let schema = self.metric_schema();
            let attributes = schema.dimensions().iter().map(|dimension| &dimension.attribute);
            let by: String =
                attributes.clone().map(|name| format!(", {}", unscoped_attribute(name))).collect();
            let request = MetricsParams {
                query: format!("{{}} | max_over_time(duration) by ({OPERATION}{by})").into(),
                start: Some(start),
                end: Some(start + MINUTE_NANOS),
                step: Some(MINUTE_NANOS),
                ..MetricsParams::default()
            };
            let mut request =
                request.check(&self.context.config.query, self.context.clock.now_unix())?;
            request.sampling = MetricsSampling::Exemplars;
            let response = self.metrics(tenants, &request, &SeriesProgress::default()).await?;
            let series_exemplars = |series: &StepSeries| {
                let labels = to_prometheus_labels(series, false);
                let value = |attribute: &Arc<str>| {
                    let is_attribute = |field: &str| {
                        field.trim_start_matches('.').trim_matches('"') == &**attribute
                    };
                    let found = series
                        .labels
                        .iter()
                        .find(|(field, value)| is_attribute(field) && value.0 != Static::Nil);
                    found.map(|(_, value)| value.text().to_string()).unwrap_or_default()
                };
                let dimensions: Vec<String> = attributes.clone().map(value).collect();
                let to_exemplar = |exemplar: &Exemplar| SpanExemplar {
                    labels: labels.clone(),
                    dimensions: dimensions.clone(),
                    trace_id: exemplar_label(exemplar, "trace:id"),
                    seconds: exemplar.value,
                    time: i64::try_from(exemplar.start / 1_000_000).unwrap_or(i64::MAX),
                };
                series.exemplars.iter().map(to_exemplar).collect::<Vec<_>>()
            };
            Ok(response.value.series.iter().flat_map(series_exemplars).collect())
        })
    }
}

/// An attribute of spans or resources in TraceQL.
pub fn unscoped_attribute(name: &str) -> String {
    format!(".\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Converts the labels of a TraceQL series to those of Prometheus.
pub fn to_prometheus_labels(series: &StepSeries, is_call: bool) -> BTreeMap<&'static str, String> {
    let mut labels = BTreeMap::new();
    for (field, value) in series.labels.iter().filter(|(_, value)| !matches!(value.0, Static::Nil))
    {
        let text = value.text().to_string();
        let named = |words: &[(&str, &str)]| {
            let found = words.iter().find(|(_, word)| *word == text);
            found.map(|(label, _)| (*label).to_owned()).unwrap_or_default()
        };
        let (label, text) = match &**field {
            SERVICE_FIELD if is_call => ("server", text),
            SERVICE_FIELD => ("service", text),
            NAMESPACE_FIELD => ("service_namespace", text),
            "name" => ("span_name", text),
            "kind" => ("span_kind", named(&KINDS)),
            "status" => ("status_code", named(&CODES)),
            _ => continue,
        };
        labels.insert(label, text);
    }
    labels
}

/// The value of a label of an exemplar, or an empty string.
pub fn exemplar_label(exemplar: &Exemplar, name: &str) -> String {
    let found = exemplar.labels.iter().find(|(known, _)| &**known == name);
    found.map(|(_, value)| value.text().to_string()).unwrap_or_default()
}
