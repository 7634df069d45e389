//! A cluster of one querier or several, a metastore and shards, all in this process.

use std::fmt::Display;
use std::sync::Arc;

use axum::body::Body;
use clew_bucket::Bucket;
use clew_catalog::{
    CatalogCommand, ClusterId, CreateCluster, DiskId, FeatureLevel, FeatureRange, IssueReplicaId,
    NodeId, OpenShardLog, RegisterNode, ReplicaId, RequestId, RoleSet, ShardId,
};
use clew_model::{TenantId, UnixNanos};
use clew_net::rpc::Channel;
use clew_proto::shard::v1::shard_service_server::ShardServiceServer;
use clew_querier::{
    LeaderConnection, PeerQuerier, Querier, QuerierConfig, QuerierDeps, ReadRouter, VersionInfo,
};
use clew_runtime::clock::ManualTime;
use clew_runtime::units::HumanDuration;
use clew_runtime::{Deps, MetricsRegistry, Rng, StopToken, TaskSpawner};
use http::{HeaderMap, Request, StatusCode};
use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tower::ServiceExt;

use crate::metastore::FakeMetastore;
use crate::receiver::FakeReceiver;
use crate::shard::FakeShard;
use crate::spans::SpanDraft;

/// The initial time of the tests' clock.
pub(crate) const NOW: UnixNanos = UnixNanos::from_seconds(2_000_000);

pub(crate) type Parameters<'a> = &'a [(&'a str, &'a dyn Display)];

pub(crate) fn query_string(parameters: Parameters<'_>) -> String {
    let pairs = parameters.iter().map(|(name, value)| {
        format!("{name}={}", utf8_percent_encode(&value.to_string(), NON_ALPHANUMERIC))
    });
    Vec::from_iter(pairs).join("&")
}

/// A querier with a fake metastore and fake shards.
#[derive(Clone)]
pub(crate) struct TestCluster {
    pub(crate) metastore: FakeMetastore,
    pub(crate) shards: Vec<FakeShard>,
    pub(crate) bucket: Bucket,
    config: QuerierConfig,
    pub(crate) querier: Querier,
    pub(crate) router: FakeRouter,
    pub(crate) metrics: MetricsRegistry,
    pub(crate) tasks: TaskSpawner,
    pub(crate) time: ManualTime,
    pub(crate) stop: StopToken,
    /// Gets what the querier posts to other servers.
    pub(crate) receiver: Arc<FakeReceiver>,
}

/// An HTTP response with its whole body.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl TestResponse {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        assert_eq!(self.headers[http::header::CONTENT_TYPE], "application/json");
        serde_json::from_slice(&self.body).unwrap()
    }

    /// The ids of a search's traces, in order.
    pub(crate) fn ids(&self) -> Vec<String> {
        assert_eq!(self.status, StatusCode::OK, "{}", self.text());
        let json = self.json();
        let traces = json["traces"].as_array().unwrap();
        traces.iter().map(|trace| trace["traceID"].as_str().unwrap().to_owned()).collect()
    }

    /// The body of a response that has to be complete.
    pub(crate) fn complete_json(&self) -> serde_json::Value {
        assert_eq!((self.status, self.partial()), (StatusCode::OK, None), "{}", self.text());
        self.json()
    }

    /// The header that lists what is missing from a partial response.
    pub(crate) fn partial(&self) -> Option<&str> {
        self.headers.get("x-clew-partial").map(|value| value.to_str().unwrap())
    }

    #[track_caller]
    pub(crate) fn assert_lacks(&self, source: &str) {
        assert!(self.partial().unwrap().contains(source), "{:?}", self.partial());
    }
}

/// A fixed topology: the shard leaders, the peer queriers and the feature level.
#[derive(Clone)]
pub(crate) struct FakeRouter {
    shards: Vec<FakeShard>,
    queriers: Arc<Mutex<Arc<[PeerQuerier]>>>,
    pub(crate) level: Arc<Mutex<FeatureLevel>>,
}

impl ReadRouter for FakeRouter {
    fn queriers(&self) -> Arc<[PeerQuerier]> {
        self.queriers.lock().clone()
    }

    fn feature_level(&self) -> FeatureLevel {
        *self.level.lock()
    }

    fn leader(&self, shard: ShardId) -> Option<LeaderConnection> {
        let leader = self.shards.iter().find(|leader| leader.shard == shard)?.clone();
        // Exercise both kinds of connection.
        Some(match shard.0 % 2 {
            0 => LeaderConnection::Here(Arc::new(leader)),
            _ => LeaderConnection::There(Channel::local(ShardServiceServer::new(leader))),
        })
    }
}

impl TestCluster {
    /// A cluster with this many shards, whose querier does not wait for leaders.
    pub(crate) fn new(shards: u32) -> TestCluster {
        TestCluster::with(shards, QuerierConfig::default())
    }

    /// The same with other settings.
    pub(crate) fn with(shards: u32, config: QuerierConfig) -> TestCluster {
        TestCluster::with_leader_wait(shards, config, 0)
    }

    /// The same with a querier that waits up to so many seconds for leaders.
    pub(crate) fn with_leader_wait(shards: u32, config: QuerierConfig, wait: u64) -> TestCluster {
        let config = QuerierConfig { leader_wait: HumanDuration::seconds(wait), ..config };
        let metastore = FakeMetastore::default();
        create(&metastore, shards);
        let time = ManualTime::at(NOW);
        let deps = Deps { clock: time.clock(), rng: Rng::seeded(1), ..Deps::system(2) };
        let bucket = Bucket::memory(&deps);
        let shard =
            |n| FakeShard::new(ShardId(n), metastore.clone(), bucket.clone(), deps.tasks.clone());
        let shards: Vec<FakeShard> = (0..shards).map(shard).collect();
        let level = Arc::new(Mutex::new(FeatureRange::SUPPORTED.newest));
        let router = FakeRouter { shards: shards.clone(), queriers: Arc::default(), level };
        let receiver = Arc::default();
        let parts = parts(&metastore, &bucket, &router, &receiver);
        TestCluster {
            tasks: deps.tasks.clone(),
            metrics: deps.metrics.clone(),
            querier: config.clone().build(deps, parts).unwrap(),
            metastore,
            shards,
            bucket,
            config,
            router,
            time,
            stop: StopToken::new(),
            receiver,
        }
    }

