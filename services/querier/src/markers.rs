//! `GET /api/markers`, and the markers in diagnoses and in the timelines of incidents.

use std::time::Duration;

use clew_api::diagnose::DiagnoseResponse;
use clew_api::incidents::{IncidentReport, IncidentTimelineEntry};
use clew_api::markers::{MarkerReport, MarkersQuery, MarkersResponse};
use clew_api::params::DEFAULT_LOOKBACK;
use clew_api::{ScopeQuery, variant_name};
use clew_catalog::DocumentKind;
use clew_coordinator::PartialResult;
use clew_model::time::{MINUTE_NANOS, parse_timestamp};
use clew_model::{TenantId, TimeRange, UnixNanos};
use clew_proto::metastore::v1::StoredDocument;
use clew_runtime::ServiceError;
use serde_json::{Map, Value};

use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::state::QuerierState;

/// A change may take this long to cause trouble.
const LEAD_TIME: Duration = Duration::from_secs(1_800);

/// A diagnosis is shown even if the metastore does not respond.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);

const DIAGNOSIS_MARKERS_MAX: usize = 10;

impl QueryHandler for MarkersQuery {
    const ROUTE: &str = "markers";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(MarkersQuery {
            range: parameters.time_range()?,
            scope: parameters.scope(),
            service: parameters.text("service"),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<MarkersResponse> {
        let TimeRange { start, end } =
            self.range.resolve(api.deps.clock.now_unix(), DEFAULT_LOOKBACK);
        // Requests for the same whole minutes share their result.
        let range = TimeRange {
            start: UnixNanos(start.0 - start.0 % MINUTE_NANOS),
            end: UnixNanos(end.0.checked_next_multiple_of(MINUTE_NANOS).unwrap_or(end.0)),
        };
        let mut markers = read_markers(api, tenants).await?;
        markers.retain(|marker| {
            is_within(marker, range)
                && is_in_scope(marker, &self.scope)
                && admits(marker.service.as_deref(), self.service.as_deref())
        });
        Ok(PartialResult::complete(MarkersResponse { markers }))
    }
}

/// All markers, the oldest first.
async fn read_markers(
    api: &QuerierState,
    tenants: &[TenantId],
) -> Result<Vec<MarkerReport>, ServiceError> {
    let describe = |StoredDocument { name, content, author, .. }| {
        let mut fields: Map<String, Value> = serde_json::from_str(&content).ok()?;
        fields.insert("name".to_owned(), name.into());
        let author = Some(author).filter(|of| !of.is_empty());
        Some(MarkerReport { author, ..serde_json::from_value(fields.into()).ok()? })
    };
    let mut markers = Vec::new();
    for tenant in tenants {
        let stored = api.coordinator.documents(tenant, DocumentKind::Marker, None).await?;
        markers.extend(stored.into_iter().filter_map(describe));
    }
    // All are whole seconds in UTC, so they sort as texts.
    markers.sort_by(|a, b| a.time.cmp(&b.time));
    Ok(markers)
}

/// A marker without a label concerns all, and a filter without one takes all.
fn admits(own: Option<&str>, wanted: Option<&str>) -> bool {
    own.zip(wanted).is_none_or(|(own, wanted)| own == wanted)
}

fn is_in_scope(marker: &MarkerReport, scope: &ScopeQuery) -> bool {
    admits(marker.environment.as_deref(), scope.environment.as_deref())
        && admits(marker.namespace.as_deref(), scope.namespace.as_deref())
}

fn is_within(marker: &MarkerReport, TimeRange { start, end }: TimeRange) -> bool {
    parse_timestamp(&marker.time).is_ok_and(|time| (start..=end).contains(&time))
}

/// The times of the markers that may have to do with a period.
fn leading_up_to(start: &str, end: Option<&str>) -> TimeRange {
    let start = parse_timestamp(start).unwrap_or_default().saturating_sub(LEAD_TIME);
    let end = end.and_then(|end| parse_timestamp(end).ok()).unwrap_or(UnixNanos(u64::MAX));
    TimeRange { start, end }
}

/// Adds the markers of all services, because a diagnosis of one may find its cause in another.
pub(crate) async fn add_to_diagnosis(
    api: &QuerierState,
    tenants: &[TenantId],
    scope: &ScopeQuery,
    diagnosis: &mut DiagnoseResponse,
) {
    let read = Box::pin(read_markers(api, tenants));
    let Some(Ok(mut markers)) = api.deps.clock.timeout(DIAGNOSIS_TIMEOUT, read).await else {
        tracing::debug!("cannot read the markers for a diagnosis");
        return;
    };
    let range = leading_up_to(&diagnosis.start, Some(&diagnosis.end));
    markers.retain(|of| of.incident.is_none() && is_within(of, range) && is_in_scope(of, scope));
    diagnosis.markers = markers.split_off(markers.len().saturating_sub(DIAGNOSIS_MARKERS_MAX));
}

/// Adds the notes on an incident, and the markers of its time and of the services that it involves.
pub(crate) async fn add_to_timeline(
    api: &QuerierState,
    tenant: &TenantId,
    incident: &mut IncidentReport,
) -> Result<(), ServiceError> {
    let mut markers = read_markers(api, std::slice::from_ref(tenant)).await?;
    let range = leading_up_to(&incident.onset, incident.end.as_deref());
    let involves = |name: &String| {
        incident.causes.iter().any(|cause| cause.service == *name)
            || incident.faults.iter().any(|fault| fault.service == *name)
            || incident.endpoints.iter().any(|endpoint| endpoint.service == *name)
    };
    let environment = Some(incident.environment.as_str()).filter(|name| !name.is_empty());
    markers.retain(|marker| match &marker.incident {
        Some(id) => *id == incident.id,
        None => {
            is_within(marker, range)
                && admits(marker.environment.as_deref(), environment)
                && marker.service.as_ref().is_none_or(involves)
        }
    });
    incident.timeline.extend(markers.iter().map(|marker| IncidentTimelineEntry {
        at: marker.time.clone(),
        kind: variant_name(marker.marker_type),
        text: marker.to_string(),
    }));
    incident.timeline.sort_by(|a, b| a.at.cmp(&b.at));
    Ok(())
}
