//! OpenSLO v1: `SLO` documents whose indicator is a `ratioMetric` of type `clew`. The `SLI` and
//! `DataSource` documents that they refer to may be in any file.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::Value;

use crate::definition::Slo;
use crate::document::{
    DocumentMapping, REQUESTS_MIN, WINDOW, WINDOW_MAX, checked_window, objects_in,
};
use crate::error::SloError;
use crate::selection::RequestFilter;
use crate::target::{TargetUnit, to_percent};

const VERSION: &str = "openslo/v1";

/// The other kinds of the specification, which are referred to or are meant for other tools.
const OTHER_KINDS: [&str; 6] =
    ["SLI", "DataSource", "Service", "AlertPolicy", "AlertCondition", "AlertNotificationTarget"];

/// Why a document yields no SLO.
pub(crate) enum OpenSloRejection {
    Invalid(SloError),
    /// It may be valid, but is not for Clew.
    Unsupported(SloError),
}

impl From<SloError> for OpenSloRejection {
    fn from(error: SloError) -> OpenSloRejection {
        OpenSloRejection::Invalid(error)
    }
}

/// The documents of all files by kind and name, each with the number of its file.
pub(crate) struct OpenSloDefinitions<'a>(HashMap<(String, String), Vec<(usize, &'a Value)>>);

impl<'a> OpenSloDefinitions<'a> {
    pub(crate) fn new(files: &'a [Vec<Value>]) -> OpenSloDefinitions<'a> {
        let mut all: HashMap<_, Vec<_>> = HashMap::new();
        for (file, documents) in files.iter().enumerate() {
            for document in objects_in(documents) {
                let name = document["metadata"]["name"].as_str();
                if let Some((kind, name)) = document["kind"].as_str().zip(name) {
                    all.entry((kind.to_owned(), name.to_owned()))
                        .or_default()
                        .push((file, document));
                }
            }
        }
        OpenSloDefinitions(all)
    }

    /// The `spec` of the document that the value of `key` names. One in the same file is preferred.
    fn resolve(
        &self,
        from: &DocumentMapping<'_>,
        key: &str,
        kind: &str,
        file: usize,
    ) -> Result<DocumentMapping<'a>, SloError> {
        let name = from.required_text(key)?;
        let all = self.0.get(&(kind.to_owned(), name.clone())).map_or(&[][..], Vec::as_slice);
        let local = all.iter().find(|(of, _)| *of == file);
        let Some((_, found)) = local.or(all.first()) else {
            return Err(from.error(key, format!("there is no {kind} {name:?} in any file")));
        };
        if local.is_none() && all.iter().any(|(_, other)| other["spec"] != found["spec"]) {
            return Err(
                from.error(key, format!("other files define the {kind} {name:?} differently"))
            );
        }
        DocumentMapping::from_value(&found["spec"], format!("{kind} {name}: spec"))
    }
}

/// The tenant in the metadata of a document. A label may be a list.
pub(crate) fn document_tenant(document: &Value) -> Option<String> {
    let metadata = &document["metadata"];
    let label = match &metadata["labels"]["tenant"] {
        Value::Array(list) if list.len() == 1 => &list[0],
        label => label,
    };
    metadata["annotations"]["clew/tenant"].as_str().or(label.as_str()).map(str::to_owned)
}

