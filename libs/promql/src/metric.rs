//! The names and labels under which rollups are available. They are those of Tempo's metrics
//! generator, which Grafana's service map and dashboards query. Some metrics also have the
//! names of the span metrics connector of the OpenTelemetry Collector.

use std::borrow::Cow;
use std::sync::Arc;

use clew_rollup::{Connection, Durations, Families, Family, Figures, Series, Service, Side};

use crate::budget::QueryBudget;
use crate::error::Error;
use crate::histogram::BOUND;
use crate::labels::{Labels, NAME};
use crate::selector::Selector;

const SECOND: f64 = 1e9;
const MILLISECOND: f64 = 1e6;

/// What the names of the connector's metrics start with.
pub const CONNECTOR_PREFIX: &str = "traces_span_metrics_";

/// The connector's label for the service.
const SERVICE_NAME: &str = "service_name";

/// The work of building the labels of a series.
const LABELS_WORK: usize = 100;

/// Upper bounds of a histogram's buckets in nanoseconds, without `+Inf`.
type Bounds = &'static [u64];

const LATENCY: Bounds = &doubling::<14>(2_000_000);
const CALL: Bounds = &doubling::<8>(100_000_000);

/// The connector's default.
const DURATION: Bounds = &from_millis([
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
pub struct Metadata {
    /// The name. For histograms, this is without `_bucket`, `_sum` and `_count`.
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    pub help: &'static str,
}

pub const METADATA: [Metadata; 10] = [
    Metadata { name: "traces_spanmetrics_calls_total", kind: "counter", help: "Spans." },
    Metadata {
        name: "traces_spanmetrics_size_total",
        kind: "counter",
        help: "Size of spans in bytes, encoded as OTLP.",
    },
    Metadata {
        name: "traces_spanmetrics_latency",
        kind: "histogram",
        help: "Durations of spans in seconds.",
    },
    Metadata {
        name: "traces_service_graph_request_total",
        kind: "counter",
        help: "Calls from one service to another.",
    },
    Metadata {
        name: "traces_service_graph_request_failed_total",
        kind: "counter",
        help: "Calls that failed on either side.",
    },
    Metadata {
        name: "traces_service_graph_request_server_seconds",
        kind: "histogram",
        help: "Durations of calls in seconds, measured by the called service.",
    },
    Metadata {
        name: "traces_service_graph_request_client_seconds",
        kind: "histogram",
        help: "Durations of calls in seconds, measured by the caller.",
    },
    Metadata {
        name: "traces_service_graph_connection_info",
        kind: "gauge",
        help: "1 while one service calls another.",
    },
    Metadata { name: "traces_span_metrics_calls_total", kind: "counter", help: "Spans." },
    Metadata {
        name: "traces_span_metrics_duration_milliseconds",
        kind: "histogram",
        help: "Durations of spans in milliseconds.",
    },
];

/// What a series counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quantity {
    Count,
    Errors,
    Bytes,
    Seconds,
    Milliseconds,
    /// Half of the count, for figures that contain every call once per side.
    HalfCount,
    HalfErrors,
    /// Number of durations up to the bound at this index, or of all durations if the index is past
    /// the last bound.
    UpTo(Bounds, usize),
}

/// A metric that is computed from some series of a rollup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Metric {
    pub(crate) name: &'static str,
    counts: Counts,
    /// The metric that counts the same. A selector that matches both, such as `{service="shop"}`,
    /// only gets that one, so that nothing counts twice.
    alias_of: Option<&'static str>,
}

#[derive(Debug, Clone, Copy)]
enum Counts {
    One(Quantity),
    Buckets(Bounds),
    /// A gauge that is 1 while anything is counted.
    Presence,
}

const fn one(name: &'static str, quantity: Quantity) -> Metric {
    Metric { name, counts: Counts::One(quantity), alias_of: None }
}

const fn buckets(name: &'static str, bounds: Bounds) -> Metric {
    Metric { name, counts: Counts::Buckets(bounds), alias_of: None }
}

const fn alias(name: &'static str, counts: Counts, of: &'static str) -> Metric {
    Metric { name, counts, alias_of: Some(of) }
}

