//! The gRPC services for commands, views, heartbeats, topology watches and membership.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{
    AgeSource as _, CLOCKS_APART_MAX, CatalogCommand, CatalogState, ClusterId, ClusterOutcome,
    CreateCluster, Incarnation, NodeId, ShardId,
};
use clew_model::{TenantId, UnixNanos};
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::cluster_service_server::{ClusterService, ClusterServiceServer};
use clew_proto::metastore::v1::member_service_server::{MemberService, MemberServiceServer};
use clew_proto::metastore::v1::metastore_service_server::{
    MetastoreService, MetastoreServiceServer,
};
use clew_proto::metastore::v1::{
    ApplyRequest, ApplyResponse, ClockStatus, FlushesOf, HeartbeatRequest, HeartbeatResponse,
    HelloRequest, HelloResponse, JoinRequest, JoinResponse, ReadIndexRequest, ReadIndexResponse,
    StatusRequest, StatusResponse, TrustClockRequest, ViewRequest, ViewResponse, WatchRequest,
    WatchResponse,
};
use futures::Stream;
use futures::future::BoxFuture;
use tonic::{Request, Response, Status};

use crate::MetastoreError;
use crate::audit::AuditedCall;
use crate::heartbeats::LastHeartbeat;
use crate::leader::{forwarded, is_forwarded};
use crate::levels::{decode_feature_range, encode_feature_range};
use crate::member::{Metastore, MetastoreInner};
use crate::restore::random_id;
use crate::views::ViewReply;

/// Maximum number of flushes in one response.
const FLUSHES_MAX: usize = 4_096;

/// Replicas that one node may report.
const REPORTS_MAX: usize = 16_384;

