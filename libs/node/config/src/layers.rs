//! One layer of settings over another. The defaults say which settings there are and what type each
//! has, so that a value may be spelled in any way that its type allows.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::ConfigError;
use super::maps::{is_map, parse_entries};
use crate::yaml::{self, YamlNode, YamlValue};

/// The minimum Jaro-Winkler similarity for suggesting a key, from 0 to 1.
const SIMILARITY_MIN: f64 = 0.8;

/// The merged settings, and the origin of each value that is not a default.
pub(crate) struct ConfigLayers {
    /// Defines which settings exist and their types. Never changes.
    defaults: Value,
    /// The effective settings.
    pub(crate) tree: Value,
    origins: BTreeMap<String, String>,
}

impl ConfigLayers {
    pub(crate) fn new(defaults: Value) -> ConfigLayers {
        ConfigLayers { tree: defaults.clone(), defaults, origins: BTreeMap::new() }
    }

    /// The full keys of all settings.
    pub(crate) fn keys(&self) -> Vec<String> {
        let mut keys = Vec::new();
        collect_leaf_keys(&self.defaults, "", &mut keys);
        keys
    }

    /// An error about a key, with the origin of its value.
    pub(crate) fn error(&self, key: &str, message: &str) -> ConfigError {
        let origin = self.origins.get(key).map_or(String::new(), |from| format!(" ({from})"));
        ConfigError::Key { key: key.to_owned(), message: format!("{message}{origin}") }
    }

    /// Puts the settings of a file on top.
    pub(crate) fn add_file(&mut self, root: &YamlNode) -> Result<(), ConfigError> {
        let origin = |line: usize| format!("line {line} of the file");
        self.add("", root, &origin)
    }

    /// Puts one setting on top, given as text.
    pub(crate) fn add_text(
        &mut self,
        key: &str,
        text: &str,
        from: &str,
    ) -> Result<(), ConfigError> {
        let is_yaml = match lookup(&self.defaults, &normalize_key(key)) {
            Some(default) if is_map(default) => text.trim_start().starts_with(['{', '[']),
            Some(Value::Object(_)) => true,
            Some(Value::Array(_)) => text.trim_start().starts_with('['),
            _ => text.trim_start().starts_with(['"', '\'']),
        };
        let parsed = if is_yaml { yaml::read(text).ok() } else { None };
        let plain = || YamlNode { line: 1, content: YamlValue::Text(text.trim().to_owned()) };
        let node = parsed.map_or_else(plain, |document| document.root);
        self.add(key, &node, &|_| from.to_owned())
    }

    /// Puts a value and everything below it on top.
    fn add(
        &mut self,
        key: &str,
        node: &YamlNode,
        origin: &dyn Fn(usize) -> String,
    ) -> Result<(), ConfigError> {
        if let Some((map, name)) = self.split_entry(key) {
            let content = YamlValue::Map(vec![(name.trim().to_owned(), node.clone())]);
            return self.add(map, &YamlNode { line: node.line, content }, origin);
        }
        let key = normalize_key(key);
        self.origins.insert(key.clone(), origin(node.line));
        let Some(default) = lookup(&self.defaults, &key) else {
            let message = self.unknown_key_message(&key);
            return Err(self.error(&key, &message));
        };
        let value = match (default, &node.content) {
            // A setting without a value keeps its default.
            (_, YamlValue::Null) => return Ok(()),
            // A layer adds to the entries of earlier ones, so that secrets can come from elsewhere.
            (default, content) if is_map(default) => parse_entries(content).map(|entries| {
                let known = lookup(&self.tree, &key).and_then(Value::as_object).cloned();
                Value::Object(known.into_iter().flatten().chain(entries).collect())
            }),
            (Value::Object(_), YamlValue::Map(entries)) => {
                for (name, value) in entries {
                    let below = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
                    self.add(&below, value, origin)?;
                }
                return Ok(());
            }
            (Value::Object(_), _) => Err("this is a section: put its settings below it".to_owned()),
            (default, _) => coerce_value(default, &node.content),
        };
        let value = value.map_err(|message| self.error(&key, &message))?;
        set_path(&mut self.tree, &key, value);
        Ok(())
    }

