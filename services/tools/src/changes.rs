//! `clew changes`: requests the releases and other changes of a window, and formats them as text.
//! `clew changes check` tells a pipeline whether a version is worse than the old one.

use clew_api::changes::{
    ChangesQuery, ChangesResponse, ComparedOperation, ComparedRelease, Release, ReleaseCheck,
    ReleaseCheckQuery, ReleaseCheckResult, VersionStats,
};
use clew_api::figure::format_percentage;
use clew_api::{ESTIMATE_NOTE, ScopeLabels, variant_name};
use clew_status::table::format_table;
use serde::Deserialize as _;
use serde_json::Value;

use crate::api_client::{ui_link, unexpected_response};
use crate::cli::{ComparisonArgs, ReleaseCheckArgs};
use crate::comparison::{fetch_report, fetch_response, resolve_periods};
use crate::health::CommandOutput;
use crate::query::{QueryCommandError, QueryReport};
use crate::slo::EXIT_UNKNOWN;
use crate::terminal::{escape, format_pretty_json};

/// Number of operations that are printed for a release.
const OPERATIONS_MAX: usize = 5;

/// Returns the changes as text, or as the server's JSON.
///
/// # Errors
/// A message for users.
pub async fn run(args: ComparisonArgs) -> Result<QueryReport, QueryCommandError> {
    let query = ChangesQuery {
        comparison: resolve_periods(&args)?,
        scope: args.scope.to_query(),
        service: args.service.clone(),
        ..ChangesQuery::default()
    };
    let format = |response: &ChangesResponse| {
        let range = [("from", response.start.as_str()), ("to", response.end.as_str())];
        let link = |release: &Release| {
            let scope = release.scope().to_query();
            let mut parameters = range.to_vec();
            parameters.extend(scope.parameters());
            ui_link(&args.api, &service_page(&release.service), &parameters)
        };
        format_changes(response, &link)
    };
    fetch_report(&args.api, args.json, &query, format).await
}

/// Checks a version. The exit codes are those of `clew slo check`.
pub async fn check(args: ReleaseCheckArgs) -> Result<CommandOutput, String> {
    let (text, exit_code, error) = match fetch_check(args).await {
        Ok((text, ReleaseCheckResult::Passed)) => (text, 0, None),
        Ok((text, ReleaseCheckResult::Failed)) => (text, 1, None),
        Ok((text, ReleaseCheckResult::Unknown)) => (text, EXIT_UNKNOWN, None),
        Err(error @ QueryCommandError::Invalid(_)) => {
            (String::new(), error.exit_code(), Some(error.to_string()))
        }
        Err(error) => (String::new(), EXIT_UNKNOWN, Some(error.to_string())),
    };
    Ok(CommandOutput { text, error, exit_code })
}

async fn fetch_check(
    ReleaseCheckArgs { version, against, requests_min, comparison: args }: ReleaseCheckArgs,
) -> Result<(String, ReleaseCheckResult), QueryCommandError> {
    let query = ReleaseCheckQuery {
        service: args.service.clone().unwrap_or_default(),
        version,
        against,
        requests_min,
        comparison: resolve_periods(&args)?,
        scope: args.scope.to_query(),
    };
    let json: Value = fetch_response(&args.api, &query).await?;
    let check = ReleaseCheck::deserialize(&json).map_err(|error| unexpected_response(&error))?;
    if args.json {
        return Ok((format_pretty_json(&json), check.result));
    }
    let link = |release: &Release| {
        let scope = release.scope().to_query();
        ui_link(&args.api, &service_page(&release.service), &Vec::from_iter(scope.parameters()))
    };
    let verdict = format!("{}: {}\n", variant_name(check.result), escape(&check.reason));
    let releases = check.releases.iter().map(|release| format_release(release, &link));
    Ok((Vec::from_iter(std::iter::once(verdict).chain(releases)).join("\n"), check.result))
}

/// The page of a service in the web UI, with its name as one segment of the path.
fn service_page(service: &str) -> String {
    format!("service/{}", clew_api::link::escape(service))
}

fn format_changes(response: &ChangesResponse, link: &dyn Fn(&Release) -> String) -> String {
    let mut sections = Vec::from_iter(response.releases.iter().map(|it| format_release(it, link)));
    let (mut rows, mut notes) = (Vec::new(), String::new());
    for (list, noun) in [
        (&response.services, "service"),
        (&response.dependencies, "dependency"),
        (&response.operations, "operation"),
    ] {
        for event in list {
            let service = event.scope.describe(&event.service);
            let name = match (&event.caller, &event.operation) {
                (Some(caller), _) => {
                    let scope =
                        ScopeLabels::new(event.caller_namespace.as_deref().unwrap_or_default(), "");
                    format!("{} -> {service}", scope.qualify(caller))
                }
                (_, Some(operation)) => format!("{service}: {operation}"),
                _ => service,
            };
            let (change, rate) = (variant_name(event.change), format!("{:.1}", event.per_minute));
            rows.push([change, noun.to_owned(), escape(&name), escape(&event.at), rate]);
        }
    }
    if !rows.is_empty() {
        sections.push(format_table(["change", "of", "name", "at", "per minute"], &rows));
    }
    sections.extend(response.suggestion.as_deref().map(|text| format!("{}\n", escape(text))));
    if sections.is_empty() {
        let (start, end) = (escape(&response.start), escape(&response.end));
        sections.push(format!("No changes were found from {start} to {end}.\n"));
    }
    for (list, shown, total) in [
        ("releases", response.releases.len(), response.releases_total),
        ("services", response.services.len(), response.services_total),
        ("dependencies", response.dependencies.len(), response.dependencies_total),
        ("operations", response.operations.len(), response.operations_total),
    ] {
        if total > shown {
            notes += &format!("Only {shown} of {total} {list} are shown; choose a --service.\n");
        }
    }
    if response.estimated {
        notes += &format!("{ESTIMATE_NOTE}\n");
    }
    if let Some(message) = response.partial.missing() {
        notes += &format!("PARTIAL: {}\n", escape(message));
    }
    sections.extend(Some(notes).filter(|notes| !notes.is_empty()));
    sections.join("\n")
}

