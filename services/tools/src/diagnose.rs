//! `clew diagnose`: requests a diagnosis of slow or failing requests, and formats it as text.

use clew_api::changes::Release;
use clew_api::diagnose::{
    AttributeOwner, CauseImpact, CauseKind, CauseReport, CauseUnit, DiagnoseQuery,
    DiagnoseResponse, DistinctiveValue, FigureSeries, RequestChange, Symptom,
};
use clew_api::figure::format_percentage;
use clew_api::params::TimeRangeParams;
use clew_api::text::{format_value, join_parts};
use clew_api::{parse_variant, to_parameters};

use crate::api_client::ui_link;
use crate::cli::DiagnoseArgs;
use crate::comparison::{fetch_report, resolve_periods};
use crate::query::{QueryCommandError, QueryReport, filter_to_traceql};
use crate::terminal::escape;

/// Attribute values that are printed.
const ONLY_MAX: usize = 3;

/// Maximum width of a chart, in characters.
const CHART_WIDTH: usize = 60;

const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Makes the address of a page of the web UI from its name and parameters.
type LinkBuilder<'a> = &'a dyn Fn(&str, &[(&str, &str)]) -> String;

/// Returns the diagnosis as text, or as the server's JSON.
pub async fn run(diagnose: DiagnoseArgs) -> Result<QueryReport, QueryCommandError> {
    let DiagnoseArgs { query, slo, about, comparison: args } = diagnose;
    let query = filter_to_traceql(&args.api, query.as_deref()).await?;
    let query = DiagnoseQuery {
        comparison: resolve_periods(&args)?,
        scope: args.scope.to_query(),
        service: args.service.clone(),
        q: query,
        slo,
        about: about.as_deref().and_then(parse_variant),
        quantile: None,
        quick: None,
    };
    let mut scope = query.clone();
    scope.comparison.range = TimeRangeParams::default();
    let scope = to_parameters(&scope);
    let scope = Vec::from_iter(scope.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let link = |page: &str, parameters: &[(&str, &str)]| ui_link(&args.api, page, parameters);
    fetch_report(&args.api, args.json, &query, |response| format_diagnosis(response, &scope, &link))
        .await
}

/// `scope` has the parameters of the request, apart from its time range.
fn format_diagnosis(
    response: &DiagnoseResponse,
    scope: &[(&str, &str)],
    link: LinkBuilder<'_>,
) -> String {
    let DiagnoseResponse { start, end, changed, causes, verdict, .. } = response;
    let RequestChange { since, until, requests, .. } = changed;
    let mut lines = match &response.suggestion {
        Some(suggestion) => vec![suggestion.clone()],
        None => format_result(&response.headline, verdict, causes),
    };
    let range = [("from", start.as_str()), ("to", end.as_str())];
    lines.extend(format_causes(causes, &range, link));
    if let Some(more) = response.causes_left_out {
        let (shown, all) = (causes.len(), causes.len() + more);
        let advice = "--service shows the others";
        lines.extend([
            String::new(),
            format!("These are the worst {shown} of {all} causes; {advice}."),
        ]);
    }
    if !response.markers.is_empty() {
        lines.extend([String::new(), "Markers".to_owned()]);
        lines.extend(response.markers.iter().map(|marker| format!("   {}  {marker}", marker.time)));
    }
    if causes.is_empty() && *requests > 0 {
        lines.extend([String::new(), format!("{requests} requests from {since} to {until}")]);
    }
    if !causes.is_empty() || *requests > 0 {
        let page = link("diagnose", &[scope, &range].concat());
        lines.extend([String::new(), format!("In the browser: {page}")]);
    }
    if response.estimated == Some(true) {
        lines.extend([String::new(), clew_api::ESTIMATE_NOTE.to_owned()]);
    }
    if let Some(message) = response.partial.missing() {
        lines.extend([String::new(), format!("PARTIAL: {message}")]);
    }
    lines.iter().map(|line| escape(line) + "\n").collect()
}

/// The lines about each cause, after an empty one. `range` has parameters for the links to traces.
pub(crate) fn format_causes(
    causes: &[CauseReport],
    range: &[(&str, &str)],
    link: LinkBuilder<'_>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (number, cause) in (1..).zip(causes) {
        let (service, kind) = (cause.scope.describe(&cause.service), kind_label(cause));
        lines.extend([String::new(), format!("{number}. {service}: {kind}")]);
        lines.extend(format_rows([cause_rows(cause), link_rows(cause, range, link)].concat()));
    }
    lines
}

