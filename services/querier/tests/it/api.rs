//! The Tempo API as clients see it: response formats, status codes, parameters and tenants.

use std::io::Read as _;
use std::time::Duration;

use clew_model::otlp::encode_for_clients;
use clew_model::{TenantId, Trace};
use clew_proto::tempopb;
use clew_querier::{QuerierConfig, QueryConfig};
use clew_runtime::units::{ByteSize, HumanDuration};
use prost::Message;
use serde_json::json;

use crate::cluster::TestCluster;
use crate::spans::{SECOND, SpanDraft, child, encode_apart, root};

/// Three traces, each of a root and a child, a minute apart.
fn three_traces() -> Vec<Vec<SpanDraft>> {
    (1..=3).map(|n| vec![root(n, n * 60), child(&root(n, n * 60), 2)]).collect()
}

async fn shop_cluster(flushed: bool) -> TestCluster {
    let cluster = TestCluster::new(2);
    for (at, spans) in three_traces().iter().enumerate() {
        cluster.append(at % 2, spans);
    }
    if flushed {
        for shard in &cluster.shards {
            shard.flush().await.unwrap();
        }
    }
    cluster
}

#[tokio::test]
async fn health_and_version() {
    let cluster = TestCluster::new(1);
    let echo = cluster.get("/api/echo").await;
    assert_eq!((echo.status.as_u16(), echo.text()), (200, "echo\n"));
    let info = cluster.get("/api/status/buildinfo").await.json();
    let keys: Vec<&str> = info.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(keys, ["version", "revision", "branch", "buildDate", "buildUser", "goVersion"]);
    // Grafana streams searches from version 2.2.0, and metrics from 2.7.0.
    assert_eq!(info["version"], "2.7.0");
}

#[tokio::test]
async fn a_trace_in_all_its_forms() {
    for flushed in [false, true] {
        let cluster = shop_cluster(flushed).await;
        let v1 = cluster.get("/api/traces/2").await;
        assert_eq!(v1.status, 200);
        let batches = v1.json()["batches"].as_array().unwrap().clone();
        assert_eq!(batches.len(), 2);
        let span = &batches[0]["scopeSpans"][0]["spans"][0];
        assert_eq!(span["traceId"], "AAAAAAAAAAAAAAAAAAAAAg==");
        assert_eq!(span["name"], "GET /2");
        assert_eq!(span["kind"], "SPAN_KIND_SERVER");
        assert_eq!(span["startTimeUnixNano"], (120 * SECOND).to_string());
        let v2 = cluster.get("/api/v2/traces/00000000000000000000000000000002").await.json();
        assert_eq!(v2["trace"]["resourceSpans"], json!(batches));
        assert_eq!(v2.get("status"), None);
        let protobuf = [("accept", "application/protobuf")];
        let v1 = cluster.get_with("/api/traces/2", &protobuf).await;
        assert_eq!(v1.headers["content-type"], "application/protobuf");
        let trace =
            Trace::merge(Trace::decode(&encode_apart(&three_traces()[1])).unwrap()).unwrap();
        let mut expected = Vec::new();
        encode_for_clients(&trace, &mut expected).unwrap();
        assert_eq!(v1.body, expected);
        let v2 = cluster.get_with("/api/v2/traces/2", &protobuf).await;
        let v2 = tempopb::TraceByIdResponse::decode(v2.body.as_slice()).unwrap();
        assert_eq!((v2.trace, v2.status, v2.message.as_str()), (Some(expected.into()), 0, ""));
    }
}

#[tokio::test]
async fn a_trace_is_found_outside_of_the_requested_range() {
    let cluster = TestCluster::new(1);
    let parent = root(1, 60);
    let late = child(&parent, 2);
    let check = async |spans: usize| {
        let range = "start=90000&end=90060";
        for path in ["/api/traces/1", "/api/v2/traces/1"] {
            let found = cluster.get(&format!("{path}?{range}")).await;
            assert_eq!(found.text().matches("\"spanId\"").count(), spans, "{path}");
        }
        let outline = cluster.get(&format!("/api/v2/traces/1/outline?{range}")).await;
        assert_eq!(outline.json(), cluster.get("/api/v2/traces/1/outline").await.json());
        assert_eq!(cluster.get(&format!("/api/traces/2?{range}")).await.status, 404);
    };
    cluster.append(0, &[parent]);
    check(1).await;
    cluster.shards[0].flush().await.unwrap();
    check(1).await;
    // The span in the head must not hide the one in the block.
    cluster.append(0, &[late]);
    check(2).await;
}

