//! Compares the filters of receivers and mute rules with the services of the last day. A misspelled
//! filter would otherwise only show when a page is missed.

use std::collections::{BTreeMap, BTreeSet};

use clew_analysis::services::{list_calls, list_services};
use clew_api::ScopeQuery;
use clew_api::incidents::AlertSeverity;
use clew_api::mutes::matches_pattern;
use clew_api::receivers::{ReceiverList, ReceiverReport};
use clew_incident::MuteRule;
use clew_model::TenantId;
use clew_rollup::{ServiceIdentity, ServiceScope};
use clew_runtime::ServiceError;

use super::receiver::{NotificationRoute, SLO_ALERTMANAGER};
use crate::config::{IncidentsConfig, ReceiverConfig};
use crate::ruler::Ruler;

/// Further environments and owners whose pages nobody takes are only counted.
const UNROUTED_WARNINGS_MAX: usize = 20;

const NO_MATCH: &str = "matches no service of the last day";

/// Services with their owners, which are empty if there is none.
type ServiceOwners = BTreeMap<ServiceIdentity, String>;

fn has_filters(receiver: &ReceiverConfig) -> bool {
    !receiver.environments.is_empty() || !receiver.owners.is_empty()
}

fn receiver_warnings(receiver: &ReceiverConfig, services: &ServiceOwners) -> Vec<String> {
    let environments = BTreeSet::from_iter(services.keys().map(|of| &*of.environment));
    let owners = BTreeSet::from_iter(services.values().map(String::as_str));
    let mut warnings = Vec::new();
    for (field, patterns, names) in
        [("environment", &receiver.environments, environments), ("owner", &receiver.owners, owners)]
    {
        let unmatched =
            patterns.iter().filter(|of| !names.iter().any(|name| matches_pattern(of, name)));
        let name = &receiver.name;
        warnings
            .extend(unmatched.map(|of| format!("receiver {name}: the {field} {of:?} {NO_MATCH}")));
    }
    warnings
}

fn unrouted_warnings(
    config: &IncidentsConfig,
    tenant: &TenantId,
    receivers: &[ReceiverConfig],
    services: &ServiceOwners,
) -> Vec<String> {
    let mut unrouted =
        BTreeSet::from_iter(services.iter().map(|(of, owner)| (&*of.environment, owner.as_str())));
    unrouted.retain(|&(environment, owner)| {
        let (environments, severity) = (&[environment], AlertSeverity::Page);
        let route = NotificationRoute { tenant, environments, owner: Some(owner), severity };
        config.may_page(environment) && !receivers.iter().any(|receiver| receiver.takes(route))
    });
    let describe = |&(environment, owner): &(&str, &str)| {
        let [environment, owner] =
            [environment, owner].map(|name| if name.is_empty() { ScopeQuery::NONE } else { name });
        format!(
            "no receiver takes the pages of the environment {environment:?} and the owner {owner:?}"
        )
    };
    let mut warnings = Vec::from_iter(unrouted.iter().take(UNROUTED_WARNINGS_MAX).map(describe));
    let others = unrouted.len() - warnings.len();
    if others > 0 {
        warnings
            .push(format!("no receiver takes the pages of {others} more environments and owners"));
    }
    warnings
}

impl Ruler {
    /// The receivers of a tenant, with all warnings about them and its configured mute rules.
    pub async fn list_receivers(&self, tenant: &TenantId) -> ReceiverList {
        let (config, receivers) = (&self.config.incidents, self.config.tenant_receivers(tenant));
        let mut warnings = config.mute_warnings(Some(tenant));
        if config.enabled && receivers.iter().all(|of| of.name == SLO_ALERTMANAGER) {
            warnings.push("no receiver is notified of incidents".to_owned());
        }
        match Box::pin(self.filter_warnings(tenant, false)).await {
            Ok(found) => warnings.extend(found),
            Err(error) => warnings.push(format!("cannot check the filters: {}", error.message)),
        }
        let report = |receiver: ReceiverConfig| ReceiverReport {
            kind: receiver.kind(),
            incidents: config.enabled && receiver.name != SLO_ALERTMANAGER,
            slo_alerts: receiver.slo_alerts == Some(true),
            severities: receiver.taken_severities().to_vec(),
            name: receiver.name,
            environments: receiver.environments,
            owners: receiver.owners,
        };
        ReceiverList { receivers: receivers.into_iter().map(report).collect(), warnings }
    }

    /// A warning if the filter of a rule matches no service.
    ///
    /// # Errors
    /// If the services cannot be read.
    pub async fn check_mute_filter(
        &self,
        tenant: &TenantId,
        rule: &MuteRule,
    ) -> Result<Option<String>, ServiceError> {
        if !rule.filter.selects_services() {
            return Ok(None);
        }
        let services = Box::pin(self.recent_services(tenant, rule.filter.owner.is_some())).await?;
        Ok(Box::pin(self.unmatched_mutes(tenant, std::slice::from_ref(rule), &services))
            .await?
            .pop())
    }

