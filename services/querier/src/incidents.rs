//! `/api/incidents`: lists incidents, shows one, and accepts one as the new normal.

mod markdown;
mod report;

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use clew_access::{ChangedValues, Credential, OPERATE, READ, Route};
use clew_api::diagnose::CauseReport;
use clew_api::incidents::{
    FaultState, INCIDENTS_LIMIT, IncidentReport, IncidentsQuery, IncidentsResponse, RoutineReport,
};
use clew_api::params::{ParamError, TimeBounds, parse_bool, require_length};
use clew_api::{ApiQuery as _, ScopeQuery, parse_variant};
use clew_coordinator::PartialResult;
use clew_diagnose::Cause;
use clew_incident::{Incident, IncidentId, TrackedFault};
use clew_model::time::parse_timestamp;
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_rollup::{MINUTE_NANOS, Minute, ServiceScope};
use futures::future::join_all;
use http::request::Parts;
use http::{Method, StatusCode, header};

use self::markdown::format_markdown;
use self::report::{build_report, state_of};
use crate::http::admission::run_limited;
use crate::http::error::{ApiError, QueryOutcome, require_method};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::http::response::serialize_json;
use crate::http::tenant::{request_tenants, single_tenant};
use crate::markers;
use crate::mcp::origin::ui_base_url;
use crate::owners::is_owner;
use crate::scope::resolve_scope;
use crate::state::{ApiRoute, QuerierState};

/// The texts of each incident take a read from the bucket, so only the first of a list have them.
const LISTED_WITH_TEXTS: usize = 20;

/// Incidents are shown even if the bucket does not respond.
const TEXTS_TIMEOUT: Duration = Duration::from_secs(10);

/// A diagnosis is shown even if the metastore does not respond.
const EXPECTED_TIMEOUT: Duration = Duration::from_secs(2);

const TEXTS_OMITTED_NOTE: &str = "Only names and figures are listed: ask for it by its ID.";
const TEXTS_GONE_NOTE: &str = "Only names and figures are shown: messages, statements and attribute \
    values have expired, were deleted, or cannot be read.";

pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new(IncidentsQuery::PATH, READ, any(list)),
        Route::new("/api/incidents/{id}", READ, any(show)),
        Route::new("/api/incidents/{id}/accept", OPERATE, any(accept)),
    ]
}

impl QueryHandler for IncidentsQuery {
    const ROUTE: &str = "incidents";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(IncidentsQuery {
            range: parameters.time_range()?,
            scope: parameters.scope(),
            service: parameters.text("service"),
            slo: parameters.text("slo"),
            state: parameters.parse_with("state", |name, text| {
                parse_variant(text)
                    .ok_or_else(|| ParamError::invalid(name, text, "use open, ended or accepted"))
            })?,
            owner: parameters.text("owner"),
            severity: parameters.parse_with("severity", |name, text| {
                parse_variant(text)
                    .ok_or_else(|| ParamError::invalid(name, text, "use page or ticket"))
            })?,
            muted: parameters.parse_with("muted", parse_bool)?,
            limit: Some(parameters.limit(INCIDENTS_LIMIT)?),
        })
    }

    async fn run(
        self,
        api: &QuerierState,
        tenants: &[TenantId],
    ) -> QueryOutcome<IncidentsResponse> {
        let scope = resolve_scope(&self.scope)?;
        let bounds = self.range.bounds(api.deps.clock.now_unix());
        if let TimeBounds { start: Some(start), end: Some(end) } = bounds {
            require_length(TimeRange { start, end })?;
        }
        let limit = self.limit.unwrap_or(INCIDENTS_LIMIT.default).min(INCIDENTS_LIMIT.max);
        let (mut found, mut total, mut muted) = (Vec::new(), 0, 0);
        let mut routines = Vec::new();
        for tenant in tenants {
            let (mut incidents, log) = api.ruler.incidents_and_routines(tenant).await?;
            let selected = log
                .reports()
                .into_iter()
                .filter(|of| is_routine_selected(of, &self, &scope, bounds));
            let name = api.config.multitenancy_enabled.then(|| tenant.to_string());
            routines
                .extend(selected.map(|routine| RoutineReport { tenant: name.clone(), ..routine }));
            incidents.retain(|incident| {
                overlaps(incident, bounds) && is_selected(incident, &self, &scope)
            });
            api.ruler.hide_lost_examples(tenant, &mut incidents).await?;
            total += incidents.len();
            muted += incidents.iter().filter(|of| of.is_open() && of.mute.is_some()).count();
            found.extend(incidents.into_iter().map(|incident| (tenant, incident)));
            found.sort_by_key(|(_, incident)| Reverse(incident.urgency()));
            found.truncate(limit);
        }
        let others = found.split_off(found.len().min(LISTED_WITH_TEXTS));
        let mut reports = Vec::new();
        for (tenant, incident) in found {
            reports.push(report_with_texts(api, tenant, incident));
        }
        let mut incidents = join_all(reports).await;
        for (tenant, incident) in others {
            incidents.push(build_report(api, tenant, incident, Some(TEXTS_OMITTED_NOTE)));
        }
        // All are whole minutes in UTC, so they sort as texts.
        routines.sort_by(|a, b| b.onset.cmp(&a.onset));
        routines.truncate(limit);
        let value = IncidentsResponse {
            incidents,
            total,
            muted,
            routines,
            warning: watch_warning(api).await,
        };
        Ok(PartialResult::complete(value))
    }
}

