//! Reads and writes the records of incidents, and asks the shards which tenants have new spans.

use std::collections::BTreeMap;

use clew_catalog::{FeatureLevel, PutIncident};
use clew_model::TenantId;
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_proto::metastore::v1::{IncidentsRequest, IncidentsResponse};
use clew_proto::shard::v1::{ArrivalsRequest, TenantArrivals};
use clew_rollup::Minute;
use clew_runtime::ServiceError;
use futures::future::join_all;

use crate::coordinator::QueryCoordinator;

impl QueryCoordinator {
    /// Whether every node of the cluster supports incidents.
    pub fn supports_incidents(&self) -> bool {
        self.context.router.feature_level() >= FeatureLevel::INCIDENTS
    }

    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn stored_incidents(
        &self,
        request: IncidentsRequest,
    ) -> Result<IncidentsResponse, ServiceError> {
        if !self.supports_incidents() {
            return Ok(IncidentsResponse::default());
        }
        let mut client = CompactionServiceClient::new(self.metastore.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX);
        self.catalog.call(Box::pin(client.incidents(request))).await
    }

    /// Returns `false` if somebody else was first.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable, or there are too many incidents.
    pub async fn put_incident(&self, request: PutIncident) -> Result<bool, ServiceError> {
        self.propose(request, "incident_refused").await
    }

    /// The spans of each tenant and minute that have arrived since the last call with `take`. A
    /// shard that cannot be reached is left out.
    pub async fn arrivals(&self, take: bool) -> BTreeMap<TenantId, BTreeMap<Minute, u64>> {
        let mut calls = Vec::new();
        for shard in self.context.router.shard_ids() {
            let request = ArrivalsRequest { shard: shard.0, take };
            calls.push(
                self.context
                    .shards
                    .call_with_deadline(shard, move |client| client.arrivals(request)),
            );
        }
        let responses = join_all(calls).await;
        let mut all = BTreeMap::<TenantId, BTreeMap<Minute, u64>>::new();
        for TenantArrivals { tenant, spans } in
            responses.into_iter().flatten().flat_map(|of| of.tenants)
        {
            let Ok(tenant) = TenantId::parse(&tenant) else { continue };
            let sums = all.entry(tenant).or_default();
            spans.into_iter().for_each(|(minute, count)| *sums.entry(minute).or_default() += count);
        }
        all
    }
}