const OPERATION: &[Metric] = &[
    one("traces_spanmetrics_calls_total", Quantity::Count),
    one("traces_spanmetrics_size_total", Quantity::Bytes),
    one("traces_spanmetrics_latency_sum", Quantity::Seconds),
    one("traces_spanmetrics_latency_count", Quantity::Count),
    buckets("traces_spanmetrics_latency_bucket", LATENCY),
    alias(
        "traces_span_metrics_calls_total",
        Counts::One(Quantity::Count),
        "traces_spanmetrics_calls_total",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_sum",
        Counts::One(Quantity::Milliseconds),
        "traces_spanmetrics_latency_sum",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_count",
        Counts::One(Quantity::Count),
        "traces_spanmetrics_latency_count",
    ),
    alias(
        "traces_span_metrics_duration_milliseconds_bucket",
        Counts::Buckets(DURATION),
        "traces_spanmetrics_latency_bucket",
    ),
];

/// Metrics from the server side of calls.
const SERVED: &[Metric] = &[
    one("traces_service_graph_request_total", Quantity::Count),
    one("traces_service_graph_request_failed_total", Quantity::Errors),
    one("traces_service_graph_request_server_seconds_sum", Quantity::Seconds),
    one("traces_service_graph_request_server_seconds_count", Quantity::Count),
    buckets("traces_service_graph_request_server_seconds_bucket", CALL),
    alias(
        "traces_service_graph_connection_info",
        Counts::Presence,
        "traces_service_graph_request_total",
    ),
];

/// Metrics from the client side of calls.
const CALLED: &[Metric] = &[
    one("traces_service_graph_request_client_seconds_sum", Quantity::Seconds),
    one("traces_service_graph_request_client_seconds_count", Quantity::Count),
    buckets("traces_service_graph_request_client_seconds_bucket", CALL),
];

/// Metrics from calls that exceeded the maximum number of series. These are counted for both sides
/// together.
const OTHER_CALLS: &[Metric] = &[
    one("traces_service_graph_request_total", Quantity::HalfCount),
    one("traces_service_graph_request_failed_total", Quantity::HalfErrors),
];

/// The metrics that a series of a rollup contributes to.
pub(crate) const fn metrics_of(series: &Series) -> &'static [Metric] {
    match series {
        Series::Operation { .. } | Series::Other(Family::Operations) => OPERATION,
        Series::Call { side: Side::Server, .. } => SERVED,
        Series::Call { side: Side::Client, .. } => CALLED,
        Series::Other(Family::Calls) => OTHER_CALLS,
        Series::Request(_) | Series::Own { .. } | Series::Gap { .. } | Series::Other(_) => &[],
    }
}

/// Every metric once.
pub(crate) fn all_metrics() -> impl Iterator<Item = &'static Metric> {
    [OPERATION, SERVED, CALLED].into_iter().flatten()
}

/// The families of series that are needed for the metrics selected by `is_meant`.
pub(crate) fn families_of(is_meant: impl Fn(&str) -> bool) -> Families {
    let any = |metrics: &[&[Metric]]| metrics.concat().iter().any(|metric| is_meant(metric.name));
    let operations = any(&[OPERATION]).then_some(Family::Operations);
    let calls = any(&[SERVED, CALLED]).then_some(Family::Calls);
    Families::of(&operations.into_iter().chain(calls).collect::<Vec<_>>())
}

/// Whether any of the meant metrics has buckets.
pub(crate) fn has_buckets(is_meant: impl Fn(&str) -> bool) -> bool {
    all_metrics().any(|metric| matches!(metric.counts, Counts::Buckets(_)) && is_meant(metric.name))
}

/// The labels for a series of a rollup, without the metric's name.
fn labels_of(series: &Series, is_connector: bool) -> Labels {
    let (service_label, overflow_label) = match is_connector {
        true => (SERVICE_NAME, "otel_metric_overflow"),
        false => ("service", "metric_overflow"),
    };
    let named = |service: &Service, name: &'static str, namespace: &'static str| {
        [(name, Arc::clone(&service.name)), (namespace, Arc::clone(&service.namespace))]
    };
    let pairs: Vec<(&'static str, Arc<str>)> = match series {
        Series::Operation { service, name, kind, status } => {
            let mut pairs = Vec::from(named(service, service_label, "service_namespace"));
            pairs.push(("span_name", Arc::clone(name)));
            pairs.push(("span_kind", Arc::from(kind_name(*kind))));
            pairs.push(("status_code", Arc::from(status_name(*status))));
            pairs
        }
        Series::Call { client, server, connection, .. } => {
            let mut pairs = Vec::from(named(client, "client", "client_service_namespace"));
            pairs.extend(named(server, "server", "server_service_namespace"));
            pairs.push(("connection_type", Arc::from(connection_name(*connection))));
            pairs
        }
        Series::Other(_) => vec![(overflow_label, Arc::from("true"))],
        Series::Request(_) | Series::Own { .. } | Series::Gap { .. } => Vec::new(),
    };
    Labels::new(pairs.into_iter().map(|(name, value)| (Cow::Borrowed(name), value)))
}

