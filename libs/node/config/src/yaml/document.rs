//! The tree of a parsed YAML document, and parse errors.

use serde_json::{Map, Value};

/// A YAML parse error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct YamlError {
    /// The line, counted from 1.
    pub line: usize,
    /// The cause, and how to fix it where that is known.
    pub message: String,
}

impl YamlError {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> YamlError {
        YamlError { line, message: message.into() }
    }
}

/// A parsed document and its duplicate keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlDocument {
    /// The value at the top; [`YamlValue::Null`] if the document is empty.
    pub root: YamlNode,
    /// Keys that a mapping has more than once.
    pub repeated: Vec<DuplicateKey>,
}

impl YamlDocument {
    pub(super) fn empty() -> YamlDocument {
        YamlDocument { root: YamlNode { line: 1, content: YamlValue::Null }, repeated: Vec::new() }
    }
}

/// A key that a mapping has twice. The later one counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DuplicateKey {
    pub key: String,
    /// The line of the earlier one.
    pub first: usize,
    /// The line of the later one.
    pub second: usize,
}

impl std::fmt::Display for DuplicateKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let DuplicateKey { key, first, second } = self;
        write!(f, "{key:?} is set on line {first} and again on line {second}: line {second} wins")
    }
}

/// A value and its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlNode {
    /// The line on which it begins, counted from 1.
    pub line: usize,
    /// The value.
    pub content: YamlValue,
}

/// A value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum YamlValue {
    /// Nothing: left empty, `~` or `null`.
    Null,
    /// A scalar as it is written, without its quotes.
    Text(String),
    /// A sequence.
    List(Vec<YamlNode>),
    /// A mapping in the order of the text. No key occurs twice.
    Map(Vec<(String, YamlNode)>),
}

impl YamlNode {
    /// The value with its scalars as strings.
    pub fn to_json(&self) -> Value {
        match &self.content {
            YamlValue::Null => Value::Null,
            YamlValue::Text(text) => Value::String(text.clone()),
            YamlValue::List(items) => items.iter().map(YamlNode::to_json).collect(),
            YamlValue::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| (key.clone(), value.to_json()));
                Value::Object(entries.collect::<Map<_, _>>())
            }
        }
    }
}
