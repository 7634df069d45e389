//! `/api/mutes`: lists, adds and removes mute rules, and applies them to error groups.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use clew_access::{ChangedValues, Credential, MUTE, Route};
use clew_api::errors::ErrorGroupSummary;
use clew_api::mutes::{MUTES_PATH, MuteList, MuteReport, MuteRequest};
use clew_incident::{MuteRule, MuteSubject};
use clew_model::TenantId;
use clew_rollup::{Minute, ServiceIdentity, truncate_text};
use clew_runtime::ServiceError;
use http::request::Parts;
use http::{Method, StatusCode};

use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::{ApiError, require_method};
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::state::{ApiRoute, QuerierState};

const SEVERAL_TENANTS: &str = "mute rules belong to a single tenant";

/// Error groups are listed even if the metastore does not respond.
const MARKING_TIMEOUT: Duration = Duration::from_secs(2);

/// A new rule is already stored when its filter is checked, so the response does not wait for long.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new(MUTES_PATH, MUTE, any(list_or_add)).readable(),
        Route::new("/api/mutes/{id}", MUTE, any(remove)),
    ]
}

fn caller(head: &Parts) -> Option<&str> {
    head.extensions.get::<Arc<Credential>>().map(|who| truncate_text(&who.name))
}

async fn list_or_add(State(api): State<Arc<QuerierState>>, head: Parts, body: Bytes) -> Response {
    run_limited(&api, "mutes", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        match head.method {
            Method::GET => {
                let (mut rules, now) = (api.ruler.mutes(&tenant).await?, api.deps.clock.now_unix());
                rules.retain(|rule| now.as_seconds() < rule.end);
                rules.sort_by_key(|rule| rule.end);
                let mutes = rules.iter().map(|rule| rule.to_report_at(now)).collect();
                serialize_json(&MuteList { mutes })
            }
            Method::POST => {
                let mut request: MuteRequest =
                    serde_json::from_value(parse_document(&body, "the rule is")?)
                        .map_err(|error| ApiError::bad_request(format!("invalid rule: {error}")))?;
                request.author = caller(&head).map(str::to_owned).or(request.author);
                let rule = Box::pin(api.ruler.add_mute(&tenant, request)).await?;
                ChangedValues::record(&head, (), rule.to_report());
                let check = Box::pin(api.ruler.check_mute_filter(&tenant, &rule));
                let warning = match api.deps.clock.timeout(CHECK_TIMEOUT, check).await {
                    Some(Ok(warning)) => warning,
                    _ => Some("cannot check now whether the filter matches a service".to_owned()),
                };
                let warnings = warning.map(|warning| vec![warning]);
                serialize_json(&MuteReport {
                    warnings,
                    ..rule.to_report_at(api.deps.clock.now_unix())
                })
            }
            _ => Err(ApiError::wrong_method("GET or POST")),
        }
    })
    .await
}

async fn remove(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "unmute", &head.headers, async {
        require_method(&head.method, Method::DELETE)?;
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        let Some(rule) = api.ruler.mutes(&tenant).await?.into_iter().find(|rule| rule.id == id)
        else {
            let message = "there is no such mute rule; it may have ended, or be another tenant's";
            return Err(ApiError::new(StatusCode::NOT_FOUND, message));
        };
        ChangedValues::record(&head, rule.to_report(), ());
        let Ok(number) = u64::from_str_radix(&id, 16) else {
            let message = "this rule is in querier.incidents.mutes: remove it there";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        };
        Box::pin(api.ruler.remove_mute(&tenant, number)).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    })
    .await
}

/// Gives the muted groups their rules, and moves them to the end. Several tenants together have none.
pub(crate) async fn mark_muted_groups(
    api: &QuerierState,
    tenants: &[TenantId],
    minutes: Range<Minute>,
    groups: &mut [ErrorGroupSummary],
) {
    if let ([tenant], false) = (tenants, groups.is_empty()) {
        let marking = Box::pin(find_rules(api, tenant, minutes, groups));
        if let Some(Err(error)) = api.deps.clock.timeout(MARKING_TIMEOUT, marking).await {
            tracing::debug!(%tenant, reason = error.message, "cannot tell which errors are muted");
        }
        groups.sort_by_key(|group| group.mute.is_some());
    }
}

async fn find_rules(
    api: &QuerierState,
    tenant: &TenantId,
    minutes: Range<Minute>,
    groups: &mut [ErrorGroupSummary],
) -> Result<(), ServiceError> {
    let (mut rules, now) = (api.ruler.mutes(tenant).await?, api.deps.clock.now_unix());
    rules.retain(|rule| rule.is_active(now) && rule.filter.incident.is_none());
    if rules.iter().any(|rule| rule.tolerated_harm.is_some()) {
        let incidents = api.ruler.incidents(tenant).await?;
        rules.retain(|rule| !incidents.iter().any(|incident| rule.is_exceeded_in(incident)));
    }
    let identity = |ErrorGroupSummary { service, scope, .. }: &ErrorGroupSummary| {
        ServiceIdentity::new(&**service, &*scope.namespace, &*scope.environment)
    };
    let needs_owners = rules.iter().any(|rule| rule.filter.owner.is_some());
    let services = BTreeSet::from_iter(groups.iter().filter(|_| needs_owners).map(identity));
    let owners = api.ruler.owners(tenant, services, minutes).await?;
    for group in groups {
        let subject = MuteSubject {
            incident: None,
            error_group: Some(&group.id),
            service: Some(&group.service),
            operation: Some(&group.operation),
            namespace: Some(&group.scope.namespace),
            environment: Some(&group.scope.environment),
            owner: Some(owners.get(&identity(group)).map_or("", String::as_str)),
        };
        let rule = rules.iter().filter(|rule| rule.matches(&subject)).max_by_key(|rule| rule.end);
        group.mute = rule.map(MuteRule::to_report);
    }
    Ok(())
}
