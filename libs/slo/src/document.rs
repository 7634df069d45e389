//! Reads SLOs from documents: Clew's own `slos`, or OpenSLO.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::definition::Slo;
use crate::error::Error;
use crate::history::MINUTES_MAX;
use crate::openslo;
use crate::selection::{Selection, good_of, of_service};

/// SLOs of all documents together.
const SLOS_MAX: usize = 1_000;

/// With fewer requests in the long window there is no alert, unless the SLO says otherwise.
pub(crate) const REQUESTS_MIN: u64 = 100;

/// The window of an SLO that names none.
const WINDOW: Duration = Duration::from_secs(30 * 86_400);

/// The SLOs in `documents`, each the value of a YAML document.
///
/// # Errors
/// [`Error`] for the first part that cannot be used.
pub fn read(documents: &[Value]) -> Result<Vec<Slo>, Error> {
    let mut slos = Vec::new();
    for (at, document) in documents.iter().enumerate().filter(|(_, document)| !document.is_null()) {
        let place =
            if documents.len() == 1 { String::new() } else { format!("document {}: ", at + 1) };
        let object = Object::of(document, format!("{place}the document"))?;
        match object.fields.contains_key("apiVersion") {
            true => slos.extend(openslo::read(&object, documents, &place)?),
            false => own(&object, &place, &mut slos)?,
        }
    }
    if slos.len() > SLOS_MAX {
        return Err(Error::new("slos", format!("there are more than {SLOS_MAX}")));
    }
    let key = |slo: &Slo| (slo.tenant.clone(), slo.service.clone(), slo.name.clone());
    let mut seen = std::collections::HashSet::new();
    match slos.iter().find(|slo| !seen.insert(key(slo))) {
        None => Ok(slos),
        Some(slo) => {
            let message = format!("the service {:?} has several SLOs with this name", slo.service);
            Err(Error::new(slo.name.clone(), message))
        }
    }
}

/// Reads a single SLO, which is called `name` whether the document says so or not. The document
/// that comes back does.
///
/// # Errors
/// [`Error`] for the first part that cannot be used.
pub fn read_one(name: &str, document: &Value) -> Result<(Slo, Value), Error> {
    let Some(fields) = document.as_object() else {
        return Err(Error::new("the document", "use a mapping, such as `target: 99.9`"));
    };
    let mut fields = fields.clone();
    let named = fields.insert("name".to_owned(), Value::from(name));
    if named.is_some_and(|named| named != name) {
        return Err(Error::new("name", format!("use {name:?} as in the path, or leave it out")));
    }
    let document = Value::Object(fields);
    let object = Object::of(&document, String::new())?;
    object.only(&KEYS)?;
    let slo = object.slo(None)?;
    Ok((slo, document))
}

/// The keys of an SLO; in files there is also `tenant`.
const KEYS: [&str; 10] = [
    "name",
    "description",
    "service",
    "namespace",
    "operation",
    "filter",
    "faster_than",
    "target",
    "window",
    "requests_min",
];

fn own(document: &Object<'_>, place: &str, slos: &mut Vec<Slo>) -> Result<(), Error> {
    document.only(&["tenant", "slos"])?;
    let tenant = document.text("tenant")?;
    let list = document.fields.get("slos").and_then(Value::as_array);
    let list = list.ok_or_else(|| Error::new(format!("{place}slos"), "use a list"))?;
    for (at, value) in list.iter().enumerate() {
        let slo = Object::of(value, format!("{place}slos[{at}]"))?;
        slo.only(&[["tenant"].as_slice(), &KEYS].concat())?;
        let tenant = slo.text("tenant")?.or_else(|| tenant.clone());
        slos.push(slo.slo(tenant)?);
    }
    Ok(())
}

/// A target in percent as a share.
pub(crate) fn share(percent: f64, place: &str) -> Result<f64, Error> {
    match percent > 0.0 && percent < 100.0 {
        true => Ok(percent / 100.0),
        false => Err(Error::new(place, "use a percentage above 0 and below 100, such as 99.9")),
    }
}

pub(crate) fn checked_window(window: Duration, place: &str) -> Result<Duration, Error> {
    let minutes = window.as_secs() / 60;
    match (1..=u64::from(MINUTES_MAX)).contains(&minutes) {
        true => Ok(window),
        false => Err(Error::new(place, "use a duration from 1m to 90d")),
    }
}

/// A mapping with its place in the document.
pub(crate) struct Object<'a> {
    place: String,
    pub(crate) fields: &'a Map<String, Value>,
}

