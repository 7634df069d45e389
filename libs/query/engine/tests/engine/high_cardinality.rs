//! Metrics of values that are too numerous to have postings, and of strings that are too long for
//! an index.

use std::sync::Arc;

use clew_block::SpanTable;
use clew_engine::{BlockCache, MetricsPlan, PartialMetrics, QueryEngine, QueryLimits, SpanSource};
use clew_model::TraceId;
use clew_proto::query::v1::MetricsRequest;
use clew_traceql::series::StepSeries;

use super::fixture::{Fixture, complete, plan, put_block};
use super::spans::{AttributeValue, SpanModel, encode, later_span};

const TRACES: u8 = 40;
const SPANS: u8 = 200;
const ALL: usize = TRACES as usize * SPANS as usize;

/// Each span has a unique string, and every 40th is long. `b` computes `span.b` from the span's
/// unique number.
fn table(b: fn(i64) -> i64) -> SpanTable {
    let mut table = SpanTable::new(3);
    for trace in 1..=TRACES {
        for id in 1..=SPANS {
            let number = i64::from(trace) * i64::from(SPANS) + i64::from(id);
            let long = if id % 40 == 0 { "x".repeat(300) } else { String::new() };
            let span = SpanModel {
                id,
                parent: id - 1,
                kind: 2 + id % 2,
                start: 10,
                a: Some(AttributeValue::Text(format!("{long}{number}"))),
                b: Some(AttributeValue::Int(b(number))),
                ..later_span()
            };
            table.push(&encode(trace, &span)).unwrap();
        }
    }
    table
}

async fn series(source: Arc<dyn SpanSource>, engine: &QueryEngine, query: &str) -> Vec<StepSeries> {
    let request = MetricsRequest {
        query: query.to_owned(),
        step_nanos: 100,
        steps: 1,
        series_max: 10_000,
        ..MetricsRequest::default()
    };
    let plan = MetricsPlan::from_request(&request, 1_000_000).unwrap();
    let mut sum = PartialMetrics::empty(&plan);
    sum.merge(complete(engine.metrics(&[source], &plan).await.unwrap())).unwrap();
    sum.finish(100).unwrap()
}

/// The table as a head, as a block, and as a block that is read in parts.
async fn sources(table: SpanTable) -> (QueryEngine, [Arc<dyn SpanSource>; 3]) {
    let fixture = Fixture::with(&BlockCache::new(64 << 20), QueryLimits::default());
    let block = put_block(&fixture.bucket, "block", &table).await;
    let sources = [fixture.head(table), fixture.open(block.clone()), fixture.open_in_parts(block)];
    (fixture.engine, sources)
}

#[tokio::test]
async fn numbers_that_repeat_among_many_others_rank_first() {
    let b = |number: i64| if number > 8_000 && number % 4 > 0 { -(number % 2) } else { number };
    let (engine, sources) = sources(table(b)).await;
    for source in sources {
        let compared = series(source, &engine, "{ } | compare({ false }, 2)").await;
        let of_b = compared.iter().filter(|series| *series.labels[1].0 == *"span.b");
        let first = of_b.take(2).map(|of| (of.labels[1].1.text(), of.values[0]));
        assert_eq!(Vec::from_iter(first), [("-1".into(), 100.0), ("0".into(), 50.0)]);
    }
}

#[tokio::test]
async fn unindexed_values_are_counted() {
    let (engine, sources) = sources(table(|number| number)).await;
    let first = f64::from(SPANS) + 1.0;
    let last = f64::from(SPANS) * (f64::from(TRACES) + 1.0);
    for source in sources {
        let name = Arc::clone(&source.info().name);
        let run_query = |query: &'static str| series(Arc::clone(&source), &engine, query);
        let by_text = run_query("{ } | count_over_time() by (span.a)").await;
        assert_eq!(by_text.len(), ALL, "{name}");
        assert!(by_text.iter().all(|series| series.values == [1.0]), "{name}");
        let by_number = run_query("{ kind = client } | count_over_time() by (span.b)").await;
        assert_eq!(by_number.len(), ALL / 2, "{name}");
        let of_text = run_query("{ span.a = `1234` } | sum_over_time(span.b)").await;
        assert_eq!(of_text[0].values, [1234.0], "{name}");
        for (query, value) in [
            ("{ } | min_over_time(span.b)", first),
            ("{ } | max_over_time(span.b)", last),
            ("{ } | avg_over_time(span.b)", f64::midpoint(first, last)),
        ] {
            assert_eq!(run_query(query).await[0].values, [value], "{name}: {query}");
        }
        let compared = run_query("{ } | compare({ span.b > 4000 })").await;
        let total = |side: &str| {
            let is_it = |series: &&StepSeries| {
                let labels = series.labels.iter();
                let attributes: Vec<_> =
                    labels.map(|(name, value)| (&**name, value.text())).collect();
                attributes == [("__meta_type", side.into()), ("span.a", "nil".into())]
            };
            compared.iter().find(is_it).unwrap().values[0]
        };
        assert_eq!(total("selection_total"), last - 4000.0, "{name}");
        assert_eq!(total("baseline_total"), 4000.0 - first + 1.0, "{name}");
        let left_out = |series: &StepSeries| *series.labels[0].0 == *"__meta_error";
        assert!(compared.iter().any(left_out), "{name}: it says that values are left out");
    }
}

#[tokio::test]
async fn a_trace_that_is_too_small_for_an_aggregate_is_not_decoded() {
    let (engine, sources) = sources(table(|number| number)).await;
    // Each trace lasts 1 µs, and has 100 client spans.
    for (aggregate, is_decoded) in [
        ("count() > 100", false),
        ("count() = 101", false),
        ("100 < count()", false),
        ("count() >= 100", true),
        ("sum(duration) > 100us", false),
        ("sum(duration) >= 100us", true),
        ("max(duration) > 1us", false),
        ("avg(duration) < 1us", true),
        ("sum(span.b) > 1000000", true),
    ] {
        let plan = plan(&format!("{{ kind = client }} | by(span.a) | {aggregate}"), 20);
        for source in &sources {
            let found = complete(engine.search(std::slice::from_ref(source), &plan).await.unwrap());
            assert!(found.traces.is_empty(), "{aggregate}");
            let name = &source.info().name;
            assert_eq!(found.inspected.unwrap().spans > 0, is_decoded, "{aggregate} in {name}");
        }
    }
}

#[tokio::test]
async fn only_split_traces_with_a_span_id_are_gathered_for_it() {
    let (engine, sources) = sources(table(|number| number)).await;
    let ids = Vec::from_iter((1..=TRACES).map(|trace| TraceId([trace; 16])));
    for source in sources {
        for (span_id, candidates) in [("0123456789abcdef", 0), ("0707070707070707", ids.len())] {
            let plan =
                plan(&format!("{{ span:id = `{span_id}` }}"), 20).with_split(ids.iter().copied());
            let response =
                complete(engine.search(std::slice::from_ref(&source), &plan).await.unwrap());
            assert_eq!(response.split_candidates.len(), candidates * size_of::<TraceId>());
        }
    }
}
