//! Queries over many services read little, and say when their result is not exact.

use std::time::Duration;

use clew_promql::{
    EvalGrid, MetricSchema, PromqlError, PromqlLimits, PromqlPlan, PromqlValue, QueryBudget,
    QueueWaitSample, SeriesLoader,
};
use clew_rollup::{
    ConnectionType, Dimensions, NamePrecision, OVERFLOW_NAME, Rollup, SeriesDetail, ServiceIdentity,
};
use clew_traceql::{AttributeScope, Static};

use crate::support::{self, CALLS, MINUTE, call, operation};

const SECOND: u64 = 1_000_000_000;
const LIMITS: PromqlLimits = PromqlLimits { series_max: 50, values_max: 100_000 };
const WAITS: &str = "traces_service_graph_request_messaging_system_seconds";

/// In each of the minutes 0 to 9, the services `s0` to `s29` have one span of 20 seconds for each of
/// ten operations, half of them in production. `noisy` has a span whose name was dropped, and which
/// has no dimensions. `mailer` consumes three messages from `mails`.
fn fleet() -> Rollup {
    let mut rollup = Rollup::default();
    for minute in 0..10 {
        for number in 0..300 {
            let environment = Static::string(["prod", "test"][number % 2]);
            let values = [
                ("deployment.environment.name", Static::Nil),
                ("deployment.environment", environment),
            ];
            let values = values.map(|(name, value)| (AttributeScope::Resource, name, value));
            let detail = SeriesDetail {
                dimensions: Dimensions::new(values, 1.0),
                ..SeriesDetail::default()
            };
            let series =
                operation(&format!("s{}", number / 10), &format!("op{}", number % 10), 0, detail);
            rollup.stats_mut(minute, &series).count(20 * SECOND, false, 1);
        }
        let detail = SeriesDetail { precision: NamePrecision::Overflow, ..SeriesDetail::default() };
        rollup
            .stats_mut(minute, &operation("noisy", OVERFLOW_NAME, 0, detail))
            .count(SECOND, false, 1);
        let consumed = call("mails", "mailer", ConnectionType::Messaging);
        (0..3).for_each(|_| rollup.stats_mut(minute, &consumed).count(SECOND, false, 0));
    }
    rollup
}

struct QueryOutcome {
    rows: Vec<String>,
    warnings: Vec<String>,
    /// The most series that one read returned.
    series_read: usize,
}

/// Evaluates a query at the end of the ten minutes.
fn evaluate(
    query: &str,
    schema: MetricSchema,
    waits: QueueWaitSample,
) -> Result<QueryOutcome, PromqlError> {
    let (now, budget) = (10 * MINUTE, &mut QueryBudget::new(usize::MAX));
    let plan = PromqlPlan::with_schema(query, EvalGrid::instant(now), schema)?;
    let (mut loader, mut series_read) = (SeriesLoader::new(&plan, &[], now, LIMITS, budget)?, 0);
    loader.set_queue_waits(waits);
    for (read, part) in support::reads(&loader, &fleet()) {
        series_read = series_read.max(part.series().len());
        loader.add(&part, &read, budget)?;
    }
    let PromqlValue::Vector(rows) = loader.finish(budget)? else { panic!("no vector") };
    let rows = rows.iter().map(|row| format!("{} {:.0}", row.labels, row.values[0].unwrap()));
    Ok(QueryOutcome { rows: rows.collect(), warnings: loader.warnings(), series_read })
}

fn query(query: &str) -> QueryOutcome {
    evaluate(query, MetricSchema::default(), QueueWaitSample::default()).unwrap()
}

#[test]
fn the_limit_on_series_applies_to_the_result() {
    let total = query(&format!("sum(increase({CALLS}[10m]))"));
    assert_eq!((total.rows, total.warnings), (vec!["{} 3010".to_owned()], vec![]));
    assert_eq!(total.series_read, 31);
    assert_eq!(query(&format!("sum by (service) (rate({CALLS}[10m]))")).rows.len(), 31);
    let all = evaluate(
        &format!("rate({CALLS}[10m])"),
        MetricSchema::default(),
        QueueWaitSample::default(),
    );
    assert!(matches!(all, Err(PromqlError::TooLarge { what: "series", .. })));
}

#[test]
fn a_query_about_one_service_reads_only_its_series() {
    let one = query(&format!("increase({CALLS}{{service=\"s7\"}}[10m])"));
    assert_eq!((one.rows.len(), one.series_read, one.warnings.len()), (10, 10, 0));
    assert_eq!(query(&format!("sum({CALLS}{{service=~\"s7|s8\"}})")).series_read, 2);
}

#[test]
fn dropped_names_are_reported_only_where_they_matter() {
    let by_name = query(&format!("sum by (span_name) (increase({CALLS}[10m]))"));
    let [warning] = by_name.warnings.as_slice() else { panic!("{:?}", by_name.warnings) };
    assert!(warning.starts_with("too many span names in \"noisy\":"), "{warning}");
    assert_eq!(query(&format!("sum({CALLS}{{span_name=\"op1\"}})")).warnings.len(), 1);
    assert!(
        query(&format!("sum({CALLS}{{span_name=\"op1\",service!=\"noisy\"}})")).warnings.is_empty()
    );
}

#[test]
fn default_dimensions_are_labels_only_if_the_query_names_them() {
    assert!(!query(&format!("{CALLS}{{service=\"s1\"}}")).rows[0].contains("deployment"));
    let by = query(&format!("sum by (deployment_environment_name) (increase({CALLS}[10m]))"));
    let of = |name| format!("{{deployment_environment_name=\"{name}\"}} 1500");
    assert_eq!(by.rows, ["{} 10".to_owned(), of("prod"), of("test")]);
    assert!(by.warnings[0].contains("is unknown for some spans of \"noisy\""), "{:?}", by.warnings);
}

#[test]
fn the_bounds_of_histograms_are_a_setting() {
    let median = "histogram_quantile(0.5, sum by (le) (rate(traces_spanmetrics_latency_bucket{service=\"s1\"}[10m])))";
    assert_eq!(query(median).rows, ["{} 25"]);
    let schema = MetricSchema::new(&[], &[10, 30, 60].map(Duration::from_secs), &[]);
    assert_eq!(evaluate(median, schema, QueueWaitSample::default()).unwrap().rows, ["{} 20"]);
}

#[test]
fn sampled_waits_stand_for_the_messages_near_them() {
    let mut sample = QueueWaitSample::default();
    for (minute, seconds) in [(1, 2), (9, 100)] {
        let [queue, consumer] = ["mails", "mailer"].map(ServiceIdentity::named);
        sample.add([queue], &consumer, minute * MINUTE + 1, seconds * SECOND);
    }
    let estimate =
        |query: String| evaluate(&query, MetricSchema::default(), sample.clone()).unwrap();
    let count = estimate(format!("sum(increase({WAITS}_count[10m]))"));
    assert_eq!(count.rows, ["{} 30"]);
    assert!(count.warnings[0].contains("an estimate from a sample of 2"), "{:?}", count.warnings);
    assert_eq!(estimate(format!("sum(increase({WAITS}_sum[1m]))")).rows, ["{} 300"]);
    assert_eq!(estimate(format!("sum(increase({WAITS}_sum[1m] offset 8m))")).rows, ["{} 6"]);
}
