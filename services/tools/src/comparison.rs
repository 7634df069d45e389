//! What the commands share that compare a window with a baseline.

use reqwest::Method;
use serde_json::Value;

use crate::cli::{ApiArgs, ComparisonArgs};
use crate::http_client;

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// Requests `path`, and returns the server's JSON or the text that `format` makes of it. `format`
/// returns `None` if the response does not have the expected fields.
///
/// # Errors
/// A message for users.
pub(crate) async fn fetch_report(
    args: &ComparisonArgs,
    path: &str,
    own_parameters: &[(&str, Option<&str>)],
    format: impl FnOnce(&Value) -> Option<String>,
) -> Result<String, String> {
    let ApiArgs { url: addr, caller } = &args.api;
    let shared = [
        ("service", args.service.as_deref()),
        ("since", args.since.as_deref()),
        ("start", args.start.as_deref()),
        ("end", args.end.as_deref()),
        ("baseline_start", args.baseline_start.as_deref()),
        ("baseline_end", args.baseline_end.as_deref()),
    ];
    let given = shared.iter().chain(own_parameters);
    let given: Vec<_> = given.filter_map(|(name, value)| Some((*name, (*value)?))).collect();
    let url = http_client::join_path(&http_client::url("--url", addr)?, path, &given);
    let response = http_client::send_request(Method::GET, url, caller, RESPONSE_BYTES_MAX).await;
    let response = response.map_err(|error| format!("{addr}: {error}"))?;
    match response.status {
        200 => {}
        404 => return Err(format!("{addr}: this server has no {path}; it needs a newer version")),
        _ => return Err(format!("{addr}: {}", response.describe_error(caller))),
    }
    let unexpected = || format!("{addr}: unexpected response; is this a Clew server?");
    let parsed: Value = serde_json::from_slice(&response.body).map_err(|_| unexpected())?;
    if args.json {
        return Ok(format!("{parsed:#}\n"));
    }
    format(&parsed).ok_or_else(unexpected)
}

/// A string field of the response, or an empty string.
pub(crate) fn string_field<'a>(value: &'a Value, name: &str) -> &'a str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Text from spans, without characters that a terminal would obey.
pub(crate) fn strip_control(text: &str) -> String {
    let is_bidi_control = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|c: char| c.is_control() || is_bidi_control(c), "\u{fffd}")
}

/// The address of a page of the web UI, for the caller's tenant.
pub(crate) fn ui_link(api: &ApiArgs, page: &str, parameters: &[(&str, &str)]) -> String {
    let Ok(mut url) = reqwest::Url::parse(&api.url) else { return String::new() };
    // Links are shared, so they have no credentials. This only fails if there is no host.
    let _ = (url.set_username(""), url.set_password(None));
    let tenant = api.caller.tenant.as_deref().map(|tenant| ("tenant", tenant));
    let all: Vec<_> = parameters.iter().copied().chain(tenant).collect();
    url.set_query(None);
    let mut url = http_client::join_path(&url, "/", &all);
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    url.set_query(None);
    url.set_fragment(Some(&format!("/{page}{query}")));
    url.into()
}
