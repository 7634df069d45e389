//! `GET /api/service-health`, `/api/service-graph`, `/api/service-history` and `/api/scopes`.

use std::ops::Range;
use std::sync::Arc;

use clew_analysis::TenantReader;
use clew_analysis::services::{
    ExcerptRequest, ServiceGraph, ServiceGraphRequest, ServiceHealthRequest, ServiceHistoryRequest,
    list_scopes, service_graph, service_health, service_history,
};
use clew_api::params::{DEFAULT_LOOKBACK, ParamError, TimeRangeParams};
use clew_api::services::{
    HISTORY_NAMES_MAX, HISTORY_STEPS, NodeKind, ScopesQuery, ServiceGraphQuery, ServiceHealthQuery,
    ServiceHealthResponse, ServiceHistoryQuery,
};
use clew_api::{PartialNotice, parse_variant};
use clew_coordinator::PartialResult;
use clew_coordinator::request::metrics::check_range;
use clew_model::{TenantId, TimeRange};
use clew_rollup::{Minute, truncate_text};
use clew_runtime::{ServiceError, memory_budget};

use crate::comparison::overlapped_minutes;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::query::QueryHandler;
use crate::http::query_string::QueryParams;
use crate::http::results_cache::CacheableResult;
use crate::owners::add_owners;
use crate::scope::{resolve_scope, resolve_service};
use crate::state::QuerierState;
use crate::tail_sampler::find_sampler;

/// Maximum number of names that add to the overview of a graph.
const EXCERPT_NAMES_MAX: usize = 100;

impl QueryHandler for ServiceHealthQuery {
    const ROUTE: &str = "service_health";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ServiceHealthQuery {
            range: parameters.time_range()?,
            service: parameters.text("service"),
            owner: parameters.text("owner"),
            scope: parameters.scope(),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let request = ServiceHealthRequest {
            minutes: resolve_minutes(self.range, api, tenants)?,
            service: self.service.as_deref().map(resolve_service),
            scope: resolve_scope(&self.scope)?,
        };
        let minutes = request.minutes.clone();
        let reader = TenantReader::new(&api.coordinator, tenants);
        let mut health = service_health(reader, request.clone()).await?;
        let ServiceHealthResponse { services, estimated, .. } = &health.value;
        let has_failures = services.iter().any(|of| of.summary.traffic.failures > 0.0);
        if has_failures && !*estimated {
            let PartialResult { value, missing } = find_sampler(api, tenants, &minutes).await?;
            if let Some(sampler) = value {
                health = service_health(reader.with_sampler(Some(&sampler)), request).await?;
                health.value.partial.message.get_or_insert_with(|| sampler.warning());
            } else {
                health.missing.merge(missing);
                health.value.partial = PartialNotice::new(health.missing.message());
            }
        }
        add_owners(api, tenants, minutes, self.owner.as_deref(), &mut health.value).await?;
        Ok(health)
    }
}

