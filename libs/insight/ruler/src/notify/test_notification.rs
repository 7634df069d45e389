//! Sends a test notification to receivers, in the same way as a real one.

use clew_api::incidents::AlertSeverity;
use clew_api::receivers::{ReceiverKind, ReceiverTestResult};
use clew_api::variant_name;
use clew_model::time::format_rfc3339;
use clew_model::{ErrorKind, TenantId};
use clew_runtime::ServiceError;
use futures::future::join_all;
use serde_json::json;

use super::alert::{AlertState, complete_labels};
use super::alertmanager::AlertmanagerClient;
use super::text::ui_link;
use super::webhook::{WebhookClient, WebhookMessage};
use crate::config::ReceiverConfig;
use crate::http_client::NO_CLIENT;
use crate::ruler::Ruler;

const HEADLINE: &str = "Test notification from Clew";
const DETAILS: &str = "Nothing is wrong. Somebody is checking that notifications arrive here.";

impl Ruler {
    /// Tests the receiver with this `name`, or all receivers of the tenant.
    ///
    /// # Errors
    /// If the tenant has no such receiver.
    pub async fn test_receivers(
        &self,
        tenant: &TenantId,
        name: Option<&str>,
    ) -> Result<Vec<ReceiverTestResult>, ServiceError> {
        let mut receivers = self.config.tenant_receivers(tenant);
        receivers.retain(|receiver| name.is_none_or(|name| name == receiver.name));
        if let (Some(name), true) = (name, receivers.is_empty()) {
            let message = format!("the tenant has no receiver {name:?}");
            return Err(ServiceError::new(ErrorKind::NotFound, "receiver", message));
        }
        let tests = Vec::from_iter(receivers.iter().map(|of| self.send_test(tenant, of)));
        let results = join_all(tests).await;
        let results =
            results.into_iter().zip(receivers).map(|(result, receiver)| ReceiverTestResult {
                name: receiver.name,
                accepted: result.is_ok(),
                reason: result.err(),
            });
        Ok(results.collect())
    }

    async fn send_test(&self, tenant: &TenantId, receiver: &ReceiverConfig) -> Result<(), String> {
        if !self.can_post() {
            return Err(NO_CLIENT.to_owned());
        }
        let (id, now) = (format!("{:016x}", self.deps.rng.next_u64()), self.deps.clock.now_unix());
        let severity = receiver.severities.iter().copied().max().unwrap_or(AlertSeverity::Page);
        // Without the ID, Alertmanager would take a second test for a repetition of the first.
        let own = [
            ("alertname", "TestNotification"),
            ("severity", &variant_name(severity)),
            ("test", &id),
        ];
        let labels = complete_labels(&self.config, tenant, &own);
        let link = ui_link(&self.config, tenant, "incidents", &[]);
        if receiver.kind() == ReceiverKind::Alertmanager {
            // The alert is not repeated, so it resolves by itself.
            let annotations = json!({"summary": HEADLINE, "description": DETAILS});
            let state = AlertState { starts_at: now, resolved_at: None, annotations };
            let body = json!([state.to_json(&labels, "link", now)]).to_string();
            let client = AlertmanagerClient::new(self, receiver);
            return client.send_once((tenant.clone(), body.into())).await;
        }
        let key = format!("test-{id}");
        let message = |is_resolved| WebhookMessage {
            key: if is_resolved { format!("{key}-resolved") } else { key.clone() },
            // A program must not open anything for it, because no end follows.
            json: json!({
                "version": 1,
                "key": key,
                "event": "test",
                "status": "resolved",
                "time": format_rfc3339(now),
                "headline": HEADLINE,
                "impact": DETAILS,
                "link": link,
                "labels": labels,
            }),
            headline: HEADLINE.to_owned(),
            details: DETAILS.to_owned(),
            labels: labels.clone(),
            link: ("Open Clew", link.clone()),
            severity,
            is_resolved,
            alert_key: key.clone(),
            replaces: None,
        };
        let client = WebhookClient::new(self, receiver);
        client.post_once(message(false)).await?;
        if receiver.kind() == ReceiverKind::PagerDuty {
            let resolved = client.post_once(message(true)).await;
            resolved
                .map_err(|reason| format!("the alert was triggered, but not resolved: {reason}"))?;
        }
        Ok(())
    }
}
