//! Requests to the query API, with a spinner while they take long.

use std::time::Duration;

use clew_api::ApiQuery;
use clew_api::search::{TranslateQuery, TranslateResponse};
use clew_runtime::Clock;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::QueryCommandError;
use crate::api_client::{ApiClient, unexpected_response};
use crate::cli::ApiArgs;
use crate::terminal::{escape_lines, print_note};

/// Quick commands show no spinner, which would only flicker.
const SPINNER_DELAY: Duration = Duration::from_millis(500);
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);

/// A client for the requests of one command.
pub(super) struct QueryClient<'a> {
    client: ApiClient<'a>,
    clock: Clock,
    /// When the command started, by the monotonic clock.
    started: Duration,
}

impl<'a> QueryClient<'a> {
    pub(super) fn new(api: &'a ApiArgs) -> Result<Self, QueryCommandError> {
        api.server.parse().map_err(QueryCommandError::Invalid)?;
        let clock = Clock::system();
        Ok(QueryClient { client: ApiClient::new(api)?, started: clock.monotonic(), clock })
    }

    /// The JSON at `path`. Parameters without a value are left out. The spinner shows `activity`.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: &[(&str, Option<String>)],
        activity: &str,
    ) -> Result<T, QueryCommandError> {
        let given = parameters.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
        let request = self.client.request(Method::GET, path, &Vec::from_iter(given));
        let response = tokio::select! {
            response = self.client.send(request) => response?,
            never = self.show_spinner(activity) => match never {},
        };
        match response.status {
            400 => Err(QueryCommandError::Invalid(escape_lines(&response.text()))),
            _ => Ok(self.client.decode(&response)?),
        }
    }

    /// A query in TraceQL. The server translates the search syntax, as it does for the web UI.
    pub(super) async fn translate(
        &self,
        text: &str,
        range: &[(String, String)],
    ) -> Result<String, QueryCommandError> {
        if text.trim().is_empty() || clew_search_syntax::is_traceql(text) {
            return Ok(text.to_owned());
        }
        let mut parameters = vec![("q", Some(text.to_owned()))];
        // Only the keys of stages depend on what is stored.
        let range = range.iter().filter(|_| text.contains('|'));
        parameters.extend(range.map(|(name, time)| (name.as_str(), Some(time.clone()))));
        let TranslateResponse { query, note, .. } =
            self.get(TranslateQuery::PATH, &parameters, "translating").await?;
        if let Some(note) = note {
            print_note(&escape_lines(&note));
        }
        Ok(query)
    }

    /// What the names in a query that finds nothing may have meant.
    pub(super) async fn suggest(&self, query: &str, range: &[(String, String)]) -> Vec<String> {
        let mut parameters =
            vec![("q", Some(query.to_owned())), ("suggest", Some("true".to_owned()))];
        parameters.extend(range.iter().map(|(name, time)| (name.as_str(), Some(time.clone()))));
        let response =
            self.get::<TranslateResponse>(TranslateQuery::PATH, &parameters, "comparing names");
        response.await.ok().and_then(|response| response.suggestions).unwrap_or_default()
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

/// Reads a response whose JSON is kept for `--json`, which also passes on fields that `T` lacks.
pub(super) fn read_as<T: DeserializeOwned>(json: &Value) -> Result<T, QueryCommandError> {
    Ok(T::deserialize(json).map_err(|error| unexpected_response(&error))?)
}