/// A line for each label that has a text.
pub(crate) fn format_rows(rows: Vec<(&str, String)>) -> impl Iterator<Item = String> {
    let given = rows.into_iter().filter(|(_, text)| !text.is_empty());
    given.map(|(label, text)| format!("   {label:<10}{text}"))
}

/// The headline, and the verdict if that says more.
pub(crate) fn format_result(headline: &str, verdict: &str, causes: &[CauseReport]) -> Vec<String> {
    let headline = (!verdict.starts_with(headline)).then_some(headline);
    headline.into_iter().chain([verdict]).map(|text| to_sentence(text, causes)).collect()
}

/// A name at the beginning keeps its case.
pub(crate) fn to_sentence(verdict: &str, causes: &[CauseReport]) -> String {
    let mut names = causes.iter().flat_map(|cause| {
        [&*cause.service, &*cause.scope.namespace, &*cause.caller, &*cause.operation]
    });
    let starts_with = |name: &str| {
        verdict.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', ',', '\'', '/']))
    };
    if names.any(starts_with) {
        return format!("{verdict}.");
    }
    let mut characters = verdict.chars();
    let first = characters.next().map(|first| first.to_uppercase().to_string());
    format!("{}{}.", first.unwrap_or_default(), characters.as_str())
}

fn kind_label(cause: &CauseReport) -> &'static str {
    match cause.kind {
        CauseKind::Error if cause.rejected == Some(true) => "requests are rejected",
        CauseKind::Error if cause.ended == Some(true) => "failed",
        CauseKind::Traffic if cause.spans_missing == Some(true) => "spans missing",
        CauseKind::Call if cause.waits_for_server == Some(true) => "requests wait for it",
        CauseKind::Call if cause.statement.is_some() => "slow query",
        CauseKind::OwnTime => "slow itself",
        CauseKind::Call => "slow to reach",
        CauseKind::MoreCalls => "called more often",
        CauseKind::MoreTokens => "more tokens",
        CauseKind::Mix => "more expensive requests",
        CauseKind::Error => "fails",
        CauseKind::Queue => "messages wait",
        CauseKind::Wait => "waits before calls",
        CauseKind::Traffic => "fewer requests",
    }
}

/// The labelled lines about a cause. Those without text are not shown.
fn cause_rows(cause: &CauseReport) -> Vec<(&'static str, String)> {
    let [queue, callee, slow_span, exception, message, status] = [
        &cause.queue,
        &cause.callee,
        &cause.slow_span,
        &cause.exception,
        &cause.message,
        &cause.status,
    ]
    .map(|text| text.as_deref().unwrap_or_default());
    let place = [
        ("", &*cause.operation),
        ("queue ", queue),
        ("from ", &*cause.caller),
        ("before calls to ", callee),
        ("in span ", slow_span),
    ];
    let status = if status == message { "" } else { status };
    let mut rows = vec![
        ("where", join_parts(&place, ", ")),
        ("statement", cause.statement.clone().unwrap_or_default()),
        (
            "change",
            if cause.from_ms.is_some() && cause.kind != CauseKind::Queue {
                format!("mean {}", cause.change)
            } else {
                cause.change.clone()
            },
        ),
        ("since", cause.since.clone()),
        ("ended", if cause.ended == Some(true) { cause.until.clone() } else { String::new() }),
        ("share", format_share(cause).unwrap_or_default()),
        ("affects", cause.affected.as_ref().map(CauseImpact::to_string).unwrap_or_default()),
        ("", cause.series.as_ref().and_then(format_chart).unwrap_or_default()),
        ("exception", join_parts(&[("", exception), ("", message)], ": ")),
        ("caused by", cause.root_cause.clone().unwrap_or_default()),
        ("at", cause.frame.clone().unwrap_or_default()),
        ("status", status.to_owned()),
        ("look at", cause.advice.clone().unwrap_or_default()),
        ("release", cause.release.as_ref().map(format_release).unwrap_or_default()),
    ];
    let only = cause.only.iter().take(ONLY_MAX);
    let second = if cause.combination { "and" } else { "" };
    rows.extend(["mostly", second, ""].into_iter().zip(only.map(format_attribute)));
    rows.push(("query", cause.query.clone()));
    rows
}

