//! Processes with log stores in temporary directories, and a network between them in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_raft::{
    CommittedEntry, GroupId, GroupOptions, GroupSpec, LogId, LogOptions, LogStore, NoPeers,
    NodeAddr, RaftGroup, RaftGroupError, RaftHost, ReplicaId, ShardGroup, StateMachine, Transport,
};
use clew_runtime::{Clock, Deps};
use tempfile::TempDir;
use tokio::sync::watch;

pub(crate) const SHARD: GroupId = GroupId::shard(1, 1);
/// A guard against tests that hang, not an expectation.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until the watched value satisfies a condition.
pub(crate) async fn wait_until<T>(
    watched: &mut watch::Receiver<T>,
    wanted: impl FnMut(&T) -> bool,
) -> T
where
    T: Clone + std::fmt::Debug,
{
    let seen = {
        let waiting = watched.wait_for(wanted);
        let found = Clock::system().timeout(TIMEOUT, waiting).await;
        found.map(|found| found.expect("the replica runs").clone())
    };
    seen.unwrap_or_else(|| panic!("still {:?}", *watched.borrow()))
}

/// Polls `check` until it returns a value.
pub(crate) async fn eventually<T>(mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let repeated = async {
        loop {
            if let Some(found) = check().await {
                return found;
            }
            tokio::task::yield_now().await;
        }
    };
    Clock::system().timeout(TIMEOUT, repeated).await.expect("it happens at last")
}

/// A state machine that adds numbers up and returns the sum.
#[derive(Debug, Default)]
pub(crate) struct SumMachine(pub u64);

impl StateMachine for SumMachine {
    type Response = u64;

