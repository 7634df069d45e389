//! What is said about an event of an incident: as an alert, or to a webhook.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_api::receivers::ReceiverKind;
use clew_api::variant_name;
use clew_diagnose::encode::time;
use clew_incident::{FaultAlert, Incident, IncidentEvent, IncidentEventKind, IncidentNotification};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_rollup::Minute;
use serde_json::{Value, json};

use super::alert::{AlertLabels, AlertState, complete_labels};
use super::delivery::{AlertKeys, IncidentDelivery};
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

fn takes(receiver: &ReceiverConfig, tenant: &TenantId, alert: &FaultAlert) -> bool {
    let (environments, owner) = (&[alert.environment.as_str()], alert.owner.as_deref());
    receiver.takes(NotificationRoute { tenant, environments, owner, severity: alert.severity })
}

impl Ruler {
    /// Whether there are receivers, but none of them takes an alert that is not muted.
    pub fn is_unrouted(&self, tenant: &TenantId, alert: &FaultAlert) -> bool {
        let receivers = self.config.incidents.all_receivers();
        !alert.is_muted
            && !receivers.is_empty()
            && !receivers.iter().any(|of| takes(of, tenant, alert))
    }
}

/// The events in which an alert with the same labels has last fired.
struct AlertRun<'a> {
    alert: &'a FaultAlert,
    first: &'a IncidentEvent,
    /// Its position in the timeline.
    last: usize,
}

