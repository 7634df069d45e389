//! Prometheus' API as Grafana's data source calls it.

use axum::body::Body;
use clew_model::TenantId;
use clew_querier::{QuerierConfig, QueryConfig};
use http::{Request, StatusCode, header};
use serde_json::{Value, json};

use crate::cluster::{NOW, Parameters, TestCluster, TestResponse, query_string};
use crate::spans::{SpanDraft, child, root};
use crate::traffic::{END, START, Traffic};

const API: &str = "/prometheus/api/v1";

/// Ten minutes with six requests each, one of which fails. Each request calls a database.
fn requests() -> Vec<SpanDraft> {
    let now = NOW.as_seconds();
    let start = now - now % 60 - 600;
    let mut spans = Vec::new();
    for number in 0..60 {
        let request = root(number + 1, start + number * 10 + 5).name("GET /");
        let request = request.failed_if(number % 6 == 0);
        let call = child(&request, 2).service("shop");
        spans.extend([request, call]);
    }
    spans
}

async fn shop_cluster() -> TestCluster {
    let cluster = TestCluster::new(2);
    let (first, second): (Vec<SpanDraft>, Vec<SpanDraft>) =
        requests().into_iter().partition(|span| span.trace().is_multiple_of(2));
    cluster.append(0, &first);
    cluster.append(1, &second);
    cluster.shards[0].flush().await.unwrap();
    cluster
}

async fn form(cluster: &TestCluster, path: &str, pairs: &[(&str, &str)]) -> (StatusCode, Value) {
    let body = query_string(&Vec::from_iter(pairs.iter().map(|(name, text)| (*name, text as _))));
    let request = Request::post(format!("{API}/{path}"))
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Body::from(body))
        .unwrap();
    let response = cluster.send(request).await;
    (response.status, serde_json::from_slice(&response.body).unwrap())
}

async fn post_ok(cluster: &TestCluster, path: &str, pairs: &[(&str, &str)]) -> Value {
    let (status, body) = form(cluster, path, pairs).await;
    assert_eq!((status, &body["status"]), (StatusCode::OK, &json!("success")), "{body}");
    assert_eq!(body.get("warnings"), None);
    body["data"].clone()
}

fn end() -> String {
    (NOW.as_seconds() / 60 * 60).to_string()
}

#[tokio::test]
async fn queries_are_answered_from_heads_and_blocks() {
    let cluster = shop_cluster().await;
    let calls = "sum by (status_code) (increase(traces_spanmetrics_calls_total{span_kind=\"SPAN_KIND_SERVER\"}[10m]))";
    let data = post_ok(&cluster, "query", &[("query", calls), ("time", &end())]).await;
    let time: u64 = end().parse().unwrap();
    assert_eq!(
        data,
        json!({"resultType": "vector", "result": [
            {"metric": {"status_code": "STATUS_CODE_ERROR"}, "value": [time, "10"]},
            {"metric": {"status_code": "STATUS_CODE_UNSET"}, "value": [time, "50"]},
        ]})
    );
    let (start, end) = ((time - 300).to_string(), end());
    let range = [("query", "sum(increase(traces_spanmetrics_calls_total[5m]))"), ("start", &start)];
    let range = [&range[..], &[("end", end.as_str()), ("step", "150")]].concat();
    let data = post_ok(&cluster, "query_range", &range).await;
    let values = json!([[time - 300, "60"], [time - 150, "60"], [time, "60"]]);
    assert_eq!(data["result"], json!([{"metric": {}, "values": values}]));
    let edges = "sum by (client, server, connection_type) (increase(traces_service_graph_request_total[10m]))";
    let data = post_ok(&cluster, "query", &[("query", edges), ("time", &end)]).await;
    let labels = json!({"client": "shop", "connection_type": "database", "server": "postgres"});
    let entry = json!({"client": "user", "connection_type": "virtual_node", "server": "shop"});
    let edges = [labels, entry].map(|labels| json!({"metric": labels, "value": [time, "60"]}));
    assert_eq!(data["result"], json!(edges));
}

#[tokio::test]
async fn grafanas_initial_requests_succeed() {
    let cluster = shop_cluster().await;
    let health = post_ok(&cluster, "query", &[("query", "1+1"), ("time", "5")]).await;
    assert_eq!(health, json!({"resultType": "scalar", "result": [5, "2"]}));
    assert_eq!(post_ok(&cluster, "query_exemplars", &[("query", "test")]).await, json!([]));
    assert_eq!(post_ok(&cluster, "rules", &[]).await, json!({"groups": []}));
    assert_eq!(post_ok(&cluster, "status/buildinfo", &[]).await["version"], "2.24.0");
    let known = post_ok(&cluster, "metadata", &[("metric", "traces_spanmetrics_latency")]).await;
    assert_eq!(known["traces_spanmetrics_latency"][0]["type"], "histogram");
    let values = cluster.get(&format!("{API}/label/span_name/values")).await.json();
    assert_eq!(values["data"], json!(["GET /", "child 2"]));
    let limited = cluster.get(&format!("{API}/label/span_name/values?limit=1")).await.json();
    assert_eq!(limited["data"], json!(["GET /"]));
    assert_eq!(limited["warnings"], json!(["results truncated due to limit"]));
    let selector = "traces_spanmetrics_calls_total{span_kind=\"SPAN_KIND_CLIENT\"}";
    let series = post_ok(&cluster, "series", &[("match[]", selector)]).await;
    assert_eq!(series.as_array().unwrap().len(), 2, "{series}");
    let names = post_ok(&cluster, "labels", &[("match[]", "{client!=\"\"}")]).await;
    assert_eq!(names, json!(["__name__", "client", "connection_type", "le", "server"]));
}

