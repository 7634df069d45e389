//! Finds Tempo's configuration in the files that people have: the configuration itself, a ConfigMap
//! or Secret that contains it, or the values of Grafana's Helm charts.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clew_config::{read_text, yaml};
use serde_json::Value;

use super::chart::{ChartKeys, config_from_values};

/// The file's name in a ConfigMap.
const FILE: &str = "tempo.yaml";

/// Keys that only the values of charts have.
const ONLY_IN_VALUES: [&str; 11] = [
    "tempo",
    "tempo-distributed",
    "config",
    "traces",
    "gateway",
    "global_overrides",
    "queryFrontend",
    "metricsGenerator",
    "multitenancyEnabled",
    "serviceAccount",
    "fullnameOverride",
];

/// Keys that charts have for each of Tempo's components, and Tempo does not.
const WORKLOAD_KEYS: [&str; 4] = ["replicas", "config", "resources", "persistence"];

/// Tempo's configuration with its scalars as written, and where it was found if not at the top.
#[derive(Debug, PartialEq)]
pub(super) struct TempoConfig {
    pub(super) tempo: Value,
    pub(super) found_in: Option<String>,
    pub(super) chart_keys: ChartKeys,
}

/// # Errors
/// A message that says what the file is, and what to do.
pub(super) fn find(text: &str) -> Result<TempoConfig, String> {
    let documents = yaml::read_all(text).map_err(|error| error.to_string())?;
    let documents: Vec<Value> = documents.iter().map(|document| document.root.to_json()).collect();
    let manifests = documents.iter().flat_map(|document| match document["items"].as_array() {
        Some(items) => items.iter().collect(),
        None => vec![document],
    });
    for manifest in manifests {
        if let Some(text) = config_from_manifest(manifest) {
            let kind = manifest["kind"].as_str().unwrap_or_default();
            let name = manifest["metadata"]["name"].as_str().unwrap_or_default();
            let origin = format!("{FILE} in the {kind} {name}");
            let tempo = parse_yaml(&text).map_err(|error| format!("{origin}, {error}"))?;
            return Ok(TempoConfig {
                tempo,
                found_in: Some(origin),
                chart_keys: ChartKeys::default(),
            });
        }
    }
    let mut maps = documents.into_iter().filter(Value::is_object);
    let Some(file) = maps.next() else {
        return Err("this is not a configuration of Tempo: it has no keys".to_owned());
    };
    if !file["kind"].is_null() && !file["apiVersion"].is_null() {
        return Err(format!("no ConfigMap or Secret in this manifest holds a {FILE}"));
    }
    if maps.next().is_some() {
        return Err(
            "there are several documents in this file: keep Tempo's configuration".to_owned()
        );
    }
    if is_helm_values(&file) {
        return config_from_values(&file);
    }
    Ok(TempoConfig { tempo: file, found_in: None, chart_keys: ChartKeys::default() })
}

fn is_helm_values(file: &Value) -> bool {
    let components = ["distributor", "ingester", "querier", "compactor"].iter();
    let mut workloads =
        components.flat_map(|name| WORKLOAD_KEYS.iter().map(|key| &file[*name][*key]));
    ONLY_IN_VALUES.iter().any(|key| !file[*key].is_null())
        || workloads.any(|value| !value.is_null())
}

pub(super) fn parse_yaml(text: &str) -> Result<Value, String> {
    let document = yaml::read(text).map_err(|error| error.to_string())?;
    let tempo = document.root.to_json();
    if tempo.is_object() { Ok(tempo) } else { Err("it has no keys".to_owned()) }
}

/// The text of the file that a ConfigMap or Secret holds.
fn config_from_manifest(manifest: &Value) -> Option<String> {
    let plain = manifest["data"][FILE].as_str().or(manifest["stringData"][FILE].as_str())?;
    let is_encoded = manifest["kind"] == "Secret" && !manifest["data"][FILE].is_null();
    if !is_encoded {
        return Some(plain.to_owned());
    }
    let bytes = BASE64.decode(plain.split_whitespace().collect::<String>()).ok()?;
    read_text(bytes.as_slice()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn find_config(text: &str) -> Value {
        find(text).unwrap().tempo
    }

    #[test]
    fn the_file_is_found_in_manifests() {
        let expected = json!({"server": {"http_listen_port": "3100"}});
        let map = "kind: ConfigMap\napiVersion: v1\nmetadata: {name: tempo}\ndata:\n  \
                   overrides.yaml: '{}'\n  tempo.yaml: |\n    server:\n      http_listen_port: 3100\n";
        let encoded = BASE64.encode("server: {http_listen_port: 3100}");
        let secret = format!("kind: Secret\napiVersion: v1\ndata: {{tempo.yaml: {encoded}}}\n");
        let list = format!("kind: List\napiVersion: v1\nitems:\n- {}", map.replace('\n', "\n  "));
        let rendered = format!("kind: Service\napiVersion: v1\n---\n{map}");
        for text in [map, &secret, &list, &rendered] {
            assert_eq!(find_config(text), expected, "{text}");
        }
        let other = find("kind: Service\napiVersion: v1\n").unwrap_err();
        assert!(other.contains("no ConfigMap or Secret"), "{other}");
    }

    #[test]
    fn values_of_charts_are_recognised() {
        let storage = json!({"trace": {"backend": "s3", "s3": {"bucket": "traces"}}});
        let one = "tempo:\n  retention: 48h\n  storage: {trace: {backend: s3, s3: {bucket: traces}}}\n\
                   config: |\n  server: {{ .Values.tempo.server }}\n";
        let expected = json!({
            "compactor": {"compaction": {"block_retention": "48h"}}, "storage": storage});
        assert_eq!(find_config(one), expected);
        let many = "storage: {trace: {backend: s3, s3: {bucket: traces}}}\n\
                    compactor: {replicas: 1, config: {compaction: {block_retention: 48h}}}\n\
                    ingester: {replicas: 3}\n";
        assert_eq!(find_config(many), expected);
        let nested = format!("tempo-distributed:\n  {}", many.replace('\n', "\n  "));
        assert_eq!(find_config(&nested), expected);
        let literal = "config: |\n  multitenancy_enabled: on\nreplicas: 1\n";
        assert_eq!(find_config(literal), json!({"multitenancy_enabled": "on"}));
        let none = find("serviceAccount: {create: true}\n").unwrap_err();
        assert!(none.contains("helm template"), "{none}");
    }

    #[test]
    fn files_without_a_tempo_configuration_are_refused() {
        for text in ["", "- a\n", "a: [", "just text", "a: 1\n---\nb: 2\n"] {
            assert!(find(text).is_err(), "{text}");
        }
    }
}
