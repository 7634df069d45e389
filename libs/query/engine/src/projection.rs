//! A trace that has to be evaluated span by span is read with only the fields that the query names.
//! Blocks mostly have these in their columns and posting lists, and then read no page.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::AttributeSelection;
use clew_model::semconv::genai;
use clew_model::trace::SpanRecord;
use clew_model::{Trace, TraceId};
use clew_proto::query::v1 as message;
use clew_traceql::{AttributeScope, FieldRef, Intrinsic, WILDCARD};

use crate::eval::sample_weights::SampleWeightSource;

/// The fields that a query needs, beyond the IDs, times, kind, status, trace state and resource of
/// every span, and the name of the root.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Projection {
    /// The names of attributes, of spans or of events.
    pub(crate) attributes: Vec<Arc<str>>,
    /// The names of all spans.
    pub(crate) names: bool,
    /// Status messages, events, links or instrumentation scopes, which only pages have.
    pub(crate) page_fields: bool,
}

impl Projection {
    /// `None` if a phrase or a wildcard needs all attributes.
    pub(crate) fn new(
        fields: &[FieldRef],
        weights: &SampleWeightSource,
    ) -> Option<Arc<Projection>> {
        let mut projection = Projection::default();
        projection.attributes.extend(weights.attribute().map(Arc::from));
        for field in fields {
            match field.innermost() {
                FieldRef::Attribute { name, .. } if **name == *WILDCARD => return None,
                FieldRef::Attribute { scope: Some(AttributeScope::Resource), .. }
                | FieldRef::Parent
                | FieldRef::Function(_) => {}
                FieldRef::ModelCall(_) => {
                    projection.attributes.extend(genai::attributes().map(Arc::from))
                }
                FieldRef::Attribute { scope: None | Some(AttributeScope::Span), name, .. }
                | FieldRef::AnySpan(name) => {
                    projection.attributes.push(Arc::clone(name));
                }
                FieldRef::Attribute { name, .. } => {
                    projection.attributes.push(Arc::clone(name));
                    projection.page_fields = true;
                }
                FieldRef::Intrinsic { intrinsic, .. } => {
                    projection.names |= *intrinsic == Intrinsic::Name;
                    projection.page_fields |= is_page_field(*intrinsic);
                }
            }
        }
        projection.attributes.sort_unstable();
        projection.attributes.dedup();
        Some(Arc::new(projection))
    }

    /// The same fields, for traces that the index has already failed to decide.
    pub(crate) fn with_pages(&self) -> Arc<Projection> {
        Arc::new(Projection { page_fields: true, ..self.clone() })
    }

    pub(crate) fn attribute_selection(&self) -> AttributeSelection<'_> {
        AttributeSelection::Named(&self.attributes)
    }

    pub fn encode(&self) -> message::Projection {
        let attributes = self.attributes.iter().map(|name| name.to_string()).collect();
        message::Projection { attributes, names: self.names, page_fields: self.page_fields }
    }

    pub(crate) fn decode(message: &message::Projection) -> Projection {
        let attributes = message.attributes.iter().map(|name| Arc::from(&**name)).collect();
        Projection { attributes, names: message.names, page_fields: message.page_fields }
    }
}

const fn is_page_field(intrinsic: Intrinsic) -> bool {
    matches!(
        intrinsic,
        Intrinsic::StatusMessage
            | Intrinsic::EventName
            | Intrinsic::EventTimeSinceStart
            | Intrinsic::LinkTraceId
            | Intrinsic::LinkSpanId
            | Intrinsic::InstrumentationName
            | Intrinsic::InstrumentationVersion
    )
}

/// Merges projected fragments into whole traces, in ascending order of their IDs. Also returns the
/// traces that need all their fields instead: they have different spans with the same ID, or
/// several roots.
pub fn merge_projections(fragments: Vec<Trace>) -> (Vec<Trace>, Vec<TraceId>) {
    let mut by_id: BTreeMap<TraceId, Vec<SpanRecord>> = BTreeMap::new();
    for Trace { id, mut spans } in fragments {
        by_id.entry(id).and_modify(|known| known.append(&mut spans)).or_insert(spans);
    }
    let (mut traces, mut conflicting) = (Vec::with_capacity(by_id.len()), Vec::new());
    for (id, spans) in by_id {
        match Trace::merge_projected(id, spans) {
            Some(trace) => traces.push(trace),
            None => conflicting.push(id),
        }
    }
    (traces, conflicting)
}
