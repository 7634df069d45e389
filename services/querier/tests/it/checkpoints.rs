//! Traces that continue after a checkpoint count once, and are only joined again if they change.

use std::time::Duration;

use clew_catalog::{CatalogCommand, DeleteTraces, RequestId};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_querier::QuerierConfig;
use clew_runtime::units::ByteSize;

use crate::cluster::Parameters;
use crate::receiver::advance_until;
use crate::spans::SpanDraft;
use crate::traffic::{END, START, Traffic, items, row, rows, text};

const SUBTOTAL_HITS: &str =
    r#"clew_querier_memory_cache_requests_total{cache="subtotals",result="hit"}"#;

async fn sum_flushes(traffic: &Traffic) {
    let rounds = || traffic.cluster.metric("clew_querier_rollup_checkpoint_rounds_total");
    let (cluster, before) = (&traffic.cluster, rounds());
    let is_summed =
        || rounds() > before && traffic.cluster.metric("clew_querier_unsummed_blocks") == 0;
    tokio::select! {
        () = cluster.querier.sum_rollups(cluster.stop.clone()) => {}
        () = advance_until(cluster, is_summed) => {}
    }
}

/// Twenty requests whose calls are in a checkpoint, while the servers' spans are in the head. Returns
/// the roots.
async fn continued_traces() -> (Traffic, Vec<SpanDraft>) {
    let config = QuerierConfig { merge_rollups_above: ByteSize(1), ..QuerierConfig::default() };
    let traffic = Traffic::with(config);
    let roots = Vec::from_iter((0..20).map(|_| traffic.add(traffic.root("shop", 58))));
    let call = |root| traffic.add(traffic.child(root, "shop").client());
    let calls = Vec::from_iter(roots.iter().map(call));
    traffic.flush().await;
    traffic.cluster.share_blocks("first", &[]);
    sum_flushes(&traffic).await;
    traffic.append(&Vec::from_iter(calls.iter().map(|call| traffic.child(call, "api"))));
    (traffic, roots)
}

/// The calls from the shop with their errors, and all spans.
async fn counts(traffic: &Traffic) -> String {
    let graph = traffic.get_hour("/api/service-graph", &[]).await;
    let edges = items(&graph["edges"]).iter().filter(|edge| edge["from"]["name"] == "shop");
    let edges = Vec::from_iter(edges.map(|edge| row(edge, "to/name requests failures")));
    let query = "round(sum(increase(traces_spanmetrics_calls_total[1h])))";
    let spans = traffic.get("/prometheus/api/v1/query", &[("query", &query), ("time", &END)]).await;
    format!("{}, {} spans", edges.join("; "), text(&spans["data"]["result"][0]["value"][1]))
}

/// The traces that were read from the head since the last call.
fn take_fetched(traffic: &Traffic) -> Vec<TraceId> {
    std::mem::take(&mut *traffic.cluster.shards[0].fetches.lock()).into_keys().collect()
}

#[tokio::test]
async fn only_the_traces_that_have_changed_are_joined_again() {
    let (traffic, roots) = continued_traces().await;
    assert_eq!(counts(&traffic).await, "api 20 0, 60 spans");
    assert!(traffic.cluster.metric("clew_querier_rollup_checkpoint_reads_total") >= 2);
    assert_eq!(take_fetched(&traffic).len(), 20);

    traffic.add(traffic.root("shop", 59));
    assert_eq!(counts(&traffic).await, "api 20 0, 61 spans");
    assert_eq!(take_fetched(&traffic), []);

    // The call is at first unanswered, so what was joined before has to be taken back.
    let call = traffic.add(traffic.child(&roots[0], "shop").client().with("peer.service", "x"));
    assert_eq!(counts(&traffic).await, "api 20 0; x 1 0, 62 spans");
    traffic.add(traffic.child(&call, "api"));
    assert_eq!(counts(&traffic).await, "api 21 0, 63 spans");
    assert_eq!(take_fetched(&traffic), [TraceId(roots[0].trace_id)]);

    traffic.add(roots[1].clone());
    assert_eq!(counts(&traffic).await, "api 21 0, 63 spans");
    assert_eq!(take_fetched(&traffic), [TraceId(roots[1].trace_id)]);
    traffic.flush().await;
    assert_eq!(counts(&traffic).await, "api 21 0, 63 spans");
}