#[tokio::test]
async fn exemplars_name_traces() {
    let cluster = shop_cluster().await;
    let query = "histogram_quantile(0.9, sum by (le) (rate(traces_spanmetrics_latency_bucket{service=\"shop\"}[5m])))";
    let series = post_ok(&cluster, "query_exemplars", &[("query", query)]).await;
    let labels = &series[0]["seriesLabels"];
    assert_eq!(labels["service"], "shop");
    assert_eq!(labels["__name__"], "traces_spanmetrics_latency_bucket");
    let exemplar = &series[0]["exemplars"][0];
    assert_eq!((exemplar["value"].as_str(), exemplar["timestamp"].is_number()), (Some("1"), true));
    let id = exemplar["labels"]["trace_id"].as_str().unwrap();
    assert_eq!(cluster.get(&format!("/api/traces/{id}")).await.status, StatusCode::OK);
}

#[tokio::test]
async fn errors_have_the_format_of_prometheus() {
    let query = QueryConfig { series_max: Some(1), ..QueryConfig::default() };
    let cluster = TestCluster::with(1, QuerierConfig { query, ..QuerierConfig::default() });
    cluster.append(0, &requests());
    for (path, pairs, status, kind, part) in [
        ("query", vec![("query", "foo(")], 400, "bad_data", "invalid PromQL query"),
        ("query", vec![("query", "info(a)")], 400, "bad_data", "info() is not supported"),
        ("query", vec![], 400, "bad_data", "invalid query"),
        ("query_range", vec![("query", "1")], 400, "bad_data", "missing parameter: start"),
        ("series", vec![], 400, "bad_data", "invalid match[]"),
        (
            "query",
            vec![("query", "traces_spanmetrics_calls_total")],
            422,
            "execution",
            "more than 1 series",
        ),
    ] {
        let (code, body) = form(&cluster, path, &pairs).await;
        assert_eq!((code.as_u16(), &body["errorType"]), (status, &json!(kind)), "{body}");
        assert_eq!(body["status"], "error");
        assert!(body["error"].as_str().unwrap().contains(part), "{body}");
    }
}

#[tokio::test]
async fn tenants_are_isolated() {
    let config = QuerierConfig { multitenancy_enabled: true, ..QuerierConfig::default() };
    let cluster = TestCluster::with(1, config);
    cluster.shards[0].append(&TenantId::parse("a").unwrap(), &requests(), false);
    let path = format!("{API}/query?query=sum(traces_spanmetrics_calls_total)");
    assert_eq!(cluster.get(&path).await.status, StatusCode::UNAUTHORIZED);
    let other = cluster.get_with(&path, &[("x-scope-orgid", "b")]).await.json();
    assert_eq!(other["data"]["result"], json!([]));
    let own = cluster.get_with(&path, &[("x-scope-orgid", "a|b")]).await.json();
    assert_eq!(own["data"]["result"][0]["value"][1], "120");
}

/// Forty operations, each of which is the busiest in another minute.
async fn ranked(samples_max: usize, query: &str) -> TestResponse {
    let limits = QueryConfig { samples_max, ..QueryConfig::default() };
    let traffic = Traffic::with(QuerierConfig { query: limits, ..QuerierConfig::default() });
    for minute in 10..50 {
        let name = format!("GET /{minute}");
        traffic.add_many(3, || traffic.root("shop", minute).name(&name));
        traffic.add(traffic.root("shop", minute + 1).name(&name));
    }
    let range: Parameters<'_> =
        &[("query", &query), ("start", &START), ("end", &END), ("step", &60)];
    traffic.try_get(&format!("{API}/query_range"), range).await
}

#[tokio::test]
async fn a_ranking_with_too_many_values_gives_the_same_series_in_slices() {
    let rates = "sum by (span_name) (rate(traces_spanmetrics_calls_total[1m]))";
    let (few, many) = (2_600, 1_000_000);
    ranked(few, rates).await.assert_refused_values();
    for query in [format!("topk(1, {rates})"), format!("topk(1, {rates}) * (end() - start())")] {
        let whole = ranked(many, &query).await.complete_json();
        assert_eq!(whole["data"]["result"].as_array().unwrap().len(), 40, "{query}");
        assert_eq!(ranked(few, &query).await.complete_json(), whole, "{query}");
        // The result alone has too many.
        ranked(few / 2, &query).await.assert_refused_values();
    }
    // Raw counters begin with the range, so slices would have other values.
    ranked(few, "topk(1, traces_spanmetrics_calls_total)").await.assert_refused_values();
}

impl TestResponse {
    #[track_caller]
    fn assert_refused_values(&self) {
        assert_eq!(self.status, StatusCode::UNPROCESSABLE_ENTITY, "{}", self.text());
        assert!(self.text().contains(" values: "), "{}", self.text());
    }
}
