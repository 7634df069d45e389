//! The tool `metrics`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::arguments::{format_seconds, invalid};
use super::call::{ToolCall, caveats};
use super::report::{ReportList, ToolReport, entries, round_number, without};
use super::search::{parse_integer, plain_attributes};
use crate::http::error::ApiError;

/// A longer series would not fit into a row of a report.
const STEPS_MAX: u64 = 120;

pub(super) async fn query_metrics(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (window, scope) = (call.arguments.window()?, call.forward(&["query"]));
    let mut parameters = [scope.clone(), window.parameters()].concat();
    let step = call.arguments.duration_nanos("step")?.map(|nanos| nanos.div_ceil(1_000_000_000));
    // A range such as the last hour is a second longer, because both of its ends are rounded.
    let step_min = ((window.end - window.start - 1).div_ceil(STEPS_MAX)).max(1);
    let path = match step {
        None => "/api/metrics/query",
        Some(seconds) if seconds < step_min => {
            let advice =
                format!("use at least {step_min}s for this time range, or a shorter range");
            return Err(invalid("step", call.arguments.text("step").unwrap_or_default(), &advice));
        }
        Some(seconds) => {
            parameters.push(("step", seconds.to_string()));
            "/api/metrics/query_range"
        }
    };
    let found = call.get(path, &parameters).await.map_err(add_example)?;

    // An instant query has its value where a series has its samples.
    let samples = |series: &Value| -> BTreeMap<u64, f64> {
        let list =
            if step.is_some() { entries(&series["samples"]) } else { std::slice::from_ref(series) };
        let sample = |it: &Value| (parse_integer(&it["timestampMs"]) / 1_000, number(&it["value"]));
        list.iter().map(sample).filter(|(_, value)| !value.is_nan()).collect()
    };
    let mut series = Vec::from_iter(entries(&found["series"]).iter().map(|it| {
        let samples = samples(it);
        (samples.values().copied().fold(f64::NEG_INFINITY, f64::max), &it["labels"], samples)
    }));
    series.sort_by(|a, b| b.0.total_cmp(&a.0));
    let times = || series.iter().flat_map(|(_, _, samples)| samples.keys().copied());
    let (first, last) = (times().min().unwrap_or(window.end), times().max().unwrap_or(0));
    let row = |(_, labels, samples): &(f64, &Value, BTreeMap<u64, f64>)| {
        let value = |time| Value::from(samples.get(&time).copied().map(round_number));
        let mut row = json!({ "labels": plain_attributes(labels) });
        match step.and_then(|step| usize::try_from(step).ok()) {
            Some(step) => row["values"] = (first..=last).step_by(step).map(value).collect(),
            None => row["value"] = value(0),
        }
        without(&row, &[])
    };
    let mut fields = window.to_json();
    if let Some(step) = step {
        fields["step_seconds"] = step.into();
        fields["first_step_ends"] = format_seconds(first).into();
    }
    let list = ReportList::page("series", &series, call.arguments.offset(), row);
    Ok(ToolReport::new(fields, call.link("search", Some(window), &scope))
        .with_list(list.with_advice("Or narrow the filter."))
        .with_notes(caveats(&found))
        .with_notes([
            "Durations are in seconds. Fractions are rounded, and quantiles accurate to \
            1 %. Spans of sampled traces count with their weight, which is an estimate.",
        ]))
}

/// Protobuf-JSON has infinity and NaN as strings.
fn number(value: &Value) -> f64 {
    value.as_f64().or_else(|| value.as_str()?.parse().ok()).unwrap_or(f64::NAN)
}

fn add_example(error: ApiError) -> ApiError {
    if error.status != http::StatusCode::BAD_REQUEST {
        return error;
    }
    let example = "{ status = error } | count_over_time() by (resource.service.name)";
    ApiError { message: format!("{}\nA valid query: {example}", error.message), ..error }
}