fn overlaps(incident: &Incident, TimeBounds { start, end }: TimeBounds) -> bool {
    let time = |minute: Minute| UnixNanos(u64::from(minute).saturating_mul(MINUTE_NANOS));
    end.is_none_or(|end| time(incident.onset) < end)
        && start.zip(incident.end).is_none_or(|(start, ended)| start < time(ended))
}

fn is_routine_selected(
    routine: &RoutineReport,
    query: &IncidentsQuery,
    scope: &ServiceScope,
    bounds: TimeBounds,
) -> bool {
    let onset = parse_timestamp(&routine.onset).unwrap_or_default();
    bounds.end.is_none_or(|end| onset < end)
        && bounds.start.is_none_or(|start| routine.ongoing || start <= onset)
        && query.service.as_ref().is_none_or(|name| *name == routine.service)
        && scope.environment.as_deref().is_none_or(|name| name == routine.environment)
        && scope.namespace.as_deref().is_none_or(|name| [name, ""].contains(&&*routine.namespace))
}

fn is_selected(incident: &Incident, query: &IncidentsQuery, scope: &ServiceScope) -> bool {
    let Incident { causes, endpoints, slos, faults, .. } = incident;
    let involves = |name: &String| {
        if name == ScopeQuery::NONE {
            // An empty caller is none, and a fault without a service may be a silence.
            return causes.iter().any(|cause| cause.service.is_empty())
                || endpoints.iter().any(|endpoint| endpoint.service.is_empty());
        }
        causes.iter().any(|cause| cause.service == *name || cause.caller == *name)
            || faults.iter().any(|fault| fault.description.service == *name)
            || endpoints.iter().any(|endpoint| endpoint.service == *name)
    };
    let spends =
        |name: &String| slos.iter().any(|slo| slo == name || slo.ends_with(&format!("/{name}")));
    // Databases, queues and external hosts have no namespace, and may serve any.
    let concerns = |namespace: &str| {
        incident.is_silence()
            || causes.iter().any(|cause| [namespace, ""].contains(&cause.scope.namespace.as_str()))
    };
    query.state.is_none_or(|state| state == state_of(incident))
        && query.service.as_ref().is_none_or(involves)
        && query.slo.as_ref().is_none_or(spends)
        && query.owner.as_deref().is_none_or(|wanted| {
            faults.iter().any(|fault| is_owner(wanted, fault.owner.as_deref().unwrap_or_default()))
        })
        && query.severity.is_none_or(|severity| severity == incident.severity)
        && query.muted.is_none_or(|muted| muted == incident.mute.is_some())
        && scope
            .environment
            .as_deref()
            .is_none_or(|wanted| incident.environments().any(|of| of == wanted))
        && scope.namespace.as_deref().is_none_or(concerns)
}

const BUCKET_DOWN_WARNING: &str = "The bucket does not respond. Clew watches only the spans and sums \
    that are in memory, so it may miss faults, and incidents may lack evidence.";

/// Without this, an empty list would say that all is well.
async fn watch_warning(api: &QuerierState) -> Option<String> {
    if !api.config.incidents.enabled {
        let warning = "Clew is not watching for incidents: querier.incidents.enabled is false.";
        return Some(warning.to_owned());
    }
    api.coordinator.is_bucket_down().await.then(|| BUCKET_DOWN_WARNING.to_owned())
}

/// An incident of any of the tenants, with its texts from spans.
pub(crate) async fn find_report(
    api: &QuerierState,
    tenants: &[TenantId],
    id: &str,
) -> Result<IncidentReport, ApiError> {
    let id = parse_id(id)?;
    for tenant in tenants {
        if let Some(mut stored) = api.ruler.incident(tenant, id).await? {
            api.ruler.hide_lost_examples(tenant, std::slice::from_mut(&mut stored)).await?;
            let mut report = report_with_texts(api, tenant, stored).await;
            if report.end.is_none() {
                report.notes.extend(watch_warning(api).await);
            }
            if report.faults.iter().any(|fault| fault.mute.is_some()) {
                let rules = api.ruler.mutes(tenant).await?;
                for fault in &mut report.faults {
                    let rule = rules.iter().find(|rule| Some(&rule.id) == fault.mute.as_ref());
                    fault.muted_by = rule.map(|rule| rule.to_report().describe());
                }
            }
            Box::pin(markers::add_to_timeline(api, tenant, &mut report)).await?;
            return Ok(report);
        }
    }
    Err(not_found(id))
}

