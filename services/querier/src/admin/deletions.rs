//! Endpoints that delete traces, series and tenants.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use clew_access::ChangedValues;
use clew_api::Uint64;
use clew_api::deletions::{
    DeletionForm, DeletionList, DeletionResponse, DeletionStatus, TenantDeletion,
};
use clew_api::params::TimeRangeParams;
use clew_catalog::DELETION_NAMES_MAX;
use clew_coordinator::request::{DeletionRequest, SearchRequest};
use clew_coordinator::{
    DeletedValues, DeletionResult, NameDeletionResult, NameFilter, SeriesDeletionRequest,
};
use clew_engine::DELETED_NAME;
use clew_model::TenantId;
use clew_proto::metastore::v1::DeletionRecord;
use clew_runtime::ServiceError;
use clew_traceql::ParsedQuery;
use http::request::Parts;
use http::{Method, StatusCode};
use serde_json::json;

use super::deletion_warnings::find_warnings;
use crate::http::admission::run_limited;
use crate::http::error::{ApiError, require_method};
use crate::http::query_string::QueryParams;
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::scope::restrict_query;
use crate::state::QuerierState;
use crate::tempo::params;

const SEVERAL_TENANTS: &str = "a deletion must be for a single tenant";

/// Maximum number of traces in a request.
const IDS_MAX: usize = 1_000;

/// `POST /api/deletions` deletes traces or series, and `GET` lists past deletions.
pub(crate) async fn handle_deletions(
    State(api): State<Arc<QuerierState>>,
    head: Parts,
    body: Bytes,
) -> Response {
    run_limited(&api, "deletions", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        if head.method == Method::GET {
            let records = api.coordinator.deletions(&tenant).await?;
            let deletions = records.into_iter().map(deletion_status).collect();
            return serialize_json(&DeletionList { deletions });
        }
        check_allowed(&api, &head.method, Method::POST)?;
        // Proxies log URLs, so values that are to be erased are better sent in a form.
        let done = match parse_form(&QueryParams::from_url_and_form(&head, &body)?)? {
            DeletionForm::Series { series: names, with_traces, dry_run } => {
                delete_series(&api, &tenant, &SeriesDeletionRequest { names, with_traces, dry_run })
                    .await?
            }
            DeletionForm::Traces { trace_ids, q, scope, range, dry_run } => {
                let q = q.map(ParsedQuery::from);
                let scoped = q.clone().map(|query| restrict_query(query, &scope)).transpose()?;
                let request = resolve_traces(&api, &trace_ids, scoped, range, dry_run)?;
                let mut warnings = match q.and_then(|query| query.tree().ok().cloned()) {
                    Some(query) => find_warnings(&api, &tenant, &DeletedValues::Query(query)).await,
                    None => Vec::new(),
                };
                let mut deleted = api.coordinator.delete(&tenant, &request, &*api.ruler).await?;
                let names = Box::pin(delete_names(&api, &tenant, &request, &mut deleted)).await;
                warnings.extend(names.map_err(|mut error| {
                    error.message = format!(
                        "{}: the names of series may still have the value, so repeat the deletion",
                        error.message
                    );
                    error
                })?);
                describe(&deleted, dry_run, warnings)
            }
        };
        if !done.dry_run {
            let deleted = json!({"traces": done.traces, "deletions": done.deletions});
            ChangedValues::record(&head, deleted, ());
        }
        serialize_json(&done)
    })
    .await
}

