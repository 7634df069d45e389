//! Remote write of Tempo's metrics generator: its receiver, headers and external labels.

use clew_config::{hide_password, yaml};
use serde_json::{Value, json};

use super::outcome::{KeyOutcome, MigratedSection};

const URL: &str = "querier.remote_write.url";
const HEADERS: &str = "querier.remote_write.headers";
const LABELS: &str = "querier.remote_write.external_labels";

/// The maps of Tempo whose entries become those of a setting.
const MAPS: [(&str, &str); 3] = [
    ("metrics_generator.registry.external_labels.", LABELS),
    ("overrides.defaults.metrics_generator.remote_write_headers.", HEADERS),
    ("overrides.metrics_generator_remote_write_headers.", HEADERS),
];

/// A header with one of these in its name or value is taken for a secret.
const SECRET_WORDS: [&str; 12] = [
    "auth",
    "basic ",
    "bearer ",
    "cookie",
    "credential",
    "jwt",
    "key",
    "pass",
    "secret",
    "session",
    "sign",
    "token",
];

/// Converts the keys among `leaves` that belong to remote write.
pub(super) fn convert(tempo: &Value, leaves: &[(String, Value)]) -> MigratedSection {
    let mut converted = MigratedSection::default();
    let has_receivers = tempo["metrics_generator"]["storage"]["remote_write"][0].is_object();
    for (path, value) in leaves {
        let entry = MAPS.iter().find_map(|(map, key)| Some((*key, path.strip_prefix(map)?)));
        let outcome = match (path.as_str(), entry) {
            (_, Some((key, name))) => match converted.add_entry(key, name, value) {
                Ok(key) => KeyOutcome::Set { key, note: String::new() },
                Err(reason) => KeyOutcome::Skipped(reason),
            },
            ("metrics_generator.storage.remote_write", _) => converted.add_receiver(tempo, value),
            // The chart `tempo` has this shorthand.
            ("metrics_generator.remoteWriteUrl", _) if !has_receivers => {
                converted.add_receiver(tempo, &json!([{"url": value}]))
            }
            _ => continue,
        };
        converted.outcomes.push((path.clone(), outcome));
    }
    converted
}

impl MigratedSection {
    /// Adds an entry to the map `key`, and returns its own key or why it was not added.
    fn add_entry(&mut self, key: &str, name: &str, value: &Value) -> Result<String, String> {
        let text = value.as_str().unwrap_or_default();
        let variable = format!("CLEW_{}", key.replace('.', "_").to_uppercase());
        let lowercase = format!("{name} {text}").to_lowercase();
        if key == HEADERS && SECRET_WORDS.iter().any(|word| lowercase.contains(word)) {
            return Err(format!("secrets are not copied: add {name}=VALUE to {variable}"));
        }
        if text.contains("{{") {
            return Err(format!("Clew does not render templates: add {name}={text} to {variable}"));
        }
        let key = format!("{key}.{name}");
        self.settings.push((key.clone(), text.into()));
        Ok(key)
    }

