//! Flushes during a query, unavailable shards and metastores, and damaged blocks: responses stay
//! exact, or say what is missing.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use clew_model::TenantId;
use clew_querier::QuerierConfig;
use clew_runtime::units::HumanDuration;
use serde_json::json;

use crate::cluster::TestCluster;
use crate::spans::{child, root};

/// Traces 1 to `count`, a minute apart, trace n on shard n modulo the number of shards.
fn fill(cluster: &TestCluster, count: u64) {
    for n in 1..=count {
        let at = usize::try_from(n).unwrap() % cluster.shards.len();
        cluster.append(at, &[root(n, n * 60)]);
    }
}

async fn span_count(cluster: &TestCluster, trace: u64) -> usize {
    let response = cluster.get(&format!("/api/traces/{trace}")).await;
    let Some(batches) = response.json()["batches"].as_array().cloned() else { return 0 };
    let spans =
        |batch: &serde_json::Value| batch["scopeSpans"][0]["spans"].as_array().unwrap().len();
    batches.iter().map(spans).sum()
}

#[tokio::test]
async fn a_query_reads_blocks_and_heads_without_gaps_or_duplicates() {
    let cluster = TestCluster::new(1);
    for n in 1..=6 {
        cluster.append(0, &[root(n, n * 60)]);
        if n % 2 == 0 {
            cluster.shards[0].flush().await.unwrap();
        }
    }
    cluster.append(0, &[root(7, 420)]);
    assert_eq!(cluster.search("{}", "").await.ids(), ["7", "6", "5", "4", "3", "2", "1"]);
    assert_eq!(cluster.search("{}", "&limit=3").await.ids(), ["7", "6", "5"]);
}

#[tokio::test]
async fn views_are_sent_only_when_they_changed() {
    let cluster = TestCluster::new(1);
    fill(&cluster, 2);
    for _ in 0..3 {
        assert_eq!(cluster.search("{}", "").await.ids(), ["2", "1"]);
    }
    assert_eq!(cluster.metastore.whole_views.load(SeqCst), 1);
    cluster.shards[0].flush().await.unwrap();
    for _ in 0..3 {
        assert_eq!(cluster.search("{}", "").await.ids(), ["2", "1"]);
    }
    assert_eq!(cluster.metastore.whole_views.load(SeqCst), 2);
}

#[tokio::test]
async fn a_flush_between_view_and_cut_is_followed() {
    let cluster = TestCluster::new(2);
    fill(&cluster, 4);
    cluster.shards[0].flushes_before_cut.store(1, SeqCst);
    let response = cluster.search("{}", "").await;
    assert_eq!(response.ids(), ["4", "3", "2", "1"]);
    assert_eq!(response.partial(), None);
    // The leader's response listed the objects, so the view was not fetched again.
    assert_eq!(cluster.metastore.whole_views.load(SeqCst), 1);
}

#[tokio::test]
async fn a_leader_that_forgot_its_flushes_makes_the_query_take_a_new_view() {
    let cluster = TestCluster::new(2);
    fill(&cluster, 4);
    cluster.shards[0].recent_max.store(0, SeqCst);
    cluster.shards[0].flushes_before_cut.store(1, SeqCst);
    let response = cluster.search("{}", "").await;
    assert_eq!((response.ids().len(), response.partial()), (4, None));
    assert_eq!(cluster.metastore.whole_views.load(SeqCst), 2);
}

#[tokio::test]
async fn a_flush_between_cut_and_read_starts_the_query_again() {
    for remembered in [0, 64] {
        let cluster = TestCluster::new(2);
        fill(&cluster, 4);
        for shard in &cluster.shards {
            shard.recent_max.store(remembered, SeqCst);
            shard.flushes_before_read.store(1, SeqCst);
        }
        let response = cluster.search("{}", "").await;
        assert_eq!(response.ids(), ["4", "3", "2", "1"]);
        assert_eq!(response.partial(), None);
        assert_ne!(cluster.metric("clew_querier_restarts_total"), 0);
        cluster.append(0, &[child(&root(4, 240), 2)]);
        cluster.shards[0].flushes_before_read.store(1, SeqCst);
        assert_eq!(span_count(&cluster, 4).await, 2);
        cluster.append(0, &[root(5, 300)]);
        cluster.shards[0].flushes_before_read.store(1, SeqCst);
        let values = cluster.get("/api/search/tag/service.name/values").await;
        assert_eq!(values.json()["tagValues"], json!(["db", "shop"]));
    }
}