impl Metastore {
    /// The gRPC service, for a listener or an in-process channel.
    pub fn server(&self) -> MetastoreServiceServer<Metastore> {
        let limit = clew_net::rpc::MESSAGE_BYTES_MAX;
        MetastoreServiceServer::new(self.clone())
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit)
    }

    /// The gRPC service for heartbeats, status and topology watches.
    pub fn cluster_server(&self) -> ClusterServiceServer<Metastore> {
        ClusterServiceServer::new(self.clone())
            .max_encoding_message_size(clew_net::rpc::MESSAGE_BYTES_MAX)
    }

    /// The gRPC service for the other members.
    pub fn member_server(&self) -> MemberServiceServer<Metastore> {
        MemberServiceServer::new(self.clone())
    }

    /// Hands leadership to another member, if this one leads and there is one that can take it.
    pub fn step_down(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let group = &self.0.group;
            group.set_elections(false);
            let voters = group.members().voters;
            for other in voters.into_keys().filter(|voter| *voter != group.replica()) {
                if !self.0.is_leader() {
                    return;
                }
                match group.transfer_leadership(other, timeout).await {
                    Ok(()) => {
                        tracing::info!(to = %other, "handed over the leadership of the metastore")
                    }
                    Err(error) => {
                        tracing::info!(to = %other, %error, "no other member has taken over \
                                                                   the metastore")
                    }
                }
            }
        })
    }

    /// Reads the locally applied catalog without a read barrier, so it may be stale.
    pub fn inspect<R>(&self, read: impl FnOnce(&CatalogState) -> R) -> R {
        self.0.inspect(read)
    }

    /// Creates the cluster if it does not exist: whichever member is first.
    pub(crate) async fn create_cluster(&self) -> Result<(), MetastoreError> {
        self.0.with_timeout(self.0.read_barrier()).await?;
        if self.inspect(CatalogState::cluster).is_some() {
            return Ok(());
        }
        let shard_count = self.0.shard_count;
        let cluster = ClusterId::generate(random_id(&self.0.deps), self.0.level_max());
        let create = self.0.propose(CreateCluster { cluster, shard_count }, false);
        match self.0.with_timeout(create).await? {
            ClusterOutcome::Created => {
                tracing::info!(%cluster, shards = shard_count, "cluster created");
                Ok(())
            }
            // Another member was first: its cluster is ours.
            ClusterOutcome::AlreadyCreated | ClusterOutcome::Different { .. } => Ok(()),
        }
    }

    async fn view(&self, request: ViewRequest) -> Result<ViewResponse, MetastoreError> {
        // Everything up to the confirmed index is applied here, so what is read now includes it.
        self.0.read_barrier().await?;
        if let Some(wanted) = &request.flushes_of {
            return Ok(self.flushes(wanted));
        }
        let reply = self.inspect(|state| {
            self.0.metrics.revision.set(i64::try_from(state.revision()).unwrap_or(i64::MAX));
            self.0.metrics.objects.set(i64::try_from(state.objects().len()).unwrap_or(i64::MAX));
            ViewReply::read(state, &request)
        });
        Ok(reply?.encode())
    }

    fn flushes(&self, wanted: &FlushesOf) -> ViewResponse {
        let (shard, incarnation) = (ShardId(wanted.shard), Incarnation(wanted.incarnation));
        let since = UnixNanos(wanted.since_unix_nanos);
        let within = wanted
            .within_nanos
            .map(|nanos| Duration::from_nanos(nanos).saturating_add(CLOCKS_APART_MAX));
        let timeline = self.0.trusted_time().timeline;
        let is_recent = |stamp| match within {
            Some(within) => timeline.age(stamp) <= within,
            None => stamp >= since,
        };
        let (revision, objects) = self.inspect(|state| {
            (state.revision(), state.recent_flushes(shard, incarnation, is_recent, FLUSHES_MAX))
        });
        let flushes = objects.iter().map(|object| Bytes::from(object.encode())).collect();
        ViewResponse { revision, flushes, ..ViewResponse::default() }
    }

    async fn heartbeat(
        &self,
        message: HeartbeatRequest,
        is_forwarded: bool,
    ) -> Result<HeartbeatResponse, MetastoreError> {
        let node = NodeId::parse(&message.node).map_err(MetastoreError::bad_request)?;
        if message.replicas.len() > REPORTS_MAX {
            return Err(MetastoreError::bad_request("too many replicas"));
        }
        let call = |channel| {
            let mut client = ClusterServiceClient::new(channel);
            let request = forwarded(message.clone());
            async move { client.heartbeat(request).await }
        };
        if let Some(response) = self.0.forward_to_leader(is_forwarded, call).await? {
            let now = self.0.deps.clock.monotonic();
            self.0.time.record_leader_time(response.agreed_unix_nanos, now);
            return Ok(response);
        }
        let known =
            self.inspect(|state| Some(state.nodes().find(|info| info.node == node)?.addr.clone()));
        let addr = known.ok_or(clew_catalog::CommandError::UnknownNode)?;
        if addr != message.addr {
            let (here, there) = (message.addr, addr);
            return Err(MetastoreError::DuplicateNodeName { node, here, there });
        }
        let at = self.0.deps.clock.monotonic();
        let HeartbeatRequest {
            leaving, replicas, features, clock_unix_nanos, disk, refusals, ..
        } = message;
        let features = decode_feature_range(features.as_ref());
        let (is_own, clock) = (addr == self.0.addr, clock_unix_nanos.map(UnixNanos));
        self.0.heartbeats.record(
            node,
            LastHeartbeat { at, leaving, replicas, features, is_own, clock, disk, refusals },
        );
        let agreed = self.0.clocks().agreed;
        let revision = self.inspect(|state| state.revision());
        Ok(HeartbeatResponse { agreed_unix_nanos: agreed.map(|agreed| agreed.0), revision })
    }

    pub(crate) async fn instrumented<T>(
        &self,
        method: &'static str,
        work: impl Future<Output = Result<T, MetastoreError>>,
    ) -> Result<Response<T>, Status> {
        let started = self.0.deps.clock.monotonic();
        let result = self.0.with_timeout(Box::pin(work)).await;
        let outcome = match &result {
            Ok(_) => "ok",
            Err(error) => error.kind().as_str(),
        };
        let taken = self.0.deps.clock.monotonic().saturating_sub(started);
        self.0.metrics.requests.with_label_values(&[method, outcome]).inc();
        self.0.metrics.seconds.with_label_values(&[method]).observe(taken.as_secs_f64());
        Ok(Response::new(result?))
    }
}

type TopologyStream = Pin<Box<dyn Stream<Item = Result<WatchResponse, Status>> + Send>>;

#[tonic::async_trait]
impl MetastoreService for Metastore {
    async fn apply(
        &self,
        request: Request<ApplyRequest>,
    ) -> Result<Response<ApplyResponse>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        let command = request.get_ref().command.clone();
        let decoded = CatalogCommand::decode(&command).ok().map(|(_, command)| command);
        let audited = decoded.as_ref().and_then(|command| {
            self.0.inspect(|state| AuditedCall::of_command(&request, command, state))
        });
        self.instrumented("apply", async {
            let applied = match decoded.and_then(other_tenant) {
                Some(tenant) if !self.0.multitenancy_enabled => {
                    Err(MetastoreError::NoMultitenancy(tenant))
                }
                _ => self.0.apply(command, is_forwarded).await,
            };
            if let Some(audited) = audited {
                audited.end(&applied.as_ref().map(|(_, outcome)| outcome));
            }
            let (revision, outcome) = applied?;
            Ok(ApplyResponse { revision, outcome: Bytes::from(outcome.encode()) })
        })
        .await
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        self.instrumented("view", Metastore::view(self, request.into_inner())).await
    }
}