#[tokio::test]
async fn a_failure_moves_to_its_origin_when_that_arrives() {
    let (traffic, roots) = continued_traces().await;
    let groups =
        async || rows(&traffic.get_hour("/api/errors", &[]).await["groups"], "service count");
    let call = traffic.add(traffic.child(&roots[0], "shop").client().failed());
    assert_eq!(groups().await, ["shop 1"]);
    traffic.add(traffic.child(&call, "api").failed());
    assert_eq!(groups().await, ["api 1"]);
}

/// The requests of a service in the hour, as the next refresh of a page shows them.
async fn refresh_requests(traffic: &Traffic, service: &str) -> Option<String> {
    // Neither the last response nor head sums are recent enough.
    traffic.cluster.time.advance(Duration::from_secs(16));
    let health = traffic.get_hour("/api/service-health", &[("max_age", &"15s")]).await;
    let found = items(&health["services"]).iter().find(|of| of["name"] == service);
    found.map(|service| row(service, "requests"))
}

/// Runs are merged eight at a time, so this many flushes should cause a merge.
const LATE_FLUSHES: u64 = 10;

#[tokio::test]
async fn a_refresh_adds_late_spans_to_the_sums_that_it_has_cached() {
    let (traffic, _) = continued_traces().await;
    assert_eq!(refresh_requests(&traffic, "late").await, None);
    for flush in 1..=LATE_FLUSHES {
        // In the middle of the range, and at its end.
        [10, 59].into_iter().for_each(|minute| drop(traffic.add(traffic.root("late", minute))));
        // Subtotals are only kept during ingest, and the clock moves on in this test.
        traffic.add(traffic.root("shop", 80));
        traffic.flush().await;
        // With a span in the head, queries cannot use merged rollups instead.
        traffic.append(&[traffic.root("shop", 30)]);
        sum_flushes(&traffic).await;
        assert_eq!(refresh_requests(&traffic, "late").await, Some((2 * flush).to_string()));
    }
    assert!(traffic.cluster.metric(SUBTOTAL_HITS) >= LATE_FLUSHES);
    let written = traffic.cluster.metric("clew_querier_rollup_run_partitions_total");
    assert!(written > 1 + LATE_FLUSHES, "no runs were merged");
}

#[tokio::test]
async fn a_refresh_does_not_count_a_deleted_trace_from_the_sums_that_it_has_cached() {
    let (traffic, _) = continued_traces().await;
    let [deleted, _] = [20, 21].map(|minute| traffic.add(traffic.root("till", minute)));
    traffic.add(traffic.root("shop", 80));
    traffic.flush().await;
    traffic.append(&[traffic.root("shop", 30)]);
    sum_flushes(&traffic).await;
    for _ in 0..2 {
        assert_eq!(refresh_requests(&traffic, "till").await.as_deref(), Some("2"));
    }
    assert!(traffic.cluster.metric(SUBTOTAL_HITS) > 0);

    let deletion = CatalogCommand::DeleteTraces(DeleteTraces {
        tenant: TenantId::single(),
        ids: vec![TraceId(deleted.trace_id)],
        query: String::new(),
        request: RequestId([9; 16]),
        keeps_texts: false,
        spared_texts: Vec::new(),
    });
    traffic.cluster.metastore.apply_bytes(&deletion.encode(UnixNanos::from_seconds(END)));
    assert_eq!(refresh_requests(&traffic, "till").await.as_deref(), Some("1"));
    sum_flushes(&traffic).await;
    assert_eq!(refresh_requests(&traffic, "till").await.as_deref(), Some("1"));
}

#[tokio::test]
async fn a_range_that_slides_counts_each_of_its_minutes_once() {
    let (traffic, _) = continued_traces().await;
    // Minute `m` has `m` failed requests, so each range has another sum.
    for minute in 1..=60 {
        (0..minute).for_each(|_| drop(traffic.add(traffic.root("till", minute).failed())));
    }
    traffic.add(traffic.root("shop", 80));
    traffic.flush().await;
    traffic.append(&[traffic.root("shop", 0), traffic.root("shop", 30)]);
    sum_flushes(&traffic).await;
    for first in 1..=12 {
        let [start, end] = [first, first + 43].map(|minute| START + 60 * minute);
        let range: Parameters<'_> = &[("start", &start), ("end", &end), ("max_age", &"15s")];
        let expected = format!("till {}", (first..first + 43).sum::<u64>());
        let errors = traffic.get("/api/errors", range).await;
        assert_eq!(rows(&errors["groups"], "service count"), [&*expected], "from {first}");
        let health = traffic.get("/api/service-health", range).await;
        let services = rows(&health["services"], "name requests");
        assert!(services.contains(&expected), "{expected}: {services:?}");
    }
    assert!(traffic.cluster.metric(SUBTOTAL_HITS) >= 12);
}
