//! Each failure counts once, in the group where it began, wherever its spans are stored.

use std::collections::BTreeMap;

use clew_model::otlp::view::kind;
use clew_model::time::{MINUTE_NANOS, parse_timestamp};
use clew_querier::QuerierConfig;
use serde_json::{Value, json};

use crate::cluster::Parameters;
use crate::spans::{MILLI, SpanDraft};
use crate::traffic::{
    END, START, Traffic, hex, items, minute_start, number, row, rows, sorted, text,
};

const KEY: &str = "service operation peer exception_type message";
const NEW: &str = "pay Charge - java.lang.NullPointerException no card \"*\" for order * at *";
const RISING: &str = "cart GET /cart/* - HTTP 503 -";
const ODD: &str = "\x1b[H\u{202e} 支払い (a+b)\\ [x] \x07";

/// A failure that the shop is meant to have.
struct Failure {
    span: SpanDraft,
    weight: u64,
    version: &'static str,
    entry_point: String,
}

/// By the [`KEY`] of their group.
type Failures = BTreeMap<String, Vec<Failure>>;

/// Adds the spans of a shop from `first_minute` on.
fn fill(traffic: &Traffic, first_minute: i64) -> Failures {
    let mut failures = Failures::new();
    for minute in first_minute..60 {
        // Each span is below the one before it. Its group, if it has one, begins there.
        let mut call = |chain: Vec<(SpanDraft, &str)>, entry_point: &str, weight, version| {
            let mut parent: Option<SpanDraft> = None;
            for (span, group) in chain {
                let span = match &parent {
                    Some(parent) => span.below(parent),
                    None => span.later((traffic.random() % 50_000).cast_signed()),
                };
                let span = traffic.add(span.weight(weight).resource("service.version", version));
                if !group.is_empty() {
                    let (span, entry_point) = (span.clone(), entry_point.to_owned());
                    let failure = Failure { span, weight, version, entry_point };
                    failures.entry(group.to_owned()).or_default().push(failure);
                }
                parent = Some(span);
            }
        };
        let span = |service, name: &str| traffic.root(service, minute).name(name);
        let failed = |service, name, message: &str| span(service, name).failed().message(message);
        // A service passes a failure on, with a message of its own, through a span without a status.
        let through = |service, name| {
            let call = span(service, "call").client().failed().with("http.status_code", 500);
            let wrapper = span(service, "wrap").kind(kind::INTERNAL);
            vec![(failed(service, name, "upstream failed"), ""), (wrapper, ""), (call, "")]
        };
        call(vec![(span("web", "GET /"), "")], "", 1, "1.0");

        let [system, name] = match minute % 2 {
            0 => ["db.system.name", "db.namespace"],
            _ => ["db.system", "db.name"],
        };
        let [host, hundredths] = [256, 100].map(|bound| traffic.random() % bound);
        let message = format!("dial tcp 10.0.{host}.7:5432: timeout after 0.{hundredths:02}s");
        let query = failed("orders", "SELECT", &message).client().with("error.type", "timeout");
        let query = query.with(system, "postgresql").with(name, "ordersdb");
        let group = "orders SELECT ordersdb timeout dial tcp *: timeout after *";
        let rest = vec![(failed("orders", "List", ""), ""), (query, group)];
        call([through("web", "GET /orders"), rest].concat(), "web GET /orders", 4, "1.0");

        for _ in 0..if minute >= 45 { 12 } else { 1 } {
            let cart = span("cart", &format!("GET /cart/{}", traffic.random() % 9_999)).failed();
            let cart = match traffic.pick(&[true, false]) {
                true => cart.with("http.status_code", 503),
                false => cart.with("http.response.status_code", 503).with("error.type", "503"),
            };
            call(vec![(cart, RISING)], "cart GET /cart/*", 1, "1.0");
        }
        if minute % 7 == 0 {
            // The server handles the first failure, so its caller fails for a reason of its own.
            let (message, group) = (format!("{ODD}\nat line 3"), format!("web GET /ads - - {ODD}"));
            let rank = span("ads", "Rank").client().failed().with("rpc.grpc.status_code", 14);
            let chain = vec![
                (span("web", "GET /ads").failed().message(&message), group.as_str()),
                (span("web", "call").client(), ""),
                (span("ads", "Pick"), ""),
                (
                    rank.with("server.address", "rank.example"),
                    "ads Rank rank.example UNAVAILABLE -",
                ),
            ];
            call(chain, "web GET /ads", 1, "1.0");
        }
        for _ in 0..if minute >= 50 { 2 } else { 0 } {
            let (card, route) =
                (traffic.pick(&["visa", "amex"]), traffic.pick(&["POST /buy", "POST /gift"]));
            let order = format!(
                "{:08x}-1f2e-4c3d-8b4a-{:012x}",
                traffic.random() >> 32,
                traffic.random() >> 16
            );
            let message = format!("no card \"{card}\" for order {order} at 1:07");
            let charge =
                span("pay", "Charge").throws("java.lang.NullPointerException", &message, "");
            let hops = [("web", route), ("a", "handle"), ("b", "handle"), ("c", "handle")];
            let chain = hops.into_iter().flat_map(|(service, name)| through(service, name));
            call(
                chain.chain([(charge, NEW)]).collect(),
                &format!("web {route}"),
                1,
                traffic.pick(&["2.3", "2.4"]),
            );
        }
    }
    failures
}

