//! Where notifications go, and which of them each receiver gets.

use clew_api::incidents::AlertSeverity;
use clew_api::mutes::matches_pattern;
use clew_api::receivers::ReceiverKind;
use clew_config::{Secret, read_text_file};
use clew_model::TenantId;
use http::{HeaderMap, header};

use super::pagerduty;
use crate::config::{IncidentsConfig, ReceiverConfig, RulerConfig, SloConfig};
use crate::http_client::{request_headers, sensitive_value};

/// The name under which `slo.alertmanagers` is listed. No other receiver can have a dot in its name.
pub(super) const SLO_ALERTMANAGER: &str = "slo.alertmanagers";

/// What a notification is routed by.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NotificationRoute<'a> {
    pub(crate) tenant: &'a TenantId,
    /// One of them has to match. Empty if they are not known, which matches every filter.
    pub(crate) environments: &'a [&'a str],
    /// `None` if it concerns every owner, and empty if it has none.
    pub(crate) owner: Option<&'a str>,
    pub(crate) severity: AlertSeverity,
}

fn read_secret(path: &str) -> Result<Secret, String> {
    read_text_file(path).map(Secret::from).map_err(|error| format!("cannot read {path}: {error}"))
}

impl ReceiverConfig {
    fn named(name: &str) -> ReceiverConfig {
        ReceiverConfig { name: name.to_owned(), ..ReceiverConfig::default() }
    }

    /// For each kind but Alertmanager, the secret that names the destination, and its file.
    fn secrets(&self) -> [(ReceiverKind, &Secret, &str); 4] {
        [
            (ReceiverKind::Webhook, &self.webhook_url, &self.webhook_url_file),
            (ReceiverKind::Slack, &self.slack_url, &self.slack_url_file),
            (ReceiverKind::Teams, &self.teams_url, &self.teams_url_file),
            (
                ReceiverKind::PagerDuty,
                &self.pagerduty_routing_key,
                &self.pagerduty_routing_key_file,
            ),
        ]
    }

    fn secret(&self) -> Option<(ReceiverKind, &Secret, &str)> {
        let mut secrets = self.secrets().into_iter();
        secrets.find(|(_, secret, file)| !secret.reveal().is_empty() || !file.is_empty())
    }

    /// The number of its settings that name a destination. Exactly one may.
    pub fn destinations(&self) -> usize {
        let texts =
            self.secrets().into_iter().flat_map(|(_, secret, file)| [secret.reveal(), file]);
        texts.filter(|text| !text.is_empty()).count() + usize::from(!self.alertmanagers.is_empty())
    }

    pub fn kind(&self) -> ReceiverKind {
        self.secret().map_or(ReceiverKind::Alertmanager, |(kind, ..)| kind)
    }

    /// The URL of a webhook, or the routing key of PagerDuty.
    pub(super) fn read_destination(&self) -> Result<Secret, String> {
        let (_, secret, file) = self.secret().ok_or("the receiver is no webhook")?;
        if file.is_empty() { Ok(secret.clone()) } else { read_secret(file) }
    }

    pub(super) fn pagerduty_url(&self) -> &str {
        Some(self.pagerduty_url.trim())
            .filter(|url| !url.is_empty())
            .unwrap_or(pagerduty::EVENTS_URL)
    }

    pub(crate) fn read_headers(
        &self,
        version: &str,
        tenant: Option<&TenantId>,
    ) -> Result<HeaderMap, String> {
        let mut headers = request_headers(&self.headers, version, tenant);
        if !self.authorization_file.is_empty() {
            let value = sensitive_value(&read_secret(&self.authorization_file)?);
            let invalid = || format!("{} must have one line", self.authorization_file);
            headers.insert(header::AUTHORIZATION, value.ok_or_else(invalid)?);
        }
        Ok(headers)
    }

    fn serves(&self, tenant: &TenantId) -> bool {
        self.tenants.is_empty() || self.tenants.iter().any(|name| name == tenant.as_str())
    }

    /// Empty if it takes all. PagerDuty only gets tickets on request: unless a service is set up to
    /// tell severities apart, it wakes somebody for every alert.
    pub(super) fn taken_severities(&self) -> &[AlertSeverity] {
        match self.severities.is_empty() && self.kind() == ReceiverKind::PagerDuty {
            true => &[AlertSeverity::Page],
            false => self.severities.as_slice(),
        }
    }

    pub(crate) fn takes(&self, route: NotificationRoute<'_>) -> bool {
        let severities = self.taken_severities();
        let admits = |patterns: &[String], names: &[&str]| {
            let matches = |name: &&str| patterns.iter().any(|of| matches_pattern(of, name));
            patterns.is_empty() || names.is_empty() || names.iter().any(matches)
        };
        self.serves(route.tenant)
            && admits(&self.environments, route.environments)
            && admits(&self.owners, route.owner.as_slice())
            && (severities.is_empty() || severities.contains(&route.severity))
    }
}

