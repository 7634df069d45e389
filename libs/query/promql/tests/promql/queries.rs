//! Queries on rollups, as users write them.

use clew_promql::{
    EvalGrid, LabelListing, ListingKind, MetricSchema, PromqlError, PromqlLimits, PromqlPlan,
    PromqlValue, QueryBudget, SeriesLoader, SeriesSelector,
};
use clew_rollup::{ConnectionType, Rollup, RollupSeries, SeriesDetail};

use crate::support::{self, MINUTE};

const LIMITS: PromqlLimits = PromqlLimits { series_max: 100, values_max: 100_000 };

/// In minutes 0 to 59, the shop handles 60 requests to `GET /` and 6 to `GET /cart`, one of which
/// fails. From minute 30 on, there is a second service.
fn shop() -> Rollup {
    let mut rollup = Rollup::default();
    let mut count = |minute, series: &RollupSeries, count: u64, nanos, failed| {
        for _ in 0..count {
            rollup.stats_mut(minute, series).count(nanos, failed, 100);
        }
    };
    let operation =
        |service, name, status| support::operation(service, name, status, SeriesDetail::default());
    let call = support::call("web", "shop", ConnectionType::Direct);
    for minute in 0..60 {
        count(minute, &operation("shop", "GET /", 0), 60, 50_000_000, false);
        count(minute, &operation("shop", "GET /cart", 0), 5, 3_000_000_000, false);
        count(minute, &operation("shop", "GET /cart", 2), 1, 3_000_000_000, true);
        count(minute, &call, 65, 150_000_000, false);
        count(minute, &call, 1, 150_000_000, true);
        if minute >= 30 {
            count(minute, &operation("stock", "GET /", 0), 30, 10_000_000, false);
        }
    }
    rollup
}

fn evaluate(query: &str, grid: EvalGrid, now: i64) -> Result<PromqlValue, PromqlError> {
    let budget = &mut QueryBudget::new(usize::MAX);
    let mut loader = SeriesLoader::new(&PromqlPlan::new(query, grid)?, &[], now, LIMITS, budget)?;
    for (read, part) in support::reads(&loader, &shop()) {
        loader.add(&part, &read, budget)?;
    }
    loader.finish(budget)
}

/// Rounds off the errors of summed fractions.
fn rounded(value: f64) -> String {
    ((value * 1e9).round() / 1e9).to_string()
}

/// The result at the end of a minute, one line per series.
fn instant_query(minute: i64, query: &str) -> String {
    match evaluate(query, EvalGrid::instant(minute * MINUTE), 60 * MINUTE) {
        Ok(PromqlValue::Scalar(values)) => rounded(values[0]),
        Ok(PromqlValue::Vector(rows)) => {
            let shown = rows
                .iter()
                .map(|row| format!("{} {}", row.labels, rounded(row.values[0].unwrap())));
            shown.collect::<Vec<_>>().join("\n")
        }
        Ok(other) => format!("{other:?}"),
        Err(error) => error.to_string(),
    }
}

fn range_query(first: i64, last: i64, query: &str) -> Vec<Option<f64>> {
    let grid = EvalGrid::range(first * MINUTE, last * MINUTE, MINUTE).unwrap();
    match evaluate(query, grid, 60 * MINUTE).unwrap() {
        PromqlValue::Vector(mut rows) if rows.len() == 1 => rows.remove(0).values,
        other => panic!("{query}: {other:?}"),
    }
}