/// Deletes the names in series and incidents that have the values of a query, and returns a warning.
/// Names have no time, so a deletion with a time range leaves them.
async fn delete_names(
    api: &QuerierState,
    tenant: &TenantId,
    request: &DeletionRequest,
    deleted: &mut DeletionResult,
) -> Result<Option<String>, ServiceError> {
    let search = request.search.as_ref().filter(|search| search.range.is_none());
    let query = search.and_then(|search| search.query.tree().ok());
    let Some(filter) = query.and_then(NameFilter::new) else { return Ok(None) };
    let mut names = api.coordinator.find_names(tenant, &filter).await?;
    for incident in api.ruler.incidents(tenant).await? {
        names.extend(incident.names().into_iter().filter(|name| filter.matches(name)).cloned());
    }
    if request.dry_run {
        let count = names.len();
        let warning = format!("names of series and incidents that have the value go, too: {count}");
        return Ok((count > 0).then_some(warning));
    }
    let NameDeletionResult { deletions, kept } =
        api.coordinator.delete_unused_names(tenant, names).await?;
    deleted.deletions.extend(deletions);
    Ok((kept > 0).then(|| {
        format!(
            "traces that do not match the query have the value in the names of their series \
             ({kept}): to delete them, too, search for it as a phrase, such as {{ \"value\" }}"
        )
    }))
}

fn parse_form(parameters: &QueryParams) -> Result<DeletionForm, ApiError> {
    let (series, dry_run) = (parameters.all("series"), read_flag(parameters, "dryRun")?);
    if !series.is_empty() {
        check_parameter_names(parameters, "series", &["withTraces", "dryRun"])?;
        let with_traces = read_flag(parameters, "withTraces")?;
        return Ok(DeletionForm::Series { series, with_traces, dry_run });
    }
    check_parameter_names(
        parameters,
        "traceID",
        &["q", "start", "end", "dryRun", "environment", "namespace"],
    )?;
    check_scope(parameters)?;
    Ok(DeletionForm::Traces {
        trace_ids: parameters.all("traceID"),
        q: parameters.text("q"),
        scope: parameters.scope(),
        range: params::parse_ends(parameters)?,
        dry_run,
    })
}

/// Ignoring a part of the scope would delete too much. An empty one may come from an unset variable.
fn check_scope(parameters: &QueryParams) -> Result<(), ApiError> {
    for (name, value) in
        parameters.iter().filter(|(name, _)| ["environment", "namespace"].contains(name))
    {
        if value.is_empty() || parameters.get("q").is_none() {
            return Err(ApiError::bad_request(format!(
                "{name} needs a value, and can only be used with a query (q)"
            )));
        }
    }
    Ok(())
}

async fn delete_series(
    api: &QuerierState,
    tenant: &TenantId,
    request: &SeriesDeletionRequest,
) -> Result<DeletionResponse, ApiError> {
    let (names, dry_run) = (&request.names, request.dry_run);
    if names.len() > DELETION_NAMES_MAX {
        return Err(ApiError::bad_request(format!(
            "too many series: at most {DELETION_NAMES_MAX} names at a time"
        )));
    }
    if names.iter().any(|name| name.is_empty() || name == DELETED_NAME) {
        return Err(ApiError::bad_request(format!(
            "invalid series: the name must not be empty or {DELETED_NAME}"
        )));
    }
    let warnings = find_warnings(api, tenant, &DeletedValues::Texts(names.clone())).await;
    let deleted = api.coordinator.delete_series(tenant, request, &*api.ruler).await?;
    let mut body = describe(&deleted, dry_run, warnings);
    if dry_run {
        let series = api.coordinator.count_series(tenant, names).await?;
        body.series = Some(series.count as u64);
        body.more_series = Some(series.is_lower_bound);
    }
    Ok(body)
}

fn describe(deleted: &DeletionResult, dry_run: bool, warnings: Vec<String>) -> DeletionResponse {
    DeletionResponse {
        dry_run,
        traces: deleted.traces,
        more: deleted.more,
        trace_ids: deleted.ids.iter().map(ToString::to_string).collect(),
        deletions: deleted.deletions.clone(),
        series: None,
        more_series: None,
        warnings,
    }
}

fn read_flag(parameters: &QueryParams, flag: &str) -> Result<bool, ApiError> {
    match parameters.iter().find(|(name, _)| *name == flag) {
        None | Some((_, "false")) => Ok(false),
        // A parameter without a value counts as true: a request that mentions a dry run must not
        // delete data.
        Some((_, "true" | "")) => Ok(true),
        Some((_, other)) => Err(ApiError::bad_request(format!("invalid {flag}: {other}"))),
    }
}

