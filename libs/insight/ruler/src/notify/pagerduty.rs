//! Messages as events of PagerDuty's Events API v2.

use clew_api::incidents::AlertSeverity;
use serde_json::{Value, json};

use super::text::neutralize_markup;
use super::webhook::WebhookMessage;

pub(super) const EVENTS_URL: &str = "https://events.pagerduty.com/v2/enqueue";

/// PagerDuty's limits.
const SUMMARY_BYTES_MAX: usize = 1_024;
const FIELD_BYTES_MAX: usize = 255;

/// Keeps an event far below PagerDuty's limit on its size.
const DETAILS_BYTES_MAX: usize = 8 << 10;

/// PagerDuty passes texts on to chat programs, so they must have no markup.
fn plain_text(text: &str, bytes_max: usize) -> String {
    let mut text = neutralize_markup(text);
    while text.len() > bytes_max {
        text.pop();
    }
    text
}

fn dedup_key(alert_key: &str) -> String {
    if alert_key.len() <= FIELD_BYTES_MAX {
        return alert_key.to_owned();
    }
    format!("{:016x}", clew_model::hash::hash(0, alert_key.as_bytes()))
}

/// The events to send, in this order. Repeating them does no harm.
pub(super) fn to_events(message: &WebhookMessage, routing_key: &str) -> Vec<Value> {
    let event = |action: &str, alert_key: &str| {
        let key = dedup_key(alert_key);
        json!({"routing_key": routing_key, "event_action": action, "dedup_key": key})
    };
    let mut own =
        event(if message.is_resolved { "resolve" } else { "trigger" }, &message.alert_key);
    if !message.is_resolved {
        let source = message.labels.get("service").map_or("Clew", String::as_str);
        own["client"] = json!("Clew");
        own["payload"] = json!({
            "summary": plain_text(&message.headline, SUMMARY_BYTES_MAX),
            "source": plain_text(source, FIELD_BYTES_MAX),
            "severity": match message.severity {
                AlertSeverity::Page => "critical",
                AlertSeverity::Ticket => "warning",
            },
            "custom_details": {
                "impact": plain_text(&message.details, DETAILS_BYTES_MAX),
                "labels": message.labels,
            },
        });
        if let (label, Some(link)) = &message.link {
            own["client_url"] = json!(link);
            own["links"] = json!([{"href": link, "text": label}]);
        }
    }
    let replaced = message.replaces.iter().filter(|key| **key != message.alert_key);
    std::iter::once(own).chain(replaced.map(|key| event("resolve", key))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_is_triggered_within_the_limits_before_its_predecessor_is_resolved() {
        let mut message = WebhookMessage {
            headline: "é".repeat(2_000),
            labels: [("service".to_owned(), "cart".to_owned())].into(),
            severity: AlertSeverity::Ticket,
            alert_key: "k".repeat(300),
            replaces: Some("old".to_owned()),
            ..WebhookMessage::default()
        };
        let [trigger, resolve] = <[Value; 2]>::try_from(to_events(&message, "key")).unwrap();
        assert_eq!(trigger["event_action"], "trigger");
        assert_eq!(trigger["payload"]["summary"], "é".repeat(512));
        assert_eq!(trigger["payload"]["severity"], "warning");
        assert_eq!(trigger["dedup_key"].as_str().unwrap().len(), 16);
        let resolved = |key: &Value| json!({"routing_key": "key", "event_action": "resolve", "dedup_key": key});
        assert_eq!(resolve, resolved(&json!("old")));

        (message.is_resolved, message.replaces) = (true, None);
        assert_eq!(to_events(&message, "key"), [resolved(&trigger["dedup_key"])]);
    }
}
