//! Which failures form one error group.

use std::sync::atomic::Ordering;

use clew_model::otlp::view::kind;
use serde_json::{Value, json};

use crate::cluster::Parameters;
use crate::traffic::{END, Traffic, items, number, row, rows, sorted, text};

const PATH: &str = "/api/errors";

/// The errors of the last ten minutes.
async fn errors(traffic: &Traffic, more: Parameters<'_>) -> Value {
    traffic.get_hour(PATH, &[&[("start", &(END - 600) as _)], more].concat()).await
}

/// A field of each group, with its count.
async fn counts(traffic: &Traffic, field: &str, more: Parameters<'_>) -> Vec<String> {
    sorted(rows(&errors(traffic, more).await["groups"], &format!("{field} count")))
}

#[tokio::test]
async fn groups_separate_bugs_and_only_bugs() {
    let undefined = |name| {
        let stack = format!("TypeError\n    at {name}Of (/srv/#/cart.js:#:7)");
        (format!("Cannot read properties of undefined (reading '{name}')"), stack)
    };
    let null = |class| {
        let own = format!("shop.{class}.lambda$run$#({class}.java:#)");
        (String::new(), format!("NPE\n\tat java.util.Map.of(Map.java:#)\n\tat {own}"))
    };
    let refused = |code| {
        (format!("Request failed with status code {code}"), "at call (/srv/api.js:#:1)".to_owned())
    };
    let plain = |message: &str| (message.to_owned(), String::new());
    let rpc = |code, details| {
        let rest = format!("\tstatus = StatusCode.{code}\n\tdetails = \"{details}\"\n>");
        plain(&format!("<_InactiveRpcError of RPC that terminated with:\n{rest}"))
    };
    let invalid =
        |name| plain(&format!("{:#}", json!([{"code": "invalid_type", "path": [name, "#"]}])));
    let bugs = [
        undefined("address"),
        undefined("coupon"),
        null("Cart"),
        null("Order"),
        refused(401),
        refused(504),
        plain("(1062, \"Duplicate entry '#' for key 'PRIMARY'\")"),
        plain("(1213, 'Deadlock found')"),
        rpc("UNAVAILABLE", "no 10.0.0.#"),
        rpc("INTERNAL", "no 10.0.0.#"),
        rpc("INTERNAL", "disk # is full"),
        invalid("mail"),
        invalid("zip"),
    ];
    let traffic = Traffic::new();
    for (count, (message, stack)) in (2..).zip(&bugs) {
        for variant in 0..count {
            let [message, stack] = [message, stack].map(|of| of.replace('#', &variant.to_string()));
            traffic.add(traffic.root("shop", 59).throws("Error", &message, &stack));
        }
    }
    let signs = Vec::from_iter(('a'..='z').chain('A'..='Z').chain('0'..='9').chain(['-', '_']));
    traffic.add_many(40, || {
        let hash = String::from_iter((0..8).map(|_| traffic.pick(&signs)));
        let message = format!("Unable to preload CSS for /assets/index-{hash}.css");
        traffic.root("shop", 59).throws("Error", &message, "")
    });

    let found = errors(&traffic, &[]).await;
    let groups = items(&found["groups"]);
    let sizes = sorted(groups.iter().map(|group| row(group, "count").parse::<usize>().unwrap()));
    assert_eq!(sizes, Vec::from_iter((2..bugs.len() + 2).chain([40])));
    let frames = rows(&found["groups"], "frames count");
    assert!(
        (0..3).any(|line| frames.contains(&format!("[\"couponOf (cart.js:{line})\"] 3"))),
        "{frames:?}"
    );
    for group in groups {
        let traces = traffic.search(&group["query"], END - 600).await;
        assert_eq!(traces.len() as f64, number(&group["count"]), "{group}");
    }
}

#[tokio::test]
async fn a_failure_that_several_spans_report_counts_once() {
    let traffic = Traffic::new();
    let child = |parent, name: &str, kind, nanos| {
        traffic.child(&parent, "shop").name(name).kind(kind).nanos(nanos).failed()
    };
    for _ in 0..149 {
        let root = traffic.add(traffic.root("shop", 59).failed().with("http.status_code", 500));
        for (name, nanos) in [("SELECT books", 900), ("SELECT", 800)] {
            let query = child(root.clone(), name, kind::CLIENT, nanos).with("error.type", "Column");
            let query = query.with("db.system", "postgresql").with("db.name", "books");
            traffic.add(query.with("db.statement", "SELECT stars"));
        }
        traffic.add(child(root, "op http send", kind::INTERNAL, 10).with("http.status_code", 500));
    }
    // Two calls in parallel, beside the span of their handler and those of their connections.
    let root = traffic.add(traffic.root("shop", 59).failed());
    traffic
        .add(child(root.clone(), "handler", kind::INTERNAL, 1_000_000).with("error.type", "Error"));
    for _ in 0..2 {
        traffic.add(child(root.clone(), "GET", kind::CLIENT, 500).with("server.address", "bank"));
        traffic.add(child(root.clone(), "tcp.connect", kind::INTERNAL, 100));
    }
    assert_eq!(counts(&traffic, "peer", &[]).await, ["bank 2", "books 149"]);
    assert_eq!(counts(&traffic, "peer", &[("peer", &"bank")]).await, ["bank 2"]);
}

