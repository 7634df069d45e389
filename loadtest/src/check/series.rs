//! Compares responses to TraceQL metrics queries with the generated spans.

use std::collections::BTreeMap;

use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;

use super::{ResponseDifferences, parse_json};
use crate::expect::{ExpectedDurations, SeriesClass, SeriesFunction};
use crate::target::SecondsRange;

/// The relative error that quantiles may have.
const QUANTILE_ERROR: f64 = 0.01;

#[derive(Deserialize)]
struct QueryRangeBody {
    series: Vec<SeriesBody>,
    status: Option<String>,
    message: Option<String>,
}

#[derive(Deserialize)]
struct SeriesBody {
    labels: Vec<LabelBody>,
    samples: Vec<SampleBody>,
}

#[derive(Deserialize)]
struct LabelBody {
    key: String,
    value: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct SampleBody {
    #[serde(rename = "timestampMs")]
    timestamp_ms: String,
    value: f64,
}

impl SeriesBody {
    fn label(&self, key: &str) -> Option<String> {
        let label = self.labels.iter().find(|label| label.key == key)?;
        Some(match label.value.values().next()? {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.as_f64()?.to_string(),
            other => other.to_string(),
        })
    }
}

/// The sums of the steps within `range` by the value of `label`, or why the response is not a
/// complete result.
pub(crate) fn sum_samples(
    label: &str,
    range: SecondsRange,
    status: StatusCode,
    body: &[u8],
) -> Result<BTreeMap<String, f64>, String> {
    let response: QueryRangeBody = parse_json(status, body)?;
    if response.status.is_some() {
        return Err(format!("partial: {}", response.message.unwrap_or_default()));
    }
    let step_ends = range.start * 1000 + 1..=range.end * 1000;
    let mut sums = BTreeMap::new();
    for series in &response.series {
        let sum = sums.entry(series.label(label).unwrap_or_default()).or_default();
        for SampleBody { timestamp_ms, value } in &series.samples {
            if timestamp_ms.parse().is_ok_and(|end| step_ends.contains(&end)) {
                *sum += value;
            }
        }
    }
    Ok(sums)
}

/// The sums of all steps by the value of `label`, and whether they are an estimate for
/// `with(sample)`. Fails if the response is incomplete for another reason.
pub(crate) fn sum_all_samples(
    label: &str,
    status: StatusCode,
    body: &[u8],
) -> Result<(BTreeMap<String, f64>, bool), String> {
    let response: QueryRangeBody = parse_json(status, body)?;
    let (is_partial, message) = (response.status.is_some(), response.message.unwrap_or_default());
    if is_partial && !message.split("; ").all(|reason| reason.starts_with("with(sample)")) {
        return Err(format!("partial: {message}"));
    }
    let mut sums = BTreeMap::<String, f64>::new();
    for series in &response.series {
        let sum: f64 = series.samples.iter().map(|sample| sample.value).sum();
        *sums.entry(series.label(label).unwrap_or_default()).or_default() += sum;
    }
    Ok((sums, is_partial))
}

/// The differences between a metrics response and the expected series. `step` is in seconds.
pub fn compare_series(
    class: &SeriesClass,
    expected_durations: &ExpectedDurations,
    step: u64,
    status: StatusCode,
    body: &[u8],
) -> Vec<String> {
    let response: QueryRangeBody = match parse_json(status, body) {
        Ok(response) => response,
        Err(differences) => return vec![differences],
    };
    let mut differences = ResponseDifferences::default();
    if response.status.is_some() {
        differences.add("the response is partial".to_owned());
    }
    let mut found = 0;
    for series in &response.series {
        let Some(mut name) = series.label(&class.label()) else { continue };
        if class.function == SeriesFunction::Compare {
            name = format!("{} {name}", series.label("__meta_type").unwrap_or_default());
            if !name.starts_with("selection ") && !name.starts_with("baseline ") {
                continue;
            }
        }
        found += 1;
        let Some(seconds) = expected_durations.get(&name) else {
            differences.add(format!("series {name} was never sent"));
            continue;
        };
        let mut spans = 0;
        for SampleBody { timestamp_ms, value } in &series.samples {
            let until = timestamp_ms.parse::<u64>().unwrap_or(0) / 1000;
            let seconds = seconds.range(until.saturating_sub(step) + 1..=until);
            let mut durations: Vec<u64> = seconds.flat_map(|(_, some)| some).copied().collect();
            spans += durations.len();
            let (right, error) = expected(class.function, step, &mut durations);
            if (value - right).abs() > right.abs() * error {
                differences.add(format!("{name} at {until}: {value}, expected {right}"));
            }
        }
        let all: usize = seconds.values().map(Vec::len).sum();
        if spans != all {
            differences.add(format!("{name}: its samples contain {spans} of {all} spans"));
        }
    }
    let on_side =
        |side: &str| expected_durations.keys().filter(|name| name.starts_with(side)).count();
    let all = match class.function {
        // The ten services with the most spans, on either side.
        SeriesFunction::Compare => on_side("selection ").min(10) + on_side("baseline ").min(10),
        _ => expected_durations.len(),
    };
    if found != all {
        differences.add(format!("{found} series, expected {all}"));
    }
    differences.into_lines()
}

/// The expected value, and the relative error that is allowed.
#[allow(clippy::cast_precision_loss, reason = "values are doubles")]
fn expected(function: SeriesFunction, step: u64, durations: &mut [u64]) -> (f64, f64) {
    let count = durations.len() as f64;
    match function {
        SeriesFunction::Rate => (count / step as f64, 1e-9),
        SeriesFunction::Percentile => {
            durations.sort_unstable();
            let rank = (durations.len() * 99).div_ceil(100).max(1);
            let nanos = durations.get(rank - 1).copied().unwrap_or(0);
            (nanos as f64 / 1e9, QUANTILE_ERROR)
        }
        SeriesFunction::Count | SeriesFunction::Histogram | SeriesFunction::Compare => (count, 0.0),
    }
}
