//! A sorted set of attribute values, of limited size.

use std::sync::Arc;

use async_trait::async_trait;
use clew_proto::query::v1::tag_values_response::Value as ValueMessage;
use clew_proto::query::v1::{Inspected, TagValuesResponse};
use clew_traceql::FieldRef;
use clew_traceql::plan::ScopedField;
use clew_traceql::value::Static;

use super::bounded::{BoundedSet, SizedEntry};
use super::collect::TagCollector;
use super::{TagField, visit_values};
use crate::QueryError;
use crate::engine::{QueryLimits, add_inspected};
use crate::eval::trace_view::SpanRef;
use crate::select::candidates::TraceSelection;
use crate::source::SpanSource;

/// A value in a response. Sorted by type, and numbers by value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum TypedTagValue {
    Keyword(String),
    String(String),
    Int(i64),
    Float(OrderedFloat),
    Bool(bool),
}

/// A double in the total order of IEEE 754.
#[derive(Debug, Clone, Copy)]
struct OrderedFloat(f64);

impl PartialEq for OrderedFloat {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for OrderedFloat {}

impl PartialOrd for OrderedFloat {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for OrderedFloat {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl TypedTagValue {
    fn from_static(value: &Static) -> Option<TypedTagValue> {
        match value {
            Static::String(text) => Some(TypedTagValue::String(text.to_string())),
            Static::Int(number) => Some(TypedTagValue::Int(*number)),
            Static::Float(number) => TypedTagValue::float(*number),
            Static::Bool(truth) => Some(TypedTagValue::Bool(*truth)),
            Static::Status(word) => Some(TypedTagValue::Keyword(word.as_str().to_owned())),
            Static::Kind(word) => Some(TypedTagValue::Keyword(word.as_str().to_owned())),
            Static::Nil | Static::Duration(_) | Static::Array(_) => None,
        }
    }

    /// Infinities and NaN cannot be written in a query, so they are not suggested. As in the index,
    /// 0 and -0 are the same value.
    fn float(number: f64) -> Option<TypedTagValue> {
        number.is_finite().then_some(TypedTagValue::Float(OrderedFloat(number + 0.0)))
    }

    fn from_message(message: ValueMessage) -> Option<TypedTagValue> {
        let ValueMessage { r#type, value } = message;
        let typed = match r#type.as_str() {
            "keyword" => return Some(TypedTagValue::Keyword(value)),
            "int" => value.parse().ok().map(TypedTagValue::Int),
            "float" => match value.parse() {
                Ok(number) => return TypedTagValue::float(number),
                Err(_) => None,
            },
            "bool" => value.parse().ok().map(TypedTagValue::Bool),
            _ => None,
        };
        Some(typed.unwrap_or(TypedTagValue::String(value)))
    }

    fn into_message(self) -> ValueMessage {
        let (r#type, value) = match self {
            TypedTagValue::Keyword(word) => ("keyword", word),
            TypedTagValue::String(text) => ("string", text),
            TypedTagValue::Int(number) => ("int", number.to_string()),
            TypedTagValue::Float(OrderedFloat(number)) => ("float", float_text(number)),
            TypedTagValue::Bool(truth) => ("bool", truth.to_string()),
        };
        ValueMessage { r#type: r#type.to_owned(), value }
    }
}

/// Formats a double as Tempo does, and as a valid TraceQL literal: Go's shortest form, with a
/// decimal point or an exponent.
fn float_text(number: f64) -> String {
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    match exponent.parse::<i32>() {
        Ok(exponent) if !(-4..6).contains(&exponent) => format!("{digits}e{exponent:+03}"),
        _ => format!("{number:?}"),
    }
}

impl SizedEntry for TypedTagValue {
    fn bytes(&self) -> u64 {
        match self {
            TypedTagValue::Keyword(text) | TypedTagValue::String(text) => text.len() as u64,
            TypedTagValue::Int(_) | TypedTagValue::Float(_) => 8,
            TypedTagValue::Bool(_) => 1,
        }
    }
}

/// The first values of a field that fit.
#[derive(Debug, Clone)]
pub(super) struct TagValueSet {
    /// The field, or `None` when responses are merged.
    field: Option<TagField>,
    scoped_fields: Arc<[ScopedField]>,
    /// Requested number of values, or 0 for all.
    limit: u32,
    values: BoundedSet<TypedTagValue>,
}

impl TagValueSet {
    pub(super) fn new(
        field: Option<TagField>,
        limit: u32,
        bytes_max: u64,
        limits: &QueryLimits,
    ) -> TagValueSet {
        let bytes_max = if bytes_max == 0 { limits.tags_bytes_max } else { bytes_max };
        let values = BoundedSet::new(limits.tags_max(limit), bytes_max);
        let scoped_fields = field.as_ref().map(TagField::fields).unwrap_or_default().into();
        TagValueSet { field, scoped_fields, limit, values }
    }

    pub(super) fn insert(&mut self, value: &Static) {
        // Intrinsics always exist, so an empty one has no meaning.
        let of_intrinsic = matches!(*self.scoped_fields, [ScopedField::Intrinsic(_)]);
        if of_intrinsic && matches!(value, Static::String(text) if text.is_empty()) {
            return;
        }
        if let Some(value) = TypedTagValue::from_static(value) {
            self.values.insert(value);
        }
    }