#[tokio::test]
async fn a_missing_trace_is_404_in_v1_and_empty_in_v2() {
    let cluster = shop_cluster(true).await;
    let v1 = cluster.get("/api/traces/abc").await;
    let why = "trace not found: abc may have expired, been dropped by sampling or deleted, or not \
               have arrived yet";
    assert_eq!((v1.status.as_u16(), v1.text()), (404, why));
    let v2 = cluster.get("/api/v2/traces/abc").await;
    assert_eq!(v2.status, 200);
    assert_eq!(v2.json()["trace"], json!({}));
    let v2 = cluster.get_with("/api/v2/traces/abc", &[("accept", "application/protobuf")]).await;
    // An empty trace rather than none, because Go clients dereference the pointer.
    assert!(v2.body.starts_with(b"\x0a\x00"));
}

#[tokio::test]
async fn shared_span_ids_of_zipkin_are_told_apart() {
    let cluster = TestCluster::new(1);
    let server = root(1, 10);
    let client = SpanDraft { id: server.id, parent: 77u64.to_be_bytes(), ..child(&server, 2) };
    cluster.append(0, &[server, client]);
    let response = cluster.get_with("/api/traces/1", &[("accept", "application/protobuf")]).await;
    let trace = Trace::decode(&response.body.into()).unwrap().remove(0);
    let mut ids: Vec<_> = trace
        .spans
        .iter()
        .map(|span| clew_model::otlp::view::SpanView::parse(&span.bytes).unwrap().span())
        .collect();
    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), 2);
}

#[tokio::test]
async fn a_trace_over_the_size_limit_is_reported() {
    let query = QueryConfig { trace_bytes_max: ByteSize(150), ..QueryConfig::default() };
    let cluster = TestCluster::with(1, QuerierConfig { query, ..QuerierConfig::default() });
    let parent = root(1, 10);
    let spans: Vec<SpanDraft> = (2..20).map(|n| child(&parent, n)).collect();
    cluster.append(0, &spans);
    let v1 = cluster.get("/api/traces/1").await;
    assert_eq!(v1.status, 422);
    assert!(v1.text().contains("max bytes: 150"), "{}", v1.text());
    let v2 = cluster.get("/api/v2/traces/1").await;
    let v2 = v2.json();
    assert_eq!(v2["status"], "PARTIAL");
    assert!(v2["message"].as_str().unwrap().contains("max bytes: 150"));
    let shown = v2["trace"]["resourceSpans"].as_array().unwrap().len();
    assert!((1..18).contains(&shown), "{shown}");
}

#[tokio::test]
async fn a_search_returns_the_fields_that_grafana_reads() {
    for flushed in [false, true] {
        let cluster = shop_cluster(flushed).await;
        let response =
            cluster.search("{ .db.system = \"postgres\" && name =~ \"child.*\" }", "").await;
        assert_eq!(response.ids(), ["3", "2", "1"]);
        assert_eq!(response.partial(), None);
        let json = response.json();
        let set = json!({
            "spans": [{
                "spanID": "0000000000000bba",
                "name": "child 2",
                "startTimeUnixNano": (180 * SECOND).to_string(),
                "durationNanos": SECOND.to_string(),
                "attributes": [{"key": "db.system", "value": {"stringValue": "postgres"}}],
            }],
            "matched": 1,
        });
        assert_eq!(
            json["traces"][0],
            json!({
                "traceID": "3",
                "rootServiceName": "shop",
                "rootTraceName": "GET /3",
                "startTimeUnixNano": (180 * SECOND).to_string(),
                "durationMs": 1000,
                "spanSet": set,
                "spanSets": [set],
                "serviceStats": {"db": {"spanCount": 1}, "shop": {"spanCount": 1}},
            })
        );
        assert_eq!(json["metrics"]["completedJobs"], 1);
        assert_eq!(json["metrics"]["totalJobs"], 1);
    }
}

