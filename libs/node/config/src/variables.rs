//! `${NAME}` in the values of settings, as in Tempo and the OpenTelemetry Collector.
//!
//! Values are expanded after the YAML is parsed, so a variable cannot change its structure.

use std::collections::{BTreeMap, BTreeSet};

use super::ConfigError;
use crate::yaml::{YamlNode, YamlValue};

const ESCAPE_HINT: &str = "for the text itself, write $${ instead of ${";

/// Replaces references to environment variables.
pub(crate) struct VariableExpander<'a> {
    variables: &'a BTreeMap<String, String>,
    /// The names to which the settings have referred.
    pub(crate) used: BTreeSet<String>,
}

impl<'a> VariableExpander<'a> {
    pub(crate) fn new(variables: &'a BTreeMap<String, String>) -> Self {
        VariableExpander { variables, used: BTreeSet::new() }
    }

    /// Expands all values at and below `key` in a file.
    pub(crate) fn expand_node(
        &mut self,
        key: &str,
        node: &mut YamlNode,
    ) -> Result<(), ConfigError> {
        let line = node.line;
        match &mut node.content {
            YamlValue::Null => {}
            YamlValue::Text(text) => {
                let expanded = self.expand(text).map_err(|message| ConfigError::Key {
                    key: key.to_owned(),
                    message: format!("{message} (line {line} of the file)"),
                })?;
                *text = expanded;
            }
            YamlValue::List(items) => {
                for item in items {
                    self.expand_node(key, item)?;
                }
            }
            YamlValue::Map(entries) => {
                for (name, value) in entries {
                    let below = if key.is_empty() { name.clone() } else { format!("{key}.{name}") };
                    self.expand_node(&below, value)?;
                }
            }
        }
        Ok(())
    }

    /// Expands one value. The error names the variable, and quotes nothing else: it may be a secret.
    pub(crate) fn expand(&mut self, text: &str) -> Result<String, String> {
        let (mut expanded, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("${") {
            rest = after;
            if let Some(before) = before.strip_suffix('$') {
                expanded.push_str(before);
                expanded.push_str("${");
                continue;
            }
            expanded.push_str(before);
            let (reference, remainder) = after.split_once('}').unwrap_or_default();
            match self.resolve(reference)? {
                Some(value) => {
                    expanded.push_str(&value);
                    rest = remainder;
                }
                None => expanded.push_str("${"),
            }
        }
        expanded.push_str(rest);
        Ok(expanded)
    }

    /// The value for the text between the braces. `None` if it names no variable, as in `${1}` or
    /// Grafana's `${__value.raw}`.
    fn resolve(&mut self, reference: &str) -> Result<Option<String>, String> {
        let unprefixed = reference.strip_prefix("env:").filter(|rest| !rest.starts_with('-'));
        let reference = unprefixed.unwrap_or(reference);
        let end = reference.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, suffix) = reference.split_at(end.unwrap_or(reference.len()));
        let is_name = name.starts_with(|c: char| !c.is_ascii_digit());
        if !is_name || !(suffix.is_empty() || suffix.starts_with([':', '-', '=', '?', '+'])) {
            return Ok(None);
        }
        self.used.insert(name.to_owned());
        let value = self.variables.get(name).map(String::as_str);
        let value = match suffix.strip_prefix(":-") {
            Some(default) if !default.contains("${") => {
                value.filter(|value| !value.is_empty()).unwrap_or(default)
            }
            None if suffix.is_empty() => value.ok_or_else(|| {
                format!("the environment variable {name} is not set; {ESCAPE_HINT}")
            })?,
            _ => return Err(format!("use ${{{name}}} or ${{{name}:-default}}; {ESCAPE_HINT}")),
        };
        Ok(Some(value.to_owned()))
    }
}

/// How to write a value so that nothing in it is expanded.
pub(crate) fn escape_variables(text: &str) -> String {
    text.replace("${", "$${")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(text: &str) -> Result<String, String> {
        let variables = [("A", "1"), ("EMPTY", ""), ("NESTED", "${A}")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        VariableExpander::new(&BTreeMap::from(variables)).expand(text)
    }

    #[test]
    fn references_are_replaced_once() {
        for (text, expected) in [
            ("s3://${A}/${env:A}", "s3://1/1"),
            ("${A:-2} ${B:-a:b} ${EMPTY:-3} ${env:B:-}.${EMPTY}", "1 a:b 3 ."),
            ("${NESTED}", "${A}"),
            ("$${A} ${A}", "${A} 1"),
        ] {
            assert_eq!(expand(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn patterns_and_passwords_stay_as_they_are() {
        for text in
            ["^a$", "pa$$word$A", "${1}", r"\$\{A\}", "${__value.raw}", "#{A}", "${A", "${}"]
        {
            assert_eq!(expand(text).as_deref(), Ok(text));
        }
        for text in ["${A}", "$${A}", "a$$${B:-c}${"] {
            assert_eq!(expand(&escape_variables(text)).as_deref(), Ok(text));
        }
    }

    #[test]
    fn an_error_names_the_variable_and_nothing_else() {
        for text in ["canary${UNSET}", "${UNSET:canary}", "${UNSET-canary}", "${UNSET:-${canary}}"]
        {
            let error = expand(text).unwrap_err();
            assert!(error.contains("UNSET") && !error.contains("canary"), "{error}");
        }
    }
}