impl<'a> Object<'a> {
    pub(crate) fn of(value: &'a Value, place: String) -> Result<Object<'a>, Error> {
        match value.as_object() {
            Some(fields) => Ok(Object { place, fields }),
            None => Err(Error::new(place, "use a mapping, such as `name: checkout`")),
        }
    }

    /// The SLO that it describes.
    fn slo(&self, tenant: Option<String>) -> Result<Slo, Error> {
        let name = self.needed("name")?;
        let service = self.text("service")?;
        let filter = match (self.text("filter")?, &service) {
            (Some(filter), _) => filter,
            (None, Some(service)) => {
                let (namespace, operation) = (self.text("namespace")?, self.text("operation")?);
                of_service(service, namespace.as_deref(), operation.as_deref())
            }
            (None, None) => return Err(self.error("service", "give a service or a filter")),
        };
        let total = Selection::parse(&filter).map_err(|error| self.error("filter", error))?;
        let limit = self.duration("faster_than")?;
        let good = good_of(&total, limit).map_err(|error| self.error("filter", error))?;
        let window = self.duration("window")?.unwrap_or(WINDOW);
        Ok(Slo {
            service: service.unwrap_or_else(|| name.clone()),
            description: self.text("description")?.unwrap_or_default(),
            tenant,
            total,
            good,
            target: share(self.number("target")?, &self.place("target"))?,
            window: checked_window(window, &self.place("window"))?,
            requests_min: match self.text("requests_min")? {
                None => REQUESTS_MIN,
                Some(text) => text.parse().map_err(|_| {
                    self.error("requests_min", "use a whole number that is not negative")
                })?,
            },
            name,
        })
    }

    /// The mapping under a key.
    pub(crate) fn object(&self, key: &str) -> Result<Object<'a>, Error> {
        match self.fields.get(key) {
            Some(value) => Object::of(value, self.place(key)),
            None => Err(self.error(key, "missing")),
        }
    }

    pub(crate) fn place(&self, key: &str) -> String {
        if self.place.is_empty() { key.to_owned() } else { format!("{}.{key}", self.place) }
    }

    pub(crate) fn error(&self, key: &str, message: impl Into<String>) -> Error {
        Error::new(self.place(key), message)
    }

    fn only(&self, known: &[&str]) -> Result<(), Error> {
        match self.fields.keys().find(|key| !known.contains(&key.as_str())) {
            None => Ok(()),
            Some(key) => Err(self.error(key, format!("unknown key; use {}", known.join(", ")))),
        }
    }

    /// A scalar as text.
    pub(crate) fn text(&self, key: &str) -> Result<Option<String>, Error> {
        match self.fields.get(key) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(value @ (Value::Number(_) | Value::Bool(_))) => Ok(Some(value.to_string())),
            Some(_) => Err(self.error(key, "use a string or a number")),
        }
    }

    pub(crate) fn needed(&self, key: &str) -> Result<String, Error> {
        let text = self.text(key)?.filter(|text| !text.trim().is_empty());
        text.ok_or_else(|| self.error(key, "missing"))
    }

    pub(crate) fn number(&self, key: &str) -> Result<f64, Error> {
        let text = self.needed(key)?;
        let number = text.trim().trim_end_matches('%').parse::<f64>();
        number.map_err(|_| self.error(key, format!("invalid number {text:?}")))
    }

    pub(crate) fn duration(&self, key: &str) -> Result<Option<Duration>, Error> {
        let Some(text) = self.text(key)? else { return Ok(None) };
        let duration = parse_duration(text.trim());
        let message = || format!("invalid duration {text:?}: use a form such as 250ms, 1h or 30d");
        duration.map(Some).ok_or_else(|| self.error(key, message()))
    }
}

/// A number with one unit.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, unit) = text.split_at(end);
    let seconds = match unit {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3_600.0,
        "d" => 86_400.0,
        "w" => 604_800.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(number.parse::<f64>().ok()? * seconds).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn own_documents_are_read() {
        let document = json!({"tenant": "a", "slos": [
            {"name": "checkout", "service": "shop", "operation": "POST /order", "faster_than": "500ms",
             "target": "99.5", "window": "28d"},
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
    fn what_is_wrong_is_named() {
        let good = json!({"name": "a", "service": "b", "target": 99});
        for (key, value, part) in [
            ("name", json!(""), "slos[0].name: missing"),
            ("target", json!(100), "slos[0].target: use a percentage"),
            ("target", json!("x"), "slos[0].target: invalid number \"x\""),
            ("window", json!("1y"), "slos[0].window"),
            ("window", json!("100d"), "slos[0].window: use a duration from 1m to 90d"),
            ("filter", json!("{} >> {}"), "slos[0].filter: use a single filter"),
            ("traget", json!(1), "slos[0].traget: unknown key"),
            ("faster_than", json!([]), "slos[0].faster_than: use a string"),
        ] {
            let mut slo = good.clone();
            slo[key] = value;
            let error = read(&[json!({"slos": [slo]})]).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
        let twice = json!({"slos": [good, good]});
        assert!(read(&[twice]).unwrap_err().to_string().contains("several SLOs"));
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
