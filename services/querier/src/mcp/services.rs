//! The tools that read span metrics: `service_health` and `dependencies`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::arguments::TimeWindow;
use super::call::{ToolCall, caveats, escape};
use super::report::{ReportList, ToolReport, entries, round_number, without};
use crate::http::error::ApiError;

/// The kinds of the spans that count as requests.
const REQUEST_KINDS: &str = "SPAN_KIND_SERVER|SPAN_KIND_CONSUMER";

/// How many names are suggested for an unknown service.
const SUGGESTIONS_MAX: usize = 5;

/// Reads span metrics over whole minutes, for which their counts are exact.
struct SpanMetricsReader<'a> {
    call: &'a ToolCall,
    window: TimeWindow,
    notes: Vec<String>,
}

/// The values of a query, by the values of its labels.
type SampleMap<const N: usize> = BTreeMap<[String; N], f64>;

impl<'a> SpanMetricsReader<'a> {
    fn new(call: &'a ToolCall) -> Result<SpanMetricsReader<'a>, ApiError> {
        let window = call.arguments.window()?.whole_minutes();
        Ok(SpanMetricsReader { call, window, notes: Vec::new() })
    }

    /// PromQL for the growth of a counter in the window.
    fn increase(&self, selector: &str, by: &[&str]) -> String {
        let seconds = self.window.end - self.window.start;
        format!("sum by ({}) (increase({selector}[{seconds}s]))", by.join(","))
    }

    async fn read<const N: usize>(
        &mut self,
        query: String,
        labels: [&str; N],
    ) -> Result<SampleMap<N>, ApiError> {
        let parameters =
            [("query", format!("({query}) > 0")), ("time", self.window.end.to_string())];
        let found = self.call.get("/prometheus/api/v1/query", &parameters).await?;
        self.notes.extend(caveats(&found));
        let sample = |sample: &Value| {
            let label = |name| sample["metric"][name].as_str().unwrap_or_default().to_owned();
            Some((labels.map(label), sample["value"][1].as_str()?.parse().ok()?))
        };
        Ok(entries(&found["data"]["result"]).iter().filter_map(sample).collect())
    }
}

#[derive(Default, Clone, Copy)]
struct RequestTotals {
    count: f64,
    errors: f64,
    seconds: f64,
}

pub(super) async fn report_health(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (mut reader, service) = (SpanMetricsReader::new(call)?, call.arguments.text("service"));
    let (list, column, label, matcher) = match service {
        Some(name) => ("operations", "operation", "span_name", format!("service={}", json!(name))),
        None => ("services", "service", "service", "service=~\".*\"".to_owned()),
    };
    let by = [label, "span_kind", "status_code"];
    let total = |metric| reader.increase(&format!("traces_spanmetrics_{metric}{{{matcher}}}"), &by);
    let (counts, seconds) = (total("calls_total"), total("latency_sum"));
    let (counts, seconds) = (reader.read(counts, by).await?, reader.read(seconds, by).await?);
    let buckets =
        format!("traces_spanmetrics_latency_bucket{{{matcher},span_kind=~\"{REQUEST_KINDS}\"}}");
    let p99 = format!("histogram_quantile(0.99, {})", reader.increase(&buckets, &["le", label]));
    let p99 = reader.read(p99, [label]).await?;

    let is_request = |kind: &str| REQUEST_KINDS.split('|').any(|it| it == kind);
    let serving = counts.keys().filter(|[_, kind, _]| is_request(kind));
    let serving = BTreeSet::from_iter(serving.map(|[name, ..]| name));
    let mut totals: BTreeMap<&String, RequestTotals> = BTreeMap::new();
    for (key @ [name, kind, status], count) in &counts {
        // A service that handles no requests, such as a batch job, is judged by all its spans.
        let has_requests =
            if service.is_some() { !serving.is_empty() } else { serving.contains(name) };
        if is_request(kind) || !has_requests {
            let sum = totals.entry(name).or_default();
            sum.count += count;
            sum.errors += if status == "STATUS_CODE_ERROR" { *count } else { 0.0 };
            sum.seconds += seconds.get(key).unwrap_or(&0.0);
        }
    }
    let rank = |totals: &RequestTotals| match call.arguments.text("sort") {
        Some("requests") => totals.count,
        Some("latency") => totals.seconds / totals.count,
        Some("error_rate") => totals.errors / totals.count,
        _ => totals.errors,
    };
    let mut totals = Vec::from_iter(totals);
    totals.sort_by(|(_, a), (_, b)| rank(b).total_cmp(&rank(a)).then(b.count.total_cmp(&a.count)));
    let row = |(name, totals): &(&String, RequestTotals)| {
        let counted = if serving.contains(name) { "requests" } else { "spans" };
        let row = json!({
            column: name,
            counted: round_number(totals.count),
            "errors": round_number(totals.errors),
            "error_rate": round_number(totals.errors / totals.count),
            "mean_ms": round_number(totals.seconds / totals.count * 1e3),
            "p99_ms": p99.get(&[(*name).clone()]).map(|seconds| round_number(seconds * 1e3)),
        });
        without(&row, &[])
    };
    let rows = ReportList::page(list, &totals, call.arguments.offset(), row);
    let link = call.link(&service_page(call, ""), Some(reader.window), &[]);
    let report = ToolReport::new(reader.window.to_json(), link)
        .with_list(rows.with_advice("Or choose a service, or another sort."))
        .with_notes(reader.notes)
        .with_notes(if totals.is_empty() { check_service_name(call).await } else { None })
        .with_notes(["Rates and means are rounded. p99_ms is an estimate from histogram buckets \
            and cannot exceed the highest one; metrics computes it to 1 %."]);
    Ok(add_slos(call, report).await)
}

/// Adds the SLOs, those with alerts first. The rest of the report is of use without them.
async fn add_slos(call: &ToolCall, report: ToolReport) -> ToolReport {
    let found = match call.get("/api/slos", &[]).await {
        Ok(found) => found,
        Err(error) => return report.with_notes([format!("SLOs are missing: {}", error.message)]),
    };
    let service = call.arguments.text("service");
    let slos = entries(&found["slos"]).iter();
    let mut slos = Vec::from_iter(slos.filter(|slo| service.is_none_or(|it| slo["service"] == it)));
    let alerts = |slo: &Value| ["page", "absent", "ticket"].map(|name| slo[name] == true);
    let budget = |slo: &Value| slo["budgetLeft"].as_f64().unwrap_or(1.0);
    slos.sort_by(|a, b| alerts(b).cmp(&alerts(a)).then(budget(a).total_cmp(&budget(b))));
    let row = |slo: &&Value| {
        let burn_rate = |window: &Value| {
            Some((
                window["window"].as_str()?.to_owned(),
                round_number(window["burnRate"].as_f64()?),
            ))
        };
        let mut row = without(slo, &["windows", "query", "source", "since", "recordedSince"]);
        row["burnRates"] = entries(&slo["windows"]).iter().filter_map(burn_rate).collect();
        row["badRequestsQuery"] = slo["query"]["bad"].clone();
        row
    };
    let problem = found["problem"].as_str().map(|it| format!("SLOs may be outdated: {it}"));
    let scope = (!slos.is_empty()).then_some("SLOs are as of now, whatever the time range.");
    report
        .with_list(ReportList::page("slos", &slos, call.arguments.offset(), row))
        .with_notes(caveats(&found))
        .with_notes(problem)
        .with_notes(scope)
}

pub(super) async fn list_dependencies(call: &ToolCall) -> Result<ToolReport, ApiError> {
    const BY: [&str; 3] = ["client", "server", "connection_type"];
    let mut reader = SpanMetricsReader::new(call)?;
    let matchers = match call.arguments.text("service") {
        Some(name) => ["client", "server"].map(|side| format!("{{{side}={}}}", json!(name))).into(),
        None => vec![String::new()],
    };
    let total = |metric: &str| {
        let selector = |matcher| format!("traces_service_graph_request_{metric}{matcher}");
        let sums = matchers.iter().map(|matcher| reader.increase(&selector(matcher), &BY));
        format!("({})", Vec::from_iter(sums).join(" or "))
    };
    let mean = |side: &str| {
        let [sum, count] = ["sum", "count"].map(|part| total(&format!("{side}_seconds_{part}")));
        format!("{sum} / ({count} > 0) > 0")
    };
    let means = format!("{} or {}", mean("client"), mean("server"));
    let (counts, failures) = (total("total"), total("failed_total"));
    let (counts, failures) = (reader.read(counts, BY).await?, reader.read(failures, BY).await?);
    let means = reader.read(means, BY).await?;

    let failed = |edge| failures.get(edge).copied().unwrap_or(0.0);
    let mut edges = Vec::from_iter(counts.iter().map(|(edge, count)| (edge, *count, failed(edge))));
    edges.sort_by(|a, b| b.2.total_cmp(&a.2).then(b.1.total_cmp(&a.1)));
    let row = |&(edge, count, failed): &(&[String; 3], f64, f64)| {
        let row = json!({
            "caller": edge[0],
            "callee": edge[1],
            "type": edge[2],
            "calls": round_number(count),
            "failed": round_number(failed),
            "mean_ms": means.get(edge).map(|seconds| round_number(seconds * 1e3)),
        });
        without(&row, &[])
    };
    let rows = ReportList::page("dependencies", &edges, call.arguments.offset(), row);
    let link = call.link(&service_page(call, "map"), Some(reader.window), &[]);
    Ok(ToolReport::new(reader.window.to_json(), link)
        .with_list(rows.with_advice("Or choose a service."))
        .with_notes(reader.notes)
        .with_notes(if edges.is_empty() { check_service_name(call).await } else { None })
        .with_notes(["Means are rounded, and measured by the caller if it sends spans."]))
}

/// The page of the service in the arguments, or else `overview`.
pub(super) fn service_page(call: &ToolCall, overview: &str) -> String {
    let service = call.arguments.text("service");
    service.map_or_else(|| overview.to_owned(), |name| format!("service/{}", escape(name)))
}

/// A note if the service in the arguments has no spans. Without it, an empty result for a misspelt
/// name would look like good news.
pub(super) async fn check_service_name(call: &ToolCall) -> Option<String> {
    let service = call.arguments.text("service")?;
    let window = call.arguments.window().ok()?.whole_minutes();
    let found = call.get("/prometheus/api/v1/label/service/values", &window.parameters()).await;
    let found = found.ok()?;
    let mut names = Vec::from_iter(entries(&found["data"]).iter().filter_map(Value::as_str));
    if names.contains(&service) {
        return None;
    }
    let wanted = bigrams(service);
    names.sort_by_cached_key(|name| {
        (Reverse(bigrams(name).intersection(&wanted).count()), name.len())
    });
    names.truncate(SUGGESTIONS_MAX);
    Some(match names.is_empty() {
        true => "No service has spans in this time range; try an earlier start.".to_owned(),
        false => format!(
            "No service of this name has spans in this time range. The most similar are: {}",
            names.join(", ")
        ),
    })
}

fn bigrams(name: &str) -> BTreeSet<(u8, u8)> {
    let bytes = || name.bytes().map(|byte| byte.to_ascii_lowercase());
    bytes().zip(bytes().skip(1)).collect()
}
