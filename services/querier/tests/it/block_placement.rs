//! Blocks divided among queriers: responses equal those of a single querier, even if peers are slow
//! or unavailable.

use std::convert::Infallible;
use std::time::Duration;

use clew_model::ErrorKind;
use clew_net::rpc::Channel;
use clew_runtime::ServiceError;
use http::{Request, Response};
use tonic::body::Body;
use tower::service_fn;

use crate::cluster::TestCluster;
use crate::spans::{child, root};

const TRACES: u64 = 24;

/// A cluster with [`TRACES`] traces in blocks of their own. Some are split over two blocks.
async fn cluster_with_blocks() -> TestCluster {
    let cluster = TestCluster::new(2);
    for n in 1..=TRACES {
        let at = usize::from(n % 2 == 0);
        let first = root(n, n * 60);
        cluster.append(at, std::slice::from_ref(&first));
        if n % 5 == 0 {
            cluster.shards[at].flush().await.unwrap();
            cluster.append(at, &[child(&first, 2)]);
        }
        cluster.shards[at].flush().await.unwrap();
    }
    cluster
}

/// Requests that cover every kind of leaf query on blocks.
const PATHS: [&str; 9] = [
    "/api/search?q=%7B%7D&limit=100",
    "/api/search?q=%7B%7D%20%3E%20%7B%7D",
    "/api/traces/5",
    "/api/traces/6",
    "/api/v2/search/tags",
    "/api/v2/search/tag/resource.service.name/values",
    "/api/search?q=%7Bname%3D%22no%20such%22%7D",
    "/api/metrics/query?q=%7B%7D%7Crate()by(name)&start=1&end=9999",
    "/api/metrics/query?q=%7B%7D%3E%7B%7D%7Csum_over_time(duration)&start=1&end=9999",
];

/// The responses to all [`PATHS`], without their metrics.
async fn responses(cluster: &TestCluster) -> Vec<serde_json::Value> {
    let mut responses = Vec::new();
    for path in PATHS {
        let response = cluster.get(path).await;
        assert_eq!(response.partial(), None, "{path}");
        let mut json = response.json();
        json.as_object_mut().unwrap().remove("metrics");
        responses.push(json);
    }
    responses
}

fn calls(cluster: &TestCluster, result: &str) -> u64 {
    cluster.metric(&format!("clew_querier_block_calls_total{{result=\"{result}\"}}"))
}

/// A querier that fails every call with this kind of error.
fn failing_peer(kind: ErrorKind) -> Channel {
    Channel::local(service_fn(move |_: Request<Body>| async move {
        let status = tonic::Status::from(ServiceError::new(kind, "test", "it fails"));
        Ok::<_, Infallible>(status.into_http())
    }))
}

/// A querier of a release that does not know the calls.
fn legacy_peer() -> Channel {
    Channel::local(service_fn(|_: Request<Body>| async {
        Ok::<_, Infallible>(tonic::Status::unimplemented("no such method").into_http())
    }))
}

/// A querier that never responds.
fn hanging_peer() -> Channel {
    Channel::local(service_fn(|_: Request<Body>| {
        std::future::pending::<Result<Response<Body>, Infallible>>()
    }))
}

#[tokio::test]
async fn all_coordinators_assign_a_block_to_the_same_querier() {
    let a = cluster_with_blocks().await;
    let (b, c, lonely) = (a.another_querier(), a.another_querier(), a.another_querier());
    a.share_blocks("a", &[("b", b.blocks()), ("c", c.blocks())]);
    b.share_blocks("b", &[("a", a.blocks()), ("c", c.blocks())]);
    c.share_blocks("c", &[("a", a.blocks()), ("b", b.blocks())]);
    let expected = responses(&lonely).await;
    assert_eq!(responses(&a).await, expected);
    assert!(calls(&a, "answered") > 0);
    assert_eq!((calls(&a, "failed"), calls(&a, "overtaken")), (0, 0));

    // Every block is in the cache of its querier by now, so the others need not read any.
    for other in [&b, &c] {
        let response = other.get(PATHS[0]).await.json();
        let reads = response["metrics"]["backendReads"].as_u64().unwrap_or(0);
        assert_eq!(reads, 0, "{}", response["metrics"]);
        assert_eq!(responses(other).await, expected);
    }
}

