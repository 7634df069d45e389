//! Three members over real sockets: the cluster is created once, any member serves requests, and a
//! member with an empty disk replaces its old replica.

use std::path::Path;
use std::time::Duration;

use clew_catalog::{
    CatalogState, CommandOutcome, FeatureLevel, FeatureRange, RegisterNode, RoleSet, Topology,
};
use clew_metastore::{Metastore, MetastoreConfig, MetastoreDeps};
use clew_net::rpc::Channel;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::{HeartbeatRequest, StatusRequest, WatchRequest};
use clew_raft::PeerServer;
use clew_runtime::Clock;
use futures::future::join_all;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::member::{MemberDisk, apply, local, register, registration, view};

/// A guard against tests that hang, not an expectation.
const TIMEOUT: Duration = Duration::from_secs(60);

struct TestMember {
    metastore: Metastore,
    disk: MemberDisk,
}

async fn open(dir: &Path, addr: &str, members: &[String]) -> TestMember {
    open_as(dir, addr, members, FeatureRange::SUPPORTED).await.unwrap()
}

/// Opens a member of a release that supports these feature levels.
async fn open_as(
    dir: &Path,
    addr: &str,
    members: &[String],
    features: FeatureRange,
) -> Result<TestMember, clew_metastore::MetastoreError> {
    let disk = MemberDisk::open(dir);
    let (addr, members) = (addr.to_owned(), members.to_vec());
    let parts =
        MetastoreDeps { addr: addr.clone(), members, cores: 1, features, ..disk.parts.clone() };
    let metastore = match MetastoreConfig::default().build(disk.deps.clone(), parts).await {
        Ok(metastore) => metastore,
        Err(error) => {
            disk.stop().await;
            return Err(error);
        }
    };
    let routes = tonic::service::Routes::new(PeerServer::server(disk.parts.host.clone()))
        .add_service(metastore.server())
        .add_service(metastore.cluster_server())
        .add_service(metastore.member_server());
    disk.serve(TcpListener::bind(addr).await.unwrap(), routes);
    Ok(TestMember { metastore, disk })
}

impl TestMember {
    async fn stop(self) {
        self.disk.stop().await;
    }

    fn cluster(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(Channel::local(self.metastore.cluster_server()))
    }

    /// The names of the nodes, from a topology watch.
    async fn watched_nodes(&self, wanted: usize) -> Vec<String> {
        let mut has_changed =
            self.cluster().watch(WatchRequest::default()).await.unwrap().into_inner();
        loop {
            let next = has_changed.message().await.unwrap().unwrap();
            let topology = Topology::decode(&next.topology).unwrap();
            if topology.nodes.len() == wanted {
                return topology.nodes.iter().map(|info| info.node.to_string()).collect();
            }
        }
    }
}

async fn with_timeout<T>(work: impl Future<Output = T>) -> T {
    Clock::system().timeout(TIMEOUT, work).await.unwrap()
}

/// Three members of these releases that have found each other, with their disks and addresses.
async fn start_cluster(
    releases: [FeatureRange; 3],
) -> (Vec<TempDir>, Vec<String>, Vec<TestMember>) {
    let dirs: Vec<TempDir> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let (addrs, mut members) = (addresses(), Vec::new());
    for ((dir, addr), release) in dirs.iter().zip(&addrs).zip(releases) {
        members.push(open_as(dir.path(), addr, &addrs, release).await.unwrap());
    }
    let formed = join_all(members.iter().map(|member| member.metastore.bootstrap()));
    with_timeout(formed).await.into_iter().for_each(|formed| formed.unwrap());
    (dirs, addrs, members)
}

