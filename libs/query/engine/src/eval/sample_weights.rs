//! Sample weights: how many spans a span represents after its sender sampled. The weight comes from
//! a configured attribute of the span, or else of its resource, or else from the trace state.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, RowColumns, RowSet, ValueRows};
use clew_model::Trace;
use clew_model::otlp::{
    resource_weight, round_weight, sender_weight, weight_from_attribute, weight_from_trace_state,
};
use clew_model::semconv::ResourceAttributes;
use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{AttributeScope, ScopedField};

use super::trace_view::{SpanRef, TraceView, span_values};
use crate::columns::as_f64;

/// Where the sample weight of a span is read from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SampleWeightSource {
    attribute: Option<Arc<str>>,
}

/// The sample weights of some rows.
#[derive(Debug, Default)]
pub(crate) struct SampleWeights {
    /// One for each row. Empty if all weights are 1.
    pub(crate) weights: Vec<f64>,
    /// Rows whose weight is known only after decoding their spans.
    pub(crate) unknown: RowSet,
}

impl SampleWeightSource {
    /// Also reads weights from this attribute, unless the name is empty.
    pub fn with_attribute(attribute: &str) -> SampleWeightSource {
        SampleWeightSource { attribute: (!attribute.is_empty()).then(|| Arc::from(attribute)) }
    }

    pub(crate) fn attribute(&self) -> Option<&str> {
        self.attribute.as_deref()
    }

    /// The weight of a whole trace, or 1 if it is damaged.
    pub fn weight_from_spans(&self, trace: &Trace) -> u64 {
        TraceView::new(trace).map_or(1, |trace| self.trace_weight(&trace))
    }

    /// The weight of a parsed trace: the lowest weight of its spans.
    pub(crate) fn trace_weight(&self, trace: &TraceView<'_>) -> u64 {
        let spans = (0..trace.spans().len()).filter_map(|at| span_values(trace, at));
        min_weight(spans.map(|span| self.span_weight(&span)))
    }

    pub(crate) fn span_weight(&self, span: &SpanRef<'_, '_>) -> f64 {
        let in_scope = |scope| as_f64(&span.attribute(scope, self.attribute()?)?);
        let weight =
            match in_scope(AttributeScope::Span).or_else(|| in_scope(AttributeScope::Resource)) {
                Some(number) => weight_from_attribute(number),
                None => weight_from_trace_state(span.span().trace_state),
            };
        weight.unwrap_or(1.0)
    }

    /// Whether any row may have a weight.
    pub(crate) fn has_weights(&self, columns: &dyn RowColumns) -> bool {
        columns.has_sender_weights(self.attribute()) || !self.resource_weights(columns).is_empty()
    }

    /// The weights of the resources that have one, by their ordinals.
    fn resource_weights(&self, columns: &dyn RowColumns) -> BTreeMap<u32, f64> {
        let Some(name) = self.attribute() else { return BTreeMap::new() };
        let read = |ordinal: u32| {
            let resource = ResourceAttributes::read(columns.resource_message(ordinal));
            Some((ordinal, resource_weight(&resource, name)?))
        };
        (0..columns.resource_count()).filter_map(read).collect()
    }

    /// The weights of `rows`, which must be in ascending order.
    pub(crate) fn row_weights(
        &self,
        columns: &dyn RowColumns,
        rows: &[u32],
    ) -> Result<SampleWeights, BlockError> {
        if rows.is_empty() || !self.has_weights(columns) {
            return Ok(SampleWeights::default());
        }
        let within = RowSet::from_ascending(rows);
        let mut weights = vec![1.0; rows.len()];
        let put = |weights: &mut [f64], weight: Option<f64>, of: ValueRows<'_>| {
            of.for_each(|row| {
                if let Ok(at) = rows.binary_search(&row) {
                    weights[at] = weight.unwrap_or(1.0);
                }
            });
        };
        columns.sender_weights(Some(&within), &mut |value, of| {
            put(&mut weights, as_f64(value).and_then(sender_weight), of);
        })?;
        let of_resources = self.resource_weights(columns);
        if !of_resources.is_empty() {
            for (weight, resource) in weights.iter_mut().zip(columns.resources(rows)) {
                *weight = of_resources.get(&resource).copied().unwrap_or(*weight);
            }
        }
        let mut unknown = RowSet::new();
        if let Some(name) = &self.attribute {
            let field = ScopedField::Attribute(AttributeScope::Span, Arc::clone(name));
            unknown = columns.values(&field, Some(&within), &mut |value, of| {
                if let Some(number) = as_f64(value) {
                    put(&mut weights, weight_from_attribute(number), of);
                }
            })?;
        }
        Ok(SampleWeights { weights, unknown })
    }

    /// The weight of each trace, given its rows. Empty if all weights are 1.
    pub(crate) fn trace_weights(
        &self,
        columns: &dyn RowColumns,
        traces: impl IntoIterator<Item = Vec<u32>>,
    ) -> Result<Vec<u64>, BlockError> {
        if !self.has_weights(columns) {
            return Ok(Vec::new());
        }
        let traces: Vec<Vec<u32>> = traces.into_iter().collect();
        let mut rows: Vec<u32> = traces.iter().flatten().copied().collect();
        rows.sort_unstable();
        let SampleWeights { weights, .. } = self.row_weights(columns, &rows)?;
        let weight = |row: &u32| {
            let at = rows.binary_search(row).ok();
            at.and_then(|at| weights.get(at)).copied().unwrap_or(1.0)
        };
        Ok(traces.iter().map(|rows| min_weight(rows.iter().map(weight))).collect())
    }
}

/// The lowest weight, rounded to an integer.
fn min_weight(weights: impl Iterator<Item = f64>) -> u64 {
    let least = weights.fold(f64::INFINITY, f64::min);
    // Trace weights are never summed, so rounding to the nearest integer adds no bias.
    if least.is_finite() { round_weight(least.round(), 0) } else { 1 }
}
