//! Batches that go through the bucket. Every payload that a replay would read exists (Y1), no reference
//! passes a fence (Y2), a leader without its payloads takes new spans and skips nothing (Y3), and no
//! payload outlasts its flush (Y4) or a deletion (D2).

use std::time::Duration;

use clew_catalog::{AcquireLease, CatalogState, Lease, LeaseOutcome, NodeId, PayloadKey};
use clew_cluster_client::MetastoreClient;
use clew_model::hash::hash;
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::PAYLOAD_FENCED;
use clew_proto::shard::v1::append_outcome::Outcome;
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::{
    AppendRequest, Batch, LogEntry, PayloadId, PayloadReference, PayloadsRequest, ShardBatch,
};
use clew_ring::ShardId;
use clew_wiring::Role;
use prost::Message as _;

use crate::actors::ClientActors;
use crate::cluster::SimCluster;
use crate::http_client::tenant_name;
use crate::ledger::{DeletionState, SPANS_PER_TRACE, TraceIndex};
use crate::time::retry;

const TENANT: usize = 72;

/// Enough traces to reach every shard of a small cluster.
const TRACES: usize = 16;

const PAUSE: Duration = Duration::from_secs(1);

/// Enough for the delay of a deletion, and the grace period.
const ATTEMPTS: usize = 240;

pub(crate) struct PayloadScenario<'a> {
    pub(crate) cluster: &'a SimCluster,
    pub(crate) actors: &'a ClientActors,
    pub(crate) metastore: &'a Channel,
}

