//! Requests to the query API, with a spinner while they take long.

use std::time::Duration;

use clew_model::UnixNanos;
use clew_runtime::Clock;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use reqwest::{Client, Url};
use serde_json::Value;

use super::QueryCommandError;
use super::text::escape;
use crate::cli::{ApiArgs, CallerArgs};
use crate::http_client::{self, ApiResponse};

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// Quick commands show no spinner, which would only flicker.
const SPINNER_DELAY: Duration = Duration::from_millis(500);
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A client for the requests of one command.
pub(super) struct QueryClient<'a> {
    client: Client,
    base: Url,
    caller: &'a CallerArgs,
    clock: Clock,
    /// When the command started, by the monotonic clock.
    started: Duration,
}

impl<'a> QueryClient<'a> {
    pub(super) fn new(api: &'a ApiArgs, clock: Clock) -> Result<Self, QueryCommandError> {
        Ok(QueryClient {
            base: http_client::url("--url", &api.url).map_err(QueryCommandError::Invalid)?,
            client: http_client::client(&api.caller.login).map_err(QueryCommandError::Failed)?,
            caller: &api.caller,
            started: clock.monotonic(),
            clock,
        })
    }

    /// The JSON at `path`. Parameters without a value are left out. The spinner shows `activity`.
    pub(super) async fn get(
        &self,
        path: &str,
        parameters: &[(&str, Option<String>)],
        activity: &str,
    ) -> Result<Value, QueryCommandError> {
        let given = parameters.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
        let url = http_client::join_path(&self.base, path, &given.collect::<Vec<_>>());
        let request = http_client::with_credentials(self.client.get(url), self.caller);
        let response = tokio::select! {
            response = http_client::send(request, RESPONSE_BYTES_MAX) => response,
            never = self.show_spinner(activity) => match never {},
        };
        let response = response.map_err(QueryCommandError::Failed)?;
        if response.status != 200 {
            return Err(self.to_error(&response));
        }
        serde_json::from_slice(&response.body).map_err(|error| unexpected_response(&error))
    }

    fn to_error(&self, response: &ApiResponse) -> QueryCommandError {
        // Errors in queries have several lines, and quote the query.
        let clean = |text: String| text.lines().map(escape).collect::<Vec<_>>().join("\n");
        match response.status {
            400 => QueryCommandError::Invalid(clean(response.text())),
            409 => QueryCommandError::Unsupported(clean(response.text())),
            _ => QueryCommandError::Failed(clean(response.describe_error(self.caller))),
        }
    }

    /// Runs until it is dropped, which clears the spinner. Draws only on a terminal.
    async fn show_spinner(&self, activity: &str) -> std::convert::Infallible {
        let elapsed = || self.clock.monotonic().saturating_sub(self.started);
        self.clock.sleep(SPINNER_DELAY.saturating_sub(elapsed())).await;
        let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
        let spinner = ProgressBar::new_spinner()
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
            .with_message(activity.to_owned())
            .with_elapsed(elapsed())
            .with_finish(ProgressFinish::AndClear);
        loop {
            spinner.tick();
            self.clock.sleep(SPINNER_INTERVAL).await;
        }
    }
}

pub(super) fn unexpected_response(cause: &dyn std::fmt::Display) -> QueryCommandError {
    QueryCommandError::Failed(format!(
        "unexpected response: {cause}; check that --url is the address of the query API"
    ))
}

/// The list with this name in a response.
pub(super) fn required_list<'v>(
    response: &'v Value,
    name: &str,
) -> Result<&'v [Value], QueryCommandError> {
    let list = response[name].as_array().map(Vec::as_slice);
    list.ok_or_else(|| unexpected_response(&format_args!("it has no list \"{name}\"")))
}

/// A time as a parameter, in Unix seconds.
pub(super) fn time_parameter(time: UnixNanos) -> String {
    match time.0 % NANOS_PER_SECOND {
        0 => time.as_seconds().to_string(),
        nanos => format!("{}.{nanos:09}", time.as_seconds()),
    }
}

pub(super) fn duration_parameter(duration: Duration) -> String {
    format!("{}ns", duration.as_nanos())
}
