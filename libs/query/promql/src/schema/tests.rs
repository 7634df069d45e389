//! Tests of the labels and buckets of series.

use clew_rollup::{CallSide, SeriesDetail};

use super::*;

fn service(name: &str, namespace: &str) -> ServiceIdentity {
    ServiceIdentity::new(name, namespace, "")
}

fn operation(detail: SeriesDetail) -> RollupSeries {
    let service = service("shop", "");
    RollupSeries::Operation { service, name: "GET /".into(), kind: 2, status: 2, detail }
}

fn shown(series: &RollupSeries) -> Vec<String> {
    let all = MetricSchema::default().expose(series, (&SeriesStats::default(), 1.0), false);
    all.iter().map(|(labels, _)| labels.to_string()).collect()
}

#[test]
fn operations_have_the_names_that_grafana_asks_for() {
    let shown = shown(&operation(SeriesDetail::default()));
    assert_eq!(shown.len(), 4 + 23);
    let rest = "service=\"shop\", span_kind=\"SPAN_KIND_SERVER\", span_name=\"GET /\", \
                status_code=\"STATUS_CODE_ERROR\"}";
    assert_eq!(shown[0], format!("{{__name__=\"traces_spanmetrics_calls_total\", {rest}"));
    let bucket = "{__name__=\"traces_spanmetrics_latency_bucket\", le=";
    assert_eq!(shown[4], format!("{bucket}\"0.002\", {rest}"));
    assert_eq!(shown[17], format!("{bucket}\"16.384\", {rest}"));
    assert_eq!(shown[25], format!("{bucket}\"4194.304\", {rest}"));
    assert_eq!(shown[26], format!("{bucket}\"+Inf\", {rest}"));
}

#[test]
fn the_names_of_the_connector_are_exposed_on_request() {
    let (series, mut stats) = (operation(SeriesDetail::default()), SeriesStats::default());
    stats.count(30_000_000, false, 0);
    let expose =
        |with_connector| MetricSchema::default().expose(&series, (&stats, 1.0), with_connector);
    let all = expose(true);
    let (tempo, connector) = all.split_at(4 + 23);
    assert_eq!((tempo, connector.len()), (expose(false).as_slice(), 3 + 25));
    assert!(connector.iter().all(|(labels, _)| labels.get("service_name") == "shop"));
    let values: Vec<_> =
        connector.iter().map(|(labels, n)| (labels.get(BUCKET_LABEL), *n)).collect();
    assert_eq!(values[..3], [("", 1.0), ("", 30.0), ("", 1.0)]);
    assert_eq!(values[7..9], [("10", 0.0), ("50", 1.0)]);
}

#[test]
fn each_call_is_counted_once_though_it_has_two_sides() {
    let of_side = |side| {
        shown(&RollupSeries::Call {
            client: service("a", "x"),
            server: service("b", ""),
            connection: ConnectionType::Database,
            side,
            detail: SeriesDetail::default(),
        })
    };
    let (served, called) = (of_side(CallSide::Server), of_side(CallSide::Client));
    let labels = "client=\"a\", client_service_namespace=\"x\", connection_type=\"database\", \
                  server=\"b\"}";
    assert_eq!(served[0], format!("{{__name__=\"traces_service_graph_request_total\", {labels}"));
    assert_eq!((served.len(), called.len()), (4 + 17, 2 + 17));
    assert!(!called.iter().any(|series| series.contains("_total")));
}

#[test]
fn overflow_series_are_exposed_as_one_sum() {
    let other = |family| shown(&RollupSeries::Other(family));
    let calls = "{__name__=\"traces_service_graph_request_total\", metric_overflow=\"true\"}";
    assert_eq!(other(SeriesFamily::Calls)[0], calls);
    assert_eq!(other(SeriesFamily::Operations).len(), 4 + 23);
    assert_eq!(other(SeriesFamily::Gaps), [""; 0]);
}

#[test]
fn histograms_count_up_to_each_bound() {
    let schema = MetricSchema::new(&[], &[], &[100, 750, 120_000].map(Duration::from_millis));
    let (series, mut stats) = (operation(SeriesDetail::default()), SeriesStats::default());
    for millis in [0, 3, 100, 750, 60_000] {
        stats.count(millis * 1_000_000, false, 7);
    }
    let mut measured = MinuteQuantities::new(&series, &stats, 1.0, &schema);
    let spans = (0..=15).map(|at| measured.get(MetricQuantity::UpTo(BucketLayout::Spans, at)));
    let expected = [1., 2., 2., 2., 2., 2., 3., 3., 3., 4., 4., 4., 4., 4., 4., 5.];
    assert_eq!(spans.collect::<Vec<_>>(), expected);
    let calls = [0, 1, 2].map(|at| measured.get(MetricQuantity::UpTo(BucketLayout::Calls, at)));
    // A round bound is exact. Any other is within a bucket of the rollup, and interpolated.
    assert!(calls[0] == 3.0 && calls[1] > 3.0 && calls[1] < 4.0 && calls[2] == 5.0, "{calls:?}");
}

#[test]
fn attributes_get_valid_labels_of_their_own() {
    let listed = ["http.route", "http_route", "service.name", "le", "3rd-party"].map(Arc::from);
    let schema = MetricSchema::new(&listed, &[], &[]);
    let labels: Vec<&str> = schema.dimensions().iter().map(|one| one.label.as_str()).collect();
    assert_eq!(labels, ["http_route", "__service_name", "__le", "_3rd_party"]);
}

#[test]
fn series_with_equal_labels_have_one_canonical_series() {
    let schema = MetricSchema::new(&["code".into()], &[], &[]);
    let with = |resource, span, precision| {
        let values =
            [(AttributeScope::Resource, "code", resource), (AttributeScope::Span, "code", span)];
        let dimensions = Dimensions::new(values, 1.0);
        let series = operation(SeriesDetail { dimensions, precision, ..SeriesDetail::default() });
        let canonical = schema.canonical_series(&series);
        assert_eq!(schema.labels(&canonical, false), schema.labels(&series, false));
        canonical
    };
    assert_eq!(
        with(Static::Nil, Static::Int(200), NamePrecision::Pattern),
        with(Static::string("200"), Static::Nil, NamePrecision::Exact)
    );
    let unknown = schema.canonical_series(&operation(SeriesDetail::default()));
    assert_eq!(with(Static::Nil, Static::Nil, NamePrecision::Exact), unknown);
}
