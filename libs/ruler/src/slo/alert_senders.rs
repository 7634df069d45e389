//! Sends the alerts of SLOs to one receiver: all of them to an Alertmanager, and their changes to a
//! webhook.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_api::incidents::AlertSeverity;
use clew_api::variant_name;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::{ServiceIdentity, ServiceScope};
use clew_slo::Slo;
use serde_json::{Value, json};

use super::alert_states::AlertStates;
use crate::config::ReceiverConfig;
use crate::http_client::HttpClient;
use crate::notify::alert::{AlertLabels, AlertState};
use crate::notify::alertmanager::AlertmanagerClient;
use crate::notify::receiver::NotificationRoute;
use crate::notify::webhook::{WebhookClient, WebhookMessage};
use crate::ruler::Ruler;

pub(super) type FiringAlerts = BTreeMap<TenantId, Vec<FiringAlert>>;

#[derive(Debug, Clone)]
pub(super) struct FiringAlert {
    /// Those that every receiver gets.
    pub(super) labels: AlertLabels,
    annotations: Value,
    severity: AlertSeverity,
    pub(super) service: String,
    pub(super) scope: ServiceScope,
    /// Empty if it has none.
    pub(super) owner: String,
    pub(super) is_muted: bool,
}

impl FiringAlert {
    pub(super) fn new(
        slo: &Slo,
        severity: AlertSeverity,
        labels: AlertLabels,
        annotations: Value,
    ) -> FiringAlert {
        let (service, scope, owner) = (slo.service.clone(), slo.total.scope(), String::new());
        FiringAlert { labels, annotations, severity, service, scope, owner, is_muted: false }
    }

    /// Empty if the SLO is not limited to one.
    pub(super) fn environment(&self) -> &str {
        self.scope.environment.as_deref().unwrap_or_default()
    }

    pub(super) fn is_about(&self, service: &ServiceIdentity) -> bool {
        *service.name == *self.service && self.scope.contains(service)
    }
}

pub(super) struct SloAlertSender<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
    destination: AlertDestination<'a>,
}

