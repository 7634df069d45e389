//! The field whose values are requested, and its values on a span.

use std::sync::Arc;

use clew_model::Trace;
use clew_traceql::FieldRef;
use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{Intrinsic, ScopedField};
use clew_traceql::value::Static;

use crate::QueryError;
use crate::eval::trace_view::{SpanRef, TraceView, to_static};
use crate::search::trace_match::span_refs;

/// A field as the user wrote it. `.a` stands for the attribute of the span and of the resource.
#[derive(Debug, Clone, PartialEq)]
pub struct TagField(pub(super) FieldRef);

impl TagField {
    /// Parses an attribute or intrinsic in TraceQL syntax.
    ///
    /// # Errors
    /// [`QueryError::BadRequest`] if it is something else.
    pub fn parse(tag: &str) -> Result<TagField, QueryError> {
        let field = clew_traceql::parse_field(tag);
        field.map(TagField).map_err(|error| QueryError::bad_request("tagName", error.to_string()))
    }

    /// The fields to look up. For `parent.a`, these are fields of the parent span.
    pub fn fields(&self) -> Vec<ScopedField> {
        match &self.0 {
            FieldRef::Attribute { scope, name, .. } => {
                let own = FieldRef::Attribute { parent: false, scope: *scope, name: name.clone() };
                own.fields().into_vec()
            }
            FieldRef::AnySpan(name) => FieldRef::attribute(None, name).fields().into_vec(),
            other => other.fields().into_vec(),
        }
    }

    pub fn is_event(&self) -> bool {
        self.0.is_event()
    }

    /// Whether it makes sense to list values. It does not for durations, IDs and positions in the
    /// tree.
    pub fn has_values(&self) -> bool {
        match &self.0 {
            FieldRef::Attribute { .. } | FieldRef::AnySpan(_) => true,
            // The root asks a metrics query for these.
            FieldRef::Parent | FieldRef::Function(_) | FieldRef::ModelCall(_) => false,
            FieldRef::Intrinsic { intrinsic, .. } => matches!(
                intrinsic,
                Intrinsic::Name
                    | Intrinsic::Status
                    | Intrinsic::StatusMessage
                    | Intrinsic::Kind
                    | Intrinsic::RootName
                    | Intrinsic::RootService
                    | Intrinsic::EventName
                    | Intrinsic::InstrumentationName
                    | Intrinsic::InstrumentationVersion
            ),
        }
    }
}

/// Passes every scalar value of the field on a span to `take`.
pub(crate) fn visit_values(
    span: &SpanRef<'_, '_>,
    field: &ScopedField,
    take: &mut dyn FnMut(Static),
) {
    match field {
        ScopedField::Attribute(scope, name) => span.each_attribute(*scope, &mut |pair| {
            if pair.key == &**name {
                // A damaged value is not suggested.
                match to_static(&pair.value) {
                    Ok(Some(Static::Array(elements))) => elements.into_iter().for_each(&mut *take),
                    Ok(Some(scalar)) => take(scalar),
                    Ok(None) | Err(_) => {}
                }
            }
        }),
        ScopedField::Intrinsic(Intrinsic::EventName) => {
            span.events().iter().for_each(|event| take(Static::String(Arc::from(event.name))));
        }
        ScopedField::Intrinsic(intrinsic) => {
            span.intrinsic(*intrinsic).into_iter().for_each(take);
        }
    }
}

/// The values of a field in a trace with one span, for values that are too long for an index.
pub(crate) fn collect_long_values(trace: &Trace, field: &ScopedField, values: &mut Vec<Static>) {
    // There is nothing to suggest from damaged bytes. They are reported when the trace is read.
    if let Ok(view) = TraceView::new(trace) {
        for span in span_refs(&view) {
            visit_values(&span, field, &mut |value| values.push(value));
        }
    }
}