#[tokio::test]
async fn the_peer_of_an_unanswered_call_is_the_service_that_usually_answers() {
    let traffic = Traffic::new();
    let call = |minute| traffic.root("shop", minute).client().with("rpc.service", "shop.Stock");
    traffic.add_many(5, || traffic.child(&traffic.add(call(30)), "inventory").name("Get"));
    traffic.add(call(59).failed());
    assert_eq!(counts(&traffic, "peer", &[]).await, ["inventory 1"]);
}

#[tokio::test]
async fn environments_and_namespaces_stay_apart_and_weights_count() {
    let traffic = Traffic::new();
    for (count, (namespace, environment)) in
        (1..).zip([("shop", "prod"), ("billing", "prod"), ("shop", "staging")])
    {
        for at in 0..count {
            let span = traffic.root("shop", 59).throws("Error", "no", "");
            let span =
                span.weight(if at == 0 { 16 } else { 1 }).resource("service.namespace", namespace);
            traffic.add(span.resource("deployment.environment.name", environment));
        }
    }
    let filters: [Parameters<'_>; 2] = [&[], &[("q", &"{ name = `op` }")]];
    for only in filters {
        assert_eq!(counts(&traffic, "namespace", only).await, ["billing 17", "shop 16", "shop 18"]);
        let in_prod = [only, &[("environment", &"prod")]].concat();
        assert_eq!(counts(&traffic, "namespace", &in_prod).await, ["billing 17", "shop 16"]);
        let in_shop = [only, &[("namespace", &"shop")]].concat();
        assert_eq!(counts(&traffic, "environment", &in_shop).await, ["prod 16", "staging 18"]);
    }
    assert_eq!(errors(&traffic, &[]).await["estimated"], true);
    assert!(text(&errors(&traffic, &[("service", &"shpo")]).await["suggestion"]).contains("shop"));
}

#[tokio::test]
async fn new_means_not_seen_for_a_week() {
    let traffic = Traffic::new();
    let occurrences =
        [("back again", 6), ("long ago", 8), ("back again", 0), ("long ago", 0), ("never", 0)];
    for (message, days_ago) in occurrences {
        traffic.add(traffic.root("shop", 59 - days_ago * 24 * 60).throws("Error", message, ""));
    }
    let found = counts(&traffic, "message new", &[]).await;
    assert_eq!(found, ["back again false 1", "long ago true 1", "never true 1"]);
}

#[tokio::test]
async fn totals_stay_exact_when_the_rarest_groups_are_combined() {
    let traffic = Traffic::new();
    for at in 0..1_500 {
        let span = traffic.root("shop", 59).name(format!("op{}", at % 20));
        traffic.add(span.failed().with("error.type", format!("E{at}")));
    }
    traffic.add(traffic.root("quiet", 59).throws("Error", "rare", ""));
    let found = errors(&traffic, &[("limit", &1)]).await;
    assert_eq!(row(&found, "total groups_total groups/0/count"), "1501 1002 500");
    assert_eq!(counts(&traffic, "sampled", &[("service", &"quiet")]).await, ["false 1"]);
}

#[tokio::test]
async fn among_too_many_groups_a_new_one_is_only_searched_for_if_rollups_leave_a_doubt() {
    let traffic = Traffic::new();
    for at in 0..40_500 {
        let span = traffic.root(&format!("s{}", at / 900), 59).name(format!("op{}", at % 20));
        traffic.add(span.failed().with("error.type", format!("E{at}")));
    }
    for minute in 40..50 {
        traffic.add(traffic.root("till", minute).throws("OtherError", "no paper", ""));
        traffic.add(traffic.root("till", 59).throws("Error", "no change", ""));
    }
    let first_group = async || {
        let found = errors(&traffic, &[("limit", &1), ("brief", &true)]).await;
        let searches = traffic.cluster.shards[0].searches.swap(0, Ordering::Relaxed);
        (row(&found["groups"][0], "message new sampled"), searches)
    };
    let (group, searches) = first_group().await;
    assert_eq!(group, "no change true true");

    // Another message of the same class may be a variant.
    traffic.add(traffic.root("till", 45).throws("Error", "no coins", ""));
    assert_eq!(first_group().await, (group, searches + 1));
}

#[tokio::test]
async fn bad_parameters_are_refused_with_the_cause() {
    let traffic = Traffic::new();
    for (name, value, cause) in [
        ("limit", "0", "from 1 to 1000"),
        ("limit", "many", "invalid limit"),
        ("q", "{", "invalid q"),
        ("q", "{} | rate()", "not a metrics query"),
        ("start", "soon", "invalid start"),
        ("start", "1", "31 days"),
        ("baseline_start", "1800000000", "baseline_end"),
    ] {
        traffic.assert_refused(PATH, &[(name, &value), ("end", &END)], cause).await;
    }
}