    /// The same cluster seen through one more querier, with a cache of its own.
    pub(crate) fn another_querier(&self) -> TestCluster {
        let deps = Deps { clock: self.time.clock(), rng: Rng::seeded(2), ..Deps::system(2) };
        let router = FakeRouter { queriers: Arc::default(), ..self.router.clone() };
        let parts = parts(&self.metastore, &self.bucket, &router, &self.receiver);
        TestCluster {
            tasks: deps.tasks.clone(),
            metrics: deps.metrics.clone(),
            querier: self.config.clone().build(deps, parts).unwrap(),
            router,
            stop: StopToken::new(),
            ..self.clone()
        }
    }

    /// Makes this querier, called `own`, share the blocks with the named peers.
    pub(crate) fn share_blocks(&self, own: &str, others: &[(&str, Channel)]) {
        let peer =
            |name: &str, channel| PeerQuerier { node: NodeId::parse(name).unwrap(), channel };
        let mut peers = vec![peer(own, None)];
        peers.extend(others.iter().map(|(name, channel)| peer(name, Some(channel.clone()))));
        *self.router.queriers.lock() = peers.into();
    }

    /// A channel to this querier's leaf service.
    pub(crate) fn blocks(&self) -> Channel {
        Channel::local(self.querier.block_server())
    }

    /// The value of a metric, whose name includes its labels.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let metrics = self.metrics.render().unwrap();
        metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
    }

    /// Starts the querier's background work.
    pub(crate) fn start(&self) {
        let (querier, stop) = (self.querier.clone(), self.stop.clone());
        self.tasks.spawn(async move { querier.run(stop).await });
    }

    /// How many blocks of the only tenant the catalog has in quarantine.
    pub(crate) fn quarantined(&self) -> usize {
        let tenant = TenantId::single();
        self.metastore.read(|state| state.view(&[]).quarantined(&tenant).count())
    }

    /// Appends spans of the only tenant to a shard.
    pub(crate) fn append(&self, shard: usize, spans: &[SpanDraft]) {
        self.shards[shard].append(&TenantId::single(), spans, false);
    }

    /// The same, followed by a flush of that shard.
    pub(crate) async fn append_block(&self, shard: usize, spans: &[SpanDraft]) {
        self.append(shard, spans);
        self.shards[shard].flush().await.unwrap();
    }

    /// Sends a GET request as the only tenant.
    pub(crate) async fn get(&self, path: &str) -> TestResponse {
        self.get_with(path, &[]).await
    }

    /// Sends a GET request with headers.
    pub(crate) async fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> TestResponse {
        let mut request = Request::get(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(Body::empty()).unwrap()).await
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> TestResponse {
        let response = self.querier.router().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = axum::body::to_bytes(body, 64 << 20).await.unwrap();
        TestResponse { status: parts.status, headers: parts.headers, body: body.to_vec() }
    }

    /// Counts the spans that start in the range and match a filter.
    pub(crate) async fn count(&self, filter: &str, start: u64, end: u64) -> f64 {
        let query = query_string(&[("q", &format!("{filter} | count_over_time()"))]);
        let path = format!("/api/metrics/query?{query}&start={start}&end={end}");
        self.get(&path).await.complete_json()["series"][0]["value"].as_f64().unwrap()
    }

    /// Runs a TraceQL search. `more` is appended to the query string.
    pub(crate) async fn search(&self, query: &str, more: &str) -> TestResponse {
        self.get(&format!("/api/search?{}{more}", query_string(&[("q", &query)]))).await
    }
}

fn parts(
    metastore: &FakeMetastore,
    bucket: &Bucket,
    router: &FakeRouter,
    receiver: &Arc<FakeReceiver>,
) -> QuerierDeps {
    QuerierDeps {
        metastore: metastore.channel(),
        shards: Arc::new(router.clone()),
        bucket: bucket.clone(),
        version: VersionInfo { version: "0.1.0".to_owned(), ..VersionInfo::default() },
        http_client: Some(Arc::clone(receiver) as _),
    }
}

fn create(metastore: &FakeMetastore, shards: u32) {
    let node = NodeId::parse("node-1").unwrap();
    let mut commands = vec![
        CatalogCommand::CreateCluster(CreateCluster {
            cluster: ClusterId([1; 16]),
            shard_count: shards,
        }),
        CatalogCommand::RegisterNode(RegisterNode {
            node: node.clone(),
            addr: "127.0.0.1:9095".to_owned(),
            zone: String::new(),
            capacity: 1,
            roles: RoleSet::ALL,
            features: FeatureRange::default(),
        }),
        CatalogCommand::IssueReplicaId(IssueReplicaId { disk: DiskId([1; 16]), node, holds: None }),
    ];
    commands.extend((0..shards).map(|shard| {
        CatalogCommand::OpenShardLog(OpenShardLog {
            shard: ShardId(shard),
            replicas: vec![ReplicaId(1)],
            replaces: None,
            request: RequestId([u8::try_from(shard).unwrap(); 16]),
        })
    }));
    for command in commands {
        metastore.apply_bytes(&command.encode(UnixNanos(1)));
    }
}
