//! Reads an SLO in Clew's own format, and the values that it shares with OpenSLO.

use std::time::Duration;

use clew_model::time::{DAY_MINUTES, DurationError, parse_duration};
use serde_json::{Map, Value, json};

use crate::definition::{MINUTES_MAX, Slo};
use crate::error::SloError;
use crate::selection::{RequestFilter, environment_filter, good_filter, service_filter};
use crate::target::{TargetUnit, parse_target, to_percent};

/// With fewer requests in the long window there is no alert, unless the SLO says otherwise.
pub(crate) const REQUESTS_MIN: u64 = 100;

/// The window of an SLO that names none.
pub(crate) const WINDOW: Duration = Duration::from_secs(30 * 86_400);

pub(crate) const WINDOW_MAX: Duration = Duration::from_secs(MINUTES_MAX as u64 * 60);

/// The days of a month and of a quarter, by their letters in OpenSLO.
const CALENDAR_UNITS: [(char, u32); 2] = [('M', 30), ('Q', 90)];

/// Reads a single SLO called `name`, which the document may omit. The returned document includes
/// the name.
///
/// # Errors
/// [`SloError`] for the first part that cannot be used.
pub fn read_one(name: &str, document: &Value) -> Result<(Slo, Value), SloError> {
    let Some(fields) = document.as_object() else {
        return Err(SloError::new("the document", "use a mapping, such as `target: 99.9`"));
    };
    let mut fields = fields.clone();
    let named = fields.insert("name".to_owned(), Value::from(name));
    if named.is_some_and(|named| named != name) {
        return Err(SloError::new("name", format!("use {name:?} as in the path, or leave it out")));
    }
    let document = Value::Object(fields);
    let object = DocumentMapping::from_value(&document, String::new())?;
    object.deny_unknown_keys(&SLO_KEYS)?;
    let slo = object.slo(None)?;
    Ok((slo, document))
}

/// Whether a document is an object of OpenSLO, or a list of them.
pub fn is_openslo(document: &Value) -> bool {
    objects_in(std::slice::from_ref(document)).any(|object| object.get("apiVersion").is_some())
}

impl Slo {
    /// A document in Clew's own format that counts the same requests, for [`read_one`].
    pub fn to_document(&self) -> Value {
        let window = match self.minutes() {
            minutes if minutes % DAY_MINUTES == 0 => format!("{}d", minutes / DAY_MINUTES),
            minutes => format!("{minutes}m"),
        };
        let mut document = json!({
            "name": self.name,
            "service": self.service,
            "filter": self.total.text(),
            "good": self.good.text(),
            "target": format!("{}%", to_percent(self.target)),
            "window": window,
        });
        if !self.description.is_empty() {
            document["description"] = json!(self.description);
        }
        document
    }
}

/// The keys of an SLO; in files there is also `tenant`.
pub(crate) const SLO_KEYS: [&str; 13] = [
    "name",
    "description",
    "service",
    "namespace",
    "environment",
    "operation",
    "filter",
    "good",
    "bad",
    "faster_than",
    "target",
    "window",
    "requests_min",
];

pub(crate) fn checked_window(window: Duration, location: &str) -> Result<Duration, SloError> {
    let minutes = window.as_secs() / 60;
    match (1..=u64::from(MINUTES_MAX)).contains(&minutes) {
        true => Ok(window),
        false => Err(SloError::new(location, "use a duration from 1m to 90d")),
    }
}

/// A YAML mapping with its path in the document, for error messages.
pub(crate) struct DocumentMapping<'a> {
    location: String,
    pub(crate) fields: &'a Map<String, Value>,
}

