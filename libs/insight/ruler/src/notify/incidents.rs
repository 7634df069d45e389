//! Follows the stored incidents, and notifies their receivers. It is apart from the watcher, so that
//! a slow receiver does not delay detection.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use clew_api::receivers::ReceiverKind;
use clew_incident::{Incident, IncidentId};
use clew_model::TenantId;
use clew_runtime::{ServiceError, StopToken};
use futures::future::join_all;
use serde_json::Value;

use super::alertmanager::AlertmanagerClient;
use super::delivery::IncidentDelivery;
use super::message::{IncidentMessages, load_texts};
use super::rounds::LeasedRounds;
use super::webhook::WebhookClient;
use crate::config::ReceiverConfig;
use crate::ruler::Ruler;

const LEASE: &str = "notifications";

/// How often to look for new events.
const INTERVAL: Duration = Duration::from_secs(3);

/// How often alerts are sent again while nothing changes.
const RESEND_INTERVAL: Duration = Duration::from_secs(20);

/// Sends notifications until `stop`, if there is a receiver.
pub(crate) async fn run(ruler: &Ruler, stop: &StopToken) {
    let config = &ruler.config.incidents;
    let receivers = config.all_receivers();
    if !config.enabled || !ruler.can_post() || receivers.is_empty() {
        return;
    }
    let (mut webhooks, mut alertmanagers) = (Vec::new(), Vec::new());
    for receiver in &receivers {
        if receiver.kind() != ReceiverKind::Alertmanager {
            let client = WebhookClient::new(ruler, receiver);
            let unstored = BTreeMap::new();
            webhooks.push(IncidentEventSender { ruler, receiver, client, unstored });
        } else {
            alertmanagers.push(IncidentAlertSender {
                ruler,
                receiver,
                client: AlertmanagerClient::new(ruler, receiver),
                sent: Vec::new(),
                resend_at: Duration::ZERO,
            });
        }
    }
    let mut rounds = LeasedRounds::new(ruler, LEASE, INTERVAL, stop);
    while let Some(is_holder) = rounds.next().await {
        if !is_holder {
            continue;
        }
        let round = Box::pin(send_incidents(ruler, &mut webhooks, &mut alertmanagers));
        let result = match rounds.renew_during(round).await {
            Ok(()) => "done",
            Err(error) => {
                tracing::info!(reason = %error.message, "cannot read the incidents for notifications");
                "failed"
            }
        };
        ruler.metrics.notification_rounds.with_label_values(&[result]).inc();
    }
}

async fn send_incidents(
    ruler: &Ruler,
    webhooks: &mut [IncidentEventSender<'_>],
    alertmanagers: &mut [IncidentAlertSender<'_>],
) -> Result<(), ServiceError> {
    let mut incidents = ruler.recent_incidents().await?;
    incidents.retain(|(_, incident)| !incident.is_historical);
    // After an outage of a receiver, what is wrong now comes first.
    incidents.sort_by_key(|(_, incident)| Reverse((incident.is_open(), incident.onset)));
    let posts = Vec::from_iter(webhooks.iter_mut().map(|of| of.send(&incidents)));
    let alerts = Vec::from_iter(alertmanagers.iter_mut().map(|of| of.send(&incidents)));
    futures::join!(join_all(alerts), join_all(posts));
    Ok(())
}

struct IncidentAlertSender<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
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
        if !is_due {
            return;
        }
        (self.sent, self.resend_at) = (events, start + RESEND_INTERVAL);
        let (now, mut alerts) = (deps.clock.now_unix(), BTreeMap::<_, Vec<Value>>::new());
        for (tenant, incident) in incidents {
            let messages = IncidentMessages { config, receiver: self.receiver, tenant, incident };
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

/// Posts the events of incidents to a webhook: at least once, and in order within an incident.
struct IncidentEventSender<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
    client: WebhookClient<'a>,
    /// Deliveries that the stored incidents do not show yet.
    unstored: BTreeMap<(TenantId, IncidentId), IncidentDelivery>,
}

impl IncidentEventSender<'_> {
    async fn send(&mut self, incidents: &[(TenantId, Incident)]) {
        if !self.client.start_round() {
            return;
        }
        let (name, start) = (&self.receiver.name, self.ruler.deps.clock.monotonic());
        self.unstored.retain(|(tenant, id), delivery| {
            incidents.iter().any(|(of, incident)| {
                (of, incident.id) == (tenant, *id)
                    && IncidentDelivery::read(incident, name) < *delivery
            })
        });
        for (tenant, incident) in incidents {
            if self.client.is_ready() {
                Box::pin(self.send_events(tenant, incident, start)).await;
            }
        }
        self.client.end_round();
    }

    async fn send_events(&mut self, tenant: &TenantId, incident: &Incident, round_start: Duration) {
        let (ruler, receiver, key) = (self.ruler, self.receiver, (tenant.clone(), incident.id));
        let messages = IncidentMessages { config: &ruler.config, receiver, tenant, incident };
        let is_pagerduty = receiver.kind() == ReceiverKind::PagerDuty;
        let stored = IncidentDelivery::read(incident, &receiver.name);
        let mut delivered = self.unstored.get(&key).copied().unwrap_or(stored);
        let mut severity = incident.delivered_severity(delivered.sequence, |of| messages.takes(of));
        if let Some(end) = messages.resolve_abandoned_ticket(delivered) {
            if !self.client.post(end).await {
                return;
            }
            delivered.alert_sequence = Some(delivered.sequence);
        }
        let notifications =
            incident.undelivered_notifications(delivered.sequence, |alert| messages.takes(alert));
        if !notifications.is_empty() {
            let incident = &load_texts(ruler, tenant, incident, round_start).await;
            for notification in notifications {
                let sequence = notification.event.sequence;
                let next = (!notification.kind.is_end()).then_some(notification.alert.severity);
                let keys = delivered.alert_keys(sequence, severity, next);
                let message =
                    IncidentMessages { incident, ..messages }.to_webhook(notification, keys);
                if !self.client.is_ready() || !self.client.post(message).await {
                    break;
                }
                let alert_sequence = is_pagerduty.then_some(keys.current);
                (delivered, severity) = (IncidentDelivery { sequence, alert_sequence }, next);
            }
        }
        if delivered > stored {
            self.unstored.insert(key, delivered);
            let record = |stored: &mut Incident| delivered.store(stored, &receiver.name);
            if let Err(error) = ruler.update_incident(tenant, incident.id, record).await {
                tracing::info!(receiver = receiver.name, reason = %error.message, "cannot store a delivery yet");
            }
        }
    }
}
