//! Streaming responses, which deliver results while a query is still running.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use clew_net::rpc::Channel;
use clew_proto::tempopb::streaming_querier_client::StreamingQuerierClient;
use clew_proto::tempopb::{QueryInstantRequest, QueryRangeRequest, SearchMetrics};
use clew_querier::QuerierConfig;
use clew_runtime::units::HumanDuration;
use http::Request;
use tokio::sync::Semaphore;
use tonic::body::Body;
use tower::{ServiceExt, service_fn};

use crate::block_placement::advance_clock_during;
use crate::cluster::TestCluster;
use crate::spans::{SECOND, root};

/// More blocks than two queriers read in one round.
const BLOCKS: u64 = 300;
const AT_ONCE: f64 = 256.0;

/// A querier that serves the first call, and blocks the others until `go` has a permit.
fn pausing_peer(other: Channel, go: Arc<Semaphore>) -> Channel {
    let asked = Arc::new(AtomicUsize::new(0));
    Channel::local(service_fn(move |request: Request<Body>| {
        let (other, asked, go) = (other.clone(), Arc::clone(&asked), Arc::clone(&go));
        async move {
            if asked.fetch_add(1, Ordering::SeqCst) > 0 {
                drop(go.acquire().await.unwrap());
            }
            Ok::<_, Infallible>(other.oneshot(request).await.unwrap())
        }
    }))
}

fn is_done(metrics: Option<&SearchMetrics>) -> bool {
    let SearchMetrics { completed_jobs, total_jobs, .. } = *metrics.unwrap();
    assert!(completed_jobs <= total_jobs);
    total_jobs > 0 && completed_jobs == total_jobs
}

#[tokio::test]
async fn series_grow_while_a_metrics_query_is_running() {
    let config = QuerierConfig {
        hedge_after: HumanDuration(Duration::from_secs(3_600)),
        ..QuerierConfig::default()
    };
    let a = TestCluster::with(1, config);
    for n in 1..=BLOCKS {
        a.append_block(0, &[root(n, n * 60)]).await;
    }
    let b = a.another_querier();
    let mut client = StreamingQuerierClient::new(Channel::local(a.querier.server()));
    // Rollups cannot answer this condition, so the blocks are scanned.
    let (query, end) = ("{ duration < 1000h } | count_over_time()".to_owned(), 100_000 * SECOND);

    let go = Arc::new(Semaphore::new(0));
    a.share_blocks("a", &[("b", pausing_peer(b.blocks(), Arc::clone(&go)))]);
    let request = QueryInstantRequest { query: query.clone(), start: SECOND, end };
    let mut stream = client.metrics_query_instant(request).await.unwrap().into_inner();
    let mut counts = Vec::new();
    while let Some(message) = advance_clock_during(&a, stream.message()).await.unwrap() {
        let count = message.series.first().map(|series| series.value);
        assert!(is_done(message.metrics.as_ref()) || count != Some(BLOCKS as f64));
        counts.extend(count);
        // Each message has the full result so far, because clients only show the last one.
        if counts.len() == 2 {
            go.add_permits(1);
        }
    }
    assert_eq!((counts[0], counts[1]), (AT_ONCE, AT_ONCE));
    assert_eq!(counts.last(), Some(&(BLOCKS as f64)));

    let go = Arc::new(Semaphore::new(0));
    a.share_blocks("a", &[("b", pausing_peer(b.blocks(), Arc::clone(&go)))]);
    let step = end - SECOND;
    let request = QueryRangeRequest { query, start: SECOND, end, step, ..Default::default() };
    let mut stream = client.metrics_query_range(request).await.unwrap().into_inner();
    let mut found = Vec::new();
    while let Some(message) = advance_clock_during(&a, stream.message()).await.unwrap() {
        for series in message.series {
            found.push((series.samples[0].value, series.exemplars.len()));
            go.add_permits(1);
        }
    }
    // Clients keep all exemplars that they receive, so only the final message has any.
    assert_eq!(found[0], (AT_ONCE, 0));
    let (count, exemplars) = *found.last().unwrap();
    assert!(count == BLOCKS as f64 && exemplars > 0, "{found:?}");
}
