//! `GET /api/service-health` and `GET /api/service-graph`.

use std::ops::Range;

use clew_analysis::TenantReader;
use clew_analysis::services::{
    ServiceGraphRequest, ServiceHealthRequest, service_graph, service_health,
};
use clew_api::params::{DEFAULT_LOOKBACK, ParamError, TimeRange, TimeRangeParams};
use clew_api::parse_variant;
use clew_api::services::{ServiceGraphQuery, ServiceHealthQuery};
use clew_coordinator::request::metrics::check_range;
use clew_model::TenantId;
use clew_rollup::{Minute, TEXT_BYTES_MAX, truncate_text};

use crate::comparison::overlapped_minutes;
use crate::http::error::ApiError;
use crate::http::query::{QueryHandler, QueryOutcome};
use crate::http::query_string::QueryParams;
use crate::state::QuerierState;

impl QueryHandler for ServiceHealthQuery {
    const ROUTE: &str = "service_health";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ServiceHealthQuery {
            range: parameters.time_range()?,
            service: parameters.get("service").map(str::to_owned),
            environment: parameters.get("environment").map(str::to_owned),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        if self.environment.as_ref().is_some_and(|name| name.len() > TEXT_BYTES_MAX) {
            return Err(ApiError::bad_request(format!(
                "invalid environment: it has more than {TEXT_BYTES_MAX} bytes"
            )));
        }
        let request = ServiceHealthRequest {
            minutes: resolve_minutes(self.range, api, tenants)?,
            service: self.service.as_deref().map(stored_name),
            environment: self.environment,
        };
        Ok(service_health(TenantReader::new(&api.coordinator, tenants), request).await?)
    }
}

impl QueryHandler for ServiceGraphQuery {
    const ROUTE: &str = "service_graph";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        let parse_kind = |name: &str, text: &str| {
            parse_variant(text).ok_or_else(|| {
                ParamError::invalid(name, text, "use service, database, queue or host")
            })
        };
        Ok(ServiceGraphQuery {
            range: parameters.time_range()?,
            name: parameters.get("name").map(str::to_owned),
            kind: parameters.parse_with("kind", parse_kind)?,
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let request = ServiceGraphRequest {
            minutes: resolve_minutes(self.range, api, tenants)?,
            name: self.name.as_deref().map(stored_name),
            kind: self.kind,
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let limits = api.limits.for_tenants(tenants);
        Ok(service_graph(reader, request, &limits, &api.deps.clock).await?)
    }
}

/// A link from a span has the whole name, of which rollups have only the start.
fn stored_name(name: &str) -> String {
    truncate_text(name).to_owned()
}

pub(crate) fn resolve_minutes(
    range: TimeRangeParams,
    api: &QuerierState,
    tenants: &[TenantId],
) -> Result<Range<Minute>, ApiError> {
    let TimeRange { start, end } = range.resolve(api.deps.clock.now_unix(), DEFAULT_LOOKBACK);
    check_range(start.0, end.0, &api.limits.for_tenants(tenants))?;
    overlapped_minutes(("start", start.0), ("end", end.0))
}
