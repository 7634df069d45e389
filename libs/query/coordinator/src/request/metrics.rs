//! Validates metrics queries, and chooses their steps as Tempo does.

use std::time::Duration;

use clew_block::StepGrid;
use clew_model::time::SECOND_NANOS;
use clew_model::{ErrorKind, TimeRange, UnixNanos};
use clew_runtime::ServiceError;
use clew_runtime::units::HumanDuration;
use clew_traceql::ast::{MetricsExpr, MetricsFunction, Query, QueryBody};
use clew_traceql::{ParsedQuery, Static};

use crate::config::QueryConfig;
use crate::error::{TenantLimit, invalid_request};
use crate::request::grid_range;

const MILLI: u64 = 1_000_000;

/// The default time range of a query.
pub const DEFAULT_RANGE: u64 = 3_600 * SECOND_NANOS;

/// Maximum number of steps between `start` and `end`.
const STEPS_MAX: u64 = 10_000;

/// Approximate number of steps by default.
const DEFAULT_STEPS: u64 = 240;

/// A default step is a multiple of the longest of these units that is not longer than the step.
const STEP_UNITS: [u64; 6] = [
    3_600 * SECOND_NANOS,
    300 * SECOND_NANOS,
    60 * SECOND_NANOS,
    15 * SECOND_NANOS,
    5 * SECOND_NANOS,
    SECOND_NANOS,
];

/// A default step of less than a second is a multiple of this.
const SHORT_STEP_UNIT: u64 = 50 * MILLI;

/// Maximum and default number of exemplars in a response.
const EXEMPLARS_MAX: u32 = 100;

/// Beyond the limits of a query, `with(sample=true)` first decodes one in this many traces.
const DEFAULT_SAMPLE_ONE_IN: u32 = 10;

/// Which spans a metrics query counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsSampling {
    /// All, or the query fails.
    Never,
    /// All, unless the range has very many. If decoding them exceeds the limits of a query, one in this
    /// many traces is decoded.
    IfNeeded(u32),
    /// All if they are few. Otherwise, the result is estimated from rollups or from some of the blocks.
    Estimate,
    /// Only its exemplars.
    Exemplars,
}

