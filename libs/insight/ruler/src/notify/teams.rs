//! Messages as Adaptive Cards, for a Workflows webhook of Microsoft Teams.

use clew_api::incidents::AlertSeverity;
use serde_json::{Value, json};

use super::text::{break_links, neutralize_markup};
use super::webhook::WebhookMessage;

/// A `TextBlock` would read Markdown. A `TextRun` only expands dates such as `{{DATE(…)}}`.
fn text_run(text: &str) -> Value {
    json!({"type": "TextRun", "text": break_links(text).replace("{{", "{\u{200b}{")})
}

pub(super) fn to_card(message: &WebhookMessage) -> Value {
    let [headline, details, labels] = message.to_lines();
    // Push notifications show nothing of a card's body. Clients differ in the field that they use.
    let preview = neutralize_markup(&headline);
    let mut headline = text_run(&headline);
    headline["weight"] = json!("Bolder");
    headline["color"] = json!(match message.severity {
        _ if message.is_resolved => "Good",
        AlertSeverity::Page => "Attention",
        AlertSeverity::Ticket => "Warning",
    });
    let runs = [headline, text_run(&details), text_run(&labels)];
    let runs = runs.into_iter().filter(|run| run["text"] != "");
    let mut card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "fallbackText": preview,
        "speak": preview,
        "body": Vec::from_iter(runs.map(|run| json!({"type": "RichTextBlock", "inlines": [run]}))),
        "msteams": {"width": "Full"},
    });
    if let (label, Some(link)) = &message.link {
        card["actions"] = json!([{"type": "Action.OpenUrl", "title": label, "url": link}]);
    }
    let content_type = "application/vnd.microsoft.card.adaptive";
    json!({
        "type": "message",
        "summary": preview,
        "attachments": [{"contentType": content_type, "contentUrl": null, "content": card}],
    })
}
