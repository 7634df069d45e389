//! Sources that are large enough to be counted in batches, and to be read in parts.

use std::sync::{Arc, LazyLock};

use clew_block::{BlockOptions, SpanTable};
use clew_engine::{BlockCache, MetricsPlan, QueryEngine, QueryLimits, SpanSource};
use clew_model::otlp::view::status;
use clew_model::otlp::writer::{SpanWriter, encode_request};
use clew_proto::query::v1::MetricsRequest;
use clew_traceql::series::StepSeries;

use super::fixture::{Fixture, encode_block, plan, put_bytes};

const SPANS: u64 = 140_000;
/// Not a multiple of ten, so some traces have spans in two steps.
const STEP: u64 = 35_003;

/// Span number `n` starts at `n + 1`, and takes 1 to 100 ns. Ten in a row form a trace.
fn span(n: u64) -> Vec<u8> {
    let id = u128::from((n / 10 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let (parent, name) = if n.is_multiple_of(10) { (0, "root") } else { (n, "call") };
    let mut span = SpanWriter::new(id.to_be_bytes(), (n + 1).to_be_bytes());
    span.parent(parent.to_be_bytes()).name(name).times(n + 1, n + 2 + n % 100);
    if n % 1_000 == 7 {
        span.status(status::ERROR, "");
    }
    span.finish()
}

static STORED: LazyLock<(Arc<SpanTable>, Vec<u8>)> = LazyLock::new(|| {
    let request = encode_request(&[], (0..SPANS).map(span));
    let mut table = SpanTable::new(1);
    table.push(&request.into()).unwrap();
    let options = BlockOptions { page_bytes: 8 << 10, rollup: None, ..BlockOptions::default() };
    let block = encode_block(&table, &options);
    (Arc::new(table), block)
});

/// An engine, and the spans as a head and as a block.
async fn setup(cache: &BlockCache) -> (QueryEngine, [Arc<dyn SpanSource>; 2]) {
    let (fixture, (table, block)) = (Fixture::with(cache, QueryLimits::default()), &*STORED);
    let block = put_bytes(&fixture.bucket, "block", block).await;
    let sources = [fixture.head(Arc::clone(table)), fixture.open(block)];
    (fixture.engine, sources)
}

async fn series(
    engine: &QueryEngine,
    source: &Arc<dyn SpanSource>,
    query: &str,
) -> Vec<StepSeries> {
    let (query, step_nanos, steps) = (query.to_owned(), STEP, 4);
    let (series_max, exemplars) = (100, 12);
    let request =
        MetricsRequest { query, step_nanos, steps, series_max, exemplars, ..Default::default() };
    let plan = MetricsPlan::from_request(&request, 100_000).unwrap();
    engine.metrics(&[Arc::clone(source)], &plan).await.unwrap().response.finish(STEP).unwrap()
}

#[tokio::test]
async fn every_span_of_a_large_source_counts_once() {
    let (engine, sources) = setup(&BlockCache::new(64 << 20)).await;
    let counts = [STEP, STEP, STEP, SPANS - 3 * STEP].map(|count| count as f64);
    for source in &sources {
        for query in ["{} | count_over_time()", "{} | histogram_over_time(duration)"] {
            let all = series(&engine, source, query).await;
            let sum = |step: usize| all.iter().map(|each| each.values[step]).sum::<f64>();
            assert_eq!([0, 1, 2, 3].map(sum), counts, "{query}");
            let exemplars = all.iter().flat_map(|each| &each.exemplars);
            let labels = exemplars.flat_map(|exemplar| &exemplar.labels);
            assert!(labels.filter(|(_, value)| &*value.text() == "error").count() >= 4);
        }
        let slow = series(&engine, source, "{} | quantile_over_time(duration, .895)").await;
        assert_eq!(slow[0].values, [90.0 / 1e9; 4]);
    }
}

#[tokio::test]
async fn a_search_without_conditions_keeps_only_the_newest_candidates() {
    let (engine, sources) = setup(&BlockCache::new(64 << 20)).await;
    for source in sources {
        let response = engine.search(&[source], &plan("{}", 3)).await.unwrap().response;
        let starts = Vec::from_iter(response.traces.iter().map(|trace| trace.start_unix_nanos));
        assert_eq!(starts, [0, 10, 20].map(|back| (SPANS - 1) / 10 * 10 + 1 - back));
        assert_eq!(response.inspected.unwrap().candidates, 3);
    }
}

#[tokio::test]
async fn counts_of_errors_have_an_exemplar_in_every_part_of_the_range() {
    let (engine, sources) = setup(&BlockCache::new(64 << 20)).await;
    for source in &sources {
        let all = series(&engine, source, "{ status = error } | count_over_time()").await;
        assert_eq!(all[0].values, [35.0, 35.0, 36.0, 34.0]);
        let starts = || all[0].exemplars.iter().map(|exemplar| exemplar.start);
        assert!(starts().all(|start| (start - 1) % 1_000 == 7), "all have failed");
        assert_eq!(Vec::from_iter(starts().map(|start| (start - 1) / STEP)), [0, 1, 2, 3]);
    }
}

#[tokio::test]
async fn a_query_opens_only_the_parts_of_an_index_that_it_needs() {
    let opened = async |query: &str| {
        let cache = BlockCache::new(64 << 20);
        let (engine, [_, block]) = setup(&cache).await;
        if query.contains('|') {
            series(&engine, &block, query).await;
        } else {
            engine.search(&[block], &plan(query, 5)).await.unwrap();
        }
        cache.bytes()
    };
    let all = opened("{} | max_over_time(duration)").await;
    for (query, share) in [
        ("{ name = `absent` }", 15),
        ("{ name = `root` } >> { name = `call` }", 3),
        ("{} | rate()", 3),
        ("{} | histogram_over_time(duration)", 2),
    ] {
        let bytes = opened(query).await;
        assert!(bytes * share < all, "{query}: {bytes} of {all}");
    }
}
