//! Checks the settings for remote write, for the receivers of notifications, and for mute rules.

use std::collections::BTreeSet;

use clew_api::receivers::ReceiverKind;
use clew_config::hide_password;
use clew_model::TenantId;
use clew_ruler::ReceiverConfig;
use clew_ruler::http_client::{TENANT_HEADER, parse_headers, sensitive_value};
use http::Uri;

use super::{QuerierBuildError, QuerierConfig, URL, require};

const HEADERS: &str = "HTTP headers such as {X-Scope-OrgID: team-a}";
const LABELS: &str = "label names of letters, digits and _, other than le and those that begin \
                      with a digit or __";

const RECEIVERS_MAX: usize = 100;
const RECEIVER_NAME_BYTES_MAX: usize = 40;
const MUTES_MAX: usize = 200;

/// What a receiver has to be instead, if it is invalid.
fn check_receiver(receiver: &ReceiverConfig) -> Result<(), &'static str> {
    let ReceiverConfig { name, alertmanagers, webhook_url, slack_url, headers, tenants, .. } =
        receiver;
    let is_name = (1..=RECEIVER_NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let secrets = [webhook_url, slack_url, &receiver.teams_url].map(|url| url.reveal().trim());
    let pagerduty_url = receiver.pagerduty_url.trim();
    let mut urls = secrets
        .into_iter()
        .chain([pagerduty_url])
        .filter(|url| !url.is_empty())
        .chain(alertmanagers.iter().map(String::as_str));
    let requirements = [
        (is_name, "a name of 1 to 40 letters, digits, - and _"),
        (
            receiver.destinations() == 1,
            "exactly one of alertmanagers, webhook_url, slack_url, teams_url and \
             pagerduty_routing_key, or of their forms with _file",
        ),
        (
            pagerduty_url.is_empty() || receiver.kind() == ReceiverKind::PagerDuty,
            "pagerduty_url only with pagerduty_routing_key or pagerduty_routing_key_file",
        ),
        (urls.all(is_http_url), URL),
        (parse_headers(headers).is_ok(), HEADERS),
        (tenants.iter().all(|tenant| TenantId::parse(tenant).is_ok()), "valid names of tenants"),
    ];
    requirements.into_iter().find(|(is_met, _)| !is_met).map_or(Ok(()), |(_, allowed)| Err(allowed))
}

impl QuerierConfig {
    pub(super) fn validate_receivers(&self) -> Result<(), QuerierBuildError> {
        let invalid = |key, value, allowed| QuerierBuildError::Setting { key, value, allowed };
        let (remote, slo, incidents) = (&self.remote_write, &self.slo, &self.incidents);
        for (key, headers) in [
            ("slo.alertmanager_headers", &slo.alertmanager_headers),
            ("incidents.alertmanager_headers", &incidents.alertmanager_headers),
            ("incidents.webhook_headers", &incidents.webhook_headers),
        ] {
            parse_headers(headers).map_err(|header| invalid(key, header, HEADERS))?;
        }
        if let Some(url) = incidents.alertmanagers.iter().find(|url| !is_http_url(url)) {
            return Err(invalid("incidents.alertmanagers", hide_password(url), URL));
        }
        for (key, url) in [
            ("incidents.webhook_url", incidents.webhook_url.reveal()),
            ("incidents.slack_url", incidents.slack_url.reveal()),
        ] {
            // A secret that was made from a file ends with a line break.
            require(url.is_empty() || is_http_url(url.trim()), key, "<secret>", URL)?;
        }
        let headers = parse_headers(&remote.headers)
            .map_err(|header| invalid("remote_write.headers", header, HEADERS))?;
        let authorization = sensitive_value(&remote.authorization);
        if authorization.is_none_or(|own| !own.is_empty() && headers.contains_key("authorization"))
        {
            let allowed = "one line of text, and no Authorization in remote_write.headers with it";
            return Err(invalid("remote_write.authorization", "<secret>".to_owned(), allowed));
        }
        let tenant_label = Some(&remote.tenant_label).filter(|name| !name.is_empty());
        let mut labels = (slo.external_labels.keys().map(|name| ("slo.external_labels", name)))
            .chain(remote.external_labels.keys().map(|name| ("remote_write.external_labels", name)))
            .chain(tenant_label.map(|name| ("remote_write.tenant_label", name)));
        if let Some((key, name)) = labels.find(|(_, name)| !is_label_name(name)) {
            return Err(invalid(key, format!("{name:?}"), LABELS));
        }
        let has_several_tenants = self.multitenancy_enabled && remote.tenants.len() > 1;
        if has_several_tenants && headers.contains_key(TENANT_HEADER) && tenant_label.is_none() {
            let allowed = "a label such as tenant, because X-Scope-OrgID in remote_write.headers \
                           sends the series of all tenants to the same place";
            return Err(invalid("remote_write.tenant_label", "\"\"".to_owned(), allowed));
        }
        self.validate_routing()
    }

