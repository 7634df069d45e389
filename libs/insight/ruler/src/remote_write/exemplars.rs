//! Adds exemplars to the histograms of durations.

use std::collections::HashMap;

use clew_coordinator::queries::exemplars::SpanExemplar;
use clew_promql::{Labels, MetricSchema};

use super::message::{ExemplarMessage, Label, TimeSeries};

const BUCKET: &str = "traces_spanmetrics_latency_bucket";

/// The exemplars of a minute, by operation.
#[derive(Debug, Default)]
pub(super) struct OperationExemplars(HashMap<String, Vec<ExemplarMessage>>);

impl OperationExemplars {
    pub(super) fn new(mut spans: Vec<SpanExemplar>) -> OperationExemplars {
        // Receivers require exemplars in the order of their times.
        spans.sort_by_key(|span| span.time);
        let mut exemplars: HashMap<String, Vec<ExemplarMessage>> = HashMap::new();
        for SpanExemplar { labels, dimensions, trace_id, seconds, time } in spans {
            let key = key(
                |name| labels.get(name).map_or("", String::as_str),
                dimensions.iter().map(String::as_str),
            );
            let labels = vec![Label { name: "trace_id".to_owned(), value: trace_id }];
            let exemplar = ExemplarMessage { labels, value: seconds, timestamp: time };
            exemplars.entry(key).or_default().push(exemplar);
        }
        OperationExemplars(exemplars)
    }

    /// Adds the exemplars of an operation to the lowest buckets that they count in. `labels` are
    /// those of `series`, with buckets in ascending order.
    pub(super) fn attach(
        &self,
        schema: &MetricSchema,
        labels: &[Labels],
        series: &mut [TimeSeries],
    ) {
        let Some(first) = labels.first() else { return };
        let dimensions = schema.dimensions().iter().map(|dimension| first.get(&dimension.label));
        for exemplar in self.0.get(&key(|name| first.get(name), dimensions)).into_iter().flatten() {
            let fits = |labels: &Labels| {
                labels.get("__name__") == BUCKET
                    && exemplar.value <= labels.get("le").parse().unwrap_or(f64::INFINITY)
            };
            if let Some(bucket) = labels.iter().position(fits).and_then(|at| series.get_mut(at)) {
                bucket.exemplars.push(exemplar.clone());
            }
        }
    }
}

/// Identifies an operation by its labels and the values of its dimensions.
fn key<'a>(value: impl Fn(&str) -> &'a str, dimensions: impl Iterator<Item = &'a str>) -> String {
    let labels = ["service", "service_namespace", "span_name", "span_kind", "status_code"];
    labels.map(value).into_iter().chain(dimensions).collect::<Vec<_>>().join("\0")
}