    /// The map and the name, if the key is that of an entry, such as `headers.X-Scope-OrgID`.
    fn split_entry<'a>(&self, key: &'a str) -> Option<(&'a str, &'a str)> {
        let mut splits = key.match_indices('.').map(|(at, _)| (&key[..at], &key[at + 1..]));
        splits.find(|(map, _)| lookup(&self.defaults, &normalize_key(map)).is_some_and(is_map))
    }

    fn unknown_key_message(&self, key: &str) -> String {
        let (section, name) = key.rsplit_once('.').unwrap_or(("", key));
        let Some(Value::Object(known)) = lookup(&self.defaults, section) else {
            return "unknown setting".to_owned();
        };
        let known: Vec<&str> = known.keys().map(String::as_str).collect();
        match closest_key(name, known.iter().copied()) {
            Some(suggestion) => format!("unknown setting, did you mean {suggestion}?"),
            None => format!("unknown setting, use one of {}", known.join(", ")),
        }
    }
}

/// The most similar key in `known`, if it is similar enough to suggest.
pub(crate) fn closest_key<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let scored = known.map(|key| (strsim::jaro_winkler(name, key), key));
    let best = scored.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
    (best.0 >= SIMILARITY_MIN).then_some(best.1)
}

/// The key as settings are written: `Data-Dir` is `data_dir`.
fn normalize_key(key: &str) -> String {
    key.trim().to_ascii_lowercase().replace('-', "_")
}

/// Converts a value to the type of the setting's default.
fn coerce_value(default: &Value, given: &YamlValue) -> Result<Value, String> {
    let text = match given {
        YamlValue::Text(text) => text.trim_end_matches(['\r', '\n']),
        YamlValue::List(items) if default.is_array() => {
            return items.iter().map(list_item).collect();
        }
        YamlValue::List(_) => return Err("takes one value, not a list".to_owned()),
        YamlValue::Map(_) => {
            return Err(
                "expected a single value, but found a section with nested settings".to_owned()
            );
        }
        YamlValue::Null => return Ok(default.clone()),
    };
    match default {
        Value::Bool(_) => {
            let truth = yaml::as_bool(text);
            truth
                .map(Value::Bool)
                .ok_or_else(|| format!("invalid value {text:?}: use true or false"))
        }
        Value::Number(default) => match yaml::as_number(text) {
            Some(number) if default.is_f64() || !number.is_f64() => Ok(Value::Number(number)),
            Some(_) => Err(format!("invalid value {text}: use a whole number")),
            None => Err(format!("invalid number {text:?}")),
        },
        Value::Array(_) => Ok(split_list(text)),
        _ => Ok(Value::String(text.to_owned())),
    }
}

fn list_item(node: &YamlNode) -> Result<Value, String> {
    match &node.content {
        YamlValue::Text(text) => Ok(Value::String(text.clone())),
        // The type of the setting decides whether its items may be sections.
        YamlValue::Map(_) => Ok(node.to_json()),
        _ => Err("takes a list of plain values".to_owned()),
    }
}

/// A list in one text: `a:1, b:1`, also in brackets.
fn split_list(text: &str) -> Value {
    let text = text.trim();
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let items = bare.split(',').map(|item| item.trim().trim_matches(['"', '\'']));
    items.filter(|item| !item.is_empty()).collect()
}

fn lookup<'a>(tree: &'a Value, key: &str) -> Option<&'a Value> {
    if key.is_empty() {
        return Some(tree);
    }
    key.split('.').try_fold(tree, |tree, part| tree.get(part))
}

fn set_path(tree: &mut Value, key: &str, value: Value) {
    let mut slot = tree;
    for part in key.split('.') {
        let Value::Object(map) = slot else { return };
        slot = map.entry(part).or_insert_with(|| Value::Object(Map::new()));
    }
    *slot = value;
}

fn collect_leaf_keys(tree: &Value, path: &str, out: &mut Vec<String>) {
    match tree {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                collect_leaf_keys(value, &path, out);
            }
        }
        _ => out.push(path.to_owned()),
    }
}
