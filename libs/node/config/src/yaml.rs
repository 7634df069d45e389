//! Reads YAML as people, editors and tools save it.
//!
//! Scalars stay as they are written. Whether `on`, `0123` or `1.10` is a boolean, a number or a
//! text depends on the setting, and its reader knows the type ([`as_bool`], [`as_number`]). So
//! every spelling of YAML 1.1 and 1.2 has the meaning that its author had in mind, and quotes
//! around numbers do no harm.
//!
//! Anchors, aliases and `<<` are resolved here. Of repeated keys the last counts, and
//! [`YamlDocument::repeated`] lists them.

mod build;
mod encoding;
mod hints;

use serde_json::{Map, Number, Value};

/// The memory that the values of a file may take with their aliases resolved.
const FILE_BYTES_MAX: usize = 64 << 20;

/// Why a text is not understood.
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

/// A document and what is odd about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct YamlDocument {
    /// The value at the top; [`YamlValue::Null`] if the document is empty.
    pub root: YamlNode,
    /// Keys that a mapping has more than once.
    pub repeated: Vec<DuplicateKey>,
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

/// A value and where it stands.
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

/// Reads the one document in `bytes`, which may be UTF-8 or UTF-16.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read(bytes: &[u8]) -> Result<YamlDocument, YamlError> {
    read_limited(bytes, FILE_BYTES_MAX)
}

/// Like [`read`], for the body of a request: its values may take about `bytes_max` bytes of memory.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read_limited(bytes: &[u8], bytes_max: usize) -> Result<YamlDocument, YamlError> {
    let mut documents = build::parse_documents(&encoding::decode(bytes)?, bytes_max)?;
    documents.retain(|document| document.root.content != YamlValue::Null);
    if let Some(second) = documents.get(1) {
        let message = "a second document begins here: put everything into one, without `---`";
        return Err(YamlError::new(second.root.line, message));
    }
    Ok(documents.pop().unwrap_or_else(YamlDocument::empty))
}

/// Reads every document in `bytes`, such as the objects in a manifest of Kubernetes.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read_all(bytes: &[u8]) -> Result<Vec<YamlDocument>, YamlError> {
    build::parse_documents(&encoding::decode(bytes)?, FILE_BYTES_MAX)
}

impl YamlDocument {
    fn empty() -> YamlDocument {
        YamlDocument { root: YamlNode { line: 1, content: YamlValue::Null }, repeated: Vec::new() }
    }
}

/// The truth value that a scalar spells: `true`, `yes`, `on`, `y` or `1` and their opposites, in
/// any letter case.
pub fn as_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "y" | "1" => Some(true),
        "false" | "no" | "off" | "n" | "0" => Some(false),
        _ => None,
    }
}

/// The number that a scalar spells, such as `500000`, `500_000`, `5e5` or `0.5`. A whole number is
/// an integer, however it is written.
pub fn as_number(text: &str) -> Option<Number> {
    let text = text.trim().replace('_', "");
    // `007` may mean seven, or be octal or a text.
    let digits = text.trim_start_matches(['+', '-']);
    let is_ambiguous = digits.len() > 1 && digits.starts_with('0') && !digits.starts_with("0.");
    if is_ambiguous || !digits.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    let plain = text.trim_start_matches('+');
    if let Ok(whole) = plain.parse::<u64>() {
        return Some(whole.into());
    }
    if let Ok(whole) = plain.parse::<i64>() {
        return Some(whole.into());
    }
    let number = plain.parse::<f64>().ok()?;
    /// Up to here a double tells whole numbers apart.
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    #[allow(clippy::cast_possible_truncation, reason = "it is whole and within the range")]
    match number.fract() == 0.0 && number.abs() <= EXACT_MAX {
        true => Some((number as i64).into()),
        false => Number::from_f64(number),
    }
}

#[cfg(test)]
mod tests;
