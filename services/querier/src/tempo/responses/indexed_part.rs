//! Answers a slow search over weeks with those of its alternatives that value indexes serve.

use clew_coordinator::request::SearchRequest;
use clew_coordinator::{PartialResult, SearchProgress, SearchResult};
use clew_engine::IndexedSearch;
use clew_model::TenantId;
use clew_runtime::ServiceError;
use clew_traceql::FieldExpr;
use futures::future::{BoxFuture, Either, select};

use crate::state::QuerierState;
use crate::tempo::params::check_range;

/// The reason if alternatives were left out.
const UNINDEXED: &str = "unindexed";

/// The whole search has this share of the timeout to itself. That is enough unless there is much data.
const HEAD_START_SHARE: f64 = 0.125;

/// How much of the alternatives a message repeats.
const QUOTED_CHARACTERS_MAX: usize = 200;

type SearchOutcome = Result<PartialResult<SearchResult>, ServiceError>;

/// The result of `whole`, unless that is slow or exceeds a limit, and its indexed alternatives find traces.
pub(super) async fn or_indexed_part(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &SearchRequest,
    whole: BoxFuture<'_, SearchOutcome>,
) -> SearchOutcome {
    let head_start = api.config.query_timeout.0.mul_f64(HEAD_START_SHARE);
    let whole = match select(whole, Box::pin(api.deps.clock.sleep(head_start))).await {
        Either::Left((Ok(result), _)) => return Ok(result),
        Either::Left((Err(error), _)) => {
            return search_indexed_part(api, tenants, request).await.ok_or(error);
        }
        Either::Right(((), whole)) => whole,
    };
    match select(whole, Box::pin(search_indexed_part(api, tenants, request))).await {
        Either::Left((Ok(result), _)) | Either::Right((Some(result), _)) => Ok(result),
        Either::Left((Err(error), indexed)) => indexed.await.ok_or(error),
        Either::Right((None, whole)) => whole.await,
    }
}

/// `None` if there is no such part, or if it finds nothing. Only the whole search can then tell more.
async fn search_indexed_part(
    api: &QuerierState,
    tenants: &[TenantId],
    request: &SearchRequest,
) -> Option<PartialResult<SearchResult>> {
    let applies = |part: &IndexedSearch| match request.range {
        None => part.leaves_out_only_ids(),
        range => check_range(range, api.limits.for_tenants(tenants).search_range_max).is_err(),
    };
    let IndexedSearch { query, left_out } = IndexedSearch::of(&request.query).filter(applies)?;
    let (request, progress) =
        (SearchRequest { query, ..request.clone() }, SearchProgress::default());
    let mut result = api.coordinator.search(tenants, &request, &progress).await.ok()?;
    let left_out = FieldExpr::or(left_out).to_string();
    let left_out = String::from_iter(left_out.chars().take(QUOTED_CHARACTERS_MAX));
    let why = "no index has them, and there is too much to read. Choose a shorter time range";
    result.missing.add(UNINDEXED, format!("traces that only match {left_out}"), why);
    (!result.value.response.traces.is_empty()).then_some(result)
}
