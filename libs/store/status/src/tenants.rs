//! What tenants store, and their settings, for `clew tenant` and `/status/tenants`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use clew_api::Uint64;
use clew_api::status::TenantStatus;
use clew_catalog::{CatalogView, TenantLimits, TenantSettings};
use clew_model::time::format_rfc3339;
use clew_model::{ErrorKind, TenantId, UnixNanos};
use clew_net::rpc::{Channel, MESSAGE_BYTES_MAX};
use clew_proto::metastore::v1::TenantsRequest;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_runtime::units::{ByteSize, HumanDuration};
use clew_runtime::{Clock, ServiceError};
use serde_json::json;

use crate::metastore::{fetch_topology, report_client};

/// What the blocks of a tenant hold, and its settings.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TenantUsage {
    blocks: u64,
    spans: u64,
    bytes: u64,
    /// The start of the earliest span and the end of the latest.
    times: Option<(UnixNanos, UnixNanos)>,
    pub settings: TenantSettings,
    pub limits: TenantLimits,
}

/// The usage of all tenants, or of one.
pub async fn fetch_usage(
    channel: &Channel,
    clock: Clock,
    only: Option<&TenantId>,
) -> Result<BTreeMap<TenantId, TenantUsage>, ServiceError> {
    let view = report_client(channel, clock).view(only.map(TenantId::as_str)).await?;
    let mut usages = usage_from_view(&view);
    let mut client =
        CompactionServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.tenants(TenantsRequest {}).await?;
    for known in response.into_inner().tenants {
        let tenant = TenantId::parse(&known.tenant)
            .map_err(|error| ServiceError::new(ErrorKind::Internal, "tenant", error.to_string()))?;
        if only.is_none_or(|only| *only == tenant) {
            let age = known.retention_nanos.map(Duration::from_nanos);
            usages.entry(tenant).or_default().settings =
                TenantSettings { age, bytes: known.retention_bytes };
        }
    }
    let topology = fetch_topology(channel).await?;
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

pub fn format_table(usages: &BTreeMap<TenantId, TenantUsage>) -> String {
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

pub fn format_usage(usage: &TenantUsage) -> String {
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

pub fn usage_list_json(usages: &BTreeMap<TenantId, TenantUsage>) -> String {
    let all = usages.iter().map(|(tenant, usage)| tenant_status(tenant, usage));
    format!("{:#}\n", json!(Vec::from_iter(all)))
}

pub fn tenant_status(tenant: &TenantId, usage: &TenantUsage) -> TenantStatus {
    let nanos = |time: UnixNanos| Uint64(time.0);
    TenantStatus {
        tenant: tenant.to_string(),
        blocks: usage.blocks,
        spans: usage.spans,
        bytes: usage.bytes,
        start_unix_nano: usage.times.map(|(from, _)| nanos(from)),
        end_unix_nano: usage.times.map(|(_, to)| nanos(to)),
        retention_seconds: usage.settings.age.map(|age| age.as_secs()),
        retention_bytes: usage.settings.bytes,
        limits: format_limits(&usage.limits)
            .map(|(name, limit)| (name.to_owned(), limit))
            .collect(),
    }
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
