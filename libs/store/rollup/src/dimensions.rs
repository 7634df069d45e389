//! Attributes that split the series of operations and calls, such as the environment.
//!
//! All dimensions of a series are one string, so that a series has a fixed number of names. An
//! attribute that the spans do not have gets an entry with an empty value. So an attribute without
//! an entry is *unknown*: it was not configured, or it was dropped to limit cardinality.

use std::sync::Arc;

use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, SERVICE_VERSION};
use clew_traceql::{AttributeScope, Static};

/// The attributes of resources that are always stored.
pub const DEFAULT_DIMENSIONS: [&str; 3] =
    [ENVIRONMENT_ATTRIBUTES[0], ENVIRONMENT_ATTRIBUTES[1], SERVICE_VERSION];

/// Maximum number of further attributes.
pub const DIMENSIONS_MAX: usize = 16;

/// Longer values are unknown. It is below the length up to which indexes keep strings whole.
const VALUE_BYTES_MAX: usize = 200;

const END_OF_KEY: char = '\u{1f}';
const END_OF_ENTRY: char = '\u{1e}';

/// The key of the sender's sampling weight. Without an entry, that is 1.
const WEIGHT_KEY: &str = "w";

/// The dimensions of a series. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Dimensions(pub(crate) Arc<str>);

impl Dimensions {
    /// Dimensions with these values. [`Static::Nil`] stands for an absent attribute.
    pub fn new<'a>(
        values: impl IntoIterator<Item = (AttributeScope, &'a str, Static)>,
        weight: f64,
    ) -> Dimensions {
        let mut text = String::new();
        for (scope, name, value) in values {
            if let Some(value) = encode_value(&value) {
                put_entry(&mut text, scope, name, &value);
            }
        }
        Dimensions::from_entries(text, weight)
    }

    fn from_entries(mut text: String, weight: f64) -> Dimensions {
        if weight != 1.0 {
            put_weight(&mut text, &weight.to_string());
        }
        Dimensions(text.into())
    }

    /// The value of an attribute, [`Static::Nil`] if the spans lack it, or `None` if it is unknown.
    pub fn get(&self, scope: AttributeScope, name: &str) -> Option<Static> {
        let tag = scope_tag(scope)?;
        let (_, value) = entries(&self.0).find(|(key, _)| key.strip_prefix(tag) == Some(name))?;
        decode_value(value)
    }

    /// The value of the Prometheus label for an attribute, or `None` if it is unknown. As in Tempo,
    /// the resource takes precedence over the span. Both names of the environment stand in for each
    /// other.
    pub fn label_value(&self, name: &str) -> Option<Arc<str>> {
        let synonyms = ENVIRONMENT_ATTRIBUTES.into_iter();
        let synonyms = synonyms.filter(|_| ENVIRONMENT_ATTRIBUTES.contains(&name));
        let of_resource = std::iter::once(name).chain(synonyms);
        let mut values = of_resource.map(|name| self.get(AttributeScope::Resource, name));
        let value = match values.find(|value| *value != Some(Static::Nil)) {
            Some(value) => value?,
            None if DEFAULT_DIMENSIONS.contains(&name) => {
                self.get(AttributeScope::Span, name).unwrap_or(Static::Nil)
            }
            None => self.get(AttributeScope::Span, name)?,
        };
        Some(match value {
            Static::String(text) => text,
            Static::Int(number) => number.to_string().into(),
            Static::Float(number) => number.to_string().into(),
            Static::Bool(truth) => truth.to_string().into(),
            _ => Arc::default(),
        })
    }

    /// How many spans each one stands for because its sender samples, or `None` if that is unknown.
    pub fn weight(&self) -> Option<f64> {
        match entries(&self.0).find(|(key, _)| *key == WEIGHT_KEY) {
            Some((_, weight)) => weight.parse().ok().filter(|weight: &f64| weight.is_finite()),
            None => Some(1.0),
        }
    }

    /// The same dimensions with another sampling weight.
    pub(crate) fn with_weight(&self, weight: f64) -> Dimensions {
        Dimensions::from_entries(split_weight(&self.0).0, weight)
    }

    /// The memory of its names and values.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Replaces the strings and integers for which `replace` returns a text.
    #[must_use]
    pub fn replace_values(&self, replace: impl Fn(&str) -> Option<&'static str>) -> Dimensions {
        let replacement = |key: &str, value: &str| {
            value.strip_prefix(['s', 'i']).filter(|_| key != WEIGHT_KEY).and_then(&replace)
        };
        let entry = |(key, value): (&str, &str)| match replacement(key, value) {
            Some(other) => format!("{key}{END_OF_KEY}s{other}{END_OF_ENTRY}"),
            None => format!("{key}{END_OF_KEY}{value}{END_OF_ENTRY}"),
        };
        Dimensions(entries(&self.0).map(entry).collect::<String>().into())
    }
}

fn entries(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split(END_OF_ENTRY).filter_map(|entry| entry.split_once(END_OF_KEY))
}