    fn apply(&mut self, _: LogId, command: Bytes) -> u64 {
        self.0 += u64::from_be_bytes(command.as_ref().try_into().unwrap());
        self.0
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RaftGroupError> {
        let bytes = snapshot.try_into();
        let bytes = bytes.map_err(|_| RaftGroupError::Corrupt {
            what: "sum",
            reason: "not 8 bytes".to_owned(),
        })?;
        self.0 = u64::from_be_bytes(bytes);
        Ok(())
    }
}

pub(crate) fn number(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

pub(crate) fn payload(number: u64) -> Bytes {
    Bytes::from(format!("payload {number} ").repeat(200))
}

pub(crate) fn open_store(path: &Path) -> Arc<LogStore> {
    LogStore::open(path, &LogOptions::default(), &Deps::system(1)).unwrap()
}

/// A process without peers.
pub(crate) fn lone_host(path: &Path) -> RaftHost {
    RaftHost::new(open_store(path), Arc::new(NoPeers), Deps::system(1))
}

pub(crate) fn lone_spec(group: GroupId) -> GroupSpec {
    let replica = ReplicaId(1);
    let bootstrap = Some(BTreeMap::from([(replica, NodeAddr::default())]));
    GroupSpec { group, replica, bootstrap, options: GroupOptions::default() }
}

/// Copies the database of a running process as a crash would leave it.
pub(crate) fn crash_image(from: &Path) -> TempDir {
    loop {
        let to = tempfile::tempdir().unwrap();
        let before = files(from);
        let copy = |name: &std::ffi::OsString| std::fs::copy(from.join(name), to.path().join(name));
        // The copy is only consistent if no file changed meanwhile.
        if before.keys().all(|name| copy(name).is_ok()) && files(from) == before {
            return to;
        }
    }
}

/// The files of a database and their sizes.
fn files(path: &Path) -> BTreeMap<std::ffi::OsString, Option<u64>> {
    let files = std::fs::read_dir(path).unwrap().map(|file| file.unwrap());
    let size = |file: &std::fs::DirEntry| file.metadata().ok().map(|metadata| metadata.len());
    files.map(|file| (file.file_name(), size(&file))).collect()
}

/// All committed entries after an index, read in small batches.
pub(crate) async fn committed_after<S>(group: &RaftGroup<S>, index: u64) -> Vec<CommittedEntry> {
    let mut all: Vec<CommittedEntry> = Vec::new();
    loop {
        let from = all.last().map_or(index, |entry| entry.log_id.index);
        let some = group.read_committed(from, 6_000).await.unwrap();
        if some.is_empty() {
            return all;
        }
        all.extend(some);
    }
}

pub(crate) fn data(entries: &[CommittedEntry]) -> Vec<Bytes> {
    entries.iter().filter_map(|entry| entry.data.clone()).collect()
}

/// Which hosts exist and which links are cut.
#[derive(Default)]
pub(crate) struct TestNetwork {
    hosts: Mutex<BTreeMap<NodeAddr, RaftHost>>,
    cut: Mutex<BTreeSet<NodeAddr>>,
    /// How long large messages take.
    slow: Mutex<Duration>,
}

/// Messages above this size are delayed on a slow network.
const LARGE_BYTES: usize = 100_000;

impl TestNetwork {
    fn start_host(self: &Arc<Self>, addr: &NodeAddr, path: &Path) -> RaftHost {
        let link = TestTransport { network: Arc::clone(self), from: addr.clone() };
        let host = RaftHost::new(open_store(path), Arc::new(link), Deps::system(1));
        self.hosts.lock().unwrap().insert(addr.clone(), host.clone());
        host
    }

    /// Makes large messages take a while.
    pub(crate) fn set_slow(&self, delay: Duration) {
        *self.slow.lock().unwrap() = delay;
    }
}

struct TestTransport {
    network: Arc<TestNetwork>,
    from: NodeAddr,
}

#[async_trait]
impl Transport for TestTransport {
    async fn send(
        &self,
        to: &NodeAddr,
        group: GroupId,
        request: Bytes,
    ) -> Result<Bytes, RaftGroupError> {
        let unreachable = || RaftGroupError::Unreachable {
            target: to.clone(),
            reason: "the link is cut".to_owned(),
        };
        let cut = || {
            let cut = self.network.cut.lock().unwrap();
            cut.contains(&self.from) || cut.contains(to)
        };
        let host = self.network.hosts.lock().unwrap().get(to).cloned();
        let host = host.filter(|_| !cut()).ok_or_else(unreachable)?;
        let delay = *self.network.slow.lock().unwrap();
        if request.len() > LARGE_BYTES && !delay.is_zero() {
            Clock::system().sleep(delay).await;
        }
        let response = host.handle(group, request).await?;
        if cut() { Err(unreachable()) } else { Ok(response) }
    }
}

/// One process of a cluster, with one replica of each of its groups.
pub(crate) struct RaftTestNode {
    pub(crate) replica: ReplicaId,
    pub(crate) addr: NodeAddr,
    pub(crate) host: RaftHost,
    dir: TempDir,
}

/// Several processes on one network.
pub(crate) struct RaftTestCluster {
    pub(crate) network: Arc<TestNetwork>,
    pub(crate) nodes: Vec<RaftTestNode>,
}

impl RaftTestCluster {
    pub(crate) fn new(nodes: u64) -> RaftTestCluster {
        let mut cluster = RaftTestCluster { network: Arc::default(), nodes: Vec::new() };
        (0..nodes).for_each(|_| cluster.add_node());
        cluster
    }

    fn add_node(&mut self) {
        let replica = ReplicaId(self.nodes.len() as u64 + 1);
        let addr = NodeAddr(format!("node-{}", replica.0));
        let dir = tempfile::tempdir().unwrap();
        let host = self.network.start_host(&addr, dir.path());
        self.nodes.push(RaftTestNode { replica, addr, host, dir });
    }

    pub(crate) fn node(&self, replica: ReplicaId) -> &RaftTestNode {
        self.nodes.iter().find(|node| node.replica == replica).unwrap()
    }

    /// Cuts the node of a replica off from all others, or joins it again.
    pub(crate) fn set_cut(&self, shard: &ShardGroup, cut: bool) {
        let addr = &self.node(shard.replica()).addr;
        let mut all = self.network.cut.lock().unwrap();
        match cut {
            true => all.insert(addr.clone()),
            false => all.remove(addr),
        };
    }

    /// Removes a replica, restarts its process on the same disk, and opens it with an empty log.
    pub(crate) async fn reopen_empty(&mut self, shard: &ShardGroup) -> ShardGroup {
        shard.shutdown().await;
        let (replica, options) = (shard.replica(), GroupOptions::default());
        let node = self.nodes.iter_mut().find(|node| node.replica == replica).unwrap();
        node.host.remove(SHARD).await.unwrap();
        node.host.store().close();
        node.host = self.network.start_host(&node.addr, node.dir.path());
        let spec = GroupSpec { group: SHARD, replica, bootstrap: None, options };
        node.host.open_shard(spec).await.unwrap()
    }

    /// The specs of a new group on all nodes.
    pub(crate) fn specs(&self, group: GroupId, options: &GroupOptions) -> Vec<GroupSpec> {
        let voters: BTreeMap<_, _> =
            self.nodes.iter().map(|node| (node.replica, node.addr.clone())).collect();
        let spec = |node: &RaftTestNode| GroupSpec {
            group,
            replica: node.replica,
            bootstrap: Some(voters.clone()),
            options: options.clone(),
        };
        self.nodes.iter().map(spec).collect()
    }

    pub(crate) async fn open_shards(&self, options: &GroupOptions) -> Vec<ShardGroup> {
        let mut shards = Vec::new();
        for (node, spec) in self.nodes.iter().zip(self.specs(SHARD, options)) {
            shards.push(node.host.open_shard(spec).await.unwrap());
        }
        shards
    }

    /// Adds a node. Returns it, and the spec for a replica on it that waits to be added.
    pub(crate) fn newcomer(
        &mut self,
        group: GroupId,
        options: &GroupOptions,
    ) -> (&RaftTestNode, GroupSpec) {
        self.add_node();
        let node = self.nodes.last().unwrap();
        let (replica, options) = (node.replica, options.clone());
        (node, GroupSpec { group, replica, bootstrap: None, options })
    }
}

/// Waits until one of these replicas confirms its leadership.
pub(crate) async fn leader<S>(groups: &[RaftGroup<S>]) -> RaftGroup<S> {
    eventually(async || {
        for group in groups {
            if group.leadership().borrow().is_leader && group.read_index().await.is_ok() {
                return Some(group.clone());
            }
        }
        // Something must change before it is worth looking again.
        let mut first = groups.first()?.leadership();
        let _ = Clock::system().timeout(Duration::from_millis(20), first.changed()).await;
        None
    })
    .await
}

pub(crate) fn all_except(shards: &[ShardGroup], left_out: &ShardGroup) -> Vec<ShardGroup> {
    shards.iter().filter(|shard| shard.replica() != left_out.replica()).cloned().collect()
}

/// Appends through the current leader, and retries until that is acknowledged.
pub(crate) async fn append(groups: &[ShardGroup], number: u64) -> LogId {
    eventually(async || leader(groups).await.append(payload(number), TIMEOUT).await.ok()).await
}
