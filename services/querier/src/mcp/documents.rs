//! The tool `documents`: a team's alert rules, boards, markers, failure rules and SLOs.

use clew_api::alert_rules::AlertRulesQuery;
use clew_api::documents::{DocumentKind, DocumentsQuery};
use clew_api::markers::MarkersQuery;
use clew_api::parse_variant;
use serde_json::json;

use super::call::ToolCall;
use super::comparison::compact;
use super::report::{ReportList, ToolReport};
use crate::http::error::ApiError;

pub(super) async fn list_documents(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (arguments, offset) = (&call.arguments, call.arguments.offset());
    let kind = arguments.text("kind").and_then(parse_variant).unwrap_or(DocumentKind::AlertRule);
    let list = match (kind, arguments.text("name").map(str::to_owned)) {
        (DocumentKind::AlertRule, None) => {
            let (found, _) = call.query(AlertRulesQuery::default()).await?;
            ReportList::page("rules", &found.rules, offset, compact)
        }
        (DocumentKind::Marker, None) => {
            let query = MarkersQuery { range: arguments.window()?.range(), ..Default::default() };
            ReportList::page("markers", &call.query(query).await?.0.markers, offset, compact)
        }
        (_, name) => {
            let (found, _) = call.query(DocumentsQuery { kind: Some(kind), name }).await?;
            ReportList::page("documents", &found.documents, offset, compact)
        }
    };
    let page = match kind {
        DocumentKind::Slo => "slos",
        DocumentKind::AlertRule => "alerts",
        DocumentKind::Board | DocumentKind::Marker => "boards",
        DocumentKind::FailureRule => "failure-rules",
    };
    Ok(ToolReport::new(json!({}), call.link(page, None, &[])).with_list(list))
}
