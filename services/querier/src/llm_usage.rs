//! `GET /api/llm-usage`: the tokens and the cost of calls to language models.

use clew_analysis::TenantReader;
use clew_analysis::llm_usage::{LlmUsageReader, calls_of};
use clew_api::llm_usage::LlmUsageQuery;
use clew_api::params::TimeRangeParams;
use clew_coordinator::{MissingSources, PartialResult};
use clew_model::{TenantId, TimeRange, TraceId, UnixNanos};
use clew_rollup::MINUTE_NANOS;
use clew_search_syntax::{AttributeNames, group_fields};
use clew_traceql::ast::{MetricsExpr, QueryBody};
use clew_traceql::conditions::{all_of, service_equals};
use clew_traceql::{FieldRef, ModelCallField};
use http::StatusCode;

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::scope::{resolve_scope, resolve_service};
use crate::services::resolve_minutes;
use crate::state::QuerierState;

impl QueryHandler for LlmUsageQuery {
    const ROUTE: &str = "llm_usage";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(LlmUsageQuery {
            range: parameters.time_range()?,
            scope: parameters.scope(),
            service: parameters.text("service"),
            trace_id: parameters.text("trace_id"),
            q: parameters.text("q"),
            by: parameters.text("by"),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let by = parse_groups(self.by.as_deref().unwrap_or("model"))?;
        let invalid_id = |error| ApiError::bad_request(format!("invalid trace_id: {error}"));
        let id =
            self.trace_id.as_deref().map(TraceId::parse_padded).transpose().map_err(invalid_id)?;
        let mut spans = Vec::from_iter(resolve_scope(&self.scope)?.condition());
        spans.extend(self.service.as_deref().map(|name| service_equals(&resolve_service(name))));
        spans.extend(id.map(|id| format!("trace:id = \"{id}\"")));
        spans.extend(self.q.as_deref().map(parse_filter).transpose()?);
        let mut missing = MissingSources::default();
        let range = match id.filter(|_| self.range == TimeRangeParams::default()) {
            Some(id) => {
                let found = api.coordinator.trace(tenants, id, None, None).await?;
                let unknown =
                    || ApiError::new(StatusCode::NOT_FOUND, format!("there is no trace {id}"));
                let summary = found.value.trace.ok_or_else(unknown)?.summary();
                missing = found.missing;
                TimeRange { start: summary.start, end: UnixNanos(summary.end.0.saturating_add(1)) }
            }
            None => {
                let minutes = resolve_minutes(self.range, api, tenants)?;
                let [start, end] =
                    [minutes.start, minutes.end].map(|at| u64::from(at) * MINUTE_NANOS);
                TimeRange { start: UnixNanos(start + 1), end: UnixNanos(end) }
            }
        };
        // One trace has used what it has used, however many others it stands for.
        let hints = if id.is_some() { "with(extrapolate=false)" } else { "" };
        let calls = calls_of((!spans.is_empty()).then(|| all_of(spans)).as_deref());
        let reader = TenantReader::new(&api.coordinator, tenants);
        let mut reader =
            LlmUsageReader { reader, range, hints, is_brief: false, missing: &mut missing };
        let value = Box::pin(reader.read(&calls, &by)).await?;
        Ok(PartialResult { value, missing })
    }
}

/// The condition of a filter, as an operand of `&&`.
fn parse_filter(text: &str) -> Result<String, ApiError> {
    let invalid = |why: String| ApiError::bad_request(format!("invalid q: {why}"));
    let query = clew_traceql::parse(text).map_err(|error| invalid(error.to_string()))?;
    let example = || invalid("use one filter, such as { span.a = 1 }".to_owned());
    let filter = query.as_filter().ok_or_else(example)?;
    Ok(format!("({filter})"))
}

/// Fields of TraceQL, or keys as in the search box. A call seldom has the attributes of its request, so
/// a key is looked for on the spans above it, too.
fn parse_groups(text: &str) -> Result<Vec<FieldRef>, ApiError> {
    if let Ok(QueryBody::Metrics(MetricsExpr::Query(query))) =
        clew_traceql::parse(&format!("{{}} | rate() by ({text})")).map(|query| query.body)
    {
        return Ok(query.by);
    }
    let field = |key: &str| match group_fields(key, &AttributeNames::default()).into_iter().next() {
        _ if key.trim() == "model" => Ok(FieldRef::ModelCall(ModelCallField::Model)),
        Some(FieldRef::Attribute { parent: false, scope: None, name }) => {
            Ok(FieldRef::AnySpan(name))
        }
        Some(field) => Ok(field),
        None => {
            Err(ApiError::bad_request("invalid by: use keys or fields, such as model,customer.id"))
        }
    };
    text.split(',').map(field).collect()
}
