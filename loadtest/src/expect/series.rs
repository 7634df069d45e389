//! TraceQL metrics queries, and their expected results: the generated spans, counted per second.

use std::collections::BTreeMap;

use clew_model::time::SECOND_NANOS;
use clew_workload::{
    DataSet, GeneratedSpan, GeneratedTrace, GeneratedValue, ServiceTopology, TraceWave, find,
};

use super::filter::{OracleField, OracleFilter, SpanInContext};

/// The aggregation of a metrics query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeriesFunction {
    /// Spans per second.
    Rate,
    /// The number of spans.
    Count,
    /// The 99th percentile of durations.
    Percentile,
    /// The number of spans by duration bucket.
    Histogram,
    /// The numbers of failed and of other spans, by service.
    Compare,
}

/// A metrics query.
#[derive(Debug, Clone)]
pub struct SeriesClass {
    /// A short name for tables.
    pub name: &'static str,
    pub function: SeriesFunction,
    filter: OracleFilter,
    /// The field to group by, if any.
    by: Option<OracleField>,
}

/// Span durations by series, and by start time rounded up to a second.
pub type ExpectedDurations = BTreeMap<String, BTreeMap<u64, Vec<u64>>>;

impl SeriesClass {
    /// The metrics queries whose cost is measured.
    pub fn all(topology: &ServiceTopology) -> Vec<SeriesClass> {
        use OracleFilter::Everything;
        use SeriesFunction::{Compare, Count, Histogram, Percentile, Rate};
        let service = Some(OracleField::Resource("service.name"));
        let class = |name, function, filter, by| SeriesClass { name, function, filter, by };
        let route = OracleField::Span("http.route").is(&topology.services[0].routes[0].template);
        let failed = OracleField::Status.is_keyword("error");
        let code = Some(OracleField::Span("http.response.status_code"));
        vec![
            class("rate by service", Rate, Everything, service),
            class("errors by service", Count, failed, service),
            class("99th percentile by service", Percentile, Everything, service),
            class("histogram of durations", Histogram, Everything, None),
            class("rate of a route by status code", Rate, route, code),
            class("comparison of failed spans", Compare, Everything, None),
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

    /// The label that distinguishes the series of a response.
    pub fn label(&self) -> String {
        match (self.function, self.by) {
            (SeriesFunction::Histogram, _) => "__bucket".to_owned(),
            (SeriesFunction::Compare, _) => "resource.service.name".to_owned(),
            (_, Some(field)) => field.to_string(),
            (_, None) => "__name__".to_owned(),
        }
    }

    fn series_key(&self, topology: &ServiceTopology, span: &GeneratedSpan<'_>) -> Option<String> {
        let resource = &topology.resources[span.resource].attributes;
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
                return Some(format!("{side} {}", topology.service_name(span.resource)));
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
        topology: &ServiceTopology,
        trace: &GeneratedTrace<'_>,
        expected_durations: &mut ExpectedDurations,
    ) {
        let trace_duration = trace.end() - trace.start();
        for span in &trace.spans {
            if self.filter.matches(SpanInContext { topology, trace, trace_duration, span })
                && let Some(series) = self.series_key(topology, span)
            {
                let seconds = expected_durations.entry(series).or_default();
                let durations = seconds.entry(span.start.div_ceil(SECOND_NANOS)).or_default();
                durations.push(span.end - span.start);
            }
        }
    }
}

/// Collects the durations of all spans, for each class.
pub fn expected_series(
    topology: &ServiceTopology,
    data_set: &DataSet,
    classes: &[SeriesClass],
) -> Vec<ExpectedDurations> {
    let mut expected_durations = vec![ExpectedDurations::new(); classes.len()];
    for number in 0..data_set.waves() {
        for trace in &TraceWave::new(topology, data_set, number).traces {
            for (class, expected_durations) in classes.iter().zip(&mut expected_durations) {
                class.add(topology, trace, expected_durations);
            }
        }
    }
    expected_durations
}
