//! The names under which rollups are available. They are those of Tempo's metrics
//! generator, which Grafana's service map and dashboards query. Some metrics also have the
//! names of the span metrics connector of the OpenTelemetry Collector.

use clew_rollup::{CallSide, RollupSeries, SeriesFamily};

use crate::selector::SeriesSelector;

/// What the names of the connector's metrics start with.
pub const CONNECTOR_PREFIX: &str = "traces_span_metrics_";

/// The connector's label for the service.
const SERVICE_NAME: &str = "service_name";

/// Which bounds a histogram has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BucketLayout {
    Spans,
    Calls,
    Connector,
}

/// Metadata of a metric, as in the Prometheus API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetricMetadata {
    /// The name. For histograms, this is without `_bucket`, `_sum` and `_count`.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    pub help: &'static str,
}

pub const METADATA: [MetricMetadata; 11] = [
    MetricMetadata { name: "traces_spanmetrics_calls_total", kind: "counter", help: "Spans." },
    MetricMetadata {
        name: "traces_spanmetrics_size_total",
        kind: "counter",
        help: "Size of spans in bytes, encoded as OTLP.",
    },
    MetricMetadata {
        name: "traces_spanmetrics_latency",
        kind: "histogram",
        help: "Durations of spans in seconds.",
    },
    MetricMetadata {
        name: "traces_service_graph_request_total",
        kind: "counter",
        help: "Calls from one service to another.",
    },
    MetricMetadata {
        name: "traces_service_graph_request_failed_total",
        kind: "counter",
        help: "Calls that failed on either side.",
    },
    MetricMetadata {
        name: "traces_service_graph_request_server_seconds",
        kind: "histogram",
        help: "Durations of calls in seconds, measured by the called service.",
    },
    MetricMetadata {
        name: "traces_service_graph_request_client_seconds",
        kind: "histogram",
        help: "Durations of calls in seconds, measured by the caller.",
    },
    MetricMetadata {
        name: "traces_service_graph_request_messaging_system_seconds",
        kind: "histogram",
        help: "Seconds from the end of a producer's span to the start of its consumer's.",
    },
    MetricMetadata {
        name: "traces_service_graph_connection_info",
        kind: "gauge",
        help: "1 while one service calls another.",
    },
    MetricMetadata { name: "traces_span_metrics_calls_total", kind: "counter", help: "Spans." },
    MetricMetadata {
        name: "traces_span_metrics_duration_milliseconds",
        kind: "histogram",
        help: "Durations of spans in milliseconds.",
    },
];

/// What a series counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MetricQuantity {
    Count,
    Errors,
    Bytes,
    Seconds,
    Milliseconds,
    /// Number of durations up to the bound at this index, or of all durations if the index is past
    /// the last bound.
    UpTo(BucketLayout, usize),
}

/// A metric that is computed from some series of a rollup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetricDefinition {
    pub(crate) name: &'static str,
    pub(crate) counts: QuantityCounts,
    /// The metric that this one duplicates. A selector that matches both, such as
    /// `{service="shop"}`, only gets the original, so that nothing counts twice.
    alias_of: Option<&'static str>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum QuantityCounts {
    One(MetricQuantity),
    Buckets(BucketLayout),
    /// A gauge that is 1 while anything is counted.
    Presence,
}

const fn one(name: &'static str, quantity: MetricQuantity) -> MetricDefinition {
    MetricDefinition { name, counts: QuantityCounts::One(quantity), alias_of: None }
}

const fn buckets(name: &'static str, layout: BucketLayout) -> MetricDefinition {
    MetricDefinition { name, counts: QuantityCounts::Buckets(layout), alias_of: None }
}

const OPERATION: &[MetricDefinition] = &[
    one("traces_spanmetrics_calls_total", MetricQuantity::Count),
    one("traces_spanmetrics_size_total", MetricQuantity::Bytes),
    one("traces_spanmetrics_latency_sum", MetricQuantity::Seconds),
    one("traces_spanmetrics_latency_count", MetricQuantity::Count),
    buckets("traces_spanmetrics_latency_bucket", BucketLayout::Spans),
    one("traces_span_metrics_calls_total", MetricQuantity::Count)
        .aliasing("traces_spanmetrics_calls_total"),
    one("traces_span_metrics_duration_milliseconds_sum", MetricQuantity::Milliseconds)
        .aliasing("traces_spanmetrics_latency_sum"),
    one("traces_span_metrics_duration_milliseconds_count", MetricQuantity::Count)
        .aliasing("traces_spanmetrics_latency_count"),
    buckets("traces_span_metrics_duration_milliseconds_bucket", BucketLayout::Connector)
        .aliasing("traces_spanmetrics_latency_bucket"),
];

