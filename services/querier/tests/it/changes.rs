//! Releases, and what appeared or vanished, in 50 minutes of traffic without any data before it.

use std::collections::BTreeMap;

use clew_model::otlp::view::kind;
use clew_model::time::{MINUTE_NANOS, parse_timestamp};
use clew_querier::QuerierConfig;
use serde_json::{Value, json};

use crate::spans::{MILLI, SpanDraft};
use crate::traffic::{
    END, Traffic, assert_near, items, minute_start, number, row, rows, sorted, text,
};

const PATH: &str = "/api/changes";

/// The traffic begins in this minute of the hour. The tests count minutes from there.
const FIRST_MINUTE: i64 = 10;
const BASE: u64 = END - 50 * 60;

/// Returns the durations that were sent, by operation and version.
fn fill(traffic: &Traffic) -> BTreeMap<String, Vec<u64>> {
    let mut durations: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for (minute, at) in (0..50).flat_map(|minute| (0..20).map(move |at| (minute, at))) {
        let request = |service, name: &str, ms: u64| {
            let nanos = ms * (800_000 + traffic.random() % 400_000);
            traffic.root(service, FIRST_MINUTE + minute).name(name).nanos(nanos)
        };
        let (version, ms) = if minute >= 30 { ("2.3", 200) } else { ("2.2", 20) };
        let in_prod = |span: SpanDraft| {
            span.resource("service.version", version).resource("deployment.environment", "prod")
        };
        let root = traffic.add(in_prod(request("cart", "GetCart", ms)));
        durations.entry(format!("GetCart {version}")).or_default().push(root.nanos);
        if minute >= 40 {
            traffic.add(in_prod(
                traffic.child(&root, "cart").name("GET").client().with("db.system", "redis"),
            ));
        }
        let staged = request("cart", "GetCart", 20).resource("service.version", "2.3");
        traffic.add(staged.resource("deployment.environment", "staging"));

        // The new version only gets more of the expensive requests.
        let (tag, exports) = if minute >= 20 { ("b", 16) } else { ("a", 2) };
        let (name, ms) = if at < exports { ("Export", 60) } else { ("Find", 5) };
        let search = traffic.add(request("search", name, ms).resource("container.image.tag", tag));
        durations.entry(format!("{name} {tag}")).or_default().push(search.nanos);

        let is_canary = minute >= 35 && at < 4;
        let image = format!("host:5000/mail:{}", if is_canary { "1.1" } else { "1.0" });
        let mail = request("mail", "Send", 8).failed_if(is_canary && at < 2);
        traffic.add(
            mail.resource("deployment.environment.name", "prod")
                .resource("container.image.name", image),
        );

        let (tag, ms) = if (10..15).contains(&minute) { ("5.1", 30) } else { ("5.0", 10) };
        traffic.add(
            request("ads", "Get", ms).resource("container.image.tags", json!(["latest", tag])),
        );

        for name in ["Get"].into_iter().chain((minute < 25).then_some("GetLegacy")) {
            traffic
                .add(request("twins", name, 5).resource("service.version", (at % 2).to_string()));
        }
        traffic.add(request(if minute < 25 { "fax" } else { "chat" }, "Send", 5));
        if minute % 20 == 10 && at == 0 {
            traffic.add(request("backup", "run", 5).kind(kind::INTERNAL));
        }
    }
    durations
}

/// Runs a check on the traffic in the head, and again in a block.
async fn in_head_and_block(check: impl AsyncFn(&Traffic, &BTreeMap<String, Vec<u64>>)) {
    let traffic = Traffic::new();
    let durations = fill(&traffic);
    check(&traffic, &durations).await;
    traffic.flush().await;
    check(&traffic, &durations).await;
}

fn minute_of(time: &Value) -> f64 {
    let nanos = parse_timestamp(text(time)).unwrap().0.cast_signed()
        - minute_start(FIRST_MINUTE).cast_signed();
    nanos as f64 / MINUTE_NANOS as f64
}

