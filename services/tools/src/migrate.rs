//! `clew migrate-config`: converts a configuration of Grafana Tempo 2 or 3.
//!
//! The report lists every key of the file, with the setting that it became, or the reason why it
//! did not become one. Secrets are not copied; the report names the variables for them.

mod bucket;
mod chart;
mod generator;
mod listen;
mod outcome;
mod processors;
mod rules;
mod source;

use std::fmt::Write as _;
use std::path::Path;

use clew_config::{ConfigError, LoadedConfig, read_text, read_text_file};
use clew_wiring::Config;
use serde_json::{Map, Value};

use self::outcome::KeyOutcome;
use self::rules::MigrationRule;
use self::source::TempoConfig;

/// The converted configuration.
#[derive(Debug)]
pub struct MigratedConfig {
    /// The settings that differ from Clew's defaults.
    pub yaml: String,
    /// What became of each key.
    pub report: String,
}

/// A key of the file, and what became of it.
struct MigratedKey {
    path: String,
    outcome: KeyOutcome,
}

/// Converts the file; `-` is standard input.
///
/// # Errors
/// If it cannot be read, or holds no configuration of Tempo.
pub fn run(file: &Path) -> Result<MigratedConfig, String> {
    let name = file.display();
    let is_standard_input = file == Path::new("-");
    let text = if is_standard_input { read_text(std::io::stdin()) } else { read_text_file(file) };
    let text = text.map_err(|error| format!("cannot read {name}: {error}"))?;
    migrate(&text).map_err(|error| format!("{name}: {error}"))
}

fn migrate(text: &str) -> Result<MigratedConfig, String> {
    let TempoConfig { tempo, found_in, chart_keys } = source::find(text)?;
    let mut leaves = leaves(&tempo);
    let sections = [
        bucket::migrate_bucket(&tempo),
        listen::listeners(&tempo),
        generator::convert(&tempo, &leaves),
        processors::convert(&tempo, &leaves),
    ];
    let mut settings = Vec::from_iter(sections.iter().flat_map(|it| it.settings.clone()));
    let precomputed = Vec::from_iter(sections.iter().flat_map(|it| it.outcomes.clone()));
    let mut entries = Vec::new();
    // Limits in `overrides` take precedence in Tempo, wherever they stand.
    leaves.sort_by_key(|(path, _)| path.starts_with("overrides."));
    for (path, value) in leaves {
        let outcome = match precomputed.iter().find(|(known, _)| *known == path) {
            Some((_, outcome)) => outcome.clone(),
            None => apply_rule(&path, &value, &mut settings),
        };
        entries.push(MigratedKey { path, outcome });
    }
    mark_overridden(&mut entries, &precomputed);
    let mut kept: Vec<(String, Value)> = Vec::new();
    for setting in settings.into_iter().rev() {
        if kept.iter().all(|(key, _)| *key != setting.0) {
            kept.insert(0, setting);
        }
    }
    let mut settings = kept;
    let refused = keep_valid(&mut settings)?;
    for (key, reason) in &refused {
        for entry in &mut entries {
            if matches!(&entry.outcome, KeyOutcome::Set { key: set, .. } if set == key) {
                entry.outcome = KeyOutcome::Skipped(reason.clone());
            }
        }
    }
    for entry in &mut entries {
        if let Some((_, origin)) = chart_keys.renamed.iter().find(|(path, _)| *path == entry.path) {
            entry.path = format!("{} (from {origin})", entry.path);
        }
    }
    for (path, reason) in chart_keys.unused {
        entries.push(MigratedKey { path, outcome: KeyOutcome::Skipped(reason) });
    }
    let mut report = report(&entries, found_in.as_deref());
    report.extend(sections.into_iter().filter_map(|it| it.note).map(|note| format!("\n{note}\n")));
    Ok(MigratedConfig { yaml: render(&settings)?, report })
}

/// What becomes of one key, by the first rule that matches.
fn apply_rule(path: &str, value: &Value, settings: &mut Vec<(String, Value)>) -> KeyOutcome {
    let Some(rule) = rules::find(path) else { return KeyOutcome::Unknown };
    match rule {
        MigrationRule::Set { key, .. } if value.is_null() => {
            KeyOutcome::Skipped(format!("it is empty, so {key} keeps its default"))
        }
        MigrationRule::Set { key, convert, note } => match convert(value) {
            Ok(converted) => {
                settings.push(((*key).to_owned(), converted));
                KeyOutcome::Set { key: (*key).to_owned(), note: (*note).to_owned() }
            }
            Err(reason) => KeyOutcome::Skipped(reason),
        },
        MigrationRule::Skipped(reason) => KeyOutcome::Skipped((*reason).to_owned()),
    }
}