/// The SLOs of one document in the file with the number `file`.
pub(crate) fn read(
    value: &Value,
    definitions: &OpenSloDefinitions<'_>,
    file: usize,
) -> Result<Vec<Slo>, OpenSloRejection> {
    let document = DocumentMapping::from_value(value, String::new())?;
    if !document.required_text("apiVersion")?.eq_ignore_ascii_case(VERSION) {
        return Err(unsupported(&document, "apiVersion", &format!("Clew reads only {VERSION}")));
    }
    match document.required_text("kind")?.as_str() {
        kind if kind.eq_ignore_ascii_case("SLO") => {}
        kind if OTHER_KINDS.contains(&kind) => return Ok(Vec::new()),
        _ => return Err(unsupported(&document, "kind", "not a kind of OpenSLO")),
    }
    let spec = document.object("spec")?;
    let indicator_in =
        |object: &DocumentMapping<'_>| OpenSloIndicator::read(object, definitions, file);
    // This comes first, so that SLOs for other tools are skipped whatever else they contain.
    let shared = indicator_in(&spec)?;
    let method = spec.text("budgetingMethod")?;
    if let Some(method) = method.filter(|method| !method.eq_ignore_ascii_case("Occurrences")) {
        let message = format!("{method} is not supported; use Occurrences");
        return Err(unsupported(&spec, "budgetingMethod", &message));
    }
    let name = document.object("metadata")?.required_text("name")?;
    let objectives = list(&spec, "objectives");
    if objectives.is_empty() {
        return Err(spec.error("objectives", "use a list with at least one entry").into());
    }
    let mut slos = Vec::new();
    for (at, objective) in objectives.iter().enumerate() {
        let objective =
            DocumentMapping::from_value(objective, spec.key_path(&format!("objectives[{at}]")))?;
        let own = indicator_in(&objective)?;
        let (window, mut notes) = window(&spec)?;
        if own.is_some() && objectives.len() > 1 {
            notes.push("the objectives of a composite SLO are evaluated one by one".to_owned());
        }
        let indicator = own.or_else(|| shared.clone());
        let OpenSloIndicator { total, good, tenant } =
            indicator.ok_or_else(|| spec.error("indicator", "missing"))?;
        let (target, note) = match objective.text("targetPercent")? {
            Some(_) => objective.target("targetPercent", TargetUnit::Percent)?,
            None => objective.target("target", TargetUnit::RatioOrPercent)?,
        };
        notes.extend(note);
        let suffix = objective.text("displayName")?.filter(|_| objectives.len() > 1);
        slos.push(Slo {
            name: suffix.map_or_else(|| name.clone(), |suffix| format!("{name}-{suffix}")),
            service: spec.required_text("service")?,
            description: spec.text("description")?.unwrap_or_default(),
            tenant: document_tenant(value).or(tenant),
            total,
            good,
            target,
            window,
            requests_min: REQUESTS_MIN,
            notes,
        });
    }
    // Prefer the target as a suffix, because unlike the position it survives reordering the
    // objectives.
    disambiguate(&mut slos, |_, slo| to_percent(slo.target).to_string());
    disambiguate(&mut slos, |at, _| (at + 1).to_string());
    Ok(slos)
}

/// Appends a suffix to the names that several SLOs have.
fn disambiguate(slos: &mut [Slo], suffix: impl Fn(usize, &Slo) -> String) {
    let mut counts: HashMap<String, usize> = HashMap::new();
    slos.iter().for_each(|slo| *counts.entry(slo.name.clone()).or_default() += 1);
    for (at, slo) in slos.iter_mut().enumerate().filter(|(_, slo)| counts[&slo.name] > 1) {
        slo.name = format!("{}-{}", slo.name, suffix(at, slo));
    }
}

fn unsupported(object: &DocumentMapping<'_>, key: &str, message: &str) -> OpenSloRejection {
    OpenSloRejection::Unsupported(object.error(key, message))
}

/// The entries under a key. A single entry need not be in a list.
fn list<'a>(object: &DocumentMapping<'a>, key: &str) -> &'a [Value] {
    match object.fields.get(key) {
        None | Some(Value::Null) => &[],
        Some(Value::Array(list)) => list,
        Some(single) => std::slice::from_ref(single),
    }
}

/// The closest rolling window, and warnings about how it differs from the requested one. Alerts do
/// not depend on it.
fn window(spec: &DocumentMapping<'_>) -> Result<(Duration, Vec<String>), SloError> {
    let Some(window) = list(spec, "timeWindow").first() else { return Ok((WINDOW, Vec::new())) };
    let window = DocumentMapping::from_value(window, spec.key_path("timeWindow[0]"))?;
    let duration = window.window("duration")?.ok_or_else(|| window.error("duration", "missing"))?;
    let mut notes = Vec::new();
    let is_calendar = match window.text("isRolling")? {
        Some(text) => ["false", "no", "off"].contains(&text.to_lowercase().as_str()),
        None => window.has("calendar"),
    };
    if is_calendar {
        let note = "the calendar window is evaluated as a rolling one, so the error budget does \
                    not start anew with each period";
        notes.push(note.to_owned());
    }
    if duration > WINDOW_MAX {
        let text = window.required_text("duration")?;
        notes.push(format!("the window of {text} is shortened to 90 days, the longest possible"));
    }
    Ok((checked_window(duration.min(WINDOW_MAX), &window.key_path("duration"))?, notes))
}

