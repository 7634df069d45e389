//! Layered configuration: defaults, then a YAML file, then `CLEW_…` variables, then `--set`.
//!
//! Keys form one tree (`ingester.flush.age_max`). Unknown keys and invalid values are errors that
//! name the key, where it was set, and what is allowed. Secrets are wrapped in [`Secret`] and never
//! shown.

mod error;
mod layers;
mod maps;
mod secret;
mod text_file;
mod variables;
pub mod watched_file;
pub mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::de::{DeserializeOwned, IntoDeserializer as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

pub use self::error::ConfigError;
use self::layers::{ConfigLayers, closest_key};
pub use self::secret::{Secret, hide_password, redact_tree};
pub use self::text_file::{read_text, read_text_file};
use self::variables::VariableExpander;
use crate::yaml::{YamlDocument, YamlError, YamlValue};

/// The prefix of environment variables that set a key: `CLEW_INGESTER_FLUSH_AGE_MAX` sets
/// `ingester.flush.age_max`. Because keys contain underscores themselves, a variable is matched
/// against the known keys, not split.
pub const ENV_PREFIX: &str = "CLEW_";

/// A configuration, with the warnings from loading it.
#[derive(Debug)]
pub struct LoadedConfig<T> {
    /// The settings in effect.
    pub config: T,
    /// What works but is probably not what was meant.
    pub warnings: Vec<String>,
}

/// Loads a configuration: `T::default()`, overlaid by the file, the variables and the settings.
/// Values in the file and in `settings` may refer to the variables as `${NAME}`.
///
/// # Errors
/// [`ConfigError`] naming the file or key.
pub fn load<T>(
    file: Option<&Path>,
    variables: impl IntoIterator<Item = (String, String)>,
    settings: &[String],
) -> Result<LoadedConfig<T>, ConfigError>
where
    T: Default + Serialize + DeserializeOwned,
{
    let mut layers = ConfigLayers::new(to_tree(&T::default())?);
    let mut warnings = Vec::new();
    let variables: BTreeMap<String, String> = variables.into_iter().collect();
    let mut expander = VariableExpander::new(&variables);
    if let Some(path) = file {
        let YamlDocument { mut root, repeated } = read_file(path)?;
        let messages = repeated.iter().map(|repeated| format!("{}: {repeated}", path.display()));
        warnings.extend(messages);
        expander.expand_node("", &mut root)?;
        layers.add_file(&root)?;
    }
    let mut expanded = Vec::new();
    for setting in settings {
        let parts = setting.split_once('=').filter(|(key, _)| !key.trim().is_empty());
        let (key, text) = parts.ok_or_else(|| ConfigError::Set(setting.clone()))?;
        let text = expander.expand(text).map_err(|message| ConfigError::Key {
            key: key.trim().to_owned(),
            message: format!("{message} (from --set)"),
        })?;
        expanded.push((key, text));
    }
    add_variables(&mut layers, &variables, &expander.used, &mut warnings)?;
    for (key, text) in expanded {
        layers.add_text(key, &text, "from --set")?;
    }
    let config = serde_path_to_error::deserialize(layers.tree.clone());
    let config = config.map_err(|error| {
        layers.error(&error.path().to_string(), &explain_serde_error(&error.inner().to_string()))
    })?;
    Ok(LoadedConfig { config, warnings })
}

/// The settings in a file.
///
/// # Errors
/// [`ConfigError`] naming the file and the line.
fn read_file(path: &Path) -> Result<YamlDocument, ConfigError> {
    let name = path.display().to_string();
    let text =
        read_text_file(path).map_err(|source| ConfigError::Read { path: name.clone(), source })?;
    let read = yaml::read(&text).and_then(|document| match document.root.content {
        YamlValue::Map(_) | YamlValue::Null => Ok(document),
        _ => Err(YamlError::new(document.root.line, "write settings as `key: value`")),
    });
    read.map_err(|source| ConfigError::Yaml { path: name, source })
}

/// Reads a whole number that has no default, and so arrives as text.
///
/// # Errors
/// If it is not one, or too large.
pub fn deserialize_optional_number<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let given = match Value::deserialize(deserializer)? {
        Value::String(text) if text.trim().is_empty() => Value::Null,
        Value::String(text) => yaml::as_number(&text).map_or(Value::String(text), Value::Number),
        other => other,
    };
    Option::deserialize(given).map_err(serde::de::Error::custom)
}

