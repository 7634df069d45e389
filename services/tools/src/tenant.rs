//! `clew tenant`: shows the usage of tenants, sets their retention and limits, and removes them.

use std::collections::BTreeMap;

use clew_api::deletions::TenantDeletion;
use clew_catalog::{SetTenant, SetTenantAlias, SetTenantLimits, TenantLimits, TenantSettings};
use clew_model::TenantId;
use clew_runtime::Clock;
use clew_status::tenants::{
    self, TenantUsage, format_table, format_usage, tenant_status, usage_list_json,
};
use reqwest::Method;
use serde_json::json;

use crate::api_client::ApiClient;
use crate::cli::{ApiArgs, CallerArgs, LimitArgs, TenantArgs, TenantCommand};
use crate::metastore::MetastoreConnection;

/// Runs `clew tenant` and returns what to print.
pub async fn run(tenant: TenantArgs) -> Result<String, String> {
    match tenant.command {
        TenantCommand::List { json, member } => {
            let usages = fetch_usage(&member.connect()?, None).await?;
            Ok(if json { usage_list_json(&usages) } else { format_table(&usages) })
        }
        TenantCommand::Show { name, json, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let usages = fetch_usage(&member.connect()?, Some(&tenant)).await?;
            let usage = usages.get(&tenant);
            let usage = usage.ok_or_else(|| {
                format!("tenant {tenant} has no blocks in the bucket and no settings of its own")
            })?;
            Ok(if json {
                format!("{:#}\n", json!(tenant_status(&tenant, usage)))
            } else {
                format_usage(usage)
            })
        }
        TenantCommand::Remove { name, server, login } => {
            let caller = CallerArgs { tenant: Some(name.clone()), login };
            let api = ApiArgs { server, caller };
            api.server.note_inherited();
            let client = ApiClient::new(&api)?;
            let request = client.request(Method::DELETE, "/api/tenant", &[("name", &name)]);
            client.fetch::<TenantDeletion>(request).await?;
            Ok(format!("deleted all data of tenant {name}\n"))
        }
        TenantCommand::Set { name, retention, retention_bytes, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let metastore = member.connect()?;
            let mut settings = TenantSettings { age: retention, bytes: retention_bytes };
            // A limit on bytes must not bring back a shorter general retention.
            if settings != TenantSettings::default() {
                let present = fetch_tenant(&metastore, &tenant).await?.settings;
                settings.age = settings.age.or(present.age);
                settings.bytes = settings.bytes.or(present.bytes);
            }
            metastore.apply(SetTenant { tenant, settings }).await?;
            Ok(String::new())
        }
        TenantCommand::Alias { name, member } => {
            let alias = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let alias = member.connect()?.apply(SetTenantAlias { alias, replaces: true }).await?;
            Ok(format!("clients may now call the single tenant {alias}\n"))
        }
        TenantCommand::Limit { name, limits, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let metastore = member.connect()?;
            let limits = match limits.over(TenantLimits::default()) {
                none if none == TenantLimits::default() => none,
                _ => limits.over(fetch_tenant(&metastore, &tenant).await?.limits),
            };
            metastore.apply(SetTenantLimits { tenant, limits }).await?;
            Ok(String::new())
        }
    }
}

impl LimitArgs {
    /// The given limits, and the `present` ones in place of those that are left out.
    fn over(&self, present: TenantLimits) -> TenantLimits {
        TenantLimits {
            rate_bytes: self.rate_bytes.or(present.rate_bytes),
            burst_bytes: self.burst_bytes.or(present.burst_bytes),
            rate_spans: self.rate_spans.or(present.rate_spans),
            burst_spans: self.burst_spans.or(present.burst_spans),
            search_range_max: self.search_range_max.or(present.search_range_max),
            metrics_range_max: self.metrics_range_max.or(present.metrics_range_max),
            series_max: self.series_max.or(present.series_max),
            queries_percent: self.queries_percent.or(present.queries_percent),
        }
    }
}

async fn fetch_tenant(
    metastore: &MetastoreConnection,
    tenant: &TenantId,
) -> Result<TenantUsage, String> {
    Ok(fetch_usage(metastore, Some(tenant)).await?.remove(tenant).unwrap_or_default())
}

async fn fetch_usage(
    MetastoreConnection { addr, channel, .. }: &MetastoreConnection,
    only: Option<&TenantId>,
) -> Result<BTreeMap<TenantId, TenantUsage>, String> {
    let usages = tenants::fetch_usage(channel, Clock::system(), only).await;
    usages.map_err(|error| format!("{addr}: {error}"))
}
