//! Whose instrumentation is broken, and whose only looks so.

use std::collections::BTreeSet;

use clew_model::otlp::view::kind;
use serde_json::Value;

use crate::cluster::Parameters;
use crate::spans::{MILLI, SpanDraft};
use crate::traffic::{END, Traffic, items, row, rows, text};

const SECRETS: [&str; 3] =
    ["hunter2-Xq7", "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmF0dXJl", "s3cr3t-pw"];

/// The usage of the last ten minutes.
async fn usage(traffic: &Traffic, more: Parameters<'_>) -> Value {
    traffic.get_hour("/api/usage", &[&[("start", &(END - 600) as _)], more].concat()).await
}

fn faults_in(usage: &Value) -> BTreeSet<String> {
    rows(&usage["findings"], "service kind").into_iter().collect()
}

/// Adds six requests of a service with a fault, and checks that it has just that finding.
async fn assert_finds(expected: &[&str], add_request: impl Fn(&Requests<'_>, i64)) -> Value {
    let traffic = Traffic::new();
    (0..6).for_each(|at| add_request(&Requests { traffic: &traffic, minute: 51 + at }, at));
    let in_head = usage(&traffic, &[]).await;
    traffic.flush().await;
    for found in [&in_head, &usage(&traffic, &[]).await] {
        assert_eq!(Vec::from_iter(faults_in(found)), expected);
        assert!(SECRETS.iter().all(|secret| !found.to_string().contains(secret)));
        for finding in items(&found["findings"]) {
            let [trace, span] = ["trace_id", "span_id"].map(|id| text(&finding["example"][id]));
            let query = format!("{{ trace:id = \"{trace}\" && span:id = \"{span}\" }}");
            assert_eq!(traffic.search(&query.into(), END - 600).await.len(), 1);
            let alone = usage(&traffic, &[("service", &text(&finding["service"]))]).await;
            assert!(faults_in(&alone).contains(&row(finding, "service kind")));
        }
    }
    in_head
}

/// Makes spans that lie within their parents.
struct Requests<'a> {
    traffic: &'a Traffic,
    minute: i64,
}

impl Requests<'_> {
    fn root(&self, service: &str) -> SpanDraft {
        self.traffic.root(service, self.minute).ms(50)
    }

    fn child(&self, parent: &SpanDraft, service: &str) -> SpanDraft {
        self.traffic.child(parent, service).later(1).nanos(parent.nanos - 2 * MILLI)
    }

    fn client(&self, parent: &SpanDraft, service: &str, address: &str) -> SpanDraft {
        self.child(parent, service).name("GET").client().with("server.address", address)
    }

    /// Adds a client span, and returns the server span below it.
    fn call(&self, parent: &SpanDraft, client: &str, server: &str) -> SpanDraft {
        self.child(&self.add(self.client(parent, client, server)), server)
    }

    fn add(&self, span: SpanDraft) -> SpanDraft {
        self.traffic.add(span)
    }
}

#[tokio::test]
async fn a_parent_that_never_arrives_is_found() {
    assert_finds(&["orphans missing_parent"], |to, _| {
        drop(to.add(to.child(&to.root("lost"), "orphans")))
    })
    .await;
}

#[tokio::test]
async fn a_service_without_a_name_is_found() {
    let expected = ["unknown_service:java unknown_service"];
    assert_finds(&expected, |to, _| drop(to.add(to.root("unknown_service:java")))).await;
}

#[tokio::test]
async fn ids_in_names_are_found_and_their_operations_are_listed_as_one() {
    let found = assert_finds(&["ids ids_in_names"], |to, at| {
        to.add(to.root("ids").name(format!("GET /users/{}", 4_711 + at)));
    });
    assert_eq!(rows(&found.await["operations"], "operation spans"), ["GET /users/* 6"]);
}

#[tokio::test]
async fn a_single_500_without_the_status_error_is_found() {
    assert_finds(&["swallows missing_error_status"], |to, at| {
        to.add(to.root("swallows").with("http.status_code", if at == 0 { "500" } else { "200" }));
    })
    .await;
}