/// The tenant `old` has a baseline, and `fresh` has none. Traces are split over two blocks and a head, with retries.
async fn shops() -> (Traffic, [(&'static str, Failures); 2]) {
    let traffic =
        Traffic::with(QuerierConfig { multitenancy_enabled: true, ..QuerierConfig::default() });
    let shops = [("old", -60), ("fresh", 0)].map(|(tenant, first_minute)| {
        let failures = fill(&traffic, first_minute);
        let mut spans = Vec::from_iter((0..).zip(traffic.pending.take()));
        spans.sort_by_cached_key(|(at, _)| if at % 5 == 0 { traffic.random() } else { 0 });
        (tenant, failures, Vec::from_iter(spans.into_iter().map(|(_, span)| span)))
    });
    for (from, to) in [(0, 5), (4, 9), (7, 10)] {
        traffic.flush().await;
        for (tenant, _, spans) in &shops {
            traffic.tenant.set(Some(tenant));
            traffic.append(&spans[from * spans.len() / 10..to * spans.len() / 10]);
        }
    }
    (traffic, shops.map(|(tenant, failures, _)| (tenant, failures)))
}

/// Each label with the sum of its weights.
fn sum_by(failures: &[&Failure], label: impl Fn(&Failure) -> &str) -> Vec<String> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    failures.iter().for_each(|failure| *sums.entry(label(failure)).or_default() += failure.weight);
    sums.iter().map(|(label, sum)| format!("{label} {sum}")).collect()
}

async fn check_group(traffic: &Traffic, group: &Value, failures: &[Failure]) {
    let mut all = Vec::from_iter(failures);
    all.sort_by_key(|failure| failure.span.start);
    let (baseline, window) =
        all.split_at(all.partition_point(|of| of.span.start < minute_start(0)));
    let sum = |part: &[&Failure]| part.iter().map(|failure| failure.weight).sum::<u64>();
    assert_eq!(row(group, "count baseline_count"), format!("{} {}", sum(window), sum(baseline)));
    let mut series = [0.0; 60];
    for failure in window {
        let minute = (failure.span.start - minute_start(0)) / MINUTE_NANOS;
        series[usize::try_from(minute).unwrap()] += failure.weight as f64;
    }
    assert_eq!(Vec::from_iter(items(&group["series"]).iter().map(number)), series);
    let seen = ["first_seen", "last_seen"]
        .map(|field| parse_timestamp(text(&group[field])).unwrap().0 / MILLI);
    assert_eq!(seen, [all[0], all[all.len() - 1]].map(|failure| failure.span.start / MILLI));
    assert_eq!(sorted(rows(&group["versions"], "version count")), sum_by(window, |of| of.version));
    let entry_points = sorted(rows(&group["entry_points"], "service operation count"));
    assert_eq!(entry_points, sum_by(window, |of| &of.entry_point));
    let ids =
        |failure: &&Failure| format!("{} {}", hex(&failure.span.trace_id), hex(&failure.span.id));
    let newest = Vec::from_iter(window.iter().rev().take(3).map(ids));
    assert_eq!(rows(&group["examples"], "trace_id span_id"), newest);
    let traces = sorted(all.iter().map(|failure| hex(&failure.span.trace_id)));
    assert_eq!(traffic.search(&group["query"], START - 3_600).await, traces, "{}", group["query"]);
}

#[tokio::test]
async fn groups_are_exact_in_heads_and_blocks() {
    let (traffic, shops) = shops().await;
    let mut ids = Vec::new();
    for _ in ["partly in the head", "in blocks"] {
        for (tenant, failures) in &shops {
            traffic.tenant.set(Some(tenant));
            let found = traffic.get_hour("/api/errors", &[]).await;
            let (groups, keys) = (items(&found["groups"]), rows(&found["groups"], KEY));
            assert_eq!(sorted(&keys), Vec::from_iter(failures.keys()));
            assert_eq!(keys[..2], [NEW, RISING]);
            for (group, key) in groups.iter().zip(&keys) {
                check_group(&traffic, group, &failures[key]).await;
            }
            let total: f64 = groups.iter().map(|group| number(&group["count"])).sum();
            assert_eq!(row(&found, "total groups_total sampled"), format!("{total} 5 false"));
            let trends =
                ["new true", "rising false", "steady false", "steady false", "steady false"];
            assert_eq!(rows(&found["groups"], "trend new"), trends);
            let brief = traffic.get_hour("/api/errors", &[("brief", &true)]).await;
            let mut expected = found["groups"].clone();
            for group in expected.as_array_mut().unwrap() {
                (group["versions"], group["entry_points"]) = (json!([]), json!([]));
            }
            assert_eq!(brief["groups"], expected);
            let growing = traffic.get_hour("/api/errors", &[("growing_only", &true)]).await;
            assert_eq!(items(&growing["groups"]), &groups[..2]);
            assert_eq!(row(&growing, "total groups_total"), row(&found, "total groups_total"));
            ids.push(BTreeMap::from_iter(rows(&found["groups"], "id").into_iter().zip(keys)));
        }
        traffic.flush().await;
    }
    assert!(ids.iter().all(|each| *each == ids[0] && each.len() == 5), "{ids:?}");
}

#[tokio::test]
async fn parameters_select_failures() {
    let (traffic, [(_, failures), _]) = shops().await;
    let errors =
        async |parameters: Parameters<'_>| traffic.get_hour("/api/errors", parameters).await;
    traffic.tenant.set(Some("old"));
    let mut everything = errors(&[]).await;
    assert_eq!(rows(&errors(&[("service", &"pay")]).await["groups"], KEY), [NEW]);
    for service in ["b", "p.y"] {
        assert!(items(&errors(&[("service", &service)]).await["groups"]).is_empty());
    }
    let gifts =
        errors(&[("q", &r#"{ name = "POST /gift" } | count() > 0 with(most_recent=true)"#)]).await;
    let count =
        failures[NEW].iter().filter(|failure| failure.entry_point == "web POST /gift").count();
    assert_eq!(rows(&gifts["groups"], "count"), [count.to_string()]);
    assert_eq!(traffic.search(&gifts["groups"][0]["query"], START).await.len(), count);
    everything["groups"].as_array_mut().unwrap().truncate(2);
    assert_eq!(errors(&[("limit", &2)]).await, everything);
    let (middle, earlier) = (END - 300, END - 600);
    let later = errors(&[
        ("service", &"pay"),
        ("start", &middle),
        ("baseline_start", &earlier),
        ("baseline_end", &middle),
    ])
    .await;
    assert_eq!(rows(&later["groups"], "count baseline_count trend"), ["10 10 steady"]);
    assert!(
        items(&errors(&[("start", &(START - 7_200)), ("end", &(START - 3_600))]).await["groups"])
            .is_empty()
    );

    traffic.tenant.set(Some("fresh"));
    let day = errors(&[("start", &(END - 86_400))]).await;
    assert_eq!(rows(&day["groups"], "trend"), ["new", "rising", "steady", "steady", "steady"]);
    assert_eq!(
        items(&day["groups"][0]["series"]).len() as f64 * number(&day["step_seconds"]),
        86_400.0
    );
    let both = number(&everything["total"]) + number(&errors(&[]).await["total"]);
    traffic.tenant.set(Some("old|fresh"));
    assert_eq!(number(&errors(&[]).await["total"]), both);
}
