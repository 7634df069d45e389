//! Posts messages to a webhook, and pauses after failures.

use std::cmp::Reverse;
use std::time::Duration;

use clew_api::incidents::AlertSeverity;
use clew_api::receivers::ReceiverKind;
use http::{HeaderValue, StatusCode};
use serde_json::{Value, json};

use super::alert::AlertLabels;
use super::text::{break_links, escape_slack, neutralize_markup};
use super::{pagerduty, teams};
use crate::config::ReceiverConfig;
use crate::ruler::Ruler;

/// The pause after a failure doubles from the first of these to the second.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// PagerDuty asks for a pause of minutes after a 429, but does not say so in the response.
const PAGERDUTY_THROTTLE_PAUSE: Duration = Duration::from_secs(120);

/// A round starts no request after this time, so that the lease is renewed.
const ROUND_DURATION: Duration = Duration::from_secs(10);

/// Shorter parts of a URL are no secrets, and hiding them would garble messages.
const SECRET_BYTES_MIN: usize = 4;

/// Slack takes 3,000 characters in a section, and an escaped one takes up to five.
const LINE_CHARS_MAX: usize = 600;

/// A message in all formats.
#[derive(Default)]
pub(crate) struct WebhookMessage {
    /// The same in every attempt.
    pub(crate) key: String,
    pub(crate) json: Value,
    pub(crate) headline: String,
    pub(crate) details: String,
    pub(crate) labels: AlertLabels,
    /// Its label, and its address if that is known.
    pub(crate) link: (&'static str, Option<String>),
    pub(crate) severity: AlertSeverity,
    pub(crate) is_resolved: bool,
    /// The alert that it triggers or resolves: PagerDuty's `dedup_key`.
    pub(crate) alert_key: String,
    /// The key of an earlier alert, which is resolved after this one has been triggered.
    pub(crate) replaces: Option<String>,
}

impl WebhookMessage {
    /// Only for PagerDuty, which needs no text to resolve an alert.
    pub(super) fn resolution(alert_key: String) -> WebhookMessage {
        WebhookMessage {
            key: format!("{alert_key}-resolved"),
            is_resolved: true,
            alert_key,
            ..WebhookMessage::default()
        }
    }

    /// The headline, the details and the labels, for a chat program.
    pub(super) fn to_lines(&self) -> [String; 3] {
        let labels = self.labels.iter().filter(|(name, _)| name.as_str() != "alertname");
        let labels = Vec::from_iter(labels.map(|(name, value)| format!("{name}: {value}")));
        [&self.headline, &self.details, &labels.join(" · ")]
            .map(|line| line.chars().take(LINE_CHARS_MAX).collect())
    }

    /// Slack shows the blocks. `text` is for its push notifications, and for programs that accept
    /// Slack's format but read Markdown.
    fn into_slack(self) -> Value {
        let lines = self.to_lines();
        let (mut blocks, mut text) = (Vec::new(), Vec::new());
        for line in &lines {
            let plain = escape_slack(&break_links(line));
            let plain = json!({"type": "plain_text", "text": plain, "emoji": false});
            blocks.push(json!({"type": "section", "text": plain}));
            text.push(escape_slack(&neutralize_markup(line)));
        }
        if let (label, Some(link)) = self.link {
            let link = escape_slack(&link);
            let markup = json!({"type": "mrkdwn", "text": format!("<{link}|{label}>")});
            blocks.push(json!({"type": "section", "text": markup}));
            text.push(link);
        }
        json!({"text": text.join("\n"), "blocks": blocks, "mrkdwn": false, "unfurl_links": false})
    }
}

pub(crate) struct WebhookClient<'a> {
    ruler: &'a Ruler,
    receiver: &'a ReceiverConfig,
    backoff: Duration,
    /// On the monotonic clock, like `round_end`.
    retry_at: Duration,
    round_end: Duration,
    /// The last one of this round.
    failure: Option<DeliveryFailure>,
}

struct DeliveryFailure {
    reason: String,
    /// Whether the receiver may still accept other messages.
    is_refusal: bool,
    /// Whether the receiver will never accept this message.
    is_final: bool,
    retry_after: Option<Duration>,
}

impl From<String> for DeliveryFailure {
    fn from(reason: String) -> DeliveryFailure {
        DeliveryFailure { reason, is_refusal: false, is_final: false, retry_after: None }
    }
}

impl<'a> WebhookClient<'a> {
    pub(crate) fn new(ruler: &'a Ruler, receiver: &'a ReceiverConfig) -> Self {
        for result in ["sent", "failed"] {
            let labels = [receiver.name.as_str(), result];
            ruler.metrics.webhook_requests.with_label_values(&labels).inc_by(0);
        }
        let [backoff, retry_at, round_end] = [Duration::ZERO; 3];
        WebhookClient { ruler, receiver, backoff, retry_at, round_end, failure: None }
    }