#[tokio::test]
async fn searches_are_newest_first_and_bounded() {
    for flushed in [false, true] {
        let cluster = shop_cluster(flushed).await;
        assert_eq!(cluster.search("{}", "&limit=2").await.ids(), ["3", "2"]);
        assert_eq!(cluster.search("{}", "&start=60&end=61").await.ids(), ["1"]);
        assert_eq!(cluster.search("{}", "&start=1&end=125").await.ids(), ["2", "1"]);
        assert_eq!(cluster.search("{ .http.status_code = 200 }", "&limit=1").await.ids(), ["3"]);
        assert!(cluster.search("{ .http.status_code = 500 }", "").await.ids().is_empty());
        assert!(cluster.search("{ false }", "").await.ids().is_empty());
        assert_eq!(cluster.search("{}", "&minDuration=2s").await.ids(), [""; 0]);
        assert_eq!(cluster.search("{}", "&maxDuration=2s&spss=0").await.ids(), ["3", "2", "1"]);
        assert_eq!(cluster.get("/api/search").await.ids(), ["3", "2", "1"]);
        let tags = "/api/search?tags=db.system%3Dpostgres%20http.status_code%3D200";
        assert_eq!(cluster.get(tags).await.ids().len(), 3);
        let legacy = cluster.get("/api/search?service.name=sho&limit=1").await;
        assert_eq!(legacy.ids(), ["3"]);
        assert_eq!(legacy.json()["traces"][0].get("spanSets"), None);
    }
}

#[tokio::test]
async fn a_search_in_protobuf() {
    let cluster = shop_cluster(true).await;
    let accept = [("accept", "application/protobuf, application/json")];
    let response = cluster.get_with("/api/search?limit=1", &accept).await;
    let response = tempopb::SearchResponse::decode(response.body.as_slice()).unwrap();
    assert_eq!(response.traces[0].trace_id, "3");
    assert_eq!(response.traces[0].duration_ms, 1_000);
}

#[tokio::test]
async fn names_and_values_of_attributes() {
    for flushed in [false, true] {
        let cluster = shop_cluster(flushed).await;
        let v2 = cluster.get("/api/v2/search/tags").await.json();
        let scopes = v2["scopes"].as_array().unwrap();
        let tags = |name: &str| {
            scopes.iter().find(|scope| scope["name"] == name).map(|scope| scope["tags"].clone())
        };
        assert_eq!(tags("span"), Some(json!(["db.system", "http.status_code"])));
        assert_eq!(tags("resource"), Some(json!(["service.name"])));
        assert_eq!(tags("intrinsic").unwrap().as_array().unwrap().len(), 25);
        let resource = cluster.get("/api/v2/search/tags?scope=resource").await.json();
        assert_eq!(resource["scopes"], json!([{"name": "resource", "tags": ["service.name"]}]));
        let intrinsic = cluster.get("/api/v2/search/tags?scope=intrinsic").await.json();
        assert_eq!(intrinsic["scopes"].as_array().unwrap().len(), 1);
        let v1 = cluster.get("/api/search/tags").await.json();
        assert_eq!(v1["tagNames"], json!(["db.system", "http.status_code", "service.name"]));

        let values = async |path: &str| cluster.get(path).await.json()["tagValues"].clone();
        let names = values("/api/v2/search/tag/resource.service.name/values").await;
        let text = |value: &str| json!({"type": "string", "value": value});
        assert_eq!(names, json!([text("db"), text("shop")]));
        let twice = values("/api/v2/search/tag/resource%252Eservice%252Ename/values").await;
        assert_eq!(twice, names);
        let limited = values("/api/v2/search/tag/.service.name/values?limit=1").await;
        assert_eq!(limited, json!([text("db")]));
        let filtered = values("/api/v2/search/tag/name/values?q=%7Bkind%3Dserver%7D").await;
        assert_eq!(filtered, json!([text("GET /1"), text("GET /2"), text("GET /3")]));
        let codes = values("/api/v2/search/tag/span.http.status_code/values").await;
        assert_eq!(codes, json!([{"type": "int", "value": "200"}]));
        let words = async |path: &str| {
            let values = values(path).await;
            let word = |value: &serde_json::Value| {
                assert_eq!(value["type"], "keyword");
                value["value"].as_str().unwrap().to_owned()
            };
            values.as_array().unwrap().iter().map(word).collect::<Vec<_>>().join(" ")
        };
        let kinds = "client consumer internal producer server unspecified";
        assert_eq!(words("/api/v2/search/tag/kind/values").await, kinds);
        assert_eq!(words("/api/v2/search/tag/span%253Astatus/values").await, "error ok unset");
        assert_eq!(words("/api/v2/search/tag/status/values?limit=1").await, "error");
        assert_eq!(values("/api/v2/search/tag/duration/values").await, json!([]));
        assert_eq!(values("/api/search/tag/service.name/values").await, json!(["db", "shop"]));
        assert_eq!(
            values("/api/search/tag/root.name/values").await,
            json!(["GET /1", "GET /2", "GET /3"])
        );
    }
}

