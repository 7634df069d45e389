//! `/api/pins`: keeps traces and incidents beyond retention.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use clew_access::ChangedValues;
use clew_api::Uint64;
use clew_api::params::ParamError;
use clew_api::pins::{PinKind, PinList, PinSummary};
use clew_catalog::{EvidenceObject, EvidenceSubject, TenantEvidence};
use clew_coordinator::MissingSources;
use clew_incident::{Incident, IncidentId};
use clew_model::TenantId;
use clew_runtime::ServiceError;
use futures::{StreamExt, stream};
use http::request::Parts;
use http::{Method, StatusCode};

use crate::http::admission::run_limited;
use crate::http::error::{ApiError, require_method};
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::incidents;
use crate::state::QuerierState;
use crate::tempo::params::parse_trace_id;

const SEVERAL_TENANTS: &str = "pins belong to a single tenant";

/// The number of titles that are read from the bucket at the same time.
const TITLES_AT_ONCE: usize = 32;

pub(crate) async fn list_pins(State(api): State<Arc<QuerierState>>, head: Parts) -> Response {
    run_limited(&api, "pins", &head.headers, async {
        require_method(&head.method, Method::GET)?;
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        let evidence = api.coordinator.evidence(&tenant).await?;
        let incidents = api.ruler.incidents(&tenant).await?;
        let (mut pins, mut reads) = (Vec::new(), Vec::new());
        for object in evidence.objects() {
            if let Some(pin) = summarize(&evidence, object) {
                pins.push(pin);
                reads.push(read_title(&api, &incidents, object));
            }
        }
        let titles: Vec<_> = stream::iter(reads).buffered(TITLES_AT_ONCE).collect().await;
        let mut missing = MissingSources::default();
        for (pin, title) in pins.iter_mut().zip(titles) {
            match title {
                Ok(title) => pin.title = title,
                Err(error) => {
                    missing.add("block", format!("the title of {}", pin.id), error.message)
                }
            }
        }
        pins.sort_by_key(|pin| Reverse(pin.pinned_unix_nano));
        Ok(api.finish(respond(&api, &evidence, pins)?, &missing))
    })
    .await
}

/// `PUT` sets a pin, `DELETE` removes it, and `GET` tells whether it is set. The response has no
/// title, because the caller may lack the permission to read.
pub(crate) async fn handle_pin(
    State(api): State<Arc<QuerierState>>,
    Path((kind, id)): Path<(String, String)>,
    head: Parts,
) -> Response {
    run_limited(&api, "pin", &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        let subject = match kind.as_str() {
            "traces" => EvidenceSubject::TracePin(parse_trace_id(&id)?),
            "incidents" => EvidenceSubject::IncidentPin(incidents::parse_id(&id)?.0),
            other => {
                return Err(ParamError::invalid("kind", other, "use traces or incidents").into());
            }
        };
        if matches!(head.method, Method::PUT | Method::DELETE) {
            let was_pinned = api.coordinator.evidence(&tenant).await?.get(subject).is_some();
            let state = |is_pinned| if is_pinned { "pinned" } else { "not pinned" };
            ChangedValues::record(&head, state(was_pinned), state(head.method == Method::PUT));
        }
        match head.method {
            Method::GET => {}
            Method::PUT => Box::pin(set_pin(&api, &tenant, subject)).await?,
            Method::DELETE => api.coordinator.unpin(&tenant, subject).await?,
            _ => return Err(ApiError::wrong_method("GET, PUT or DELETE")),
        }
        let evidence = api.coordinator.evidence(&tenant).await?;
        let pin = evidence.get(subject).and_then(|object| summarize(&evidence, object));
        respond(&api, &evidence, Vec::from_iter(pin))
    })
    .await
}

async fn set_pin(
    api: &QuerierState,
    tenant: &TenantId,
    pin: EvidenceSubject,
) -> Result<(), ApiError> {
    if api.config.incidents.pinned_bytes_max.0 == 0 {
        let message =
            "pinning needs a quota, which an operator sets (querier.incidents.pinned_bytes_max)";
        return Err(ApiError::new(StatusCode::FORBIDDEN, message));
    }
    if let Some(id) = pin.incident().map(IncidentId) {
        let incident = api.ruler.incident(tenant, id).await?;
        api.ruler.keep_examples(tenant, &incident.ok_or_else(|| incidents::not_found(id))?).await?;
    }
    Ok(api.coordinator.keep(tenant, pin).await?)
}

/// `None` unless the object is a pin.
fn summarize(evidence: &TenantEvidence, object: &EvidenceObject) -> Option<PinSummary> {
    let (kind, id, traces, bytes) = match object.key.subject {
        EvidenceSubject::TracePin(id) => (PinKind::Trace, id.to_string(), 1, object.size),
        EvidenceSubject::IncidentPin(id) => (
            PinKind::Incident,
            IncidentId(id).to_string(),
            evidence.examples(id).count() as u64,
            evidence.of_incident(id).map(|kept| kept.size).sum(),
        ),
        EvidenceSubject::Example { .. } | EvidenceSubject::Texts(_) => return None,
    };
    let pinned_unix_nano = Uint64(object.kept_at.0);
    Some(PinSummary { kind, id, title: String::new(), pinned_unix_nano, traces, bytes })
}

async fn read_title(
    api: &QuerierState,
    incidents: &[Incident],
    pin: &EvidenceObject,
) -> Result<String, ServiceError> {
    let Some(id) = pin.key.subject.incident() else {
        return api.coordinator.trace_title(pin).await;
    };
    let incident = incidents.iter().find(|incident| incident.id.0 == id);
    Ok(incident.map(|incident| incident.verdict.clone()).unwrap_or_default())
}

fn respond(
    api: &QuerierState,
    evidence: &TenantEvidence,
    pins: Vec<PinSummary>,
) -> Result<Response, ApiError> {
    let quota_bytes = api.config.incidents.pinned_bytes_max.0;
    serialize_json(&PinList { pins, used_bytes: evidence.pinned_bytes(), quota_bytes })
}
