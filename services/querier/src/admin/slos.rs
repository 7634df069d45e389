//! `/api/slos`: the current state of all SLOs, and management of those that are set by API.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use clew_model::TenantId;
use clew_rollup::Minute;
use clew_ruler::SloStatus;
use clew_slo::{RecordedHistory, Slo, WINDOWS};
use http::{HeaderMap, Method, StatusCode};
use serde_json::{Value, json};

use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::ApiError;
use crate::http::response::{serialize_json, with_partial_header};
use crate::http::tenant::request_tenants;
use crate::state::QuerierState;

/// `GET /api/slos`
pub(crate) async fn list_slos(
    State(api): State<Arc<QuerierState>>,
    headers: HeaderMap,
) -> Response {
    run_limited(&api, "slos", &headers, async {
        let tenants = request_tenants(&headers, &api.config)?;
        let statuses = api.ruler.slo_statuses(&tenants).await?;
        let slos: Vec<Value> = statuses.slos.iter().map(status_json).collect();
        let mut response = json!({"slos": slos});
        if let Some(message) = statuses.missing.message() {
            response["status"] = json!("PARTIAL");
            response["message"] = json!(message);
        }
        if !statuses.errors.is_empty() {
            response["problem"] = json!(statuses.errors.join("; "));
        }
        if !statuses.warnings.is_empty() {
            response["warnings"] = json!(statuses.warnings);
        }
        api.count_missing(&statuses.missing);
        Ok(with_partial_header(serialize_json(&response)?, &statuses.missing))
    })
    .await
}

/// `/api/slos/{name}`: `PUT` sets an SLO, `GET` returns its document, `DELETE` removes it.
pub(crate) async fn handle_slo(
    State(api): State<Arc<QuerierState>>,
    Path(name): Path<String>,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    run_limited(&api, "slo", &headers, async {
        let Ok([tenant]) = <[TenantId; 1]>::try_from(request_tenants(&headers, &api.config)?) else {
            return Err(ApiError::bad_request("an SLO must belong to a single tenant"));
        };
        let document = match method {
            Method::PUT => {
                let (slo, mut document) = clew_slo::read_one(&name, &parse_document(&body, "the SLO is")?)
                    .map_err(|error| ApiError::bad_request(error.to_string()))?;
                if api.ruler.is_in_files(&tenant, &slo).await {
                    let Slo { service, name, .. } = slo;
                    let message = format!(
                        "the file in querier.slo.path has an SLO {name:?} of the service {service:?}: \
                         change it there, or use another name"
                    );
                    return Err(ApiError::new(StatusCode::CONFLICT, message));
                }
                for filter in [&slo.total, &slo.good] {
                    api.coordinator.check_text_search(filter.text())?;
                }
                api.ruler.set_slo(&tenant, &name, Some(&document)).await?;
                tracing::info!(%tenant, name, "SLO set by API");
                if !slo.notes.is_empty() {
                    document["warnings"] = json!(slo.notes);
                }
                document
            }
            Method::GET | Method::DELETE => {
                let document = api.ruler.stored_slo(&tenant, &name).await?.ok_or_else(|| {
                    let message = format!("there is no SLO {name:?} that was set by API");
                    ApiError::new(StatusCode::NOT_FOUND, message)
                })?;
                if method == Method::DELETE {
                    api.ruler.set_slo(&tenant, &name, None).await?;
                    tracing::info!(%tenant, name, "SLO removed by API");
                }
                document
            }
            _ => return Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "use GET, PUT or DELETE")),
        };
        serialize_json(&document)
    })
    .await
}

fn status_json(status: &SloStatus) -> Value {
    let SloStatus { slo, state, since, record, .. } = status;
    let is_uncounted =
        record.as_ref().is_some_and(|record| uncounted_before(slo, record).is_some());
    let window =
        |((counts, rate), window): (&(clew_slo::RequestCounts, f64), clew_slo::BurnWindow)| {
            json!({
                "window": window.name,
                "good": counts.good,
                "total": counts.total,
                "burnRate": rate,
            })
        };
    let windows: Vec<Value> = state.rates.iter().zip(WINDOWS).map(window).collect();
    let mut shown = json!({
        "name": slo.name,
        "service": slo.service,
        "description": slo.description,
        "target": slo.target,
        "windowSeconds": slo.window.as_secs(),
        "since": since.map(seconds),
        "source": if record.is_some() { "spans" } else { "rollups" },
        "good": state.window_counts.good,
        "total": state.window_counts.total,
        "sli": state.window_counts.error_ratio().map(|ratio| 1.0 - ratio),
        "budgetLeft": state.budget_left,
        "page": state.burning.page,
        "ticket": state.burning.ticket,
        "absent": status.absent_since.is_some(),
        "incomplete": status.unknown_spans > 0 || is_uncounted,
        "windows": windows,
        "query": {"total": slo.total.text(), "good": slo.good.text(), "bad": slo.bad_filter()},
    });
    if let Some(tenant) = &slo.tenant {
        shown["tenant"] = json!(tenant);
    }
    if let Some(record) = record {
        shown["recordedSince"] = json!(seconds(record.began()));
        shown["backfilling"] = json!(record.is_backfilling());
    }
    let record_note = record.as_ref().and_then(|record| backfill_note(slo, record));
    let mut notes: Vec<String> = slo.notes.iter().cloned().chain(record_note).collect();
    if let Some(minute) = status.absent_since {
        shown["absentSince"] = json!(seconds(minute));
        let time = prost_types::Timestamp { seconds: seconds(minute), nanos: 0 };
        notes.push(format!("there was no request since {time}"));
    }
    if let Some(threshold) = status.effective_threshold.map(Duration::from_nanos) {
        shown["effectiveThresholdSeconds"] = json!(threshold.as_secs_f64());
        notes.push(format!("the effective threshold is {threshold:.2?}"));
    }
    if status.unknown_spans > 0 {
        notes.push(format!(
            "the counts are incomplete: rollups lack the name or attribute of {} spans, which have \
             expired, were sampled, or are still being counted",
            status.unknown_spans
        ));
    }
    if record.is_some() || !notes.is_empty() {
        shown["note"] = json!((!notes.is_empty()).then(|| notes.join("; ")));
    }
    shown
}

/// A warning if part of the window was backfilled, or not counted at all.
fn backfill_note(slo: &Slo, record: &RecordedHistory) -> Option<String> {
    let start = record.history().until().saturating_sub(slo.minutes());
    let (minute, what) = match uncounted_before(slo, record) {
        Some(minute) if record.is_backfilling() => (minute, "are still being counted"),
        Some(minute) => (minute, "are missing: counting them exceeded a limit of queries"),
        None => (record.began(), "were counted as far as their spans were still stored"),
    };
    let time = prost_types::Timestamp { seconds: seconds(minute), nanos: 0 };
    (minute > start).then(|| format!("requests before {time} {what}"))
}

/// The minute of the window before which spans have not been counted.
fn uncounted_before(slo: &Slo, record: &RecordedHistory) -> Option<Minute> {
    let start = record.history().until().saturating_sub(slo.minutes());
    record.uncounted_before().filter(|minute| *minute > start)
}

fn seconds(minute: Minute) -> i64 {
    i64::from(minute) * 60
}
