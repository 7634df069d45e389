//! What is said about an event of an incident: as an alert, or to a webhook.

use std::time::Duration;

use clew_api::incidents::AlertSeverity;
use clew_api::variant_name;
use clew_incident::{Incident, IncidentEvent, IncidentEventKind};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::Minute;
use serde_json::{Value, json};

use super::alert::{AlertLabels, AlertState, complete_labels};
use super::receiver::NotificationRoute;
use super::text::{neutralize_markup, ui_link};
use super::webhook::WebhookMessage;
use crate::config::{ReceiverConfig, RulerConfig};
use crate::ruler::Ruler;

/// How long a round waits for the texts of its incidents.
const TEXTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of endpoints, and of SLOs, that the impact names.
const NAMES_MAX: usize = 3;

/// The messages about one incident for one receiver.
#[derive(Clone, Copy)]
pub(super) struct IncidentMessages<'a> {
    pub(super) config: &'a RulerConfig,
    pub(super) receiver: &'a ReceiverConfig,
    pub(super) tenant: &'a TenantId,
    pub(super) incident: &'a Incident,
}

impl IncidentMessages<'_> {
    pub(super) fn is_wanted(self, IncidentEvent { owner, severity, .. }: &IncidentEvent) -> bool {
        self.incident.environments().any(|environment| {
            let tenant = self.tenant;
            self.receiver.takes(NotificationRoute {
                tenant,
                environment,
                owner,
                severity: *severity,
            })
        })
    }

    /// The same in every attempt, on every node.
    fn idempotency_key(self, event: &IncidentEvent) -> String {
        format!("{}-{}", self.incident.id, event.sequence)
    }

    /// Alertmanager notifies nobody of changed annotations. So each cause is an alert of its own,
    /// which the next event resolves. It follows from the timeline alone, so a failover changes
    /// nothing.
    pub(super) fn to_alerts(self, now: UnixNanos) -> Vec<Value> {
        let timeline = &self.incident.timeline;
        let alert = |(position, event): (usize, &IncidentEvent)| {
            let next = timeline.get(position + 1);
            let latest = next.filter(|next| next.kind.is_end()).unwrap_or(event);
            let description = format!("{}. {}.", title(next.unwrap_or(event)), self.impact());
            let mut annotations = json!({
                "summary": neutralize_markup(self.verdict(latest)),
                "description": neutralize_markup(&description),
            });
            if let Some(link) = self.link() {
                annotations["link"] = link.into();
            }
            let starts_at = match event.kind {
                IncidentEventKind::Opened => start_of(self.incident.onset),
                _ => UnixNanos::from_seconds(event.at),
            };
            let resolved_at = next.map(|next| UnixNanos::from_seconds(next.at));
            let state = AlertState { starts_at, resolved_at, annotations };
            let mut labels = self.labels(event);
            labels.insert("sequence".to_owned(), event.sequence.to_string());
            state.is_repeated(now).then(|| state.to_json(&labels, "link", now))
        };
        let fires = |event: &IncidentEvent| {
            !event.kind.is_end() && !event.is_muted && self.is_wanted(event)
        };
        timeline.iter().enumerate().filter(|(_, event)| fires(event)).filter_map(alert).collect()
    }

    fn to_json(self, event: &IncidentEvent) -> Value {
        let Incident { id, onset, end, requests_hit, endpoints, slos, partial, .. } = self.incident;
        json!({
            "version": 1,
            "key": self.idempotency_key(event),
            "incident": id.to_string(),
            "event": variant_name(event.kind),
            "status": if event.kind.is_end() { "resolved" } else { "firing" },
            "time": format_rfc3339(UnixNanos::from_seconds(event.at)),
            "onset": format_rfc3339(start_of(*onset)),
            "end": end.filter(|_| event.kind.is_end()).map(|end| format_rfc3339(start_of(end))),
            "headline": self.headline(event),
            "verdict": self.verdict(event),
            "impact": self.impact(),
            "link": self.link(),
            "labels": self.labels(event),
            "requests_hit": requests_hit,
            "endpoints": endpoints,
            "slos": slos,
            "partial": partial,
        })
    }

    pub(super) fn to_webhook(self, event: &IncidentEvent) -> WebhookMessage {
        WebhookMessage {
            key: self.idempotency_key(event),
            json: self.to_json(event),
            headline: format!("{}: {}", title(event), self.headline(event)),
            details: format!("{}. {}", self.verdict(event), self.impact()),
            labels: self.labels(event),
            link: ("Open the incident", self.link()),
        }
    }

    fn labels(self, event: &IncidentEvent) -> AlertLabels {
        let id = self.incident.id.to_string();
        let (severity, owner) = match self.receiver.has_plain_labels {
            true => (AlertSeverity::Page, ""),
            false => (event.severity, event.owner.as_str()),
        };
        let own = [
            ("alertname", "ServiceIncident"),
            ("severity", &variant_name(severity)),
            ("owner", owner),
            ("incident", id.as_str()),
            ("service", event.service.as_str()),
            ("namespace", event.namespace.as_str()),
            ("environment", self.incident.environment.as_str()),
        ];
        complete_labels(self.config, self.tenant, &own)
    }

    fn link(self) -> Option<String> {
        ui_link(self.config, self.tenant, &format!("incidents/{}", self.incident.id), &[])
    }

    /// Only the current verdict has details from spans, such as the message of an exception.
    fn verdict<'a>(&'a self, event: &'a IncidentEvent) -> &'a str {
        let is_latest = self.incident.sequence() == event.sequence;
        if is_latest { &self.incident.verdict } else { &event.verdict }
    }

    fn headline(self, event: &IncidentEvent) -> String {
        match self.incident.sequence() == event.sequence {
            true => self.incident.headline(),
            false => clew_diagnose::headline_of(&event.verdict),
        }
    }

    fn impact(self) -> String {
        let Incident { onset, end, requests_hit, endpoints, causes, slos, partial, .. } =
            self.incident;
        let time = |minute: Minute| format_rfc3339(start_of(minute));
        let period = match end {
            Some(end) => format!("from {} to {}", time(*onset), time(*end)),
            None => format!("since {}", time(*onset)),
        };
        let mut impact = match self.incident.is_silence() {
            true => format!("Spans are missing {period}"),
            false => format!("About {requests_hit} requests were hit {period}"),
        };
        if let Some(frame) = causes.first().and_then(|lead| lead.frame.as_ref()) {
            impact += &format!(". The failure begins at {frame}");
        }
        let endpoints = Vec::from_iter(endpoints.iter().map(ToString::to_string));
        for (label, names) in [("Endpoints", &endpoints), ("SLOs", slos)] {
            let (named, rest) = names.split_at(names.len().min(NAMES_MAX));
            if !named.is_empty() {
                let more = if rest.is_empty() { "" } else { " and others" };
                impact += &format!(". {label}: {}{more}", named.join("; "));
            }
        }
        if *partial {
            impact += ". Some spans could not be read";
        }
        impact
    }
}

