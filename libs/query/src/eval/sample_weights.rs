//! How many spans one stands for that its sender has sampled: by its trace state, or by an
//! attribute that a setting names. Where a span has both, the attribute counts.

use std::sync::Arc;

use clew_block::{BlockError, RowColumns, RowSet, ValueRows};
use clew_model::Trace;
use clew_model::otlp::{round_weight, sender_weight, weight_from_trace_state};
use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{AttributeScope, ScopedField};
use clew_traceql::value::Static;

use super::trace_view::{SpanRef, TraceView, span_values};

/// Where spans say what they stand for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SampleWeightSource {
    attribute: Option<Arc<str>>,
}

/// What rows stand for.
#[derive(Debug, Default)]
pub(crate) struct SampleWeights {
    /// One for each row; empty if each stands for itself alone.
    pub(crate) weights: Vec<f64>,
    /// The rows of which only their spans tell.
    pub(crate) unknown: RowSet,
}

impl SampleWeightSource {
    /// They may say it in an attribute of that name; in none if the name is empty.
    pub fn with_attribute(attribute: &str) -> SampleWeightSource {
        SampleWeightSource { attribute: (!attribute.is_empty()).then(|| Arc::from(attribute)) }
    }

    pub(crate) fn attribute(&self) -> Option<&str> {
        self.attribute.as_deref()
    }

    /// How many traces a whole one stands for; one if it is damaged.
    pub fn weight_from_spans(&self, trace: &Trace) -> u64 {
        TraceView::new(trace).map_or(1, |trace| self.trace_weight(&trace))
    }

    /// The same for a parsed one: as many as the span that was sampled least.
    pub(crate) fn trace_weight(&self, trace: &TraceView<'_>) -> u64 {
        let spans = (0..trace.spans().len()).filter_map(|at| span_values(trace, at));
        min_weight(spans.map(|span| self.span_weight(&span)))
    }

    pub(crate) fn span_weight(&self, span: &SpanRef<'_, '_>) -> f64 {
        let value = self.attribute().and_then(|name| span.attribute(AttributeScope::Span, name));
        let weight = match value.as_ref().and_then(number) {
            Some(weight) => sender_weight(weight),
            None => weight_from_trace_state(span.span().trace_state),
        };
        weight.unwrap_or(1.0)
    }

    /// What rows, which ascend, stand for.
    pub(crate) fn row_weights(
        &self,
        columns: &dyn RowColumns,
        rows: &[u32],
    ) -> Result<SampleWeights, BlockError> {
        if rows.is_empty() || !columns.has_sender_weights(self.attribute()) {
            return Ok(SampleWeights::default());
        }
        let within = RowSet::from_ascending(rows);
        let mut weights = vec![1.0; rows.len()];
        let mut put = |weight: f64, of: ValueRows<'_>| {
            of.for_each(|row| {
                if let Ok(at) = rows.binary_search(&row) {
                    weights[at] = weight;
                }
            });
        };
        columns.sender_weights(Some(&within), &mut |value, of| {
            put(number(value).and_then(sender_weight).unwrap_or(1.0), of);
        })?;
        let mut unknown = RowSet::new();
        if let Some(name) = &self.attribute {
            let field = ScopedField::Attribute(AttributeScope::Span, Arc::clone(name));
            unknown = columns.values(&field, Some(&within), &mut |value, of| {
                if let Some(weight) = number(value) {
                    put(sender_weight(weight).unwrap_or(1.0), of);
                }
            })?;
        }
        Ok(SampleWeights { weights, unknown })
    }

    /// How many traces each of the given ones stands for; empty if each stands for itself alone.
    pub(crate) fn trace_weights(
        &self,
        columns: &dyn RowColumns,
        traces: impl IntoIterator<Item = Vec<u32>>,
    ) -> Result<Vec<u64>, BlockError> {
        if !columns.has_sender_weights(self.attribute()) {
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

/// The least of some weights as a whole number.
fn min_weight(weights: impl Iterator<Item = f64>) -> u64 {
    let least = weights.fold(f64::INFINITY, f64::min);
    // The nearest one, as nobody adds these up.
    if least.is_finite() { round_weight(least.round(), 0) } else { 1 }
}

#[allow(clippy::cast_precision_loss, reason = "a weight that large is cut")]
fn number(value: &Static) -> Option<f64> {
    match value {
        Static::Int(value) => Some(*value as f64),
        Static::Float(value) => value.is_finite().then_some(*value),
        _ => None,
    }
}
