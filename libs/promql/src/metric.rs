//! The names and labels under which rollups are available. They are those of Tempo's metrics
//! generator, which Grafana's service map and dashboards query. Some metrics also have the
//! names of the span metrics connector of the OpenTelemetry Collector.

use std::borrow::Cow;
use std::sync::Arc;

use clew_rollup::{
    CallSide, ConnectionType, DurationHistogram, FamilySet, RollupSeries, SeriesFamily,
    SeriesStats, ServiceIdentity,
};

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::histogram::BUCKET_LABEL;
use crate::labels::{Labels, NAME};
use crate::selector::SeriesSelector;

const SECOND: f64 = 1e9;
const MILLISECOND: f64 = 1e6;

/// What the names of the connector's metrics start with.
pub const CONNECTOR_PREFIX: &str = "traces_span_metrics_";

/// The connector's label for the service.
const SERVICE_NAME: &str = "service_name";

/// Work units for building the labels of a series.
const LABELS_WORK: usize = 100;

/// Upper bounds of a histogram's buckets in nanoseconds, without `+Inf`.
type BucketBounds = &'static [u64];

const LATENCY: BucketBounds = &doubling::<14>(2_000_000);
const CALL: BucketBounds = &doubling::<8>(100_000_000);

/// The default buckets of the span metrics connector.
const DURATION: BucketBounds = &from_millis([
    2, 4, 6, 8, 10, 50, 100, 200, 400, 800, 1_000, 1_400, 2_000, 5_000, 10_000, 15_000,
]);

const fn from_millis<const N: usize>(mut bounds: [u64; N]) -> [u64; N] {
    let mut at = 0;
    while at < N {
        bounds[at] *= 1_000_000;
        at += 1;
    }
    bounds
}

const fn doubling<const N: usize>(first: u64) -> [u64; N] {
    let mut bounds = [first; N];
    let mut at = 1;
    while at < N {
        bounds[at] = bounds[at - 1] * 2;
        at += 1;
    }
    bounds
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

pub const METADATA: [MetricMetadata; 10] = [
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
    /// Half of the count, for stats that contain every call once per side.
    HalfCount,
    HalfErrors,
    /// Number of durations up to the bound at this index, or of all durations if the index is past
    /// the last bound.
    UpTo(BucketBounds, usize),
}

/// A metric that is computed from some series of a rollup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetricDefinition {
    pub(crate) name: &'static str,
    counts: QuantityCounts,
    /// The metric that this one duplicates. A selector that matches both, such as
    /// `{service="shop"}`, only gets the original, so that nothing counts twice.
    alias_of: Option<&'static str>,
}

#[derive(Debug, Clone, Copy)]
enum QuantityCounts {
    One(MetricQuantity),
    Buckets(BucketBounds),
    /// A gauge that is 1 while anything is counted.
    Presence,
}

const fn one(name: &'static str, quantity: MetricQuantity) -> MetricDefinition {
    MetricDefinition { name, counts: QuantityCounts::One(quantity), alias_of: None }
}

const fn buckets(name: &'static str, bounds: BucketBounds) -> MetricDefinition {
    MetricDefinition { name, counts: QuantityCounts::Buckets(bounds), alias_of: None }
}

const fn alias(name: &'static str, counts: QuantityCounts, of: &'static str) -> MetricDefinition {
    MetricDefinition { name, counts, alias_of: Some(of) }
}

const OPERATION: &[MetricDefinition] = &[
    one("traces_spanmetrics_calls_total", MetricQuantity::Count),
    one("traces_spanmetrics_size_total", MetricQuantity::Bytes),
    one("traces_spanmetrics_latency_sum", MetricQuantity::Seconds),
    one("traces_spanmetrics_latency_count", MetricQuantity::Count),
    buckets("traces_spanmetrics_latency_bucket", LATENCY),
    alias(
        "traces_span_metrics_calls_total",
        QuantityCounts::One(MetricQuantity::Count),
        "traces_spanmetrics_calls_total",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_sum",
        QuantityCounts::One(MetricQuantity::Milliseconds),
        "traces_spanmetrics_latency_sum",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_count",
        QuantityCounts::One(MetricQuantity::Count),
        "traces_spanmetrics_latency_count",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_bucket",
        QuantityCounts::Buckets(DURATION),
        "traces_spanmetrics_latency_bucket",
    ),
];

