//! `clew delete`: deletes traces or series through the query API, and shows the result.

use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde_json::Value;

use crate::cli::{ApiArgs, DeleteArgs};
use crate::http_client;

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The error from releases that ignore form bodies.
const FORM_IGNORED: &str = "use a query (q) or trace IDs (traceID)";

/// Runs `clew delete` and returns what to print.
pub async fn run(delete: DeleteArgs) -> Result<String, String> {
    let DeleteArgs { api, trace_ids, query, start, end, series, with_traces, dry_run, list } =
        delete;
    if list {
        let response = send_request(&api, Method::GET, "/api/deletions", &[]).await?;
        return Ok(format_deletions(&response));
    }
    if !series.is_empty() {
        return delete_series(&api, series, with_traces, dry_run).await;
    }
    let by_id = !trace_ids.is_empty();
    let mut parameters: Vec<(&str, String)> =
        trace_ids.into_iter().map(|id| ("traceID", id)).collect();
    parameters.extend(query.map(|query| ("q", query)));
    parameters.extend(start.map(|start| ("start", start)));
    parameters.extend(end.map(|end| ("end", end)));
    parameters.push(("dryRun", dry_run.to_string()));
    let response = post_deletion(&api, &parameters).await?;
    let mut text = describe_traces(&response, dry_run);
    if by_id {
        text.push_str(
            "IDs are not looked up in advance: --list shows what was found and deleted\n",
        );
    }
    Ok(text + &describe_deletions(&response))
}

async fn delete_series(
    api: &ApiArgs,
    names: Vec<String>,
    with_traces: bool,
    dry_run: bool,
) -> Result<String, String> {
    let mut parameters: Vec<_> = names.into_iter().map(|name| ("series", name)).collect();
    parameters.extend([("withTraces", with_traces.to_string()), ("dryRun", dry_run.to_string())]);
    let response = post_deletion(api, &parameters).await?;
    let mut text = match (dry_run, response["moreSeries"] == true) {
        (true, true) => format!("would delete at least {} series\n", response["series"]),
        (true, false) => format!("would delete {} series\n", response["series"]),
        (false, _) => {
            "deleted the series; what they counted is now under the name <deleted>\n".to_owned()
        }
    };
    if response["traces"] != 0 {
        if !with_traces {
            text.push_str("stored traces still have the name, so this needs --with-traces, which ");
        }
        text.push_str(&describe_traces(&response, dry_run));
    }
    Ok(text + &describe_deletions(&response))
}

fn describe_traces(response: &Value, dry_run: bool) -> String {
    let traces = response["traces"].as_u64().unwrap_or(0);
    let ids = response["traceIDs"].as_array().cloned().unwrap_or_default();
    let plural = if traces == 1 { "" } else { "s" };
    let mut text = match (dry_run, response["more"].as_bool().unwrap_or(false)) {
        (true, true) => format!("would delete more than {traces} trace{plural}, among them:\n"),
        (true, false) => format!("would delete {traces} trace{plural}:\n"),
        (false, _) => format!("deleted {traces} trace{plural}:\n"),
    };
    for id in ids.iter().filter_map(Value::as_str) {
        text.push_str("  ");
        text.push_str(id);
        text.push('\n');
    }
    text
}

fn describe_deletions(response: &Value) -> String {
    let ids = response["deletions"].as_array().into_iter().flatten();
    let ids: Vec<String> = ids.map(ToString::to_string).collect();
    match ids.is_empty() {
        true => String::new(),
        false => format!("deletion {}: --list shows its progress\n", ids.join(", ")),
    }
}

fn format_deletions(response: &Value) -> String {
    let mut text = String::from("ID\tREQUESTED\tDONE\tTRACES\tREMOVED\tSPANS\tQUERY\n");
    for deletion in response["deletions"].as_array().into_iter().flatten() {
        let time = |key: &str| {
            let nanos = deletion[key].as_str().and_then(|nanos| nanos.parse::<u64>().ok());
            let at = nanos.filter(|nanos| *nanos > 0).map(UnixNanos);
            at.map_or("-".to_owned(), format_rfc3339)
        };
        let query = match deletion["wholeTenant"].as_bool() {
            Some(true) => "(the whole tenant)",
            _ if deletion["seriesNames"].as_u64().is_some_and(|names| names > 0) => "(series)",
            _ => deletion["query"].as_str().unwrap_or_default(),
        };
        text.push_str(&format!(
            "{}\t{}\t{}\t{}\t{}\t{}\t{query}\n",
            deletion["id"],
            time("requestedUnixNano"),
            time("doneUnixNano"),
            deletion["tracesNamed"],
            deletion["tracesRemoved"],
            deletion["spansRemoved"],
        ));
    }
    text
}

/// Sends the parameters as a form, because proxies log URLs.
async fn post_deletion(api: &ApiArgs, parameters: &[(&str, String)]) -> Result<Value, String> {
    const PATH: &str = "/api/deletions";
    let url = http_client::join_path(&http_client::url("--url", &api.url)?, PATH, &[]);
    let mut encoded = url.clone();
    encoded.query_pairs_mut().clear().extend_pairs(parameters);
    let request = http_client::client(&api.caller.login)?
        .post(url)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(encoded.query().unwrap_or_default().to_owned());
    match http_client::send(http_client::with_credentials(request, &api.caller), RESPONSE_BYTES_MAX)
        .await
    {
        Ok(response) if response.status == 400 && response.text().contains(FORM_IGNORED) => {
            send_request(api, Method::POST, PATH, parameters).await
        }
        response => parse_response(api, response),
    }
}

/// Sends one request to the API. Errors are for users.
pub(crate) async fn send_request(
    api: &ApiArgs,
    method: Method,
    path: &str,
    parameters: &[(&str, String)],
) -> Result<Value, String> {
    let parameters: Vec<(&str, &str)> =
        parameters.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let url = http_client::join_path(&http_client::url("--url", &api.url)?, path, &parameters);
    parse_response(
        api,
        http_client::send_request(method, url, &api.caller, RESPONSE_BYTES_MAX).await,
    )
}

fn parse_response(
    api: &ApiArgs,
    response: Result<http_client::ApiResponse, String>,
) -> Result<Value, String> {
    let response = response.map_err(|error| format!("{}: {error}", api.url))?;
    if response.status != 200 {
        return Err(format!("{}: {}", api.url, response.describe_error(&api.caller)));
    }
    serde_json::from_slice(&response.body).map_err(|error| format!("{}: {error}", api.url))
}
