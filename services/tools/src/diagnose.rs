//! `clew diagnose`: requests a diagnosis of slow or failing requests, and formats it as text.

use serde_json::Value;

use crate::cli::DiagnoseArgs;
use crate::comparison::{self, string_field, strip_control};

/// Attribute values that are printed.
const ONLY_MAX: usize = 3;

/// Maximum width of a chart, in characters.
const CHART_WIDTH: usize = 60;

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Makes the address of a page of the web UI from its name and parameters.
type LinkBuilder<'a> = &'a dyn Fn(&str, &[(&str, &str)]) -> String;

/// Returns the diagnosis as text, or as the server's JSON.
pub async fn run(diagnose: DiagnoseArgs) -> Result<String, String> {
    let DiagnoseArgs { query, about, comparison: args } = &diagnose;
    let parameters = [("q", query.as_deref()), ("about", about.as_deref())];
    let link =
        |page: &str, parameters: &[(&str, &str)]| comparison::ui_link(&args.api, page, parameters);
    let format = |response: &Value| {
        let scope = parameters.into_iter().chain([
            ("service", args.service.as_deref()),
            ("baseline_start", args.baseline_start.as_deref()),
            ("baseline_end", args.baseline_end.as_deref()),
        ]);
        let scope = Vec::from_iter(scope.filter_map(|(name, value)| Some((name, value?))));
        format_diagnosis(response, &scope, &link)
    };
    comparison::fetch_report(args, "/api/diagnose", &parameters, format).await
}

/// `scope` has the parameters of the request, apart from its time range.
fn format_diagnosis(
    response: &Value,
    scope: &[(&str, &str)],
    link: LinkBuilder<'_>,
) -> Option<String> {
    let (changed, causes) = (response.get("changed")?, response.get("causes")?.as_array()?);
    let mut lines = vec![headline(response.get("verdict")?.as_str()?, causes)];
    // Older servers do not return the window.
    let end = |name, fallback| response[name].as_str().unwrap_or(string_field(changed, fallback));
    let range = [("from", end("start", "since")), ("to", end("end", "until"))];
    for (number, cause) in (1..).zip(causes) {
        let (service, kind) = (string_field(cause, "service"), string_field(cause, "kind"));
        lines.extend([String::new(), format!("{number}. {service}: {}", kind_label(kind))]);
        let rows = cause_rows(cause).into_iter().chain(link_rows(cause, &range, link));
        let rows = rows.filter(|(_, text)| !text.is_empty());
        lines.extend(rows.map(|(label, text)| format!("   {label:<10}{text}")));
    }
    let requests = changed["requests"].as_u64().unwrap_or(0);
    if causes.is_empty() && requests > 0 {
        let (since, until) = (string_field(changed, "since"), string_field(changed, "until"));
        lines.extend([String::new(), format!("{requests} requests from {since} to {until}")]);
    }
    if !causes.is_empty() || requests > 0 {
        let page = link("diagnose", &[scope, &range].concat());
        lines.extend([String::new(), format!("In the browser: {page}")]);
    }
    if let Some(message) = response["message"].as_str() {
        lines.extend([String::new(), format!("PARTIAL: {message}")]);
    }
    Some(lines.iter().map(|line| strip_control(line) + "\n").collect())
}

/// The verdict as a sentence. A name at its beginning keeps its case.
fn headline(verdict: &str, causes: &[Value]) -> String {
    let fields = ["service", "caller", "operation"];
    let mut names = causes.iter().flat_map(|cause| fields.map(|field| string_field(cause, field)));
    let starts_with = |name: &str| {
        verdict.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', ',', '\'']))
    };
    if names.any(starts_with) {
        return format!("{verdict}.");
    }
    let mut characters = verdict.chars();
    let first = characters.next().map(|first| first.to_uppercase().to_string());
    format!("{}{}.", first.unwrap_or_default(), characters.as_str())
}

fn kind_label(kind: &str) -> &str {
    match kind {
        "own_time" => "slow itself",
        "call" => "slow to reach",
        "more_calls" => "called more often",
        "mix" => "more expensive requests",
        "error" => "fails",
        "queue" => "messages wait",
        "wait" => "waits before calls",
        "traffic" => "fewer requests",
        other => other,
    }
}

