//! Selects values in JSON text by a path, without building a tree of the rest.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use crate::otlp::AnyValueView;

/// The parser limits the depth of one text, but not that of texts within texts.
const DEPTH_MAX: u32 = 32;

/// Keys and positions with dots between them, such as `items.0.sku` or `$.items[0].sku`.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct JsonPath {
    written: String,
    dotted: String,
}

impl JsonPath {
    pub fn new(written: &str) -> JsonPath {
        let is_rooted = written == "$" || written.starts_with("$.") || written.starts_with("$[");
        let dotted = written[usize::from(is_rooted)..].replace("[*]", "").replace('[', ".");
        let dotted = dotted.replace(']', "").trim_start_matches('.').to_owned();
        JsonPath { written: written.to_owned(), dotted }
    }

    pub fn as_str(&self) -> &str {
        &self.written
    }

    /// Visits the values at the path: each element of an array, and an object as its text. Senders cut
    /// long attributes, so the values before a mistake in the text count.
    pub fn select(&self, text: &str, visit: &mut dyn FnMut(AnyValueView<'_>)) {
        PathSelector { path: &self.dotted, depth: 0, visit }.read(text);
    }
}

struct PathSelector<'a> {
    /// What is left of it.
    path: &'a str,
    depth: u32,
    visit: &'a mut dyn FnMut(AnyValueView<'_>),
}

impl PathSelector<'_> {
    fn read(self, text: &str) {
        let _ = self.deserialize(&mut serde_json::Deserializer::from_str(text));
    }

    fn enter<'a>(&'a mut self, path: &'a str) -> PathSelector<'a> {
        PathSelector { path, depth: self.depth + 1, visit: self.visit }
    }

    fn emit(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Bool(truth) => (self.visit)(AnyValueView::Bool(*truth)),
            Value::Number(number) => (self.visit)(match number.as_i64() {
                Some(number) => AnyValueView::Int(number),
                None => AnyValueView::Double(number.as_f64().unwrap_or(f64::NAN)),
            }),
            Value::String(text) => (self.visit)(AnyValueView::String(text)),
            Value::Array(elements) => elements.iter().for_each(|element| self.emit(element)),
            Value::Object(_) => (self.visit)(AnyValueView::String(&value.to_string())),
        }
    }
}

impl<'de> DeserializeSeed<'de> for PathSelector<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(mut self, input: D) -> Result<(), D::Error> {
        match self.path {
            _ if self.depth > DEPTH_MAX => IgnoredAny::deserialize(input).map(drop),
            "" => Value::deserialize(input).map(|value| self.emit(&value)),
            _ => input.deserialize_any(self),
        }
    }
}

/// The path goes on, so a scalar has nothing to select, unless it is JSON itself.
impl<'de> Visitor<'de> for PathSelector<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        while let Some(ObjectKey(key)) = entries.next_key()? {
            // A key may have dots, so the path is not split at them.
            match self.path.strip_prefix(&*key) {
                Some("") => entries.next_value_seed(self.enter(""))?,
                Some(rest) if rest.starts_with('.') => {
                    entries.next_value_seed(self.enter(&rest[1..]))?
                }
                _ => drop(entries.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }

    /// Unless the path names an index, it is applied to every element.
    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<(), A::Error> {
        let (first, rest) = self.path.split_once('.').unwrap_or((self.path, ""));
        let (wanted, whole) = (first.parse::<usize>().ok(), self.path);
        for at in 0.. {
            let element = match wanted {
                None => elements.next_element_seed(self.enter(whole))?,
                Some(wanted) if wanted == at => elements.next_element_seed(self.enter(rest))?,
                Some(_) => elements.next_element::<IgnoredAny>()?.map(drop),
            };
            let Some(()) = element else { break };
        }
        Ok(())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        PathSelector { depth: self.depth + 1, ..self }.read(text);
        Ok(())
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }
}

/// A key is only copied if it has escapes.
#[derive(Deserialize)]
struct ObjectKey<'a>(#[serde(borrow)] Cow<'a, str>);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::otlp::plain_json::format_value;

    fn select(text: &str, path: &str) -> String {
        let mut found = Vec::new();
        JsonPath::new(path).select(text, &mut |value| found.push(format_value(value).unwrap()));
        found.join(" ")
    }

    #[test]
    fn paths_lead_through_objects_arrays_and_texts() {
        let order = r#"{"pl\u0061n": "pro", "a.b": 1.5, "a": {"c": true, "d": null}, "plans": 3,
            "items": [{"sku": "x"}, 7, {"sku": "y"}], "inner": "{\"n\": -2}", "$ref": 1}"#;
        for (path, expected) in [
            ("plan", r#""pro""#),
            ("a.b", "1.5"),
            ("$.a.c", "true"),
            ("a.d", ""),
            ("a", r#""{\"c\":true,\"d\":null}""#),
            ("items.sku", r#""x" "y""#),
            ("items[*].sku", r#""x" "y""#),
            ("items[2].sku", r#""y""#),
            ("items.1", "7"),
            ("items.3", ""),
            ("inner.n", "-2"),
            ("plan.x", ""),
            ("$ref", "1"),
        ] {
            assert_eq!(select(order, path), expected, "{path}");
        }
    }

    #[test]
    fn broken_and_deep_texts_give_what_can_be_read() {
        assert_eq!(select(r#"{"a": 1, "b": "cut of"#, "a"), "1");
        assert_eq!(select(r#"{"a": 1, "b": "cut of"#, "b"), "");
        assert_eq!(select("no JSON", "a"), "");
        assert_eq!(select(&"[".repeat(100_000), "a"), "");
    }
}