impl Metric {
    pub(crate) const fn is_gauge(&self) -> bool {
        matches!(self.counts, Counts::Presence)
    }

    pub(crate) const fn is_alias(&self) -> bool {
        self.alias_of.is_some()
    }

    fn is_of_connector(&self) -> bool {
        self.name.starts_with(CONNECTOR_PREFIX)
    }

    /// Whether only metrics of its kind have this label.
    pub(crate) fn has_own_label(&self, label: &str) -> bool {
        self.is_of_connector() && label == SERVICE_NAME
    }

    /// Whether a selector asks for this metric, if its labels match.
    pub(crate) fn is_named_by(&self, selector: &Selector) -> bool {
        let is_singled_out = || match self.is_of_connector() {
            true => selector.mentions("span_metrics") || selector.requires(SERVICE_NAME),
            false => selector.mentions("connection_info"),
        };
        selector.names(self.name)
            && self.alias_of.is_none_or(|original| !selector.names(original) || is_singled_out())
    }

    /// Those of [`Metric::series`] that match a selector.
    pub(crate) fn select(
        &self,
        series: &Series,
        selector: &Selector,
        budget: &mut QueryBudget,
    ) -> Result<Vec<(Labels, Quantity)>, Error> {
        let work = LABELS_WORK + selector.match_work();
        budget.spend(work)?;
        // Most series are rejected here, before the labels of all their buckets are built.
        if !selector.may_match(&labels_of(series, self.is_of_connector()), &[NAME, BOUND]) {
            return Ok(Vec::new());
        }
        let mut all = self.series(series);
        budget.spend(all.len() * work)?;
        all.retain(|(labels, _)| selector.matches(labels));
        Ok(all)
    }

    /// The series of this metric that a series of a rollup contributes to, and what each counts.
    pub(crate) fn series(&self, series: &Series) -> Vec<(Labels, Quantity)> {
        let named = labels_of(series, self.is_of_connector()).with(NAME.into(), self.name.into());
        let bounds = match self.counts {
            Counts::One(quantity) => return vec![(named, quantity)],
            Counts::Presence => return vec![(named, Quantity::Count)],
            Counts::Buckets(bounds) => bounds,
        };
        let unit = if self.is_of_connector() { MILLISECOND } else { SECOND };
        let of_bound = |at: usize| {
            let bound = bounds.get(at).map(|nanos| (*nanos as f64 / unit).to_string());
            let bound = bound.unwrap_or_else(|| "+Inf".to_owned());
            (named.with(BOUND.into(), bound.into()), Quantity::UpTo(bounds, at))
        };
        (0..=bounds.len()).map(of_bound).collect()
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

const fn connection_name(connection: Connection) -> &'static str {
    match connection {
        Connection::Direct => "",
        Connection::Messaging => "messaging_system",
        Connection::Database => "database",
        Connection::Virtual => "virtual_node",
    }
}

/// The quantities of one series in one minute. Its histogram is read only once.
pub(crate) struct Measured<'a> {
    figures: &'a Figures,
    histogram: Option<(Bounds, Vec<f64>)>,
}