/// `DELETE /api/tenant` deletes all data of the request's tenant.
pub(crate) async fn remove_tenant(State(api): State<Arc<QuerierState>>, head: Parts) -> Response {
    run_limited(&api, "remove_tenant", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        check_allowed(&api, &head.method, Method::DELETE)?;
        // Without multitenancy, the header is ignored, and a mistake would delete everything.
        let parameters = QueryParams::from_url(&head.uri)?;
        if parameters.get("name") != Some(tenant.as_str()) {
            let message = format!("confirm the deletion with the tenant's name: name={tenant}");
            return Err(ApiError::bad_request(message));
        }
        let deletion = api.coordinator.remove_tenant(&tenant).await?;
        ChangedValues::record(
            &head,
            json!({"tenant": tenant.as_str(), "deletions": [deletion]}),
            (),
        );
        serialize_json(&TenantDeletion { tenant: tenant.to_string(), deletions: vec![deletion] })
    })
    .await
}

fn check_allowed(api: &QuerierState, method: &Method, wanted: Method) -> Result<(), ApiError> {
    require_method(method, wanted)?;
    if !api.config.deletions_enabled {
        let message = "deletions are disabled (querier.deletions_enabled)";
        return Err(ApiError::new(StatusCode::FORBIDDEN, message));
    }
    Ok(())
}

fn resolve_traces(
    api: &QuerierState,
    ids: &[String],
    query: Option<ParsedQuery>,
    range: TimeRangeParams,
    dry_run: bool,
) -> Result<DeletionRequest, ApiError> {
    let ids = ids.iter().map(|id| params::parse_trace_id(id)).collect::<Result<Vec<_>, _>>()?;
    if ids.iter().any(|id| id.0 == [0; 16]) {
        return Err(ApiError::bad_request("invalid traceID: must not be all zeros"));
    }
    match (query, ids.is_empty()) {
        (None, true) => Err(ApiError::bad_request(
            "use a query (q), trace IDs (traceID) or names of series (series)",
        )),
        (Some(_), false) => {
            Err(ApiError::bad_request("use either a query (q) or trace IDs (traceID), not both"))
        }
        (None, false) if ids.len() > IDS_MAX => {
            Err(ApiError::bad_request(format!("too many trace IDs: at most {IDS_MAX} at a time")))
        }
        (None, false) => {
            if range.start.or(range.end).is_some() {
                return Err(ApiError::bad_request(
                    "start and end can only be used with a query (q)",
                ));
            }
            Ok(DeletionRequest { ids, search: None, dry_run })
        }
        (Some(query), true) => {
            if query.text().len() as u64 > api.config.query.expression_bytes_max.0 {
                return Err(ApiError::bad_request("the query is too long"));
            }
            let range = params::resolve_trace_range(range, api.deps.clock.now_unix())?;
            let search = SearchRequest { query, range, ..SearchRequest::default() };
            Ok(DeletionRequest { ids: Vec::new(), search: Some(search), dry_run })
        }
    }
}

/// An unknown or repeated parameter may be a typo of one that limits the deletion.
fn check_parameter_names(
    parameters: &QueryParams,
    repeatable: &str,
    known: &[&str],
) -> Result<(), ApiError> {
    let mut given = Vec::new();
    for (name, _) in parameters.iter().filter(|(name, _)| *name != repeatable) {
        if !known.contains(&name) {
            return Err(ApiError::bad_request(format!("unknown parameter: {name}")));
        }
        if given.contains(&name) {
            return Err(ApiError::bad_request(format!("duplicate parameter: {name}")));
        }
        given.push(name);
    }
    Ok(())
}

fn deletion_status(record: DeletionRecord) -> DeletionStatus {
    DeletionStatus {
        id: record.id,
        query: record.query,
        whole_tenant: record.whole_tenant,
        traces_named: if record.series { 0 } else { record.named },
        series_names: if record.series { record.named } else { 0 },
        requested_unix_nano: Uint64(record.at_unix_nanos),
        done: record.done_unix_nanos > 0,
        done_unix_nano: Uint64(record.done_unix_nanos),
        traces_removed: record.traces,
        spans_removed: record.spans,
    }
}
