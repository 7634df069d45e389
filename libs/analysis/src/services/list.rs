//! Lists of services, of the operations of one, and of calls. They read only rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_api::PartialNotice;
use clew_api::services::{
    RequestHealth, ServiceHealth, ServiceHealthResponse, TrafficFigures, UnitFilters,
};
use clew_coordinator::PartialResult;
use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_rollup::{ConnectionType, FamilySet, Minute, SeriesFamily};
use clew_runtime::ServiceError;
use clew_traceql::conditions::{ENTRY_SPANS, all_of, environment_equals};

use super::filters::service_filter;
use super::health::HealthAssessment;
use super::totals::{CallKey, SpanTraffic, TrafficTotals, elapsed_seconds, select};
use crate::TenantReader;

#[derive(Debug, Clone)]
pub struct ServiceHealthRequest {
    pub minutes: Range<Minute>,
    /// Only this service, with its operations.
    pub service: Option<String>,
    pub environment: Option<String>,
}

/// The figures and the health of services.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn service_health(
    reader: TenantReader<'_>,
    request: ServiceHealthRequest,
) -> Result<PartialResult<ServiceHealthResponse>, ServiceError> {
    let ServiceHealthRequest { minutes, service, environment } = request;
    let mut selection = select(SeriesFamily::Operations, service.as_deref());
    selection.names = service.is_some();
    selection.add_label(ENVIRONMENT_ATTRIBUTES[0]);
    let seconds = elapsed_seconds(&minutes, reader.now());
    let in_environment = environment.as_deref().map(environment_equals);
    let totals = TrafficTotals::new(minutes, environment).read(reader, selection).await?;
    let respond = move || {
        let scoped = |filter: String| all_of(in_environment.iter().cloned().chain([filter]));
        let services = assess(&totals.services);
        let mut operations = assess(&totals.operations);
        operations.retain(|operation| services.iter().any(|its| its.unit == operation.unit));
        let with_filter = |summary: RequestHealth| ServiceHealth {
            filter: scoped(service_filter(&summary.name, summary.unit)),
            summary,
        };
        let value = ServiceHealthResponse {
            seconds,
            services: services.into_iter().map(with_filter).collect(),
            operations,
            environments: totals.environments.iter().map(ToString::to_string).collect(),
            filters: UnitFilters {
                requests: scoped(ENTRY_SPANS.to_owned()),
                spans: in_environment.unwrap_or_default(),
            },
            partial: PartialNotice::new(totals.missing.message()),
        };
        PartialResult { value, missing: totals.missing }
    };
    reader.compute(respond).await
}

/// Those that need attention come first.
fn assess(by_name: &BTreeMap<Arc<str>, SpanTraffic>) -> Vec<RequestHealth> {
    let mut rows = Vec::from_iter(by_name.iter().map(|(name, spans)| {
        let (unit, traffic) = spans.judged();
        let whole = traffic.whole();
        let assessment = HealthAssessment::new(&whole.counts, Some(traffic), None);
        let row = RequestHealth {
            name: name.to_string(),
            unit,
            traffic: whole.counts.figures(),
            p50_ms: whole.quantile_ms(0.5),
            p99_ms: whole.quantile_ms(0.99),
            health: assessment.health,
            slowdown: assessment.slowdown,
        };
        (assessment, row)
    }));
    rows.sort_by(|(a, _), (b, _)| a.by_concern(b));
    rows.into_iter().map(|(_, row)| row).collect()
}

/// The services that have spans.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn list_service_names(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
) -> Result<PartialResult<BTreeSet<Arc<str>>>, ServiceError> {
    let mut selection = select(SeriesFamily::Operations, None);
    (selection.histograms, selection.weights) = (FamilySet::NONE, false);
    let totals = TrafficTotals::new(minutes, None).read(reader, selection).await?;
    Ok(PartialResult { value: totals.services.into_keys().collect(), missing: totals.missing })
}

/// Calls as the span metrics have them: messages may go from a producer straight to a consumer.
#[derive(Debug, Clone)]
pub struct CallSummary {
    pub client: Arc<str>,
    pub server: Arc<str>,
    pub connection: ConnectionType,
    /// As the client measured it, if that sends spans.
    pub traffic: TrafficFigures,
}

/// All calls, or those from and to a name, in the order of their names.
///
/// # Errors
/// If a limit is exceeded, or if nothing can be read.
pub async fn list_calls(
    reader: TenantReader<'_>,
    minutes: Range<Minute>,
    name: Option<&str>,
) -> Result<PartialResult<Vec<CallSummary>>, ServiceError> {
    let totals =
        TrafficTotals::new(minutes, None).read_calls(reader, name, FamilySet::NONE).await?;
    let calls = totals.calls.into_iter().map(|(CallKey { client, server, connection }, of)| {
        CallSummary { client, server, connection, traffic: of.at_client.counts().figures() }
    });
    Ok(PartialResult { value: calls.collect(), missing: totals.missing })
}