/// Notes which keys were overridden by a later key for the same setting. Those in `precomputed`
/// belong to a single setting anyway.
fn mark_overridden(entries: &mut [MigratedKey], precomputed: &[(String, KeyOutcome)]) {
    for n in 0..entries.len() {
        let (before, after) = entries.split_at_mut(n + 1);
        let Some(MigratedKey { path, outcome }) = before.last_mut() else { return };
        let KeyOutcome::Set { key, .. } = &*outcome else { continue };
        let is_same = |other: &&MigratedKey| matches!(&other.outcome, KeyOutcome::Set { key: set, .. } if set == key);
        if precomputed.iter().all(|(known, _)| known != path)
            && let Some(later) = after.iter().find(is_same)
        {
            *outcome = KeyOutcome::Skipped(format!("{} takes precedence", later.path));
        }
    }
}

/// Every value that is not a map, with its path; a list is one value.
fn leaves(tree: &Value) -> Vec<(String, Value)> {
    fn walk(tree: &Value, path: &str, out: &mut Vec<(String, Value)>) {
        match tree {
            Value::Object(fields) if !fields.is_empty() => {
                for (key, value) in fields {
                    let below = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    walk(value, &below, out);
                }
            }
            value => out.push((path.to_owned(), value.clone())),
        }
    }
    let mut out = Vec::new();
    walk(tree, "", &mut out);
    out
}

/// Removes the settings that Clew would refuse, and returns them with the reason.
fn keep_valid(settings: &mut Vec<(String, Value)>) -> Result<Vec<(String, String)>, String> {
    let mut refused = Vec::new();
    settings.retain(|(key, value)| {
        let text = value.as_str().unwrap_or_default();
        let is_template = text.contains("{{");
        if is_template {
            let variable = format!("CLEW_{}", key.replace('.', "_").to_uppercase());
            let reason = format!("Clew does not render templates: set {variable} to {text}");
            refused.push((key.clone(), reason));
        }
        !is_template
    });
    while let Err(error) = check(settings) {
        let without = |n: usize| {
            let others = settings.iter().enumerate().filter(|(other, _)| *other != n);
            others.map(|(_, setting)| setting.clone()).collect::<Vec<_>>()
        };
        let is_cause = |n: &usize| {
            check(&without(*n)).err().is_none_or(|other| other.to_string() != error.to_string())
        };
        let cause = (0..settings.len()).find(is_cause);
        let cause = cause.ok_or_else(|| format!("the result is invalid: {error}"))?;
        let (key, _) = settings.remove(cause);
        refused.push((key, error.to_string()));
    }
    Ok(refused)
}