impl QueryHandler for ServiceGraphQuery {
    const ROUTE: &str = "service_graph";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        let details = parameters.flag("details")?;
        // Details need a name, so there an empty one is that of the spans without a service.
        let name =
            parameters.iter().find(|(key, name)| *key == "name" && (details || !name.is_empty()));
        Ok(ServiceGraphQuery {
            range: parameters.time_range()?,
            name: name.map(|(_, name)| name.to_owned()),
            kind: parameters.parse_with("kind", parse_kind)?,
            scope: parameters.scope(),
            details: Some(details),
            overview: Some(parameters.flag("overview")?),
            include: Some(parameters.all("include")),
            expand: Some(parameters.all("expand")),
            select: parameters.text("select"),
            find: parameters.text("find"),
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let has_details = self.details == Some(true);
        if has_details && self.name.is_none() {
            return Err(ApiError::bad_request("details can only be used with a name"));
        }
        let request = ServiceGraphRequest {
            minutes: resolve_minutes(self.range, api, tenants)?,
            name: self.name.as_deref().map(stored_name),
            kind: self.kind,
            scope: resolve_scope(&self.scope)?,
            has_details,
        };
        let excerpt = (self.overview == Some(true)).then(|| ExcerptRequest {
            included: self.include.unwrap_or_default(),
            expanded: self.expand.unwrap_or_default(),
            selected: self.select,
            search: self.find,
        });
        if excerpt
            .as_ref()
            .is_some_and(|of| of.included.len() + of.expanded.len() > EXCERPT_NAMES_MAX)
        {
            let message =
                format!("too many names to include and expand: at most {EXCERPT_NAMES_MAX}");
            return Err(ApiError::bad_request(message));
        }
        let PartialResult { value: graph, missing } = shared_graph(api, tenants, request).await?;
        let mut reservation = memory_budget::new_reservation();
        let bytes = if excerpt.is_some() { 0 } else { graph.response_bytes() };
        reservation.set(bytes as u64).await.map_err(ServiceError::from)?;
        Ok(api.coordinator.compute(move || graph.to_response(excerpt.as_ref(), missing)).await?)
    }
}

/// Every click on a map asks for another excerpt of the same graph.
async fn shared_graph(
    api: &QuerierState,
    tenants: &[TenantId],
    request: ServiceGraphRequest,
) -> QueryOutcome<Arc<ServiceGraph>> {
    let (clock, limits) = (&api.deps.clock, api.limits.for_tenants(tenants));

    let read = Box::pin(async {
        let reader = TenantReader::new(&api.coordinator, tenants);
        let mut graph = service_graph(reader, request.clone(), &limits, clock).await?;
        if graph.value.has_unweighted_failures() {
            let sampler = find_sampler(api, tenants, &request.minutes).await?;
            if sampler.value.is_some() {
                let reader = reader.with_sampler(sampler.value.as_ref());
                graph = service_graph(reader, request.clone(), &limits, clock).await?;
            }
            graph.missing.merge(sampler.missing);
        }
        let PartialResult { value, missing } = graph;
        Ok(PartialResult { value: Arc::new(value), missing })
    });
    api.graphs.share(clock, tenants, &request, read).await
}

impl CacheableResult for Arc<ServiceGraph> {
    fn bytes(&self) -> usize {
        ServiceGraph::bytes(self)
    }
}

impl QueryHandler for ServiceHistoryQuery {
    const ROUTE: &str = "service_history";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ServiceHistoryQuery {
            range: parameters.time_range()?,
            scope: parameters.scope(),
            name: Some(parameters.all("name")),
            kind: parameters.parse_with("kind", parse_kind)?,
            steps: parameters.integer("steps", 1..=HISTORY_STEPS.max)?,
        })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let minutes = resolve_minutes(self.range, api, tenants)?;
        let (names, kind) = (self.name.unwrap_or_default(), self.kind.unwrap_or(NodeKind::Service));
        if names.len() > HISTORY_NAMES_MAX {
            return Err(ApiError::bad_request(format!(
                "too many names: at most {HISTORY_NAMES_MAX} at a time"
            )));
        }
        if names.is_empty() && kind != NodeKind::Service {
            return Err(ApiError::bad_request("a database, queue or host needs a name"));
        }
        let request = ServiceHistoryRequest {
            minutes,
            scope: resolve_scope(&self.scope)?,
            names: names.iter().map(|name| stored_name(name).into()).collect(),
            kind,
            steps_max: self.steps.unwrap_or(HISTORY_STEPS.default).clamp(1, HISTORY_STEPS.max),
        };
        let reader = TenantReader::new(&api.coordinator, tenants);
        let sampler = find_sampler(api, tenants, &request.minutes).await?;
        let mut history =
            service_history(reader.with_sampler(sampler.value.as_ref()), request).await?;
        history.missing.merge(sampler.missing);
        history.value.partial = PartialNotice::new(history.missing.message());
        Ok(history)
    }
}

impl QueryHandler for ScopesQuery {
    const ROUTE: &str = "scopes";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        Ok(ScopesQuery { range: parameters.time_range()?, scope: parameters.scope() })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let (minutes, scope) =
            (resolve_minutes(self.range, api, tenants)?, resolve_scope(&self.scope)?);
        Ok(list_scopes(TenantReader::new(&api.coordinator, tenants), minutes, &scope).await?)
    }
}

fn parse_kind(name: &str, text: &str) -> Result<NodeKind, ParamError> {
    parse_variant(text)
        .ok_or_else(|| ParamError::invalid(name, text, "use service, database, queue or host"))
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
