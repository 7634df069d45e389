//! Reads and writes the records of incidents and mute rules, and asks whether and for which
//! tenants spans arrive.

use std::collections::BTreeMap;

use clew_catalog::{PutIncident, RoleSet, SetMute, Topology};
use clew_model::TenantId;
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::metastore::v1::cluster_service_client::ClusterServiceClient;
use clew_proto::metastore::v1::{
    IncidentsRequest, IncidentsResponse, NodeStatus, StatusRequest, WatchRequest,
};
use clew_proto::shard::v1::{ArrivalsRequest, ArrivalsResponse, TenantArrivals};
use clew_rollup::Minute;
use clew_runtime::ServiceError;
use futures::future::join_all;

use crate::coordinator::QueryCoordinator;

/// From this share of refused export requests on, a tenant's sums no longer show its traffic.
const REFUSED_SHARE_MIN: f64 = 0.1;

/// A tenant that has stopped sending has few recent requests, so a single refusal is a large share.
const REFUSED_REQUESTS_MIN: u64 = 3;

impl QueryCoordinator {
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn stored_incidents(
        &self,
        request: IncidentsRequest,
    ) -> Result<IncidentsResponse, ServiceError> {
        self.catalog.call(Box::pin(self.compaction_client().incidents(request))).await
    }

    /// Returns `false` if somebody else was first.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or there are too many incidents.
    pub async fn put_incident(&self, request: PutIncident) -> Result<bool, ServiceError> {
        self.propose(request, "incident_refused").await
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or there are too many rules.
    pub async fn set_mute(&self, request: SetMute) -> Result<(), ServiceError> {
        self.propose(request, "mute_refused").await
    }

    /// Whether the cluster takes the spans of a tenant: a distributor is alive, few of the tenant's
    /// requests were lately refused, and every shard has a leader that responds.
    pub async fn accepts_spans(&self, tenant: &TenantId) -> bool {
        let distributors = self.live_distributors().await.unwrap_or_default();
        !distributors.is_empty()
            && !has_many_refusals(&distributors, tenant)
            && self.ask_shards(false).await.iter().all(Option::is_some)
    }

    /// `None` if the metastore does not tell.
    async fn live_distributors(&self) -> Option<Vec<NodeStatus>> {
        let mut client = ClusterServiceClient::new(self.metastore.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        let status = self.catalog.call(Box::pin(client.status(StatusRequest {}))).await.ok()?;
        let watch = Box::pin(client.watch(WatchRequest { known_revision: 0 }));
        let mut changes = self.catalog.call(watch).await.ok()?;
        let first = self.clock().timeout(self.query_timeout(), changes.message()).await?.ok()??;
        let nodes = Topology::decode(&first.topology).ok()?.nodes;
        let is_distributor = |name: &str| {
            nodes
                .iter()
                .any(|of| of.node.as_str() == name && of.roles.contains(RoleSet::DISTRIBUTOR))
        };
        Some(status.nodes.into_iter().filter(|of| of.alive && is_distributor(&of.node)).collect())
    }

    /// `None` for a shard that cannot be reached.
    async fn ask_shards(&self, take: bool) -> Vec<Option<ArrivalsResponse>> {
        let mut calls = Vec::new();
        for shard in self.context.router.shard_ids() {
            let request = ArrivalsRequest { shard: shard.0, take };
            calls.push(
                self.context
                    .shards
                    .call_with_deadline(shard, move |client| client.arrivals(request)),
            );
        }
        join_all(calls).await.into_iter().map(Result::ok).collect()
    }

    /// The spans of each tenant and minute that have arrived since the last call with `take`. A
    /// shard that cannot be reached is left out.
    pub async fn arrivals(&self, take: bool) -> BTreeMap<TenantId, BTreeMap<Minute, u64>> {
        let responses = self.ask_shards(take).await;
        sum_arrivals(responses.into_iter().flatten().flat_map(|response| response.tenants))
    }

    /// The spans of each tenant that have lately arrived in real time while a watcher was running, by
    /// the minute of their arrival. A shard that cannot be reached is left out.
    pub async fn live_arrivals(&self) -> BTreeMap<TenantId, BTreeMap<Minute, u64>> {
        let responses = self.ask_shards(false).await;
        sum_arrivals(responses.into_iter().flatten().flat_map(|response| response.live))
    }
}

fn sum_arrivals(
    arrivals: impl Iterator<Item = TenantArrivals>,
) -> BTreeMap<TenantId, BTreeMap<Minute, u64>> {
    let mut all = BTreeMap::<TenantId, BTreeMap<Minute, u64>>::new();
    for TenantArrivals { tenant, spans } in arrivals {
        let Ok(tenant) = TenantId::parse(&tenant) else { continue };
        let sums = all.entry(tenant).or_default();
        spans.into_iter().for_each(|(minute, count)| *sums.entry(minute).or_default() += count);
    }
    all
}

/// A distributor that has refused nothing reports nothing, so this is the share among the others.
fn has_many_refusals(distributors: &[NodeStatus], tenant: &TenantId) -> bool {
    let reports = distributors.iter().flat_map(|node| &node.refusals);
    let (mut refused, mut requests) = (0_u64, 0_u64);
    for report in reports.filter(|report| report.tenant == tenant.as_str()) {
        refused = refused.saturating_add(report.refused);
        requests = requests.saturating_add(report.requests);
    }
    refused >= REFUSED_REQUESTS_MIN && refused as f64 >= REFUSED_SHARE_MIN * requests as f64
}

#[cfg(test)]
mod tests {
    use clew_proto::metastore::v1::TenantRefusals;

    use super::*;

    #[test]
    fn only_a_notable_share_of_the_own_requests_counts() {
        let node = |tenant: &str, refused, requests| NodeStatus {
            refusals: vec![TenantRefusals { tenant: tenant.to_owned(), requests, refused }],
            ..NodeStatus::default()
        };
        let shop = TenantId::parse("shop").unwrap();
        assert!(has_many_refusals(&[node("shop", 20, 100), NodeStatus::default()], &shop));
        assert!(!has_many_refusals(&[node("shop", 20, 100), node("shop", 1, 900)], &shop));
        assert!(!has_many_refusals(&[node("shop", 1, 2)], &shop));
        assert!(!has_many_refusals(&[node("other", 100, 100)], &shop));
    }
}
