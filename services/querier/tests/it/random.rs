//! A property test of the read path: wherever spans are stored, and whatever is flushed during a
//! query, a response that is not marked partial equals a naive evaluation of all whole traces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::SeqCst;

use clew_catalog::FeatureLevel;
use clew_model::TenantId;
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use crate::cluster::TestCluster;
use crate::spans::{SECOND, SpanDraft, child, root};

/// A write to the cluster.
#[derive(Debug, Clone)]
enum WorkloadStep {
    Append { shard: usize, spans: Vec<SpanDraft>, fallback: bool },
    Flush { shard: usize },
}

const SHARDS: usize = 2;

/// Traces are a quarter of an hour apart, and spans of a trace at most half an hour. A span is
/// determined by its number, so that duplicates are identical.
fn span() -> impl Strategy<Value = SpanDraft> {
    (1..7u64, 1..6u64).prop_map(|(trace, number)| {
        let first = root(trace, 10_000 + trace * 900);
        if number == 1 {
            return first;
        }
        let start = first.start + (trace + number) % 3 * 600 * SECOND + number;
        let step = SpanDraft { start, nanos: number * SECOND, ..child(&first, number) };
        let step = step.service(if number.is_multiple_of(2) { "db" } else { "shop" });
        let step = step.name(format!("step {number}")).failed_if(number == 3);
        step.without_attributes().with("code", number % 3)
    })
}

fn steps() -> impl Strategy<Value = Vec<WorkloadStep>> {
    let append =
        (prop::collection::vec(span(), 1..5), any::<bool>()).prop_map(|(spans, unavailable)| {
            // A trace goes to its home shard, unless it fails over to another one.
            let home = usize::try_from(spans[0].trace()).unwrap() % SHARDS;
            let shard = if unavailable { (home + 1) % SHARDS } else { home };
            let spans = spans
                .into_iter()
                .filter(|span| usize::try_from(span.trace()).unwrap() % SHARDS == home)
                .collect();
            WorkloadStep::Append { shard, spans, fallback: unavailable }
        });
    let flush = (0..SHARDS).prop_map(|shard| WorkloadStep::Flush { shard });
    prop::collection::vec(prop_oneof![4 => append, 1 => flush], 1..24)
}

