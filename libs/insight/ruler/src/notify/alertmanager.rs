//! Sends alerts to every member of an Alertmanager cluster, as it requires.

use bytes::Bytes;
use clew_config::hide_password;
use clew_model::TenantId;
use futures::future::join_all;

use super::webhook::hide_url;
use crate::config::ReceiverConfig;
use crate::ruler::Ruler;

const PATH: &str = "/api/v2/alerts";

/// An Alertmanager that keeps failing is logged once per this many rounds.
const ROUNDS_PER_WARNING: u32 = 15;

/// The alerts of a tenant as JSON. Each tenant gets a request of its own, because Mimir has an
/// Alertmanager for each.
pub(crate) type AlertNotification = (TenantId, Bytes);

pub(crate) struct AlertmanagerClient<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
    /// For each Alertmanager, the number of consecutive rounds in which it failed.
    failures: Vec<u32>,
}

impl<'a> AlertmanagerClient<'a> {
    pub(crate) fn new(ruler: &'a Ruler, receiver: &'a ReceiverConfig) -> Self {
        let failures = vec![0; receiver.alertmanagers.len()];
        AlertmanagerClient { ruler, receiver, failures }
    }

    /// Sends the notifications and logs failures. Returns whether some Alertmanager has all of
    /// them.
    pub(crate) async fn send(&mut self, notifications: &[AlertNotification]) -> bool {
        if notifications.is_empty() {
            return true;
        }
        let addresses = &self.receiver.alertmanagers;
        let sends = addresses.iter().map(|address| self.send_to(address, notifications));
        let results = join_all(sends).await;
        for ((address, result), failures) in addresses.iter().zip(&results).zip(&mut self.failures)
        {
            let alertmanager = hide_password(address);
            match result {
                Err(reason) if *failures % ROUNDS_PER_WARNING == 0 => {
                    tracing::warn!(alertmanager, reason, "cannot send alerts to Alertmanager");
                }
                Ok(()) if *failures > 0 => {
                    tracing::info!(alertmanager, "Alertmanager accepts alerts again");
                }
                _ => {}
            }
            *failures = if result.is_ok() { 0 } else { failures.saturating_add(1) };
        }
        results.iter().any(Result::is_ok)
    }

    /// Sends a notification outside of the rounds, and returns why some member did not accept it.
    pub(super) async fn send_once(&self, notification: AlertNotification) -> Result<(), String> {
        let (addresses, notifications) = (&self.receiver.alertmanagers, [notification]);
        let sends = Vec::from_iter(addresses.iter().map(|of| self.send_to(of, &notifications)));
        let results = join_all(sends).await;
        for ((result, address), number) in results.into_iter().zip(addresses).zip(1..) {
            result.map_err(|reason| {
                format!("member {number} of {}: {}", addresses.len(), hide_url(reason, address))
            })?;
        }
        Ok(())
    }

    /// A rejection for one tenant does not hold back the others. If there is no response, the rest
    /// waits for the next round.
    async fn send_to(
        &self,
        address: &str,
        notifications: &[AlertNotification],
    ) -> Result<(), String> {
        let Ruler { config, metrics, .. } = self.ruler;
        let url = format!("{}{PATH}", address.trim_end_matches('/').trim_end_matches(PATH));
        let mut result = Ok(());
        for (tenant, body) in notifications {
            let tenant = config.multitenancy_enabled.then_some(tenant);
            let response = match self.receiver.read_headers(&config.version, tenant) {
                Ok(headers) => self.ruler.post_json(&url, headers, body.clone()).await,
                Err(reason) => Err(reason),
            };
            let is_sent = response.as_ref().is_ok_and(|response| response.status.is_success());
            let outcome = if is_sent { "sent" } else { "failed" };
            metrics.alertmanager_requests.with_label_values(&[outcome]).inc();
            let response = response?;
            if !is_sent {
                result = Err(format!("{}: {}", response.status, response.text));
            }
        }
        result
    }
}
