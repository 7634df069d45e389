//! What the tools for single traces share. They read spans from the coordinator, because the JSON
//! of a large trace would take many times the memory.

use clew_coordinator::PartialResult;
use clew_engine::{TraceOutline, traces_bytes};
use clew_model::otlp::view::{SpanView, status};
use clew_model::wire::WireError;
use clew_model::{SpanId, Trace, TraceId};
use clew_runtime::{ServiceError, memory_budget};
use http::StatusCode;
use serde_json::{Value, json};

use super::call::{ToolCall, incomplete_note};
use super::report::ToolReport;
use super::tokens::shorten_name;
use crate::http::admission::run_admitted;
use crate::http::error::ApiError;
use crate::tempo::not_found::trace_not_found;

/// By their numbers in OTLP.
pub(super) const KIND_NAMES: [&str; 6] =
    ["unspecified", "internal", "server", "client", "producer", "consumer"];

/// Outlines and decoded attributes take up to this many times the memory of their traces.
const GROWTH: u64 = 2;

/// Reads traces as one query of `route`, and describes them on a thread for computations.
pub(super) async fn describe_traces<const N: usize>(
    call: &ToolCall,
    route: &'static str,
    ids: [TraceId; N],
    describe: impl FnOnce(&[Trace; N]) -> Result<ToolReport, ApiError> + Send + 'static,
) -> Result<ToolReport, ApiError> {
    let ToolCall { api, tenants, .. } = call;
    let query = async {
        let mut traces = ids.map(|id| Trace { id, spans: Vec::new() });
        let (mut reservations, mut notes) = (Vec::new(), Vec::new());
        for trace in &mut traces {
            let id = trace.id;
            let PartialResult { value, mut missing } =
                api.coordinator.trace(tenants, id, None, None).await?;
            if value.too_large {
                let why = format!("it is larger than {}", api.config.query.trace_bytes_max);
                missing.add("trace_too_large", format!("trace {id}"), why);
            }
            api.count_missing(&missing);
            call.partial.check(&missing)?;
            *trace = match (value.trace, missing.message()) {
                (Some(found), _) => found,
                (None, Some(why)) => {
                    return Err(ApiError::unavailable(format!("cannot read trace {id}: {why}")));
                }
                (None, None) => {
                    let mut error = trace_not_found(api, tenants, &id.to_string()).await;
                    error.message += ". search_traces finds others";
                    return Err(error);
                }
            };
            reservations.extend(value.reservations);
            notes.extend(missing.message().as_deref().map(incomplete_note));
            notes.extend(value.logs_notice.as_deref().map(incomplete_note));
            if value.weight > 1 {
                notes.push(format!("After sampling, {id} stands for {} traces.", value.weight));
            }
        }
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(GROWTH * traces_bytes(&traces)).await.map_err(ServiceError::from)?;
        let compute = move || {
            let report = describe(&traces);
            drop((reservations, reservation));
            report
        };
        Ok(api.coordinator.compute(compute).await??.with_notes(notes))
    };
    run_admitted(api, route, tenants, Box::pin(query), |_| StatusCode::OK.as_u16()).await
}

pub(super) fn span_not_found(trace: &Trace, id: SpanId) -> ApiError {
    let message = format!("trace {} has no span {id}; trace_outline lists its spans", trace.id);
    ApiError::new(StatusCode::NOT_FOUND, message)
}

pub(super) fn damaged(error: WireError) -> ApiError {
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("a span is damaged: {error}"))
}

/// The outline of a trace, with the self time of each span. Spans are named by their row in it.
pub(super) struct TimedOutline<'a> {
    trace: &'a Trace,
    pub(super) outline: TraceOutline,
    /// The time of each span that none of its children covers.
    pub(super) self_nanos: Vec<u64>,
}

impl<'a> TimedOutline<'a> {
    /// All spans, or `top` and those below it.
    pub(super) fn new(trace: &'a Trace, top: Option<SpanId>) -> Result<TimedOutline<'a>, ApiError> {
        let outline = TraceOutline::new(trace, top, trace.spans.len()).map_err(damaged)?;
        let end = |row: usize| outline.begin[row].saturating_add(outline.length[row]);
        let (mut self_nanos, mut covered_until) = (outline.length.clone(), outline.begin.clone());
        // Siblings are in the order of their starts.
        for (row, parent) in outline.parent.iter().enumerate() {
            let Ok(parent) = usize::try_from(*parent) else { continue };
            let from = outline.begin[row].max(covered_until[parent]);
            let until = end(row).min(end(parent));
            if until > from {
                self_nanos[parent] -= until - from;
                covered_until[parent] = until;
            }
        }
        Ok(TimedOutline { trace, outline, self_nanos })
    }

    pub(super) fn rows(&self) -> std::ops::Range<usize> {
        0..self.outline.id.len()
    }

    pub(super) fn parent(&self, row: usize) -> Option<usize> {
        usize::try_from(self.outline.parent[row]).ok()
    }

    pub(super) fn has_failed(&self, row: usize) -> bool {
        self.outline.status[row] == status::ERROR
    }

    pub(super) fn view(&self, row: usize) -> Result<SpanView<'a>, WireError> {
        SpanView::parse(&self.trace.spans[self.outline.place[row]].bytes)
    }

    /// The service and the name of a span.
    pub(super) fn operation(&self, row: usize) -> (&str, &str) {
        let TraceOutline { services, service, names, name, .. } = &self.outline;
        (&services[service[row] as usize], &names[name[row] as usize])
    }

    /// The fields that identify a span.
    pub(super) fn identify(&self, row: usize) -> Value {
        let (service, name) = self.operation(row);
        let [service, name] = [service, name].map(shorten_name);
        json!({ "span_id": self.outline.id[row].to_string(), "service": service, "name": name })
    }
}
