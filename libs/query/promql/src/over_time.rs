//! Functions of the samples of a series in a range of time.

use std::ops::Range;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::reduce::{Reducer, compensated_sum};
use crate::row::{ScalarArguments, SeriesRow};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RangeFunction {
    /// A function of the values alone, without their times.
    Reduce(Reducer),
    Rate,
    Increase,
    Delta,
    InstantRate,
    InstantDelta,
    Derivative,
    PredictLinear,
    Changes,
    Resets,
    DoubleExponentialSmoothing,
    TimeOfFirst,
    TimeOfLast,
    TimeOfMin,
    TimeOfMax,
}

/// The range that is evaluated at one time.
#[derive(Debug, Clone, PartialEq)]
struct RangeWindow {
    /// The positions of its samples.
    samples: Range<usize>,
    /// Its end, in milliseconds since 1970.
    end: i64,
    /// Seconds from its end to the time of evaluation, if the function depends on that.
    lag: f64,
    parameters: [Option<f64>; 2],
}

impl RangeFunction {
    pub(crate) fn from_name(name: &str) -> Option<RangeFunction> {
        Some(match name {
            "rate" => RangeFunction::Rate,
            "increase" => RangeFunction::Increase,
            "delta" => RangeFunction::Delta,
            "irate" => RangeFunction::InstantRate,
            "idelta" => RangeFunction::InstantDelta,
            "deriv" => RangeFunction::Derivative,
            "predict_linear" => RangeFunction::PredictLinear,
            "changes" => RangeFunction::Changes,
            "resets" => RangeFunction::Resets,
            "double_exponential_smoothing" | "holt_winters" => {
                RangeFunction::DoubleExponentialSmoothing
            }
            "ts_of_first_over_time" => RangeFunction::TimeOfFirst,
            "ts_of_last_over_time" => RangeFunction::TimeOfLast,
            "ts_of_min_over_time" => RangeFunction::TimeOfMin,
            "ts_of_max_over_time" => RangeFunction::TimeOfMax,
            _ => RangeFunction::Reduce(Reducer::from_name(name.strip_suffix("_over_time")?)?),
        })
    }

    /// Whether the result is one of the values, so that the name of the metric still applies.
    pub(crate) const fn keeps_name(self) -> bool {
        matches!(self, RangeFunction::Reduce(Reducer::First | Reducer::Last))
    }

    /// Evaluates the function for each row at each time of `grid`.
    pub(crate) fn evaluate(
        self,
        parameters: &ScalarArguments,
        rows: Vec<SeriesRow>,
        samples: &RangeSamples,
        grid: &EvalGrid,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        budget.allocate(grid.count() * size_of::<RangeWindow>() + samples.grid.count() * 40)?;
        // Each result replaces its samples.
        let added_values = rows.len() * grid.count().saturating_sub(samples.grid.count());
        budget.ensure(added_values * size_of::<Option<f64>>())?;
        let sample_times: Vec<i64> = samples.grid.times().collect();
        let steps = self.steps(parameters, &sample_times, samples, grid)?;
        // With `@`, all steps are the same.
        let is_repeated = |at: usize| at > 0 && steps[at] == steps[at - 1];
        let distinct = (0..steps.len()).filter(|at| !is_repeated(*at));
        let work: usize = distinct.map(|at| steps[at].samples.len()).sum();
        let weight = if let RangeFunction::Reduce(reduce) = self { reduce.work() } else { 8 };
        budget.spend(work.saturating_mul(weight).saturating_mul(rows.len()))?;
        let seconds = samples.range as f64 / 1_000.0;
        let (mut times, mut values) = (Vec::new(), Vec::new());
        let mut results = Vec::with_capacity(rows.len());
        for row in rows {
            budget.allocate(SeriesRow::bytes_for(&row.labels, steps.len()))?;
            let mut result: Vec<Option<f64>> = Vec::with_capacity(steps.len());
            for (at, step) in steps.iter().enumerate() {
                if is_repeated(at) {
                    result.push(result[at - 1]);
                    continue;
                }
                budget.check_cancelled()?;
                let in_range = &row.values[step.samples.clone()];
                values.clear();
                values.extend(in_range.iter().flatten());
                times.clear();
                if !matches!(self, RangeFunction::Reduce(_)) {
                    let all = sample_times[step.samples.clone()].iter().zip(in_range);
                    let present = all.filter(|(_, value)| value.is_some());
                    times.extend(present.map(|(time, _)| seconds_between(step.end, *time)));
                }
                result.push(self.apply(&times, &mut values, step, seconds));
            }
            budget.release(row.bytes());
            results.push(SeriesRow { labels: row.labels, values: result });
        }
        Ok(results)
    }

    fn steps(
        self,
        parameters: &ScalarArguments,
        sample_times: &[i64],
        samples: &RangeSamples,
        grid: &EvalGrid,
    ) -> Result<Vec<RangeWindow>, PromqlError> {
        let position = |time: i64| sample_times.partition_point(|sample| *sample <= time);
        let step = |(at, (time, end)): (usize, (i64, i64))| {
            let parameters = parameters.at(at);
            let is_factor = |factor: &f64| *factor > 0.0 && *factor < 1.0;
            if self == RangeFunction::DoubleExponentialSmoothing
                && !parameters.iter().flatten().all(is_factor)
            {
                let message = "the smoothing factor and the trend factor must be between 0 and 1";
                return Err(PromqlError::InvalidArgument(message.to_owned()));
            }
            let is_predicted = self == RangeFunction::PredictLinear;
            let lag = if is_predicted { seconds_between(end, time) } else { 0.0 };
            // As in Prometheus 3, a range includes its end, but not its start.
            let samples = position(end.saturating_sub(samples.range))..position(end);
            Ok(RangeWindow { samples, end, lag, parameters })
        };
        grid.times().zip(samples.ends.times()).enumerate().map(step).collect()
    }

