//! Finds Tempo's configuration in the files that people have: the configuration itself, a ConfigMap
//! or Secret that contains it, or the values of Grafana's Helm charts.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clew_config::yaml;
use serde_json::{Map, Value};

/// The file's name in a ConfigMap.
const FILE: &str = "tempo.yaml";

/// How to get the file from Helm.
const RENDER: &str =
    "render it first: helm template RELEASE CHART -f VALUES | clew migrate-config -";

/// Where the chart `tempo` puts its values.
const ONE_PROCESS: &[(&str, &str)] = &[
    ("tempo.multitenancyEnabled", "multitenancy_enabled"),
    ("tempo.reportingEnabled", "usage_report.reporting_enabled"),
    ("tempo.retention", "compactor.compaction.block_retention"),
    ("tempo.receivers", "distributor.receivers"),
    ("tempo.ingester", "ingester"),
    ("tempo.server", "server"),
    ("tempo.storage", "storage"),
    ("tempo.querier", "querier"),
    ("tempo.queryFrontend", "query_frontend"),
    ("tempo.global_overrides", "overrides"),
    ("tempo.metricsGenerator", "metrics_generator"),
];

/// Where the chart `tempo-distributed` puts its values.
const DISTRIBUTED: &[(&str, &str)] = &[
    ("multitenancyEnabled", "multitenancy_enabled"),
    ("reportingEnabled", "usage_report.reporting_enabled"),
    ("server.httpListenPort", "server.http_listen_port"),
    ("server.logLevel", "server.log_level"),
    ("server.logFormat", "server.log_format"),
    ("compactor.config", "compactor"),
    ("distributor.config", "distributor"),
    ("ingester.config", "ingester"),
    ("querier.config", "querier"),
    ("queryFrontend.config", "query_frontend"),
    ("metricsGenerator.config", "metrics_generator"),
    ("metricsGenerator.enabled", "metrics_generator.enabled"),
    ("storage.trace", "storage.trace"),
    ("global_overrides", "overrides"),
    ("tempo.structuredConfig", ""),
];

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
}

/// # Errors
/// A message that says what the file is, and what to do.
pub(super) fn find(bytes: &[u8]) -> Result<TempoConfig, String> {
    let documents = yaml::read_all(bytes).map_err(|error| error.to_string())?;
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
            return Ok(TempoConfig { tempo, found_in: Some(origin) });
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
    Ok(TempoConfig { tempo: file, found_in: None })
}

fn is_helm_values(file: &Value) -> bool {
    let components = ["distributor", "ingester", "querier", "compactor"].iter();
    let mut workloads =
        components.flat_map(|name| WORKLOAD_KEYS.iter().map(|key| &file[*name][*key]));
    ONLY_IN_VALUES.iter().any(|key| !file[*key].is_null())
        || workloads.any(|value| !value.is_null())
}

fn parse_yaml(text: &str) -> Result<Value, String> {
    let document = yaml::read(text.as_bytes()).map_err(|error| error.to_string())?;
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
    String::from_utf8(bytes).ok()
}

/// The configuration that a chart makes from its values.
fn config_from_values(values: &Value) -> Result<TempoConfig, String> {
    // Values of a chart that has Tempo's as a dependency.
    for (inner, is_chart) in [
        (&values["tempo-distributed"], true),
        (&values["tempo"], values["tempo"]["tempo"].is_object()),
    ] {
        if is_chart && inner.is_object() {
            return config_from_values(inner);
        }
    }
    let given = values["config"].as_str().unwrap_or_default();
    let is_template = given.contains("{{");
    if !given.is_empty() && !is_template {
        let found_in = Some("config in the values of a Helm chart".to_owned());
        let tempo =
            parse_yaml(given).map_err(|error| format!("config in these values, {error}"))?;
        return Ok(TempoConfig { tempo, found_in });
    }
    let is_one_process = ["storage", "receivers", "retention", "server", "queryFrontend"]
        .iter()
        .any(|key| !values["tempo"][*key].is_null());
    let (chart, table) =
        if is_one_process { ("tempo", ONE_PROCESS) } else { ("tempo-distributed", DISTRIBUTED) };
    let mut tempo = Value::Object(Map::new());
    for (from, to) in table {
        let value = from.split('.').fold(values, |value, part| &value[part]);
        if !value.is_null() {
            let parts = to.split('.').rev().filter(|part| !part.is_empty());
            let nested = parts.fold(value.clone(), |value, part| {
                Value::Object(Map::from_iter([(part.to_owned(), value)]))
            });
            merge(&mut tempo, nested);
        }
    }
    if tempo.as_object().is_none_or(Map::is_empty) {
        return Err(format!("these Helm values contain no Tempo configuration: {RENDER}"));
    }
    let found_in = format!("the values of the Helm chart {chart}; for the exact file, {RENDER}");
    Ok(TempoConfig { tempo, found_in: Some(found_in) })
}

fn merge(base: &mut Value, over: Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, over) => *base = over,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn find_config(text: &str) -> Value {
        find(text.as_bytes()).unwrap().tempo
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
        let other = find(b"kind: Service\napiVersion: v1\n").unwrap_err();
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
        let none = find(b"serviceAccount: {create: true}\n").unwrap_err();
        assert!(none.contains("helm template"), "{none}");
    }

    #[test]
    fn files_without_a_tempo_configuration_are_refused() {
        for text in ["", "- a\n", "a: [", "just text", "a: 1\n---\nb: 2\n"] {
            assert!(find(text.as_bytes()).is_err(), "{text}");
        }
    }
}