#[test]
fn grafanas_queries_are_evaluated() {
    for (query, expected) in [
        ("1+1", "2"),
        (
            "sum by (client, server) (rate(traces_service_graph_request_total{}[30m]))",
            "{client=\"web\", server=\"shop\"} 1.1",
        ),
        (
            "group by (client, connection_type, server) (traces_service_graph_request_total{server=\"shop\"})",
            "{client=\"web\", server=\"shop\"} 1",
        ),
        (
            "sum by (client, server)(increase(traces_service_graph_request_failed_total[30m]))",
            "{client=\"web\", server=\"shop\"} 30",
        ),
        (
            "topk(5, sum(rate(traces_spanmetrics_calls_total{span_kind=\"SPAN_KIND_SERVER\"}[10m])) by (span_name))",
            "{span_name=\"GET /\"} 1.5\n{span_name=\"GET /cart\"} 0.1",
        ),
        (
            "topk(5, sum(increase(traces_spanmetrics_calls_total{status_code=\"STATUS_CODE_ERROR\",\
             span_name=~\"GET /|GET /cart\"}[10m])) by (span_name))",
            "{span_name=\"GET /cart\"} 10",
        ),
        (
            "histogram_quantile(.9, sum(rate(traces_spanmetrics_latency_bucket{service=\"shop\",span_name=~\
             \"GET /\"}[10m])) by (le))",
            "{} 0.0608",
        ),
        (
            "histogram_quantile(0.5, sum(rate(traces_service_graph_request_server_seconds_bucket{client=\"web\"}\
             [10m])) by (le, client, server))",
            "{client=\"web\", server=\"shop\"} 0.15",
        ),
    ] {
        assert_eq!(instant_query(60, query), expected, "{query}");
    }
}

#[test]
fn rates_are_exact_at_the_edges() {
    let calls = "traces_spanmetrics_calls_total{service=\"stock\"}";
    // Before, during and after the first minutes: nothing is extrapolated.
    assert_eq!(
        range_query(29, 33, &format!("increase({calls}[2m])")),
        [None, None, Some(30.0), Some(60.0), Some(60.0)]
    );
    // Half a minute contains half of what was counted in it.
    let half = EvalGrid::instant(31 * MINUTE + MINUTE / 2);
    let value = |query: &str, now| match evaluate(query, half, now).unwrap() {
        PromqlValue::Vector(rows) => rows[0].values[0].unwrap(),
        other => panic!("{other:?}"),
    };
    let increase = format!("increase({calls}[1m])");
    assert_eq!(value(&increase, 60 * MINUTE), 30.0);
    assert_eq!(value(&format!("increase({calls}[10m])"), 60 * MINUTE), 45.0);
    // The counts of the current minute happened in the part of it that has passed.
    assert_eq!(value(&format!("increase({calls}[10m])"), 31 * MINUTE + MINUTE / 2), 60.0);
}

#[test]
fn a_series_ends_a_quarter_of_an_hour_after_its_last_span() {
    let values = range_query(58, 76, "rate(traces_spanmetrics_calls_total{service=\"stock\"}[1m])");
    assert_eq!(values[..4], [Some(0.5), Some(0.5), Some(0.5), Some(0.0)]);
    assert_eq!(values[16..], [Some(0.0), None, None]);
    // The counter itself never decreases, and starts 15 minutes before the first time.
    let counter = range_query(40, 42, "traces_spanmetrics_calls_total{service=\"stock\"}");
    assert_eq!(counter, [Some(300.0), Some(330.0), Some(360.0)]);
}