fn format_value(value: f64, unit: &str) -> String {
    match unit {
        "rate" if value >= 0.1 || value == 0.0 => format!("{:.0} %", value * 100.0),
        "rate" => format!("{:.1} %", value * 100.0),
        "ms" if value >= 10_000.0 => format!("{:.0} s", value / 1000.0),
        "ms" if value >= 1_000.0 => format!("{:.2} s", value / 1000.0),
        "ms" if value >= 10.0 => format!("{value:.0} ms"),
        "ms" => format!("{value:.1} ms"),
        _ => format!("{:.0}", value.round()),
    }
}

/// Joins the parts that are not empty, each after its prefix.
fn join_parts(parts: &[(&str, &str)], separator: &str) -> String {
    let given = parts.iter().filter(|(_, text)| !text.is_empty());
    Vec::from_iter(given.map(|(prefix, text)| format!("{prefix}{text}"))).join(separator)
}

/// The labelled lines about a cause. Those without text are not shown.
fn cause_rows(cause: &Value) -> Vec<(&'static str, String)> {
    let field = |name| string_field(cause, name);
    let place = [
        ("", field("operation")),
        ("queue ", field("queue")),
        ("from ", field("caller")),
        ("before calls to ", field("callee")),
        ("in span ", field("slow_span")),
    ];
    let failure = [("", field("exception")), ("", field("message"))];
    let status = if field("status") == field("message") { "" } else { field("status") };
    let release = &cause["release"];
    let versions = ["previous_version", "version"].map(|name| ("", string_field(release, name)));
    let versions = join_parts(&versions, " -> ");
    let release = [
        ("", string_field(release, "service")),
        ("", &*versions),
        ("at ", string_field(release, "since")),
    ];
    let mut rows = vec![
        ("where", join_parts(&place, ", ")),
        ("change", field("change").to_owned()),
        ("since", field("since").to_owned()),
        ("share", format_share(cause).unwrap_or_default()),
        ("affects", format_affected(&cause["affected"]).unwrap_or_default()),
        ("", format_chart(&cause["series"]).unwrap_or_default()),
        ("exception", join_parts(&failure, ": ")),
        ("status", status.to_owned()),
        ("release", join_parts(&release, " ")),
    ];
    let only = cause["only"].as_array().into_iter().flatten().take(ONLY_MAX);
    let second = if cause["combination"] == true { "and" } else { "" };
    rows.extend(["mostly", second, ""].into_iter().zip(only.map(format_attribute)));
    rows.push(("query", field("query").to_owned()));
    rows
}

fn format_share(cause: &Value) -> Option<String> {
    let share = cause["exclusive_share"].as_f64().or(cause["share"].as_f64())?;
    let whole = match (string_field(cause, "kind"), string_field(cause, "about")) {
        // Requests do not wait for queues.
        ("queue", _) => return None,
        ("error", _) => "new failures",
        (_, "traffic") => "missing requests",
        _ => "added time",
    };
    let ms = cause["exclusive_ms_per_request"].as_f64().filter(|ms| *ms > 0.0);
    let each = ms.map(|ms| format!(", {} per request", format_value(ms, "ms")));
    Some(format!("{:.0} % of the {whole}{}", share * 100.0, each.unwrap_or_default()))
}

fn format_affected(affected: &Value) -> Option<String> {
    let field = |name| string_field(affected, name);
    let value = |name: &str| Some(format_value(affected[name].as_f64()?, field("unit")));
    let (figure, counted) = match field("figure") {
        "error_rate" => ("failures", "requests"),
        "per_minute" => ("requests a minute", "requests"),
        "lag" => ("lag", "messages"),
        other => (other, "requests"),
    };
    let name = join_parts(&[("", field("service")), ("", field("operation"))], " ");
    let (from, to, count) = (value("from")?, value("to")?, affected["requests"].as_u64()?);
    Some(format!("{name}: {figure} {from} -> {to} ({count} {counted})"))
}

/// The last values of a series as bars.
fn format_chart(series: &Value) -> Option<String> {
    let values = series["values"].as_array().filter(|values| values.len() > 1)?;
    let values = &values[values.len().saturating_sub(CHART_WIDTH)..];
    let highest = values.iter().filter_map(Value::as_f64).fold(f64::MIN_POSITIVE, f64::max);
    let bar = |value: f64| {
        let reached =
            (1..).zip(&BARS[1..]).filter(|(at, _)| value / highest * 8.0 >= f64::from(*at));
        reached.last().map_or(BARS[0], |(_, bar)| *bar)
    };
    let bars: String = values.iter().map(|value| value.as_f64().map_or(' ', bar)).collect();
    let minutes = series["step_seconds"].as_u64()?.saturating_mul(values.len() as u64) / 60;
    Some(format!("{bars} ({minutes} min)"))
}

