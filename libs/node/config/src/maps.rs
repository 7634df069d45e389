//! Settings whose names the user chooses, such as HTTP headers and labels. Their default is an
//! empty map. Names keep their spelling, and errors never repeat a value, which may be a secret.

use serde_json::{Map, Value};

use crate::yaml::YamlValue;

const FORM: &str = "use a map such as {name: value}, or name=value,other=value";

/// Whether the setting with this default is a map.
pub(crate) fn is_map(default: &Value) -> bool {
    default.as_object().is_some_and(Map::is_empty)
}

/// The entries of a YAML map, of a list of `name=value`, or of such pairs separated by commas.
pub(crate) fn parse_entries(given: &YamlValue) -> Result<Vec<(String, Value)>, String> {
    match given {
        YamlValue::Null => Ok(Vec::new()),
        YamlValue::Map(entries) => {
            let entries = entries.iter();
            entries.map(|(name, node)| Ok((name.clone(), scalar(&node.content)?.into()))).collect()
        }
        YamlValue::List(items) => {
            items.iter().map(|node| parse_pair(scalar(&node.content)?)).collect()
        }
        YamlValue::Text(text) => {
            let pairs = text.split([',', '\n']).filter(|pair| !pair.trim().is_empty());
            pairs.map(parse_pair).collect()
        }
    }
}

fn scalar(content: &YamlValue) -> Result<&str, String> {
    match content {
        YamlValue::Text(text) => Ok(text.trim()),
        YamlValue::Null => Ok(""),
        YamlValue::List(_) | YamlValue::Map(_) => Err(FORM.to_owned()),
    }
}

fn parse_pair(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once(['=', ':']).ok_or(FORM)?;
    Ok((name.trim().to_owned(), value.trim().into()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize};

    use crate::{ConfigError, load};

    #[derive(Debug, Default, Serialize, Deserialize)]
    struct HeaderConfig {
        http_headers: BTreeMap<String, String>,
    }

    fn headers(variable: Option<&str>, settings: &[&str]) -> Result<String, ConfigError> {
        let variables = variable.map(|text| ("CLEW_HTTP_HEADERS".to_owned(), text.to_owned()));
        let settings: Vec<String> = settings.iter().map(|text| (*text).to_owned()).collect();
        Ok(format!("{:?}", load::<HeaderConfig>(None, variables, &settings)?.config.http_headers))
    }

    #[test]
    fn maps_have_several_spellings_and_layers_add_up() {
        let expected = r#"{"X-Key": "a: b==", "X.Org": "7"}"#;
        for (variable, settings) in [
            (None, ["http_headers={X-Key: 'a: b==', X.Org: 7}"].as_slice()),
            (None, &["http_headers=['X-Key: a: b==', X.Org=7]"]),
            (Some("X-Key=a: b==, X.Org=7\n"), &[]),
            (Some("X-Key: a: b==,X.Org=1"), &["HTTP-Headers.X.Org=7"]),
        ] {
            assert_eq!(headers(variable, settings).unwrap(), expected, "{settings:?}");
        }
    }

    #[test]
    fn errors_do_not_repeat_values() {
        for text in ["Bearer canary", "{a: [canary]}"] {
            let error = headers(Some(text), &[]).unwrap_err().to_string();
            assert!(error.contains("http_headers: use a map") && !error.contains("canary"));
        }
    }
}