    /// `range` and `times` are in seconds, the latter relative to the end of the range.
    /// `None` if there are too few samples.
    fn apply(
        self,
        times: &[f64],
        values: &mut [f64],
        step: &RangeWindow,
        range: f64,
    ) -> Option<f64> {
        let last = values.len().checked_sub(1)?;
        let [first_parameter, second_parameter] = step.parameters;
        let pairs = || values.windows(2).map(|pair| (pair[0], pair[1]));
        let timestamp = |at: usize| step.end as f64 / 1_000.0 + times[at];
        Some(match self {
            RangeFunction::Reduce(reduce) => reduce.apply(values, first_parameter.unwrap_or(0.0)),
            RangeFunction::Changes => {
                pairs().filter(|(a, b)| a != b && !(a.is_nan() && b.is_nan())).count() as f64
            }
            RangeFunction::Resets => pairs().filter(|(a, b)| b < a).count() as f64,
            RangeFunction::TimeOfFirst => timestamp(0),
            RangeFunction::TimeOfLast => timestamp(last),
            RangeFunction::TimeOfMin => timestamp(last_extreme(values, |a, b| a <= b)),
            RangeFunction::TimeOfMax => timestamp(last_extreme(values, |a, b| a >= b)),
            _ if last == 0 => return None,
            RangeFunction::Rate => extrapolate(times, values, range, true) / range,
            RangeFunction::Increase => extrapolate(times, values, range, true),
            RangeFunction::Delta => extrapolate(times, values, range, false),
            RangeFunction::InstantDelta => values[last] - values[last - 1],
            RangeFunction::InstantRate => {
                let before = if values[last] < values[last - 1] { 0.0 } else { values[last - 1] };
                (values[last] - before) / (times[last] - times[last - 1])
            }
            RangeFunction::Derivative => fit_line(times, values).0,
            RangeFunction::PredictLinear => {
                let (slope, intercept) = fit_line(times, values);
                intercept + slope * (step.lag + first_parameter?)
            }
            RangeFunction::DoubleExponentialSmoothing => {
                smooth(values, first_parameter?, second_parameter?)
            }
        })
    }
}

fn seconds_between(from: i64, to: i64) -> f64 {
    to.saturating_sub(from) as f64 / 1_000.0
}

/// The position of the last value that is at least as extreme as all others. NaN is only chosen if
/// there is nothing else.
fn last_extreme(values: &[f64], beats: fn(f64, f64) -> bool) -> usize {
    let better = |best: usize, at: usize| {
        if beats(values[at], values[best]) || values[best].is_nan() { at } else { best }
    };
    (0..values.len()).fold(0, better)
}

/// The change over the whole range, estimated from two or more samples as Prometheus does.
fn extrapolate(times: &[f64], values: &[f64], range: f64, is_counter: bool) -> f64 {
    let last = values.len() - 1;
    let mut change = values[last] - values[0];
    if is_counter {
        let resets = values.windows(2).filter(|pair| pair[1] < pair[0]);
        change += resets.map(|pair| pair[0]).sum::<f64>();
    }
    let sampled = times[last] - times[0];
    let interval = sampled / last as f64;
    // If a sample is missing at either end, the series starts or ends inside of the range.
    let extension = |gap: f64| if gap >= interval * 1.1 { interval / 2.0 } else { gap };
    let (mut before, after) = (extension(times[0] + range), extension(-times[last]));
    if is_counter && change > 0.0 && values[0] >= 0.0 {
        // A counter cannot be extrapolated below zero.
        before = before.min(sampled * values[0] / change);
    }
    change * ((sampled + before + after) / sampled)
}

/// The slope of the least-squares line, and its value at time 0.
fn fit_line(times: &[f64], values: &[f64]) -> (f64, f64) {
    if values[0].is_finite() && values.iter().all(|value| *value == values[0]) {
        return (0.0, values[0]);
    }
    let mean = |all: &[f64]| compensated_sum(all.iter().copied()) / all.len() as f64;
    let (mean_time, mean_value) = (mean(times), mean(values));
    let deviations = || times.iter().zip(values).map(|(t, v)| (t - mean_time, v - mean_value));
    let slope = compensated_sum(deviations().map(|(time, value)| time * value))
        / compensated_sum(deviations().map(|(time, _)| time * time));
    (slope, mean_value - slope * mean_time)
}

/// The last level of Holt's linear method over two or more values.
fn smooth(values: &[f64], smoothing: f64, trend_smoothing: f64) -> f64 {
    let (mut level, mut trend) = (values[0], values[1] - values[0]);
    for value in &values[1..] {
        let next = smoothing * value + (1.0 - smoothing) * (level + trend);
        trend = trend_smoothing * (next - level) + (1.0 - trend_smoothing) * trend;
        level = next;
    }
    level
}

/// The sample times and windows of a range vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RangeSamples {
    /// The times of the samples.
    pub(crate) grid: EvalGrid,
    /// Length of each range, in milliseconds.
    pub(crate) range: i64,
    /// The end of the range for each time of evaluation.
    pub(crate) ends: EvalGrid,
}
