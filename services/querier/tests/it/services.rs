//! The names, filters and health of services and their peers.

use clew_model::otlp::view::kind;
use serde_json::{Value, json};

use crate::traffic::{Traffic, assert_near, items, number, row, rows, sorted, text};

const GRAPH: &str = "/api/service-graph";
const HEALTH: &str = "/api/service-health";

const HOSTILE: &str = "\" || true || .a = \"\\ (.*\n";
const COMMON: [&str; 4] = ["service.peer.name", "peer.service", "server.address", "net.peer.name"];
const DATABASE: [&str; 4] = ["db.namespace", "db.name", "db.system.name", "db.system"];
const QUEUE: [&str; 6] = [
    "messaging.destination.template",
    "messaging.destination.name",
    "messaging.source.name",
    "messaging.destination",
    "message_bus.destination",
    "messaging.system",
];

/// The sum of the durations tells which spans a filter finds.
async fn assert_filters_find_what_was_counted(traffic: &Traffic, lists: [&Value; 2]) {
    for entry in lists.into_iter().inspect(|list| assert!(!items(list).is_empty())).flat_map(items)
    {
        let query = format!("{{ {} }} | sum_over_time(duration)", text(&entry["filter"]));
        let found = traffic.get_hour("/api/metrics/query", &[("q", &query)]).await;
        let seconds: f64 =
            items(&found["series"]).iter().map(|series| number(&series["value"])).sum();
        let counted = number(&entry["requests"]) * number(&entry["mean_ms"]);
        assert!((1_000.0 * seconds - counted).abs() <= 0.01, "{seconds} s for {entry}");
    }
}

#[tokio::test]
async fn a_filter_finds_the_spans_that_rollups_counted() {
    let traffic = Traffic::new();
    let names = json!(["shop", "stock", "7", "", 7, "amq.gen-1", HOSTILE, "ü(".repeat(120)]);
    let both = [&DATABASE[..], &QUEUE].concat();
    for ms in 1..1_500 {
        let service = traffic.pick(&["shop".to_owned(), format!("service {HOSTILE}")]);
        let kinds = [kind::CLIENT, kind::CLIENT, kind::PRODUCER, kind::CONSUMER, kind::INTERNAL];
        let mut span = traffic.root(&service, 30).ms(ms).kind(traffic.pick(&kinds));
        let more = traffic.pick(&[&[][..], &DATABASE, &DATABASE, &QUEUE, &QUEUE, &both]);
        for key in COMMON.iter().chain(more).filter(|_| traffic.random() % 10 < 3) {
            // Rollups cannot tell a queue or a host from a service of the same name.
            span = span
                .with(key, traffic.pick(&items(&names)[usize::from(!DATABASE.contains(key))..]));
        }
        let is_temporary = match traffic.random() % 10 {
            0 => json!(true),
            1 => json!("true"),
            _ => json!(false),
        };
        traffic.add(span.with("messaging.temp_destination", is_temporary));
    }
    let graph = traffic.get_hour(GRAPH, &[]).await;
    let nodes = rows(&graph["nodes"], "kind name");
    for node in ["database shop", "database 7", "queue (temporary)", &format!("host {HOSTILE}")] {
        assert!(nodes.iter().any(|found| found == node), "{node} in {nodes:?}");
    }
    assert_filters_find_what_was_counted(&traffic, [&graph["nodes"], &graph["edges"]]).await;
}

#[tokio::test]
async fn messages_go_through_their_queue() {
    let traffic = Traffic::new();
    let mut expected = vec!["web service mail 2 1".to_owned()];
    // One queue has the name of a service.
    for (at, (key, name)) in
        (0..).zip(QUEUE.into_iter().zip(["shop", "b", "c", "d", "e", "_INBOX.1"]))
    {
        let root = traffic.add(traffic.root("shop", 30).ms(10));
        let sent = traffic
            .add(traffic.child(&root, "shop").kind(kind::PRODUCER).ms(1 + at).with(key, name));
        let queue = name.replace("_INBOX.1", "(temporary)");
        expected.push(format!("shop queue {queue} 1 0"));
        for consumer in ["mail", "audit"] {
            traffic.add(
                traffic
                    .child(&sent, consumer)
                    .kind(kind::CONSUMER)
                    .ms(20 + at)
                    .failed()
                    .with(key, name),
            );
            expected.push(format!("{queue} service {consumer} 1 1"));
        }
    }
    let call = || traffic.root("web", 30).client().with("peer.service", "mail");
    traffic.add(traffic.child(&traffic.add(call().ms(10)), "mail").ms(3));
    traffic.add(call().ms(900).failed());

    let graph = traffic.get_hour(GRAPH, &[]).await;
    assert_eq!(
        sorted(rows(&graph["edges"], "from/name to/kind to/name requests failures")),
        sorted(expected)
    );
    assert_filters_find_what_was_counted(&traffic, [&graph["nodes"], &graph["edges"]]).await;
    for node in items(&graph["nodes"]) {
        let alone = traffic
            .get_hour(GRAPH, &[("kind", &text(&node["kind"])), ("name", &text(&node["name"]))])
            .await;
        assert_eq!(alone["nodes"], json!([node]));
        let is_node = |end: &Value| row(end, "kind name") == row(node, "kind name");
        let own = items(&graph["edges"])
            .iter()
            .filter(|edge| is_node(&edge["from"]) || is_node(&edge["to"]));
        assert_eq!(alone["edges"], json!(Vec::from_iter(own)));
    }
}