#[tokio::test]
async fn a_retried_call_with_the_id_of_its_first_attempt_is_found() {
    let found = assert_finds(&["ebpf span_id_conflict"], |to, at| {
        let first = to.add(to.root("ebpf").failed());
        to.add(if at < 2 { first.later(100).failed_if(false) } else { first });
    });
    assert_eq!(rows(&found.await["findings"], "service spans"), ["ebpf 2"]);
}

#[tokio::test]
async fn secrets_are_found_but_never_shown() {
    let found = assert_finds(&["leaks secret"], |to, _| {
        let span = to.root("leaks").with("user.password", SECRETS[0]);
        let span = span.with("note", format!("with {}", SECRETS[1]));
        to.add(span.with("dsn", format!("postgres://a:{}@db/x", SECRETS[2])));
        to.add(to.root("leaks").name(format!("GET /login?token={}", SECRETS[0])));
    });
    let settings = rows(&found.await["findings"], "rule/setting");
    assert!(settings.contains(&"distributor.redaction.rules".to_owned()), "{settings:?}");
}

#[tokio::test]
async fn a_sender_of_secrets_is_named_although_they_are_masked() {
    let found = assert_finds(&["leaks secret"], |to, _| {
        let arguments = serde_json::json!(["java", "--spring.datasource.password=***"]);
        to.add(to.root("leaks").resource("process.command_args", arguments));
    });
    assert_eq!(
        rows(&found.await["findings"], "summary rule"),
        ["The attribute process.command_args held a password, which is masked. -"]
    );
}

#[tokio::test]
async fn a_client_that_passes_no_context_on_is_found() {
    assert_finds(&["forgets lost_context"], |to, _| {
        let call = to.child(&to.add(to.root("forgets")), "forgets").client();
        to.add(call.with("url.full", "http://stock.shop.svc:8080/items"));
        to.add(to.root("stock"));
    })
    .await;
}

#[tokio::test]
async fn a_server_that_loses_spans_is_found() {
    assert_finds(&["web missing_server_span"], |to, at| {
        let served = to.call(&to.add(to.root("web")), "web", "lossy");
        if at % 2 == 1 {
            to.add(served);
        }
    })
    .await;
}

#[tokio::test]
async fn a_call_that_two_libraries_report_is_found() {
    assert_finds(&["twice traced_twice"], |to, _| {
        let mut outer = to.client(&to.add(to.root("twice")), "twice", "behind");
        outer.library = "requests";
        to.add(to.call(&to.add(outer), "twice", "behind"));
    })
    .await;
}

#[tokio::test]
async fn a_wrong_clock_is_blamed_on_its_own_service() {
    let found = assert_finds(&["skewed clock_skew"], |to, _| {
        let skewed =
            to.add(to.call(&to.add(to.root("gateway")), "gateway", "skewed").later(-2_001));
        to.add(to.call(&skewed, "skewed", "behind").later(2_000));
    });
    assert!(found.await["findings"].to_string().contains("Its clock is about 2.0s behind"));
}

#[tokio::test]
async fn what_only_looks_like_a_fault_is_no_finding() {
    assert_finds(&[], |to, at| {
        let request = to.call(&to.add(to.root("gateway")), "gateway", "clean");
        let request =
            request.name(format!("HTTP {}", 200 + at % 2)).with("order.id", "4111111111111111");
        let request = to.add(request.with("http.request.header.authorization", "Bearer REDACTED"));
        let retried = to.add(to.client(&request, "clean", "stock.example.com"));
        to.traffic.add_many(2, || to.client(&retried, "clean", "stock.example.com"));
        to.add(
            to.client(&request, "clean", "stock").failed().with("http.response.status_code", 503),
        );
        to.add(to.child(&request, "clean").client().with("url.full", "http://stock/health"));
        to.add(to.child(&request, "worker").later(5_000).kind(kind::CONSUMER));
        to.add(to.root("stock"));
    })
    .await;
}
