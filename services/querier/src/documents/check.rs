//! Checks a document of any kind before it is stored.

use clew_api::alert_rules::AlertRuleDefinition;
use clew_api::documents::Board;
use clew_api::markers::{Marker, MarkerType};
use clew_api::params::{TimeExpr, parse_duration};
use clew_catalog::{DocumentKey, DocumentKind, FeatureLevel};
use clew_config::yaml;
use clew_failure_rules::FailureRule;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_ruler::AlertRule;
use clew_slo::Slo;
use http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::http::error::ApiError;
use crate::incidents::{not_found, parse_id};
use crate::state::QuerierState;

/// Each panel of a board is a query whenever somebody opens it.
const PANELS_MAX: usize = 30;

pub(super) struct CheckedDocument {
    /// As it is stored.
    pub(super) content: Value,
    /// What is interpreted differently than written.
    pub(super) warnings: Vec<String>,
}

/// `stored` is the content that it replaces, or empty.
pub(super) async fn check_document(
    api: &QuerierState,
    key: &DocumentKey,
    written: Value,
    stored: &str,
) -> Result<CheckedDocument, ApiError> {
    let mut warnings = Vec::new();
    let content = match key.kind {
        DocumentKind::Slo => check_slo(api, key, &written, &mut warnings).await?,
        DocumentKind::AlertRule => {
            let definition: AlertRuleDefinition = read_fields(key, written)?;
            AlertRule::new(definition.clone()).map_err(ApiError::bad_request)?;
            json!(definition)
        }
        DocumentKind::Board => json!(check_board(read_fields(key, written)?)?),
        DocumentKind::FailureRule => {
            let definition = read_fields(key, written)?;
            FailureRule::new(&key.name, &definition)
                .map_err(|error| ApiError::bad_request(format!("invalid filter: {error}")))?;
            json!(definition)
        }
        DocumentKind::Marker => {
            json!(Box::pin(complete_marker(api, key, read_fields(key, written)?, stored)).await?)
        }
    };
    // The catalog checks these too, but a dry run does not get that far.
    key.check_sizes(&content.to_string()).map_err(ApiError::bad_request)?;
    Ok(CheckedDocument { content, warnings })
}

async fn check_slo(
    api: &QuerierState,
    DocumentKey { tenant, name, .. }: &DocumentKey,
    written: &Value,
    warnings: &mut Vec<String>,
) -> Result<Value, ApiError> {
    let converted = convert_openslo(api, tenant, name, written, warnings)?;
    let (slo, content) = clew_slo::read_one(name, converted.as_ref().unwrap_or(written))
        .map_err(|error| ApiError::bad_request(error.to_string()))?;
    if ["good", "bad"].iter().any(|key| content.get(key).is_some()) {
        // A querier of release 0.5.0 would skip it, and so send none of its alerts.
        api.coordinator.require_level(FeatureLevel::DOCUMENTS)?;
    }
    if api.ruler.is_in_files(tenant, &slo).await {
        let Slo { service, name, .. } = slo;
        let message = format!(
            "the file in querier.slo.path has an SLO {name:?} of the service {service:?}: \
             change it there, or use another name"
        );
        return Err(ApiError::new(StatusCode::CONFLICT, message));
    }
    warnings.extend(slo.notes);
    Ok(content)
}

/// The SLO in Clew's own format, if the body is OpenSLO. Of several objectives, `name` selects one.
fn convert_openslo(
    api: &QuerierState,
    tenant: &TenantId,
    name: &str,
    written: &Value,
    warnings: &mut Vec<String>,
) -> Result<Option<Value>, ApiError> {
    if !clew_slo::is_openslo(written) {
        return Ok(None);
    }
    let file = clew_slo::read_files(&[vec![written.clone()]], false).pop().unwrap_or_default();
    let Some(slo) = file.slos.iter().find(|slo| slo.name == name) else {
        let names = Vec::from_iter(file.slos.iter().map(|slo| &slo.name));
        let message = match file.errors.iter().chain(&file.warnings).next() {
            Some(problem) => problem.message.clone(),
            None => format!("the body has no SLO {name:?} as in the path, only {names:?}"),
        };
        return Err(ApiError::bad_request(message));
    };
    if let Some(named) = slo.tenant.as_ref().filter(|named| *named != tenant.as_str())
        && api.config.multitenancy_enabled
    {
        return Err(ApiError::bad_request(format!("this SLO is for the tenant {named:?}")));
    }
    warnings.clone_from(&slo.notes);
    Ok(Some(slo.to_document()))
}

