//! Makes Tempo's configuration from the values of Grafana's Helm charts, as their templates do.

use clew_config::yaml;
use serde_json::{Map, Value, json};

use super::leaves;
use super::rules::PER_TENANT;
use super::source::{TempoConfig, parse_yaml};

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
    ("tempo.overrides.defaults", "overrides.defaults"),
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
    ("overrides.defaults", "overrides.defaults"),
    ("streamOverHTTPEnabled", "stream_over_http_enabled"),
    ("backendScheduler.config", "backend_scheduler"),
    ("backendWorker.config", "backend_worker"),
    ("memberlist", "memberlist"),
    ("cache", "cache"),
    ("traces.kafka", "distributor.receivers.kafka"),
];

/// The receivers of `tempo-distributed`: their values, their place below `distributor.receivers`, and
/// their port.
const RECEIVERS: [(&str, &str, u16); 8] = [
    ("traces.otlp.grpc", "otlp.protocols.grpc", 4317),
    ("traces.otlp.http", "otlp.protocols.http", 4318),
    ("traces.jaeger.grpc", "jaeger.protocols.grpc", 14250),
    ("traces.jaeger.thriftHttp", "jaeger.protocols.thrift_http", 14268),
    ("traces.jaeger.thriftCompact", "jaeger.protocols.thrift_compact", 6831),
    ("traces.jaeger.thriftBinary", "jaeger.protocols.thrift_binary", 6832),
    ("traces.zipkin", "zipkin", 9411),
    ("traces.opencensus", "opencensus", 55678),
];

/// Overrides everything else.
const STRUCTURED_CONFIG: &str = "tempo.structuredConfig";

/// What the report has to say about values of a chart, beside the keys of Tempo that they have become.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ChartKeys {
    /// Keys of Tempo, each with the value of another name that it comes from.
    pub(super) renamed: Vec<(String, String)>,
    /// The values that have become no key, each with the reason.
    pub(super) unused: Vec<(String, String)>,
}

/// Copies values into Tempo's configuration, and remembers which.
struct ValuesReader<'a> {
    values: &'a Value,
    tempo: Value,
    used: Vec<String>,
    renamed: Vec<(String, String)>,
}

impl ValuesReader<'_> {
    fn copy(&mut self, from: &str, to: &str) {
        let value = lookup(self.values, from);
        if !value.is_null() {
            merge_at(&mut self.tempo, to, value.clone());
            self.used.push(from.to_owned());
        }
    }

    fn copy_receivers(&mut self) {
        for (from, to, port) in RECEIVERS {
            let (switch, to) = (format!("{from}.enabled"), format!("distributor.receivers.{to}"));
            if lookup(self.values, &switch).as_str().and_then(yaml::as_bool) != Some(true) {
                continue;
            }
            merge_at(&mut self.tempo, &to, json!({"endpoint": format!("0.0.0.0:{port}")}));
            self.copy(&format!("{from}.receiverConfig"), &to);
            self.used.push(switch.clone());
            self.renamed.push((format!("{to}.endpoint"), switch));
        }
    }

    fn finish(self, found_in: String) -> TempoConfig {
        let ValuesReader { values, tempo, used, renamed } = self;
        let mut unused = Vec::new();
        for (path, value) in leaves(values) {
            if !used.iter().any(|key| path == *key || path.starts_with(&format!("{key}."))) {
                let reason = explain_unused(&path, &value);
                unused.push((path, reason));
            }
        }
        TempoConfig { tempo, found_in: Some(found_in), chart_keys: ChartKeys { renamed, unused } }
    }
}

/// The configuration that a chart makes from its values.
pub(super) fn config_from_values(values: &Value) -> Result<TempoConfig, String> {
    // Values of a chart that has Tempo's as a dependency.
    for (inner, is_chart) in [
        (&values["tempo-distributed"], true),
        (&values["tempo"], values["tempo"]["tempo"].is_object()),
    ] {
        if is_chart && inner.is_object() {
            return config_from_values(inner);
        }
    }
    let mut reader =
        ValuesReader { values, tempo: json!({}), used: Vec::new(), renamed: Vec::new() };
    let given = values["config"].as_str().unwrap_or_default();
    let found_in = if given.is_empty() || given.contains("{{") {
        let is_one_process = ONE_PROCESS.iter().any(|(from, _)| !lookup(values, from).is_null());
        let (chart, table) = if is_one_process {
            ("tempo", ONE_PROCESS)
        } else {
            ("tempo-distributed", DISTRIBUTED)
        };
        for (from, to) in table {
            reader.copy(from, to);
        }
        reader.copy_receivers();
        format!("the values of the Helm chart {chart}; for the exact file, {RENDER}")
    } else {
        reader.tempo =
            parse_yaml(given).map_err(|error| format!("config in these values, {error}"))?;
        reader.used.push("config".to_owned());
        "config in the values of a Helm chart".to_owned()
    };
    reader.copy(STRUCTURED_CONFIG, "");
    if reader.tempo.as_object().is_none_or(Map::is_empty) {
        return Err(format!("these Helm values contain no Tempo configuration: {RENDER}"));
    }
    Ok(reader.finish(found_in))
}

/// It never quotes the value, which may be a secret.
fn explain_unused(path: &str, value: &Value) -> String {
    if path == "config" {
        format!("it is a template: {RENDER}")
    } else if path.contains("overrides") {
        PER_TENANT.to_owned()
    } else if path.ends_with(".enabled") && value.as_str().and_then(yaml::as_bool) == Some(false) {
        "it is turned off".to_owned()
    } else {
        "this value of the chart is not carried over".to_owned()
    }
}

fn lookup<'a>(values: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(values, |value, part| &value[part])
}

fn merge_at(tempo: &mut Value, path: &str, value: Value) {
    let parts = path.split('.').rev().filter(|part| !part.is_empty());
    let nested =
        parts.fold(value, |value, part| Value::Object(Map::from_iter([(part.to_owned(), value)])));
    merge(tempo, nested);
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
