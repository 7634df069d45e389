//! `clew changes`: requests the releases and other changes of a window, and formats them as text.

use reqwest::Url;
use serde_json::Value;

use crate::cli::ComparisonArgs;
use crate::comparison::{fetch_report, string_field, strip_control, ui_link};
use crate::table::format_table;

/// Number of operations that are printed for a release.
const OPERATIONS_MAX: usize = 5;

/// Returns the changes as text, or as the server's JSON.
///
/// # Errors
/// A message for users.
pub async fn run(args: ComparisonArgs) -> Result<String, String> {
    let format = |response: &Value| {
        let range = [("from", "start"), ("to", "end")];
        let range = range.map(|(name, field)| (name, string_field(response, field)));
        let link = |service: &str| ui_link(&args.api, &service_page(service), &range);
        format_changes(response, &link)
    };
    fetch_report(&args, "/api/changes", &[], format).await
}

/// The page of a service in the web UI, with its name as one segment of the path.
fn service_page(service: &str) -> String {
    let Ok(mut url) = Url::parse("page:/service") else { return String::new() };
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.push(service);
    }
    url.path().trim_start_matches('/').to_owned()
}

fn text(value: &Value, name: &str) -> String {
    strip_control(string_field(value, name))
}

fn format_changes(response: &Value, link: &dyn Fn(&str) -> String) -> Option<String> {
    let mut sections = Vec::new();
    for release in response.get("releases")?.as_array()? {
        sections.push(format_release(release, link)?);
    }
    let (mut rows, mut notes) = (Vec::new(), String::new());
    for (list, noun) in
        [("services", "service"), ("dependencies", "dependency"), ("operations", "operation")]
    {
        for change in response.get(list)?.as_array()? {
            let service = text(change, "service");
            let name = match list {
                "dependencies" => format!("{} -> {service}", text(change, "caller")),
                "operations" => format!("{service}: {}", text(change, "operation")),
                _ => service,
            };
            let rate = format!("{:.1}", change["per_minute"].as_f64()?);
            rows.push([text(change, "change"), noun.to_owned(), name, text(change, "at"), rate]);
        }
    }
    if !rows.is_empty() {
        sections.push(format_table(["change", "of", "name", "at", "per minute"], &rows));
    }
    if sections.is_empty() {
        let (start, end) = (text(response, "start"), text(response, "end"));
        sections.push(format!("No changes were found from {start} to {end}.\n"));
    }
    for list in ["releases", "services", "dependencies", "operations"] {
        let shown = response[list].as_array()?.len() as u64;
        let total = response[format!("{list}_total")].as_u64().unwrap_or(shown);
        if total > shown {
            notes += &format!("Only {shown} of {total} {list} are shown; choose a --service.\n");
        }
    }
    if response.get("message").is_some() {
        notes += &format!("PARTIAL: {}\n", text(response, "message"));
    }
    sections.extend(Some(notes).filter(|notes| !notes.is_empty()));
    Some(sections.join("\n"))
}

fn format_release(release: &Value, link: &dyn Fn(&str) -> String) -> Option<String> {
    let what = if release["rollback"] == true { "Rollback" } else { "Release" };
    let mut service = text(release, "service");
    let environment = text(release, "environment");
    if !environment.is_empty() {
        service += &format!(" in {environment}");
    }
    let previous = Some(text(release, "previous_version")).filter(|version| !version.is_empty());
    let verdict = match string_field(release, "verdict") {
        "same" => "no clear difference".to_owned(),
        "too_few_requests" => "too few requests to compare".to_owned(),
        other => strip_control(other).replace('_', " "),
    };
    let mut out = format!(
        "{what} of {service}, {} -> {}: {verdict}\n  since {}, now {:.0} % of its traffic\n",
        previous.as_deref().unwrap_or("no version"),
        text(release, "version"),
        text(release, "since"),
        release["share"].as_f64()? * 100.0,
    );
    let operations = release.get("operations")?.as_array()?;
    let rows = Vec::from_iter(operations.iter().take(OPERATIONS_MAX).map(operation_row));
    if !rows.is_empty() {
        let table = format_table(["operation", "requests", "errors", "p50", "p99"], &rows);
        out.extend(table.lines().map(|line| format!("  {line}\n")));
    }
    let total = release["operations_total"].as_u64().unwrap_or(0);
    if let more @ 1.. = total.saturating_sub(rows.len() as u64) {
        out += &format!("  and {more} more\n");
    }
    Some(format!("{out}  {}\n", link(string_field(release, "service"))))
}

fn operation_row(operation: &Value) -> [String; 5] {
    let both = |format: &dyn Fn(&Value) -> Option<String>| {
        let side = |name: &str| format(&operation[name]).unwrap_or_else(|| "-".to_owned());
        format!("{} -> {}", side("old"), side("new"))
    };
    let error_rate = |stats: &Value| {
        let requests = stats["requests"].as_f64().filter(|requests| *requests > 0.0)?;
        Some(format!("{:.1} %", 100.0 * stats["errors"].as_f64()? / requests))
    };
    let duration = |ms: &Value| {
        ms.as_f64().map(|ms| if ms < 10.0 { format!("{ms:.1} ms") } else { format!("{ms:.0} ms") })
    };
    [
        text(operation, "operation"),
        both(&|stats| stats["requests"].as_u64().map(|requests| requests.to_string())),
        both(&error_rate),
        both(&|stats| duration(&stats["p50_ms"])),
        both(&|stats| duration(&stats["p99_ms"])),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn changes_are_printed_without_control_characters() {
        let response = json!({
            "releases": [{
                "service": "shop/cart", "environment": "prod", "version": "2.3",
                "previous_version": "2.2", "since": "T1", "share": 0.25, "verdict": "more_errors",
                "operations_total": 1,
                "operations": [{
                    "operation": "GET\u{1b}[2J",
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
            "message": "shard 1: gone"
        });
        let expected = "\
Release of shop/cart in prod, 2.2 -> 2.3: more errors
  since T1, now 25 % of its traffic
  operation  requests  errors       p50          p99
  GET\u{fffd}[2J    0 -> 50   - -> 10.0 %  - -> 4.2 ms  - -> 80 ms
  service/shop%2Fcart

change    of          name    at  per minute
vanished  dependency  a -> b  T2  3.0

Only 1 of 300 dependencies are shown; choose a --service.
PARTIAL: shard 1: gone
";
        assert_eq!(format_changes(&response, &service_page).unwrap(), expected);
        assert_eq!(format_changes(&json!({}), &service_page), None);
    }
}