impl<'a> Measured<'a> {
    pub(crate) const fn new(figures: &'a Figures) -> Measured<'a> {
        Measured { figures, histogram: None }
    }

    pub(crate) fn get(&mut self, quantity: Quantity) -> f64 {
        let figures = self.figures;
        match quantity {
            Quantity::Count => figures.count as f64,
            Quantity::Errors => figures.errors as f64,
            Quantity::Bytes => figures.bytes as f64,
            Quantity::HalfCount => figures.count as f64 / 2.0,
            Quantity::HalfErrors => figures.errors as f64 / 2.0,
            Quantity::Seconds => figures.nanos as f64 / SECOND,
            Quantity::Milliseconds => figures.nanos as f64 / MILLISECOND,
            Quantity::UpTo(bounds, at) => {
                if self.histogram.as_ref().is_none_or(|(known, _)| *known != bounds) {
                    self.histogram = Some((bounds, up_to(&figures.durations, bounds)));
                }
                self.histogram.as_ref().map_or(0.0, |(_, counts)| counts[at])
            }
        }
    }
}

/// The series that are exposed for a series of a rollup, with the values of the counters after
/// these figures.
pub fn exposed(series: &Series, figures: &Figures) -> Vec<(Labels, f64)> {
    measure(series, figures, |metric| !metric.is_alias())
}

/// The series of [`exposed`], and also those with the names of the span metrics connector.
pub fn exposed_with_connector_names(series: &Series, figures: &Figures) -> Vec<(Labels, f64)> {
    measure(series, figures, |metric| !metric.is_alias() || metric.is_of_connector())
}

fn measure(
    series: &Series,
    figures: &Figures,
    is_wanted: fn(&Metric) -> bool,
) -> Vec<(Labels, f64)> {
    let mut measured = Measured::new(figures);
    let metrics = metrics_of(series).iter().filter(|metric| is_wanted(metric));
    let all = metrics.flat_map(|metric| metric.series(series));
    all.map(|(labels, quantity)| (labels, measured.get(quantity))).collect()
}

/// The cumulative counts at each bound, and then the total. If a bound is within a bucket, its
/// durations count as evenly distributed.
fn up_to(durations: &Durations, bounds: &[u64]) -> Vec<f64> {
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

    fn service(name: &str, namespace: &str) -> Service {
        Service { name: name.into(), namespace: namespace.into() }
    }

    fn shown(series: &Series) -> Vec<String> {
        let all = exposed(series, &Figures::default()).into_iter();
        all.map(|(labels, _)| labels.to_string()).collect()
    }

    #[test]
    fn operations_have_the_names_that_grafana_asks_for() {
        let series = Series::Operation {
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
        let (service, mut figures) = (service("shop", ""), Figures::default());
        let series = Series::Operation { service, name: "GET /".into(), kind: 2, status: 0 };
        figures.count(30_000_000, false, 0);
        let all = exposed_with_connector_names(&series, &figures);
        let (tempo, connector) = all.split_at(4 + 15);
        assert_eq!((tempo, connector.len()), (exposed(&series, &figures).as_slice(), 3 + 17));
        assert!(connector.iter().all(|(labels, _)| labels.get(SERVICE_NAME) == "shop"));
        let values: Vec<_> = connector.iter().map(|(labels, n)| (labels.get(BOUND), *n)).collect();
        assert_eq!(values[..3], [("", 1.0), ("", 30.0), ("", 1.0)]);
        assert_eq!(values[7..9], [("10", 0.0), ("50", 1.0)]);
    }

    #[test]
    fn each_call_is_counted_once_though_it_has_two_sides() {
        let of_side = |side| {
            let (client, server) = (service("a", "x"), service("b", ""));
            shown(&Series::Call { client, server, connection: Connection::Database, side })
        };
        let (served, called) = (of_side(Side::Server), of_side(Side::Client));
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
    fn what_had_no_room_is_served_as_a_sum() {
        let other = |family| shown(&Series::Other(family));
        let calls = "{__name__=\"traces_service_graph_request_total\", metric_overflow=\"true\"}";
        assert_eq!(other(Family::Calls)[0], calls);
        assert_eq!(other(Family::Operations).len(), 4 + 15);
        assert_eq!(other(Family::Gaps), [""; 0]);
    }

    #[test]
    fn only_families_that_are_asked_for_are_read() {
        let of = |start: &'static str| families_of(move |name: &str| name.starts_with(start));
        assert_eq!(of("traces_spanmetrics"), Families::of(&[Family::Operations]));
        assert_eq!(of("traces_service"), Families::of(&[Family::Calls]));
        assert_eq!(of("x"), Families::of(&[]));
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
        let mut figures = Figures::default();
        for nanos in [1_000, 3_000_000, 1_000_000_000, 60_000_000_000] {
            figures.count(nanos, false, 7);
        }
        let mut measured = Measured::new(&figures);
        let counts: Vec<f64> =
            (0..=14).map(|at| measured.get(Quantity::UpTo(LATENCY, at))).collect();
        assert_eq!(counts, [1., 2., 2., 2., 2., 2., 2., 2., 2., 3., 3., 3., 3., 3., 4.]);
        assert_eq!(measured.get(Quantity::UpTo(CALL, 8)), 4.0);
        assert_eq!(measured.get(Quantity::Bytes), 28.0);
        // The buckets of the rollup are about 1 % wide, so the one with the bound is divided.
        let mut figures = Figures::default();
        (0..100).for_each(|_| figures.count(100_000_000, false, 0));
        let here = Measured::new(&figures).get(Quantity::UpTo(CALL, 0));
        assert!(here > 0.0 && here < 100.0, "{here}");
    }
}
