//! Behind a tail sampler that records no weights, shares are estimates. If the search for it fails,
//! responses are partial and alerts wait.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clew_querier::QuerierConfig;
use clew_runtime::units::HumanDuration;
use serde_json::json;

use crate::cluster::Parameters;
use crate::receiver::advance_until;
use crate::spans::SpanDraft;
use crate::traffic::{END, START, Traffic, assert_near, items, number};

/// Adds a root span as a tail sampler would: every failed one, and one in eight of the others.
fn sample(traffic: &Traffic, root: SpanDraft, has_failed: bool) -> Option<SpanDraft> {
    (has_failed || root.trace_id[9] >= 224).then(|| traffic.add(root))
}

/// Of 200 requests a minute, two fail. In minute 30, the attribute with the version changes.
fn send_release(traffic: &Traffic, attribute: &str) {
    for (minute, at) in (0..60).flat_map(|minute| (0..200).map(move |at| (minute, at))) {
        let (version, fails) = (if minute < 30 { "v1" } else { "v2" }, at < 2);
        let root = traffic.root("shop", minute).resource(attribute, version).failed_if(fails);
        sample(traffic, root, fails);
    }
}

/// Without a sampler, every other request fails.
fn send_outage(traffic: &Traffic, minutes: Range<i64>) {
    for (minute, at) in minutes.flat_map(|minute| (0..10).map(move |at| (minute, at))) {
        traffic.add(traffic.root("shop", minute).failed_if(at % 2 == 0));
    }
}

async fn define_slo(traffic: &Traffic) {
    traffic.put_slo("up", &json!({"service": "shop", "target": 99})).await;
}

fn searches(traffic: &Traffic) -> usize {
    traffic.cluster.shards[0].searches.load(Ordering::SeqCst)
}

fn refuse_searches(traffic: &Traffic, refuses: bool) {
    traffic.cluster.shards[0].refuses_searches.store(refuses, Ordering::SeqCst);
}

#[tokio::test]
async fn a_release_has_the_true_error_rate_wherever_its_version_is() {
    for attribute in ["service.version", "container.image.tag"] {
        let traffic = Traffic::new();
        send_release(&traffic, attribute);
        let changes = traffic.get_hour("/api/changes", &[]).await;
        assert_eq!(changes["estimated"], true, "{attribute}");
        for version in ["old", "new"] {
            let stats = &changes["releases"][0]["operations"][0][version];
            assert_near(&stats["requests"], 100.0 * number(&stats["errors"]), 0.25);
        }
    }
}

#[tokio::test]
async fn the_operation_tree_has_the_true_error_rate() {
    let traffic = Traffic::new();
    send_release(&traffic, "service.version");
    // So few traces are all read.
    let parameters: Parameters<'_> = &[("service", &"shop"), ("start", &(END - 6 * 60))];
    let tree = traffic.get_hour("/api/operation-tree", parameters).await;
    assert_near(&tree["sample"]["total_requests"], 1_200.0, 0.3);
    assert_near(&tree["nodes"][0]["error_rate"], 0.01, 0.4);
}

#[tokio::test]
async fn occasional_rejections_are_ordinary_although_all_are_kept() {
    let traffic = Traffic::new();
    for (minute, at) in (-60..60).flat_map(|minute| (0..50).map(move |at| (minute, at))) {
        let is_missing = at % 5 == 0;
        let Some(root) = sample(&traffic, traffic.root("proxy", minute), is_missing) else {
            continue;
        };
        let code = if is_missing { 404 } else { 200 };
        let call = traffic.child(&root, "proxy").client().failed_if(is_missing);
        let call = traffic.add(call.with("http.response.status_code", code));
        traffic.add(traffic.child(&call, "backend").with("http.response.status_code", code));
    }
    let errors = traffic.get_hour("/api/errors", &[]).await;
    let [group] = items(&errors["groups"]) else { panic!("{errors}") };
    assert_eq!((&group["ordinary"], &group["count"]), (&json!(true), &json!(600)));
}

#[tokio::test]
async fn without_a_sampler_the_routes_of_a_page_share_one_search() {
    // Owners would take a search of their own.
    let mut config = QuerierConfig::default();
    config.incidents.owner_attribute.clear();
    let traffic = Traffic::with(config);
    send_outage(&traffic, 0..60);
    let recent: Parameters<'_> = &[("max_age", &"30s")];
    traffic.get_hour("/api/service-health", recent).await;
    assert_eq!(searches(&traffic), 1);
    let shorter: Parameters<'_> = &[("max_age", &"30s"), ("start", &(END - 900))];
    for path in ["/api/service-health", "/api/service-history"] {
        traffic.get_hour(path, shorter).await;
    }
    assert_eq!(searches(&traffic), 1);
}

#[tokio::test]
async fn responses_are_partial_if_the_search_fails() {
    let traffic = Traffic::new();
    send_outage(&traffic, 0..60);
    define_slo(&traffic).await;
    refuse_searches(&traffic, true);
    let hour: Parameters<'_> = &[("start", &START), ("end", &END)];
    for route in
        ["service-health", "service-graph", "service-history", "changes", "diagnose", "slos"]
    {
        let response = traffic.try_get(&format!("/api/{route}"), hour).await;
        let (text, why) = (response.text(), response.partial().unwrap_or_default());
        assert!(why.contains("tail sampler"), "{route}: {text}");
        assert_eq!(response.json()["status"], "PARTIAL", "{route}");
    }
}

#[tokio::test]
async fn failing_searches_delay_the_page_of_an_slo_but_do_not_prevent_it() {
    // The clock runs on while a query is computed.
    let mut config =
        QuerierConfig { query_timeout: HumanDuration::seconds(86_400), ..QuerierConfig::default() };
    config.incidents.enabled = false;
    config.slo.alertmanagers = vec!["http://alertmanager.example".to_owned()];
    let traffic = Traffic::with(config);
    send_outage(&traffic, 0..300);
    define_slo(&traffic).await;
    refuse_searches(&traffic, true);
    let cluster = &traffic.cluster;
    let (clock, before) = (cluster.time.clock(), searches(&traffic));
    let has_paged = || {
        let requests = cluster.receiver.requests.lock();
        requests.iter().any(|of| String::from_utf8_lossy(&of.body).contains(r#""page""#))
    };
    cluster.share_blocks("first", &[]);
    cluster.start();
    let began = clock.monotonic();
    advance_until(cluster, has_paged).await;
    assert!(searches(&traffic) > before + 1);
    assert!(clock.monotonic() >= began + Duration::from_secs(120));
}