/// The fields of a document, which may repeat its name as an entry of a file does.
fn read_fields<T: DeserializeOwned>(key: &DocumentKey, written: Value) -> Result<T, ApiError> {
    let (name, noun) = (&key.name, key.kind.noun());
    let invalid = |why: &str| ApiError::bad_request(format!("invalid {noun}: {why}"));
    let Value::Object(mut fields) = written else {
        return Err(invalid("use a mapping of keys to values"));
    };
    if fields.shift_remove("name").is_some_and(|given| given != **name) {
        return Err(invalid(&format!("use the name {name:?} as in the path, or leave it out")));
    }
    // Addresses cannot have these as a segment.
    if [".", "..", ""].contains(&name.trim()) || name.contains(char::is_control) {
        return Err(invalid("use a name with letters or digits, on one line"));
    }
    // YAML leaves it to the reader which scalars are booleans.
    if let Some(flag) = fields.get_mut("no_data")
        && let Some(value) = flag.as_str().and_then(yaml::as_bool)
    {
        *flag = value.into();
    }
    serde_json::from_value(Value::Object(fields)).map_err(|error| invalid(&error.to_string()))
}

fn check_board(board: Board) -> Result<Board, ApiError> {
    if board.panels.len() > PANELS_MAX {
        return Err(ApiError::bad_request(format!("a board can have {PANELS_MAX} panels")));
    }
    if let Some(since) = &board.since
        && parse_duration("since", since)?.as_secs() == 0
    {
        return Err(ApiError::bad_request("invalid since: use a duration such as 6h"));
    }
    for (number, panel) in (1..).zip(&board.panels) {
        let invalid = |why: String| ApiError::bad_request(format!("invalid panel {number}: {why}"));
        if panel.title.trim().is_empty() {
            return Err(invalid("give it a title".to_owned()));
        }
        clew_traceql::parse(&panel.query).map_err(|error| invalid(error.to_string()))?;
    }
    Ok(board)
}

/// Fills in the time and the type. Writing the same marker again leaves it where it is.
async fn complete_marker(
    api: &QuerierState,
    key: &DocumentKey,
    mut marker: Marker,
    stored: &str,
) -> Result<Marker, ApiError> {
    let Marker { text, service, environment, namespace, .. } = &marker;
    let given = [("service", service), ("environment", environment), ("namespace", namespace)];
    let given = given.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    if let Some((name, _)) = given.chain([("text", text)]).find(|(_, of)| of.trim().is_empty()) {
        return Err(ApiError::bad_request(format!("invalid marker: its {name} is empty")));
    }
    let known = serde_json::from_str::<Marker>(stored).ok().and_then(|stored| stored.time);
    let time =
        TimeExpr::parse_plausible("time", marker.time.or(known).as_deref().unwrap_or("now"))?;
    let seconds = time.resolve(api.deps.clock.now_unix()).as_seconds();
    marker.time = Some(format_rfc3339(UnixNanos::from_seconds(seconds)));
    if let Some(incident) = &mut marker.incident {
        let id = parse_id(incident)?;
        api.ruler.incident(&key.tenant, id).await?.ok_or_else(|| not_found(id))?;
        *incident = id.to_string();
    }
    let usual = if marker.incident.is_some() { MarkerType::Note } else { MarkerType::Deploy };
    marker.marker_type.get_or_insert(usual);
    Ok(marker)
}
