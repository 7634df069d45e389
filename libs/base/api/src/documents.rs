//! `/api/documents`: what users write for a tenant, with its authors and earlier versions.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::link::escape;
use crate::{ApiQuery, parse_variant, variant_name};

// The catalog stores these numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum DocumentKind {
    Slo = 0,
    AlertRule = 1,
    Board = 2,
    Marker = 3,
    FailureRule = 4,
}

impl DocumentKind {
    pub const ALL: [DocumentKind; 5] =
        [Self::Slo, Self::AlertRule, Self::Board, Self::Marker, Self::FailureRule];

    pub fn from_number(number: u32) -> Option<DocumentKind> {
        DocumentKind::ALL.into_iter().find(|kind| *kind as u32 == number)
    }

    /// The word for it in messages.
    pub const fn noun(self) -> &'static str {
        match self {
            DocumentKind::Slo => "SLO",
            DocumentKind::AlertRule => "alert rule",
            DocumentKind::Board => "board",
            DocumentKind::Marker => "marker",
            DocumentKind::FailureRule => "failure rule",
        }
    }

    /// Its name on the command line and in addresses, such as `alert-rule`.
    pub fn slug(self) -> String {
        variant_name(self).replace('_', "-")
    }

    /// Where the document with this name is read, written and removed.
    pub fn path(self, name: &str) -> String {
        format!("/api/{}s/{}", self.slug(), escape(name))
    }

    /// Reads the singular or the plural, with `_` or `-`.
    ///
    /// # Errors
    /// What to write instead.
    pub fn parse(text: &str) -> Result<DocumentKind, &'static str> {
        let word = text.to_ascii_lowercase().replace('-', "_");
        let kind = parse_variant(word.strip_suffix('s').unwrap_or(&word));
        kind.ok_or("use slo, alert-rule, board, marker or failure-rule")
    }
}

/// List SLOs, alert rules, boards, markers and failure rules as they were written
///
/// SLOs from the files in `querier.slo.path` are not among them.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DocumentsQuery {
    /// By default, all kinds.
    pub kind: Option<DocumentKind>,
    /// Only the documents with this name, with their earlier versions.
    pub name: Option<String>,
}

impl ApiQuery for DocumentsQuery {
    const PATH: &str = "/api/documents";
    type Response = DocumentsResponse;
}

/// The documents, sorted by kind and name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DocumentsResponse {
    pub documents: Vec<DocumentReport>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DocumentReport {
    pub kind: DocumentKind,
    pub name: String,
    /// The current one first. Without the parameter `name`, it is the only one.
    pub versions: Vec<DocumentVersionReport>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct DocumentVersionReport {
    #[cfg_attr(test, ts(type = "Record<string, unknown>"))]
    pub content: Map<String, Value>,
    /// For the header `If-Match`.
    pub etag: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Absent for an SLO from before the upgrade to release 0.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("format" = "date-time")))]
    pub time: Option<String>,
}

/// The body of `/api/boards/{name}`: titled queries in an order.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct Board {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The time range with which the board opens, such as `6h`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    #[cfg_attr(test, schemars(length(max = 30)))]
    pub panels: Vec<BoardPanel>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct BoardPanel {
    pub title: String,
    /// TraceQL. A metrics query is shown as a chart, and a search as a list of traces.
    pub query: String,
}

/// The body of `/api/failure-rules/{name}`: the status that some spans get when they arrive.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct FailureRuleDefinition {
    /// A TraceQL filter on the fields of one span.
    pub filter: String,
    pub status: FailureRuleStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// `error` makes a span a failure, and `ok` makes it none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "snake_case")]
pub enum FailureRuleStatus {
    Error,
    Ok,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.query::<DocumentsQuery>("listDocuments", "Documents");
    api.body::<Board>();
    api.body::<FailureRuleDefinition>();
}