/// Some fields of each item, and the minute in the field `time`.
fn timed_rows(list: &Value, fields: &str, time: &str) -> Vec<String> {
    items(list)
        .iter()
        .map(|item| format!("{} at {}", row(item, fields), minute_of(&item[time])))
        .collect()
}

fn releases(found: &Value) -> Vec<String> {
    timed_rows(
        &found["releases"],
        "service environment previous_version version share verdict",
        "since",
    )
}

#[tokio::test]
async fn releases_are_found_by_version_and_by_image_tag() {
    in_head_and_block(async |traffic, durations| {
        let found = traffic.get(PATH, &[]).await;
        let expected = [
            "mail prod 1.0 1.1 0.2 more_errors at 35",
            "cart prod 2.2 2.3 1 slower at 30",
            "search - a b 1 same at 20",
            "ads - 5.1 5.0 1 faster at 15",
            "ads - 5.0 5.1 0 slower at 10",
        ];
        assert_eq!(releases(&found), expected);
        let expected = [
            "resource.container.image.name false",
            "resource.service.version false",
            "resource.container.image.tag false",
            "resource.container.image.tags true",
            "resource.container.image.tags false",
        ];
        assert_eq!(rows(&found["releases"], "attribute rollback"), expected);
        let [mail, cart, search] = [0, 1, 2].map(|at| &found["releases"][at]);
        let first = minute_of(&found["start"]);
        let shares = (0..).map(|step| first + f64::from(step)).take_while(|minute| *minute < 50.0);
        let shares =
            shares.map(|minute| (minute >= 0.0).then_some(if minute < 35.0 { 0.0 } else { 0.2 }));
        let shares = Vec::from_iter(shares);
        assert_eq!(
            Vec::from_iter(items(&mail["series"]).iter().map(Value::as_f64))[..shares.len()],
            shares
        );
        assert_eq!(
            row(&mail["operations"][0], "old/requests old/errors new/requests new/errors"),
            "240 0 60 30"
        );
        for (release, side, key) in [
            (cart, "old", "GetCart 2.2"),
            (cart, "new", "GetCart 2.3"),
            (search, "new", "Export b"),
        ] {
            let (stats, sent) = (&release["operations"][0][side], sorted(&durations[key]));
            assert_eq!(number(&stats["requests"]), sent.len() as f64);
            for (field, percent) in [("p50_ms", 50), ("p99_ms", 99)] {
                assert_near(
                    &stats[field],
                    *sent[sent.len() * percent / 100] as f64 / MILLI as f64,
                    0.03,
                );
            }
        }
    })
    .await;
}

#[tokio::test]
async fn what_appeared_or_vanished_is_listed_once() {
    in_head_and_block(async |traffic, _| {
        let found = traffic.get(PATH, &[]).await;
        let listed = |name: &str| {
            sorted(timed_rows(&found[name], "caller operation service change per_minute", "at"))
        };
        assert_eq!(listed("services"), ["- - chat appeared 20 at 25", "- - fax vanished 20 at 25"]);
        assert_eq!(listed("dependencies"), ["cart - redis appeared 20 at 40"]);
        assert_eq!(
            listed("operations"),
            ["- GET cart appeared 20 at 40", "- GetLegacy twins vanished 20 at 25"]
        );
    })
    .await;
}