#[test]
fn aggregations_and_operators_work_as_in_prometheus() {
    let calls = "increase(traces_spanmetrics_calls_total[1m])";
    for (query, expected) in [
        (format!("sum({calls})"), "{} 96"),
        (format!("count without (span_name, status_code, span_kind) ({calls})"), "{service=\"shop\"} 3\n{service=\"stock\"} 1"),
        (format!("avg by (service) ({calls})"), "{service=\"shop\"} 22\n{service=\"stock\"} 30"),
        (format!("max({calls}) - min({calls})"), "{} 59"),
        (format!("quantile(0.5, {calls})"), "{} 17.5"),
        (format!("bottomk(1, sum by (span_name) ({calls}))"), "{span_name=\"GET /cart\"} 6"),
        (format!("sum by (service) ({calls}) > 50"), "{service=\"shop\"} 66"),
        (format!("sum by (service) ({calls}) > bool 50"), "{service=\"shop\"} 1\n{service=\"stock\"} 0"),
        (format!("100 * sum({calls}) / 2 ^ 2"), "{} 2400"),
        (format!("sum by (service) ({calls}) / on () group_left sum({calls}) * 96"), "{service=\"shop\"} 66\n{service=\"stock\"} 30"),
        (
            "sum by (service) (increase(traces_spanmetrics_calls_total{status_code=\"STATUS_CODE_ERROR\"}[1m])) \
             / sum by (service) (increase(traces_spanmetrics_calls_total{service=\"shop\"}[1m])) * 66".to_owned(),
            "{service=\"shop\"} 1",
        ),
        (format!("sum by (service) ({calls}) and on (service) traces_spanmetrics_calls_total{{span_name=\"GET /cart\"}}"), "{service=\"shop\"} 66"),
        (format!("sum by (service) ({calls}) unless on (service) traces_spanmetrics_calls_total{{span_name=\"GET /cart\"}}"), "{service=\"stock\"} 30"),
        ("sum(rate(traces_spanmetrics_calls_total{service=\"x\"}[1m])) or vector(0)".to_owned(), "{} 0"),
        ("absent(traces_spanmetrics_calls_total{service=\"x\",span_name=~\"y\"})".to_owned(), "{service=\"x\"} 1"),
        ("absent(traces_spanmetrics_calls_total)".to_owned(), ""),
        ("time()".to_owned(), "3600"),
        ("scalar(sum(traces_spanmetrics_size_total{service=\"stock\"}))".to_owned(), "45000"),
        (format!("sort_desc(sum by (service) ({calls}))"), "{service=\"shop\"} 66\n{service=\"stock\"} 30"),
        (format!("clamp_max(-sum({calls}), -100)"), "{} -100"),
        (format!("sum({calls} offset 40m)"), "{} 66"),
    ] {
        assert_eq!(instant_query(60, &query.replace("[1m]) offset 40m", "[1m] offset 40m)")), expected, "{query}");
    }
}

#[test]
fn functions_over_time_look_at_each_minute() {
    let rate = "sum(rate(traces_spanmetrics_calls_total{service=\"stock\"}[1m]))";
    for (query, expected) in [
        (format!("max_over_time({rate}[20m:1m])"), "{} 0.5"),
        (format!("avg_over_time({rate}[5m:])"), "{} 0.5"),
        (format!("count_over_time({rate}[10m:2m])"), "{} 5"),
        (
            "sum(max_over_time(traces_spanmetrics_calls_total{service=\"stock\"}[5m]))".to_owned(),
            "{} 570",
        ),
        (
            "sum(present_over_time(traces_spanmetrics_calls_total{service=\"stock\"}[5m]))"
                .to_owned(),
            "{} 1",
        ),
        (format!("quantile_over_time(0.5, {rate}[10m:])"), "{} 0.5"),
    ] {
        assert_eq!(instant_query(60, &query), expected, "{query}");
    }
}

#[test]
fn errors_name_their_cause() {
    for (query, part) in [
        ("rate({__name__=~\"traces_.+_total\"}[5m])", "several series have the labels"),
        (
            "traces_spanmetrics_calls_total / on (service) traces_spanmetrics_calls_total",
            "several series match",
        ),
        ("foo(", "invalid PromQL query"),
    ] {
        assert!(instant_query(60, query).contains(part), "{query}: {}", instant_query(60, query));
    }
}

#[test]
fn limits_are_enforced() {
    let read = |query: &str, limits| {
        let grid = EvalGrid::range(0, 60 * MINUTE, MINUTE).unwrap();
        let (plan, budget) = (PromqlPlan::new(query, grid)?, &mut QueryBudget::new(usize::MAX));
        let mut loader = SeriesLoader::new(&plan, &[], 60 * MINUTE, limits, budget)?;
        for (read, part) in support::reads(&loader, &shop()) {
            loader.add(&part, &read, budget)?;
        }
        Ok::<_, PromqlError>(budget.used_bytes())
    };
    let histogram = "rate(traces_spanmetrics_latency_bucket{span_name=\"GET /\"}[1m])";
    assert!(read(histogram, PromqlLimits { series_max: 2, ..LIMITS }).unwrap() > 0);
    let error = read(histogram, PromqlLimits { series_max: 1, ..LIMITS }).unwrap_err();
    assert!(error.to_string().contains("more than 1 series"), "{error}");
    let error = read(histogram, PromqlLimits { values_max: 1_000, ..LIMITS }).unwrap_err();
    assert!(error.to_string().contains("more than 1000 values"), "{error}");
}

