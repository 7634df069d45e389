//! `clew usage`: requests the usage, and formats it as text.

use clew_api::figure::format_percentage;
use clew_api::usage::{StoredUsage, SuggestedRule, UsageQuery, UsageResponse, UsageVolume};
use clew_runtime::units::HumanDuration;
use clew_status::table::format_rows;
use indicatif::BinaryBytes;

use crate::api_client::ui_link;
use crate::cli::UsageArgs;
use crate::comparison::fetch_report;
use crate::errors::{format_sparkline, pluralize};
use crate::query::{QueryCommandError, QueryReport};
use crate::terminal::escape;

/// The rule of an item is printed if it is the first, or has this share of the bytes.
const LARGE_SHARE: f64 = 0.05;

/// A line of a table.
struct UsageRow<'a> {
    cells: Vec<String>,
    volume: &'a UsageVolume,
    rule: &'a Option<SuggestedRule>,
}

/// Returns the usage as text, or as the server's JSON.
pub async fn run(args: UsageArgs) -> Result<QueryReport, QueryCommandError> {
    let query = UsageQuery {
        range: args.range.resolve()?.to_request(),
        scope: args.scope.to_query(),
        service: args.service.clone(),
        limit: Some(args.limit),
        quick: None,
    };
    fetch_report(&args.api, args.json, &query, |found| format_report(found, &args)).await
}

fn format_report(found: &UsageResponse, args: &UsageArgs) -> String {
    let UsageResponse { start, end, .. } = found;
    let mut lines = vec![format!(
        "{} in {} and {} from {}, from {start} to {end}.",
        format_bytes(&found.volume),
        pluralize(found.spans, "span"),
        pluralize(found.logs, "log record"),
        pluralize(found.services_total as u64, "service"),
    )];
    if found.filtered_logs > 0 {
        let records = pluralize(found.filtered_logs, "log record");
        lines.push(format!(
            "Not stored, for lack of a trace ID or for a low severity: about {records}."
        ));
    }
    lines.extend(format_stored(&found.stored));
    if let Some(requests) = found.requests.as_ref().filter(|requests| requests.background > 0) {
        let percent =
            format_percentage(requests.background as f64 / requests.total.max(1) as f64, 1);
        lines.push(format!("Health checks and polling are {percent}% of the requests."));
    }
    lines.extend(found.suggestion.clone());
    lines.extend(found.partial.warning().map(str::to_owned));
    if !found.services.is_empty() {
        lines.push("BYTES are uncompressed OTLP, and ~ marks estimates. CHANGE compares with the previous period.".to_owned());
        lines.extend(format_tables(found));
        lines.extend(format_findings(found, args));
        let scope = args.scope.to_query();
        let mut parameters = vec![("from", start.as_str()), ("to", end.as_str())];
        parameters.extend(
            scope.parameters().chain(args.service.as_deref().map(|name| ("service", name))),
        );
        lines.extend([
            String::new(),
            format!("In the UI: {}", ui_link(&args.api, "usage", &parameters)),
        ]);
    }
    if let Some(message) = found.partial.missing() {
        lines.extend([String::new(), format!("PARTIAL: {message}")]);
    }
    lines.iter().map(|line| escape(line) + "\n").collect()
}

fn format_stored(stored: &StoredUsage) -> Vec<String> {
    if stored.total_bytes == 0 {
        return vec!["Nothing has been flushed to the bucket yet.".to_owned()];
    }
    let (total, own) = (BinaryBytes(stored.total_bytes), BinaryBytes(stored.bytes));
    let growth = stored.bytes_per_day.map(|per_day| {
        let age = stored.retention_seconds.map(|it| format!(" of {}", HumanDuration::seconds(it)));
        let level = stored.bytes_at_retention.map(|bytes| {
            format!(", up to ~{} at the retention{}", BinaryBytes(bytes), age.unwrap_or_default())
        });
        let level = level.unwrap_or_default();
        format!("Without sampling, it grows by ~{} a day{level}.", BinaryBytes(per_day))
    });
    let now = format!("The bucket holds ~{own} of this, and {total} in all.");
    [now].into_iter().chain(growth).collect()
}

