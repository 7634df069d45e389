//! `clew tenant`: shows the usage of tenants, sets their retention and limits, and removes them.

use std::collections::BTreeMap;

use clew_api::deletions::TenantDeletion;
use clew_catalog::{SetTenant, SetTenantAlias, SetTenantLimits, TenantLimits, TenantSettings};
use clew_model::TenantId;
use clew_net::tls::MutualTlsConfig;
use clew_runtime::Clock;
use clew_status::tenants::{
    self, TenantUsage, format_table, format_usage, tenant_status, usage_list_json,
};
use reqwest::Method;
use serde_json::json;

use crate::api_client::ApiClient;
use crate::cli::{ApiArgs, CallerArgs, LimitArgs, TenantArgs, TenantCommand};
use crate::metastore::{MetastoreConnection, apply};

/// Runs `clew tenant` and returns what to print.
pub async fn run(tenant: TenantArgs) -> Result<String, String> {
    match tenant.command {
        TenantCommand::List { json, member } => {
            let metastore = member.connect(MutualTlsConfig::default())?;
            let usages = fetch_usage(&metastore, None).await?;
            Ok(if json { usage_list_json(&usages) } else { format_table(&usages) })
        }
        TenantCommand::Show { name, json, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let metastore = member.connect(MutualTlsConfig::default())?;
            let usages = fetch_usage(&metastore, Some(&tenant)).await?;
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
            let settings = TenantSettings { age: retention, bytes: retention_bytes };
            let MetastoreConnection { addr, channel } =
                member.connect(MutualTlsConfig::default())?;
            let set = apply(&channel, SetTenant { tenant, settings }).await;
            set.map_err(|error| format!("{addr}: {error}"))?;
            Ok(String::new())
        }
        TenantCommand::Alias { name, member } => {
            let alias = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let MetastoreConnection { addr, channel } =
                member.connect(MutualTlsConfig::default())?;
            let set = apply(&channel, SetTenantAlias { alias, replaces: true }).await;
            let alias = set.map_err(|error| format!("{addr}: {error}"))?;
            Ok(format!("clients may now call the single tenant {alias}\n"))
        }
        TenantCommand::Limit { name, limits, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let MetastoreConnection { addr, channel } =
                member.connect(MutualTlsConfig::default())?;
            let set = apply(&channel, SetTenantLimits { tenant, limits: limits.into() }).await;
            set.map_err(|error| format!("{addr}: {error}"))?;
            Ok(String::new())
        }
    }
}

impl From<LimitArgs> for TenantLimits {
    fn from(given: LimitArgs) -> TenantLimits {
        TenantLimits {
            rate_bytes: given.rate_bytes,
            burst_bytes: given.burst_bytes,
            rate_spans: given.rate_spans,
            burst_spans: given.burst_spans,
            search_range_max: given.search_range_max,
            metrics_range_max: given.metrics_range_max,
            series_max: given.series_max,
            queries_percent: given.queries_percent,
        }
    }
}

async fn fetch_usage(
    MetastoreConnection { addr, channel }: &MetastoreConnection,
    only: Option<&TenantId>,
) -> Result<BTreeMap<TenantId, TenantUsage>, String> {
    let usages = tenants::fetch_usage(channel, Clock::system(), only).await;
    usages.map_err(|error| format!("{addr}: {error}"))
}