pub(crate) async fn report_with_texts(
    api: &QuerierState,
    tenant: &TenantId,
    stored: Incident,
) -> IncidentReport {
    let read = Box::pin(api.ruler.with_texts(tenant, stored.clone()));
    match api.deps.clock.timeout(TEXTS_TIMEOUT, read).await {
        Some(incident) if incident.causes != stored.causes || incident.causes.is_empty() => {
            build_report(api, tenant, incident, None)
        }
        _ => build_report(api, tenant, stored, Some(TEXTS_GONE_NOTE)),
    }
}

/// Marks the reports of the causes that are muted or routine. Several tenants together have none.
pub(crate) async fn mark_expected_causes(
    api: &QuerierState,
    tenants: &[TenantId],
    causes: &[Cause],
    reports: &mut [CauseReport],
) {
    let ([tenant], false) = (tenants, causes.is_empty()) else { return };
    let read = Box::pin(api.ruler.find_expected(tenant, causes));
    let Some(Ok(expected)) = api.deps.clock.timeout(EXPECTED_TIMEOUT, read).await else {
        tracing::debug!(%tenant, "cannot tell which causes are muted or routine");
        return;
    };
    for (report, is_expected) in reports.iter_mut().zip(expected) {
        report.expected = is_expected.then_some(true);
    }
}

pub(crate) fn parse_id(text: &str) -> Result<IncidentId, ParamError> {
    text.parse().map_err(|_| ParamError::invalid("incident ID", text, "use 16 hexadecimal digits"))
}

pub(crate) fn not_found(id: IncidentId) -> ApiError {
    let message = format!("there is no incident {id}; it may have expired, or be another tenant's");
    ApiError::new(StatusCode::NOT_FOUND, message)
}

/// The results cache is bypassed, because it takes a missing time range for the last hour.
async fn list(State(api): State<Arc<QuerierState>>, head: Parts) -> Response {
    run_limited(&api, IncidentsQuery::ROUTE, &head.headers, async {
        let tenants = request_tenants(&head.headers, &api.config)?;
        let query = IncidentsQuery::parse(&QueryParams::from_url(&head.uri)?)?;
        serialize_json(&query.run(&api, &tenants).await?.value)
    })
    .await
}

async fn show(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "incident", &head.headers, async {
        if ![Method::GET, Method::HEAD].contains(&head.method) {
            return Err(ApiError::wrong_method("GET"));
        }
        let tenants = request_tenants(&head.headers, &api.config)?;
        let parameters = QueryParams::from_url(&head.uri)?;
        let report = find_report(&api, &tenants, &id).await?;
        match parameters.get("format") {
            None | Some("json") => serialize_json(&report),
            Some("markdown") => {
                let ui_url =
                    ui_base_url(&head, &api.config.slo.ui_url, &api.config.http_api_prefix);
                let content_type = [(header::CONTENT_TYPE, "text/markdown; charset=utf-8")];
                Ok((content_type, format_markdown(&report, &ui_url)).into_response())
            }
            Some(other) => Err(ParamError::invalid("format", other, "use json or markdown").into()),
        }
    })
    .await
}

async fn accept(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "accept_incident", &head.headers, async {
        require_method(&head.method, Method::POST)?;
        let tenant =
            &single_tenant(&head.headers, &api.config, "an incident belongs to a single tenant")?;
        let who = head.extensions.get::<Arc<Credential>>().map_or("", |who| who.name.as_str());
        let (id, now) = (parse_id(&id)?, api.deps.clock.now_unix());
        let parameters = QueryParams::from_url(&head.uri)?;
        let owner =
            parameters.get("owner").map(|name| if name == ScopeQuery::NONE { "" } else { name });
        let mutes = api.ruler.mutes(tenant).await?;
        let update = api.ruler.update_incident(tenant, id, |incident| match owner {
            Some(owner) => incident.accept_for(owner, who, api.ruler.triage_policy(&mutes), now),
            None if incident.open_owners().len() > 1 => {}
            None => {
                incident.accept(who, now);
            }
        });
        if let Some(message) = refusal(&update.await?.ok_or_else(|| not_found(id))?, owner) {
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        ChangedValues::record(&head, "open", serde_json::json!({"accepted": {"owner": owner}}));
        // The caller may lack the permission to read it.
        Ok(StatusCode::NO_CONTENT.into_response())
    })
    .await
}

/// Why a request has not accepted what it asked for. `incident` is its result.
fn refusal(incident: &Incident, owner: Option<&str>) -> Option<String> {
    let is_accepted = |fault: &TrackedFault| {
        fault.state == FaultState::Accepted
            && Some(fault.owner.as_deref().unwrap_or_default()) == owner
    };
    if incident.faults.iter().any(is_accepted) || owner.is_none() && incident.is_accepted() {
        return None;
    }
    let names = incident.open_owners().into_iter();
    let names =
        Vec::from_iter(names.map(|name| if name.is_empty() { ScopeQuery::NONE } else { name }));
    let id = incident.id;
    Some(match names.join(", ") {
        names if names.is_empty() => {
            format!("incident {id} has ended, so there is no change to accept")
        }
        names => format!(
            "each owner accepts their own faults of incident {id}: set owner to one of {names}"
        ),
    })
}