impl IncidentMessages<'_> {
    pub(super) fn takes(self, alert: &FaultAlert) -> bool {
        takes(self.receiver, self.tenant, alert)
    }

    /// The same in every attempt, on every node.
    fn idempotency_key(self, sequence: u32) -> String {
        format!("{}-{sequence}", self.incident.id)
    }

    /// One alert for each service with a fault. Its labels stay the same, so a silence in Alertmanager
    /// holds until the severity changes. It follows from the timeline alone, so a failover changes nothing.
    pub(super) fn to_alerts(self, now: UnixNanos) -> Vec<Value> {
        let (timeline, mut runs) = (&self.incident.timeline, BTreeMap::<_, AlertRun<'_>>::new());
        for (position, event) in timeline.iter().enumerate() {
            for alert in event.alerts.iter().filter(|alert| !alert.is_muted && self.takes(alert)) {
                let mut labels = self.labels(alert);
                labels.insert("sequence".to_owned(), alert.first_sequence.to_string());
                let going_on = runs.get(&labels).filter(|run| run.last + 1 >= position);
                let first = going_on.map_or(event, |run| run.first);
                runs.insert(labels, AlertRun { alert, first, last: position });
            }
        }
        let encode = |(labels, AlertRun { alert, first, last }): (AlertLabels, AlertRun<'_>)| {
            let next = timeline.get(last + 1);
            let latest = next.unwrap_or(&timeline[last]);
            let description = format!("{}. {}.", title(latest.kind), self.impact());
            let mut annotations = json!({
                "summary": neutralize_markup(&self.describe(latest, alert).1),
                "description": neutralize_markup(&description),
            });
            if let Some(link) = self.link() {
                annotations["link"] = link.into();
            }
            if let Some(link) = self.spans_link(alert) {
                annotations["spans"] = link.into();
            }
            let starts_at = match first.kind {
                IncidentEventKind::Opened => start_of(self.incident.onset),
                _ => UnixNanos::from_seconds(first.at),
            };
            let resolved_at = next.map(|next| UnixNanos::from_seconds(next.at));
            let state = AlertState { starts_at, resolved_at, annotations };
            state.is_repeated(now).then(|| state.to_json(&labels, "link", now))
        };
        runs.into_iter().filter_map(encode).collect()
    }

    fn to_json(
        self,
        IncidentNotification { event, kind, alert }: IncidentNotification<'_>,
    ) -> Value {
        let Incident { id, onset, end, requests_hit, endpoints, slos, partial, .. } = self.incident;
        let (headline, verdict) = self.describe(event, alert);
        let end = end.or_else(|| self.incident.fault_of(alert)?.end).filter(|_| kind.is_end());
        let faults = event.alerts.iter().filter(|of| !of.is_muted && self.takes(of));
        let faults = faults
            .map(|of| json!({"headline": self.describe(event, of).0, "labels": self.labels(of)}));
        json!({
            "version": 1,
            "key": self.idempotency_key(event.sequence),
            "incident": id.to_string(),
            "event": variant_name(kind),
            "status": if kind.is_end() { "resolved" } else { "firing" },
            "time": format_rfc3339(UnixNanos::from_seconds(event.at)),
            "onset": time(*onset),
            "end": end.map(time),
            "headline": headline,
            "verdict": verdict,
            "impact": self.impact(),
            "link": self.link(),
            "spans_link": self.spans_link(alert),
            "labels": self.labels(alert),
            "faults": Vec::from_iter(faults),
            "requests_hit": requests_hit,
            "endpoints": endpoints,
            "slos": slos,
            "partial": partial,
        })
    }

    /// `keys` names the alert that it is about.
    pub(super) fn to_webhook(
        self,
        notification: IncidentNotification<'_>,
        keys: AlertKeys,
    ) -> WebhookMessage {
        let IncidentNotification { event, kind, alert } = notification;
        let (headline, verdict) = self.describe(event, alert);
        let is_elsewhere = |of: &&FaultAlert| !of.is_muted && self.takes(of) && *of != alert;
        let others = event.alerts.iter().filter(is_elsewhere).take(NAMES_MAX);
        let others = others.map(|other| format!(". Also: {}", self.describe(event, other).0));
        WebhookMessage {
            json: self.to_json(notification),
            headline: format!("{}: {headline}", title(kind)),
            details: format!("{verdict}. {}{}", self.impact(), String::from_iter(others)),
            labels: self.labels(alert),
            link: ("Open the incident", self.link()),
            severity: alert.severity,
            is_resolved: kind.is_end(),
            alert_key: self.idempotency_key(keys.current),
            replaces: keys.replaced.map(|sequence| self.idempotency_key(sequence)),
            key: self.idempotency_key(event.sequence),
        }
    }

    /// Release 0.5 also sent tickets to PagerDuty. If the receiver no longer takes them, no
    /// notification of their end would follow.
    pub(super) fn resolve_abandoned_ticket(
        self,
        delivered: IncidentDelivery,
    ) -> Option<WebhookMessage> {
        let IncidentDelivery { sequence, alert_sequence } = delivered;
        let is_abandoned = self.receiver.kind() == ReceiverKind::PagerDuty
            && sequence > 0
            && alert_sequence.is_none()
            && self.incident.delivered_severity(sequence, |of| self.takes(of)).is_none();
        is_abandoned.then(|| WebhookMessage::resolution(self.idempotency_key(sequence)))
    }

    fn labels(self, alert: &FaultAlert) -> AlertLabels {
        let id = self.incident.id.to_string();
        let own = [
            ("alertname", "ServiceIncident"),
            ("severity", &variant_name(alert.severity)),
            ("owner", alert.owner.as_deref().unwrap_or_default()),
            ("incident", id.as_str()),
            ("service", alert.service.as_str()),
            ("namespace", alert.namespace.as_str()),
            ("environment", alert.environment.as_str()),
        ];
        complete_labels(self.config, self.tenant, &own)
    }

    fn link(self) -> Option<String> {
        ui_link(self.config, self.tenant, &format!("incidents/{}", self.incident.id), &[])
    }

    /// A link to the spans that the cause of an alert affects.
    fn spans_link(self, alert: &FaultAlert) -> Option<String> {
        let fault = self.incident.fault_of(alert)?;
        let cause = self.incident.causes.first().filter(|_| self.incident.leads(fault))?;
        let spans = cause.spans.as_ref()?;
        spans.link(|page, parameters| ui_link(self.config, self.tenant, page, parameters))
    }

    /// The headline and the verdict of an alert at an event. Only those of the incident's present first
    /// cause have details from spans, such as the message of an exception.
    fn describe(self, event: &IncidentEvent, alert: &FaultAlert) -> (String, String) {
        let (incident, fault) = (self.incident, self.incident.fault_of(alert));
        let later = incident.timeline.iter().filter(|of| of.sequence > event.sequence);
        let is_current = later.map(|of| &of.alerts).all(|alerts| alerts.contains(alert));
        match fault {
            Some(fault) if is_current && incident.leads(fault) && !fault.is_silence() => {
                (incident.headline(), incident.verdict.clone())
            }
            Some(fault) if is_current || fault.is_silence() || event.service != alert.service => {
                (fault.description.headline.clone(), fault.description.verdict.clone())
            }
            _ => (clew_diagnose::headline_of(&event.verdict), event.verdict.clone()),
        }
    }

    fn impact(self) -> String {
        let Incident { onset, end, requests_hit, endpoints, causes, slos, partial, .. } =
            self.incident;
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

const fn title(kind: IncidentEventKind) -> &'static str {
    match kind {
        IncidentEventKind::Opened => "New incident",
        IncidentEventKind::CauseChanged => "The incident has changed",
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
    use clew_api::incidents::AlertSeverity::{self, Page, Ticket};
    use clew_incident::{FaultDescription, TrackedFault, TriagePolicy};

    use super::*;
    use crate::notify::pagerduty::to_events;

    fn fault((service, severity): (&str, AlertSeverity)) -> TrackedFault {
        let description = FaultDescription { service: service.to_owned(), ..Default::default() };
        TrackedFault { description, burns_slo: severity == Page, ..TrackedFault::default() }
    }

    #[test]
    fn a_ticket_that_release_0_5_sent_to_pagerduty_is_resolved_once() {
        let (config, tenant) = (RulerConfig::default(), TenantId::single());
        // The incident's severity, those of the receiver, and what is stored of the delivery.
        for (severity, severities, sequence, alert_sequence, is_resolved) in [
            (Ticket, vec![], 1, None, true),
            (Ticket, vec![], 1, Some(1), false),
            (Ticket, vec![], 0, None, false),
            (Ticket, vec![Page, Ticket], 1, None, false),
            (Page, vec![], 1, None, false),
        ] {
            let faults = vec![fault(("cart", severity))];
            let mut incident = Incident { onset: 8, faults, ..Incident::default() };
            incident.triage(TriagePolicy::default(), start_of(10));
            let receiver = ReceiverConfig {
                pagerduty_routing_key_file: "key".to_owned(),
                severities,
                ..ReceiverConfig::default()
            };
            let messages = IncidentMessages {
                config: &config,
                receiver: &receiver,
                tenant: &tenant,
                incident: &incident,
            };
            let delivered = IncidentDelivery { sequence, alert_sequence };
            let found = messages.resolve_abandoned_ticket(delivered).map(|of| to_events(&of, "a"));
            let key = format!("{}-1", incident.id);
            let event = json!({"routing_key": "a", "event_action": "resolve", "dedup_key": key});
            assert_eq!(found, is_resolved.then_some(vec![event]), "{severity:?} {delivered:?}");
        }
    }

    #[test]
    fn an_alert_keeps_its_labels_and_is_repeated_for_five_minutes_after_its_end() {
        let config = RulerConfig::default();
        let mut incident = Incident { onset: 8, ..Incident::default() };
        // The open faults. Then the service and sequence of each alert, and the minutes of its start and end.
        for (minute, open, expected) in [
            (10, vec![("cart", Page)], vec![("cart", 1, 8, 15)]),
            (
                12,
                vec![("cart", Page), ("mail", Ticket)],
                vec![("cart", 1, 8, 17), ("mail", 2, 12, 17)],
            ),
            (20, vec![("mail", Ticket)], vec![("cart", 1, 8, 20), ("mail", 2, 12, 25)]),
            (26, vec![], vec![("mail", 2, 12, 26)]),
            (32, vec![("cart", Page)], vec![("cart", 1, 32, 37)]),
        ] {
            incident.faults = Vec::from_iter(open.into_iter().map(fault));
            incident.triage(TriagePolicy::default(), start_of(minute));
            let messages = IncidentMessages {
                config: &config,
                receiver: &ReceiverConfig::default(),
                tenant: &TenantId::single(),
                incident: &incident,
            };
            let found = messages.to_alerts(start_of(minute)).into_iter().map(|of| {
                json!([
                    of["labels"]["service"],
                    of["labels"]["sequence"],
                    of["startsAt"],
                    of["endsAt"]
                ])
            });
            let expected =
                expected.into_iter().map(|(service, sequence, start, end): (_, u32, _, _)| {
                    json!([service, sequence.to_string(), time(start), time(end)])
                });
            assert_eq!(Vec::from_iter(found), Vec::from_iter(expected), "{minute}");
        }
    }
}
