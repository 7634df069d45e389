//! R1: a catalog that is restored from a backup removes nothing that later settings had kept.

use std::time::Duration;

use clew_catalog::{
    BackupKey, CatalogRequest, ResumeRetention, SetSampling, SetTenant, TenantSampling,
    TenantSettings,
};
use clew_cluster_client::MetastoreClient;
use clew_model::TenantId;
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1::catalog_service_client::CatalogServiceClient;
use clew_proto::metastore::v1::restore_request::Source;
use clew_proto::metastore::v1::{BackupRequest, RestoreRequest};
use clew_wiring::Role;
use serde_json::json;

use crate::actors::ClientActors;
use crate::cluster::SimCluster;
use crate::http_client::tenant_name;
use crate::layout::ClusterLayout;
use crate::ledger::SAMPLED_TENANT;
use crate::time::retry;

/// A tenant that nothing else writes for, whose retention is extended after the backup.
const RETAINED: usize = 38;

/// The retention of that tenant in the backup.
const SHORT_RETENTION: Duration = Duration::from_secs(30);

/// By then, the retention in the backup and the sampling rules of the settings have removed a
/// trace.
const REMOVED_AFTER: Duration = Duration::from_secs(150);

/// Traces of each tenant.
const TRACES: u64 = 4;

/// How often something is tried, once a second.
const ATTEMPTS: usize = 90;

/// A backup that follows a change of settings is written within this time.
const BACKUP_DELAY_MAX: Duration = Duration::from_secs(10);

/// In other layouts, the disks of the metastore also hold the logs of shards.
pub(crate) fn has_restore(seed: u64, layout: ClusterLayout) -> bool {
    layout == ClusterLayout::Separate && seed % 2 == 1
}

/// An operator who loses the metastore of a healthy cluster. This ends a run, because the other
/// rules expect one history of the catalog.
pub(crate) struct RestoreScenario<'a> {
    pub(crate) cluster: &'a SimCluster,
    pub(crate) actors: &'a ClientActors,
    pub(crate) metastore: &'a Channel,
}