/// Reads a switch that has no default, and so arrives as text.
///
/// # Errors
/// If it is neither true nor false.
pub fn deserialize_optional_bool<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<bool>, D::Error> {
    let given = match Value::deserialize(deserializer)? {
        Value::String(text) if text.trim().is_empty() => Value::Null,
        Value::String(text) => yaml::as_bool(&text).map_or(Value::String(text), Value::Bool),
        other => other,
    };
    Option::deserialize(given).map_err(serde::de::Error::custom)
}

/// Reads a word of a fixed list in any letter case; for `#[serde(deserialize_with = …)]`.
///
/// # Errors
/// Lists the words.
pub fn deserialize_keyword<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let text = String::deserialize(deserializer)?.trim().to_ascii_lowercase();
    T::deserialize(text.into_deserializer())
}

/// Reads a list of such words.
///
/// # Errors
/// Lists the words.
pub fn deserialize_keywords<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let texts = Vec::<String>::deserialize(deserializer)?;
    let words = texts.into_iter().map(|text| deserialize_keyword(text.into_deserializer()));
    words.collect()
}

/// Those in `referenced` have a purpose even if they name no setting.
fn add_variables(
    layers: &mut ConfigLayers,
    variables: &BTreeMap<String, String>,
    referenced: &BTreeSet<String>,
    warnings: &mut Vec<String>,
) -> Result<(), ConfigError> {
    let known: Vec<(String, String)> =
        layers.keys().into_iter().map(|key| (variable_name(&key), key)).collect();
    let ours =
        |name: &str| name.get(..ENV_PREFIX.len())?.eq_ignore_ascii_case(ENV_PREFIX).then_some(());
    let mut variables: Vec<(String, String)> =
        variables.clone().into_iter().filter(|(name, _)| ours(name).is_some()).collect();
    // One in capitals wins over the same one in another letter case.
    variables.sort_by_key(|(name, _)| *name == name.to_ascii_uppercase());
    for (name, text) in variables {
        let upper_name = name.to_ascii_uppercase();
        if let Some((_, key)) = known.iter().find(|(variable, _)| *variable == upper_name) {
            layers.add_text(key, &text, &format!("from {name}"))?;
            continue;
        }
        if referenced.contains(&name) || is_service_link(&upper_name[ENV_PREFIX.len()..]) {
            continue;
        }
        let suggestion =
            closest_key(&upper_name, known.iter().map(|(variable, _)| variable.as_str()));
        let suggestion =
            suggestion.map_or(String::new(), |suggestion| format!(", did you mean {suggestion}?"));
        let message = format!("unknown setting{suggestion}");
        // Only upper-case variables are certain to be meant for Clew.
        if name.starts_with(ENV_PREFIX) {
            return Err(ConfigError::Key { key: name, message });
        }
        warnings.push(format!("{name}: {message}"));
    }
    Ok(())
}

/// Whether Kubernetes made this variable for a service whose name begins with ours, such as
/// `CLEW_SERVICE_HOST` or `CLEW_QUERIER_PORT_3200_TCP_ADDR`: they set nothing.
fn is_service_link(name: &str) -> bool {
    let name = format!("_{name}");
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || name.ends_with("_PORT")
        || (name.contains("_PORT_") && (name.contains("_TCP") || name.contains("_UDP")))
}

/// The environment variable that sets `key`.
fn variable_name(key: &str) -> String {
    format!("{ENV_PREFIX}{}", key.replace('.', "_").to_ascii_uppercase())
}

fn to_tree<T: Serialize>(value: &T) -> Result<Value, ConfigError> {
    serde_json::to_value(value)
        .map_err(|error| ConfigError::Key { key: "default".to_owned(), message: error.to_string() })
}

/// Rewrites serde's errors for an integer out of range, and for a text in the place of a section,
/// which may be a secret.
fn explain_serde_error(message: &str) -> String {
    if let Some((_, expected)) = message.rsplit_once(", expected ")
        && (expected == "a map" || expected.starts_with("struct "))
    {
        return "use a map such as {name: value}".to_owned();
    }
    let parts = message.strip_prefix("invalid value: integer `");
    let Some((given, expected)) = parts.and_then(|rest| rest.split_once("`, expected ")) else {
        return message.to_owned();
    };
    let allowed = match expected {
        "u32" => format!("0 to {}", u32::MAX),
        "i32" => format!("{} to {}", i32::MIN, i32::MAX),
        "u64" | "usize" => format!("0 to {}", u64::MAX),
        other => other.to_owned(),
    };
    format!("invalid value {given}: use a whole number, {allowed}")
}

#[cfg(test)]
mod tests;