fn format_release(release: &Release) -> String {
    format!("{release} at {}", release.since)
}

fn format_share(cause: &CauseReport) -> Option<String> {
    let share = cause.exclusive_share.unwrap_or(cause.share);
    let whole = match (cause.kind, cause.about) {
        // Requests do not wait for queues.
        (CauseKind::Queue | CauseKind::MoreTokens, _) => return None,
        (CauseKind::Error, _) if cause.rejected == Some(true) => "new failures and rejections",
        (CauseKind::Error, _) => "new failures",
        (_, Some(Symptom::Traffic)) => "missing requests",
        _ => "added time",
    };
    let ms = cause.exclusive_ms_per_request.filter(|ms| *ms > 0.0);
    let each = ms.map(|ms| format!(", {} per request", format_value(ms, CauseUnit::Ms)));
    Some(format!("{} % of the {whole}{}", format_percentage(share, 0), each.unwrap_or_default()))
}

/// The last values of a series as bars.
fn format_chart(series: &FigureSeries) -> Option<String> {
    let values = Some(&series.values).filter(|values| values.len() > 1)?;
    let values = &values[values.len().saturating_sub(CHART_WIDTH)..];
    let highest = values.iter().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
    let bar = |value: f64| {
        let reached =
            (1..).zip(&BARS[1..]).filter(|(at, _)| value / highest * 8.0 >= f64::from(*at));
        reached.last().map_or(BARS[0], |(_, bar)| *bar)
    };
    let bars: String = values.iter().map(|value| value.map_or(' ', bar)).collect();
    let minutes = series.step_seconds.saturating_mul(values.len() as u64) / 60;
    Some(format!("{bars} ({minutes} min)"))
}

fn format_attribute(only: &DistinctiveValue) -> String {
    let owner = match only.on {
        AttributeOwner::Request => " on the root span".to_owned(),
        AttributeOwner::Trace => format!(" in {}", only.service),
        AttributeOwner::Span => String::new(),
    };
    let strength = match (only.from_share, only.to_share) {
        (Some(from), Some(to)) => {
            format!(
                "{} -> {} of requests",
                format_value(from, CauseUnit::Rate),
                format_value(to, CauseUnit::Rate)
            )
        }
        _ => format!("{:.0} points more often than usual", only.lift * 100.0),
    };
    format!("{} = {}{owner} ({strength})", only.attribute, only.value)
}

