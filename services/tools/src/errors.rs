//! `clew errors`: requests the groups of failures, and formats them as text.

use serde_json::Value;

use crate::cli::{ComparisonArgs, ErrorsArgs};
use crate::comparison::{self, string_field, strip_control, ui_link};

/// Number of versions, and of entry points, that are printed for a group.
const BREAKDOWN_MAX: usize = 3;

/// Maximum width of the chart of a group, in characters.
const SPARKLINE_WIDTH: usize = 32;

/// The first is for no failures.
const BARS: [char; 8] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇'];

/// Returns the groups as text, or as the server's JSON.
pub async fn run(args: ErrorsArgs) -> Result<String, String> {
    let limit = args.limit.to_string();
    let parameters = [("q", args.query.as_deref()), ("limit", Some(limit.as_str()))];
    let format = |response: &Value| format_report(response, &args);
    comparison::fetch_report(&args.comparison, "/api/errors", &parameters, format).await
}

fn format_report(response: &Value, args: &ErrorsArgs) -> Option<String> {
    let groups = response.get("groups")?.as_array()?;
    let groups_total = response.get("groups_total")?.as_u64()?;
    let (start, end) = (string_field(response, "start"), string_field(response, "end"));
    let mut lines = vec![match groups_total {
        0 => format!("No failures from {start} to {end}."),
        _ => format!(
            "{} in {} from {start} to {end}.",
            format_failures(response, "total"),
            pluralize(groups_total, "group")
        ),
    }];
    for group in groups {
        lines.push(String::new());
        lines.extend(format_group(group, &args.comparison));
    }
    if !groups.is_empty() {
        let hidden = groups_total.saturating_sub(groups.len() as u64);
        lines.push(String::new());
        lines.extend((hidden > 0).then(|| format!("{hidden} more not shown; raise --limit.")));
        let filters = [("service", &args.comparison.service), ("q", &args.query)];
        let mut parameters = vec![("from", start), ("to", end)];
        parameters
            .extend(filters.iter().filter_map(|(name, text)| Some((*name, text.as_deref()?))));
        lines.push(format!("In the UI: {}", ui_link(&args.comparison.api, "errors", &parameters)));
    }
    if let Some(message) = response.get("message").and_then(Value::as_str) {
        lines.extend([String::new(), format!("PARTIAL: {message}")]);
    }
    Some(lines.iter().map(|line| strip_control(line) + "\n").collect())
}

fn format_group(group: &Value, args: &ComparisonArgs) -> Vec<String> {
    let field = |name| string_field(group, name);
    let trend = match field("trend") {
        trend @ ("new" | "rising") => trend.to_uppercase(),
        trend => trend.to_owned(),
    };
    let peer = Some(field("peer")).filter(|peer| !peer.is_empty());
    let peer = peer.map(|peer| format!(" -> {peer}")).unwrap_or_default();
    let error = match (field("exception_type"), field("message")) {
        ("", "") => "(no exception type or message)".to_owned(),
        (only, "") | ("", only) => only.to_owned(),
        (exception_type, message) => format!("{exception_type}: {message}"),
    };
    let series: Vec<u64> = items(group, "series").filter_map(Value::as_u64).collect();
    let mut details = vec![
        error,
        format!("{}  {}", format_sparkline(&series), format_failures(group, "count")),
        format!("first {}, last {}", field("first_seen"), field("last_seen")),
    ];
    let version = |item: &Value| string_field(item, "version").to_owned();
    let entry =
        |item: &Value| [string_field(item, "service"), string_field(item, "operation")].join(" ");
    details.extend(format_breakdown(group, "versions", version).map(|it| format!("version {it}")));
    details
        .extend(format_breakdown(group, "entry_points", entry).map(|it| format!("through {it}")));
    details.extend(items(group, "examples").next().map(|example| {
        let page = format!("trace/{}", string_field(example, "trace_id"));
        ui_link(&args.api, &page, &[("span", string_field(example, "span_id"))])
    }));
    let title = format!("{trend:<8} {}  {}{peer}", field("service"), field("operation"));
    std::iter::once(title).chain(details.iter().map(|line| format!("{:8} {line}", ""))).collect()
}

fn items<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value.get(name).and_then(Value::as_array).into_iter().flatten()
}

fn pluralize(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The count in a field, with `~` if it is an estimate.
fn format_failures(value: &Value, name: &str) -> String {
    let sign = if value["sampled"] == true { "~" } else { "" };
    format!("{sign}{}", pluralize(value[name].as_u64().unwrap_or(0), "failure"))
}

fn format_breakdown(group: &Value, name: &str, label: impl Fn(&Value) -> String) -> Option<String> {
    let mut parts: Vec<String> =
        items(group, name).map(|item| format!("{} ({})", label(item), item["count"])).collect();
    if parts.len() > BREAKDOWN_MAX {
        parts.splice(BREAKDOWN_MAX.., ["…".to_owned()]);
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

fn format_sparkline(series: &[u64]) -> String {
    // From the end, so that only the oldest bar may have fewer steps.
    let chunks = series.rchunks(series.len().div_ceil(SPARKLINE_WIDTH).max(1)).rev();
    let sums: Vec<u128> = chunks.map(|chunk| chunk.iter().map(|n| u128::from(*n)).sum()).collect();
    let highest = sums.iter().copied().max().unwrap_or(0).max(1);
    let level = |sum: &u128| (sum * (BARS.len() as u128 - 1)).div_ceil(highest);
    sums.iter().filter_map(|sum| BARS.get(usize::try_from(level(sum)).ok()?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sparkline_shows_every_failure_in_a_bounded_width() {
        assert_eq!(format_sparkline(&[0, 1, 500, 1_000]), "·▁▄▇");
        assert_eq!(format_sparkline(&[0, 0]), "··");
        assert_eq!(format_sparkline(&[]), "");
        assert_eq!(format_sparkline(&[u64::MAX; 61]), format!("▄{}", "▇".repeat(30)));
    }
}