fn addresses() -> Vec<String> {
    // Held until all are known, so that no two are the same.
    let held: Vec<_> =
        (0..3).map(|_| std::net::TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    held.iter().map(|listener| listener.local_addr().unwrap().to_string()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_bootstraps_once_and_survives_a_lost_disk() {
    let (_dirs, addrs, mut members) = start_cluster([FeatureRange::SUPPORTED; 3]).await;
    let cluster = view(&members[0].metastore).await.cluster.unwrap();
    for (at, member) in members.iter().enumerate() {
        register(&member.metastore, &format!("n{at}")).await;
        // What one member has acknowledged, every member knows.
        for other in &members {
            assert_eq!(view(&other.metastore).await.cluster, Some(cluster));
        }
    }
    for member in &members {
        assert_eq!(with_timeout(member.watched_nodes(3)).await, ["n0", "n1", "n2"]);
    }
    let (node, addr) = ("n1".to_owned(), "localhost:1".to_owned());
    let beat = HeartbeatRequest { node, addr, ..HeartbeatRequest::default() };
    members[2].cluster().heartbeat(beat.clone()).await.unwrap();
    let unknown = HeartbeatRequest { node: "nobody".to_owned(), ..beat };
    assert!(members[2].cluster().heartbeat(unknown).await.is_err());
    let status = members[0].cluster().status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.voters.len(), 3);
    let alive: Vec<&str> =
        status.nodes.iter().filter(|n| n.alive).map(|n| n.node.as_str()).collect();
    assert_eq!(alive, ["n1"]);

    // One member returns with an empty disk. It must not bootstrap a second cluster.
    members.remove(0).stop().await;
    let empty = tempfile::tempdir().unwrap();
    let back = open(empty.path(), &addrs[0], &addrs).await;
    with_timeout(back.metastore.bootstrap()).await.unwrap();
    assert_eq!(view(&back.metastore).await.cluster, Some(cluster));
    let status = back.cluster().status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.voters.len(), 3, "the vote of the one it was is gone");

    // The new replica votes: with another member down, there is still a majority.
    members.remove(0).stop().await;
    with_timeout(register(&back.metastore, "n9")).await;
    assert_eq!(with_timeout(members[0].watched_nodes(4)).await.len(), 4);
    members.remove(0).stop().await;
    back.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_of_several_does_not_bootstrap_alone() {
    let dir = tempfile::tempdir().unwrap();
    let addrs = addresses();
    let member = open(dir.path(), &addrs[0], &addrs).await;
    let formed =
        Clock::system().timeout(Duration::from_secs(2), member.metastore.bootstrap()).await;
    assert!(formed.is_none(), "the others may belong to a cluster already");
    member.stop().await;
}

/// A release that supports these levels.
fn release(oldest: u32, newest: u32) -> FeatureRange {
    FeatureRange { oldest: FeatureLevel(oldest), newest: FeatureLevel(newest) }
}

impl TestMember {
    /// Registers a node like a starting process of that release.
    async fn start_as(&self, name: &str, addr: &str, features: FeatureRange) -> CommandOutcome {
        let (addr, roles) = (addr.to_owned(), RoleSet::METASTORE);
        apply(local(&self.metastore), RegisterNode { addr, roles, features, ..registration(name) })
            .await
    }

    fn control(&self) {
        let (metastore, stop) = (self.metastore.clone(), self.disk.parts.stop.clone());
        self.disk.deps.tasks.spawn(async move { metastore.run(stop).await });
    }

    /// Sends a heartbeat of that node, and returns the level and the nodes that hold it back.
    async fn send_heartbeat(
        &self,
        at: usize,
        addr: &str,
        features: FeatureRange,
    ) -> (u32, Vec<String>) {
        let FeatureRange { oldest, newest } = features;
        let features =
            clew_proto::metastore::v1::FeatureRange { oldest: oldest.0, newest: newest.0 };
        let beat = HeartbeatRequest {
            node: format!("n{at}"),
            addr: addr.to_owned(),
            features: Some(features),
            ..HeartbeatRequest::default()
        };
        // It may be between two leaders.
        let _ = self.cluster().heartbeat(beat).await;
        match self.cluster().status(StatusRequest {}).await {
            Ok(status) => {
                let status = status.into_inner();
                (status.feature_level, status.held_by)
            }
            Err(_) => (0, Vec::new()),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_catalog_is_raised_once_no_old_member_runs() {
    let (dirs, addrs, mut members) = start_cluster([release(1, 7); 3]).await;
    let level = |member: &TestMember| member.metastore.inspect(CatalogState::feature_level);

    // A rolling upgrade does not get past its first member, which can be taken back.
    members.remove(0).stop().await;
    let first = open(dirs[0].path(), &addrs[0], &addrs).await;
    let started =
        Clock::system().timeout(Duration::from_secs(2), first.metastore.bootstrap()).await;
    assert!(started.is_none(), "two members would not understand the level");
    assert!(members.iter().all(|member| level(member) == FeatureLevel::FIRST));

    // A majority is enough once the others have stopped.
    for member in members {
        member.stop().await;
    }
    let second = open(dirs[1].path(), &addrs[1], &addrs).await;
    let started = join_all([first.metastore.bootstrap(), second.metastore.bootstrap()]);
    with_timeout(started).await.into_iter().for_each(|started| started.unwrap());
    // A view waits until the member has applied all that is committed.
    view(&second.metastore).await;
    assert_eq!(level(&second), FeatureLevel::OLDEST);
    first.stop().await;
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_level_rises_with_the_last_member_and_keeps_older_releases_out() {
    let mut releases = [release(1, 2), release(1, 2), release(1, 1)];
    let (dirs, addrs, mut members) = start_cluster(releases).await;
    for (at, member) in members.iter().enumerate() {
        member.control();
        let started = member.start_as(&format!("n{at}"), &addrs[at], releases[at]).await;
        assert_eq!(started, CommandOutcome::NodeRegistered);
    }
    // The level stays while a member of the older release exists, for several controller ticks.
    let clock = Clock::system();
    for _ in 0..15 {
        let mut heard = (0, Vec::new());
        for (at, release) in releases.iter().enumerate() {
            heard = members[at].send_heartbeat(at, &addrs[at], *release).await;
        }
        assert!(heard.0 <= 1 && heard.1.iter().all(|name| name == "n2"), "{heard:?}");
        clock.sleep(Duration::from_millis(200)).await;
    }

    members.remove(2).stop().await;
    releases[2] = release(1, 2);
    let back = open_as(dirs[2].path(), &addrs[2], &addrs, releases[2]).await.unwrap();
    with_timeout(back.metastore.bootstrap()).await.unwrap();
    back.control();
    back.start_as("n2", &addrs[2], releases[2]).await;
    members.push(back);
    with_timeout(async {
        loop {
            let mut levels = Vec::new();
            for (at, release) in releases.iter().enumerate() {
                levels.push(members[at].send_heartbeat(at, &addrs[at], *release).await);
            }
            if levels.iter().all(|heard| *heard == (2, Vec::new())) {
                return;
            }
            clock.sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
    let mut has_changed =
        members[2].cluster().watch(WatchRequest::default()).await.unwrap().into_inner();
    let told = Topology::decode(&has_changed.message().await.unwrap().unwrap().topology).unwrap();
    assert_eq!(told.feature_level, FeatureLevel(2));
    drop(has_changed);

    // The older release is refused from now on: no other node,
    let refused = members[0].start_as("n7", "10.0.0.7:9095", release(1, 1)).await;
    let CommandOutcome::Refused(error) = refused else { panic!("{refused:?}") };
    assert!(error.to_string().contains("the cluster is at feature level 2"), "{error}");
    // no member with an empty disk,
    members.remove(2).stop().await;
    let empty = tempfile::tempdir().unwrap();
    let old = open_as(empty.path(), &addrs[2], &addrs, release(1, 1)).await.unwrap();
    let error = with_timeout(old.metastore.bootstrap()).await.unwrap_err().to_string();
    assert!(error.contains("feature level 2") && error.contains("supports only 1"), "{error}");
    old.stop().await;
    // and not the existing member.
    let error = match open_as(dirs[2].path(), &addrs[2], &addrs, release(1, 1)).await {
        Ok(old) => {
            let error = with_timeout(old.metastore.bootstrap()).await.unwrap_err().to_string();
            old.stop().await;
            error
        }
        Err(error) => error.to_string(),
    };
    assert!(error.contains("feature level 2") && error.contains("supports only 1"), "{error}");
    // Its data is still valid.
    let back = open_as(dirs[2].path(), &addrs[2], &addrs, releases[2]).await.unwrap();
    with_timeout(back.metastore.bootstrap()).await.unwrap();
    back.stop().await;
    for member in members {
        member.stop().await;
    }
}