enum AlertDestination<'a> {
    Alertmanager(AlertmanagerClient<'a>, BTreeMap<TenantId, AlertStates>),
    Webhook(WebhookClient<'a>, BTreeMap<(TenantId, AlertLabels), PostedAlert>),
}

/// An alert of which a webhook knows, or is about to be told.
struct PostedAlert {
    state: AlertState,
    is_delivered: bool,
}

impl<'a> SloAlertSender<'a> {
    pub(super) fn new(
        ruler: &'a Ruler,
        http_client: &'a dyn HttpClient,
        receiver: &'a ReceiverConfig,
    ) -> Self {
        let destination = match receiver.webhook_format() {
            Some(_) => AlertDestination::Webhook(
                WebhookClient::new(ruler, http_client, receiver),
                BTreeMap::new(),
            ),
            None => AlertDestination::Alertmanager(
                AlertmanagerClient::new(ruler, http_client, receiver),
                BTreeMap::new(),
            ),
        };
        SloAlertSender { ruler, receiver, destination }
    }

    /// For when another querier has taken over.
    pub(super) fn forget(&mut self) {
        match &mut self.destination {
            AlertDestination::Alertmanager(_, states) => states.clear(),
            AlertDestination::Webhook(_, posted) => posted.clear(),
        }
    }

    /// The labels of an alert for this receiver, or `None` if the receiver does not get it.
    fn labels(&self, tenant: &TenantId, alert: &FiringAlert) -> Option<AlertLabels> {
        let mut labels = alert.labels.clone();
        if self.receiver.has_plain_labels {
            return Some(labels);
        }
        let (environment, owner) = (alert.environment(), alert.owner.as_str());
        let may_page = self.ruler.config.incidents.may_page(environment);
        let severity = if may_page { alert.severity } else { AlertSeverity::Ticket };
        let own = [
            ("severity", &*variant_name(severity)),
            ("environment", environment),
            ("owner", owner),
        ];
        let own = own.into_iter().filter(|(_, value)| !value.is_empty());
        labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        self.receiver
            .takes(NotificationRoute { tenant, environment, owner, severity })
            .then_some(labels)
    }

    /// Returns whether the receiver is up to date.
    pub(super) async fn send(&mut self, firing: &FiringAlerts) -> bool {
        let (now, mut own) = (self.ruler.deps.clock.now_unix(), BTreeMap::new());
        for (tenant, alerts) in firing {
            own.extend(
                alerts
                    .iter()
                    .filter_map(|of| Some(((tenant.clone(), self.labels(tenant, of)?), of))),
            );
        }
        match &mut self.destination {
            AlertDestination::Alertmanager(client, states) => {
                own.keys().for_each(|(tenant, _)| _ = states.entry(tenant.clone()).or_default());
                for (tenant, states) in states.iter_mut() {
                    let alerts =
                        own.iter().filter(|((of, _), alert)| of == tenant && !alert.is_muted);
                    let alerts =
                        alerts.map(|((_, labels), of)| (labels.clone(), of.annotations.clone()));
                    states.update(alerts.collect(), now);
                }
                states.retain(|_, states| !states.is_empty());
                let encode = |(tenant, states): (&TenantId, &AlertStates)| {
                    (tenant.clone(), Bytes::from(states.to_json(now).to_string()))
                };
                let notifications = Vec::from_iter(states.iter().map(encode));
                client.send(&notifications).await
            }
            AlertDestination::Webhook(client, posted) => {
                post_changes(client, posted, &own, now).await
            }
        }
    }
}

async fn post_changes(
    client: &mut WebhookClient<'_>,
    posted: &mut BTreeMap<(TenantId, AlertLabels), PostedAlert>,
    firing: &BTreeMap<(TenantId, AlertLabels), &FiringAlert>,
    now: UnixNanos,
) -> bool {
    posted
        .retain(|key, alert| alert.is_delivered || firing.get(key).is_some_and(|of| !of.is_muted));
    for (key, alert) in firing.iter().filter(|(_, alert)| !alert.is_muted) {
        let state = AlertState {
            starts_at: now,
            resolved_at: None,
            annotations: alert.annotations.clone(),
        };
        posted.entry(key.clone()).or_insert(PostedAlert { state, is_delivered: false });
    }
    if !client.start_round() {
        return false;
    }
    for (key, PostedAlert { state, is_delivered }) in posted.iter_mut() {
        let is_firing = firing.contains_key(key);
        state.resolved_at = (!is_firing).then(|| state.resolved_at.unwrap_or(now));
        if is_firing != *is_delivered
            && client.is_ready()
            && client.post(describe(&key.1, state)).await
        {
            *is_delivered = is_firing;
        }
    }
    client.end_round()
}

fn describe(labels: &AlertLabels, state: &AlertState) -> WebhookMessage {
    let (status, title) = match state.resolved_at {
        Some(_) => ("resolved", "The alert has ended"),
        None => ("firing", "New alert"),
    };
    let id = clew_ring::hash::hash(state.starts_at.0, json!(labels).to_string().as_bytes());
    let key = format!("{id:016x}-{status}");
    let annotation = |name: &str| state.annotations[name].as_str();
    let [summary, description] =
        ["summary", "description"].map(|name| annotation(name).unwrap_or_default());
    WebhookMessage {
        json: json!({
            "version": 1,
            "key": key,
            "slo": labels.get("slo"),
            "event": format!("slo_{status}"),
            "status": status,
            "time": format_rfc3339(state.resolved_at.unwrap_or(state.starts_at)),
            "headline": summary,
            "impact": description,
            "link": annotation("diagnosis"),
            "labels": labels,
        }),
        key,
        headline: format!("{title}: {summary}"),
        details: description.to_owned(),
        labels: labels.clone(),
        link: ("Diagnose it", annotation("diagnosis").map(str::to_owned)),
    }
}