fn list(listed: ListingKind, selectors: &[&str], max: usize) -> LabelListing {
    let selectors = selectors.iter().map(|text| SeriesSelector::parse(text).unwrap());
    let mut listing = LabelListing::new(listed, selectors.collect(), MetricSchema::default(), max);
    listing.add(&shop(), &mut QueryBudget::new(usize::MAX)).unwrap();
    listing
}

#[test]
fn series_are_listed() {
    let selectors = ["traces_spanmetrics_calls_total", "{client=\"web\", le=\"+Inf\"}"];
    let series = list(ListingKind::Series, &selectors, 100);
    assert_eq!((series.is_full(), series.into_series().count()), (false, 5));
    assert!(list(ListingKind::Series, &[], 3).is_full());
    let texts = |listed| {
        let listing = list(listed, &selectors, 100);
        listing.texts().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(texts(ListingKind::Values("span_name".to_owned())), ["GET /", "GET /cart"]);
    let expected =
        ["__name__", "client", "le", "server", "service", "span_kind", "span_name", "status_code"];
    assert_eq!(texts(ListingKind::Names), expected);
}

#[test]
fn all_counters_of_a_query_start_at_the_same_time() {
    let calls = "traces_spanmetrics_calls_total{service=\"shop\",span_name=\"GET /\"}";
    for (query, expected) in [
        ("sum($) - sum($ offset 3m)", "{} 180"),
        ("sum($ offset 1m) - sum($ offset 40m)", "{} 2340"),
        ("sum($) - sum($ @ 1800)", "{} 1800"),
        ("sum($) - sum(min_over_time($[10m]))", "{} 540"),
        ("max_over_time((sum($) - sum($ offset 2m))[10m:1m])", "{} 120"),
    ] {
        assert_eq!(instant_query(60, &query.replace('$', calls)), expected, "{query}");
    }
    assert_eq!(
        range_query(40, 42, &format!("sum({calls}) - sum({calls} offset 3m)")),
        [Some(180.0); 3]
    );
}

#[test]
fn aliases_match_only_selectors_that_name_them() {
    for (query, expected) in [
        (
            "sum by (service_name) (increase(traces_span_metrics_calls_total[1m]))",
            "{service_name=\"shop\"} 66\n{service_name=\"stock\"} 30",
        ),
        (
            "sum(increase(traces_span_metrics_duration_milliseconds_sum{service_name='stock'}[1m]))",
            "{} 300",
        ),
        (
            "histogram_quantile(0.5, sum by (le) (rate(traces_span_metrics_duration_milliseconds_bucket\
             {span_name='GET /cart'}[5m])))",
            "{} 3500",
        ),
        ("count({__name__=~'.*traces_span_metrics_calls_total'})", "{} 4"),
        ("count({__name__=~'.*calls_total'})", "{} 4"),
        ("count({__name__=~'.*calls_total', service_name='stock'})", "{} 1"),
        ("count({__name__=~'traces_(spanmetrics|span_metrics)_calls_total'})", "{} 8"),
        ("count({span_name='GET /', le='+Inf'})", "{} 2"),
        ("traces_span_metrics_calls_total{service='shop'}", ""),
        (
            "label_join(traces_service_graph_connection_info{cluster=~'.*'}, 'id', '->', 'client', 'server')",
            "{__name__=\"traces_service_graph_connection_info\", client=\"web\", id=\"web->shop\", \
             server=\"shop\"} 1",
        ),
        ("count({client='web', le=''})", "{} 4"),
    ] {
        assert_eq!(instant_query(60, query), expected, "{query}");
    }
    let values = |label: &str| {
        let listing = list(ListingKind::Values(label.to_owned()), &[], 100);
        listing.texts().map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(values("service_name"), ["shop", "stock"]);
    assert!(values("__name__").iter().any(|name| name == "traces_span_metrics_calls_total"));
    assert!(values("le").iter().all(|bound| bound != "15000"));
}