/// Adds the texts from spans, which are in the bucket. If that is slow, the messages of a round that
/// began at the monotonic time `since` go without them.
pub(super) async fn load_texts(
    ruler: &Ruler,
    tenant: &TenantId,
    incident: &Incident,
    since: Duration,
) -> Incident {
    let clock = &ruler.deps.clock;
    let time_left = (since + TEXTS_TIMEOUT).saturating_sub(clock.monotonic());
    let loaded =
        clock.timeout(time_left, Box::pin(ruler.with_texts(tenant, incident.clone()))).await;
    loaded.unwrap_or_else(|| incident.clone())
}

const fn title(event: &IncidentEvent) -> &'static str {
    match event.kind {
        IncidentEventKind::Opened => "New incident",
        IncidentEventKind::CauseChanged => "The incident has a new cause",
        IncidentEventKind::Reopened => "The incident is back",
        IncidentEventKind::Ended => "The incident has ended",
        IncidentEventKind::Accepted => "The incident was accepted as the new normal",
        IncidentEventKind::Worsened => "The incident has got worse",
        IncidentEventKind::Muted => "The incident was muted",
        IncidentEventKind::Unmuted => "The incident is no longer muted",
    }
}

fn start_of(minute: Minute) -> UnixNanos {
    UnixNanos::from_seconds(u64::from(minute) * 60)
}

#[cfg(test)]
mod tests {
    use IncidentEventKind::{CauseChanged, Ended, Opened, Reopened};

    use super::*;

    #[test]
    fn one_alert_fires_at_a_time_and_resolved_ones_are_repeated_for_five_minutes() {
        let config = RulerConfig {
            multitenancy_enabled: false,
            slo: Default::default(),
            incidents: Default::default(),
            remote_write: Default::default(),
            version: String::new(),
        };
        let mut incident = Incident { onset: 8, ..Incident::default() };
        // The sequence of each alert, and the minutes of its start and end.
        for (minute, kind, expected) in [
            (10, Some(Opened), vec![(1, 8, 15)]),
            (12, Some(CauseChanged), vec![(1, 8, 12), (2, 12, 17)]),
            (20, Some(Ended), vec![(2, 12, 20)]),
            (26, None, vec![]),
            (30, Some(Reopened), vec![(4, 30, 35)]),
        ] {
            if let Some(kind) = kind {
                incident.record(kind, "", start_of(minute));
            }
            let messages = IncidentMessages {
                config: &config,
                receiver: &ReceiverConfig::default(),
                tenant: &TenantId::single(),
                incident: &incident,
            };
            let alerts = messages.to_alerts(start_of(minute));
            let found = alerts
                .iter()
                .map(|of| json!([of["labels"]["sequence"], of["startsAt"], of["endsAt"]]));
            let time = |minute| format_rfc3339(start_of(minute));
            let expected = expected.into_iter().map(|(sequence, start, end): (u32, _, _)| {
                json!([sequence.to_string(), time(start), time(end)])
            });
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{minute}");
        }
    }
}
