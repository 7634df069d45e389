//! A member of the metastore on a temporary disk, and the calls that tests make to it.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::{
    CatalogRequest as _, CatalogView, CommandOutcome, FeatureRange, NodeId, RegisterNode, RoleSet,
};
use clew_metastore::{Metastore, MetastoreConfig, MetastoreDeps};
use clew_model::UnixNanos;
use clew_net::http_server::{ListenerLimits, serve};
use clew_net::rpc::{Channel, ChannelPool, Dialer};
use clew_proto::metastore::v1::metastore_service_client::MetastoreServiceClient;
use clew_proto::metastore::v1::{ApplyRequest, ViewRequest};
use clew_raft::{LogOptions, LogStore, PeerTransport, RaftHost};
use clew_runtime::{Deps, StopToken};
use tokio::net::TcpListener;
use tonic::service::Routes;

pub(crate) const ADDR: &str = "localhost:1";

pub(crate) type Client = MetastoreServiceClient<Channel>;

/// The log store of a member, and all else that it is built from.
pub(crate) struct MemberDisk {
    pub(crate) deps: Deps,
    pub(crate) parts: MetastoreDeps,
    store: Arc<LogStore>,
}

impl MemberDisk {
    /// For the only member, with a bucket of its own.
    pub(crate) fn open(dir: &Path) -> MemberDisk {
        let deps = Deps::system(2);
        let pool = ChannelPool::new(Dialer::plain(&deps.clock));
        let store = LogStore::open(&dir.join("raft"), &LogOptions::default(), &deps).unwrap();
        let peers = PeerTransport::new(
            pool.clone(),
            Arc::new(|_, target| Some(target.0.clone())),
            deps.clock.clone(),
        );
        let parts = MetastoreDeps {
            multitenancy_enabled: true,
            host: RaftHost::new(store.clone(), Arc::new(peers), deps.clone()),
            pool,
            addr: ADDR.to_owned(),
            members: vec![ADDR.to_owned()],
            cores: 9,
            features: FeatureRange::SUPPORTED,
            stop: StopToken::new(),
            bucket: Bucket::memory(&deps),
            data_dir: dir.to_path_buf(),
            restart: StopToken::new(),
        };
        MemberDisk { deps, parts, store }
    }

    pub(crate) async fn start(&self, config: MetastoreConfig) -> Metastore {
        let metastore = config.build(self.deps.clone(), self.parts.clone()).await.unwrap();
        metastore.bootstrap().await.unwrap();
        metastore
    }

    pub(crate) fn serve(&self, listener: TcpListener, routes: Routes) {
        let (router, limits) = (routes.into_axum_router(), ListenerLimits::default());
        let (clock, tasks) = (self.deps.clock.clone(), self.deps.tasks.clone());
        self.deps.tasks.spawn(serve(
            listener,
            router,
            limits,
            clock,
            tasks,
            self.parts.stop.clone(),
        ));
    }

    pub(crate) async fn stop(self) {
        self.parts.host.shutdown().await;
        self.parts.stop.stop();
        self.deps.tasks.finish().await;
        self.store.close();
    }
}

pub(crate) fn local(metastore: &Metastore) -> Client {
    MetastoreServiceClient::new(Channel::local(metastore.server()))
}

pub(crate) fn registration(name: &str) -> RegisterNode {
    RegisterNode {
        node: NodeId::parse(name).unwrap(),
        addr: ADDR.to_owned(),
        zone: String::new(),
        capacity: 1,
        roles: RoleSet::ALL,
        features: FeatureRange::SUPPORTED,
    }
}

pub(crate) async fn apply(mut client: Client, request: RegisterNode) -> CommandOutcome {
    let command = Bytes::from(request.into_command().encode(UnixNanos(5)));
    let response = client.apply(ApplyRequest { command }).await.unwrap().into_inner();
    CommandOutcome::decode(&response.outcome).unwrap()
}

pub(crate) async fn register(metastore: &Metastore, name: &str) {
    assert_eq!(apply(local(metastore), registration(name)).await, CommandOutcome::NodeRegistered);
}

pub(crate) async fn view(metastore: &Metastore) -> CatalogView {
    let response = local(metastore).view(ViewRequest::default()).await.unwrap().into_inner();
    CatalogView::decode(&response.view).unwrap()
}
