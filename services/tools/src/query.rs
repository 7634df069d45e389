//! `clew search`, `clew trace` and `clew metrics`: queries from the command line.
//!
//! Results go to standard output. Progress, warnings and hints go to standard error.

mod client;
mod error;
pub mod metrics;
pub mod search;
mod text;
pub mod trace;

use clew_api::PartialNotice;
use clew_traceql::ast::QueryBody;

use self::client::QueryClient;
pub use self::error::QueryCommandError;
use crate::cli::ApiArgs;
use crate::terminal::{escape, print_note};

/// Whether the server could read everything that a result depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultStatus {
    Complete,
    Partial,
}

impl ResultStatus {
    pub fn exit_code(self) -> u8 {
        match self {
            ResultStatus::Complete => 0,
            ResultStatus::Partial => 3,
        }
    }
}

/// The result of a command that prints it all at once.
#[derive(Debug)]
pub struct QueryReport {
    pub text: String,
    pub status: ResultStatus,
}

impl QueryReport {
    pub(crate) fn complete(text: String) -> QueryReport {
        QueryReport { text, status: ResultStatus::Complete }
    }

    /// Also warns if the response was partial.
    pub(crate) fn from_response(text: String, partial: &PartialNotice) -> QueryReport {
        QueryReport { text, status: report_status(partial) }
    }
}

/// Warns if a response is partial.
fn report_status(partial: &PartialNotice) -> ResultStatus {
    let Some(missing) = partial.missing() else { return ResultStatus::Complete };
    print_note(&format!("warning: the result is partial: {}", escape(missing)));
    ResultStatus::Partial
}

fn report_hint(partial: &PartialNotice) {
    if let Some(hint) = partial.warning() {
        print_note(&format!("hint: {}", escape(hint)));
    }
}

/// `None` if the query is invalid. The server then says what is wrong with it.
pub(crate) fn is_metrics_query(query: &str) -> Option<bool> {
    clew_traceql::parse(query).ok().map(|query| matches!(query.body, QueryBody::Metrics(_)))
}

/// What was typed, in TraceQL. All commands that read take the syntax of `clew search`.
pub(crate) async fn to_traceql(
    api: &ApiArgs,
    text: &str,
    range: &[(String, String)],
) -> Result<String, QueryCommandError> {
    QueryClient::new(api)?.translate(text, range).await
}

/// The same for an option that selects spans.
pub(crate) async fn filter_to_traceql(
    api: &ApiArgs,
    text: Option<&str>,
) -> Result<Option<String>, QueryCommandError> {
    let Some(text) = text else { return Ok(None) };
    to_traceql(api, text, &[]).await.map(Some)
}
