//! Where notifications go, and which of them each receiver gets.

use std::io::Read as _;

use clew_api::ScopeQuery;
use clew_api::incidents::AlertSeverity;
use clew_config::Secret;
use clew_model::TenantId;
use http::{HeaderMap, header};

use crate::config::{IncidentsConfig, ReceiverConfig, SloConfig};
use crate::http_client::{request_headers, sensitive_value};

/// Maximum size of a file with a URL or a header.
const SECRET_BYTES_MAX: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WebhookFormat {
    Json,
    Slack,
}

/// What a notification is routed by.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NotificationRoute<'a> {
    pub(crate) tenant: &'a TenantId,
    pub(crate) environment: &'a str,
    pub(crate) owner: &'a str,
    pub(crate) severity: AlertSeverity,
}

fn read_secret(path: &str) -> Result<Secret, String> {
    let mut text = String::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(SECRET_BYTES_MAX).read_to_string(&mut text));
    read.map(|_| text.into()).map_err(|error| format!("cannot read {path}: {error}"))
}

impl ReceiverConfig {
    fn plain(name: &str) -> ReceiverConfig {
        ReceiverConfig {
            name: name.to_owned(),
            has_plain_labels: true,
            ..ReceiverConfig::default()
        }
    }

    /// The number of its settings that name a destination. Exactly one may.
    pub fn destinations(&self) -> usize {
        let urls = [self.webhook_url.reveal(), self.slack_url.reveal()];
        let texts = urls.into_iter().chain([&*self.webhook_url_file, &self.slack_url_file]);
        texts.filter(|text| !text.is_empty()).count() + usize::from(!self.alertmanagers.is_empty())
    }

    /// `None` for an Alertmanager.
    pub(crate) fn webhook_format(&self) -> Option<WebhookFormat> {
        let is_slack = !self.slack_url.reveal().is_empty() || !self.slack_url_file.is_empty();
        let format = if is_slack { WebhookFormat::Slack } else { WebhookFormat::Json };
        self.alertmanagers.is_empty().then_some(format)
    }

    pub(crate) fn read_webhook_url(&self) -> Result<Secret, String> {
        let (url, file) = match self.webhook_format() {
            Some(WebhookFormat::Slack) => (&self.slack_url, &self.slack_url_file),
            _ => (&self.webhook_url, &self.webhook_url_file),
        };
        if file.is_empty() { Ok(url.clone()) } else { read_secret(file) }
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

    pub(crate) fn takes(&self, route: NotificationRoute<'_>) -> bool {
        let admits = |names: &[String], name: &str| {
            let name = if name.is_empty() { ScopeQuery::NONE } else { name };
            names.is_empty() || names.iter().any(|listed| listed == name)
        };
        admits(&self.tenants, route.tenant.as_str())
            && admits(&self.environments, route.environment)
            && admits(&self.owners, route.owner)
            && (self.severities.is_empty() || self.severities.contains(&route.severity))
    }
}

impl IncidentsConfig {
    /// Those of `receivers`, and of the settings for a single receiver of each kind.
    pub fn all_receivers(&self) -> Vec<ReceiverConfig> {
        let plain = [
            ReceiverConfig {
                alertmanagers: self.alertmanagers.clone(),
                headers: self.alertmanager_headers.clone(),
                ..ReceiverConfig::plain("alertmanager")
            },
            ReceiverConfig {
                webhook_url: self.webhook_url.clone(),
                headers: self.webhook_headers.clone(),
                ..ReceiverConfig::plain("webhook")
            },
            ReceiverConfig { slack_url: self.slack_url.clone(), ..ReceiverConfig::plain("slack") },
        ];
        let plain = plain.into_iter().filter(|receiver| receiver.destinations() > 0);
        plain.chain(self.receivers.iter().cloned()).collect()
    }

    /// The receivers of the alerts of SLOs.
    pub(crate) fn slo_receivers(&self, slo: &SloConfig) -> Vec<ReceiverConfig> {
        let plain = (!slo.alertmanagers.is_empty()).then(|| ReceiverConfig {
            alertmanagers: slo.alertmanagers.clone(),
            headers: slo.alertmanager_headers.clone(),
            ..ReceiverConfig::plain("alertmanager")
        });
        let shared = self.receivers.iter().filter(|receiver| receiver.slo_alerts == Some(true));
        plain.into_iter().chain(shared.cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let (owner, severity) = ("payments", AlertSeverity::Page);
        let own = NotificationRoute { tenant: a, environment: "prod", owner, severity };
        assert!(receiver.takes(own) && receiver.takes(NotificationRoute { owner: "", ..own }));
        for other in [
            NotificationRoute { tenant: b, ..own },
            NotificationRoute { environment: "", ..own },
            NotificationRoute { owner: "search", ..own },
            NotificationRoute { severity: AlertSeverity::Ticket, ..own },
        ] {
            assert!(!receiver.takes(other) && ReceiverConfig::default().takes(other), "{other:?}");
        }
    }
}
