//! `clew tenant`: shows the usage of tenants, sets their retention and limits, and removes them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use clew_catalog::{CatalogView, SetTenant, SetTenantLimits, TenantLimits, TenantSettings};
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

use crate::blocks::fetch_view;
use crate::cli::{ApiArgs, CallerArgs, LimitArgs, TenantArgs, TenantCommand};
use crate::delete::send_request;
use crate::metastore::{MetastoreConnection, apply, fetch_topology};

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
            Ok(if json { format!("{:#}\n", as_json(&tenant, usage)) } else { format_usage(usage) })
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
            set.map_err(|error| format!("{addr}: {error}"))?;
            Ok(String::new())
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

/// The body of `/status/tenants`, from the metastore behind `channel`.
pub async fn all_json(channel: Channel) -> Result<String, String> {
    let metastore = MetastoreConnection { addr: "metastore".to_owned(), channel };
    Ok(usage_list_json(&fetch_usage(&metastore, None).await?))
}

/// The usage of all tenants, or of one.
async fn fetch_usage(
    metastore: &MetastoreConnection,
    only: Option<&TenantId>,
) -> Result<BTreeMap<TenantId, TenantUsage>, String> {
    let mut usages = usage_from_view(&fetch_view(metastore, only.map(TenantId::as_str)).await?);
    let MetastoreConnection { addr, channel } = metastore;
    let mut client =
        CompactionServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.tenants(TenantsRequest {}).await;
    let response = response.map_err(|status| format!("{addr}: {}", ServiceError::from(status)))?;
    for known in response.into_inner().tenants {
        let tenant = TenantId::parse(&known.tenant).map_err(|error| error.to_string())?;
        if only.is_none_or(|only| *only == tenant) {
            let age = known.retention_nanos.map(Duration::from_nanos);
            usages.entry(tenant).or_default().settings =
                TenantSettings { age, bytes: known.retention_bytes };
        }
    }
    let topology = fetch_topology(channel).await.map_err(|error| format!("{addr}: {error}"))?;
    for (tenant, limits) in &topology.limits {
        if only.is_none_or(|only| only == tenant) {
            usages.entry(tenant.clone()).or_default().limits = *limits;
        }
    }
    Ok(usages)
}

fn usage_from_view(view: &CatalogView) -> BTreeMap<TenantId, TenantUsage> {
    let mut usages: BTreeMap<TenantId, TenantUsage> = BTreeMap::new();
    for tenant in view.tenants() {
        let usage = usages.entry(tenant.clone()).or_default();
        for (_, block) in view.blocks(tenant) {
            usage.blocks += 1;
            usage.spans += block.spans;
            usage.bytes += block.length;
            let (first, last) = usage.times.unwrap_or((block.min_time, block.max_time));
            usage.times = Some((first.min(block.min_time), last.max(block.max_time)));
        }
    }
    usages
}

fn format_table(usages: &BTreeMap<TenantId, TenantUsage>) -> String {
    let mut text = String::from("TENANT\tBLOCKS\tSPANS\tBYTES\tFROM\tTO\tRETENTION\tMAX BYTES\n");
    for (tenant, usage) in usages {
        let TenantUsage { blocks, spans, bytes, .. } = usage;
        let (from, to) = format_time_range(usage);
        let (age, size) = format_retention(&usage.settings);
        // Writing into a string does not fail.
        let _ = writeln!(text, "{tenant}\t{blocks}\t{spans}\t{bytes}\t{from}\t{to}\t{age}\t{size}");
    }
    text
}

fn format_usage(usage: &TenantUsage) -> String {
    let TenantUsage { blocks, spans, bytes, .. } = usage;
    let (from, to) = format_time_range(usage);
    let (age, size) = format_retention(&usage.settings);
    let own: Vec<String> =
        format_limits(&usage.limits).map(|(name, limit)| format!("{name} {limit}")).collect();
    let limits = if own.is_empty() { "default".to_owned() } else { own.join(", ") };
    format!(
        "blocks     {blocks}\nspans      {spans}\nbytes      {bytes}\nfrom       {from}\n\
         to         {to}\nretention  {age}\nmax bytes  {size}\nlimits     {limits}\n"
    )
}

fn format_time_range(usage: &TenantUsage) -> (String, String) {
    let none = || "-".to_owned();
    usage
        .times
        .map_or_else(|| (none(), none()), |(from, to)| (format_rfc3339(from), format_rfc3339(to)))
}

/// The retention by age and by size, in words.
fn format_retention(settings: &TenantSettings) -> (String, String) {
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
fn format_limits(limits: &TenantLimits) -> impl Iterator<Item = (&'static str, String)> {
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

fn usage_list_json(usages: &BTreeMap<TenantId, TenantUsage>) -> String {
    let all = usages.iter().map(|(tenant, usage)| as_json(tenant, usage));
    format!("{:#}\n", all.collect::<Value>())
}

fn as_json(tenant: &TenantId, usage: &TenantUsage) -> Value {
    let nanos = |time: UnixNanos| time.0.to_string();
    json!({
        "tenant": tenant.as_str(),
        "blocks": usage.blocks,
        "spans": usage.spans,
        "bytes": usage.bytes,
        "startUnixNano": usage.times.map(|(from, _)| nanos(from)),
        "endUnixNano": usage.times.map(|(_, to)| nanos(to)),
        "retentionSeconds": usage.settings.age.map(|age| age.as_secs()),
        "retentionBytes": usage.settings.bytes,
        "limits": format_limits(&usage.limits).collect::<BTreeMap<_, _>>(),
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
    fn retention_is_formatted() {
        let formatted = |age, bytes| format_retention(&TenantSettings { age, bytes });
        assert_eq!(formatted(None, None), ("default".to_owned(), "default".to_owned()));
        let none = formatted(Some(Duration::ZERO), Some(0));
        assert_eq!(none, ("forever".to_owned(), "unlimited".to_owned()));
        let some = formatted(Some(Duration::from_secs(259_200)), Some(50 << 30));
        assert_eq!(some, ("3d".to_owned(), "50GiB".to_owned()));
    }
}
