//! The tool `documents`: a team's alert rules, boards, markers, failure rules and SLOs.

use clew_api::alert_rules::AlertRulesQuery;
use clew_api::documents::{DocumentKind, DocumentsQuery};
use clew_api::markers::MarkersQuery;
use serde_json::json;

use super::call::ToolCall;
use super::comparison::compact;
use super::report::{ReportList, ToolReport};
use crate::http::error::ApiError;

pub(super) async fn list_documents(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (arguments, offset) = (&call.arguments, call.arguments.offset());
    let kind =
        arguments.text("kind").and_then(DocumentKind::parse).unwrap_or(DocumentKind::AlertRule);
    let (page, list) = match (kind, arguments.text("name").map(str::to_owned)) {
        (DocumentKind::AlertRule, None) => {
            let (found, _) = call.query(AlertRulesQuery::default()).await?;
            ("alerts", ReportList::page("rules", &found.rules, offset, compact))
        }
        (DocumentKind::Marker, None) => {
            let query = MarkersQuery { range: arguments.window()?.range(), ..Default::default() };
            let (found, _) = call.query(query).await?;
            ("", ReportList::page("markers", &found.markers, offset, compact))
        }
        (_, name) => {
            let (found, _) = call.query(DocumentsQuery { kind: Some(kind), name }).await?;
            let page = match kind {
                DocumentKind::Slo => "slos",
                DocumentKind::AlertRule => "alerts",
                DocumentKind::Board => "boards",
                DocumentKind::Marker => "",
                DocumentKind::FailureRule => "failure-rules",
            };
            (page, ReportList::page("documents", &found.documents, offset, compact))
        }
    };
    Ok(ToolReport::new(json!({}), call.link(page, None, &[])).with_list(list))
}
