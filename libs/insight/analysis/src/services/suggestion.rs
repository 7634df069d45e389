//! Says what a name without spans may have meant. An empty result for it would look like good news.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use clew_api::ScopeQuery;
use clew_model::TenantId;
use clew_rollup::{Minute, SeriesFamily, ServiceIdentity, ServiceScope, truncate_text};
use clew_runtime::ServiceError;

use super::directory::{labels_of, read_counts};
use crate::TenantReader;

const NAMES_MAX: usize = 5;

/// A message if the tenant, the scope or the service has no spans in some minutes. A database, queue or
/// host that was called counts as a service.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn suggest(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    service: Option<&str>,
    scope: &ServiceScope,
) -> Result<Option<String>, ServiceError> {
    let minutes = reader.stored_range(&minutes).await?.minutes;
    let totals =
        Box::pin(read_counts(reader, minutes.clone(), &[SeriesFamily::Operations])).await?;
    // What could not be read may have the name.
    if !totals.missing.is_empty() {
        return Ok(None);
    }
    let services = Vec::from_iter(totals.services.into_keys());
    if services.is_empty() {
        return Ok(Some(describe_empty(reader.tenants())));
    }
    let name = service.map(truncate_text);
    let suggestion = suggest_among(&services, name, scope);
    if suggestion.is_none() || name.is_none() {
        return Ok(suggestion);
    }
    let calls = Box::pin(read_counts(reader, minutes, &[SeriesFamily::Calls])).await?.calls;
    let mut ends =
        calls.keys().flat_map(|call| [(&call.client, &call.server), (&call.server, &call.client)]);
    let is_peer = ends.any(|(end, other)| {
        Some(&*end.name) == name && scope.contains(other) && services.binary_search(end).is_err()
    });
    Ok(suggestion.filter(|_| !is_peer))
}

/// It names no other tenant, since the caller may not know which there are.
fn describe_empty(tenants: &[TenantId]) -> String {
    if tenants == [TenantId::single()] {
        return "There are no spans in this time range. Try an earlier start.".to_owned();
    }
    let names = Vec::from_iter(tenants.iter().map(TenantId::as_str)).join("|");
    format!(
        "The tenant {names:?} has no spans in this time range. Try an earlier start, or check the tenant's \
         name, in which case matters."
    )
}

fn suggest_among(
    services: &[ServiceIdentity],
    name: Option<&str>,
    scope: &ServiceScope,
) -> Option<String> {
    let mut remaining = Vec::from_iter(services);
    if let Some(wanted) = &scope.environment {
        if let Some(message) =
            check_name("environment", wanted, remaining.iter().map(|service| &*service.environment))
        {
            return Some(message);
        }
        remaining.retain(|service| service.environment == *wanted);
    }
    if let Some(wanted) = &scope.namespace {
        if let Some(message) =
            check_name("namespace", wanted, remaining.iter().map(|service| &*service.namespace))
        {
            return Some(message);
        }
        remaining.retain(|service| service.namespace == *wanted);
    }
    let name = name?;
    let unknown = check_name("service", name, remaining.iter().map(|service| &*service.name))?;
    let elsewhere = services.iter().filter(|service| *service.name == *name);
    let elsewhere =
        Vec::from_iter(elsewhere.take(NAMES_MAX).map(|service| labels_of(service).describe(name)));
    if !elsewhere.is_empty() {
        return Some(format!(
            "The service {name:?} has no spans in this scope. Did you mean {}?",
            elsewhere.join(", or ")
        ));
    }
    let qualified =
        remaining.iter().find(|service| labels_of(service).qualify(&service.name) == name);
    Some(qualified.map_or(unknown, |ServiceIdentity { name: meant, namespace, .. }| {
        format!("No service is named {name:?}. Did you mean the service {meant:?} with the namespace {namespace:?}?")
    }))
}

/// A message with the most similar of the known names, unless one is equal.
fn check_name<'a>(
    noun: &str,
    wanted: &'a str,
    known: impl Iterator<Item = &'a str>,
) -> Option<String> {
    let shown = |name: &'a str| if name.is_empty() { ScopeQuery::NONE } else { name };
    let (wanted, known) = (shown(wanted), known.map(shown).collect::<BTreeSet<_>>());
    if known.contains(wanted) {
        return None;
    }
    let (pairs, mut names) = (bigrams(wanted), Vec::from_iter(known));
    names.sort_by_cached_key(|name| {
        (Reverse(bigrams(name).intersection(&pairs).count()), name.len())
    });
    names.truncate(NAMES_MAX);
    Some(format!(
        "No {noun} of this name has spans in this time range. The most similar are: {}",
        names.join(", ")
    ))
}

fn bigrams(name: &str) -> BTreeSet<(u8, u8)> {
    let bytes = || name.bytes().map(|byte| byte.to_ascii_lowercase());
    bytes().zip(bytes().skip(1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_tenants_does_not_mention_them() {
        assert!(!describe_empty(&[TenantId::single()]).contains("tenant"));
        assert!(describe_empty(&[TenantId::parse("shop").unwrap()]).contains("tenant \"shop\""));
    }
}
