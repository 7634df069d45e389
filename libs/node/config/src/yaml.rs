//! Reads YAML as people, editors and tools save it.
//!
//! Scalars stay as they are written. Whether `on`, `0123` or `1.10` is a boolean, a number or a
//! text depends on the setting, and its reader knows the type ([`as_bool`], [`as_number`]). So
//! every spelling of YAML 1.1 and 1.2 has the meaning that its author had in mind, and quotes
//! around numbers do no harm.
//!
//! Anchors, aliases and `<<` are resolved here. The last of duplicate keys wins, and
//! [`YamlDocument::repeated`] lists them.

mod build;
mod document;
mod hints;

use serde_json::Number;

pub use self::document::{DuplicateKey, YamlDocument, YamlError, YamlNode, YamlValue};

/// The memory that the values of a file may take with their aliases resolved.
const FILE_BYTES_MAX: usize = 64 << 20;

/// Reads the one document in `text`.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read(text: &str) -> Result<YamlDocument, YamlError> {
    read_limited(text, FILE_BYTES_MAX)
}

/// Like [`read`], for the body of a request: its values may take about `bytes_max` bytes of memory.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read_limited(text: &str, bytes_max: usize) -> Result<YamlDocument, YamlError> {
    let mut documents = build::parse_documents(text, bytes_max)?;
    documents.retain(|document| document.root.content != YamlValue::Null);
    if let Some(second) = documents.get(1) {
        let message = "a second document begins here: put everything into one, without `---`";
        return Err(YamlError::new(second.root.line, message));
    }
    Ok(documents.pop().unwrap_or_else(YamlDocument::empty))
}

/// Reads every document in `text`, such as the objects in a manifest of Kubernetes.
///
/// # Errors
/// [`YamlError`] names the line.
pub fn read_all(text: &str) -> Result<Vec<YamlDocument>, YamlError> {
    build::parse_documents(text, FILE_BYTES_MAX)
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
    /// 2^53: doubles represent every integer up to this one.
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    #[allow(clippy::cast_possible_truncation, reason = "it is whole and within the range")]
    match number.fract() == 0.0 && number.abs() <= EXACT_MAX {
        true => Some((number as i64).into()),
        false => Number::from_f64(number),
    }
}

#[cfg(test)]
mod tests;
