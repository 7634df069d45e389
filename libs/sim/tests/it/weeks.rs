//! Weeks of a large cluster, with few traces in each block. Every request to the bucket takes one
//! virtual second, so the seconds of a query are its sequential round trips.

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "it reports real durations")]

mod cluster;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use clew_catalog::*;
use clew_compactor::{CompactorConfig, TraceIndexer};
use clew_metastore_client::MetastoreClient;
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::metastore_service_server::MetastoreServiceServer;
use clew_querier::{Querier, QuerierConfig, QuerierDeps, VersionInfo};
use clew_runtime::units::HumanDuration;
use clew_runtime::{Deps, Process, Rng};
use clew_storage::Bucket;
use clew_storage::simulated::StorageFaultRates;
use tower::ServiceExt;

use self::cluster::{EmptyHeads, SECOND, TestCluster, trace_id};

const DAY: u64 = 86_400 * SECOND;
const HOUR: u64 = 3_600 * SECOND;

/// Late in a day, when that day has the most indexes.
const NOW: u64 = 20_000 * DAY + 22 * HOUR;

/// The most flushes that wait for a merge.
const FLUSHES: u64 = 23;

#[test]
fn three_days_of_six_shards() {
    run(6, 3, 20);
}

/// A million spans per second: 24 flushes of 100,000 spans make three blocks.
#[test]
#[ignore = "make bench-weeks"]
fn two_weeks_of_96_shards() {
    run(96, 14, 375);
}

fn run(shards: u32, days: u64, merges_per_day: u64) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    // A process computes in this thread, so that virtual time stands still meanwhile.
    let process = Process::new(Rng::seeded(1));
    let scenario = Box::pin(measure(shards, days, merges_per_day));
    let result = runtime.block_on(async { process.spawn(scenario).await });
    assert!(result.is_ok() && process.panicked().is_none(), "{:?}", process.panicked());
}

fn metastore(cluster: &TestCluster) -> Channel {
    let server = MetastoreServiceServer::new(cluster.clone());
    Channel::local(server.max_encoding_message_size(MESSAGE_BYTES_MAX))
}

fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = work();
    println!("{what}: {:?}", began.elapsed());
    result
}

struct QueryCost {
    body: String,
    reads: u64,
    round_trips: u64,
}

struct TestQuerier {
    querier: Querier,
    deps: Deps,
}

impl TestQuerier {
    async fn start(cluster: &TestCluster) -> TestQuerier {
        let deps = Deps::system(2);
        let parts = QuerierDeps {
            metastore: metastore(cluster),
            shards: Arc::new(EmptyHeads),
            bucket: Bucket::simulated(&cluster.store, "querier", &deps),
            version: VersionInfo::default(),
            http_client: None,
        };
        let query_timeout = HumanDuration::seconds(86_400);
        let config = QuerierConfig { query_timeout, ..QuerierConfig::default() };
        let (querier, began) = (config.build(deps.clone(), parts).unwrap(), Instant::now());
        querier.preload_catalog().await.unwrap();
        println!("start of a querier: {:?}", began.elapsed());
        TestQuerier { querier, deps }
    }

    fn reads(&self) -> u64 {
        let text = self.deps.metrics.render().unwrap();
        let lines = text.lines().filter(|line| line.starts_with("clew_storage_requests_total"));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    }

    async fn get(&self, what: &str, path: &str) -> QueryCost {
        let (before, began, real) = (self.reads(), tokio::time::Instant::now(), Instant::now());
        let request = http::Request::get(path).body(Body::empty()).unwrap();
        let response = self.querier.router().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let body = String::from_utf8_lossy(&body).into_owned();
        assert!(parts.status.is_success(), "{what}: {body}");
        assert_eq!(parts.headers.get("x-clew-partial"), None, "{what}");
        let (reads, round_trips) = (self.reads() - before, began.elapsed().as_secs());
        println!("{what}: {reads} reads, {round_trips} round trips, {:?}", real.elapsed());
        QueryCost { body, reads, round_trips }
    }

    async fn look_up(&self, what: &str, id: TraceId, spans: usize) -> QueryCost {
        let cost = self.get(what, &format!("/api/v2/traces/{id}")).await;
        assert_eq!(cost.body.matches("\"spanId\"").count(), spans, "{what}: {}", cost.body);
        cost
    }
}