fn format_attribute(only: &Value) -> String {
    let field = |name| string_field(only, name);
    let owner = match field("on") {
        "request" => " on the root span".to_owned(),
        "trace" => format!(" in {}", field("service")),
        _ => String::new(),
    };
    let strength = match (only["from_share"].as_f64(), only["to_share"].as_f64()) {
        (Some(from), Some(to)) => {
            format!("{} -> {} of requests", format_value(from, "rate"), format_value(to, "rate"))
        }
        _ => format!(
            "{:.0} points more often than usual",
            only["lift"].as_f64().unwrap_or(0.0) * 100.0
        ),
    };
    format!("{} = {}{owner} ({strength})", field("attribute"), field("value"))
}

/// Links to two traces to compare.
fn link_rows(
    cause: &Value,
    range: &[(&str, &str)],
    link: LinkBuilder<'_>,
) -> Vec<(&'static str, String)> {
    let bad = match string_field(cause, "kind") {
        "error" => "failed",
        "traffic" => "now",
        "queue" => "late",
        _ => "slow",
    };
    let row = |(label, example, traces): (&'static str, &str, &str)| {
        let example = &cause["examples"][example];
        let id = example["trace_id"].as_str().or(cause[traces][0].as_str())?;
        let span = example["span_id"].as_str().map(|span| ("span", span));
        let parameters = Vec::from_iter(span.into_iter().chain(range.iter().copied()));
        Some((label, link(&format!("trace/{id}"), &parameters)))
    };
    let rows = [(bad, "bad", "slow_traces"), ("normal", "normal", "normal_traces")];
    rows.into_iter().filter_map(row).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn format(response: &Value) -> Option<String> {
        let link = |page: &str, parameters: &[(&str, &str)]| {
            let pairs = parameters.iter().map(|(name, value)| format!("{name}={value}"));
            format!("#/{page}?{}", Vec::from_iter(pairs).join("&"))
        };
        format_diagnosis(response, &[("service", "web")], &link)
    }

    #[test]
    fn every_cause_is_shown_with_its_evidence_and_links() {
        let response = json!({
            "start": "S", "end": "E", "changed": { "requests": 12345 },
            "causes": [{
                "service": "cart", "kind": "own_time", "operation": "GetCart", "since": "T",
                "share": 0.9, "exclusive_share": 0.84, "exclusive_ms_per_request": 92.1,
                "change": "12 ms -> 104 ms",
                "affected": {
                    "service": "web", "operation": "GET /cart", "figure": "p50", "unit": "ms",
                    "from": 41.0, "to": 1800.0, "requests": 70
                },
                "series": { "step_seconds": 60, "values": [41.0, null, 900.0, 1800.0] },
                "only": [{ "attribute": "span.customer", "value": "c7", "lift": 0.95, "on": "request" }],
                "examples": { "bad": { "trace_id": "a1", "span_id": "5" } },
                "normal_traces": ["b1"]
            }, {
                "service": "pay", "kind": "error", "operation": "Charge", "exclusive_share": 1.0,
                "exception": "Declined", "message": "no\u{1b}[2J\nfunds"
            }],
            "verdict": "cart itself got slower; pay fails in Charge"
        });
        let expected = "\
cart itself got slower; pay fails in Charge.

1. cart: slow itself
   where     GetCart
   change    12 ms -> 104 ms
   since     T
   share     84 % of the added time, 92 ms per request
   affects   web GET /cart: p50 41 ms -> 1.80 s (70 requests)
             ▁ ▅█ (4 min)
   mostly    span.customer = c7 on the root span (95 points more often than usual)
   slow      #/trace/a1?span=5&from=S&to=E
   normal    #/trace/b1?from=S&to=E

2. pay: fails
   where     Charge
   share     100 % of the new failures
   exception Declined: no\u{fffd}[2J\u{fffd}funds

In the browser: #/diagnose?service=web&from=S&to=E
";
        assert_eq!(format(&response).unwrap(), expected);
    }

    #[test]
    fn a_diagnosis_without_requests_shows_only_the_verdict() {
        let response = json!({
            "changed": { "about": "latency", "from_ms": null, "to_ms": null, "requests": 0 },
            "causes": [],
            "verdict": "there were no requests in this time",
            "message": "shard 1: gone"
        });
        let text = format(&response).unwrap();
        assert_eq!(text, "There were no requests in this time.\n\nPARTIAL: shard 1: gone\n");
        assert_eq!(format(&json!({})), None);
    }
}
