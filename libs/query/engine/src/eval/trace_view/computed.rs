//! The values from which computed fields are made.

use clew_model::otlp::AnyValueView;
use clew_model::otlp::plain_json::format_value;
use clew_proto::common::v1::any_value::Value;
use clew_proto::common::v1::{AnyValue, ArrayValue};
use clew_traceql::eval::{EventLinkCursor, SpanExpression};
use clew_traceql::{AttributeScope, FieldExpr, FieldRef, ModelCallField, SpanValues, Static};

use super::SpanRef;
use super::model_calls::find_model_calls;
use crate::search::trace_match::to_any_value;

impl<'a> SpanRef<'_, 'a> {
    /// The value of a computed field in a result: for events and links, that of the `matched` one, or
    /// else of the first that has one.
    pub(crate) fn shown_computed(
        &self,
        field: &FieldRef,
        matched: EventLinkCursor,
    ) -> Option<AnyValue> {
        match SpanExpression::new(&FieldExpr::Field(field.clone())).value(self, matched).ok()? {
            Static::Nil => None,
            Static::Array(all) => {
                let values = all.iter().map(to_any_value).collect();
                Some(AnyValue { value: Some(Value::ArrayValue(ArrayValue { values })) })
            }
            scalar => Some(to_any_value(&scalar)),
        }
    }

    /// The value of a field as functions get it: with maps and arrays as JSON text.
    pub(super) fn argument(&self, field: &FieldRef, cursor: EventLinkCursor) -> Option<Static> {
        let value = match field {
            FieldRef::Attribute { parent: false, scope, name } => {
                self.sent_value(*scope, name, cursor)
            }
            FieldRef::Attribute { scope, name, .. } => {
                self.parent()?.sent_value(*scope, name, cursor)
            }
            FieldRef::AnySpan(name) => {
                let value = |span: &SpanRef<'_, 'a>| span.sent_value(None, name, cursor);
                value(&self.nearest(&self.view.nearest_with_maps, name, |of| value(of).is_some())?)
            }
            &FieldRef::Intrinsic { intrinsic, .. } => {
                return self
                    .intrinsic(intrinsic)
                    .or_else(|| self.event_intrinsic(cursor.event?, intrinsic))
                    .or_else(|| self.link_intrinsic(cursor.link?, intrinsic));
            }
            FieldRef::ModelCall(field) => return self.model_call_value(*field),
            FieldRef::Parent | FieldRef::Function(_) => None,
        }?;
        let as_text = || Some(Static::string(&self.view.record_damage(format_value(value))?));
        Static::from_scalar(&value).or_else(as_text)
    }

    fn sent_value(
        &self,
        scope: Option<AttributeScope>,
        name: &str,
        cursor: EventLinkCursor,
    ) -> Option<AnyValueView<'a>> {
        let pair = |scope| match scope {
            AttributeScope::Event => {
                self.view.first(self.events().get(cursor.event?)?.attributes(), name)
            }
            AttributeScope::Link => {
                self.view.first(self.links().get(cursor.link?)?.attributes(), name)
            }
            _ => self.raw_attribute(scope, name, cursor),
        };
        let mut values = AttributeScope::expand(scope).filter_map(pair).map(|pair| pair.value);
        values.find(|value| !matches!(value, AnyValueView::Empty | AnyValueView::Bytes(_)))
    }

    fn model_call_value(&self, field: ModelCallField) -> Option<Static> {
        let call =
            self.view.model_calls.get_or_init(|| find_model_calls(self.view)).get(&self.at)?;
        match field {
            ModelCallField::InputTokens => Some(Static::Int(call.input_tokens)),
            ModelCallField::OutputTokens => Some(Static::Int(call.output_tokens)),
            ModelCallField::Tokens => Some(Static::Int(call.tokens)),
            ModelCallField::Cost => call.cost.map(Static::Float),
            ModelCallField::Model => call.model.map(Static::string),
        }
    }
}