    fn validate_routing(&self) -> Result<(), QuerierBuildError> {
        let invalid = |key, value, allowed| QuerierBuildError::Setting { key, value, allowed };
        let (receivers, mutes) = (&self.incidents.receivers, &self.incidents.mutes);
        for (key, count, max, allowed) in [
            ("incidents.receivers", receivers.len(), RECEIVERS_MAX, "at most 100"),
            ("incidents.mutes", mutes.len(), MUTES_MAX, "at most 200"),
        ] {
            require(count <= max, key, format!("{count} entries"), allowed)?;
        }
        let mut names = BTreeSet::new();
        for receiver in self.incidents.all_receivers() {
            let refuse =
                |allowed| invalid("incidents.receivers", format!("{:?}", receiver.name), allowed);
            check_receiver(&receiver).map_err(refuse)?;
            if !names.insert(receiver.name.clone()) {
                return Err(refuse("a name that no other receiver has"));
            }
        }
        // A rule with an empty field mutes nothing, and is only warned of.
        let mutes = mutes.iter().enumerate().filter(|(_, of)| of.filter.empty_field().is_none());
        for (position, mute) in mutes {
            if let Err(error) = mute.to_rule(position) {
                let value = format!("rule {} ({error})", position + 1);
                return Err(invalid("incidents.mutes", value, "a filter, an author and an end"));
            }
        }
        Ok(())
    }
}

fn is_http_url(url: &str) -> bool {
    url.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")))
}

/// Whether every Prometheus version accepts the name, and it is not reserved.
fn is_label_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.starts_with("__")
        && name != "le"
}

#[cfg(test)]
mod tests {
    use clew_config::load;

    use super::*;

    #[test]
    fn invalid_headers_and_labels_are_refused_without_showing_secrets() {
        for (settings, part) in [
            (["remote_write.headers=Bearer canary=="].as_slice(), "an invalid name"),
            (&["slo.alertmanager_headers={X-Key: \"canary\\nb\"}"], "X-Key (control"),
            (&["remote_write.headers.Content-Type=canary"], "sets this header itself"),
            (&["remote_write.headers=X-Key=canary,x-key=canary"], "set twice"),
            (
                &["remote_write.headers.Authorization=canary", "remote_write.authorization=canary"],
                "remote_write.authorization",
            ),
            (&["remote_write.external_labels.k8s-cluster=a"], "\"k8s-cluster\""),
            (&["slo.external_labels.__name__=a"], "slo.external_labels"),
            (&["remote_write.headers.X-Scope-OrgID=a", "remote_write.tenants=a,b"], "tenant_label"),
            (&["slo.alertmanagers=htp://user:canary@host"], "slo.alertmanagers"),
            (&["incidents.alertmanagers=htp://user:canary@host"], "incidents.alertmanagers"),
            (&["incidents.slack_url=hooks.example/canary"], "incidents.slack_url"),
            (&["incidents.webhook_url=https://a b/canary"], "incidents.webhook_url"),
            (&["incidents.webhook_headers.Host=canary"], "incidents.webhook_headers"),
            (&["incidents.receivers=[{name: a, slack_url: 'canary'}]"], "https:// URL"),
            (&["incidents.receivers=[{name: a, teams_url: 'canary'}]"], "https:// URL"),
            (
                &[
                    "incidents.receivers=[{name: a, pagerduty_routing_key: canary, teams_url_file: b}]",
                ],
                "exactly one of",
            ),
            (
                &["incidents.receivers=[{name: a, pagerduty_url: 'http://a', teams_url_file: b}]"],
                "pagerduty_url only with",
            ),
            (&["incidents.receivers=[{name: a}]"], "exactly one of"),
            (&["incidents.receivers=[{webhook_url: 'http://canary'}]"], "a name of"),
            (
                &[
                    "incidents.slack_url=http://a",
                    "incidents.receivers=[{name: slack, slack_url_file: b}]",
                ],
                "no other receiver",
            ),
            (&["incidents.mutes=[{filter: {}, author: a, end: soon}]"], "rule 1 (invalid end"),
        ] {
            let settings: Vec<String> = settings.iter().map(|text| (*text).to_owned()).collect();
            let config: QuerierConfig = load(None, Vec::new(), &settings).unwrap().config;
            let error =
                QuerierConfig { multitenancy_enabled: true, ..config }.validate().unwrap_err();
            let error = error.to_string();
            assert!(error.contains(part) && !error.contains("canary"), "{error}");
        }
    }

    #[test]
    fn a_filter_without_a_value_mutes_nothing_and_is_warned_of() {
        let rule = "{filter: {service: ~}, author: a, end: '2100-01-01T00:00:00Z'}";
        let settings = [format!("incidents.mutes=[{rule}]")];
        let config: QuerierConfig = load(None, Vec::new(), &settings).unwrap().config;
        config.validate().unwrap();
        assert!(config.incidents.mutes[0].to_rule(0).is_err());
        assert!(config.incidents.mute_warnings(None)[0].contains("rule 1 mutes nothing"));
    }

    #[test]
    fn a_misshapen_receiver_is_refused_without_showing_secrets() {
        for receivers in ["http://canary", "[{name: a, headers: Authorization=canary}]"] {
            let settings = [format!("incidents.receivers={receivers}")];
            let error = load::<QuerierConfig>(None, Vec::new(), &settings).unwrap_err().to_string();
            assert!(error.contains("use a map") && !error.contains("canary"), "{error}");
        }
    }
}
