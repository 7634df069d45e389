//! OpenSLO v1: `SLO` documents whose indicator is a `ratioMetric` of type `clew`, inside or as an
//! `SLI` of its own.

use serde_json::Value;

use crate::definition::Slo;
use crate::document::{Object, REQUESTS_MIN, checked_window, parse_duration, share};
use crate::error::Error;
use crate::selection::Selection;

const VERSION: &str = "openslo/v1";

/// The SLOs of one document; those of other kinds are for other tools, or are referred to.
pub(crate) fn read(document: &Object<'_>, all: &[Value], place: &str) -> Result<Vec<Slo>, Error> {
    if document.needed("apiVersion")? != VERSION {
        return Err(document.error("apiVersion", format!("use {VERSION}")));
    }
    if document.needed("kind")? != "SLO" {
        return Ok(Vec::new());
    }
    let name = document.object("metadata")?.needed("name")?;
    let spec = document.object("spec")?;
    if let Some(method) = spec.text("budgetingMethod")?.filter(|method| method != "Occurrences") {
        return Err(
            spec.error("budgetingMethod", format!("{method} is not supported; use Occurrences"))
        );
    }
    let (total, good) = indicator(&spec, all, place)?;
    let objectives = list(&spec, "objectives")?;
    let mut slos = Vec::new();
    for (at, objective) in objectives.iter().enumerate() {
        let objective = Object::of(objective, spec.place(&format!("objectives[{at}]")))?;
        let percent = match objective.text("targetPercent")? {
            Some(_) => objective.number("targetPercent")?,
            None => objective.number("target")? * 100.0,
        };
        // Several objectives on one indicator need names of their own.
        let own = objective.text("displayName")?.filter(|_| objectives.len() > 1);
        slos.push(Slo {
            name: own.map_or_else(|| name.clone(), |own| format!("{name}-{own}")),
            service: spec.needed("service")?,
            description: spec.text("description")?.unwrap_or_default(),
            tenant: None,
            total: total.clone(),
            good: good.clone(),
            target: share(percent, &objective.place("target"))?,
            window: window(&spec)?,
            requests_min: REQUESTS_MIN,
        });
    }
    Ok(slos)
}

fn list<'a>(object: &Object<'a>, key: &str) -> Result<&'a [Value], Error> {
    let found = object.fields.get(key).and_then(Value::as_array).filter(|list| !list.is_empty());
    found.map(Vec::as_slice).ok_or_else(|| object.error(key, "use a list with at least one entry"))
}

fn window(spec: &Object<'_>) -> Result<std::time::Duration, Error> {
    let place = spec.place("timeWindow[0]");
    let window = Object::of(&list(spec, "timeWindow")?[0], place)?;
    if window.text("isRolling")?.as_deref() == Some("false")
        || window.fields.contains_key("calendar")
    {
        return Err(window.error("isRolling", "only rolling windows are supported"));
    }
    let text = window.needed("duration")?;
    // OpenSLO writes months as M.
    let duration = match text.strip_suffix('M') {
        Some(months) => parse_duration(&format!("{months}d")).map(|duration| duration * 30),
        None => parse_duration(&text),
    };
    let duration = duration.ok_or_else(|| window.error("duration", "use a form like 28d"))?;
    checked_window(duration, &window.place("duration"))
}

/// What counts, and what of it is good.
fn indicator(
    spec: &Object<'_>,
    all: &[Value],
    place: &str,
) -> Result<(Selection, Selection), Error> {
    let sli = match spec.text("indicatorRef")? {
        None => spec.object("indicator")?.object("spec")?,
        Some(name) => {
            let is_it = |document: &&Value| {
                document["kind"] == "SLI" && document["metadata"]["name"] == name.as_str()
            };
            let missing =
                || spec.error("indicatorRef", format!("there is no SLI {name:?} in the file"));
            let found = all.iter().find(is_it).ok_or_else(missing)?;
            Object::of(found, format!("{place}SLI {name}"))?.object("spec")?
        }
    };
    let ratio = sli.object("ratioMetric")?;
    let total = query(&ratio, "total")?;
    if ratio.fields.contains_key("good") {
        return Ok((total, query(&ratio, "good")?));
    }
    let bad = query(&ratio, "bad")?;
    let good = format!("{{ ({}) && !({}) }}", total.inner(), bad.inner());
    let good = Selection::parse(&good).map_err(|error| ratio.error("bad", error))?;
    Ok((total, good))
}

fn query(ratio: &Object<'_>, key: &str) -> Result<Selection, Error> {
    let source = ratio.object(key)?.object("metricSource")?;
    if source.text("type")?.as_deref().map(str::to_lowercase).as_deref() != Some("clew") {
        return Err(source.error("type", "only metrics of type clew are supported"));
    }
    let spec = source.object("spec")?;
    Selection::parse(&spec.needed("query")?).map_err(|error| spec.error("query", error))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn source(query: &str) -> Value {
        json!({"metricSource": {"type": "clew", "spec": {"query": query}}})
    }

    fn slo(indicator: Value) -> Value {
        let mut spec = json!({
            "service": "shop", "budgetingMethod": "Occurrences",
            "timeWindow": [{"duration": "28d", "isRolling": true}], "objectives": [{"target": 0.99}],
        });
        spec.as_object_mut().unwrap().extend(indicator.as_object().unwrap().clone());
        json!({"apiVersion": "openslo/v1", "kind": "SLO", "metadata": {"name": "orders"}, "spec": spec})
    }

    #[test]
    fn ratio_metrics_are_read_as_they_are() {
        let total = "{ resource.service.name = \"shop\" && kind = server }";
        let ratio = json!({"total": source(total), "bad": source("{ status = error }")});
        let inside = slo(json!({"indicator": {"spec": {"ratioMetric": ratio}}}));
        let found = crate::read(&[inside]).unwrap();
        assert_eq!((found[0].name.as_str(), found[0].target), ("orders", 0.99));
        assert!(found[0].good.text().contains("status = error"));
        let by_name = slo(json!({"indicatorRef": "errors"}));
        let sli = json!({"apiVersion": "openslo/v1", "kind": "SLI", "metadata": {"name": "errors"},
                         "spec": {"ratioMetric": ratio}});
        assert_eq!(crate::read(&[by_name.clone(), sli]).unwrap(), found);
        assert!(crate::read(&[by_name]).unwrap_err().to_string().contains("there is no SLI"));
    }

    #[test]
    fn what_is_not_supported_is_named() {
        let other = json!({"metricSource": {"type": "prometheus", "spec": {"query": "up"}}});
        let ratio = json!({"total": other, "good": other});
        let error = crate::read(&[slo(json!({"indicator": {"spec": {"ratioMetric": ratio}}}))]);
        assert!(error.unwrap_err().to_string().contains("of type clew"));
        let mut slices = slo(json!({"indicatorRef": "x"}));
        slices["spec"]["budgetingMethod"] = json!("Timeslices");
        assert!(crate::read(&[slices]).unwrap_err().to_string().contains("Timeslices"));
    }
}
