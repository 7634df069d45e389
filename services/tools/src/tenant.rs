//! `clew tenant`: what tenants store, how long it is kept, their limits, and the end of a tenant.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use clew_catalog::{CatalogView, LimitTenant, SetTenant, TenantLimits, TenantSettings};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_net::tls::MutualTlsConfig;
use clew_proto::metastore::v1::TenantsRequest;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_runtime::ServiceError;
use clew_runtime::units::{ByteSize, HumanDuration};
use reqwest::Method;
use serde_json::{Value, json};

use crate::blocks::view;
use crate::cli::{ApiArgs, CallerArgs, LimitArgs, TenantArgs, TenantCommand};
use crate::cluster::{apply, fetch_topology};
use crate::delete::send_request;
use crate::metastore::MetastoreConnection;

/// What the blocks of a tenant hold, and its settings.
#[derive(Debug, Default, PartialEq, Eq)]
struct TenantUsage {
    blocks: u64,
    spans: u64,
    bytes: u64,
    /// The start of the earliest span and the end of the latest.
    times: Option<(UnixNanos, UnixNanos)>,
    settings: TenantSettings,
    limits: TenantLimits,
}

/// Does what `clew tenant` was told.
pub async fn run(tenant: TenantArgs) -> Result<String, String> {
    match tenant.command {
        TenantCommand::List { json, member } => {
            let metastore = member.connect(MutualTlsConfig::default())?;
            let accounts = fetch_usage(&metastore, None).await?;
            Ok(if json { listed_json(&accounts) } else { format_table(&accounts) })
        }
        TenantCommand::Show { name, json, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let metastore = member.connect(MutualTlsConfig::default())?;
            let accounts = fetch_usage(&metastore, Some(&tenant)).await?;
            let account = accounts.get(&tenant);
            let account = account.ok_or_else(|| {
                format!("tenant {tenant} has no blocks in the bucket and no settings of its own")
            })?;
            Ok(if json {
                format!("{:#}\n", as_json(&tenant, account))
            } else {
                format_usage(account)
            })
        }
        TenantCommand::Remove { name, url, login } => {
            let caller = CallerArgs { tenant: Some(name.clone()), login };
            let api = ApiArgs { url, caller };
            let parameters = [("name", name.clone())];
            send_request(&api, Method::DELETE, "/api/tenant", &parameters).await?;
            Ok(format!("deleted all data of tenant {name}\n"))
        }
        TenantCommand::Set { name, retention, retention_bytes, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let settings = TenantSettings { age: retention, bytes: retention_bytes };
            let MetastoreConnection { addr, channel } =
                member.connect(MutualTlsConfig::default())?;
            let set = apply(&channel, SetTenant { tenant, settings }).await;
            set.map_err(|problem| format!("{addr}: {problem}"))?;
            Ok(String::new())
        }
        TenantCommand::Limit { name, limits, member } => {
            let tenant = TenantId::parse(&name).map_err(|error| error.to_string())?;
            let MetastoreConnection { addr, channel } =
                member.connect(MutualTlsConfig::default())?;
            let set = apply(&channel, LimitTenant { tenant, limits: limits.into() }).await;
            set.map_err(|problem| format!("{addr}: {problem}"))?;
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

/// What `/status/tenants` answers, from the metastore behind `channel`.
pub async fn all_json(channel: Channel) -> Result<String, String> {
    let metastore = MetastoreConnection { addr: "metastore".to_owned(), channel };
    Ok(listed_json(&fetch_usage(&metastore, None).await?))
}

/// The accounts of all tenants, or of one.
async fn fetch_usage(
    metastore: &MetastoreConnection,
    only: Option<&TenantId>,
) -> Result<BTreeMap<TenantId, TenantUsage>, String> {
    let mut accounts = usage_from_view(&view(metastore, only.map(TenantId::as_str)).await?);
    let MetastoreConnection { addr, channel } = metastore;
    let mut client =
        CompactionServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let answer = client.tenants(TenantsRequest {}).await;
    let answer = answer.map_err(|status| format!("{addr}: {}", ServiceError::from(status)))?;
    for known in answer.into_inner().tenants {
        let tenant = TenantId::parse(&known.tenant).map_err(|error| error.to_string())?;
        if only.is_none_or(|only| *only == tenant) {
            let age = known.retention_nanos.map(Duration::from_nanos);
            accounts.entry(tenant).or_default().settings =
                TenantSettings { age, bytes: known.retention_bytes };
        }
    }
    let topology = fetch_topology(channel).await.map_err(|problem| format!("{addr}: {problem}"))?;
    for (tenant, limits) in &topology.limits {
        if only.is_none_or(|only| only == tenant) {
            accounts.entry(tenant.clone()).or_default().limits = *limits;
        }
    }
    Ok(accounts)
}

fn usage_from_view(view: &CatalogView) -> BTreeMap<TenantId, TenantUsage> {
    let mut accounts: BTreeMap<TenantId, TenantUsage> = BTreeMap::new();
    for tenant in view.tenants() {
        let account = accounts.entry(tenant.clone()).or_default();
        for (_, block) in view.blocks(tenant) {
            account.blocks += 1;
            account.spans += block.spans;
            account.bytes += block.length;
            let (first, last) = account.times.unwrap_or((block.min_time, block.max_time));
            account.times = Some((first.min(block.min_time), last.max(block.max_time)));
        }
    }
    accounts
}

fn format_table(accounts: &BTreeMap<TenantId, TenantUsage>) -> String {
    let mut text = String::from("TENANT\tBLOCKS\tSPANS\tBYTES\tFROM\tTO\tRETENTION\tMAX BYTES\n");
    for (tenant, account) in accounts {
        let TenantUsage { blocks, spans, bytes, .. } = account;
        let (from, to) = times(account);
        let (age, size) = retention(&account.settings);
        // Writing into a string does not fail.
        let _ = writeln!(text, "{tenant}\t{blocks}\t{spans}\t{bytes}\t{from}\t{to}\t{age}\t{size}");
    }
    text
}

fn format_usage(account: &TenantUsage) -> String {
    let TenantUsage { blocks, spans, bytes, .. } = account;
    let (from, to) = times(account);
    let (age, size) = retention(&account.settings);
    let own: Vec<String> =
        limits(&account.limits).map(|(name, limit)| format!("{name} {limit}")).collect();
    let limits = if own.is_empty() { "default".to_owned() } else { own.join(", ") };
    format!(
        "blocks     {blocks}\nspans      {spans}\nbytes      {bytes}\nfrom       {from}\n\
         to         {to}\nretention  {age}\nmax bytes  {size}\nlimits     {limits}\n"
    )
}

fn times(account: &TenantUsage) -> (String, String) {
    let none = || "-".to_owned();
    account
        .times
        .map_or_else(|| (none(), none()), |(from, to)| (format_rfc3339(from), format_rfc3339(to)))
}

/// The retention by age and by size, in words.
fn retention(settings: &TenantSettings) -> (String, String) {
    let age = match settings.age {
        None => "default".to_owned(),
        Some(Duration::ZERO) => "forever".to_owned(),
        Some(age) => HumanDuration(age).to_string(),
    };
    let size = match settings.bytes {
        None => "default".to_owned(),
        Some(0) => "unlimited".to_owned(),
        Some(bytes) => ByteSize(bytes).to_string(),
    };
    (age, size)
}

/// The limits that a tenant has of its own, by the names of the options.
fn limits(limits: &TenantLimits) -> impl Iterator<Item = (&'static str, String)> {
    let size = |bytes: Option<u64>| bytes.map(|bytes| ByteSize(bytes).to_string());
    let number = |number: Option<u64>| number.map(|number| number.to_string());
    let time = |time: Option<Duration>| time.map(|time| HumanDuration(time).to_string());
    let all = [
        ("rate-bytes", size(limits.rate_bytes)),
        ("burst-bytes", size(limits.burst_bytes)),
        ("rate-spans", number(limits.rate_spans)),
        ("burst-spans", number(limits.burst_spans)),
        ("search-range-max", time(limits.search_range_max)),
        ("metrics-range-max", time(limits.metrics_range_max)),
        ("series-max", number(limits.series_max)),
        ("queries-percent", number(limits.queries_percent.map(u64::from))),
    ];
    all.into_iter().filter_map(|(name, limit)| Some((name, limit?)))
}

fn listed_json(accounts: &BTreeMap<TenantId, TenantUsage>) -> String {
    let all = accounts.iter().map(|(tenant, account)| as_json(tenant, account));
    format!("{:#}\n", all.collect::<Value>())
}

fn as_json(tenant: &TenantId, account: &TenantUsage) -> Value {
    let nanos = |time: UnixNanos| time.0.to_string();
    json!({
        "tenant": tenant.as_str(),
        "blocks": account.blocks,
        "spans": account.spans,
        "bytes": account.bytes,
        "startUnixNano": account.times.map(|(from, _)| nanos(from)),
        "endUnixNano": account.times.map(|(_, to)| nanos(to)),
        "retentionSeconds": account.settings.age.map(|age| age.as_secs()),
        "retentionBytes": account.settings.bytes,
        "limits": limits(&account.limits).collect::<BTreeMap<_, _>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_limits_are_shown() {
        let limits = TenantLimits {
            rate_bytes: Some(5 << 20),
            burst_spans: Some(9),
            ..TenantLimits::default()
        };
        let shown = format_usage(&TenantUsage { limits, ..TenantUsage::default() });
        assert!(shown.ends_with("\nlimits     rate-bytes 5MiB, burst-spans 9\n"), "{shown}");
        assert!(super::format_usage(&TenantUsage::default()).ends_with("\nlimits     default\n"));
    }

    #[test]
    fn a_retention_is_told_in_words() {
        let told = |age, bytes| retention(&TenantSettings { age, bytes });
        assert_eq!(told(None, None), ("default".to_owned(), "default".to_owned()));
        let none = told(Some(Duration::ZERO), Some(0));
        assert_eq!(none, ("forever".to_owned(), "unlimited".to_owned()));
        let some = told(Some(Duration::from_secs(259_200)), Some(50 << 30));
        assert_eq!(some, ("3d".to_owned(), "50GiB".to_owned()));
    }
}
