//! The tools `usage` and `llm_usage`.

use clew_api::llm_usage::LlmUsageQuery;
use clew_api::usage::UsageQuery;
use serde::Serialize;
use serde_json::{Value, json};

use super::call::ToolCall;
use super::report::{ReportList, ToolReport, without};
use crate::http::error::ApiError;

pub(super) async fn report_usage(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (window, offset) = (call.arguments.window()?, call.arguments.offset());
    let query = UsageQuery {
        range: window.range(),
        scope: call.arguments.scope(),
        service: call.arguments.service(),
        ..UsageQuery::default()
    };
    let (found, note) = call.query(query).await?;
    let window = window.whole_minutes();
    let summary = format!(
        "{} bytes of uncompressed OTLP from {} services. {} findings in {} of {} spans.",
        found.volume.bytes,
        found.services_total,
        found.findings_total,
        found.inspected_spans,
        found.spans
    );
    let stored = format!(
        "The bucket holds {} bytes in all, and about {} of this range.",
        found.stored.total_bytes, found.stored.bytes
    );
    let background = found.requests.as_ref().filter(|it| it.background > 0).map(|it| {
        format!("{} of {} requests are health checks or polling.", it.background, it.total)
    });
    Ok(ToolReport::new(window.to_json(), call.link("usage", Some(window), &[]))
        .with_list(ReportList::page("services", &found.services, offset, row))
        .with_list(ReportList::page("operations", &found.operations, offset, row))
        .with_list(ReportList::page("attributes", &found.attributes, offset, row))
        .with_list(ReportList::page("findings", &found.findings, offset, row))
        .with_notes(note)
        .with_notes(found.suggestion)
        .with_notes([summary])
        .with_notes([stored])
        .with_notes(background)
        .with_notes(["`keep` rules go into compactor.sampling.rules, others into distributor.redaction.rules."]))
}

pub(super) async fn report_llm_usage(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let window = call.arguments.window()?;
    let text = |name| call.arguments.text(name).map(str::to_owned);
    let query = LlmUsageQuery {
        range: if text("trace_id").is_some() { Default::default() } else { window.range() },
        scope: call.arguments.scope(),
        service: call.arguments.service(),
        trace_id: text("trace_id"),
        q: None,
        by: text("by"),
    };
    let (found, note) = call.query(query).await?;
    let list = ReportList::page("groups", &found.groups, call.arguments.offset(), |of| json!(of));
    let link = call.link("search", Some(window), &[("q", found.query)]);
    let report = ToolReport::new(json!({"by": found.by, "total": found.total}), link);
    Ok(report.with_list(list.with_total(Some(found.groups_total))).with_notes(note))
}

fn row<T: Serialize>(item: &T) -> Value {
    let mut row = json!(item);
    row["rule"] = row["rule"]["text"].take();
    without(&row, &["series"])
}