#[tokio::test]
async fn a_search_keeps_its_progress_if_a_flush_takes_its_cut() {
    // The index decides the first filter, and the second one needs the spans.
    for query in ["{ kind = server }", "{ duration * 2 > 0ns }"] {
        let cluster = TestCluster::new(1);
        let (shard, parent) = (&cluster.shards[0], root(1, 60));
        cluster.append(0, std::slice::from_ref(&parent));
        shard.flush().await.unwrap();
        cluster.append(0, &[child(&parent, 2), root(2, 120)]);
        shard.flushes_before_fetch.store(1, SeqCst);
        let response = cluster.search(query, "").await;
        assert_eq!((response.ids().join(" "), response.partial()), ("2 1".to_owned(), None));
        assert_eq!(response.json()["traces"][1]["serviceStats"]["db"]["spanCount"], 1);
        assert_eq!(shard.flushes_before_fetch.load(SeqCst), 0, "{query}");
        assert_eq!(shard.searches.load(SeqCst), 1, "{query}");
    }
}

#[tokio::test]
async fn a_shard_that_flushes_during_every_attempt_is_reported_missing() {
    let cluster = TestCluster::new(1);
    fill(&cluster, 1);
    // There is always something new to flush before a read.
    cluster.shards[0].flushes_before_read.store(usize::MAX, SeqCst);
    cluster.shards[0].grows.store(true, SeqCst);
    let response = cluster.search("{}", "").await;
    response.assert_lacks("shard 0");
    assert_eq!(response.json()["status"], "PARTIAL");
}

#[tokio::test]
async fn split_traces_are_evaluated_whole() {
    let cluster = TestCluster::new(2);
    let parent = root(1, 60);
    cluster.append_block(0, std::slice::from_ref(&parent)).await;
    cluster.append_block(0, &[child(&parent, 2), parent.clone()]).await;
    cluster.shards[1].append(&TenantId::single(), &[child(&parent, 3)], true);
    cluster.append(0, &[child(&parent, 4)]);
    cluster.append(0, &[root(2, 120)]);
    let response = cluster.search("{ kind = client }", "&spss=10").await;
    assert_eq!(response.ids(), ["1"]);
    let trace = &response.json()["traces"][0];
    assert_eq!(trace["spanSet"]["matched"], 3);
    assert_eq!(trace["rootTraceName"], "GET /1");
    assert_eq!(trace["serviceStats"], json!({"db": {"spanCount": 3}, "shop": {"spanCount": 1}}));
    assert_eq!(cluster.search("{ kind = server }", "").await.ids(), ["2", "1"]);
    assert_eq!(cluster.search("{ kind = server }", "&limit=1").await.ids(), ["2"]);
    // One condition on the whole trace, and one on a span in another fragment.
    let query = "{ rootName = \"GET /1\" && name = \"child 3\" }";
    assert_eq!(cluster.search(query, "").await.ids(), ["1"]);
    assert_eq!(span_count(&cluster, 1).await, 4);
}

#[tokio::test]
async fn a_split_trace_is_found_where_only_another_fragment_is_in_range() {
    let cluster = TestCluster::new(1);
    let parent = root(1, 10_000);
    let late = child(&parent, 2).later(1_800_000);
    cluster.append_block(0, &[parent]).await;
    cluster.append_block(0, &[late]).await;
    // The root matches, but only the late child is in the range.
    let range = "&start=11790&end=11900";
    assert_eq!(cluster.search("{ kind = server }", range).await.ids(), ["1"]);
    assert_eq!(cluster.search("{ kind = client }", "&start=9990&end=10001").await.ids(), ["1"]);
    assert_eq!(cluster.search("{ kind = server }", "&start=12000&end=12100").await.ids(), [""; 0]);
}

#[tokio::test]
async fn a_shard_without_a_leader_is_named() {
    let cluster = TestCluster::new(2);
    fill(&cluster, 4);
    cluster.shards[0].flush().await.unwrap();
    cluster.shards[0].unavailable.store(true, SeqCst);
    let response = cluster.search("{}", "").await;
    // Its blocks are still read.
    assert_eq!(response.ids(), ["4", "3", "2", "1"]);
    response.assert_lacks("shard 0: not the leader");
    assert_eq!(response.json()["status"], "PARTIAL");
    assert!(response.json()["message"].as_str().unwrap().contains("shard 0"));
    let found = cluster.get("/api/v2/traces/1").await;
    assert_eq!(found.json()["status"], "PARTIAL");
    assert!(found.partial().is_some());
    // Version 1 cannot say in its body that spans may be on the missing shard.
    assert_eq!(cluster.get("/api/traces/1").await.status, 503);
    let allowing = [("x-clew-allow-partial", "true")];
    assert_eq!(cluster.get_with("/api/traces/1", &allowing).await.status, 200);
    let unknown = cluster.get("/api/traces/99").await;
    assert_eq!(unknown.status, 503);
    assert_eq!(unknown.headers["retry-after"], "1");
    let tags = cluster.get("/api/v2/search/tags").await;
    assert!(tags.partial().is_some() && tags.json()["status"] == "PARTIAL");
    let metrics = cluster.metrics.render().unwrap();
    assert!(metrics.contains("clew_querier_partial_total{reason=\"shard\"}"), "{metrics}");
}

