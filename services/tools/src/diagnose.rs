//! `clew diagnose`: requests a diagnosis of slow or failing requests, and formats it as text.

use serde_json::Value;

use crate::cli::DiagnoseArgs;
use crate::comparison::{self, string_field, strip_control};

/// Attribute values that are printed.
const ONLY_MAX: usize = 3;

/// Returns the diagnosis as text, or as the server's JSON.
pub async fn run(diagnose: DiagnoseArgs) -> Result<String, String> {
    let DiagnoseArgs { query, about, comparison: args } = &diagnose;
    let parameters = [("q", query.as_deref()), ("about", about.as_deref())];
    let format = |response: &Value| format_diagnosis(response, &args.api.url);
    comparison::fetch_report(args, "/api/diagnose", &parameters, format).await
}

fn format_diagnosis(response: &Value, addr: &str) -> Option<String> {
    let (changed, causes) = (response.get("changed")?, response.get("causes")?.as_array()?);
    let mut out =
        format!("{}\n\n", capitalised(&strip_control(response.get("verdict")?.as_str()?)));
    out.push_str(&format_summary(changed));
    if let Some(first) = causes.first() {
        out.push_str(&format_causes(causes));
        out.push_str(&common_attributes(first));
        out.push_str(&format_trace_links(first, addr));
    }
    if let Some(message) = response.get("message").and_then(Value::as_str) {
        out.push_str(&format!("\nPARTIAL: {message}\n"));
    }
    Some(out)
}

fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().map(|first| first.to_uppercase().to_string());
    format!("{}{}.", first.unwrap_or_default(), characters.as_str())
}

/// One line with the latency or error rate before and after.
fn format_summary(changed: &Value) -> String {
    let number = |name: &str| changed.get(name).and_then(Value::as_f64);
    let requests = changed.get("requests").and_then(Value::as_u64).unwrap_or(0);
    let what = if string_field(changed, "about") == "errors" {
        let percent = |name| number(name).map(|rate| format!("{:.1} %", rate * 100.0));
        percent("from_rate")
            .zip(percent("to_rate"))
            .map(|(from, to)| format!("Failed requests  {from} -> {to}"))
    } else {
        let ms = |name| number(name).map(|ms| format!("{ms:.0} ms"));
        let quantile = (number("quantile").unwrap_or(0.99) * 1e4).round() / 1e2;
        ms("from_ms").zip(ms("to_ms")).map(|(from, to)| format!("p{quantile}  {from} -> {to}"))
    };
    let (since, until) = (string_field(changed, "since"), string_field(changed, "until"));
    match what {
        Some(what) => format!("{what}   {requests} requests from {since} to {until}\n"),
        None => String::new(),
    }
}

/// What a kind of cause is called in the table.
fn cause_kind_label(kind: &str) -> &str {
    match kind {
        "own_time" => "slow itself",
        "call" => "slow to reach",
        "more_calls" => "called more often",
        "mix" => "more such requests",
        "error" => "fails",
        other => other,
    }
}

fn format_causes(causes: &[Value]) -> String {
    let mut rows = vec![["service", "what", "where", "each time", "share"].map(str::to_owned)];
    for cause in causes {
        let caller = string_field(cause, "caller");
        let operation = string_field(cause, "operation");
        let share = cause.get("share").and_then(Value::as_f64).unwrap_or(0.0) * 100.0;
        let row = [
            string_field(cause, "service").to_owned(),
            cause_kind_label(string_field(cause, "kind")).to_owned(),
            if caller.is_empty() {
                operation.to_owned()
            } else {
                format!("{operation}, from {caller}")
            },
            string_field(cause, "change").to_owned(),
            format!("{share:.0} %"),
        ];
        rows.push(row.map(|cell| strip_control(&cell)));
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..5).map(|column| width(column).unwrap_or(0)).collect();
    let mut out = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:<width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        out.push_str(&format!("\n{}", line.trim_end()));
    }
    out.push('\n');
    out
}

/// What the slow or failed ones have in common.
fn common_attributes(cause: &Value) -> String {
    let only = cause.get("only").and_then(Value::as_array);
    let mut out = String::new();
    for only in only.into_iter().flatten().take(ONLY_MAX) {
        let lift = only.get("lift").and_then(Value::as_f64).unwrap_or(0.0) * 100.0;
        out.push_str(&format!(
            "\nMostly where {} = {} ({lift:.0} points more often than usual)",
            strip_control(string_field(only, "attribute")),
            strip_control(string_field(only, "value")),
        ));
    }
    if !out.is_empty() {
        out.push('\n');
    }
    out
}

/// Two traces to compare.
fn format_trace_links(cause: &Value, addr: &str) -> String {
    let first = |name: &str| cause.get(name)?.as_array()?.first()?.as_str();
    let failed = string_field(cause, "kind") == "error";
    let titles =
        [(if failed { "failed" } else { "slow" }, "slow_traces"), ("normal", "normal_traces")];
    let mut out = String::new();
    for (title, name) in titles {
        if let Some(id) = first(name) {
            let addr = addr.trim_end_matches('/');
            out.push_str(&format!("\n  {title:<7} {addr}/api/v2/traces/{id}"));
        }
    }
    if out.is_empty() { out } else { format!("\nTraces to compare:{out}\n") }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diagnosis_shows_a_verdict_a_table_and_two_traces() {
        let response = json!({
            "changed": {
                "about": "latency", "since": "2026-01-01T02:00:00Z", "until": "2026-01-01T02:04:00Z",
                "from_ms": 41.0, "to_ms": 180.2, "quantile": 0.99, "requests": 12345
            },
            "causes": [{
                "service": "cart", "kind": "own_time", "operation": "GetCart", "caller": "",
                "ms_per_request": 92.1, "share": 0.84, "change": "12 ms -> 104 ms",
                "only": [{ "attribute": "resource.k8s.pod.name", "value": "cart-7", "lift": 0.95 }],
                "slow_traces": ["a1", "a2"], "normal_traces": ["b1"]
            }],
            "explained": 0.91,
            "verdict": "cart itself got slower, on one pod (cart-7)"
        });
        let expected = "\
Cart itself got slower, on one pod (cart-7).

p99  41 ms -> 180 ms   12345 requests from 2026-01-01T02:00:00Z to 2026-01-01T02:04:00Z

service  what         where    each time        share
cart     slow itself  GetCart  12 ms -> 104 ms  84 %

Mostly where resource.k8s.pod.name = cart-7 (95 points more often than usual)

Traces to compare:
  slow    http://h:1/api/v2/traces/a1
  normal  http://h:1/api/v2/traces/b1
";
        assert_eq!(format_diagnosis(&response, "http://h:1/").unwrap(), expected);
    }

    #[test]
    fn a_diagnosis_without_causes_shows_only_the_verdict() {
        let response = json!({
            "changed": { "about": "latency", "from_ms": null, "to_ms": null, "requests": 0 },
            "causes": [],
            "explained": 0.0,
            "verdict": "there were no requests in this time",
            "message": "shard 1: gone"
        });
        let text = format_diagnosis(&response, "http://h:1").unwrap();
        assert_eq!(text, "There were no requests in this time.\n\n\nPARTIAL: shard 1: gone\n");
        assert_eq!(format_diagnosis(&json!({}), ""), None);
    }
}
