//! How old the data in a response may be, and up to when it is complete.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use clew_api::params::{ParamError, format_time, parse_duration};
use clew_coordinator::{MAX_AGE_LIMIT, ReadFreshness};
use clew_model::UnixNanos;
use http::HeaderMap;

use super::error::ApiError;
use super::query_string::QueryParams;
use crate::state::QuerierState;

pub(crate) const MAX_AGE_PARAMETER: &str = "max_age";
const MAX_AGE_HEADER: &str = "X-Clew-Max-Age";
const COMPLETE_UNTIL_HEADER: &str = "x-clew-complete-until";

fn parse_max_age(name: &str, text: &str) -> Result<Duration, ParamError> {
    let age = Some(parse_duration(name, text.trim())?).filter(|age| *age <= MAX_AGE_LIMIT);
    let advice = || format!("use at most {}m", MAX_AGE_LIMIT.as_secs() / 60);
    age.ok_or_else(|| ParamError::invalid(name, text, &advice()))
}

pub(crate) fn max_age_header(headers: &HeaderMap) -> Result<Option<Duration>, ApiError> {
    let text = headers.get(MAX_AGE_HEADER).map(|value| String::from_utf8_lossy(value.as_bytes()));
    Ok(text.map(|text| parse_max_age(MAX_AGE_HEADER, &text)).transpose()?)
}

/// Lets the reads of the running request use older data, if its parameters or else its headers allow
/// that.
pub(crate) fn accept_max_age(
    parameters: &QueryParams,
    headers: &HeaderMap,
) -> Result<(), ApiError> {
    let max_age = parameters.parse_with(MAX_AGE_PARAMETER, parse_max_age)?;
    if let Some((max_age, freshness)) =
        max_age.or(max_age_header(headers)?).zip(ReadFreshness::current())
    {
        freshness.set_max_age(max_age);
    }
    Ok(())
}

/// Adds the header that says up to when the response is complete, if its route has accepted some age.
pub(crate) async fn report_freshness(
    State(api): State<Arc<QuerierState>>,
    request: Request,
    next: Next,
) -> Response {
    let clock = &api.deps.clock;
    let (freshness, now) = (ReadFreshness::new(clock, None), clock.now_unix());
    let mut response = freshness.scope(next.run(request)).await;
    if freshness.max_age().is_some() && response.status().is_success() {
        let age = freshness.began_at().saturating_sub(freshness.complete_at());
        let nanos = now.0.saturating_sub(u64::try_from(age.as_nanos()).unwrap_or(u64::MAX));
        if let Ok(value) = format_time(UnixNanos(nanos - nanos % 1_000_000)).try_into() {
            response.headers_mut().insert(COMPLETE_UNTIL_HEADER, value);
        }
    }
    response
}