/// Metrics from the server side of calls.
const SERVED: &[MetricDefinition] = &[
    one("traces_service_graph_request_total", MetricQuantity::Count),
    one("traces_service_graph_request_failed_total", MetricQuantity::Errors),
    one("traces_service_graph_request_server_seconds_sum", MetricQuantity::Seconds),
    one("traces_service_graph_request_server_seconds_count", MetricQuantity::Count),
    buckets("traces_service_graph_request_server_seconds_bucket", BucketLayout::Calls),
    MetricDefinition {
        name: "traces_service_graph_connection_info",
        counts: QuantityCounts::Presence,
        alias_of: Some("traces_service_graph_request_total"),
    },
];

/// Metrics from the client side of calls.
const CALLED: &[MetricDefinition] = &[
    one("traces_service_graph_request_client_seconds_sum", MetricQuantity::Seconds),
    one("traces_service_graph_request_client_seconds_count", MetricQuantity::Count),
    buckets("traces_service_graph_request_client_seconds_bucket", BucketLayout::Calls),
];

/// Metrics from the time that messages wait.
const QUEUED: &[MetricDefinition] = &[
    one("traces_service_graph_request_messaging_system_seconds_sum", MetricQuantity::Seconds),
    one("traces_service_graph_request_messaging_system_seconds_count", MetricQuantity::Count),
    buckets("traces_service_graph_request_messaging_system_seconds_bucket", BucketLayout::Calls),
];

/// The metrics that a rollup series contributes to.
pub(crate) const fn metrics_for_series(series: &RollupSeries) -> &'static [MetricDefinition] {
    match series {
        RollupSeries::Operation { .. } | RollupSeries::Other(SeriesFamily::Operations) => OPERATION,
        RollupSeries::Call { side: CallSide::Server, .. } => SERVED,
        RollupSeries::Call { side: CallSide::Client, .. } => CALLED,
        RollupSeries::Call { side: CallSide::Queue, .. } => QUEUED,
        // This sum mixes the durations of both sides, so only its counts have a meaning.
        RollupSeries::Other(SeriesFamily::Calls) => SERVED.split_at(2).0,
        RollupSeries::Call { .. }
        | RollupSeries::Request { .. }
        | RollupSeries::Failure(_)
        | RollupSeries::Peer { .. }
        | RollupSeries::Usage { .. }
        | RollupSeries::Own { .. }
        | RollupSeries::Gap { .. }
        | RollupSeries::Other(_) => &[],
    }
}

/// Every metric once.
pub(crate) fn all_metrics() -> impl Iterator<Item = &'static MetricDefinition> {
    [OPERATION, SERVED, CALLED, QUEUED].into_iter().flatten()
}

impl MetricDefinition {
    const fn aliasing(self, original: &'static str) -> MetricDefinition {
        MetricDefinition { alias_of: Some(original), ..self }
    }

    pub(crate) const fn is_gauge(&self) -> bool {
        matches!(self.counts, QuantityCounts::Presence)
    }

    pub(crate) const fn is_alias(&self) -> bool {
        self.alias_of.is_some()
    }

    pub(crate) const fn has_buckets(&self) -> bool {
        matches!(self.counts, QuantityCounts::Buckets(_))
    }

    pub(crate) fn is_queue_wait(&self) -> bool {
        QUEUED.iter().any(|metric| metric.name == self.name)
    }

    pub(crate) fn family(&self) -> SeriesFamily {
        match self.name.starts_with("traces_service_graph_") {
            true => SeriesFamily::Calls,
            false => SeriesFamily::Operations,
        }
    }

    /// Whether a rollup series contributes to this metric.
    pub(crate) fn includes(&self, series: &RollupSeries) -> bool {
        metrics_for_series(series).iter().any(|metric| metric.name == self.name)
    }

    pub(crate) fn is_connector_metric(&self) -> bool {
        self.name.starts_with(CONNECTOR_PREFIX)
    }

    /// Whether `label` exists only on metrics with the connector's names, such as this one.
    pub(crate) fn has_own_label(&self, label: &str) -> bool {
        self.is_connector_metric() && label == SERVICE_NAME
    }

    /// Whether a selector selects this metric, provided that its labels match.
    pub(crate) fn is_named_by(&self, selector: &SeriesSelector) -> bool {
        let is_singled_out = || match self.is_connector_metric() {
            true => selector.mentions("span_metrics") || selector.requires(SERVICE_NAME),
            false => selector.mentions("connection_info"),
        };
        selector.names(self.name)
            && self.alias_of.is_none_or(|original| !selector.names(original) || is_singled_out())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_metric_has_metadata() {
        for metric in all_metrics() {
            let base = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|end| metric.name.strip_suffix(end))
                .unwrap_or(metric.name);
            assert!(METADATA.iter().any(|known| known.name == base), "{}", metric.name);
        }
    }
}