fn format_tables(found: &UsageResponse) -> Vec<String> {
    let services = found.services.iter().map(|it| {
        let stored = it.stored_bytes.map_or("-".to_owned(), |it| format!("~{}", BinaryBytes(it)));
        let cells =
            vec![it.scope.describe(&it.service), it.spans.to_string(), it.logs.to_string(), stored];
        UsageRow { cells, volume: &it.volume, rule: &it.rule }
    });
    let operations = found.operations.iter().map(|it| {
        let cells =
            vec![it.operation.clone(), it.scope.describe(&it.service), it.spans.to_string()];
        UsageRow { cells, volume: &it.volume, rule: &it.rule }
    });
    let attributes = found.attributes.iter().map(|it| {
        let cells = vec![
            format!("{}.{}", it.scope, it.key),
            it.services.join(", "),
            format!("~{}", it.count),
        ];
        UsageRow { cells, volume: &it.volume, rule: &it.rule }
    });
    let total = found.volume.bytes;
    let tables = [
        format_table(&["SERVICE", "SPANS", "LOGS", "STORED"], services, total),
        format_table(&["OPERATION", "SERVICE", "SPANS"], operations, total),
        format_table(&["ATTRIBUTE", "MOSTLY FROM", "COUNT"], attributes, total),
    ];
    tables.concat()
}

fn format_table<'a>(
    header: &[&str],
    rows: impl Iterator<Item = UsageRow<'a>>,
    total: u64,
) -> Vec<String> {
    let header = header.iter().copied().chain(["BYTES", "SHARE", "CHANGE", "TREND"]);
    let (mut table, mut rules) = (vec![Vec::from_iter(header.map(str::to_owned))], Vec::new());
    for UsageRow { cells, volume, rule } in rows {
        let share = volume.bytes as f64 / total.max(1) as f64;
        if rules.is_empty() || share >= LARGE_SHARE {
            rules.extend(rule.as_ref().map(format_rule));
        }
        let change = match volume.previous_bytes {
            None => "-".to_owned(),
            Some(0) => "new".to_owned(),
            Some(before) => format!("{:+.0}%", 100.0 * (volume.bytes as f64 / before as f64 - 1.0)),
        };
        let figures = [
            format_bytes(volume),
            format_percentage(share, 1) + "%",
            change,
            format_sparkline(&volume.series),
        ];
        table.push(cells.iter().map(|cell| escape(cell)).chain(figures).collect());
    }
    let heading = (!rules.is_empty()).then(|| "To shrink the largest:".to_owned());
    format!("\n{}", format_rows(&table))
        .lines()
        .map(str::to_owned)
        .chain(heading)
        .chain(rules)
        .collect()
}

fn format_findings(found: &UsageResponse, args: &UsageArgs) -> Vec<String> {
    let heading = format!(
        "Broken instrumentation: {} in {} of {}.",
        pluralize(found.findings_total as u64, "finding"),
        found.inspected_spans,
        pluralize(found.spans, "span")
    );
    let mut lines = vec![String::new(), heading];
    let mut findings = Vec::from_iter(&found.findings);
    findings.sort_by_key(|it| (&it.service, &it.scope));
    for it in findings {
        let spans =
            format!("{}{}", if it.sampled { "at least " } else { "" }, pluralize(it.spans, "span"));
        let page = format!("trace/{}", it.example.trace_id);
        lines.extend([
            String::new(),
            format!("{} ({spans}): {}", it.scope.describe(&it.service), it.summary),
        ]);
        lines.push(format!("  {}", it.remedy));
        lines.extend(it.rule.as_ref().map(format_rule));
        lines.push(format!("  {}", ui_link(&args.api, &page, &[("span", &it.example.span_id)])));
    }
    let hidden = found.findings_total.saturating_sub(found.findings.len());
    lines.extend((hidden > 0).then(|| format!("{hidden} more not shown; raise --limit.")));
    lines
}

fn format_rule(rule: &SuggestedRule) -> String {
    format!("  {}: {}", rule.setting, rule.text)
}

fn format_bytes(volume: &UsageVolume) -> String {
    format!("{}{}", if volume.estimated { "~" } else { "" }, BinaryBytes(volume.bytes))
}
