//! Routes with a typed request and a typed response. MCP tools run the same queries.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use clew_api::ApiQuery;
use clew_coordinator::PartialResult;
use clew_model::TenantId;
use http::{HeaderMap, Uri};

use super::admission::run_limited;
use super::error::ApiError;
use super::query_string::QueryParams;
use super::response::serialize_json;
use super::tenant::request_tenants;
use crate::state::QuerierState;

/// A response, with the sources that are missing from it.
pub(crate) type QueryOutcome<T> = Result<PartialResult<T>, ApiError>;

/// The server's side of a query.
pub(crate) trait QueryHandler: ApiQuery + Sized {
    /// The label `route` in metrics.
    const ROUTE: &str;

    /// Only reads the parameters. Limits belong in `run`, so that they also apply to MCP.
    fn parse(parameters: &QueryParams) -> Result<Self, ApiError>;

    fn run(
        self,
        api: &QuerierState,
        tenants: &[TenantId],
    ) -> impl Future<Output = QueryOutcome<Self::Response>> + Send;
}

/// The HTTP handler of a query.
pub(crate) async fn handle<Q: QueryHandler>(
    State(api): State<Arc<QuerierState>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    run_limited(&api, Q::ROUTE, &headers, async {
        let tenants = request_tenants(&headers, &api.config)?;
        let query = Q::parse(&QueryParams::parse(uri.query().unwrap_or(""))?)?;
        let PartialResult { value, missing } = Box::pin(query.run(&api, &tenants)).await?;
        Ok(api.finish(serialize_json(&value)?, &missing))
    })
    .await
}