fn set_latency(cluster: &TestCluster, delay: Duration) {
    let rates = StorageFaultRates { delay_min: delay, delay_max: delay, ..StorageFaultRates::NONE };
    cluster.store.set_fault_rates(rates);
}

async fn index(cluster: &TestCluster, indexer: &mut TraceIndexer, id: TraceId) {
    set_latency(cluster, Duration::ZERO);
    for shard in cluster.candidate_shards(id) {
        while indexer.index_shard(shard).await.unwrap() {}
    }
    set_latency(cluster, Duration::from_secs(1));
}

fn indexes(cluster: &TestCluster) -> Vec<(String, u64)> {
    let all = cluster.store.sizes().into_iter();
    all.filter(|(key, _)| key.starts_with(TraceIndexKey::PREFIX)).collect()
}

async fn measure(shards: u32, days: u64, merges_per_day: u64) {
    let (cluster, deps, wanted) = (TestCluster::new(shards), Deps::system(2), trace_id(1, 0));
    let candidates = cluster.candidate_shards(wanted);
    let home = *candidates.first().unwrap();
    let catalog = MetastoreClient::new(metastore(&cluster), deps.clock.clone());
    let bucket = Bucket::simulated(&cluster.store, "compactor", &deps);
    let config = CompactorConfig { cpu_share: 1.0, ..CompactorConfig::default() };
    let mut indexer = TraceIndexer::new(&config, &deps, catalog.clone(), bucket);
    let (merges, mut traces, mut recent) = (days * merges_per_day, 0, 0);
    let mut new_trace = |third| {
        traces += 1;
        trace_id(third, traces)
    };
    for merge in 0..merges {
        let at = NOW - (merges - merge) * (DAY / merges_per_day);
        for shard in (0..shards).map(ShardId) {
            let is_read = candidates.contains(&shard) || at + 2 * HOUR > NOW;
            let mut ids = [0, 1, 2].map(|third| Vec::from_iter(is_read.then(|| new_trace(third))));
            // The trace continues a day later.
            if shard == home && [1, merges_per_day + 1].contains(&merge) {
                ids[1].push(wanted);
            }
            recent += if at - SECOND > NOW - HOUR { 3 } else { 0 };
            cluster.merge(shard, &ids, at);
        }
        // The indexes of the last day grow as they do in operation.
        if at >= NOW / DAY * DAY {
            index(&cluster, &mut indexer, wanted).await;
        }
    }
    for flush in 0..FLUSHES {
        for shard in (0..shards).map(ShardId) {
            cluster.flush(shard, &[new_trace(0)], NOW - (FLUSHES - flush) * SECOND);
            recent += 1;
        }
        index(&cluster, &mut indexer, wanted).await;
    }
    let state = cluster.catalog.read(CatalogState::clone);
    println!(
        "{} objects, {} indexes in three shards",
        state.objects().len(),
        indexes(&cluster).len()
    );
    assert_eq!(catalog.view(None).await.unwrap(), state.view(&[]));
    measure_metastore(&state, days);

    let querier = TestQuerier::start(&cluster).await;
    let cold = querier.look_up("trace by ID, cold", wanted, 2).await;
    assert!(cold.reads <= 3 * (days + 20) && cold.round_trips <= 4);
    // No index covers a late span.
    cluster.flush(home, &[wanted], NOW - SECOND);
    querier.look_up("trace by ID after a flush", wanted, 3).await;
    let range = format!("start={}&end={}", (NOW - HOUR) / SECOND, NOW / SECOND);
    let path = format!("/api/search?q=%7Bname%3D%22op-{wanted}%22%7D&{range}");
    let search = querier.get("selective search, last hour", &path).await;
    assert_eq!(search.body.matches("\"traceID\"").count(), 1, "{}", search.body);
    measure_rates(&cluster, recent + 1).await;

    // The first index of a shard is that of its flushes, and the next ones are of days.
    let damaged: Vec<_> = indexes(&cluster).into_iter().take(2).collect();
    for (key, size) in &damaged {
        cluster.store.insert(key, vec![7; usize::try_from(*size).unwrap()].into());
    }
    TestQuerier::start(&cluster).await.look_up("with damaged indexes", wanted, 3).await;
    assert!(indexes(&cluster).iter().all(|index| !damaged.contains(index)));
    index(&cluster, &mut indexer, wanted).await;
    let repaired = TestQuerier::start(&cluster).await.look_up("repaired", wanted, 3).await;
    assert!(repaired.reads <= cold.reads + 6);

    let (view, tenant) = (state.view(&[]), TenantId::single());
    for shard in candidates {
        let blocks = view.shard_blocks(&tenant, shard).map(|(o, _)| o.key);
        for objects in blocks.collect::<Vec<_>>().chunks(1_000) {
            let drop = DropBlocks { objects: objects.to_vec(), blocks: Vec::new() };
            cluster.catalog.propose(drop, UnixNanos(NOW)).unwrap();
        }
    }
    index(&cluster, &mut indexer, wanted).await;
    querier.look_up("after retention", wanted, 1).await;
    assert!(indexes(&cluster).len() <= 1, "only the late flush is left");
    let current = cluster.catalog.read(|state| state.view(&[]));
    let known = Some(Arc::new(view));
    assert_eq!(*catalog.current_view(Default::default(), known).await.unwrap(), current);
}

