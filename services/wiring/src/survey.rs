//! Tells other nodes the state of this one, and asks all of them for theirs. Heartbeats cannot do
//! that, because they need a leader of the metastore, which is missing when it matters most.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use clew_api::cluster::ClusterHealth;
use clew_catalog::SharedTopology;
use clew_ingester::IngesterHandle;
use clew_net::rpc::{Channel, ChannelPool, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::node_service_client::NodeServiceClient;
use clew_proto::metastore::v1::node_service_server::{NodeService, NodeServiceServer};
use clew_proto::metastore::v1::{
    NodeReport, NodeResponse, ReportRequest, StatusResponse, SurveyRequest, SurveyResponse,
};
use clew_runtime::{Backoff, Clock, StopToken};
use clew_status::survey::{ClusterSurvey, has_internal_port, majority};
use clew_status::{fetch_status, is_unsupported, verdict};
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::heartbeat::disk_space;
use crate::ownership::BucketOwnership;

/// How long a node may take to answer. Its check of the bucket has to fit into that.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
const BUCKET_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout of one request to the metastore, and how many are made. After a timeout, the next
/// one goes to another member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
const STATUS_ATTEMPTS: usize = 3;

/// Without a majority, only a member that still believes that it leads responds, and does so at once.
const STALE_STATUS_TIMEOUT: Duration = Duration::from_millis(300);

/// Writes and queries wait for an election or a hand-over, so for this long it is no outage.
const ELECTION_PATIENCE: Duration = Duration::from_secs(3);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(500));

/// Enough for the request, and for the code and the start of the message of its response.
const ERROR_CHARS_MAX: usize = 500;

/// What a surveyor needs from the start of the process.
pub(crate) struct SurveyorDeps {
    pub(crate) node: String,
    pub(crate) addr: String,
    /// The addresses of the metastore's members.
    pub(crate) members: Vec<String>,
    pub(crate) topology: watch::Receiver<SharedTopology>,
    pub(crate) pool: ChannelPool,
    pub(crate) ownership: Option<BucketOwnership>,
    pub(crate) disk: Option<std::path::PathBuf>,
    pub(crate) leaving: StopToken,
    pub(crate) clock: Clock,
}

/// Surveys the cluster from this process, also while that starts. Cheap to clone.
#[derive(Clone)]
pub struct Surveyor(Arc<SurveyorInner>);

struct SurveyorInner {
    deps: SurveyorDeps,
    metastore: OnceLock<Channel>,
    ingester: OnceLock<IngesterHandle>,
    is_ready: AtomicBool,
    /// When the metastore last accepted a heartbeat.
    heartbeat_at: Mutex<Option<Duration>>,
    /// The latest survey, and when it ended. Locked during a survey, which all callers share.
    latest: tokio::sync::Mutex<Option<(Duration, SharedTopology, SurveyResponse)>>,
}

impl Surveyor {
    pub(crate) fn new(deps: SurveyorDeps) -> Surveyor {
        Surveyor(Arc::new(SurveyorInner {
            deps,
            metastore: OnceLock::new(),
            ingester: OnceLock::new(),
            is_ready: AtomicBool::new(false),
            heartbeat_at: Mutex::default(),
            latest: tokio::sync::Mutex::default(),
        }))
    }

    pub(crate) fn server(&self) -> NodeServiceServer<Surveyor> {
        NodeServiceServer::new(self.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn set_metastore(&self, metastore: Channel) {
        self.0.metastore.get_or_init(|| metastore);
    }

    pub(crate) fn set_ingester(&self, ingester: IngesterHandle) {
        self.0.ingester.get_or_init(|| ingester);
    }

    pub(crate) fn set_ready(&self) {
        self.0.is_ready.store(true, Ordering::Release);
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.0.is_ready.load(Ordering::Acquire)
    }

    pub(crate) fn record_heartbeat(&self) {
        *self.0.heartbeat_at.lock() = Some(self.0.deps.clock.monotonic());
    }

    /// Asks every node and the metastore. Takes a few seconds if some do not answer.
    pub fn survey_cluster(&self) -> BoxFuture<'_, ClusterSurvey> {
        Box::pin(async move {
            let (topology, response) = self.0.shared_survey().await;
            ClusterSurvey::new(topology, response)
        })
    }
}

impl SurveyorInner {
    async fn own_report(&self) -> NodeReport {
        let SurveyorDeps { node, ownership, disk, leaving, clock, .. } = &self.deps;
        let bucket = match ownership {
            Some(ownership) => clock.timeout(BUCKET_TIMEOUT, Box::pin(ownership.ping())).await,
            None => Some(Ok(())),
        };
        let bucket_error = match bucket {
            Some(Ok(())) => String::new(),
            Some(Err(error)) => error.to_string().chars().take(ERROR_CHARS_MAX).collect(),
            None => format!("no response within {BUCKET_TIMEOUT:?}"),
        };
        let ingester = self.ingester.get();
        let condition = ingester.map(IngesterHandle::condition).unwrap_or_default();
        let write_failure = ownership.as_ref().and_then(BucketOwnership::write_failure);
        NodeReport {
            node: node.clone(),
            starting: !self.is_ready.load(Ordering::Acquire),
            leaving: leaving.is_stopped(),
            replicas: ingester.map(IngesterHandle::reports).unwrap_or_default(),
            disk: disk_space(disk.as_deref()),
            bucket_error,
            bucket_full: write_failure.as_ref().is_some_and(|failure| failure.is_full),
            bucket_write_error: write_failure
                .map(|failure| failure.message.chars().take(ERROR_CHARS_MAX).collect())
                .unwrap_or_default(),
            failing_transfers: condition.has_failing_transfers,
            payload_error: condition
                .payload_error
                .map(|error| error.to_string().chars().take(ERROR_CHARS_MAX).collect())
                .unwrap_or_default(),
            head_full: condition.is_head_full,
            late_flush_seconds: condition.late_flush.map_or(0, |waited| waited.as_secs()),
            stopped_shards: condition.stopped_shards,
        }
    }