/// A filter as TraceQL, and as a predicate.
type Filter = (&'static str, fn(&SpanDraft) -> bool);

const FILTERS: [Filter; 6] = [
    ("{}", |_| true),
    ("{ kind = server }", |span| span.kind == 2),
    ("{ resource.service.name = \"db\" }", |span| span.service == "db"),
    ("{ status = error && span.code = 0 }", |span| span.status == 2),
    ("{ name =~ \"step [24]\" }", |span| matches!(span.name.as_str(), "step 2" | "step 4")),
    ("{ duration > 4s || .http.status_code = 200 }", |span| {
        span.nanos > 4 * SECOND || span.kind == 2
    }),
];

/// Every span once, by trace.
fn whole_traces(steps: &[WorkloadStep]) -> BTreeMap<u64, Vec<SpanDraft>> {
    let mut traces: BTreeMap<u64, BTreeMap<[u8; 8], SpanDraft>> = BTreeMap::new();
    for step in steps {
        if let WorkloadStep::Append { spans, .. } = step {
            for span in spans {
                traces.entry(span.trace()).or_default().insert(span.id, span.clone());
            }
        }
    }
    traces.into_iter().map(|(id, spans)| (id, spans.into_values().collect())).collect()
}

fn expected(
    traces: &BTreeMap<u64, Vec<SpanDraft>>,
    filter: &Filter,
    range: (u64, u64),
) -> Vec<String> {
    let mut found: Vec<(std::cmp::Reverse<u64>, u64)> = traces
        .iter()
        .filter(|(_, spans)| spans.iter().any(filter.1))
        .filter_map(|(id, spans)| {
            let start = spans.iter().map(|span| span.start).min()?;
            let end = spans.iter().map(|span| span.start + span.nanos).max()?;
            let inside = start < (range.1 + 1) * SECOND && end >= range.0 * SECOND;
            inside.then_some((std::cmp::Reverse(start), *id))
        })
        .collect();
    found.sort();
    found.into_iter().map(|(_, id)| format!("{id:x}")).collect()
}

async fn check(steps: Vec<WorkloadStep>, limit: usize, start: u64, length: u64, flushes: usize) {
    let cluster = TestCluster::new(u32::try_from(SHARDS).unwrap());
    let others = [cluster.another_querier(), cluster.another_querier()];
    if steps.len().is_multiple_of(2) {
        cluster.share_blocks("a", &[("b", others[0].blocks()), ("c", others[1].blocks())]);
    }
    if limit == 1 {
        // Queries do not depend on the feature level.
        *cluster.router.level.lock() = FeatureLevel::OLDEST;
    }
    for step in &steps {
        match step {
            WorkloadStep::Append { shard, spans, fallback } => {
                cluster.shards[*shard].append(&TenantId::single(), spans, *fallback);
            }
            WorkloadStep::Flush { shard } => {
                cluster.shards[*shard].flush().await;
            }
        }
    }
    let traces = whole_traces(&steps);
    for filter in &FILTERS {
        // The heads are flushed while the first of these queries run.
        cluster.shards[0].flushes_before_read.store(flushes, SeqCst);
        let response = cluster.search(filter.0, &format!("&limit={limit}")).await;
        assert_eq!(response.partial(), None);
        let mut all = expected(&traces, filter, (0, 1 << 32));
        all.truncate(limit);
        assert_eq!(response.ids(), all, "{} limit {limit}", filter.0);
        let range = format!("&start={start}&end={}", start + length);
        let response = cluster.search(filter.0, &range).await;
        let inside = expected(&traces, filter, (start, start + length));
        assert_eq!(response.ids(), inside, "{} {range}", filter.0);
        let matched = |span: &&SpanDraft| filter.1(span);
        for found in response.json()["traces"].as_array().unwrap() {
            let id = u64::from_str_radix(found["traceID"].as_str().unwrap(), 16).unwrap();
            let matching = traces[&id].iter().filter(matched).count();
            assert_eq!(found["spanSet"]["matched"], matching, "{} trace {id}", filter.0);
        }
    }
    for filter in &FILTERS {
        cluster.shards[1].flushes_before_read.store(flushes, SeqCst);
        let response = cluster.count(filter.0, start, start + length.max(1)).await;
        let inside = start * SECOND..=(start + length.max(1)) * SECOND;
        let counts = |span: &&SpanDraft| filter.1(span) && inside.contains(&span.start);
        let expected = traces.values().flatten().filter(counts).count();
        assert_eq!(response, expected as f64, "{} {inside:?}", filter.0);
    }
    for (id, spans) in &traces {
        let response = cluster.get(&format!("/api/traces/{id:x}")).await;
        let names = |value: &serde_json::Value| -> Vec<String> {
            let batches = value["batches"].as_array().unwrap();
            let scopes = batches.iter().flat_map(|b| b["scopeSpans"].as_array().unwrap());
            let spans = scopes.flat_map(|scope| scope["spans"].as_array().unwrap());
            spans.map(|span| span["name"].as_str().unwrap().to_owned()).collect()
        };
        let mut found = names(&response.json());
        found.sort();
        let mut all: Vec<String> = spans.iter().map(|span| span.name.clone()).collect();
        all.sort();
        assert_eq!(found, all, "trace {id}");
    }
    let names: BTreeSet<String> = traces.values().flatten().map(|span| span.name.clone()).collect();
    let response = cluster.get("/api/search/tag/name/values").await.json();
    assert_eq!(response["tagValues"], serde_json::json!(names));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(64)))]

    #[test]
    fn responses_do_not_depend_on_where_spans_are_stored(
        steps in steps(),
        limit in 1..5usize,
        start in 10_000..17_000u64,
        length in 0..2_000u64,
        flushes in 0..3usize,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(check(steps, limit, start, length, flushes));
    }
}
