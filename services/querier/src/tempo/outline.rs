//! `GET /api/v2/traces/{id}/outline`: the data for a waterfall chart of a trace of any size.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use clew_api::params::LimitBounds;
use clew_api::trace::{
    OutlineError, OutlineEvents, OutlineResponse, OutlineSpans, TraceLogRecord, TraceLogs,
};
use clew_api::{HexSpanId, PartialNotice, Uint64};
use clew_coordinator::PartialResult;
use clew_diagnose::operation_tree::outline_path;
use clew_engine::{LoggedEvent, TraceOutline, failure_origins, list_logs};
use clew_model::id::from_hex;
use clew_model::otlp::SpanView;
use clew_model::otlp::view::status;
use clew_model::semconv::{ErrorDescription, SpanError};
use clew_model::trace::has_conflict;
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace};
use http::StatusCode;
use http::request::Parts;

use super::handlers::{RequestContext, find_trace, size_problem};
use super::not_found::trace_not_found;
use crate::http::admission::run_limited;
use crate::http::error::ApiError;
use crate::http::partial::TRACE_TOO_LARGE;
use crate::http::query_string::QueryParams;
use crate::http::response::with_weight_header;
use crate::state::QuerierState;

/// The number of spans in an outline.
const SPANS_LIMIT: LimitBounds = LimitBounds { default: 200_000, max: 1_000_000 };

const LOG_RECORDS_MAX: usize = 10_000;
const ERRORS_MAX: usize = 1_000;

/// Approximate size of a span in an outline, including its events.
const SPAN_BYTES: u64 = 192;

/// What each span of the whole trace takes while its critical path or its failures are found.
const ANALYSED_SPAN_BYTES: u64 = 512;

/// `GET /api/v2/traces/{id}/outline`
pub(crate) async fn trace_outline(
    State(api): State<Arc<QuerierState>>,
    Path(id): Path<String>,
    head: Parts,
) -> Response {
    run_limited(&api, "outline", &head.headers, async {
        let context = RequestContext::new(&api, &head, &[])?;
        let (limit, below) =
            (context.parameters.limit(SPANS_LIMIT)?, parse_subtree_root(&context.parameters)?);
        let has_logs = context.parameters.flag("logs")?;
        let has_errors = context.parameters.flag("errors")?;
        let has_path = context.parameters.flag("criticalPath")?;
        let PartialResult { value, mut missing } = find_trace(&api, &context, &id, None).await?;
        if let Some(why) = size_problem(&api, &value) {
            missing.add(TRACE_TOO_LARGE, "trace".to_owned(), why);
        }
        let Some(trace) = value.trace else {
            return Err(match missing.message() {
                Some(why) => ApiError::new(StatusCode::SERVICE_UNAVAILABLE, why),
                None => trace_not_found(&api, &context.tenants, &id).await,
            });
        };
        let (message, weight) = (missing.message(), value.weight);
        let analysed = if has_path || has_errors { trace.spans.len() as u64 } else { 0 };
        let expected =
            SPAN_BYTES * trace.spans.len().min(limit) as u64 + ANALYSED_SPAN_BYTES * analysed;
        let response = api.encode_json(expected, move |out| {
            let outline = TraceOutline::new(&trace, below, limit)?;
            let logs =
                has_logs.then(|| list_logs(&trace, below.map(|_| &*outline.id))).transpose()?;
            let logs = logs.map(|logs| build_logs(&logs, outline.start));
            let errors = has_errors.then(|| list_errors(&trace, &outline));
            let origin = if has_errors { find_origin(&trace, &outline)? } else { None };
            let critical_path = has_path.then(|| outline_path(&trace, &outline.place));
            let response = build_response(&trace, outline, logs, errors, weight, message.clone());
            Ok(serde_json::to_writer(out, &OutlineResponse { origin, critical_path, ..response })?)
        });
        let response = response.await?;
        drop(value.reservations);
        Ok(api.finish(with_weight_header(response, weight), &missing))
    })
    .await
}