    async fn shared_survey(&self) -> (SharedTopology, SurveyResponse) {
        let clock = &self.deps.clock;
        let requested_at = clock.monotonic();
        let mut latest = self.latest.lock().await;
        if let Some((_, topology, response)) = latest.as_ref().filter(|it| it.0 > requested_at) {
            return (topology.clone(), response.clone());
        }
        let (deadline, mut attempts) = (clock.monotonic() + ELECTION_PATIENCE, 0);
        loop {
            let (topology, response) = Box::pin(self.survey_once()).await;
            let survey = ClusterSurvey::new(topology.clone(), response.clone());
            let may_be_electing =
                survey.has_leader() && verdict::verdict(&survey).health == ClusterHealth::Down;
            if !may_be_electing || clock.monotonic() >= deadline {
                *latest = Some((clock.monotonic(), topology.clone(), response.clone()));
                return (topology, response);
            }
            clock.sleep(BACKOFF.delay(attempts)).await;
            attempts += 1;
        }
    }

    async fn survey_once(&self) -> (SharedTopology, SurveyResponse) {
        let SurveyorDeps { node, addr, members, topology, clock, .. } = &self.deps;
        let topology = topology.borrow().clone();
        let nodes = topology.nodes.iter().filter(|info| has_internal_port(info));
        let addrs = BTreeSet::from_iter(nodes.map(|info| &info.addr).chain(members).chain([addr]));
        let mut calls = Vec::new();
        for addr in addrs {
            calls.push(self.ask_node(addr));
        }
        let responses = Vec::from_iter(join_all(calls).await.into_iter().flatten());
        let answering = responses.iter().filter(|it| members.contains(&it.addr)).count();
        let status = match answering >= majority(members.len()) {
            true => self.ask_metastore(STATUS_ATTEMPTS, STATUS_TIMEOUT).await,
            false => self.ask_metastore(1, STALE_STATUS_TIMEOUT).await,
        };
        let heartbeat_age = self.heartbeat_at.lock().map(|at| clock.monotonic().saturating_sub(at));
        let response = SurveyResponse {
            observer: node.clone(),
            unix_nanos: clock.now_unix().0,
            topology: Bytes::new(),
            members: members.clone(),
            responses,
            status,
            heartbeat_age_millis: heartbeat_age.and_then(|age| u64::try_from(age.as_millis()).ok()),
        };
        (topology, response)
    }

    /// `None` if the node does not answer.
    async fn ask_node(&self, addr: &str) -> Option<NodeResponse> {
        let SurveyorDeps { pool, clock, .. } = &self.deps;
        if addr == self.deps.addr {
            return Some(NodeResponse {
                addr: addr.to_owned(),
                report: Some(self.own_report().await),
            });
        }
        let mut client = NodeServiceClient::new(pool.get(addr).ok()?);
        let report =
            match clock.timeout(REPORT_TIMEOUT, Box::pin(client.report(ReportRequest {}))).await? {
                Ok(report) => Some(report.into_inner()),
                Err(status) if is_unsupported(&status) => None,
                Err(_) => return None,
            };
        Some(NodeResponse { addr: addr.to_owned(), report })
    }

    async fn ask_metastore(&self, attempts: usize, timeout: Duration) -> Option<StatusResponse> {
        let metastore = self.metastore.get()?;
        for _ in 0..attempts {
            let call = Box::pin(fetch_status(metastore.clone()));
            if let Some(Ok(status)) = self.deps.clock.timeout(timeout, call).await {
                return Some(status);
            }
        }
        None
    }
}

#[tonic::async_trait]
impl NodeService for Surveyor {
    async fn report(&self, _: Request<ReportRequest>) -> Result<Response<NodeReport>, Status> {
        Ok(Response::new(self.0.own_report().await))
    }

    async fn survey(&self, _: Request<SurveyRequest>) -> Result<Response<SurveyResponse>, Status> {
        let (topology, mut response) = self.0.shared_survey().await;
        if topology.cluster.is_some() {
            response.topology = Bytes::from(topology.encode());
        }
        Ok(Response::new(response))
    }
}