impl RestoreScenario<'_> {
    pub(crate) async fn check(&self) {
        if let Err(what) = self.execute().await {
            self.actors.journal.violation("R1", format_args!("{what}"));
        }
    }

    async fn execute(&self) -> Result<(), String> {
        let clock = &self.cluster.clock;
        self.set_retention(SHORT_RETENTION).await?;
        let backup = self.retry("a backup", async || {
            CatalogServiceClient::new(self.metastore.clone()).backup(BackupRequest {}).await.ok()
        });
        let backup = backup.await?.into_inner();

        self.set_retention(Duration::ZERO).await?;
        let exemption =
            TenantSampling { rules: vec!["keep all".to_owned()], ..TenantSampling::default() };
        self.apply(SetSampling {
            tenant: tenant_id(SAMPLED_TENANT)?,
            sampling: Some(exemption),
            replaces: None,
        })
        .await?;
        let changed =
            self.cluster.with_newest_catalog(|state| state.settings_revision()).unwrap_or_default();
        for tenant in [RETAINED, SAMPLED_TENANT] {
            self.write_traces(tenant).await?;
        }
        clock.sleep(BACKUP_DELAY_MAX).await;
        let stored = self.cluster.env.store.sizes();
        let newest = stored.keys().filter_map(|key| BackupKey::parse(key)).max();
        if newest.is_none_or(|newest| newest.revision < changed) {
            return Err("no backup followed a change of settings".to_owned());
        }

        self.restore(backup.key).await?;
        clock.sleep(REMOVED_AFTER).await;
        for tenant in [RETAINED, SAMPLED_TENANT] {
            self.expect_traces(tenant, TRACES, "after the restore").await?;
        }

        // The operator sets the retention again, and does without the exemption.
        self.set_retention(Duration::ZERO).await?;
        self.apply(ResumeRetention).await?;
        let is_sampled = async || (self.count_traces(SAMPLED_TENANT).await? == 0).then_some(());
        self.retry("sampling after the pause", is_sampled).await?;
        self.expect_traces(RETAINED, TRACES, "after the pause").await
    }

    /// Empties the disks of all members, and restores a backup.
    async fn restore(&self, backup: String) -> Result<(), String> {
        let members = || self.cluster.nodes_with_role(Role::Metastore);
        for node in members() {
            self.cluster.crash(node).await;
        }
        members().for_each(|node| self.cluster.wipe(node));
        members().for_each(|node| self.cluster.start(node));
        let first = members().next().ok_or("the metastore has no members")?;
        let pool = ChannelPool::with_connector(
            self.cluster.env.network.connector(&self.actors.client.name),
        );
        let channel = pool.get(&first.rpc_addr()).map_err(|error| error.to_string())?;
        let request =
            RestoreRequest { source: Some(Source::Backup(backup)), ..RestoreRequest::default() };
        let restore =
            async || CatalogServiceClient::new(channel.clone()).restore(request.clone()).await.ok();
        let response = self.retry("a restore", restore).await?.into_inner();
        self.actors.journal.record(format_args!("restored revision {}", response.revision));
        if response.done {
            Ok(())
        } else {
            Err(format!("the restore was refused: {}", response.report))
        }
    }

    /// Writes traces that the sampling rules of the settings would remove.
    async fn write_traces(&self, tenant: usize) -> Result<(), String> {
        let now = self.cluster.clock.now_unix().0;
        let span = |number| {
            json!({
                "traceId": trace_id(number),
                "spanId": "f000000000000001",
                "name": "restored",
                "startTimeUnixNano": now.to_string(),
                "endTimeUnixNano": (now + 1_000).to_string(),
            })
        };
        let spans: Vec<_> = (1..=TRACES).map(span).collect();
        self.retry("an acknowledgement", async || self.actors.export(tenant, &spans).await).await
    }

    async fn expect_traces(&self, tenant: usize, expected: u64, when: &str) -> Result<(), String> {
        let found =
            self.retry("complete responses", async || self.count_traces(tenant).await).await?;
        if found == expected {
            return Ok(());
        }
        Err(format!("tenant {tenant} has {found} of {expected} traces {when}"))
    }

    /// `None` unless all responses are complete.
    async fn count_traces(&self, tenant: usize) -> Option<u64> {
        let mut found = 0;
        for number in 1..=TRACES {
            let path = format!("/api/traces/{}", trace_id(number));
            let response = self.actors.query(tenant, &path).await?;
            match response.status {
                200 if response.partial.is_none() => found += 1,
                404 if response.partial.is_none() => {}
                _ => return None,
            }
        }
        Some(found)
    }

    async fn set_retention(&self, age: Duration) -> Result<(), String> {
        let settings = TenantSettings { age: Some(age), bytes: None };
        self.apply(SetTenant { tenant: tenant_id(RETAINED)?, settings }).await
    }

    async fn apply<R: CatalogRequest + Clone>(&self, request: R) -> Result<R::Response, String> {
        let catalog = MetastoreClient::new(self.metastore.clone(), self.cluster.clock.clone());
        self.retry("a change of the catalog", async || catalog.apply(request.clone()).await.ok())
            .await
    }

    async fn retry<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn() -> Option<T>,
    ) -> Result<T, String> {
        let pause = Duration::from_secs(1);
        let value = retry(&self.cluster.clock, ATTEMPTS, pause, |_| Box::pin(attempt())).await;
        value.ok_or_else(|| format!("waited in vain for {what}"))
    }
}

fn tenant_id(tenant: usize) -> Result<TenantId, String> {
    TenantId::parse(&tenant_name(tenant)).map_err(|error| error.to_string())
}

fn trace_id(number: u64) -> String {
    format!("{number:016x}{:016x}", u64::MAX - number)
}