fn format_release(compared: &ComparedRelease, link: &dyn Fn(&Release) -> String) -> String {
    let ComparedRelease { release, operations, .. } = compared;
    let what = if release.rollback { "Rollback" } else { "Release" };
    let service = escape(&release.scope().describe(&release.service));
    let previous = Some(escape(&release.previous_version)).filter(|version| !version.is_empty());
    let verdict = compared.verdict.text();
    let mut out = format!(
        "{what} of {service}, {} -> {}: {verdict}\n  since {}, now {} % of its traffic\n",
        previous.as_deref().unwrap_or("no version"),
        escape(&release.version),
        escape(&release.since),
        format_percentage(compared.share, 0),
    );
    let rows = Vec::from_iter(operations.iter().take(OPERATIONS_MAX).map(operation_row));
    if !rows.is_empty() {
        let table = format_table(["operation", "requests", "errors", "p50", "p99"], &rows);
        out.extend(table.lines().map(|line| format!("  {line}\n")));
    }
    if let more @ 1.. = compared.operations_total.saturating_sub(rows.len()) {
        out += &format!("  and {more} more\n");
    }
    let sides = compared.llm_usage.iter().flat_map(|both| [("old", both.old), ("new", both.new)]);
    for (name, of) in sides {
        let (each, usage) = (of.tokens_per_request(), of.usage);
        out += &format!("  {name}: {each:.0} tokens per request, in {usage}\n");
    }
    format!("{out}  {}\n", link(release))
}

fn operation_row(compared: &ComparedOperation) -> [String; 5] {
    let both = |format: &dyn Fn(&VersionStats) -> Option<String>| {
        let side = |stats| format(stats).unwrap_or_else(|| "-".to_owned());
        format!("{} -> {}", side(&compared.old), side(&compared.new))
    };
    let error_rate = |stats: &VersionStats| {
        let percent = format_percentage(stats.errors as f64 / stats.requests as f64, 1);
        (stats.requests > 0).then(|| format!("{percent} %"))
    };
    let duration = |ms: f64| if ms < 10.0 { format!("{ms:.1} ms") } else { format!("{ms:.0} ms") };
    [
        escape(&compared.operation),
        both(&|stats| Some(stats.requests.to_string())),
        both(&error_rate),
        both(&|stats| stats.p50_ms.map(duration)),
        both(&|stats| stats.p99_ms.map(duration)),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn changes_are_printed_without_control_characters() {
        let response = json!({
            "start": "", "end": "", "baseline_start": "", "baseline_end": "", "step_seconds": 60,
            "releases_total": 1, "services_total": 0, "operations_total": 0,
            "releases": [{
                "service": "shop/cart", "environment": "prod", "version": "2.3",
                "previous_version": "2.2", "since": "T1", "share": 0.25, "verdict": "more_errors",
                "operations_total": 1, "attribute": "", "rollback": false, "series": [],
                "operations": [{
                    "operation": "GET\u{1b}[2J", "verdict": "more_errors",
                    "old": { "requests": 0, "errors": 0, "p50_ms": null, "p99_ms": null },
                    "new": { "requests": 50, "errors": 5, "p50_ms": 4.2, "p99_ms": 80.1 }
                }]
            }],
            "services": [],
            "dependencies": [
                { "caller": "a", "service": "b", "change": "vanished", "at": "T2", "per_minute": 3 }
            ],
            "dependencies_total": 300,
            "operations": [],
            "status": "PARTIAL", "message": "shard 1: gone"
        });
        let expected = "\
Release of shop/cart in prod, 2.2 -> 2.3: more errors
  since T1, now 25 % of its traffic
  operation     requests  errors       p50          p99
  GET\\u{1b}[2J  0 -> 50   - -> 10.0 %  - -> 4.2 ms  - -> 80 ms
  service/shop%2Fcart

change    of          name    at  per minute
vanished  dependency  a -> b  T2  3.0

Only 1 of 300 dependencies are shown; choose a --service.
PARTIAL: shard 1: gone
";
        let response = serde_json::from_value(response).unwrap();
        assert_eq!(format_changes(&response, &|release| service_page(&release.service)), expected);
    }
}