/// Whether Clew accepts the settings. Those with `${NAME}` can only be checked where it runs.
fn check(settings: &[(String, Value)]) -> Result<(), ConfigError> {
    let given: Vec<String> = settings
        .iter()
        .filter(|(_, value)| !value.to_string().contains("${"))
        .map(|(key, value)| {
            format!("{key}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        })
        .collect();
    let LoadedConfig { config, .. }: LoadedConfig<Config> =
        clew_config::load(None, Vec::new(), &given)?;
    config.check()
}

/// The settings as YAML.
fn render(settings: &[(String, Value)]) -> Result<String, String> {
    let mut tree = Value::Object(Map::new());
    for (key, value) in settings {
        insert(&mut tree, key, value.clone());
    }
    clew_config::yaml::to_string(&tree)
}

fn insert(tree: &mut Value, key: &str, value: Value) {
    let (mut at, mut rest) = (tree, key);
    while let Some((first, below)) = rest.split_once('.') {
        let Value::Object(fields) = at else { return };
        at = fields.entry(first).or_insert_with(|| Value::Object(Map::new()));
        rest = below;
    }
    if let Value::Object(fields) = at {
        fields.insert(rest.to_owned(), value);
    }
}

fn report(entries: &[MigratedKey], found_in: Option<&str>) -> String {
    let mut out = String::new();
    // Writing into a string does not fail.
    if let Some(origin) = found_in {
        let _ = writeln!(out, "Read {origin}\n");
    }
    let count = |is_counted: fn(&KeyOutcome) -> bool| {
        entries.iter().filter(|e| is_counted(&e.outcome)).count()
    };
    let _ = writeln!(
        out,
        "{} keys: {} converted, {} not needed or not possible, {} unknown\n",
        entries.len(),
        count(|outcome| matches!(outcome, KeyOutcome::Set { .. })),
        count(|outcome| matches!(outcome, KeyOutcome::Skipped(_))),
        count(|outcome| matches!(outcome, KeyOutcome::Unknown)),
    );
    for MigratedKey { path, outcome } in entries {
        let _ = match outcome {
            KeyOutcome::Set { key, note } if note.is_empty() => {
                writeln!(out, "set      {path} -> {key}")
            }
            KeyOutcome::Set { key, note } => writeln!(out, "set      {path} -> {key}; {note}"),
            KeyOutcome::Skipped(reason) => writeln!(out, "left     {path}: {reason}"),
            KeyOutcome::Unknown => {
                writeln!(out, "unknown  {path}: not a known setting of Tempo 2 or 3")
            }
        };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEMPO: &str = "
multitenancy_enabled: true
http_api_prefix: /tempo
server: {http_listen_port: 3100, log_level: warn}
distributor:
  receivers:
    otlp: {protocols: {grpc: {endpoint: '0.0.0.0:14317'}, http: {}}}
    jaeger: {protocols: {thrift_http: {}}}
storage:
  trace:
    backend: s3
    s3:
      bucket: traces
      prefix: prod
      endpoint: minio:9000
      insecure: true
      access_key: id
      secret_key: canary
overrides:
  defaults:
    ingestion: {rate_limit_bytes: 1000000, burst_size_bytes: 2000000}
memberlist: {join_members: [a, b]}
no_such_thing: 1
";

    #[test]
    fn a_tempo_file_is_converted_and_every_key_is_reported() {
        let (yaml, report) = converted(TEMPO);
        assert_eq!(yaml["multitenancy_enabled"], true);
        assert_eq!(yaml["http_addr"], "0.0.0.0:3100");
        assert_eq!(yaml["otlp_grpc_addr"], "0.0.0.0:14317");
        assert_eq!(yaml["querier"]["http_api_prefix"], "/tempo");
        assert_eq!(yaml["bucket"]["url"], "s3://traces/prod/clew");
        assert_eq!(yaml["bucket"]["endpoint"], "http://minio:9000");
        assert_eq!(yaml["distributor"]["tenant_rate_bytes"], 1_000_000);
        let tempo: Value = serde_saphyr::from_str(TEMPO).unwrap();
        for (path, _) in leaves(&tempo) {
            assert!(report.contains(&path), "{path} is not in\n{report}");
        }
        assert!(report.contains("unknown  no_such_thing"), "{report}");
        assert!(report.contains("CLEW_BUCKET_SECRET_ACCESS_KEY"));
    }

    /// The settings and the report. Secrets in `text` are spelled `canary`.
    pub(super) fn converted(text: &str) -> (Value, String) {
        let MigratedConfig { yaml, report } = migrate(text).unwrap();
        assert!(!yaml.contains("canary") && !report.contains("canary"), "{yaml}{report}");
        (serde_saphyr::from_str(&yaml).unwrap(), report)
    }

    #[test]
    fn an_override_of_zero_overrides_nothing() {
        for (overrides, kept) in [
            ("overrides: {block_retention: 0s, max_search_duration: 0}", "2d"),
            ("overrides: {defaults: {compaction: {block_retention: 0s}}}", "2d"),
            ("overrides: {defaults: {compaction: {block_retention: 1w}}}", "7d"),
        ] {
            let text =
                format!("{overrides}\ncompactor: {{compaction: {{block_retention: 48h}}}}\n");
            let (yaml, report) = converted(&text);
            assert_eq!(yaml["compactor"]["retention"]["age"], kept, "{report}");
            assert_eq!(yaml["querier"], Value::Null);
        }
        let (yaml, report) = converted("compactor: {compaction: {block_retention: 0s}}\n");
        assert_eq!(yaml["compactor"], Value::Null);
        assert!(report.contains("deletes every block at once in Tempo"), "{report}");
    }

    #[test]
    fn values_are_read_as_tempo_reads_them() {
        let text = "limits: &limits {rate_limit_bytes: '5', burst_size_bytes: 1_0}\n\
                    multitenancy_enabled: yes\noverrides: {defaults: {ingestion: {<<: *limits}}}\n\
                    storage: {trace: {backend: s3, s3: {bucket: 0123, endpoint: m:9, insecure: on}}}\n";
        let wide: Vec<u8> =
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes().to_vec(), [b"\xef\xbb\xbf", text.as_bytes()].concat(), wide] {
            let yaml = migrate(&read_text(bytes.as_slice()).unwrap()).unwrap().yaml;
            let yaml: Value = serde_saphyr::from_str(&yaml).unwrap();
            assert_eq!(yaml["multitenancy_enabled"], true);
            assert_eq!(yaml["distributor"]["tenant_rate_bytes"], 5);
            assert_eq!(yaml["distributor"]["tenant_burst_bytes"], 10);
            assert_eq!(yaml["bucket"]["url"], "s3://0123/clew");
            assert_eq!(yaml["bucket"]["endpoint"], "http://m:9");
        }
    }

    #[test]
    fn what_clew_would_refuse_is_left_out_with_the_reason() {
        let (yaml, report) = converted(
            "query_frontend: {search: {max_duration: soon, default_result_limit: 5}}\n\
             querier: {search: {query_timeout: 2h}}\nserver: {http_tls_config: {cert_file: a}}\n\
             storage: {trace: {backend: s3, s3: {bucket: '${BUCKET}', endpoint: m:9}}}\n",
        );
        assert_eq!(yaml["querier"], serde_json::json!({"query": {"default_limit": 5}}));
        assert_eq!(yaml["server"], Value::Null);
        assert_eq!(yaml["bucket"]["endpoint"], "https://m:9");
        assert_eq!(yaml["bucket"]["url"], "s3://${BUCKET}/clew");
        for part in [
            "left     query_frontend.search.max_duration: invalid duration \"soon\"",
            "left     querier.search.query_timeout: config key compactor.grace",
            "left     server.http_tls_config.cert_file: config key server.tls.key_file",
        ] {
            assert!(report.contains(part), "{part}\n{report}");
        }
    }
}