#[tokio::test]
async fn a_failing_peer_is_replaced_and_backed_off() {
    let a = cluster_with_blocks().await;
    let expected = responses(&a.another_querier()).await;
    for (name, channel) in [
        ("away", failing_peer(ErrorKind::Unavailable)),
        ("busy", failing_peer(ErrorKind::Overloaded)),
        ("broken", failing_peer(ErrorKind::Internal)),
        ("older", legacy_peer()),
    ] {
        let before = calls(&a, "failed");
        a.share_blocks("a", &[(name, channel)]);
        assert_eq!(responses(&a).await, expected, "{name}");
        assert_eq!(calls(&a, "failed"), before + 1, "{name} was left out after its failure");
        a.time.advance(Duration::from_secs(2));
        assert_eq!(responses(&a).await, expected, "{name}");
        assert_eq!(calls(&a, "failed"), before + 2, "{name} was asked again");
        a.time.advance(Duration::from_millis(1_500));
        assert_eq!(responses(&a).await, expected, "{name}");
        assert_eq!(calls(&a, "failed"), before + 2, "{name} is left out longer the second time");
    }
    assert_eq!(calls(&a, "answered"), 0);
}

/// Awaits `future` while advancing the clock, slowly enough for the worker threads to keep up.
pub(crate) async fn advance_clock_during<T>(a: &TestCluster, future: impl Future<Output = T>) -> T {
    let goes_on = async {
        loop {
            std::thread::sleep(Duration::from_millis(2));
            a.time.advance(Duration::from_millis(4));
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        outcome = future => outcome,
        () = goes_on => unreachable!("it goes on for ever"),
    }
}

#[tokio::test]
async fn a_querier_that_hangs_is_overtaken_and_left_out() {
    let a = cluster_with_blocks().await;
    a.share_blocks("a", &[("b", hanging_peer())]);
    let response = advance_clock_during(&a, a.get(PATHS[0])).await;
    assert_eq!((response.ids().len() as u64, response.partial()), (TRACES, None));
    let overtaken = calls(&a, "overtaken");
    assert!(overtaken >= 1);
    // The clock is stopped, so a query that waited for the peer now would never finish.
    assert_eq!(a.get(PATHS[0]).await.ids().len() as u64, TRACES);
    assert_eq!(calls(&a, "overtaken"), overtaken);
}

#[tokio::test]
async fn queries_beyond_the_hedge_budget_continue_once_the_peer_is_backed_off() {
    let a = cluster_with_blocks().await;
    a.share_blocks("a", &[("b", hanging_peer())]);
    // More than the burst of ten hedged calls.
    let queries = futures::future::join_all((0..40).map(|_| a.get(PATHS[0])));
    let replies = advance_clock_during(&a, queries).await;
    // All the hanging calls count as one failure, so the backoff is short.
    let b = a.another_querier();
    a.share_blocks("a", &[("b", b.blocks())]);
    a.time.advance(Duration::from_secs(20));
    a.get(PATHS[0]).await;
    assert!(calls(&a, "answered") > 0);
    assert!(replies.iter().all(|response| response.ids().len() as u64 == TRACES));
}

#[tokio::test]
async fn a_damaged_block_is_missing_whoever_reads_it() {
    let cluster = TestCluster::new(1);
    for n in 1..=8 {
        cluster.append(0, &[root(n, n * 60)]);
        let damaged = n == 3;
        cluster.shards[0].damages.store(damaged, std::sync::atomic::Ordering::SeqCst);
        cluster.shards[0].flush().await.unwrap();
    }
    // The other querier is assigned three quarters of the blocks.
    let other = cluster.another_querier();
    cluster
        .share_blocks("a", &[("b", other.blocks()), ("c", other.blocks()), ("d", other.blocks())]);
    let response = cluster.search("{}", "").await;
    assert_eq!(response.ids(), ["8", "7", "6", "5", "4", "2", "1"]);
    response.assert_lacks("block");
}

#[tokio::test]
async fn an_invalid_request_does_not_count_as_a_peer_failure() {
    let a = cluster_with_blocks().await;
    let b = a.another_querier();
    a.share_blocks("a", &[("b", b.blocks())]);
    let response = a.get("/api/search?q=%7B%201%20%2F%200%20%3D%201%20%7D").await;
    let alone = a.another_querier().get("/api/search?q=%7B%201%20%2F%200%20%3D%201%20%7D").await;
    assert_eq!((response.status, response.text()), (alone.status, alone.text()));
    assert_eq!(calls(&a, "failed"), 0);
}