impl MetricsSampling {
    #[allow(clippy::cast_possible_truncation, reason = "it saturates")]
    fn from_hints(query: &Query) -> MetricsSampling {
        match ["sample", "span_sample", "trace_sample"]
            .into_iter()
            .find_map(|name| query.hint(name))
        {
            Some(Static::Bool(true)) => MetricsSampling::IfNeeded(DEFAULT_SAMPLE_ONE_IN),
            Some(Static::Float(share)) if 0.0 < *share && *share < 1.0 => {
                MetricsSampling::IfNeeded(share.recip().ceil() as u32)
            }
            _ => MetricsSampling::Never,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct MetricsRequest {
    pub expr: MetricsExpr,
    /// The steps of the series. An instant query has one.
    pub grid: StepGrid,
    /// The length of time that rates are computed over, in nanoseconds.
    pub window: u64,
    /// 0 for none.
    pub exemplars: u32,
    /// Maximum number of series in the response, or 0 for all.
    pub series: u32,
    /// Queries with more series are rejected.
    pub series_max: u32,
    /// Whether each trace counts once, regardless of its sampling weight.
    pub as_stored: bool,
    /// Whether spans are counted even if rollups have the answer.
    pub without_rollups: bool,
    pub sampling: MetricsSampling,
}

impl MetricsRequest {
    /// The time range in which spans must start to count.
    pub fn range(&self) -> TimeRange {
        grid_range(self.grid)
    }

    /// What users should know about a sum that it has.
    pub fn hint(&self) -> Option<String> {
        self.expr.queries().into_iter().find_map(|query| match &query.function {
            MetricsFunction::SumOverTime(field) => field.double_count_hint("{} | sum_over_time"),
            _ => None,
        })
    }

    /// Whether series and values that were computed from some of the spans still exist when all
    /// have been counted. Clients merge what they receive while a query runs, and never remove
    /// anything.
    pub(crate) fn is_monotonic(&self) -> bool {
        match &self.expr {
            MetricsExpr::Query(query) => !matches!(query.function, MetricsFunction::Compare { .. }),
            _ => false,
        }
    }
}

/// A metrics query that has not been checked yet.
#[derive(Debug, Default)]
pub struct MetricsParams {
    pub query: ParsedQuery,
    /// In nanoseconds since 1970, like `end`. The default is an hour before `end`.
    pub start: Option<u64>,
    /// The default is now.
    pub end: Option<u64>,
    /// In nanoseconds.
    pub step: Option<u64>,
    /// 0 for the default.
    pub exemplars: u32,
    /// Maximum number of series in the response, or 0 for all.
    pub series: u32,
    /// Whether to return one value over the whole range.
    pub instant: bool,
}

impl MetricsParams {
    /// Validates the query, and chooses its steps.
    ///
    /// # Errors
    /// If the query is invalid, or exceeds `limits`.
    pub fn check(
        self,
        limits: &QueryConfig,
        now: UnixNanos,
    ) -> Result<MetricsRequest, ServiceError> {
        let query = valid_tree(&self.query, limits)?;
        let end = self.end.unwrap_or(now.0);
        let start = self.start.unwrap_or(end.saturating_sub(DEFAULT_RANGE));
        check_range(start, end, limits)?;
        let range = end - start;
        let step = match self.step {
            _ if self.instant => range,
            None => default_step(range),
            Some(step) => {
                check_step(step, range)?;
                step
            }
        };
        let step = if covers(step, range) { range } else { step };
        let grid = match step == range {
            // A single step from `start` to `end`, including both.
            true => StepGrid::new(start.saturating_sub(1), end - start.saturating_sub(1), 1),
            false => steps(start, end, step),
        };
        let grid = grid.ok_or_else(|| invalid_request("invalid end: out of range"))?;
        let exemplars = match (self.instant, query.hint("exemplars")) {
            (true, _) | (_, Some(Static::Bool(false))) => 0,
            (false, Some(Static::Int(count))) => u32::try_from(*count).unwrap_or(0),
            _ if self.exemplars == 0 => EXEMPLARS_MAX,
            _ => self.exemplars,
        };
        let as_stored = query.hint("extrapolate") == Some(&Static::Bool(false));
        let sampling = MetricsSampling::from_hints(query);
        let QueryBody::Metrics(expr) = &query.body else {
            return Err(invalid_request(
                "invalid q: expected a metrics query, with a function such as rate()",
            ));
        };
        Ok(MetricsRequest {
            expr: expr.clone(),
            grid,
            window: step,
            exemplars: exemplars.min(EXEMPLARS_MAX),
            series: self.series,
            series_max: limits.traceql_series_max(),
            as_stored,
            without_rollups: false,
            sampling,
        })
    }
}

fn valid_tree<'a>(query: &'a ParsedQuery, limits: &QueryConfig) -> Result<&'a Query, ServiceError> {
    check_length(query.text(), limits)?;
    if query.is_blank() {
        return Err(invalid_request("invalid q: expected a metrics query such as {} | rate()"));
    }
    query.tree().map_err(|error| invalid_request(format!("invalid TraceQL query: {error}")))
}

/// Checks that a range is not empty, and not longer than `limits` allow.
///
/// # Errors
/// If it is.
pub fn check_range(start: u64, end: u64, limits: &QueryConfig) -> Result<(), ServiceError> {
    if end <= start {
        return Err(invalid_request(format!(
            "end must be greater than start. received start={start} end={end} (nanoseconds)"
        )));
    }
    let longest = limits.metrics_range_max;
    if !longest.0.is_zero() && u128::from(end - start) > longest.0.as_nanos() {
        let (limit, length) =
            (TenantLimit::MetricsRange, HumanDuration(Duration::from_nanos(end - start)));
        let message = format!(
            "range specified by start and end exceeds {longest} ({limit}): it is {length}; ask for a \
             shorter one"
        );
        return Err(ServiceError::new(ErrorKind::Invalid, limit.as_str(), message));
    }
    Ok(())
}

/// Checks the length of a TraceQL query.
///
/// # Errors
/// If it is longer than `limits` allow.
pub fn check_length(query: &str, limits: &QueryConfig) -> Result<(), ServiceError> {
    let (bytes, longest) = (query.len(), limits.expression_bytes_max);
    if bytes > longest.as_usize() {
        let message = format!("TraceQL query is too long: {bytes} bytes, at most {longest}");
        return Err(invalid_request(message));
    }
    Ok(())
}

fn check_step(step: u64, range: u64) -> Result<(), ServiceError> {
    if range / step > STEPS_MAX {
        let least = range.div_ceil(STEPS_MAX).div_ceil(MILLI);
        return Err(invalid_request(format!(
            "invalid step: there are more than {STEPS_MAX} steps between start and end; use at least \
             {least}ms"
        )));
    }
    Ok(())
}

/// Whether a step is meant to be the whole range. Grafana sends it in whole seconds, while the
/// range may be in milliseconds.
const fn covers(step: u64, range: u64) -> bool {
    let rest = range.saturating_sub(step);
    rest < SECOND_NANOS && rest < step / 10
}

fn default_step(range: u64) -> u64 {
    let wanted = range / DEFAULT_STEPS;
    let unit = STEP_UNITS.into_iter().find(|unit| *unit <= wanted).unwrap_or(SHORT_STEP_UNIT);
    (wanted / unit * unit).max(SHORT_STEP_UNIT)
}

/// Steps end at multiples of their length, so that a response does not depend on when exactly the
/// query ran. The first one ends at or before `start`, the last one at or after `end`.
fn steps(start: u64, end: u64, step: u64) -> Option<StepGrid> {
    let first = start - start % step;
    let last = end.checked_next_multiple_of(step)?;
    let after = first.saturating_sub(step);
    StepGrid::new(after, step, u32::try_from((last - after) / step).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_steps_are_round() {
        for (range, step) in
            [(30, 0.1), (300, 1.0), (3_600, 15.0), (86_400, 360.0), (604_800, 2_700.0)]
        {
            let expected = if step < 60.0 { step } else { (step / 60.0f64).floor() * 60.0 };
            let found = default_step(range * SECOND_NANOS) as f64 / 1e9;
            assert!(found <= expected + 1e-9 && found * 300.0 >= range as f64, "{range}: {found}");
        }
    }
}