/// The tenant of a retention or of limits that would apply to nothing without multitenancy. They can
/// still be removed.
fn other_tenant(command: CatalogCommand) -> Option<TenantId> {
    let tenant = match command {
        CatalogCommand::SetTenant(set) if set.settings != Default::default() => set.tenant,
        CatalogCommand::SetTenantLimits(set) if set.limits != Default::default() => set.tenant,
        _ => return None,
    };
    (tenant != TenantId::single()).then_some(tenant)
}

#[tonic::async_trait]
impl ClusterService for Metastore {
    type WatchStream = TopologyStream;

    async fn watch(
        &self,
        request: Request<WatchRequest>,
    ) -> Result<Response<TopologyStream>, Status> {
        // The first message is current: a process that has just started must not use what was true
        // before it stopped.
        self.instrumented("watch", self.0.read_barrier()).await?;
        let watcher = TopologyWatcher {
            inner: self.0.clone(),
            committed: self.0.group.committed(),
            known: request.into_inner().known_revision,
        };
        let topologies = futures::stream::unfold(watcher, |mut watcher| async move {
            let next = watcher.next().await?;
            Some((Ok(next), watcher))
        });
        Ok(Response::new(Box::pin(topologies)))
    }

    async fn heartbeat(
        &self,
        request: Request<HeartbeatRequest>,
    ) -> Result<Response<HeartbeatResponse>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        let message = request.into_inner();
        self.instrumented("heartbeat", Metastore::heartbeat(self, message, is_forwarded)).await
    }

    async fn trust_clock(
        &self,
        request: Request<TrustClockRequest>,
    ) -> Result<Response<ClockStatus>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        let audited = AuditedCall::new(&request, None, "TrustClock");
        let trusted = self.instrumented("trust_clock", async {
            let call = |channel| async move {
                let mut client = ClusterServiceClient::new(channel);
                client.trust_clock(forwarded(TrustClockRequest {})).await
            };
            match self.0.forward_to_leader(is_forwarded, call).await? {
                Some(response) => Ok(response),
                None => Ok(self.0.trust_clock()),
            }
        });
        AuditedCall::around(audited, trusted).await
    }

    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        self.instrumented("status", async {
            let call = |channel| async move {
                let mut client = ClusterServiceClient::new(channel)
                    .max_decoding_message_size(clew_net::rpc::MESSAGE_BYTES_MAX);
                client.status(forwarded(StatusRequest {})).await
            };
            match self.0.forward_to_leader(is_forwarded, call).await? {
                Some(response) => Ok(response),
                None => Ok(self.0.status()),
            }
        })
        .await
    }
}

#[tonic::async_trait]
impl MemberService for Metastore {
    async fn hello(&self, _: Request<HelloRequest>) -> Result<Response<HelloResponse>, Status> {
        Ok(Response::new(HelloResponse {
            replica: self.0.group.replica().0,
            belongs: !self.0.group.members().voters.is_empty(),
            features: Some(encode_feature_range(self.0.features)),
            incarnation: self.inspect(|state| state.incarnation()),
        }))
    }

    async fn read_index(
        &self,
        _: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexResponse>, Status> {
        self.instrumented("read_index", async {
            Ok(ReadIndexResponse { index: Box::pin(self.0.group.read_index()).await? })
        })
        .await
    }

    /// Not subject to the request timeout, because the new member may have much to catch up on.
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        let message = request.into_inner();
        match self.0.is_leader() {
            true => self.admit(&message).await?,
            false if is_forwarded => return Err(MetastoreError::NotLeader.into()),
            false => self.0.forward_join(&message).await?,
        }
        Ok(Response::new(JoinResponse {}))
    }
}

/// The state of one topology watch stream.
struct TopologyWatcher {
    inner: Arc<MetastoreInner>,
    committed: tokio::sync::watch::Receiver<u64>,
    known: u64,
}

impl TopologyWatcher {
    /// The next topology. `None` if the process is stopping, or if this member has lost contact
    /// with the others, which may know more.
    async fn next(&mut self) -> Option<WatchResponse> {
        let inner = self.inner.clone();
        tokio::select! {
            next = self.next_here() => next,
            () = inner.wait_leaderless() => None,
        }
    }

    async fn next_here(&mut self) -> Option<WatchResponse> {
        loop {
            self.committed.borrow_and_update();
            let topology = self.inner.inspect(|state| {
                let has_changed = state.topology_revision() > self.known;
                (has_changed && state.cluster().is_some()).then(|| state.topology())
            });
            if let Some(topology) = topology {
                self.known = topology.revision;
                let (revision, topology) = (topology.revision, Bytes::from(topology.encode()));
                return Some(WatchResponse { revision, topology });
            }
            self.inner.stop.run_until_stopped(self.committed.changed()).await?.ok()?;
        }
    }
}