    pub(super) fn into_response(self, inspected: Inspected) -> TagValuesResponse {
        TagValuesResponse {
            cut: self.values.is_truncated(self.limit),
            values: self.values.into_members().map(TypedTagValue::into_message).collect(),
            inspected: Some(inspected),
            ..TagValuesResponse::default()
        }
    }
}

#[async_trait]
impl TagCollector for TagValueSet {
    async fn add_from_index(
        &mut self,
        source: &dyn SpanSource,
        within: Option<&Arc<TraceSelection>>,
    ) -> Result<bool, QueryError> {
        let Some(field) = &self.field else { return Ok(true) };
        let Some(found) = source.tag_values(field, within).await? else { return Ok(false) };
        found.iter().for_each(|value| self.insert(value));
        Ok(true)
    }

    fn add_span(&mut self, span: &SpanRef<'_, '_>) {
        let scoped_fields = Arc::clone(&self.scoped_fields);
        let other_span = match self.field.as_ref().map(|field| &field.0) {
            Some(FieldRef::AnySpan(name)) => Some(span.nearest_with(name)),
            Some(field) if field.is_parent() => Some(span.parent()),
            _ => None,
        };
        let mut collect = |span: &SpanRef<'_, '_>| {
            scoped_fields
                .iter()
                .for_each(|field| visit_values(span, field, &mut |value| self.insert(&value)));
        };
        match other_span {
            Some(other) => other.iter().for_each(collect),
            None => collect(span),
        }
    }

    fn empty_clone(&self) -> TagValueSet {
        TagValueSet {
            field: self.field.clone(),
            scoped_fields: Arc::clone(&self.scoped_fields),
            limit: self.limit,
            values: self.values.empty_clone(),
        }
    }

    fn merge_from(&mut self, other: TagValueSet) {
        self.values.merge(other.values);
    }
}

/// Merges and sorts the values of all responses, with at most `limit` values and `bytes_max` bytes.
/// Zero stands for the default.
pub fn merge_tag_values(
    responses: impl IntoIterator<Item = TagValuesResponse>,
    limit: u32,
    bytes_max: u64,
) -> TagValuesResponse {
    let mut merged = TagValueSet::new(None, limit, bytes_max, &QueryLimits::default());
    let (mut inspected, mut cut) = (Inspected::default(), false);
    for response in responses {
        cut |= response.cut;
        response
            .values
            .into_iter()
            .filter_map(TypedTagValue::from_message)
            .for_each(|value| merged.values.insert(value));
        if let Some(part) = &response.inspected {
            add_inspected(&mut inspected, part);
        }
    }
    let merged = merged.into_response(inspected);
    TagValuesResponse { cut: cut || merged.cut, ..merged }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn doubles_are_written_as_go_writes_them() {
        for (number, text) in [
            (0.0, "0.0"),
            (5.0, "5.0"),
            (-500.5, "-500.5"),
            (123_456.5, "123456.5"),
            (1e6, "1e+06"),
            (1_234_567.5, "1.2345675e+06"),
            (9_223_372_036_854_775_808.0, "9.223372036854776e+18"),
            (1e300, "1e+300"),
            (0.0001, "0.0001"),
            (0.000_012, "1.2e-05"),
            (f64::MIN_POSITIVE, "2.2250738585072014e-308"),
        ] {
            assert_eq!(float_text(number), text);
        }
    }

    fn suggested(value: Static) -> Option<ValueMessage> {
        TypedTagValue::from_static(&value).map(TypedTagValue::into_message)
    }

    #[test]
    fn non_finite_floats_are_not_suggested() {
        for number in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            assert_eq!(suggested(Static::Float(number)), None);
            let message = ValueMessage { r#type: "float".to_owned(), value: number.to_string() };
            assert_eq!(TypedTagValue::from_message(message), None);
        }
    }

    proptest! {
        #[test]
        fn a_suggested_number_is_a_literal_that_finds_its_span(
            value in prop_oneof![
                any::<f64>().prop_map(Static::Float),
                (-400i32..400).prop_map(|exponent| Static::Float(10f64.powi(exponent))),
                any::<i64>().prop_map(Static::Int),
                prop::sample::select(vec![i64::MIN, i64::MAX]).prop_map(Static::Int),
            ],
        ) {
            let Some(message) = suggested(value.clone()) else { return Ok(()) };
            let query = format!("{{ span.a = {} }}", message.value);
            let parsed = clew_traceql::parse(&query);
            prop_assert!(parsed.is_ok(), "{query}: {parsed:?}");
            let filter = clew_traceql::tag_filter(&query).unwrap();
            let clew_traceql::FieldExpr::Compare { right, .. } = filter else {
                return Err(TestCaseError::fail("no comparison"));
            };
            let clew_traceql::FieldExpr::Literal(literal) = *right else {
                return Err(TestCaseError::fail("no literal"));
            };
            let finds = clew_traceql::compare(clew_traceql::CompareOp::Eq, &value, &literal);
            prop_assert_eq!(finds, Some(true), "{}", query);
            prop_assert_eq!(TypedTagValue::from_message(message), TypedTagValue::from_static(&value));
        }
    }
}
