//! Metrics queries with known answers: the generated spans counted second by second.

use std::collections::BTreeMap;
use std::ops::Range;

use super::filter::{OracleField, OracleFilter, OracleTest, SpanInContext};
use crate::workload::{
    DataSet, GeneratedSpan, GeneratedTrace, GeneratedValue, ServiceTopology, TraceWave, find,
};

const SECOND: u64 = 1_000_000_000;

/// What is worked out of the spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeriesFunction {
    /// How many there are in a second.
    Rate,
    /// How many there are.
    Count,
    /// The duration that 99 of 100 do not exceed.
    Percentile,
    /// How many there are by duration.
    Histogram,
    /// How many failed ones have each service, and how many others.
    Compare,
}

/// A metrics query.
#[derive(Debug, Clone)]
pub struct SeriesClass {
    /// A short name for tables.
    pub name: &'static str,
    /// What is worked out.
    pub function: SeriesFunction,
    /// Of which spans.
    filter: OracleFilter,
    /// The field that tells series apart, if one does.
    by: Option<OracleField>,
}

/// Durations of spans, by what tells their series apart and by the second that ends after they
/// start.
pub type ExpectedDurations = BTreeMap<String, BTreeMap<u64, Vec<u64>>>;

impl SeriesClass {
    /// Those whose cost is measured.
    pub fn all(world: &ServiceTopology) -> Vec<SeriesClass> {
        let service = Some(OracleField::Resource("service.name"));
        let class = |name, function, filter, by| SeriesClass { name, function, filter, by };
        let route = OracleFilter::on(
            OracleField::Span("http.route"),
            OracleTest::Is(world.services[0].routes[0].template.clone()),
        );
        let failed = OracleFilter::on(OracleField::Status, OracleTest::IsWord("error"));
        let code = Some(OracleField::Span("http.response.status_code"));
        vec![
            class("rate by service", SeriesFunction::Rate, OracleFilter::Everything, service),
            class("errors by service", SeriesFunction::Count, failed, service),
            class(
                "99th percentile by service",
                SeriesFunction::Percentile,
                OracleFilter::Everything,
                service,
            ),
            class(
                "histogram of durations",
                SeriesFunction::Histogram,
                OracleFilter::Everything,
                None,
            ),
            class("rate of a route by status code", SeriesFunction::Rate, route, code),
            class(
                "comparison of failed spans",
                SeriesFunction::Compare,
                OracleFilter::Everything,
                None,
            ),
        ]
    }

    /// The TraceQL query.
    pub fn to_traceql(&self) -> String {
        let function = match self.function {
            SeriesFunction::Rate => "rate()",
            SeriesFunction::Count => "count_over_time()",
            SeriesFunction::Percentile => "quantile_over_time(duration, .99)",
            SeriesFunction::Histogram => "histogram_over_time(duration)",
            SeriesFunction::Compare => "compare({ status = error })",
        };
        let by = self.by.map_or_else(String::new, |field| format!(" by ({field})"));
        format!("{} | {function}{by}", self.filter.to_traceql())
    }

    /// The label that tells the series of an answer apart.
    pub fn label(&self) -> String {
        match (self.function, self.by) {
            (SeriesFunction::Histogram, _) => "__bucket".to_owned(),
            (SeriesFunction::Compare, _) => "resource.service.name".to_owned(),
            (_, Some(field)) => field.to_string(),
            (_, None) => "__name__".to_owned(),
        }
    }

    fn series_key(&self, world: &ServiceTopology, span: &GeneratedSpan<'_>) -> Option<String> {
        let resource = &world.resources[span.resource].attributes;
        match self.function {
            SeriesFunction::Histogram => {
                let nanos = match span.end - span.start {
                    0 => 0,
                    nanos => nanos.next_power_of_two(),
                };
                return Some((nanos as f64 / 1e9).to_string());
            }
            SeriesFunction::Compare => {
                let side = if span.status == 2 { "selection" } else { "baseline" };
                return Some(format!("{side} {}", world.service_name(span.resource)));
            }
            _ => {}
        }
        let value = match self.by? {
            OracleField::Resource(key) => find(resource, key),
            OracleField::Span(key) => span.attribute(key),
            _ => None,
        };
        Some(match value {
            Some(GeneratedValue::Text(text)) => text.to_string(),
            Some(GeneratedValue::Int(number)) => number.to_string(),
            _ => "nil".to_owned(),
        })
    }

    fn add(
        &self,
        world: &ServiceTopology,
        trace: &GeneratedTrace<'_>,
        known: &mut ExpectedDurations,
    ) {
        let trace_duration = trace.end() - trace.start();
        for span in &trace.spans {
            if self.filter.matches(SpanInContext { world, trace, trace_duration, span })
                && let Some(series) = self.series_key(world, span)
            {
                let seconds = known.entry(series).or_default();
                let durations = seconds.entry(span.start.div_ceil(SECOND)).or_default();
                durations.push(span.end - span.start);
            }
        }
    }
}

/// What the spans of `waves` come to, for each of the classes.
pub fn known_series(
    world: &ServiceTopology,
    data_set: &DataSet,
    classes: &[SeriesClass],
    waves: Range<u64>,
) -> Vec<ExpectedDurations> {
    let mut known = vec![ExpectedDurations::new(); classes.len()];
    for number in waves {
        for trace in &TraceWave::new(world, data_set, number).traces {
            for (class, known) in classes.iter().zip(&mut known) {
                class.add(world, trace, known);
            }
        }
    }
    known
}
