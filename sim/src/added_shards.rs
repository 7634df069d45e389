//! Shards are added while traces arrive. These stay whole and count once (P3, P9), and new traces
//! are not marked as split (M1).

use std::ops::Range;
use std::time::Duration;

use clew_catalog::{AddGeneration, CatalogState};
use clew_cluster_client::MetastoreClient;
use clew_net::rpc::Channel;
use clew_wiring::Role;

use crate::actors::ClientActors;
use crate::cluster::SimCluster;
use crate::ledger::SPANS_PER_TRACE;

/// The tenant whose traces continue across the change.
const TENANT: usize = 20;

/// Its flushes give the new shards enough objects for a merge.
const FILLER_TENANT: usize = 19;
const FLUSHES_UNTIL_MERGE: usize = 3;

/// One for each attempt at M1, because a change of leader marks traces, too.
const LATER_TENANTS: Range<usize> = 21..24;

/// Traces in each of three sets, which together fit into one group.
const TRACES: usize = 16;

const MORE_SHARDS: u32 = 4;
const ATTEMPTS: usize = 120;
const PAUSE: Duration = Duration::from_millis(500);

/// After this time, the former homes of new traces have been probed.
const PROBED: Duration = Duration::from_secs(2);

/// After this time, leaders have handed over to the preferred replicas.
const LEADERS_SETTLED: Duration = Duration::from_secs(20);

/// After this time, the compaction window of a flush is over and merged.
const MERGED: Duration = Duration::from_secs(55);

impl ClientActors {
    /// The former home has half of each trace: in a block, in its head, or only later, from a
    /// distributor that has missed the change. One span goes to both homes.
    pub(crate) async fn check_added_shards(&self, cluster: &SimCluster, metastore: &Channel) {
        let [flushed, in_head, misrouted] =
            std::array::from_fn(|_| self.new_traces(TENANT, TRACES));
        let group = self.ledger.trace_group(flushed[0]);
        let via = |addr: Option<&String>| ClientActors {
            distributors: Vec::from_iter(addr.cloned()),
            ..self.clone()
        };
        let (stale, current) = (via(self.distributors.first()), via(self.distributors.last()));
        self.send_spans(TENANT, &flushed, 0..2).await;
        self.flush_all(cluster).await;
        self.send_spans(TENANT, &in_head, 0..2).await;
        hold_topology(cluster, true);
        if add_shards(cluster, metastore).await.is_none() {
            self.journal.violation("heal", format_args!("shards cannot be added"));
            return;
        }
        let all = [flushed, in_head, misrouted.clone()].concat();
        current.send_spans(TENANT, &all, 1..SPANS_PER_TRACE).await;
        cluster.clock.sleep(PROBED).await;
        stale.send_spans(TENANT, &misrouted, 0..2).await;
        hold_topology(cluster, false);
        self.check_group(group, cluster).await;
        self.flush_all(cluster).await;
        self.check_group(group, cluster).await;
        for _ in 0..FLUSHES_UNTIL_MERGE {
            let others = self.new_traces(FILLER_TENANT, 3 * TRACES);
            current.send_spans(FILLER_TENANT, &others, 0..1).await;
            self.flush_all(cluster).await;
        }
        current.check_new_traces(cluster).await;
        cluster.clock.sleep(MERGED).await;
        self.check_group(group, cluster).await;
    }

    async fn check_new_traces(&self, cluster: &SimCluster) {
        let mut marks = 0;
        for tenant in LATER_TENANTS {
            self.send_spans(tenant, &self.new_traces(tenant, 3 * TRACES), 0..SPANS_PER_TRACE).await;
            self.flush_all(cluster).await;
            marks = cluster.flushed_marks(tenant);
            if marks == 0 {
                return;
            }
            cluster.clock.sleep(LEADERS_SETTLED).await;
        }
        self.journal.violation("M1", format_args!("{marks} new traces are marked as split"));
    }
}

/// Delays what the metastore tells the first distributor, if that has a process of its own.
fn hold_topology(cluster: &SimCluster, is_held: bool) {
    let first = cluster.nodes_with_role(Role::Distributor).next();
    if first.is_some_and(|node| !node.runs(Role::Metastore)) {
        cluster.hold_topology_updates(Role::Distributor, is_held);
    }
}

/// Completes when writers use the new shards.
async fn add_shards(cluster: &SimCluster, metastore: &Channel) -> Option<()> {
    let map =
        cluster.with_newest_catalog(|state| Some(state.generations().last()?.map.clone()))??;
    let (after, shard_count) =
        (map.generation(), u32::try_from(map.shards().len()).ok()? + MORE_SHARDS);
    let catalog = MetastoreClient::new(metastore.clone(), cluster.clock.clone());
    let is_writable = |state: &CatalogState| {
        state.topology().writable_generation().is_some_and(|used| used.map.generation() > after)
    };
    let mut is_added = false;
    for _ in 0..ATTEMPTS {
        is_added = is_added || catalog.apply(AddGeneration { after, shard_count }).await.is_ok();
        let was_writable = cluster.with_newest_catalog(is_writable)?;
        cluster.clock.sleep(PAUSE).await;
        if was_writable {
            return Some(());
        }
    }
    None
}
