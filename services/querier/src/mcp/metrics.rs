//! The tool `metrics`.

use clew_coordinator::{PartialResult, SeriesProgress};
use clew_traceql::series::StepSeries;
use serde_json::{Value, json};

use super::arguments::{format_seconds, invalid};
use super::call::ToolCall;
use super::report::{ReportList, ToolReport, round_number, without};
use super::search::plain_attributes;
use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;
use crate::tempo::client_options::ResponseFields;
use crate::tempo::metrics_params::parse_metrics;
use crate::tempo::responses::{self, encode_labels};

/// A longer series would not fit into a row of a report.
const STEPS_MAX: u64 = 120;

pub(super) async fn query_metrics(call: &ToolCall) -> Result<ToolReport, ApiError> {
    let (window, filters) = (call.arguments.window()?, call.forward(&["query"]));
    let mut parameters = [filters.clone(), call.scope_parameters(), window.parameters()].concat();
    let step = call.arguments.duration_nanos("step")?.map(|nanos| nanos.div_ceil(1_000_000_000));
    let step_min = window.exact.length().as_secs().div_ceil(STEPS_MAX).max(1);
    let route = match step {
        None => "metrics_instant",
        Some(seconds) if seconds < step_min => {
            let advice =
                format!("use at least {step_min}s for this time range, or a shorter range");
            return Err(invalid("step", call.arguments.text("step").unwrap_or_default(), &advice));
        }
        Some(seconds) => {
            parameters.push(("step", seconds.to_string()));
            "metrics_range"
        }
    };
    let ToolCall { api, tenants, .. } = call;
    let query = async {
        let (limits, now) = (api.limits.for_tenants(tenants), api.deps.clock.now_unix());
        let request =
            parse_metrics(&QueryParams::from_pairs(parameters), &limits, now, step.is_none())?;
        let progress = SeriesProgress::default();
        let PartialResult { value, missing } =
            responses::query_metrics(api, tenants, &request, ResponseFields::All, &progress)
                .await?;
        Ok(PartialResult { value: (value, request.grid, request.hint()), missing })
    };
    let ((found, grid, hint), incomplete) = call.run(route, query).await.map_err(add_example)?;

    // As in the routes, only an instant query shows infinity.
    let is_shown = |value: &f64| value.is_finite() || (step.is_none() && !value.is_nan());
    let peak = |series: &StepSeries| {
        series.values.iter().copied().filter(is_shown).fold(f64::NEG_INFINITY, f64::max)
    };
    let mut series = Vec::from_iter(found.series.iter().map(|series| (peak(series), series)));
    series.sort_by(|a, b| b.0.total_cmp(&a.0));
    let first = found.series.iter().filter_map(|it| it.values.iter().position(is_shown)).min();
    let last = found.series.iter().filter_map(|it| it.values.iter().rposition(is_shown)).max();
    let steps = first.zip(last).map_or(0..0, |(first, last)| first..last + 1);
    let row = |(_, series): &(f64, &StepSeries)| {
        let value = |at: usize| {
            Value::from(series.values.get(at).copied().filter(is_shown).map(round_number))
        };
        let mut row = json!({ "labels": plain_attributes(&encode_labels(series.labels.clone())) });
        match step {
            Some(_) => row["values"] = steps.clone().map(value).collect(),
            None => row["value"] = value(0),
        }
        without(&row, &[])
    };
    let mut fields = window.to_json();
    if let Some(step) = step {
        fields["step_seconds"] = step.into();
        let first = first.and_then(|first| u32::try_from(first).ok());
        let first = first.map_or(window.end, |first| grid.step_end(first) / 1_000_000_000);
        fields["first_step_ends"] = format_seconds(first).into();
    }
    let list = ReportList::page("series", &series, call.arguments.offset(), row);
    Ok(ToolReport::new(fields, call.link("search", Some(window), &filters))
        .with_list(list.with_advice("Or narrow the filter."))
        .with_notes(incomplete)
        .with_notes(hint)
        .with_notes([
            "Durations are in seconds. Fractions are rounded, and quantiles accurate to \
            1 %. Spans of sampled traces count with their weight, which is an estimate.",
        ]))
}

fn add_example(error: ApiError) -> ApiError {
    if error.status != http::StatusCode::BAD_REQUEST {
        return error;
    }
    let example = "{ status = error } | count_over_time() by (resource.service.name)";
    ApiError { message: format!("{}\nA valid query: {example}", error.message), ..error }
}
