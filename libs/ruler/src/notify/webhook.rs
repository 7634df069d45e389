//! Posts the events of incidents to a webhook: at least once, and in order within an incident.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use clew_config::Secret;
use clew_incident::{Incident, IncidentEvent, IncidentId};
use clew_model::TenantId;
use http::{HeaderMap, HeaderValue};

use super::message::{IncidentMessages, load_texts};
use crate::http_client::{HttpClient, post_json, request_headers};
use crate::ruler::Ruler;

/// The pause after a failure doubles from the first of these to the second.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// A round starts no request after this time, so that the lease is renewed.
const ROUND_DURATION: Duration = Duration::from_secs(10);

/// Shorter parts of a URL are no secrets, and hiding them would garble messages.
const SECRET_BYTES_MIN: usize = 4;

#[derive(Debug, Clone, Copy)]
pub(super) enum WebhookFormat {
    Json,
    Slack,
}

pub(super) struct WebhookSender<'a> {
    ruler: &'a Ruler,
    http_client: &'a dyn HttpClient,
    format: WebhookFormat,
    /// Its name in metrics and logs, and in the stored deliveries of an incident.
    receiver: &'static str,
    url: &'a Secret,
    headers: HeaderMap,
    /// Deliveries that the stored incidents do not show yet.
    unstored: BTreeMap<(TenantId, IncidentId), u32>,
    backoff: Duration,
    /// On the monotonic clock.
    retry_at: Duration,
}

struct DeliveryFailure {
    reason: String,
    /// Whether the receiver may still accept other messages.
    is_refusal: bool,
    retry_after: Option<Duration>,
}

impl<'a> WebhookSender<'a> {
    /// `None` unless a webhook with this format is configured.
    pub(super) fn new(
        ruler: &'a Ruler,
        http_client: &'a dyn HttpClient,
        format: WebhookFormat,
    ) -> Option<Self> {
        let (config, no_headers) = (&ruler.config.incidents, BTreeMap::new());
        let (receiver, url, headers) = match format {
            WebhookFormat::Json => ("webhook", &config.webhook_url, &config.webhook_headers),
            WebhookFormat::Slack => ("slack", &config.slack_url, &no_headers),
        };
        (!url.reveal().is_empty()).then(|| WebhookSender {
            ruler,
            http_client,
            format,
            receiver,
            url,
            headers: request_headers(headers, &ruler.config.version, None),
            unstored: BTreeMap::new(),
            backoff: Duration::ZERO,
            retry_at: Duration::ZERO,
        })
    }

    /// Posts the events that the receiver lacks, unless it has failed just now.
    pub(super) async fn send(&mut self, incidents: &[(TenantId, Incident)]) {
        let (ruler, receiver) = (self.ruler, self.receiver);
        let clock = &ruler.deps.clock;
        if clock.monotonic() < self.retry_at {
            return;
        }
        self.unstored.retain(|(tenant, id), sequence| {
            incidents.iter().any(|(of, incident)| {
                (of, incident.id) == (tenant, *id)
                    && stored_sequence(incident, receiver) < *sequence
            })
        });
        let (start, mut last_failure) = (clock.monotonic(), None);
        for (tenant, incident) in incidents {
            if clock.monotonic() < start + ROUND_DURATION
                && stored_sequence(incident, receiver) < incident.sequence()
                && let Err(failure) = Box::pin(self.send_events(tenant, incident, start)).await
                && !last_failure.insert(failure).is_refusal
            {
                break;
            }
        }
        let Some(DeliveryFailure { reason, retry_after, .. }) = last_failure else {
            self.backoff = Duration::ZERO;
            return;
        };
        let reason = hide_url(reason, self.url.reveal());
        tracing::warn!(receiver, reason, "cannot notify a webhook of an incident, and will retry");
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        let pause = retry_after.unwrap_or_default().clamp(self.backoff, RETRY_AFTER_MAX);
        self.retry_at = clock.monotonic() + pause;
    }

    async fn send_events(
        &mut self,
        tenant: &TenantId,
        incident: &Incident,
        round_start: Duration,
    ) -> Result<(), DeliveryFailure> {
        let (ruler, receiver, key) = (self.ruler, self.receiver, (tenant.clone(), incident.id));
        let incident = &load_texts(ruler, tenant, incident, round_start).await;
        let messages = IncidentMessages { config: &ruler.config, tenant, incident };
        for event in &incident.timeline {
            let sequence = event.sequence;
            if sequence <= stored_sequence(incident, receiver) {
                continue;
            }
            if self.unstored.get(&key).is_none_or(|delivered| *delivered < sequence) {
                let posted = self.post(messages, event).await;
                let result = if posted.is_ok() { "sent" } else { "failed" };
                ruler.metrics.webhook_requests.with_label_values(&[receiver, result]).inc();
                posted?;
                self.unstored.insert(key.clone(), sequence);
            }
            let record = |stored: &mut Incident| {
                let delivered = stored.deliveries.entry(receiver.to_owned()).or_default();
                *delivered = sequence.max(*delivered);
            };
            if let Err(error) = ruler.update_incident(tenant, incident.id, record).await {
                tracing::info!(receiver, reason = %error.message, "cannot store a delivery yet");
            }
            if ruler.deps.clock.monotonic() >= round_start + ROUND_DURATION {
                break;
            }
        }
        Ok(())
    }

    async fn post(
        &self,
        messages: IncidentMessages<'_>,
        event: &IncidentEvent,
    ) -> Result<(), DeliveryFailure> {
        let body = match self.format {
            WebhookFormat::Json => messages.to_json(event),
            WebhookFormat::Slack => messages.to_slack(event),
        };
        let mut headers = self.headers.clone();
        if let Ok(key) = HeaderValue::try_from(messages.idempotency_key(event)) {
            headers.insert("idempotency-key", key);
        }
        let (clock, url) = (&self.ruler.deps.clock, self.url.reveal().trim());
        match post_json(self.http_client, clock, url, headers, body.to_string().into()).await {
            Ok(response) if response.status.is_success() => Ok(()),
            Ok(response) => Err(DeliveryFailure {
                reason: format!("{}: {}", response.status, response.text),
                is_refusal: !response.is_temporary(),
                retry_after: response.retry_after,
            }),
            Err(reason) => Err(DeliveryFailure { reason, is_refusal: false, retry_after: None }),
        }
    }
}

/// The last event of an incident that a receiver is known to have.
fn stored_sequence(incident: &Incident, receiver: &str) -> u32 {
    incident.deliveries.get(receiver).copied().unwrap_or(0)
}

/// The token of a webhook may be in any part of its URL, which errors and responses repeat.
fn hide_url(text: String, url: &str) -> String {
    let parts = url.split(|c: char| !c.is_ascii_alphanumeric()).skip(1);
    let mut parts = Vec::from_iter(parts.filter(|part| part.len() >= SECRET_BYTES_MIN));
    parts.sort_by_key(|part| Reverse(part.len()));
    parts.into_iter().fold(text, |text, part| text.replace(part, "***"))
}