/// Metrics from the server side of calls.
const SERVED: &[MetricDefinition] = &[
    one("traces_service_graph_request_total", MetricQuantity::Count),
    one("traces_service_graph_request_failed_total", MetricQuantity::Errors),
    one("traces_service_graph_request_server_seconds_sum", MetricQuantity::Seconds),
    one("traces_service_graph_request_server_seconds_count", MetricQuantity::Count),
    buckets("traces_service_graph_request_server_seconds_bucket", CALL),
    alias(
        "traces_service_graph_connection_info",
        QuantityCounts::Presence,
        "traces_service_graph_request_total",
    ),
];

/// Metrics from the client side of calls.
const CALLED: &[MetricDefinition] = &[
    one("traces_service_graph_request_client_seconds_sum", MetricQuantity::Seconds),
    one("traces_service_graph_request_client_seconds_count", MetricQuantity::Count),
    buckets("traces_service_graph_request_client_seconds_bucket", CALL),
];

/// Metrics from calls that exceeded the maximum number of series. These are counted for both sides
/// together.
const OTHER_CALLS: &[MetricDefinition] = &[
    one("traces_service_graph_request_total", MetricQuantity::HalfCount),
    one("traces_service_graph_request_failed_total", MetricQuantity::HalfErrors),
];

/// The metrics that a rollup series contributes to.
pub(crate) const fn metrics_for_series(series: &RollupSeries) -> &'static [MetricDefinition] {
    match series {
        RollupSeries::Operation { .. } | RollupSeries::Other(SeriesFamily::Operations) => OPERATION,
        RollupSeries::Call { side: CallSide::Server, .. } => SERVED,
        RollupSeries::Call { side: CallSide::Client, .. } => CALLED,
        RollupSeries::Other(SeriesFamily::Calls) => OTHER_CALLS,
        RollupSeries::Request(_)
        | RollupSeries::Own { .. }
        | RollupSeries::Gap { .. }
        | RollupSeries::Other(_) => &[],
    }
}

/// Every metric once.
pub(crate) fn all_metrics() -> impl Iterator<Item = &'static MetricDefinition> {
    [OPERATION, SERVED, CALLED].into_iter().flatten()
}

/// The series families that the metrics selected by `is_selected` are computed from.
pub(crate) fn required_families(is_selected: impl Fn(&str) -> bool) -> FamilySet {
    let any = |metrics: &[&[MetricDefinition]]| {
        metrics.concat().iter().any(|metric| is_selected(metric.name))
    };
    let operations = any(&[OPERATION]).then_some(SeriesFamily::Operations);
    let calls = any(&[SERVED, CALLED]).then_some(SeriesFamily::Calls);
    FamilySet::from_slice(&operations.into_iter().chain(calls).collect::<Vec<_>>())
}

/// Whether any of the selected metrics has buckets.
pub(crate) fn has_buckets(is_selected: impl Fn(&str) -> bool) -> bool {
    all_metrics().any(|metric| {
        matches!(metric.counts, QuantityCounts::Buckets(_)) && is_selected(metric.name)
    })
}

