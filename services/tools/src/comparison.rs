//! What the commands share that compare a window with a baseline.

use clew_api::params::TimeRangeParams;
use clew_api::{ApiQuery, ComparisonQuery, PartialNotice, to_parameters};
use clew_client::port::RequiredPort;
use reqwest::Method;
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::api_client::{ApiClient, unexpected_response};
use crate::cli::{ApiArgs, ComparisonArgs, absolute_range, parse_time};
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::{escape_lines, format_pretty_json};

/// The window and the baseline.
pub(crate) fn resolve_periods(args: &ComparisonArgs) -> Result<ComparisonQuery, QueryCommandError> {
    let window = args.range.resolve()?;
    let baseline = TimeRangeParams {
        start: parse_time("baseline_start", args.baseline_start.as_deref())
            .map_err(QueryCommandError::Invalid)?,
        end: parse_time("baseline_end", args.baseline_end.as_deref())
            .map_err(QueryCommandError::Invalid)?,
        since: None,
    };
    let baseline = absolute_range(baseline.bounds(window.now));
    let range = window.to_request();
    Ok(ComparisonQuery { range, baseline_start: baseline.start, baseline_end: baseline.end })
}

/// Returns all of the server's JSON, or the text that `format` makes of it.
pub(crate) async fn fetch_report<Q: ApiQuery>(
    api: &ApiArgs,
    is_json: bool,
    query: &Q,
    format: impl FnOnce(&Q::Response) -> String,
) -> Result<QueryReport, QueryCommandError> {
    let json: Value = fetch_response(api, query).await?;
    let invalid = |error: serde_json::Error| unexpected_response(&error);
    let text = match is_json {
        true => format_pretty_json(&json),
        false => format(&Q::Response::deserialize(&json).map_err(invalid)?),
    };
    Ok(QueryReport::from_response(text, &PartialNotice::deserialize(&json).map_err(invalid)?))
}

/// The response to a query, as its own type or as JSON.
pub(crate) async fn fetch_response<Q: ApiQuery, T: DeserializeOwned>(
    api: &ApiArgs,
    query: &Q,
) -> Result<T, QueryCommandError> {
    let (path, parameters) = (Q::PATH, to_parameters(query));
    let client = ApiClient::new(api)?;
    let response = client.send(client.request(Method::GET, path, &parameters)).await?;
    if response.status == 404 {
        let advice = RequiredPort::API.advice();
        let message = format!("this server has no {path}; it needs a newer version, or {advice}");
        return Err(client.with_address(&message).into());
    }
    if response.status == 400 {
        return Err(QueryCommandError::Invalid(escape_lines(&response.text())));
    }
    Ok(client.decode(&response)?)
}