    /// Databases, queues and hosts send no spans, but are the causes of incidents, too.
    async fn unmatched_mutes(
        &self,
        tenant: &TenantId,
        rules: &[MuteRule],
        services: &ServiceOwners,
    ) -> Result<Vec<String>, ServiceError> {
        let mut rules = Vec::from_iter(rules);
        rules
            .retain(|rule| !services.iter().any(|(service, owner)| rule.may_match(service, owner)));
        if !rules.is_empty() {
            let reader = self.reader(tenant);
            let all = ServiceScope::ALL;
            for call in Box::pin(list_calls(reader, self.last_day(), None, &all)).await?.value {
                for (peer, service) in [(&call.server, &call.client), (&call.client, &call.server)]
                {
                    let Some(owner) =
                        services.get(service).filter(|_| !services.contains_key(peer))
                    else {
                        continue;
                    };
                    rules.retain(|rule| !rule.may_match(peer, owner) && !rule.may_match(peer, ""));
                }
            }
        }
        let warning = |rule: &MuteRule| {
            format!("mute rule {}: {} {NO_MATCH}", rule.id, rule.filter.describe())
        };
        Ok(rules.into_iter().map(warning).collect())
    }

    /// Logs the filters that match nothing, and the pages that no receiver would take.
    pub(crate) async fn warn_of_unmatched_filters(&self, tenant: &TenantId) {
        // A filter for all tenants need not match in each of them.
        let named_only = self.config.multitenancy_enabled;
        let is_filtered =
            |of: &ReceiverConfig| has_filters(of) && !(named_only && of.tenants.is_empty());
        if !self.config.tenant_receivers(tenant).iter().any(is_filtered)
            && self.filtered_mutes(tenant, named_only).is_empty()
        {
            return;
        }
        match Box::pin(self.read(tenant, self.filter_warnings(tenant, named_only))).await {
            Ok(warnings) => {
                for warning in warnings {
                    tracing::warn!(%tenant, "{warning}");
                }
            }
            Err(error) => {
                tracing::info!(%tenant, reason = error.message, "cannot check the filters of receivers");
            }
        }
    }

    /// With `named_only`, it leaves out the filters that apply to all tenants.
    async fn filter_warnings(
        &self,
        tenant: &TenantId,
        named_only: bool,
    ) -> Result<Vec<String>, ServiceError> {
        let (config, mutes) = (&self.config.incidents, self.filtered_mutes(tenant, named_only));
        let mut receivers = self.config.tenant_receivers(tenant);
        receivers.retain(|receiver| receiver.name != SLO_ALERTMANAGER);
        let mut warnings = Vec::new();
        if receivers.is_empty() && mutes.is_empty() {
            return Ok(warnings);
        }
        let services = self.recent_services(tenant, true).await?;
        for receiver in receivers.iter().filter(|of| !(named_only && of.tenants.is_empty())) {
            warnings.extend(receiver_warnings(receiver, &services));
        }
        warnings.extend(Box::pin(self.unmatched_mutes(tenant, &mutes, &services)).await?);
        if !receivers.is_empty() {
            warnings.extend(unrouted_warnings(config, tenant, &receivers, &services));
        }
        Ok(warnings)
    }

    /// The configured rules that select services, and are not over.
    fn filtered_mutes(&self, tenant: &TenantId, named_only: bool) -> Vec<MuteRule> {
        let now = self.deps.clock.now_unix().as_seconds();
        let mut rules = self.config.incidents.mute_rules(tenant, named_only);
        rules.retain(|rule| now < rule.end && rule.filter.selects_services());
        rules
    }

    async fn recent_services(
        &self,
        tenant: &TenantId,
        with_owners: bool,
    ) -> Result<ServiceOwners, ServiceError> {
        let reader = self.reader(tenant);
        let services = Box::pin(list_services(reader, self.last_day())).await?.value;
        let wanted = if with_owners { services.clone() } else { BTreeSet::new() };
        let mut owners = self.owners(tenant, wanted, self.last_day()).await?;
        for service in services {
            owners.entry(service).or_default();
        }
        Ok(owners)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmatched_filters_and_pages_without_a_receiver_are_named() {
        let services = [("Production", "shop"), ("production", ""), ("staging", "search")];
        let services = ServiceOwners::from(services.map(|(environment, owner)| {
            (ServiceIdentity::new("cart", "", environment), owner.to_owned())
        }));
        let receiver = ReceiverConfig {
            name: "a".to_owned(),
            environments: vec!["prod*".to_owned(), "live".to_owned()],
            owners: vec!["shop".to_owned()],
            ..ReceiverConfig::default()
        };
        assert_eq!(
            receiver_warnings(&receiver, &services),
            [format!("receiver a: the environment \"live\" {NO_MATCH}")]
        );
        let tenant = TenantId::parse("a").unwrap();
        assert_eq!(
            unrouted_warnings(&IncidentsConfig::default(), &tenant, &[receiver], &services),
            [
                "no receiver takes the pages of the environment \"production\" and the owner \"<none>\""
            ]
        );
    }
}
