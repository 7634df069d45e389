//! Prometheus' API as Grafana's data source calls it.

use axum::body::Body;
use clew_model::TenantId;
use clew_querier::{QuerierConfig, QueryConfig};
use http::{Request, StatusCode, header};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::cluster::{Cluster, NOW};
use crate::spans::{Span, child, root};

const API: &str = "/prometheus/api/v1";

/// In each of the last ten minutes as many requests, one of which fails. Each calls a database.
fn requests() -> Vec<Span> {
    let now = NOW.as_seconds();
    let start = now - now % 60 - 600;
    let mut spans = Vec::new();
    for number in 0..60 {
        let mut request = root(number + 1, start + number * 10 + 5);
        request.name = "GET /".to_owned();
        request.status = if number % 6 == 0 { 2 } else { 0 };
        let mut call = child(&request, 2);
        call.service = "shop";
        spans.extend([request, call]);
    }
    spans
}

async fn shop() -> Cluster {
    let cluster = Cluster::new(2);
    let (first, second): (Vec<Span>, Vec<Span>) =
        requests().into_iter().partition(|span| span.trace.is_multiple_of(2));
    cluster.append(0, &first);
    cluster.append(1, &second);
    cluster.shards[0].flush().await.unwrap();
    cluster
}

async fn form(cluster: &Cluster, path: &str, pairs: &[(&str, &str)]) -> (StatusCode, Value) {
    let encoded = |(name, value): &(&str, &str)| {
        format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC))
    };
    let body = pairs.iter().map(encoded).collect::<Vec<_>>().join("&");
    let request = Request::post(format!("{API}/{path}"))
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Body::from(body))
        .unwrap();
    let response = cluster.querier.router().oneshot(request).await.unwrap();
    let status = response.status();
    let body = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
    (status, serde_json::from_slice(&body).unwrap())
}

async fn ask(cluster: &Cluster, path: &str, pairs: &[(&str, &str)]) -> Value {
    let (status, answer) = form(cluster, path, pairs).await;
    assert_eq!((status, &answer["status"]), (StatusCode::OK, &json!("success")), "{answer}");
    assert_eq!(answer.get("warnings"), None);
    answer["data"].clone()
}

fn end() -> String {
    (NOW.as_seconds() / 60 * 60).to_string()
}

#[tokio::test]
async fn queries_are_answered_from_heads_and_blocks() {
    let cluster = shop().await;
    let calls = "sum by (status_code) (increase(traces_spanmetrics_calls_total{span_kind=\"SPAN_KIND_SERVER\"}[10m]))";
    let data = ask(&cluster, "query", &[("query", calls), ("time", &end())]).await;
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
    let data = ask(&cluster, "query_range", &range).await;
    let values = json!([[time - 300, "60"], [time - 150, "60"], [time, "60"]]);
    assert_eq!(data["result"], json!([{"metric": {}, "values": values}]));
    let edges = "sum by (client, server, connection_type) (increase(traces_service_graph_request_total[10m]))";
    let data = ask(&cluster, "query", &[("query", edges), ("time", &end)]).await;
    let labels = json!({"client": "shop", "connection_type": "database", "server": "postgres"});
    assert_eq!(data["result"], json!([{"metric": labels, "value": [time, "60"]}]));
}

#[tokio::test]
async fn what_grafana_asks_at_first_is_answered() {
    let cluster = shop().await;
    let health = ask(&cluster, "query", &[("query", "1+1"), ("time", "5")]).await;
    assert_eq!(health, json!({"resultType": "scalar", "result": [5, "2"]}));
    assert_eq!(ask(&cluster, "query_exemplars", &[("query", "test")]).await, json!([]));
    assert_eq!(ask(&cluster, "rules", &[]).await, json!({"groups": []}));
    assert_eq!(ask(&cluster, "status/buildinfo", &[]).await["version"], "2.24.0");
    let known = ask(&cluster, "metadata", &[("metric", "traces_spanmetrics_latency")]).await;
    assert_eq!(known["traces_spanmetrics_latency"][0]["type"], "histogram");
    let values = cluster.get(&format!("{API}/label/span_name/values")).await.json();
    assert_eq!(values["data"], json!(["GET /", "child 2"]));
    let limited = cluster.get(&format!("{API}/label/span_name/values?limit=1")).await.json();
    assert_eq!(limited["data"], json!(["GET /"]));
    assert_eq!(limited["warnings"], json!(["results truncated due to limit"]));
    let selector = "traces_spanmetrics_calls_total{span_kind=\"SPAN_KIND_CLIENT\"}";
    let series = ask(&cluster, "series", &[("match[]", selector)]).await;
    assert_eq!(series.as_array().unwrap().len(), 2, "{series}");
    let names = ask(&cluster, "labels", &[("match[]", "{client!=\"\"}")]).await;
    assert_eq!(names, json!(["__name__", "client", "connection_type", "le", "server"]));
}

#[tokio::test]
async fn exemplars_name_traces() {
    let cluster = shop().await;
    let query = "histogram_quantile(0.9, sum by (le) (rate(traces_spanmetrics_latency_bucket{service=\"shop\"}[5m])))";
    let series = ask(&cluster, "query_exemplars", &[("query", query)]).await;
    let labels = &series[0]["seriesLabels"];
    assert_eq!(labels["service"], "shop");
    assert_eq!(labels["__name__"], "traces_spanmetrics_latency_bucket");
    let exemplar = &series[0]["exemplars"][0];
    assert_eq!((exemplar["value"].as_str(), exemplar["timestamp"].is_number()), (Some("1"), true));
    let id = exemplar["labels"]["trace_id"].as_str().unwrap();
    assert_eq!(cluster.get(&format!("/api/traces/{id}")).await.status, StatusCode::OK);
}

#[tokio::test]
async fn errors_are_as_prometheus_has_them() {
    let query = QueryConfig { series_max: 1, ..QueryConfig::default() };
    let cluster = Cluster::with(1, QuerierConfig { query, ..QuerierConfig::default() });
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
        let (code, answer) = form(&cluster, path, &pairs).await;
        assert_eq!((code.as_u16(), &answer["errorType"]), (status, &json!(kind)), "{answer}");
        assert_eq!(answer["status"], "error");
        assert!(answer["error"].as_str().unwrap().contains(part), "{answer}");
    }
}

#[tokio::test]
async fn tenants_are_apart_and_partial_answers_say_so() {
    let config = QuerierConfig { multitenancy_enabled: true, ..QuerierConfig::default() };
    let cluster = Cluster::with(1, config);
    cluster.shards[0].append(&TenantId::parse("a").unwrap(), &requests(), false);
    let path = format!("{API}/query?query=sum(traces_spanmetrics_calls_total)");
    assert_eq!(cluster.get(&path).await.status, StatusCode::UNAUTHORIZED);
    let other = cluster.get_with(&path, &[("x-scope-orgid", "b")]).await.json();
    assert_eq!(other["data"]["result"], json!([]));
    let own = cluster.get_with(&path, &[("x-scope-orgid", "a|b")]).await.json();
    assert_eq!(own["data"]["result"][0]["value"][1], "120");
}