impl IncidentsConfig {
    /// Names the receivers with a file that cannot be read now. It may still appear later.
    pub fn file_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for receiver in &self.receivers {
            let files = receiver.secrets().map(|(_, _, file)| file);
            let files = files.into_iter().chain([&*receiver.authorization_file]);
            for error in
                files.filter(|file| !file.is_empty()).filter_map(|of| read_secret(of).err())
            {
                let name = &receiver.name;
                warnings
                    .push(format!("querier.incidents.receivers: {name} is not notified: {error}"));
            }
        }
        warnings
    }

    /// Those of `receivers`, and of the settings for a single receiver of each kind.
    pub fn all_receivers(&self) -> Vec<ReceiverConfig> {
        let single = [
            ReceiverConfig {
                alertmanagers: self.alertmanagers.clone(),
                headers: self.alertmanager_headers.clone(),
                ..ReceiverConfig::named("alertmanager")
            },
            ReceiverConfig {
                webhook_url: self.webhook_url.clone(),
                headers: self.webhook_headers.clone(),
                ..ReceiverConfig::named("webhook")
            },
            ReceiverConfig { slack_url: self.slack_url.clone(), ..ReceiverConfig::named("slack") },
        ];
        let single = single.into_iter().filter(|receiver| receiver.destinations() > 0);
        single.chain(self.receivers.iter().cloned()).collect()
    }

    /// The receivers of the alerts of SLOs.
    pub(crate) fn slo_receivers(&self, slo: &SloConfig) -> Vec<ReceiverConfig> {
        let shared = self.receivers.iter().filter(|receiver| receiver.slo_alerts == Some(true));
        slo.receiver().into_iter().chain(shared.cloned()).collect()
    }
}

impl SloConfig {
    fn receiver(&self) -> Option<ReceiverConfig> {
        (!self.alertmanagers.is_empty()).then(|| ReceiverConfig {
            alertmanagers: self.alertmanagers.clone(),
            headers: self.alertmanager_headers.clone(),
            slo_alerts: Some(true),
            ..ReceiverConfig::named(SLO_ALERTMANAGER)
        })
    }
}

impl RulerConfig {
    /// All receivers. Whoever writes an alert rule wants to hear of it, so none has to ask for these.
    pub(crate) fn all_receivers(&self) -> Vec<ReceiverConfig> {
        self.incidents.all_receivers().into_iter().chain(self.slo.receiver()).collect()
    }

    /// The receivers that may get incidents or alerts of a tenant.
    pub(super) fn tenant_receivers(&self, tenant: &TenantId) -> Vec<ReceiverConfig> {
        self.all_receivers().into_iter().filter(|receiver| receiver.serves(tenant)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pagerduty_only_takes_tickets_on_request() {
        let (tenant, severity) = (&TenantId::single(), AlertSeverity::Ticket);
        let ticket = NotificationRoute { tenant, environments: &[], owner: None, severity };
        let mut receiver = ReceiverConfig {
            pagerduty_routing_key_file: "key".to_owned(),
            ..ReceiverConfig::default()
        };
        assert!(!receiver.takes(ticket));
        assert!(receiver.takes(NotificationRoute { severity: AlertSeverity::Page, ..ticket }));
        receiver.severities = vec![AlertSeverity::Page, AlertSeverity::Ticket];
        assert!(receiver.takes(ticket));
    }

    #[test]
    fn each_list_of_a_receiver_limits_it() {
        let receiver = ReceiverConfig {
            tenants: vec!["a".to_owned()],
            environments: vec!["prod".to_owned()],
            owners: vec!["payments".to_owned(), "<none>".to_owned()],
            severities: vec![AlertSeverity::Page],
            ..ReceiverConfig::default()
        };
        let [a, b] = &["a", "b"].map(|name| TenantId::parse(name).unwrap());
        let (owner, severity) = (Some("payments"), AlertSeverity::Page);
        let own = NotificationRoute { tenant: a, environments: &["prod"], owner, severity };
        for taken in [
            own,
            NotificationRoute { owner: Some(""), ..own },
            NotificationRoute { owner: None, ..own },
            NotificationRoute { environments: &["staging", "Prod"], ..own },
            NotificationRoute { environments: &[], ..own },
        ] {
            assert!(receiver.takes(taken), "{taken:?}");
        }
        for other in [
            NotificationRoute { tenant: b, ..own },
            NotificationRoute { environments: &[""], ..own },
            NotificationRoute { owner: Some("search"), ..own },
            NotificationRoute { severity: AlertSeverity::Ticket, ..own },
        ] {
            assert!(!receiver.takes(other) && ReceiverConfig::default().takes(other), "{other:?}");
        }
    }
}