    /// Returns `false` if the receiver has failed just now.
    pub(crate) fn start_round(&mut self) -> bool {
        let now = self.ruler.deps.clock.monotonic();
        self.round_end = now + ROUND_DURATION;
        now >= self.retry_at
    }

    /// Whether another request may start in this round.
    pub(crate) fn is_ready(&self) -> bool {
        self.ruler.deps.clock.monotonic() < self.round_end
            && self.failure.as_ref().is_none_or(|failure| failure.is_refusal)
    }

    /// Returns `false` if the message has to be posted again.
    pub(crate) async fn post(&mut self, message: WebhookMessage) -> bool {
        let failure = self.try_post(message).await.err();
        let result = if failure.is_none() { "sent" } else { "failed" };
        let labels = [self.receiver.name.as_str(), result];
        self.ruler.metrics.webhook_requests.with_label_values(&labels).inc();
        match failure {
            None => true,
            Some(DeliveryFailure { reason, is_final: true, .. }) => {
                tracing::warn!(
                    receiver = self.receiver.name,
                    reason,
                    "cannot notify a webhook, and will not retry"
                );
                true
            }
            Some(failure) => {
                self.failure = Some(failure);
                false
            }
        }
    }

    /// Posts a message outside of the rounds, and returns why that failed.
    pub(super) async fn post_once(&self, message: WebhookMessage) -> Result<(), String> {
        self.try_post(message).await.map_err(|failure| failure.reason)
    }

    async fn try_post(&self, message: WebhookMessage) -> Result<(), DeliveryFailure> {
        let WebhookClient { ruler, receiver, .. } = *self;
        let mut headers = receiver.read_headers(&ruler.config.version, None)?;
        if let Ok(key) = HeaderValue::try_from(&message.key) {
            headers.insert("idempotency-key", key);
        }
        let secret = receiver.read_destination()?;
        // A secret that was made from a file ends with a line break.
        let secret = secret.reveal().trim();
        if secret.is_empty() {
            return Err("the file with its URL or key is empty".to_owned().into());
        }
        let (url, bodies) = match receiver.kind() {
            ReceiverKind::PagerDuty => {
                (receiver.pagerduty_url(), pagerduty::to_events(&message, secret))
            }
            ReceiverKind::Slack => (secret, vec![message.into_slack()]),
            ReceiverKind::Teams => (secret, vec![teams::to_card(&message)]),
            ReceiverKind::Webhook | ReceiverKind::Alertmanager => (secret, vec![message.json]),
        };
        let hide = |reason: String| hide_url(reason.replace(secret, "***"), url);
        for body in bodies {
            let body = body.to_string().into();
            let response = ruler.post_json(url, headers.clone(), body).await.map_err(hide)?;
            if !response.status.is_success() {
                let is_pagerduty = receiver.kind() == ReceiverKind::PagerDuty;
                let is_throttled = is_pagerduty && response.status == StatusCode::TOO_MANY_REQUESTS;
                let pause = is_throttled.then_some(PAGERDUTY_THROTTLE_PAUSE);
                return Err(DeliveryFailure {
                    reason: hide(format!("{}: {}", response.status, response.text)),
                    is_refusal: !response.is_temporary(),
                    is_final: is_pagerduty && response.status == StatusCode::BAD_REQUEST,
                    retry_after: response.retry_after.or(pause),
                });
            }
        }
        Ok(())
    }

    /// Returns whether all requests of the round have succeeded.
    pub(crate) fn end_round(&mut self) -> bool {
        let Some(DeliveryFailure { reason, retry_after, .. }) = self.failure.take() else {
            self.backoff = Duration::ZERO;
            return true;
        };
        tracing::warn!(
            receiver = self.receiver.name,
            reason,
            "cannot notify a webhook, and will retry"
        );
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        let pause = retry_after.unwrap_or_default().clamp(self.backoff, RETRY_AFTER_MAX);
        self.retry_at = self.ruler.deps.clock.monotonic() + pause;
        false
    }
}

/// The token of a webhook may be in any part of its URL, which errors and responses repeat.
pub(super) fn hide_url(text: String, url: &str) -> String {
    let parts = url.split(|c: char| !c.is_ascii_alphanumeric()).skip(1);
    let mut parts = Vec::from_iter(parts.filter(|part| part.len() >= SECRET_BYTES_MIN));
    parts.sort_by_key(|part| Reverse(part.len()));
    parts.into_iter().fold(text, |text, part| text.replace(part, "***"))
}