#[tokio::test]
async fn a_new_leader_is_waited_for() {
    let cluster = TestCluster::with_leader_wait(1, QuerierConfig::default(), 3);
    fill(&cluster, 1);
    cluster.shards[0].unavailable.store(true, SeqCst);
    let response = cluster.search("{}", "");
    tokio::pin!(response);
    for _ in 0..20 {
        assert!(futures::poll!(&mut response).is_pending());
        cluster.time.advance(Duration::from_millis(100));
    }
    cluster.shards[0].unavailable.store(false, SeqCst);
    let response = loop {
        if let std::task::Poll::Ready(response) = futures::poll!(&mut response) {
            break response;
        }
        cluster.time.advance(Duration::from_millis(1));
        tokio::task::yield_now().await;
    };
    assert_eq!((response.ids().len(), response.partial()), (1, None));
}

#[tokio::test]
async fn nothing_readable_is_a_503() {
    let cluster = TestCluster::new(2);
    fill(&cluster, 2);
    for shard in &cluster.shards {
        shard.unavailable.store(true, SeqCst);
    }
    for path in ["/api/search", "/api/traces/1", "/api/v2/traces/1", "/api/v2/search/tags"] {
        let response = cluster.get(path).await;
        assert_eq!(response.status, 503, "{path}");
        assert_eq!(response.headers["retry-after"], "1", "{path}");
        assert!(response.text().contains("shard 0"), "{}", response.text());
    }
}

#[tokio::test]
async fn without_a_metastore_the_last_view_serves() {
    let config =
        QuerierConfig { view_age_max: HumanDuration::seconds(600), ..QuerierConfig::default() };
    let cluster = TestCluster::with(1, config);
    cluster.metastore.unavailable.store(true, SeqCst);
    assert_eq!(cluster.get("/api/search").await.status, 503);
    cluster.metastore.unavailable.store(false, SeqCst);
    fill(&cluster, 1);
    assert_eq!(cluster.search("{}", "").await.ids(), ["1"]);
    fill(&cluster, 2);
    cluster.shards[0].flush().await.unwrap();
    cluster.metastore.unavailable.store(true, SeqCst);
    let response = cluster.search("{}", "").await;
    // The leader names the objects that the old view lacks.
    assert_eq!(response.ids(), ["2", "1"]);
    response.assert_lacks("metastore: no leader");
    cluster.time.advance(Duration::from_secs(601));
    let response = cluster.search("{}", "").await;
    assert_eq!(response.status, 503);
    cluster.metastore.unavailable.store(false, SeqCst);
    assert_eq!(cluster.search("{}", "").await.partial(), None);
}

#[tokio::test]
async fn a_damaged_block_is_named_and_quarantined() {
    let cluster = TestCluster::new(2);
    cluster.start();
    fill(&cluster, 4);
    cluster.shards[1].damages.store(true, SeqCst);
    for shard in &cluster.shards {
        shard.flush().await.unwrap();
    }
    let response = cluster.search("{}", "").await;
    assert_eq!(response.ids(), ["4", "2"]);
    response.assert_lacks("block flush/00001/");
    let found = cluster.get("/api/v2/traces/2").await;
    assert_eq!(found.json()["status"], "PARTIAL");
    for _ in 0..10_000 {
        if cluster.quarantined() > 0 {
            break;
        }
        std::thread::sleep(Duration::from_millis(1));
        tokio::task::yield_now().await;
    }
    assert_eq!(cluster.quarantined(), 1);
    let response = cluster.search("{}", "").await;
    assert_eq!(response.ids(), ["4", "2"]);
    response.assert_lacks("quarantined");
    let elsewhere = cluster.search("{}", "&start=1&end=2").await;
    assert_eq!(elsewhere.partial(), None, "a time it has no spans of misses nothing");
    assert_eq!(cluster.metric("clew_querier_damaged_blocks_total"), 1);
    cluster.stop.stop();
    cluster.tasks.finish().await;
}

#[tokio::test]
async fn an_object_that_is_gone_is_named_but_not_quarantined() {
    let cluster = TestCluster::new(2);
    fill(&cluster, 4);
    let object = cluster.shards[1].flush().await.unwrap();
    cluster.bucket.delete(&object.key.to_string()).await.unwrap();
    let response = cluster.search("{}", "").await;
    assert_eq!(response.ids(), ["4", "2"]);
    response.assert_lacks("block flush/00001/");
    assert_eq!(cluster.quarantined(), 0);
}
