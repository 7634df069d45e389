//! The web UI's files, and the endpoints that it needs in addition to Tempo's.

use axum::body::Body;
use axum::http::Request;
use clew_querier::QuerierConfig;
use serde_json::{Value, json};

use crate::cluster::TestCluster;
use crate::spans::{SECOND, child, root};

/// A trace of a root, its child, and a child of that.
fn chain(cluster: &TestCluster, trace: u64, at: u64) {
    let top = root(trace, at);
    let middle = child(&top, 2);
    let last = child(&middle, 3).failed();
    cluster.append(0, &[last, top, middle]);
}

#[tokio::test]
async fn the_page_names_the_files_that_are_there() {
    for prefix in ["", "/a/b"] {
        let config =
            QuerierConfig { http_api_prefix: prefix.to_owned(), ..QuerierConfig::default() };
        let cluster = TestCluster::with(1, config);
        let page = cluster.get(&format!("{prefix}/")).await;
        assert_eq!(
            (page.status.as_u16(), &page.headers["cache-control"]),
            (200, &"no-cache".parse().unwrap())
        );
        let text = page.text().to_owned();
        let files: Vec<&str> = text.split('"').filter(|part| part.starts_with("ui/")).collect();
        assert!(files.len() >= 3, "{files:?}");
        for file in files {
            let file = cluster.get(&format!("{prefix}/{file}")).await;
            assert_eq!(file.status, 200);
            assert!(file.headers["cache-control"].to_str().unwrap().contains("immutable"));
        }
        assert_eq!(cluster.get(&format!("{prefix}/ui/other/app.js")).await.status, 404);
        assert_eq!(cluster.get(&format!("{prefix}/other")).await.status, 404);
        if !prefix.is_empty() {
            assert_eq!(cluster.get("/").await.headers["location"], "a/b/");
            assert_eq!(cluster.get(prefix).await.headers["location"], "b/");
        }
    }
}

#[tokio::test]
async fn an_outline_has_the_shape_of_a_trace() {
    let cluster = TestCluster::new(1);
    chain(&cluster, 7, 60);
    let outline = cluster.get("/api/v2/traces/7/outline").await.json();
    let spans = &outline["spans"];
    assert_eq!(outline["startTimeUnixNano"], (60 * SECOND).to_string());
    assert_eq!((&outline["spanCount"], &spans["parent"]), (&json!(3), &json!([-1, 0, 1])));
    assert_eq!((&spans["status"], &spans["hidden"]), (&json!([0, 0, 2]), &json!([0, 0, 0])));
    let cut = cluster.get("/api/v2/traces/7/outline?limit=1").await.json();
    assert_eq!(cut["spans"]["hidden"], json!([2]));
    let below = spans["id"][1].as_str().unwrap();
    let part = cluster.get(&format!("/api/v2/traces/7/outline?below={below}")).await.json();
    assert_eq!(part["spans"]["parent"], json!([-2, 0]));
    assert_eq!(cluster.get("/api/v2/traces/8/outline").await.status, 404);
    for wrong in ["limit=0", "limit=x", "limit=1000001", "below=1", "below=0000000000000000"] {
        assert_eq!(cluster.get(&format!("/api/v2/traces/7/outline?{wrong}")).await.status, 400);
    }
}

#[tokio::test]
async fn a_search_comes_as_events_for_browsers() {
    let cluster = TestCluster::new(1);
    cluster.append(0, &[root(1, 60), root(2, 120)]);
    let events = [("accept", "text/event-stream"), ("accept-encoding", "gzip")];
    let found = cluster.get_with("/api/search", &events).await;
    assert_eq!(found.headers["content-type"], "text/event-stream");
    let last = found.text().trim_end().rsplit("\n\n").next().unwrap().to_owned();
    let response: Value = serde_json::from_str(last.strip_prefix("data: ").unwrap()).unwrap();
    assert_eq!(response["traces"], cluster.get("/api/search").await.json()["traces"]);
    let wrong = cluster.get_with("/api/search?q=%7Bx", &events).await;
    assert_eq!(wrong.status, 400, "{}", wrong.text());
}

async fn diff(cluster: &TestCluster, method: &str, body: Value) -> (u16, String) {
    let request = Request::builder().method(method).uri("/api/v2/traces/diff");
    let response = cluster.send(request.body(Body::from(body.to_string())).unwrap()).await;
    (response.status.as_u16(), response.text().to_owned())
}

#[tokio::test]
async fn a_difference_names_what_was_added_removed_and_changed() {
    let cluster = TestCluster::new(1);
    chain(&cluster, 1, 60);
    cluster.append(0, &[root(2, 120).name("GET /1").nanos(6 * SECOND)]);
    let diff_request = |base: &str, compare: &str| json!({ "base": { "traceId": base }, "compare": { "traceId": compare } });
    let (status, text) = diff(&cluster, "POST", diff_request("1", "2")).await;
    assert_eq!(status, 200, "{text}");
    let patch: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(patch["version"], "trace-patch-v0");
    assert_eq!(patch["removed"][1]["target"]["path"], json!([0, 0, 0]));
    assert_eq!(
        (&patch["stats"]["matchedSpans"], &patch["stats"]["addedSpans"]),
        (&json!(1), &json!(0))
    );
    assert_eq!(patch["modified"][0]["span"]["path"], json!([0]));
    let change = &patch["modified"][0]["changes"][0];
    assert_eq!(
        (&change["target"]["name"], &change["after"]),
        (&json!("duration_nanos"), &json!(6 * SECOND))
    );
    let (_, text) = diff(&cluster, "POST", diff_request("2", "1")).await;
    let back: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        back["added"][0]["target"],
        json!({ "type": "span", "parentPath": [0], "index": 0 })
    );
    assert_eq!(diff(&cluster, "GET", Value::Null).await.0, 405);
    assert_eq!(diff(&cluster, "POST", diff_request("1", "9")).await.0, 404);
    assert_eq!(diff(&cluster, "POST", json!({ "base": 1 })).await.0, 400);
}