fn build_response(
    trace: &Trace,
    outline: TraceOutline,
    logs: Option<TraceLogs>,
    errors: Option<Vec<OutlineError>>,
    weight: u64,
    missing: Option<String>,
) -> OutlineResponse {
    let conflicts = list_conflicts(trace, &outline);
    OutlineResponse {
        trace_id: trace.id.to_string(),
        start_time_unix_nano: Uint64(outline.start),
        duration_nanos: outline.duration,
        span_count: outline.span_count,
        services: outline.services,
        names: outline.names,
        spans: OutlineSpans {
            id: outline.id.into_iter().map(HexSpanId).collect(),
            parent: outline.parent,
            hidden: outline.hidden,
            service: outline.service,
            name: outline.name,
            peer: outline.peer,
            host: outline.host,
            kind: outline.kind,
            status: outline.status,
            start: outline.begin,
            duration: outline.length,
        },
        events: OutlineEvents {
            span: outline.event_span,
            name: outline.event_name,
            time: outline.event_time,
            severity: Some(outline.event_severity)
                .filter(|all| all.iter().any(|number| *number >= 0)),
        },
        links: outline.link_span,
        conflicts: (!conflicts.is_empty()).then_some(conflicts),
        logs,
        errors,
        origin: None,
        critical_path: None,
        weight: (weight > 1).then_some(weight),
        partial: PartialNotice::new(missing),
    }
}

fn list_conflicts(trace: &Trace, outline: &TraceOutline) -> Vec<HexSpanId> {
    let conflicts = outline.place.iter().zip(&outline.id).filter_map(|(place, id)| {
        let span = SpanView::parse(&trace.spans.get(*place)?.bytes).ok()?;
        has_conflict(&span).then_some(HexSpanId(*id))
    });
    conflicts.collect()
}

fn list_errors(trace: &Trace, outline: &TraceOutline) -> Vec<OutlineError> {
    let errors = outline.place.iter().zip(&outline.id).filter_map(|(place, id)| {
        let span = SpanView::parse(&trace.spans.get(*place)?.bytes).ok()?;
        let error = SpanError::read(&span);
        if span.status_code != status::ERROR && error.exception().is_none() {
            return None;
        }
        let error = error.describe();
        (error.error_type.is_some() || !error.message.is_empty()).then(|| outline_error(*id, error))
    });
    errors.take(ERRORS_MAX).collect()
}

/// Where the failure of the trace began, or else the first such place among the spans of the outline.
fn find_origin(trace: &Trace, outline: &TraceOutline) -> Result<Option<OutlineError>, WireError> {
    let ids = BTreeMap::from_iter(outline.place.iter().zip(&outline.id));
    Ok(failure_origins(trace)?
        .into_iter()
        .find_map(|failure| Some(outline_error(**ids.get(&failure.span)?, failure.error))))
}

fn outline_error(span: SpanId, error: ErrorDescription) -> OutlineError {
    let ErrorDescription { error_type, message, locations: frames, .. } = error;
    OutlineError {
        span: HexSpanId(span),
        error_type: error_type.unwrap_or_default(),
        message,
        frames,
    }
}

fn build_logs(logs: &[LoggedEvent<'_>], start: u64) -> TraceLogs {
    let record = |log: &LoggedEvent<'_>| TraceLogRecord {
        span: HexSpanId(log.span),
        service: log.service(),
        time: log.time().wrapping_sub(start).cast_signed(),
        severity: log.severity,
        level: log.level(),
        logger: log.logger(),
        message: log.message(),
        exception: log.exception(),
    };
    TraceLogs {
        records: logs.iter().take(LOG_RECORDS_MAX).map(record).collect(),
        total: logs.len(),
    }
}

fn parse_subtree_root(parameters: &QueryParams) -> Result<Option<SpanId>, ApiError> {
    let Some(given) = parameters.get("below") else { return Ok(None) };
    let id = from_hex(given).and_then(|bytes| SpanId::from_wire(&bytes));
    let wrong = || {
        ApiError::bad_request(format!("invalid below {given:?}: use a span ID of 16 hex digits"))
    };
    id.map(Some).ok_or_else(wrong)
}