/// Links to the affected spans, and to two traces to compare.
fn link_rows(
    cause: &CauseReport,
    range: &[(&str, &str)],
    link: LinkBuilder<'_>,
) -> Vec<(&'static str, String)> {
    let bad = match cause.kind {
        CauseKind::Error => "failed",
        CauseKind::Traffic => "now",
        CauseKind::Queue => "late",
        _ => "slow",
    };
    let sides = [
        (bad, &cause.examples.bad, &cause.slow_traces),
        ("normal", &cause.examples.normal, &cause.normal_traces),
    ];
    let rows = sides.into_iter().filter_map(|(label, example, traces)| {
        let id = example.as_ref().map(|example| &example.trace_id).or(traces.first())?;
        let span = example.as_ref().map(|example| ("span", example.span_id.as_str()));
        let parameters = Vec::from_iter(span.into_iter().chain(range.iter().copied()));
        Some((label, link(&format!("trace/{id}"), &parameters)))
    });
    let spans = cause.spans.iter().map(|spans| {
        let count = spans.count.map(|count| format!("{count}: ")).unwrap_or_default();
        ("spans", count + &spans.link(link))
    });
    spans.chain(rows).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn format(response: Value) -> String {
        let link = |page: &str, parameters: &[(&str, &str)]| {
            let pairs = parameters.iter().map(|(name, value)| format!("{name}={value}"));
            format!("#/{page}?{}", Vec::from_iter(pairs).join("&"))
        };
        format_diagnosis(&serde_json::from_value(response).unwrap(), &[("service", "web")], &link)
    }

    #[test]
    fn every_cause_is_shown_with_its_evidence_and_links() {
        let response = json!({
            "start": "S", "end": "E", "explained": 1.0,
            "changed": { "about": "latency", "since": "", "until": "", "quantile": 0.9, "requests": 7 },
            "causes": [{
                "service": "cart", "kind": "own_time", "operation": "GetCart", "since": "T",
                "share": 0.9, "exclusive_share": 0.84, "exclusive_ms_per_request": 92.1,
                "change": "12 ms -> 104 ms", "caller": "", "slow_traces": [],
                "affected": {
                    "service": "web", "operation": "GET /cart", "figure": "p50", "unit": "ms",
                    "from": 41.0, "to": 1800.0, "requests": 70
                },
                "series": {
                    "figure": "p50", "unit": "ms", "start": "S", "baseline": 41.0,
                    "step_seconds": 60, "values": [41.0, null, 900.0, 1800.0]
                },
                "only": [{ "attribute": "span.customer", "value": "c7", "lift": 0.95, "on": "request" }],
                "examples": { "bad": { "trace_id": "a1", "span_id": "5" } },
                "spans": { "count": 9, "q": "Q", "environment": "eu", "start": 41, "end": 300 },
                "normal_traces": ["b1"]
            }, {
                "service": "pay", "kind": "error", "operation": "Charge", "share": 1.0,
                "caller": "", "change": "", "only": [], "slow_traces": [], "normal_traces": [],
                "exception": "Declined", "message": "no\u{1b}[2J\nfunds"
            }],
            "causes_left_out": 3,
            "verdict": "cart itself got slower; pay fails in Charge"
        });
        let expected = "\
cart itself got slower; pay fails in Charge.

1. cart: slow itself
   where     GetCart
   change    12 ms -> 104 ms
   since     T
   share     84 % of the added time, 92 ms per request
   affects   web GET /cart: p50 41 ms -> 1.80 s (over 70 requests)
             ▁ ▅█ (4 min)
   mostly    span.customer = c7 on the root span (95 points more often than usual)
   spans     9: #/search?q=Q&from=41&to=300&environment=eu
   slow      #/trace/a1?span=5&from=S&to=E
   normal    #/trace/b1?from=S&to=E

2. pay: fails
   where     Charge
   share     100 % of the new failures
   exception Declined: no\\u{1b}[2J\\nfunds

These are the worst 2 of 5 causes; --service shows the others.

In the browser: #/diagnose?service=web&from=S&to=E
";
        assert_eq!(format(response), expected);
    }

    #[test]
    fn a_diagnosis_without_requests_shows_only_the_verdict() {
        let response = json!({
            "explained": 1.0,
            "changed": { "about": "latency", "since": "", "until": "", "quantile": 0.9, "requests": 0 },
            "causes": [],
            "verdict": "there were no requests in this time",
            "status": "PARTIAL", "message": "shard 1: gone"
        });
        let text = format(response);
        assert_eq!(text, "There were no requests in this time.\n\nPARTIAL: shard 1: gone\n");
    }
}