/// The filters for all requests and for the good ones.
#[derive(Clone)]
struct OpenSloIndicator {
    total: RequestFilter,
    good: RequestFilter,
    /// The tenant of its data source.
    tenant: Option<String>,
}

impl OpenSloIndicator {
    /// The indicator that an SLO or an objective contains or refers to, if any.
    fn read(
        owner: &DocumentMapping<'_>,
        definitions: &OpenSloDefinitions<'_>,
        file: usize,
    ) -> Result<Option<OpenSloIndicator>, OpenSloRejection> {
        let sli = match (owner.has("indicatorRef"), owner.has("indicator")) {
            (true, _) => definitions.resolve(owner, "indicatorRef", "SLI", file)?,
            (false, true) => owner.object("indicator")?.object("spec")?,
            (false, false) => return Ok(None),
        };
        if sli.has("thresholdMetric") && !sli.has("ratioMetric") {
            let message = "not supported; use a ratioMetric of type clew, with a good query such as \
                           { duration < 500ms }";
            return Err(unsupported(&sli, "thresholdMetric", message));
        }
        let ratio = sli.object("ratioMetric")?;
        if ratio.has("raw") && !ratio.has("total") {
            return Err(unsupported(&ratio, "raw", "not supported; use total, and good or bad"));
        }
        let (total, tenant) = read_query(&ratio, "total", definitions, file)?;
        let key = if ratio.has("bad") && !ratio.has("good") { "bad" } else { "good" };
        let (mut good, other_tenant) = read_query(&ratio, key, definitions, file)?;
        if tenant.is_some() && other_tenant.is_some() && tenant != other_tenant {
            return Err(ratio.error(key, "use the same tenant as for total").into());
        }
        if key == "bad" {
            let filter = format!("{{ ({}) && !({}) }}", total.condition(), good.condition());
            good = RequestFilter::parse(&filter).map_err(|error| ratio.error(key, error))?;
        }
        Ok(Some(OpenSloIndicator { total, good, tenant: tenant.or(other_tenant) }))
    }
}

/// The filter of a metric, and the tenant of its source.
fn read_query(
    ratio: &DocumentMapping<'_>,
    key: &str,
    definitions: &OpenSloDefinitions<'_>,
    file: usize,
) -> Result<(RequestFilter, Option<String>), OpenSloRejection> {
    let source = ratio.object(key)?.object("metricSource")?;
    let data_source = || definitions.resolve(&source, "metricSourceRef", "DataSource", file);
    // With a type of its own, a source does not depend on the document that it refers to.
    let (kind, data_source) = match source.text("type")? {
        Some(kind) => (kind, data_source().ok()),
        None if source.has("metricSourceRef") => {
            let data_source = data_source()?;
            (data_source.required_text("type")?, Some(data_source))
        }
        None => return Err(source.error("type", "use clew, or give a metricSourceRef").into()),
    };
    if !kind.trim().eq_ignore_ascii_case("clew") {
        let message = format!("Clew evaluates only metrics of type clew, not {kind}");
        return Err(unsupported(&source, "type", &message));
    }
    let spec = source.object("spec")?;
    let connection = data_source.and_then(|found| found.object("connectionDetails").ok());
    let tenant = connection.map(|details| details.text("tenant")).transpose()?.flatten();
    let filter = RequestFilter::parse(&spec.required_text("query")?);
    Ok((filter.map_err(|error| spec.error("query", error))?, spec.text("tenant")?.or(tenant)))
}

#[cfg(test)]
mod tests;