impl<'a> DocumentMapping<'a> {
    pub(crate) fn from_value(
        value: &'a Value,
        location: String,
    ) -> Result<DocumentMapping<'a>, SloError> {
        match value.as_object() {
            Some(fields) => Ok(DocumentMapping { location, fields }),
            None => Err(SloError::new(location, "use a mapping, such as `name: checkout`")),
        }
    }

    /// The SLO that it describes.
    pub(crate) fn slo(&self, tenant: Option<String>) -> Result<Slo, SloError> {
        let name = self.required_text("name")?;
        let service = self.text("service")?;
        let filter = match (self.text("filter")?, &service) {
            (Some(filter), _) => filter,
            (None, Some(service)) => {
                let (namespace, operation) = (self.text("namespace")?, self.text("operation")?);
                service_filter(service, namespace.as_deref(), operation.as_deref())
            }
            (None, None) => return Err(self.error("service", "give a service or a filter")),
        };
        let total = RequestFilter::parse(&filter).map_err(|error| self.error("filter", error))?;
        let total = match self.has("environment") {
            true => environment_filter(&total, &self.required_text("environment")?)
                .map_err(|error| self.error("environment", error))?,
            false => total,
        };
        let limit = self.duration("faster_than", "ms")?;
        let good = good_filter(&total, &self.success_condition()?, limit)
            .map_err(|error| self.error("filter", error))?;
        let window = self.window("window")?.unwrap_or(WINDOW);
        let (target, note) = self.target("target", TargetUnit::PercentOrRatio)?;
        Ok(Slo {
            service: service.unwrap_or_else(|| name.clone()),
            description: self.text("description")?.unwrap_or_default(),
            tenant,
            total,
            good,
            target,
            window: checked_window(window, &self.key_path("window"))?,
            requests_min: match self.text("requests_min")? {
                None => REQUESTS_MIN,
                Some(text) => text.trim().replace('_', "").parse().map_err(|_| {
                    self.error("requests_min", "use a whole number that is not negative")
                })?,
            },
            name,
            notes: note.into_iter().collect(),
        })
    }

    /// The condition for the requests that count as a success, however long they took.
    fn success_condition(&self) -> Result<String, SloError> {
        let filter = |key: &str| {
            let parse =
                |text: String| RequestFilter::parse(&text).map_err(|of| self.error(key, of));
            self.text(key)?.map(parse).transpose()
        };
        match (filter("good")?, filter("bad")?) {
            (Some(_), Some(_)) => Err(self.error("bad", "give either good or bad")),
            (Some(good), None) => Ok(format!("({})", good.condition())),
            (None, Some(bad)) => Ok(format!("!({})", bad.condition())),
            (None, None) => Ok("status != error".to_owned()),
        }
    }

    /// The mapping under a key.
    pub(crate) fn object(&self, key: &str) -> Result<DocumentMapping<'a>, SloError> {
        match self.fields.get(key) {
            Some(value) => DocumentMapping::from_value(value, self.key_path(key)),
            None => Err(self.error(key, "missing")),
        }
    }

    pub(crate) fn key_path(&self, key: &str) -> String {
        if self.location.is_empty() { key.to_owned() } else { format!("{}.{key}", self.location) }
    }

    pub(crate) fn error(&self, key: &str, message: impl Into<String>) -> SloError {
        SloError::new(self.key_path(key), message)
    }

    pub(crate) fn deny_unknown_keys(&self, known: &[&str]) -> Result<(), SloError> {
        match self.fields.keys().find(|key| !known.contains(&key.as_str())) {
            None => Ok(()),
            Some(key) => Err(self.error(key, format!("unknown key; use {}", known.join(", ")))),
        }
    }

    /// Whether a key has a value.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.fields.get(key).is_some_and(|value| !value.is_null())
    }

    /// A scalar as text.
    pub(crate) fn text(&self, key: &str) -> Result<Option<String>, SloError> {
        match self.fields.get(key) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(value @ (Value::Number(_) | Value::Bool(_))) => Ok(Some(value.to_string())),
            Some(_) => Err(self.error(key, "use a string or a number")),
        }
    }

    pub(crate) fn required_text(&self, key: &str) -> Result<String, SloError> {
        let text = self.text(key)?.filter(|text| !text.trim().is_empty());
        text.ok_or_else(|| self.error(key, "missing"))
    }

    /// A target as a ratio, and a warning if it was interpreted differently than written.
    pub(crate) fn target(
        &self,
        key: &str,
        unit: TargetUnit,
    ) -> Result<(f64, Option<String>), SloError> {
        parse_target(&self.required_text(key)?, unit).map_err(|message| self.error(key, message))
    }

    /// A number alone is refused, with the advice to add `usual_unit`.
    fn duration(&self, key: &str, usual_unit: &str) -> Result<Option<Duration>, SloError> {
        let duration = self.text(key)?.map(|text| parse_duration(&text)).transpose();
        duration.map_err(|error| match error {
            DurationError::MissingUnit(number) => {
                self.error(key, format!("add a unit, such as {number}{usual_unit}"))
            }
            DurationError::Malformed(_) => self.error(key, error.to_string()),
        })
    }

    /// A duration, which may also be in months or quarters.
    pub(crate) fn window(&self, key: &str) -> Result<Option<Duration>, SloError> {
        let text = self.text(key)?.unwrap_or_default();
        let days = CALENDAR_UNITS.iter().find_map(|(unit, days)| {
            text.trim()
                .strip_suffix(*unit)?
                .trim()
                .parse::<f64>()
                .ok()
                .map(|n| n * f64::from(*days))
        });
        match days.and_then(|days| Duration::try_from_secs_f64(days * 86_400.0).ok()) {
            Some(window) => Ok(Some(window)),
            None => self.duration(key, "d"),
        }
    }
}