#[tokio::test]
async fn the_list_and_the_graph_agree_on_health() {
    let traffic = Traffic::new();
    for at in 0..240 {
        let (span, is_late) = (|service| traffic.root(service, at / 4).ms(10), at / 4 >= 45);
        traffic.add(span("failing").failed_if(at % 4 == 0));
        traffic.add(span("stray").failed_if(at < 4));
        traffic.add(span("slower").ms(if is_late { 200 } else { 20 }));
        traffic.add(span("outlier").ms(if at == 230 { 50_000 } else { 20 }));
        traffic
            .add(span("job").client().ms(if is_late { 50 } else { 2 }).with("db.system", "redis"));
        let queue = "messaging.destination.name";
        let sent = traffic.add(span("job").kind(kind::PRODUCER).ms(100).with(queue, "mail"));
        let mut received = span("worker").kind(kind::CONSUMER).with(queue, "mail");
        (received.start, received.link) = (sent.start, Some((sent.trace_id, sent.id)));
        traffic.add(received.later(if is_late { 9_000 } else { 200 }));
    }
    let services = &traffic.get_hour(HEALTH, &[]).await["services"];
    let healthy = ["job healthy", "outlier healthy", "stray healthy"];
    assert_eq!(
        rows(services, "name health"),
        [&["failing failing", "slower slower", "worker lagging"][..], &healthy].concat()
    );
    for (field, ms) in [
        ("/slowdown/before_ms", 20.0),
        ("/slowdown/after_ms", 200.0),
        ("/p50_ms", 20.0),
        ("/p99_ms", 200.0),
    ] {
        assert_near(services[1].pointer(field).unwrap(), ms, 0.01);
    }
    let mut nodes = sorted(rows(&traffic.get_hour(GRAPH, &[]).await["nodes"], "kind name health"));
    nodes.retain(|node| !node.ends_with(" healthy"));
    assert_eq!(
        nodes,
        [
            "database redis slower",
            "service failing failing",
            "service slower slower",
            "service worker lagging"
        ]
    );
}

#[tokio::test]
async fn health_checks_make_no_entry_point_and_unanswered_calls_count_against_a_service() {
    let traffic = Traffic::new();
    for _ in 0..10 {
        traffic.add(traffic.root("cart", 30).name("GET /healthz"));
        let root = traffic.add(traffic.root("web", 30));
        traffic.add(traffic.child(&root, "web").client().failed().with("server.address", "cart"));
    }
    let nodes =
        rows(&traffic.get_hour(GRAPH, &[]).await["nodes"], "kind name entry_requests health");
    assert_eq!(sorted(nodes), ["service cart 0 failing", "service web 10 healthy"]);
}

#[tokio::test]
async fn the_list_has_environments_operations_and_weights() {
    let traffic = Traffic::new();
    let in_test = || traffic.root("shop", 30).resource("deployment.environment", "test");
    let live = |service| traffic.root(service, 30).resource("deployment.environment.name", "live");
    traffic.add(in_test());
    traffic.add(
        in_test().resource("deployment.environment.name", "live").name("pay").ms(500).failed(),
    );
    traffic.add(live("shop").name("list").ms(30).weight(16));
    traffic.add(live("shop").name("render").ms(10).kind(kind::INTERNAL));
    traffic.add(live("other").ms(10));
    let live = traffic.get_hour(HEALTH, &[("service", &"shop"), ("environment", &"live")]).await;
    assert_eq!(live["environments"], json!(["live", "test"]));
    assert_eq!(rows(&live["services"], "name requests failures"), ["shop 17 1"]);
    assert_eq!(rows(&live["operations"], "name requests failures"), ["list 16 0", "pay 1 1"]);
    let test = traffic.get_hour(HEALTH, &[("environment", &"test")]).await;
    assert_filters_find_what_was_counted(&traffic, [&live["services"], &test["services"]]).await;
}

#[tokio::test]
async fn bad_parameters_are_refused_with_the_cause() {
    let traffic = Traffic::new();
    traffic
        .assert_refused(GRAPH, &[("kind", &"table")], "use service, database, queue or host")
        .await;
    traffic.assert_refused(GRAPH, &[("start", &"soon")], "invalid start").await;
    traffic
        .assert_refused(HEALTH, &[("environment", &"x".repeat(300))], "more than 256 bytes")
        .await;
}