const fn scope_tag(scope: AttributeScope) -> Option<char> {
    match scope {
        AttributeScope::Resource => Some('r'),
        AttributeScope::Span => Some('s'),
        _ => None,
    }
}

/// A value after a letter for its type, or `None` if it cannot be a dimension.
pub(crate) fn encode_value(value: &Static) -> Option<String> {
    let fits =
        |text: &str| text.len() <= VALUE_BYTES_MAX && !text.contains([END_OF_KEY, END_OF_ENTRY]);
    Some(match value {
        Static::Nil => String::new(),
        Static::String(text) if fits(text) => format!("s{text}"),
        Static::Int(number) => format!("i{number}"),
        // Indexes do not tell the two zeros apart.
        Static::Float(number) => format!("f{:e}", number + 0.0),
        Static::Bool(truth) => format!("b{truth}"),
        _ => return None,
    })
}

fn decode_value(text: &str) -> Option<Static> {
    match text.split_at_checked(1) {
        None => text.is_empty().then_some(Static::Nil),
        Some(("s", text)) => Some(Static::string(text)),
        Some(("i", number)) => number.parse().ok().map(Static::Int),
        Some(("f", number)) => number.parse().ok().map(Static::Float),
        Some(("b", truth)) => truth.parse().ok().map(Static::Bool),
        Some(_) => None,
    }
}

/// Appends an attribute with an [encoded](encode_value) value.
pub(crate) fn put_entry(text: &mut String, scope: AttributeScope, name: &str, value: &str) {
    text.extend(scope_tag(scope));
    text.extend([name, "\u{1f}", value, "\u{1e}"]);
}

pub(crate) fn put_weight(text: &mut String, weight: &str) {
    text.extend([WEIGHT_KEY, "\u{1f}", weight, "\u{1e}"]);
}

/// The attributes, and the text of the weight if there is one.
pub(crate) fn split_weight(text: &str) -> (String, Option<&str>) {
    let weight = entries(text).find(|(key, _)| *key == WEIGHT_KEY);
    (retain(text, |_| true, false), weight.map(|(_, weight)| weight))
}

/// Keeps the attributes whose names are selected, and optionally the weight.
pub(crate) fn retain(text: &str, is_selected: impl Fn(&str) -> bool, keeps_weight: bool) -> String {
    let is_kept = |key: &str| match key {
        WEIGHT_KEY => keeps_weight,
        _ => key.get(1..).is_some_and(&is_selected),
    };
    let kept = entries(text).filter(|(key, _)| is_kept(key));
    kept.flat_map(|(key, value)| [key, "\u{1f}", value, "\u{1e}"]).collect()
}

/// The first step to limit cardinality: keeps what SLOs need.
pub(crate) fn essential(text: &str) -> String {
    retain(text, |name| ENVIRONMENT_ATTRIBUTES.contains(&name), true)
}

/// The last step to limit cardinality: keeps only whether there was a weight.
pub(crate) fn unknown(text: &str) -> String {
    let mut rest = String::new();
    if entries(text).any(|(key, _)| key == WEIGHT_KEY) {
        put_weight(&mut rest, "");
    }
    rest
}

#[cfg(test)]
mod tests {
    use AttributeScope::{Resource, Span};

    use super::*;

    fn sample() -> Dimensions {
        let values = [
            (Resource, "deployment.environment.name", Static::Nil),
            (Resource, "deployment.environment", Static::string("prod")),
            (Resource, "code", Static::Nil),
            (Span, "code", Static::Int(200)),
            (Resource, "odd", Static::string("a\u{1e}rforged\u{1f}sb")),
        ];
        Dimensions::new(values, 4.0)
    }

    #[test]
    fn absent_attributes_differ_from_unknown_ones() {
        let dimensions = sample();
        assert_eq!(dimensions.get(Span, "code"), Some(Static::Int(200)));
        assert_eq!(dimensions.get(Resource, "code"), Some(Static::Nil));
        for name in ["odd", "forged", "service.version"] {
            assert_eq!(dimensions.get(Resource, name), None, "{name}");
        }
        assert_eq!(dimensions.label_value("code").as_deref(), Some("200"));
        assert_eq!(dimensions.label_value(ENVIRONMENT_ATTRIBUTES[0]).as_deref(), Some("prod"));
        assert_eq!(dimensions.label_value("service.version"), None);
    }

    #[test]
    fn the_environment_and_the_weight_are_dropped_last() {
        let essential = Dimensions(essential(&sample().0).into());
        assert_eq!((essential.weight(), essential.label_value("code")), (Some(4.0), None));
        assert_eq!(essential.label_value(ENVIRONMENT_ATTRIBUTES[0]).as_deref(), Some("prod"));
        assert_eq!(Dimensions(unknown(&sample().0).into()).weight(), None);
        assert_eq!(Dimensions(unknown("").into()).weight(), Some(1.0));
    }
}
