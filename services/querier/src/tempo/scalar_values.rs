//! Reduces the values in searches and labels to the types that Grafana can show.
//!
//! Grafana makes a typed column of each attribute of a search, and panics if a value is not a scalar
//! of that type. It cannot encode NaN or infinity either.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clew_api::Double;
use clew_model::otlp::view::EXACT_INTEGER_MAX;
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, KeyValue};
use clew_proto::tempopb::TraceSearchMetadata;
use clew_traceql::Static;
use clew_traceql::series::{SeriesLabels, StepSeries};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ColumnType {
    Bool,
    Int,
    /// Integers, of which some cannot be doubles.
    LargeInt,
    Double,
    String,
}

impl ColumnType {
    fn from_value(value: &AnyValue) -> ColumnType {
        match value.value {
            Some(Value::BoolValue(_)) => ColumnType::Bool,
            Some(Value::IntValue(int)) if int.unsigned_abs() <= EXACT_INTEGER_MAX => {
                ColumnType::Int
            }
            Some(Value::IntValue(_)) => ColumnType::LargeInt,
            Some(Value::DoubleValue(double)) if double.is_finite() => ColumnType::Double,
            _ => ColumnType::String,
        }
    }

    /// The type that can hold the values of both.
    fn widen(self, other: ColumnType) -> ColumnType {
        use ColumnType::{Double, Int, LargeInt};
        match (self, other) {
            (Int, wider @ (Double | LargeInt)) | (wider @ (Double | LargeInt), Int) => wider,
            _ if self == other => self,
            _ => ColumnType::String,
        }
    }
}

/// Gives each attribute one scalar type in all traces.
pub(super) fn unify_columns(traces: &mut [TraceSearchMetadata]) {
    let mut columns: HashMap<String, ColumnType> = HashMap::new();
    for (key, value) in attributes(traces) {
        while let Some(Value::ArrayValue(array)) = &mut value.value
            && let [element] = &mut *array.values
        {
            *value = std::mem::take(element);
        }
        let own = ColumnType::from_value(value);
        if let Some(column) = columns.get_mut(key) {
            *column = column.widen(own);
        } else {
            columns.insert(key.to_owned(), own);
        }
    }
    for (key, AnyValue { value }) in attributes(traces) {
        *value = match (columns.get(key), value.take()) {
            (Some(ColumnType::Double), Some(Value::IntValue(int))) => {
                Some(Value::DoubleValue(int as f64))
            }
            (Some(ColumnType::String), other) => Some(Value::StringValue(to_text(other))),
            (_, other) => other,
        };
    }
}

fn attributes(traces: &mut [TraceSearchMetadata]) -> impl Iterator<Item = (&str, &mut AnyValue)> {
    let sets = traces.iter_mut().flat_map(|trace| &mut trace.span_sets);
    let all = sets.flat_map(|set| {
        set.spans.iter_mut().flat_map(|span| &mut span.attributes).chain(&mut set.attributes)
    });
    all.map(|KeyValue { key, value }| (key.as_str(), value.get_or_insert_default()))
}

fn to_text(value: Option<Value>) -> String {
    match to_json(value) {
        serde_json::Value::Null => String::new(),
        serde_json::Value::String(text) => text,
        other => other.to_string(),
    }
}

pub(crate) fn to_json(value: Option<Value>) -> serde_json::Value {
    match value {
        None => serde_json::Value::Null,
        Some(Value::StringValue(text)) => text.into(),
        Some(Value::BoolValue(flag)) => flag.into(),
        Some(Value::IntValue(int)) => int.into(),
        Some(Value::DoubleValue(double)) => {
            Double(double).non_finite_name().map_or_else(|| double.into(), Into::into)
        }
        Some(Value::BytesValue(bytes)) => STANDARD.encode(bytes).into(),
        Some(Value::ArrayValue(array)) => {
            array.values.into_iter().map(|element| to_json(element.value)).collect()
        }
        Some(Value::KvlistValue(list)) => {
            let entry = |KeyValue { key, value }| (key, to_json(value.and_then(|any| any.value)));
            list.values.into_iter().map(entry).collect()
        }
    }
}

/// Replaces arrays of one by their element, unless another series has those labels: an alert rule
/// fails on series that it cannot tell apart. Other arrays are strings for every client.
pub(super) fn simplify_labels(all: &mut [StepSeries]) {
    let mut counts: HashMap<SeriesLabels, usize> = HashMap::new();
    for series in &*all {
        *counts.entry(scalar_labels(&series.labels)).or_default() += 1;
    }
    for series in all {
        let labels = scalar_labels(&series.labels);
        if counts.get(&labels) == Some(&1) {
            series.labels = labels;
        }
        for exemplar in &mut series.exemplars {
            exemplar.labels = scalar_labels(&exemplar.labels);
        }
    }
}

fn scalar_labels(labels: &SeriesLabels) -> SeriesLabels {
    let mut labels = labels.clone();
    for (_, value) in &mut labels {
        if let Static::Array(elements) = &value.0
            && let [element] = &**elements
        {
            value.0 = element.clone();
        }
        if let Static::Float(double) = value.0
            && let Some(name) = Double(double).non_finite_name()
        {
            value.0 = Static::string(name);
        }
    }
    labels
}
