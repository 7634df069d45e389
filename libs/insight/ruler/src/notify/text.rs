//! Links and texts for notifications. Whoever can send a span can choose its names and messages,
//! so these must not turn into mentions or links.

use clew_api::link::UiAddress;
use clew_model::TenantId;

use crate::config::RulerConfig;

/// The address of a page of the web UI, if the UI's own is known.
pub(crate) fn ui_link(
    config: &RulerConfig,
    tenant: &TenantId,
    page: &str,
    parameters: &[(&str, &str)],
) -> Option<String> {
    let url = Some(config.slo.ui_url.clone()).filter(|url| !url.is_empty())?;
    let tenant = config.multitenancy_enabled.then(|| tenant.as_str().to_owned());
    Some(UiAddress { url, tenant }.page(page, parameters))
}

/// One line without tags, links, code or mentions, for a reader whose markup is unknown: Alertmanager
/// passes annotations on to Slack, Teams or mail as they are. No escape works in all of them, so
/// characters are replaced with similar ones, or followed by a zero-width space.
pub(crate) fn neutralize_markup(text: &str) -> String {
    let replacements = [
        ("->", "→"),
        ("<", "‹"),
        (">", "›"),
        ("`", "'"),
        ("*", "∗"),
        ("](", "]\u{200b}("),
        ("@", "@\u{200b}"),
    ];
    let line = break_links(&text.replace(char::is_control, " "));
    replacements.iter().fold(line, |text, (markup, inert)| text.replace(markup, inert))
}

/// Keeps chat programs from making links of URLs, which they do even in plain text.
pub(super) fn break_links(text: &str) -> String {
    text.replace("://", ":\u{200b}//").replace("www.", "www\u{200b}.")
}

/// Escapes Slack's three control characters.
pub(super) fn escape_slack(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_is_neutralized_and_other_text_is_not() {
        let text = neutralize_markup("<!channel> @here [a](https://b.example)\n# `c` **d**");
        for markup in ["<", ">", "@here", "](", "://", "\n", "`", "*"] {
            assert!(!text.contains(markup), "{markup} in {text}");
        }
        let plain = "order_service: 5 % of GET /a/{id} fail (\"no [x]\")";
        assert_eq!(neutralize_markup(plain), plain);
    }
}
