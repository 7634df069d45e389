//! `clew errors`: requests the groups of failures, and formats them as text.

use clew_api::errors::{ErrorGroupSummary, ErrorTrend, ErrorsQuery, ErrorsResponse};
use clew_api::{ESTIMATE_NOTE, variant_name};

use crate::api_client::ui_link;
use crate::cli::{ComparisonArgs, ErrorsArgs};
use crate::comparison::{fetch_report, resolve_periods};
use crate::query::{QueryCommandError, QueryReport, filter_to_traceql};
use crate::terminal::escape;

/// Number of versions, and of entry points, that are printed for a group.
const BREAKDOWN_MAX: usize = 3;

/// Maximum width of the chart of a group, in characters.
const SPARKLINE_WIDTH: usize = 32;

/// The first is for no failures.
const BARS: [char; 8] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇'];

/// Returns the groups as text, or as the server's JSON.
pub async fn run(mut args: ErrorsArgs) -> Result<QueryReport, QueryCommandError> {
    args.query = filter_to_traceql(&args.comparison.api, args.query.as_deref()).await?;
    let query = ErrorsQuery {
        comparison: resolve_periods(&args.comparison)?,
        service: args.comparison.service.clone(),
        scope: args.comparison.scope.to_query(),
        q: args.query.clone(),
        limit: Some(args.limit),
        ..ErrorsQuery::default()
    };
    let (api, is_json) = (&args.comparison.api, args.comparison.json);
    fetch_report(api, is_json, &query, |response| format_report(response, &args)).await
}

fn format_report(response: &ErrorsResponse, args: &ErrorsArgs) -> String {
    let (groups, groups_total) = (&response.groups, response.groups_total as u64);
    let (start, end) = (response.start.as_str(), response.end.as_str());
    let mut lines = vec![match groups_total {
        0 => response
            .suggestion
            .clone()
            .unwrap_or_else(|| format!("No failures from {start} to {end}.")),
        _ => format!(
            "{} in {} from {start} to {end}.",
            format_failures(response.total, response.sampled),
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
        let scope = args.comparison.scope.to_query();
        let mut parameters = vec![("from", start), ("to", end)];
        parameters.extend(scope.parameters());
        lines.extend(response.estimated.then(|| ESTIMATE_NOTE.to_owned()));
        parameters
            .extend(filters.iter().filter_map(|(name, text)| Some((*name, text.as_deref()?))));
        lines.push(format!("In the UI: {}", ui_link(&args.comparison.api, "errors", &parameters)));
    }
    if let Some(message) = response.partial.missing() {
        lines.extend([String::new(), format!("PARTIAL: {message}")]);
    }
    lines.iter().map(|line| escape(line) + "\n").collect()
}

fn format_group(group: &ErrorGroupSummary, args: &ComparisonArgs) -> Vec<String> {
    let trend = match group.trend {
        _ if group.mute.is_some() => "muted".to_owned(),
        _ if group.ordinary == Some(true) => "ordinary".to_owned(),
        ErrorTrend::New | ErrorTrend::Rising => variant_name(group.trend).to_uppercase(),
        trend => variant_name(trend),
    };
    let peer = group.peer.as_ref().filter(|peer| !peer.is_empty());
    let peer = peer.map(|peer| format!(" -> {peer}")).unwrap_or_default();
    let error = match (group.exception_type.as_str(), group.message.as_str()) {
        _ if group.unavailable => "(its spans are no longer available)".to_owned(),
        ("", "") => "(no exception type or message)".to_owned(),
        (only, "") | ("", only) => only.to_owned(),
        (exception_type, message) => format!("{exception_type}: {message}"),
    };
    let mut details = vec![
        error,
        format!(
            "{}  {}",
            format_sparkline(&group.series),
            format_failures(group.count, group.sampled)
        ),
        format!("first {}, last {}", group.first_seen, group.last_seen),
        format!("group {}", group.id),
    ];
    details.extend(group.mute.as_ref().map(|rule| format!("muted {}", rule.describe())));
    details.splice(1..1, group.frames.first().map(|frame| format!("at {frame}")));
    let versions = group.versions.iter().map(|it| format!("{} ({})", it.version, it.count));
    let entries = group
        .entry_points
        .iter()
        .map(|it| format!("{} {} ({})", it.scope.qualify(&it.service), it.operation, it.count));
    details.extend(format_breakdown("version", versions.collect()));
    details.extend(format_breakdown("through", entries.collect()));
    details.extend(group.examples.first().map(|example| {
        ui_link(&args.api, &format!("trace/{}", example.trace_id), &[("span", &example.span_id)])
    }));
    let title =
        format!("{trend:<8} {}  {}{peer}", group.scope.describe(&group.service), group.operation);
    std::iter::once(title).chain(details.iter().map(|line| format!("{:8} {line}", ""))).collect()
}

pub(crate) fn pluralize(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The count, with `~` if it is an estimate.
fn format_failures(count: u64, is_sampled: bool) -> String {
    format!("{}{}", if is_sampled { "~" } else { "" }, pluralize(count, "failure"))
}

fn format_breakdown(label: &str, mut parts: Vec<String>) -> Option<String> {
    if parts.len() > BREAKDOWN_MAX {
        parts.splice(BREAKDOWN_MAX.., ["…".to_owned()]);
    }
    (!parts.is_empty()).then(|| format!("{label} {}", parts.join(", ")))
}

pub(crate) fn format_sparkline(series: &[u64]) -> String {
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