/// The labels for a rollup series, without the metric's name.
fn series_labels(series: &RollupSeries, is_connector: bool) -> Labels {
    let (service_label, overflow_label) = match is_connector {
        true => (SERVICE_NAME, "otel_metric_overflow"),
        false => ("service", "metric_overflow"),
    };
    let named = |service: &ServiceIdentity, name: &'static str, namespace: &'static str| {
        [(name, Arc::clone(&service.name)), (namespace, Arc::clone(&service.namespace))]
    };
    let pairs: Vec<(&'static str, Arc<str>)> = match series {
        RollupSeries::Operation { service, name, kind, status } => {
            let mut pairs = Vec::from(named(service, service_label, "service_namespace"));
            pairs.push(("span_name", Arc::clone(name)));
            pairs.push(("span_kind", Arc::from(kind_name(*kind))));
            pairs.push(("status_code", Arc::from(status_name(*status))));
            pairs
        }
        RollupSeries::Call { client, server, connection, .. } => {
            let mut pairs = Vec::from(named(client, "client", "client_service_namespace"));
            pairs.extend(named(server, "server", "server_service_namespace"));
            pairs.push(("connection_type", Arc::from(connection_name(*connection))));
            pairs
        }
        RollupSeries::Other(_) => vec![(overflow_label, Arc::from("true"))],
        RollupSeries::Request(_) | RollupSeries::Own { .. } | RollupSeries::Gap { .. } => {
            Vec::new()
        }
    };
    Labels::new(pairs.into_iter().map(|(name, value)| (Cow::Borrowed(name), value)))
}

impl MetricDefinition {
    pub(crate) const fn is_gauge(&self) -> bool {
        matches!(self.counts, QuantityCounts::Presence)
    }

    pub(crate) const fn is_alias(&self) -> bool {
        self.alias_of.is_some()
    }

    fn is_connector_metric(&self) -> bool {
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

    /// Those of [`MetricDefinition::series`] that match a selector.
    pub(crate) fn select(
        &self,
        series: &RollupSeries,
        selector: &SeriesSelector,
        budget: &mut QueryBudget,
    ) -> Result<Vec<(Labels, MetricQuantity)>, PromqlError> {
        let work = LABELS_WORK + selector.match_work();
        budget.spend(work)?;
        // Most series are rejected here, before the labels of all their buckets are built.
        if !selector
            .may_match(&series_labels(series, self.is_connector_metric()), &[NAME, BUCKET_LABEL])
        {
            return Ok(Vec::new());
        }
        let mut all = self.series(series);
        budget.spend(all.len() * work)?;
        all.retain(|(labels, _)| selector.matches(labels));
        Ok(all)
    }

    /// The series of this metric that a rollup series contributes to, and what each counts.
    pub(crate) fn series(&self, series: &RollupSeries) -> Vec<(Labels, MetricQuantity)> {
        let named =
            series_labels(series, self.is_connector_metric()).with(NAME.into(), self.name.into());
        let bounds = match self.counts {
            QuantityCounts::One(quantity) => return vec![(named, quantity)],
            QuantityCounts::Presence => return vec![(named, MetricQuantity::Count)],
            QuantityCounts::Buckets(bounds) => bounds,
        };
        let unit = if self.is_connector_metric() { MILLISECOND } else { SECOND };
        let bucket_series = |at: usize| {
            let bound = bounds.get(at).map(|nanos| (*nanos as f64 / unit).to_string());
            let bound = bound.unwrap_or_else(|| "+Inf".to_owned());
            (named.with(BUCKET_LABEL.into(), bound.into()), MetricQuantity::UpTo(bounds, at))
        };
        (0..=bounds.len()).map(bucket_series).collect()
    }
}

const fn kind_name(kind: u8) -> &'static str {
    match kind {
        1 => "SPAN_KIND_INTERNAL",
        2 => "SPAN_KIND_SERVER",
        3 => "SPAN_KIND_CLIENT",
        4 => "SPAN_KIND_PRODUCER",
        5 => "SPAN_KIND_CONSUMER",
        _ => "SPAN_KIND_UNSPECIFIED",
    }
}

const fn status_name(status: u8) -> &'static str {
    match status {
        1 => "STATUS_CODE_OK",
        2 => "STATUS_CODE_ERROR",
        _ => "STATUS_CODE_UNSET",
    }
}

const fn connection_name(connection: ConnectionType) -> &'static str {
    match connection {
        ConnectionType::Direct => "",
        ConnectionType::Messaging => "messaging_system",
        ConnectionType::Database => "database",
        ConnectionType::Virtual => "virtual_node",
    }
}

/// The quantities of one series in one minute. Its histogram is read only once.
pub(crate) struct MinuteQuantities<'a> {
    stats: &'a SeriesStats,
    histogram: Option<(BucketBounds, Vec<f64>)>,
}