impl PayloadScenario<'_> {
    pub(crate) async fn check(&self) {
        let fence = self.revision();
        self.check_late_reference(fence, Some(fence)).await;
        self.check_replay_without_bucket().await;
        // All leaders are new by now, and nobody has told them of this fence.
        self.check_late_reference(fence, None).await;
        self.check_erasure().await;
        if self.wait(async || self.payloads().is_empty().then_some(())).await.is_none() {
            self.fail("Y4", &format!("{} payloads are left", self.payloads().len()));
        }
    }

    /// A distributor has uploaded a payload just before `fence`, and took long to send its reference.
    async fn check_late_reference(&self, fence: u64, tell: Option<u64>) {
        let (shard, key) = (ShardId(0), PayloadKey { revision: fence - 1, random: 7 });
        let batch = Batch { tenant: tenant_name(TENANT), ..Batch::default() };
        let bytes = LogEntry { batches: vec![batch], ..LogEntry::default() }.encode_to_vec();
        let reference = Some(PayloadReference {
            payload: Some(PayloadId { revision: key.revision, random: key.random }),
            offset: 0,
            length: bytes.len() as u64,
            checksum: hash(0, &bytes),
        });
        let is_refused = self.wait(async || {
            let (mut leader, incarnation) = self.leader(shard)?;
            leader
                .payloads(PayloadsRequest { shard: shard.0, incarnation, fence: tell })
                .await
                .ok()?;
            self.cluster.env.store.insert(&key.to_string(), bytes.clone().into());
            let batches = vec![ShardBatch { shard: shard.0, batch: None, reference }];
            let response =
                leader.append(AppendRequest { batches, patience_millis: 3_000 }).await.ok()?;
            match response.into_inner().outcomes.pop()?.outcome? {
                Outcome::Index(_) => Some(false),
                Outcome::Failure(failure) => (failure.reason == PAYLOAD_FENCED).then_some(true),
            }
        });
        if is_refused.await != Some(true) {
            self.fail("Y2", &format!("{key} is not refused after a fence at {fence}"));
        }
    }

    async fn check_replay_without_bucket(&self) {
        let (cluster, actors) = (self.cluster, self.actors);
        let Some(mut traces) = self.write_through_bucket().await else { return };
        cluster
            .nodes_with_role(Role::Ingester)
            .for_each(|node| cluster.env.store.hide_from(&node.name));
        cluster.power_cycle(PAUSE).await;
        let is_ready = self.wait(async || cluster.unhealthy_nodes().is_empty().then_some(())).await;
        let later = self.write().await;
        if is_ready.is_none() || !later.iter().all(|trace| actors.ledger.trace(*trace).is_whole()) {
            self.fail("Y3", "shards that wait for payloads take no new spans");
        }
        traces.extend(later);
        for trace in &traces {
            actors.check_read(*trace, actors.pick(&actors.queriers)).await;
        }
        cluster.env.store.show_to_all();
        for trace in &traces {
            let read = async || {
                actors.check_read(*trace, actors.pick(&actors.queriers)).await.then_some(())
            };
            if self.wait(read).await.is_none() {
                return self.fail("Y3", "responses stay incomplete although the bucket is back");
            }
        }
    }

    /// Keeps the compactors from their usual rounds, so that only the deletion can remove payloads.
    async fn check_erasure(&self) {
        self.hold_sweep_lease(PAUSE * 600).await;
        let Some(traces) = self.write_through_bucket().await else { return };
        let written = self.payloads();
        self.actors.delete_traces(TENANT, &traces).await;
        let is_done = |state: &CatalogState| state.deletions().all(|it| it.done_at.is_some());
        if self
            .wait(async || self.cluster.with_newest_catalog(is_done)?.then_some(()))
            .await
            .is_none()
        {
            self.fail("Q2", "a deletion is not carried out");
        }
        let is_deleted = self.actors.ledger.trace(traces[0]).deletion == DeletionState::Done;
        if let Some(key) =
            self.payloads().into_iter().find(|key| is_deleted && written.contains(key))
        {
            self.fail("D2", &format!("{key} has outlasted a deletion"));
        }
        self.hold_sweep_lease(Duration::ZERO).await;
    }

    async fn hold_sweep_lease(&self, time: Duration) {
        let catalog = MetastoreClient::new(self.metastore.clone(), self.cluster.clock.clone());
        let acquire = async || {
            let (name, node) = (Lease::PAYLOAD_SWEEP.to_owned(), NodeId::parse("client").ok()?);
            let outcome =
                catalog.apply(AcquireLease { name, node, time, progress: 0 }).await.ok()?;
            matches!(outcome, LeaseOutcome::Held { .. }).then_some(())
        };
        if self.wait(acquire).await.is_none() {
            self.fail("Y4", "a compactor keeps finding payloads");
        }
    }

    /// Writes until a payload has been uploaded. After faults, distributors avoid the bucket for a while.
    async fn write_through_bucket(&self) -> Option<Vec<TraceIndex>> {
        let write = async || {
            let (before, traces) = (self.payloads(), self.write().await);
            let is_needed = |key: &PayloadKey| !before.contains(key) && self.is_needed(key);
            self.payloads().iter().any(is_needed).then_some(traces)
        };
        let traces = self.wait(write).await;
        if traces.is_none() {
            self.fail("Y3", "no batch goes through the bucket");
        }
        traces
    }

    async fn write(&self) -> Vec<TraceIndex> {
        let traces = self.actors.new_traces(TENANT, TRACES);
        // A sender sometimes gives up after one attempt.
        for _ in 0..3 {
            self.actors.send_spans(TENANT, &traces, 0..SPANS_PER_TRACE).await;
            if self.actors.ledger.trace(traces[0]).is_whole() {
                break;
            }
        }
        self.cluster.clock.sleep(PAUSE / 10).await;
        traces
    }

    fn is_needed(&self, key: &PayloadKey) -> bool {
        let running = self
            .cluster
            .nodes_with_role(Role::Ingester)
            .filter_map(|node| self.cluster.running(node));
        let mut known = running
            .filter_map(|it| Some(it.server()?.ingester()?.known_payloads(ShardId(0))))
            .flatten();
        known.any(|(known, _)| known == *key)
    }

    /// With the incarnation of its log.
    fn leader(&self, shard: ShardId) -> Option<(ShardServiceClient<Channel>, u64)> {
        let pool = ChannelPool::with_connector(
            self.cluster.env.network.connector(&self.actors.client.name),
        );
        self.cluster.nodes_with_role(Role::Ingester).find_map(|node| {
            let reports = self.cluster.replica_reports(node);
            let report = reports.iter().find(|report| report.shard == shard.0 && report.leads)?;
            Some((ShardServiceClient::new(pool.get(&node.rpc_addr()).ok()?), report.incarnation))
        })
    }

    fn revision(&self) -> u64 {
        self.cluster.with_newest_catalog(CatalogState::revision).unwrap_or(1)
    }

    fn payloads(&self) -> Vec<PayloadKey> {
        self.cluster.env.store.sizes().keys().filter_map(|name| PayloadKey::parse(name)).collect()
    }

    async fn wait<T>(&self, attempt: impl AsyncFn() -> Option<T>) -> Option<T> {
        let attempts = if self.actors.journal.is_clean() { ATTEMPTS } else { 0 };
        retry(&self.cluster.clock, attempts, PAUSE, |_| attempt()).await
    }

    fn fail(&self, rule: &'static str, what: &str) {
        if self.actors.journal.is_clean() {
            self.actors.journal.violation(rule, format_args!("{what}"));
        }
    }
}
