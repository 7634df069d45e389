//! Routes with a typed request and a typed response. MCP tools run the same queries.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use clew_api::ApiQuery;
use clew_coordinator::{PartialResult, ReadFreshness};
use clew_model::TenantId;
use http::header;
use http::request::Parts;

use super::admission::run_limited;
use super::error::{ApiError, QueryOutcome};
use super::freshness::accept_max_age;
use super::query_string::QueryParams;
use super::response::{encoding_error, json};
use super::results_cache::{CachedResult, ResultKey};
use super::tenant::request_tenants;
use crate::state::QuerierState;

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
    head: Parts,
) -> Response {
    let clock = &api.deps.clock;
    let freshness = ReadFreshness::current(clock);
    run_limited(&api, Q::ROUTE, &head.headers, async {
        let tenants = request_tenants(&head.headers, &api.config)?;
        let parameters = QueryParams::from_url(&head.uri)?;
        let query = Q::parse(&parameters)?;
        accept_max_age(&parameters, &head.headers)?;
        let key = ResultKey::new(Q::ROUTE, &tenants, &parameters, clock.now_unix());
        let run = Box::pin(async {
            let PartialResult { value, missing } = Box::pin(query.run(&api, &tenants)).await?;
            let body = serde_json::to_vec(&value).map_err(|error| encoding_error(&error))?;
            Ok::<_, ApiError>(PartialResult {
                value: Bytes::from(body.into_boxed_slice()),
                missing,
            })
        });
        let CachedResult { body, age } =
            api.results.get_or_run(key, clock, &freshness, run).await?;
        let mut response = json(body.value);
        if let Some(age) = age {
            response.headers_mut().insert(header::AGE, age.as_secs().into());
        }
        Ok(api.finish(response, &body.missing))
    })
    .await
}