impl<'a> MinuteQuantities<'a> {
    pub(crate) const fn new(stats: &'a SeriesStats) -> MinuteQuantities<'a> {
        MinuteQuantities { stats, histogram: None }
    }

    pub(crate) fn get(&mut self, quantity: MetricQuantity) -> f64 {
        let stats = self.stats;
        match quantity {
            MetricQuantity::Count => stats.count as f64,
            MetricQuantity::Errors => stats.errors as f64,
            MetricQuantity::Bytes => stats.bytes as f64,
            MetricQuantity::HalfCount => stats.count as f64 / 2.0,
            MetricQuantity::HalfErrors => stats.errors as f64 / 2.0,
            MetricQuantity::Seconds => stats.nanos as f64 / SECOND,
            MetricQuantity::Milliseconds => stats.nanos as f64 / MILLISECOND,
            MetricQuantity::UpTo(bounds, at) => {
                if self.histogram.as_ref().is_none_or(|(known, _)| *known != bounds) {
                    self.histogram = Some((bounds, cumulative_counts(&stats.durations, bounds)));
                }
                self.histogram.as_ref().map_or(0.0, |(_, counts)| counts[at])
            }
        }
    }
}

/// The Prometheus series that a rollup series is exposed as, with the values that `stats` adds to
/// their counters.
pub fn expose_series(series: &RollupSeries, stats: &SeriesStats) -> Vec<(Labels, f64)> {
    measure(series, stats, |metric| !metric.is_alias())
}

/// The series of [`expose_series`], and also those with the names of the span metrics connector.
pub fn expose_with_connector_names(
    series: &RollupSeries,
    stats: &SeriesStats,
) -> Vec<(Labels, f64)> {
    measure(series, stats, |metric| !metric.is_alias() || metric.is_connector_metric())
}

fn measure(
    series: &RollupSeries,
    stats: &SeriesStats,
    is_wanted: fn(&MetricDefinition) -> bool,
) -> Vec<(Labels, f64)> {
    let mut measured = MinuteQuantities::new(stats);
    let metrics = metrics_for_series(series).iter().filter(|metric| is_wanted(metric));
    let all = metrics.flat_map(|metric| metric.series(series));
    all.map(|(labels, quantity)| (labels, measured.get(quantity))).collect()
}

/// The cumulative counts at each bound, and then the total. If a bound is within a bucket, its
/// durations count as evenly distributed.
fn cumulative_counts(durations: &DurationHistogram, bounds: &[u64]) -> Vec<f64> {
    let mut counts = vec![0.0; bounds.len() + 1];
    for (low, high, count) in durations.buckets() {
        let first = bounds.partition_point(|bound| *bound < low);
        for (at, sum) in counts.iter_mut().enumerate().skip(first) {
            let share = match bounds.get(at) {
                Some(bound) if *bound < high => (bound - low + 1) as f64 / (high - low + 1) as f64,
                _ => 1.0,
            };
            *sum += share * count as f64;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(name: &str, namespace: &str) -> ServiceIdentity {
        ServiceIdentity { name: name.into(), namespace: namespace.into() }
    }

    fn shown(series: &RollupSeries) -> Vec<String> {
        let all = expose_series(series, &SeriesStats::default()).into_iter();
        all.map(|(labels, _)| labels.to_string()).collect()
    }

    #[test]
    fn operations_have_the_names_that_grafana_asks_for() {
        let series = RollupSeries::Operation {
            service: service("shop", ""),
            name: "GET /".into(),
            kind: 2,
            status: 2,
        };
        let shown = shown(&series);
        assert_eq!(shown.len(), 4 + 15);
        let rest = "service=\"shop\", span_kind=\"SPAN_KIND_SERVER\", span_name=\"GET /\", \
                    status_code=\"STATUS_CODE_ERROR\"}";
        assert_eq!(shown[0], format!("{{__name__=\"traces_spanmetrics_calls_total\", {rest}"));
        let bucket = "{__name__=\"traces_spanmetrics_latency_bucket\", le=";
        assert_eq!(shown[4], format!("{bucket}\"0.002\", {rest}"));
        assert_eq!(shown[17], format!("{bucket}\"16.384\", {rest}"));
        assert_eq!(shown[18], format!("{bucket}\"+Inf\", {rest}"));
    }

    #[test]
    fn the_names_of_the_connector_are_exposed_on_request() {
        let (service, mut stats) = (service("shop", ""), SeriesStats::default());
        let series = RollupSeries::Operation { service, name: "GET /".into(), kind: 2, status: 0 };
        stats.count(30_000_000, false, 0);
        let all = expose_with_connector_names(&series, &stats);
        let (tempo, connector) = all.split_at(4 + 15);
        assert_eq!((tempo, connector.len()), (expose_series(&series, &stats).as_slice(), 3 + 17));
        assert!(connector.iter().all(|(labels, _)| labels.get(SERVICE_NAME) == "shop"));
        let values: Vec<_> =
            connector.iter().map(|(labels, n)| (labels.get(BUCKET_LABEL), *n)).collect();
        assert_eq!(values[..3], [("", 1.0), ("", 30.0), ("", 1.0)]);
        assert_eq!(values[7..9], [("10", 0.0), ("50", 1.0)]);
    }

    #[test]
    fn each_call_is_counted_once_though_it_has_two_sides() {
        let of_side = |side| {
            let (client, server) = (service("a", "x"), service("b", ""));
            shown(&RollupSeries::Call {
                client,
                server,
                connection: ConnectionType::Database,
                side,
            })
        };
        let (served, called) = (of_side(CallSide::Server), of_side(CallSide::Client));
        let labels = "client=\"a\", client_service_namespace=\"x\", connection_type=\"database\", \
                      server=\"b\"}";
        assert_eq!(
            served[0],
            format!("{{__name__=\"traces_service_graph_request_total\", {labels}")
        );
        assert_eq!((served.len(), called.len()), (4 + 9, 2 + 9));
        assert!(!called.iter().any(|series| series.contains("_total")));
    }

    #[test]
    fn overflow_series_are_exposed_as_one_sum() {
        let other = |family| shown(&RollupSeries::Other(family));
        let calls = "{__name__=\"traces_service_graph_request_total\", metric_overflow=\"true\"}";
        assert_eq!(other(SeriesFamily::Calls)[0], calls);
        assert_eq!(other(SeriesFamily::Operations).len(), 4 + 15);
        assert_eq!(other(SeriesFamily::Gaps), [""; 0]);
    }

    #[test]
    fn only_families_that_are_asked_for_are_read() {
        let of = |start: &'static str| required_families(move |name: &str| name.starts_with(start));
        assert_eq!(of("traces_spanmetrics"), FamilySet::from_slice(&[SeriesFamily::Operations]));
        assert_eq!(of("traces_service"), FamilySet::from_slice(&[SeriesFamily::Calls]));
        assert_eq!(of("x"), FamilySet::from_slice(&[]));
    }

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

    #[test]
    fn histograms_count_up_to_each_bound() {
        let mut stats = SeriesStats::default();
        for nanos in [1_000, 3_000_000, 1_000_000_000, 60_000_000_000] {
            stats.count(nanos, false, 7);
        }
        let mut measured = MinuteQuantities::new(&stats);
        let counts: Vec<f64> =
            (0..=14).map(|at| measured.get(MetricQuantity::UpTo(LATENCY, at))).collect();
        assert_eq!(counts, [1., 2., 2., 2., 2., 2., 2., 2., 2., 3., 3., 3., 3., 3., 4.]);
        assert_eq!(measured.get(MetricQuantity::UpTo(CALL, 8)), 4.0);
        assert_eq!(measured.get(MetricQuantity::Bytes), 28.0);
        // The rollup's buckets are about 1 % wide, so the one that contains the bound is
        // interpolated.
        let mut stats = SeriesStats::default();
        (0..100).for_each(|_| stats.count(100_000_000, false, 0));
        let here = MinuteQuantities::new(&stats).get(MetricQuantity::UpTo(CALL, 0));
        assert!(here > 0.0 && here < 100.0, "{here}");
    }
}
