//! An incident as Markdown, for a post-mortem.

use clew_api::diagnose::CauseReport;
use clew_api::incidents::IncidentReport;
use clew_api::link::UiAddress;
use clew_api::text::{escape_markdown, format_minutes, join_parts, markdown_code};
use clew_api::variant_name;

pub(super) fn format_markdown(report: &IncidentReport, ui_url: &str) -> String {
    let IncidentReport { id, verdict, causes, endpoints, timeline, .. } = report;
    let ui = UiAddress { url: ui_url.to_owned(), tenant: report.tenant.clone() };
    let release = report.release.as_ref().map(ToString::to_string).unwrap_or_default();
    let facts = format_facts([
        ("Incident", format!("[{id}]({})", ui.page(&format!("incidents/{id}"), &[]))),
        ("State", variant_name(report.state)),
        ("Severity", variant_name(report.severity)),
        ("Owner", escape_markdown(report.owner.as_deref().unwrap_or_default())),
        ("Environment", escape_markdown(&report.environment)),
        ("Onset", report.onset.clone()),
        ("End", report.end.clone().unwrap_or_default()),
        ("Duration", format_minutes(report.duration_seconds)),
        (
            "Requests hit",
            if causes.is_empty() {
                String::new()
            } else {
                format!("about {}", report.requests_hit)
            },
        ),
        ("Release", escape_markdown(&release)),
        ("SLOs", escape_markdown(&report.slos.join(", "))),
        ("Baseline", format!("{} to {}", report.baseline_start, report.baseline_end)),
    ]);
    let mut blocks = vec![format!("# {}", escape_markdown(&report.headline))];
    // The verdict may begin with the headline.
    match verdict.strip_prefix(report.headline.as_str()).map(|rest| (rest, rest.strip_prefix("; ")))
    {
        Some(("", _)) => {}
        Some((_, Some(rest))) if causes.is_empty() => blocks.push(escape_markdown(rest)),
        _ => blocks.push(escape_markdown(verdict)),
    }
    blocks.push(facts);
    blocks.extend(report.notes.iter().cloned());
    if report.faults.len() > 1 {
        let items =
            report.faults.iter().map(|fault| format!("- {}", escape_markdown(&fault.to_string())));
        blocks.extend(["## Faults".to_owned(), Vec::from_iter(items).join("\n")]);
    }
    for (number, cause) in (1..).zip(causes) {
        let service = escape_markdown(&cause.scope.qualify(&cause.service));
        blocks.extend([format!("## Cause {number}: {service}"), format_cause(cause, &ui)]);
    }
    if !endpoints.is_empty() {
        let items = endpoints.iter().map(|each| format!("- {}", markdown_code(&each.to_string())));
        blocks.extend(["## Affected endpoints".to_owned(), Vec::from_iter(items).join("\n")]);
    }
    let entries = timeline.iter().map(|entry| (entry.at.as_str(), escape_markdown(&entry.text)));
    blocks.extend(["## Timeline".to_owned(), format_facts(entries)]);
    blocks.join("\n\n") + "\n"
}

fn format_cause(cause: &CauseReport, ui: &UiAddress) -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { markdown_code(text) };
    let [exception, message, statement] = [&cause.exception, &cause.message, &cause.statement]
        .map(|text| text.as_deref().unwrap_or_default());
    let examples = [("affected", &cause.examples.bad), ("normal", &cause.examples.normal)];
    let examples = examples.into_iter().filter_map(|(label, example)| {
        let span = example.as_ref()?;
        let page = ui.page(&format!("trace/{}", span.trace_id), &[("span", span.span_id.as_str())]);
        Some(format!("[{label}]({page})"))
    });
    let spans = cause.spans.as_ref().map(|figure| match figure.count {
        Some(count) => format!("[{count} spans]({})", ui.spans(figure)),
        None => format!("[search]({})", ui.spans(figure)),
    });
    format_facts([
        ("Summary", escape_markdown(&cause.summary)),
        ("Operation", code(&cause.operation)),
        ("Change", escape_markdown(&cause.change)),
        ("Exception", code(&join_parts(&[("", exception), ("", message)], ": "))),
        ("Caused by", code(cause.root_cause.as_deref().unwrap_or_default())),
        ("At", code(cause.frame.as_deref().unwrap_or_default())),
        ("Statement", code(statement)),
        ("Query", code(&cause.query)),
        ("Affected spans", spans.unwrap_or_default()),
        ("Example traces", Vec::from_iter(examples).join(", ")),
    ])
}

/// A list of the labels that have a value.
fn format_facts<'a>(facts: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let given = facts.into_iter().filter(|(_, value)| !value.is_empty());
    Vec::from_iter(given.map(|(label, value)| format!("- **{label}:** {value}"))).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incident_without_a_cause_says_everything_once() {
        let report = serde_json::json!({
            "id": "1", "environment": "prod", "state": "open", "headline": "all traffic stopped",
            "verdict": "all traffic stopped; check the collectors", "onset": "T1",
            "duration_seconds": 60, "baseline_start": "T0", "baseline_end": "T1", "causes": [],
            "endpoints": [], "requests_hit": 0, "slos": [], "timeline": [], "notes": []
        });
        let markdown = format_markdown(&serde_json::from_value(report).unwrap(), "");
        for text in ["all traffic stopped", "check the collectors"] {
            assert_eq!(markdown.matches(text).count(), 1, "{markdown}");
        }
    }
}