#[tokio::test]
async fn wrong_requests_are_400_in_plain_text() {
    let cluster = shop_cluster(false).await;
    for (path, part) in [
        ("/api/traces/xyz", "position 1"),
        ("/api/traces/123456789012345678901234567890123", "128 bits"),
        ("/api/traces/1?start=5&end=5", "start"),
        ("/api/v2/traces/1?q=%7B%7D%7Ccount()%3E1", "invalid q"),
        ("/api/v2/traces/1?q=%7Btrue%7D&match_depth=-2", "invalid match_depth"),
        ("/api/search?q=%7B", "invalid TraceQL query: parse error at line 1, col"),
        ("/api/search?q=%7Bname%3D1%7D", "invalid TraceQL query"),
        ("/api/search?q=%7B%7D%20%7C%20rate()", "use /api/metrics/query_range"),
        ("/api/search?q=%7B%7D&tags=a%3Db", "tags and q"),
        ("/api/search?limit=0", "invalid limit"),
        ("/api/search?start=5", "start and end"),
        ("/api/search/tags?scope=spam", "invalid scope"),
        ("/api/v2/search/tags?end=5", "start and end"),
        ("/api/v2/search/tag/service/values", "please provide a valid tagName"),
        ("/api/v2/search/tag/span.%20/values", "please provide a valid tagName"),
        ("/api/metrics/query_range?q=%7B%7D%7Crate()&step=0", "invalid step"),
        ("/api/metrics/query?query=%7B%7D%7Crate()&start=9&end=9", "end must be greater"),
        ("/api/metrics/query_range?q=%7B%7D%7Crat()", "parse error at line 1, col 4"),
        ("/api/metrics/query?q=%7B%7D", "expected a metrics query"),
        ("/api/metrics/query_range?q=", "expected a metrics query"),
        ("/api/metrics/query", "expected a metrics query"),
    ] {
        let response = cluster.get(path).await;
        assert_eq!(response.status, 400, "{path}: {}", response.text());
        assert!(response.text().contains(part), "{path}: {}", response.text());
        assert_eq!(response.headers["content-type"], "text/plain; charset=utf-8");
    }
    assert_eq!(cluster.get("/api/v2/search/tag/a").await.status, 404);
    assert_eq!(cluster.get("/api/nothing").await.status, 404);
    assert_eq!(cluster.metric(r#"clew_querier_requests_total{code="400",route="search"}"#), 6);
}

#[tokio::test]
async fn tenants_are_isolated_unless_queried_together() {
    let config = QuerierConfig { multitenancy_enabled: true, ..QuerierConfig::default() };
    let cluster = TestCluster::with(2, config);
    let tenant = |name: &str| TenantId::parse(name).unwrap();
    cluster.shards[0].append(&tenant("a"), &[root(1, 60)], false);
    cluster.shards[0].append(&tenant("b"), &[root(2, 120)], false);
    cluster.shards[0].flush().await.unwrap();
    cluster.shards[1].append(&tenant("a"), &[root(3, 180)], false);
    cluster.shards[1].append(&tenant("b"), &[child(&root(3, 180), 2)], false);
    let get_as =
        async |path: &str, org: &str| cluster.get_with(path, &[("X-Scope-OrgID", org)]).await;
    assert_eq!(get_as("/api/search", "a").await.ids(), ["3", "1"]);
    assert_eq!(get_as("/api/search", "b").await.ids(), ["3", "2"]);
    assert_eq!(get_as("/api/search", "c").await.ids(), [""; 0]);
    assert_eq!(get_as("/api/traces/2", "a").await.status, 404);
    let both = get_as("/api/search", "b|a|b").await;
    assert_eq!(both.ids(), ["3", "2", "1"]);
    let joined = get_as("/api/traces/3", "a|b").await.json();
    assert_eq!(joined["batches"].as_array().unwrap().len(), 2);
    let values = get_as("/api/search/tag/service.name/values", "a|b").await.json();
    assert_eq!(values["tagValues"], json!(["db", "shop"]));
    let values = get_as("/api/search/tag/service.name/values", "a").await.json();
    assert_eq!(values["tagValues"], json!(["shop"]));
    let nobody = cluster.get("/api/search").await;
    assert_eq!((nobody.status.as_u16(), nobody.text()), (401, "no org id"));
    for bad in ["a/b", "a|", ".."] {
        assert_eq!(get_as("/api/search", bad).await.status, 400, "{bad}");
    }
}

#[tokio::test]
async fn responses_are_compressed_and_routes_have_the_prefix() {
    let config = QuerierConfig { http_api_prefix: "/tempo".to_owned(), ..QuerierConfig::default() };
    let cluster = TestCluster::with(1, config);
    cluster.append(0, &three_traces().concat());
    let response = cluster.get_with("/tempo/api/search", &[("accept-encoding", "gzip")]).await;
    assert_eq!(response.headers["content-encoding"], "gzip");
    let mut text = String::new();
    flate2::read::GzDecoder::new(response.body.as_slice()).read_to_string(&mut text).unwrap();
    assert!(text.starts_with("{\"traces\":[{\"traceID\":\"3\""), "{text}");
    let tag = cluster.get("/tempo/api/v2/search/tag/name/values").await;
    assert_eq!(tag.json()["tagValues"].as_array().unwrap().len(), 4);
    assert_eq!(cluster.get("/api/echo").await.status, 404);
    assert_eq!(cluster.get("/tempo/api/echo").await.text(), "echo\n");
}

#[tokio::test]
async fn queries_are_queued_and_time_out() {
    let config = QuerierConfig {
        concurrent_queries_max: 1,
        queued_queries_max: 1,
        query_timeout: HumanDuration::seconds(30),
        ..QuerierConfig::default()
    };
    let cluster = TestCluster::with_leader_wait(1, config, 3_600);
    cluster.append(0, &three_traces().concat());
    cluster.shards[0].unavailable.store(true, std::sync::atomic::Ordering::SeqCst);
    let first = cluster.get("/api/search");
    let second = cluster.get("/api/search");
    tokio::pin!(first, second);
    // The first waits for a leader, the second for the first.
    assert!(futures::poll!(&mut first).is_pending());
    assert!(futures::poll!(&mut second).is_pending());
    cluster.time.advance(Duration::from_secs(5));
    let third = cluster.get("/api/search").await;
    assert_eq!(third.status, 429);
    assert!(
        third.text().starts_with("job queue full: 1 queries are already waiting"),
        "{}",
        third.text()
    );
    // The first has taken five seconds so far, and the second is queued behind it.
    assert_eq!(third.headers["retry-after"], "10");
    cluster.time.advance(Duration::from_secs(31));
    assert_eq!(first.await.status, 504);
    assert_eq!(second.await.status, 504);
}

/// Trace n in two blocks, for n from 1 to 4; trace 4 is larger than the others.
async fn split_traces(fetched_bytes_max: u64) -> TestCluster {
    let query =
        QueryConfig { fetched_bytes_max: ByteSize(fetched_bytes_max), ..QueryConfig::default() };
    let cluster = TestCluster::with(1, QuerierConfig { query, ..QuerierConfig::default() });
    let roots: Vec<SpanDraft> = (1..=4).map(|n| root(n, n * 60)).collect();
    cluster.append_block(0, &roots).await;
    for (trace, root) in roots.iter().enumerate() {
        let children = if trace == 3 { 20 } else { 1 };
        let children: Vec<SpanDraft> = (2..2 + children).map(|n| child(root, n)).collect();
        cluster.append(0, &children);
    }
    cluster.shards[0].flush().await.unwrap();
    cluster
}

#[tokio::test]
async fn large_split_traces_are_evaluated_in_smaller_batches() {
    // Together, the traces exceed the limit of one fetch, but each one alone fits.
    let cluster = split_traces(4_000).await;
    let whole = split_traces(1 << 20).await.search("{ name = \"child 2\" }", "").await;
    let found = cluster.search("{ name = \"child 2\" }", "").await;
    assert_eq!(found.partial(), None);
    assert_eq!(found.ids(), ["4", "3", "2", "1"]);
    assert_eq!(found.json()["traces"], whole.json()["traces"]);

    let cluster = split_traces(600).await;
    let found = cluster.search("{ name = \"child 2\" }", "").await;
    assert_eq!(found.ids(), ["3", "2", "1"]);
    assert!(found.partial().unwrap().contains("trace 00000000000000000000000000000004"));
    let response = cluster.get("/api/traces/4").await;
    assert_eq!(response.status, 422);
    let response = cluster.get("/api/v2/traces/4").await;
    assert_eq!(response.json()["status"], "PARTIAL");
    assert_eq!(cluster.get("/api/traces/3").await.status, 200);
}