/// Asks for the rate of the last hour, which has this many `spans`, in both query languages.
async fn measure_rates(cluster: &TestCluster, spans: u32) {
    let cold = async |what: &str, path: String| {
        let cost = TestQuerier::start(cluster).await.get(what, &path).await;
        serde_json::from_str::<serde_json::Value>(&cost.body).unwrap()
    };
    // The first step ends at `start`.
    let (start, end) = ((NOW - HOUR) / SECOND + 60, NOW / SECOND);
    let path =
        format!("/api/metrics/query_range?q=%7B%7D%7Crate()&start={start}&end={end}&step=60s");
    let traceql = cold("rate in TraceQL, last hour", path).await;
    let samples = traceql["series"][0]["samples"].as_array().unwrap();
    let sum: f64 = samples.iter().filter_map(|sample| sample["value"].as_f64()).sum();
    assert!((sum * 60.0 - f64::from(spans)).abs() < 1e-6, "{spans} spans: {traceql}");

    let query = "sum(rate(traces_spanmetrics_calls_total%5B1h%5D))";
    let path = format!("/prometheus/api/v1/query?query={query}&time={end}");
    let promql = cold("rate in PromQL, last hour", path).await;
    let rate: f64 = promql["data"]["result"][0]["value"][1].as_str().unwrap().parse().unwrap();
    assert!((rate * 3_600.0 - f64::from(spans)).abs() < 1e-6, "{spans} spans: {promql}");
}

fn measure_metastore(state: &CatalogState, days: u64) {
    let copy = timed("snapshot, while commands wait", || state.clone());
    let bytes = timed("snapshot, encoding", || copy.encode());
    println!("snapshot: {} bytes", bytes.len());
    let decoded = timed("snapshot, decoding", || CatalogState::decode(&bytes).unwrap());
    assert!(decoded.objects().eq(state.objects()));
    // As in production, flushes are small enough to be merged, and merged blocks are not.
    let options = CompactionOptions {
        fan_in: 24,
        input_bytes_max: 20_000,
        levels: 2,
        window: Duration::from_nanos(DAY),
        settle: Duration::from_secs(600),
        own_object_bytes: 1 << 20,
        retention: Retention { age: Some(Duration::from_nanos(days * DAY)), bytes: None },
        rollups: None,
        sampling: SamplingAges::default(),
        lease: Duration::from_secs(60),
        deletion_delay: Duration::ZERO,
        grace: Duration::ZERO,
        horizon: Duration::from_nanos(HOUR),
    };
    let now = UnixNanos(NOW);
    timed("planning a job, first time", || state.plan_job(&options, now));
    let job = timed("planning a job", || state.plan_job(&options, now)).unwrap();
    assert!(job.level == 1 && job.inputs.iter().all(|key| key.flushed().is_some()));
    let drops = timed("planning retention", || state.plan_drops(&options, now)).unwrap();
    assert_eq!(drops.objects.len(), 3 * state.shard_logs().count());
}