/// The documents that are not empty. OpenSLO's tools also write several objects as one list.
pub(crate) fn objects_in(documents: &[Value]) -> impl Iterator<Item = &Value> {
    let objects = documents.iter().flat_map(|document| match document.as_array() {
        Some(list) if list.iter().any(|item| item.get("apiVersion").is_some()) => list.as_slice(),
        _ => std::slice::from_ref(document),
    });
    objects.filter(|object| !object.is_null())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read;

    #[test]
    fn own_documents_are_read() {
        let document = json!({"tenant": "a", "slos": [
            {"name": "checkout", "service": "shop", "operation": "POST /order", "faster_than": "500ms",
             "target": "99.5", "window": "27d 24h"},
            {"name": "all", "filter": "{ kind = server }", "target": 99, "requests_min": "5"},
        ]});
        let slos = read(&[document]).unwrap();
        assert!((slos[0].target - 0.995).abs() < 1e-12);
        assert_eq!(slos[0].window, Duration::from_secs(28 * 86_400));
        assert!(
            slos[0].good.text().contains("500ms") && slos[0].total.text().contains("POST /order")
        );
        assert_eq!((slos[1].service.as_str(), slos[1].requests_min), ("all", 5));
        assert_eq!(slos[1].tenant.as_deref(), Some("a"));
    }

    #[test]
    fn a_filter_can_say_which_requests_are_good_or_bad() {
        let read = |key: &str| {
            let document = json!({"filter": "{ .a }", key: "{ .b || .c }", "target": 99});
            read_one("a", &document).unwrap().0.good
        };
        assert_eq!(read("good"), RequestFilter::parse("{ .a && (.b || .c) }").unwrap());
        assert_eq!(read("bad"), RequestFilter::parse("{ .a && !(.b || .c) }").unwrap());
        let both = json!({"service": "a", "good": "{}", "bad": "{}", "target": 99});
        assert!(read_one("a", &both).unwrap_err().to_string().contains("either good or bad"));
    }

    #[test]
    fn errors_name_the_invalid_key() {
        let good = json!({"name": "a", "service": "b", "target": 99});
        for (key, value, part) in [
            ("name", json!(""), "slos[0].name: missing"),
            ("target", json!(100), "slos[0].target: use a percentage"),
            ("target", json!("x"), "slos[0].target: invalid number \"x\""),
            ("window", json!("1y"), "slos[0].window"),
            ("window", json!("100d"), "slos[0].window: use a duration from 1m to 90d"),
            ("filter", json!("{} >> {}"), "slos[0].filter: use a single filter"),
            ("traget", json!(1), "slos[0].traget: unknown key"),
            ("faster_than", json!(500), "slos[0].faster_than: add a unit, such as 500ms"),
            ("window", json!(30), "slos[0].window: add a unit, such as 30d"),
            ("faster_than", json!([]), "slos[0].faster_than: use a string"),
        ] {
            let mut slo = good.clone();
            slo[key] = value;
            let error = read(&[json!({"slos": [slo]})]).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
        let twice = json!({"slos": [good, good]});
        assert!(read(&[twice]).unwrap_err().contains("several SLOs"));
        assert!(read(&[json!([])]).is_err());
        assert_eq!(read(&[Value::Null]).unwrap(), []);
    }

    #[test]
    fn a_single_slo_has_the_name_that_it_is_given() {
        let (slo, document) =
            read_one("errors", &json!({"service": "shop", "target": 99})).unwrap();
        assert_eq!((slo.name.as_str(), &document["name"]), ("errors", &json!("errors")));
        assert_eq!(read_one("errors", &document).unwrap(), (slo, document));
        for (document, error) in [
            (json!({"service": "shop", "target": 100}), "target: use a percentage"),
            (json!({"service": "shop", "target": 9, "name": "x"}), "name: use \"errors\""),
            (json!({"service": "shop", "target": 9, "tenant": "x"}), "tenant: unknown key"),
            (json!([]), "the document: use a mapping"),
        ] {
            let found = read_one("errors", &document).unwrap_err().to_string();
            assert!(found.starts_with(error), "{found}");
        }
    }
}
