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
use super::partial::is_from_alert_rule;
use super::query_string::QueryParams;
use super::results_cache::MAX_AGE_PARAMETER;
use crate::state::QuerierState;

const MAX_AGE_HEADER: &str = "X-Clew-Max-Age";
const COMPLETE_UNTIL_HEADER: &str = "x-clew-complete-until";

fn parse_max_age(name: &str, text: &str) -> Result<Duration, ParamError> {
    let age = Some(parse_duration(name, text.trim())?).filter(|age| *age <= MAX_AGE_LIMIT);
    let advice = || format!("use at most {}m", MAX_AGE_LIMIT.as_secs() / 60);
    age.ok_or_else(|| ParamError::invalid(name, text, &advice()))
}

/// The age that a request accepts: its `parameter`, or else its header. Alert rules accept none,
/// although they send the settings of a data source that is meant for dashboards.
pub(crate) fn accepted_age(
    parameter: Option<Duration>,
    headers: &HeaderMap,
) -> Result<Option<Duration>, ApiError> {
    let text = headers.get(MAX_AGE_HEADER).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let header = text.map(|text| parse_max_age(MAX_AGE_HEADER, &text)).transpose()?;
    let is_alert_rule = is_from_alert_rule(headers);
    Ok(parameter.or(header).map(|age| if is_alert_rule { Duration::ZERO } else { age }))
}

/// Lets the reads of the running request use older data, if its parameters or else its headers allow
/// that.
pub(crate) fn accept_max_age(
    parameters: &QueryParams,
    headers: &HeaderMap,
) -> Result<(), ApiError> {
    let max_age = parameters.parse_with(MAX_AGE_PARAMETER, parse_max_age)?;
    if let Some(max_age) = accepted_age(max_age, headers)? {
        ReadFreshness::accept(max_age);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::header_map;

    #[test]
    fn alert_rules_accept_no_age() {
        let seconds = |parameter: Option<u64>, headers: &[(&str, &str)]| {
            let age =
                accepted_age(parameter.map(Duration::from_secs), &header_map(headers)).unwrap();
            age.map(|age| age.as_secs())
        };
        let (age, alert) = (("x-clew-max-age", "30s"), ("fromalert", "true"));
        assert_eq!(seconds(None, &[age]), Some(30));
        assert_eq!(seconds(Some(20), &[age, ("fromalert", "false")]), Some(20));
        assert_eq!(seconds(None, &[age, alert]), Some(0));
        assert_eq!(seconds(Some(20), &[("x-rule-uid", "abc")]), Some(0));
        assert_eq!(seconds(None, &[alert]), None);
    }
}
