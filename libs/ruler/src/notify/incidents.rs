//! Follows the stored incidents, and notifies their receivers. It is apart from the watcher, so that
//! a slow receiver does not delay detection.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_incident::{Incident, IncidentId};
use clew_model::TenantId;
use clew_runtime::StopToken;
use futures::future::join_all;
use serde_json::Value;

use super::alertmanager::AlertmanagerClient;
use super::message::{IncidentMessages, load_texts};
use super::rounds::LeasedRounds;
use super::webhook::{WebhookFormat, WebhookSender};
use crate::http_client::HttpClient;
use crate::ruler::Ruler;

const LEASE: &str = "notifications";

/// How often to look for new events.
const INTERVAL: Duration = Duration::from_secs(3);

/// How often alerts are sent again while nothing changes.
const RESEND_INTERVAL: Duration = Duration::from_secs(20);

/// Sends notifications until `stop`, if there is a receiver.
pub(crate) async fn run(ruler: &Ruler, http_client: Option<Arc<dyn HttpClient>>, stop: &StopToken) {
    let config = &ruler.config.incidents;
    let Some(http_client) = http_client.as_deref().filter(|_| config.enabled) else { return };
    let mut webhooks = Vec::new();
    for format in [WebhookFormat::Json, WebhookFormat::Slack] {
        webhooks.extend(WebhookSender::new(ruler, http_client, format));
    }
    if webhooks.is_empty() && config.alertmanagers.is_empty() {
        return;
    }
    let client = AlertmanagerClient::new(
        ruler,
        http_client,
        &config.alertmanagers,
        &config.alertmanager_headers,
    );
    let mut alerts =
        IncidentAlertSender { ruler, client, sent: Vec::new(), resend_at: Duration::ZERO };
    let mut rounds = LeasedRounds::new(ruler, LEASE, INTERVAL, stop);
    while let Some(is_holder) = rounds.next().await {
        if !is_holder {
            continue;
        }
        let result = match ruler.recent_incidents().await {
            Ok(mut incidents) => {
                incidents.retain(|(_, incident)| !incident.is_historical);
                // After an outage of a receiver, what is wrong now comes first.
                incidents
                    .sort_by_key(|(_, incident)| Reverse((incident.is_open(), incident.onset)));
                let posts = Vec::from_iter(webhooks.iter_mut().map(|of| of.send(&incidents)));
                futures::join!(Box::pin(alerts.send(&incidents)), join_all(posts));
                "done"
            }
            Err(error) => {
                tracing::info!(reason = %error.message, "cannot read the incidents for notifications");
                "failed"
            }
        };
        ruler.metrics.notification_rounds.with_label_values(&[result]).inc();
    }
}

struct IncidentAlertSender<'a> {
    ruler: &'a Ruler,
    client: AlertmanagerClient<'a>,
    /// The last event of each incident, as of the last attempt.
    sent: Vec<(IncidentId, u32)>,
    /// On the monotonic clock.
    resend_at: Duration,
}

impl IncidentAlertSender<'_> {
    async fn send(&mut self, incidents: &[(TenantId, Incident)]) {
        let Ruler { config, deps, .. } = self.ruler;
        let events = Vec::from_iter(incidents.iter().map(|(_, of)| (of.id, of.sequence())));
        let start = deps.clock.monotonic();
        let is_due = events != self.sent || start >= self.resend_at;
        if !is_due || config.incidents.alertmanagers.is_empty() {
            return;
        }
        (self.sent, self.resend_at) = (events, start + RESEND_INTERVAL);
        let (now, mut alerts) = (deps.clock.now_unix(), BTreeMap::<_, Vec<Value>>::new());
        for (tenant, incident) in incidents {
            let messages = IncidentMessages { config, tenant, incident };
            if !messages.to_alerts(now).is_empty() {
                let incident = &load_texts(self.ruler, tenant, incident, start).await;
                let own = IncidentMessages { incident, ..messages }.to_alerts(now);
                alerts.entry(tenant.clone()).or_default().extend(own);
            }
        }
        let encode = |(tenant, alerts)| (tenant, Value::Array(alerts).to_string().into());
        let notifications = Vec::from_iter(alerts.into_iter().map(encode));
        self.client.send(&notifications).await;
    }
}