#[tokio::test]
async fn the_service_the_window_and_the_baseline_can_be_chosen() {
    in_head_and_block(async |traffic, _| {
        let totals = "releases_total services_total dependencies_total operations_total";
        assert_eq!(row(&traffic.get(PATH, &[("service", &"cart")]).await, totals), "1 0 1 1");
        let late = BASE + 42 * 60;
        let found = traffic.get_hour(PATH, &[("start", &late)]).await;
        assert_eq!(row(&found, "services dependencies operations"), "[] [] []");
        // These began before the range, and are still worse.
        assert_eq!(
            rows(&found["releases"], "service verdict"),
            ["mail more_errors", "cart slower"]
        );
        let found = traffic
            .get_hour(
                PATH,
                &[
                    ("start", &late),
                    ("baseline_start", &BASE),
                    ("baseline_end", &(BASE + 600)),
                    ("service", &"cart"),
                ],
            )
            .await;
        assert_eq!(releases(&found), ["cart prod 2.2 2.3 1 slower at 42"]);
        let found = traffic.get(PATH, &[("since", &"5h"), ("service", &"cart")]).await;
        assert_eq!(row(&found, "step_seconds releases_total releases/0/verdict"), "120 1 slower");
    })
    .await;
}

#[tokio::test]
async fn each_operation_of_a_release_has_the_query_for_its_requests() {
    in_head_and_block(async |traffic, _| {
        let found = traffic.get(PATH, &[]).await;
        assert_eq!(rows(&found["releases"], "verdict_text")[2], "no clear difference");
        for operation in items(&found["releases"]).iter().flat_map(|of| items(&of["operations"])) {
            let spans = &operation["spans"];
            assert_eq!(spans["count"], operation["new"]["requests"], "{operation}");
            let query = format!("{} | count_over_time()", text(&spans["q"]));
            let counted = traffic
                .get(
                    "/api/metrics/query",
                    &[("q", &query), ("start", &spans["start"]), ("end", &spans["end"])],
                )
                .await;
            assert_eq!(number(&counted["series"][0]["value"]), number(&spans["count"]), "{query}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_canary_that_is_older_than_the_baseline_is_found() {
    // The hour of the tests begins at half past, so the canary begins with an hour.
    const RELEASED: i64 = -210;
    // With many spans, `releases_only` screens the services in longer steps first.
    let traffic = Traffic::with(QuerierConfig { estimate_above_spans: 1, ..Default::default() });
    for (minute, at) in (-450..60).flat_map(|minute| (0..5).map(move |at| (minute, at))) {
        let (version, ms) = if minute >= RELEASED && at == 0 { ("2", 100) } else { ("1", 20) };
        traffic.add(traffic.root("cart", minute).ms(ms).resource("service.version", version));
        let twin = traffic.root("twins", minute);
        traffic.add(twin.resource("service.version", (at % 2).to_string()));
    }
    traffic.flush().await;
    for releases_only in [false, true] {
        let found = traffic
            .get_hour(PATH, &[("start", &(END - 600)), ("releases_only", &releases_only)])
            .await;
        let expected = format!("cart - 1 2 0.2 slower at {}", RELEASED - FIRST_MINUTE);
        assert_eq!(releases(&found), [expected]);
        let compared = &found["releases"][0]["operations"][0];
        assert_eq!(row(compared, "old/requests new/requests spans/count"), "280 70 70");
    }
}

#[tokio::test]
async fn a_diagnosis_names_the_release() {
    in_head_and_block(async |traffic, _| {
        let (start, end) = (BASE + 30 * 60, BASE + 40 * 60);
        let found = traffic
            .get("/api/diagnose", &[("start", &start), ("end", &end), ("about", &"latency")])
            .await;
        assert_eq!(
            row(&found["causes"][0]["release"], "service version previous_version"),
            "cart 2.3 2.2"
        );
        assert!(text(&found["verdict"]).contains("after release 2.3"), "{}", found["verdict"]);
    })
    .await;
}

#[tokio::test]
async fn bad_parameters_are_refused_with_the_cause() {
    let traffic = Traffic::new();
    for (name, value, cause) in [
        ("start", "soon", "invalid start"),
        ("baseline_start", "1", "baseline_end"),
        ("since", "32d", "31 days"),
    ] {
        traffic.assert_refused(PATH, &[(name, &value)], cause).await;
    }
}
