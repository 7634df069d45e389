//! Weeks of a large cluster, with two traces in each block, one of which is split. Every request to
//! the bucket takes one virtual second, so the seconds of a query are its sequential round trips.

#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "it reports real durations")]

mod cluster;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use clew_bucket::Bucket;
use clew_bucket::simulated::StorageFaultRates;
use clew_catalog::*;
use clew_cluster_client::MetastoreClient;
use clew_compactor::{CompactorConfig, SkipIndexer};
use clew_model::{TenantId, TraceId, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::metastore_service_server::MetastoreServiceServer;
use clew_querier::{Querier, QuerierConfig, QuerierDeps, VersionInfo};
use clew_runtime::clock::TimeSource;
use clew_runtime::units::{AutoBytes, ByteSize, HumanDuration};
use clew_runtime::{Clock, Deps, Process, Rng, StopToken};
use futures::future::BoxFuture;
use tower::ServiceExt;

use self::cluster::{BlockTraces, EmptyHeads, SECOND, TestCluster, trace_id};

const DAY: u64 = 86_400 * SECOND;
const HOUR: u64 = 3_600 * SECOND;

/// Late in a day, when that day has the most indexes.
const NOW: u64 = 20_000 * DAY + 22 * HOUR;

/// In most shards, only the blocks of the last merges are in the bucket: six hours of a large cluster.
const STORED_MERGES: u64 = 96;

/// The most flushes that wait for a merge.
const FLUSHES: u64 = 23;

#[test]
fn three_days_of_six_shards() {
    run(6, 3, 20);
}

/// A million spans per second: 24 flushes of 100,000 spans make three blocks.
#[test]
#[ignore = "make bench-report PARTS=weeks"]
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

/// Virtual time, on a wall clock that stands still at [`NOW`].
struct VirtualTime(tokio::time::Instant);

impl TimeSource for VirtualTime {
    fn now_unix(&self) -> UnixNanos {
        UnixNanos(NOW)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }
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
        let clock = Clock::new(VirtualTime(tokio::time::Instant::now()));
        // The memory for reads is that of the preset `large`.
        let deps = Deps { clock, ..Deps::system_with(2, AutoBytes::Bytes(2 << 30)) };
        let parts = QuerierDeps {
            metastore: metastore(cluster),
            shards: Arc::new(EmptyHeads),
            bucket: Bucket::simulated(&cluster.store, "querier", &deps),
            version: VersionInfo::default(),
            http_client: None,
        };
        let query_timeout = HumanDuration::seconds(86_400);
        let mut config = QuerierConfig {
            query_timeout,
            split_set_max: cluster.split_set_max,
            merge_rollups_above: ByteSize(1),
            ..QuerierConfig::default()
        };
        // Only a search for an attribute may exceed this, and the spans have nothing but their names.
        config.query.search_range_max = HumanDuration::seconds(15 * 86_400);
        let (querier, began) = (config.build(deps.clone(), parts).unwrap(), Instant::now());
        querier.preload_catalog().await.unwrap();
        println!("start of a querier: {:?}", began.elapsed());
        TestQuerier { querier, deps }
    }

    /// Runs until a checkpoint has all recent blocks.
    async fn sum_rollups(&self) {
        let summed = async {
            while self.metric("clew_querier_rollup_checkpoint_rounds_total") == 0
                || self.metric("clew_querier_unsummed_blocks") > 0
            {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            () = self.querier.sum_rollups(StopToken::new()) => {}
            ended = tokio::time::timeout(Duration::from_secs(3_600), summed) => ended.unwrap(),
        }
    }

    fn reads(&self) -> u64 {
        self.metric("clew_storage_requests_total")
    }

    fn metric(&self, name: &str) -> u64 {
        let text = self.deps.metrics.render().unwrap();
        let lines = text.lines().filter(|line| line.starts_with(name));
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

async fn index(cluster: &TestCluster, indexer: &mut SkipIndexer, id: TraceId) {
    set_latency(cluster, Duration::ZERO);
    for shard in cluster.candidate_shards(id) {
        while indexer.index_shard(SkipIndexKind::Traces, shard).await.unwrap() {}
    }
    set_latency(cluster, Duration::from_secs(1));
}

fn indexes(cluster: &TestCluster) -> Vec<(String, u64)> {
    let is_of_traces = |object: &str| {
        SkipIndexKey::parse(object).is_some_and(|(key, _)| key.kind == SkipIndexKind::Traces)
    };
    cluster.store.sizes().into_iter().filter(|(object, _)| is_of_traces(object)).collect()
}

async fn measure(shards: u32, days: u64, merges_per_day: u64) {
    let (cluster, deps, wanted) =
        (TestCluster::new(shards, merges_per_day / 10), Deps::system(2), trace_id(1, 0));
    let candidates = cluster.candidate_shards(wanted);
    let home = *candidates.first().unwrap();
    let catalog = MetastoreClient::new(metastore(&cluster), deps.clock.clone());
    let bucket = Bucket::simulated(&cluster.store, "compactor", &deps);
    let config = CompactorConfig { cpu_share: 1.0, ..CompactorConfig::default() };
    let mut indexer = SkipIndexer::new(&config, &deps, catalog.clone(), bucket);
    let (merges, mut traces, mut recent) = (days * merges_per_day, 0, 0);
    let (ring, mut latest) = (cluster.ring(), BTreeMap::new());
    // A new trace at home in the shard, and the rest of the one before.
    let mut next_traces = |shard: ShardId, third: u8| {
        let mut ids = std::iter::repeat_with(|| {
            traces += 1;
            trace_id(third, traces)
        });
        let id = ids.find(|id| ring.candidate_shards(*id).home == shard).unwrap();
        BlockTraces { new: vec![id], continued: latest.insert((shard, third), id) }
    };
    let mut earlier = wanted;
    for merge in 0..merges {
        let at = NOW - (merges - merge) * (DAY / merges_per_day);
        for shard in (0..shards).map(ShardId) {
            let is_read =
                candidates.contains(&shard) || at + STORED_MERGES * (DAY / merges_per_day) > NOW;
            let mut ids = [0, 1, 2].map(|third| {
                if is_read { next_traces(shard, third) } else { BlockTraces::default() }
            });
            // The trace continues a day later.
            if shard == home && [1, merges_per_day + 1].contains(&merge) {
                ids[1].new.push(wanted);
            }
            recent += if at - SECOND > NOW - HOUR { 6 } else { 0 };
            if is_read && at + 2 * HOUR < NOW {
                earlier = ids[2].new[0];
            }
            cluster.merge(shard, &ids, at);
        }
        // The indexes of the last day grow as they do in operation.
        if at >= NOW / DAY * DAY {
            index(&cluster, &mut indexer, wanted).await;
        }
    }
    for flush in 0..FLUSHES {
        // The checkpoint is one flush of every shard behind.
        if flush + 1 == FLUSHES {
            set_latency(&cluster, Duration::ZERO);
            TestQuerier::start(&cluster).await.sum_rollups().await;
        }
        for shard in (0..shards).map(ShardId) {
            cluster.flush(shard, &next_traces(shard, 0), NOW - (FLUSHES - flush) * SECOND);
            recent += 2;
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
    cluster.flush(home, &BlockTraces { new: vec![wanted], continued: None }, NOW - SECOND + 1_000);
    querier.look_up("trace by ID after a flush", wanted, 3).await;
    let range = format!("start={}&end={}", (NOW - HOUR) / SECOND, NOW / SECOND);
    let path = format!("/api/search?q=%7Bname%3D%22op-{wanted}%22%7D&{range}");
    let search = querier.get("selective search, last hour", &path).await;
    assert_eq!(search.body.matches("\"traceID\"").count(), 1, "{}", search.body);
    let range = format!("start={}&end={}", (NOW - 7 * DAY) / SECOND, NOW / SECOND);
    let newest =
        querier.get("newest traces of a week", &format!("/api/search?q=%7B%7D&{range}")).await;
    assert_eq!(newest.body.matches("\"traceID\"").count(), 20);
    // To show that there is no second match, the search has to read the whole week.
    let limit = if merges < STORED_MERGES { 2 } else { 1 };
    let path = format!("/api/search?q=%7Bname%3D%22op-{earlier}%22%7D&limit={limit}&{range}");
    let search = querier.get("split trace of two hours ago, in a week", &path).await;
    assert_eq!(search.body.matches("\"traceID\"").count(), 1, "{}", search.body);
    measure_rates(&cluster, recent + 1).await;
    measure_values(&cluster, &mut indexer, wanted, days).await;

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

/// Searches the finished days for the name of the spans of one trace, and for a name that no span has.
async fn measure_values(
    cluster: &TestCluster,
    indexer: &mut SkipIndexer,
    wanted: TraceId,
    days: u64,
) {
    let shards = u32::try_from(cluster.catalog.read(|state| state.shard_logs().count())).unwrap();
    set_latency(cluster, Duration::ZERO);
    for shard in (0..shards).map(ShardId) {
        cluster.index_absent_blocks(shard, DAY);
        while indexer.index_shard(SkipIndexKind::Values, shard).await.unwrap() {}
    }
    set_latency(cluster, Duration::from_secs(1));
    let range = format!("start={}&end={}", (NOW - days * DAY) / SECOND, NOW / DAY * DAY / SECOND);
    for (what, name, traces) in
        [("a value", format!("op-{wanted}"), 1), ("no value", "op-8123".to_owned(), 0)]
    {
        let path = format!("/api/search?q=%7Bname%3D%22{name}%22%7D&{range}");
        let what = format!("{what} in the finished days, cold");
        let search = TestQuerier::start(cluster).await.get(&what, &path).await;
        assert_eq!(search.body.matches("\"traceID\"").count(), traces, "{}", search.body);
        // A listing and a page of each day in each shard, and the blocks of the trace.
        assert!(search.reads <= u64::from(shards) * (days + 6) + 40, "{what}");
    }
}

/// Asks for the rate by service over the last hour, which has this many `spans`, in both languages.
async fn measure_rates(cluster: &TestCluster, spans: u32) {
    let cold = async |what: &str, path: String| {
        let cost = TestQuerier::start(cluster).await.get(what, &path).await;
        assert!(cost.reads <= 1_000 && cost.round_trips <= 20, "{what}");
        serde_json::from_str::<serde_json::Value>(&cost.body).unwrap()
    };
    // The first step ends at `start`.
    let (start, end) = ((NOW - HOUR) / SECOND + 60, NOW / SECOND);
    let query = "%7B%7D%7Crate()by(resource.service.name)";
    let path = format!("/api/metrics/query_range?q={query}&start={start}&end={end}&step=60s");
    let traceql = cold("rate in TraceQL, last hour", path).await;
    let samples = traceql["series"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|series| series["samples"].as_array().unwrap());
    let sum: f64 = samples.filter_map(|sample| sample["value"].as_f64()).sum();
    assert!((sum * 60.0 - f64::from(spans)).abs() < 1e-6, "{spans} spans: {traceql}");

    let query = "sum(rate(traces_spanmetrics_calls_total%5B1h%5D))by(service)";
    let path = format!("/prometheus/api/v1/query?query={query}&time={end}");
    let promql = cold("rate in PromQL, last hour", path).await;
    let rates = promql["data"]["result"].as_array().unwrap().iter();
    let rate: f64 =
        rates.map(|row| row["value"][1].as_str().unwrap().parse::<f64>().unwrap()).sum();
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
