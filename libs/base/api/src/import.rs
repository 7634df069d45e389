//! `POST /api/import`: what was stored of a file of traces.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// What was stored, and what was skipped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ImportResponse {
    #[serde(flatten)]
    pub totals: ImportTotals,
    #[serde(flatten)]
    pub file: ImportedFile,
}

/// What was stored, of one file or of several.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ImportTotals {
    /// The spans that were stored.
    pub spans: u64,
    /// The log records that were stored.
    #[serde(default)]
    pub log_records: u64,
    pub traces: usize,
    /// False if there are more traces than were counted.
    pub traces_exact: bool,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: Option<String>,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: Option<String>,
    /// What was added to every timestamp.
    pub shift_ms: i64,
    #[cfg_attr(test, schemars(length(max = 20)))]
    pub first_traces: Vec<TracePreview>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TracePreview {
    pub trace_id: String,
    pub name: String,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub start: Option<String>,
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub end: Option<String>,
}

/// The formats of a file, and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ImportedFile {
    pub formats: Vec<String>,
    /// What is lost.
    pub skipped: Vec<ImportProblem>,
    pub warnings: Vec<ImportProblem>,
}

/// All occurrences of one kind of problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ImportProblem {
    /// A stable name, such as `invalid_trace_id`, `truncated` or `unknown_format`.
    pub reason: String,
    /// How often it occurred.
    pub count: u64,
    /// The spans that are lost. 0 if they cannot be counted.
    pub spans: u64,
    /// Describes the first occurrence.
    pub message: String,
}

impl Display for ImportProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ImportProblem { count, spans, message, .. } = self;
        match (spans, count) {
            (0, 0 | 1) => f.write_str(message),
            (0, _) => write!(f, "{message} (and {} more like it)", count - 1),
            (1, _) => write!(f, "1 span: {message}"),
            (_, 1) => write!(f, "{spans} spans: {message}"),
            _ => write!(f, "{spans} spans, the first: {message}"),
        }
    }
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<ImportResponse>();
}