    /// Converts the first of a list of receivers in the format of Prometheus.
    fn add_receiver(&mut self, tempo: &Value, receivers: &Value) -> KeyOutcome {
        let is = |value: &Value| value.as_str().and_then(yaml::as_bool);
        // Only the values of charts have this key.
        if is(&tempo["metrics_generator"]["enabled"]) == Some(false) {
            return KeyOutcome::Skipped("the metrics generator is not enabled".to_owned());
        }
        let Some((receiver, url)) = receivers[0].as_object().zip(receivers[0]["url"].as_str())
        else {
            return KeyOutcome::Skipped("there is no receiver with a url".to_owned());
        };
        let mut notes = Vec::new();
        for (key, value) in receiver {
            match key.as_str() {
                "url" | "name" | "send_exemplars" => {}
                "headers" => {
                    for (name, value) in value.as_object().into_iter().flatten() {
                        notes.extend(self.add_entry(HEADERS, name, value).err());
                    }
                }
                "basic_auth" | "authorization" | "bearer_token" | "bearer_token_file" => {
                    notes.push(format!(
                        "{key}: secrets are not copied: set CLEW_QUERIER_REMOTE_WRITE_AUTHORIZATION \
                         to the value of the header, such as Basic ... or Bearer ..."
                    ));
                }
                _ => notes.push(format!("{key} has no counterpart")),
            }
        }
        if !receivers[1].is_null() {
            notes.push("Clew writes to one receiver, so the others are left out".to_owned());
        }
        let shown = hide_password(url);
        let obstacle = if is(&tempo["multitenancy_enabled"]) == Some(true) {
            Some(format!(
                "list the tenants in querier.remote_write.tenants, and set {URL} to {shown}"
            ))
        } else if shown != url {
            Some(format!("secrets are not copied: set CLEW_QUERIER_REMOTE_WRITE_URL to {shown}"))
        } else {
            None
        };
        if let Some(obstacle) = obstacle {
            notes.insert(0, obstacle);
            return KeyOutcome::Skipped(notes.join("; "));
        }
        self.settings.push((URL.to_owned(), url.into()));
        KeyOutcome::Set { key: URL.to_owned(), note: notes.join("; ") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::tests::converted;

    const GENERATOR: &str = "
metrics_generator:
  registry:
    external_labels: {source: tempo, cluster: '${CLUSTER}', not-valid: a}
    inject_tenant_id_as: tenant
  storage:
    remote_write:
      - url: http://mimir/api/v1/push
        headers: {X-Scope-OrgID: ops, X-Api-Key: canary}
        basic_auth: {username: a, password: canary}
        write_relabel_configs: []
      - url: http://other/api/v1/write
overrides: {defaults: {metrics_generator: {remote_write_headers: {X-Team: shop}}}}
";

    #[test]
    fn remote_write_is_carried_over_without_its_secrets() {
        let (yaml, report) = converted(GENERATOR);
        let expected = json!({
            "url": "http://mimir/api/v1/push", "tenant_label": "tenant",
            "headers": {"X-Scope-OrgID": "ops", "X-Team": "shop"},
            "external_labels": {"source": "tempo", "cluster": "${CLUSTER}"},
        });
        assert_eq!(yaml["querier"]["remote_write"], expected);
        for part in [
            "add X-Api-Key=VALUE to CLEW_QUERIER_REMOTE_WRITE_HEADERS",
            "set CLEW_QUERIER_REMOTE_WRITE_AUTHORIZATION",
            "invalid value \"not-valid\"",
            "write_relabel_configs has no counterpart",
            "the others are left out",
        ] {
            assert!(report.contains(part), "{part}\n{report}");
        }
    }

    #[test]
    fn a_url_that_cannot_be_used_as_it_is_goes_into_the_report() {
        let (yaml, report) = converted(&format!("multitenancy_enabled: true{GENERATOR}"));
        assert_eq!(yaml["multitenancy_enabled"], true);
        assert!(report.contains("list the tenants in querier.remote_write.tenants"), "{report}");
        let (yaml, report) = converted(&GENERATOR.replace("//mimir", "//a:canary@mimir"));
        assert_eq!(yaml["querier"]["remote_write"]["url"], Value::Null);
        assert!(report.contains("set CLEW_QUERIER_REMOTE_WRITE_URL"), "{report}");
    }

    #[test]
    fn the_values_of_both_charts_have_a_receiver_if_the_generator_is_enabled() {
        for values in [
            "tempo: {retention: 1h, metricsGenerator: {enabled: true, remoteWriteUrl: 'http://p'}}",
            "metricsGenerator: {enabled: true, config: {storage: {remote_write: [url: 'http://p']}}}",
        ] {
            assert_eq!(converted(values).0["querier"]["remote_write"]["url"], "http://p");
            assert_eq!(converted(&values.replace("true", "false")).0["querier"], Value::Null);
        }
    }
}
