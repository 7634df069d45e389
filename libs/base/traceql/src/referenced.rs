//! Collects the fields that a query refers to. A search response shows them on every matched span.

use clew_model::semconv::genai;

use crate::ast::{
    Aggregate, FieldExpr, MetricsFunction, Pipeline, PipelineStage, Query, QueryBody, ScalarExpr,
    SpansetExpr,
};
use crate::field::{AttributeScope, FieldRef, Intrinsic, ModelCallField, WILDCARD};

/// The fields a query mentions or selects, each once, in the order of their first mention. Two
/// spellings of one intrinsic are one field; `.a` and `span.a` are two.
pub fn referenced_fields(query: &Query) -> Vec<FieldRef> {
    ReferencedFields::from_query(query).fields
}

/// A place in which a query names fields.
#[derive(Debug, Clone, Copy)]
pub enum QueryPart<'a> {
    Filter(&'a FieldExpr),
    /// The operand of `by()` or of an aggregate.
    Value(&'a FieldExpr),
    /// A field that is selected, measured, or that series are grouped by.
    Field(&'a FieldRef),
}

impl Query {
    /// Its parts, in the order of the text.
    pub fn parts(&self) -> Vec<QueryPart<'_>> {
        let mut parts = Vec::new();
        match &self.body {
            QueryBody::Search(pipeline) => add_pipeline(pipeline, &mut parts),
            QueryBody::Metrics(expr) => {
                for query in expr.queries() {
                    add_pipeline(&query.pipeline, &mut parts);
                    if let MetricsFunction::Compare { selection, .. } = &query.function {
                        parts.push(QueryPart::Filter(selection));
                    }
                    parts.extend(
                        query.function.field().into_iter().chain(&query.by).map(QueryPart::Field),
                    );
                }
            }
        }
        parts
    }

    /// The fields that it reads or shows, as [`FieldExpr::fields`] lists them.
    pub fn fields(&self) -> Vec<FieldRef> {
        ReferencedFields::from_query(self).with_phrase_fields()
    }

    /// Advice for a sum that it has, if that may count the usage of a language model twice.
    pub fn double_count_hint(&self) -> Option<String> {
        let is_summed = |field: &FieldRef| self.to_string().contains(&format!("sum({field})"));
        self.fields().iter().find_map(|of| of.double_count_hint("sum").filter(|_| is_summed(of)))
    }

    /// Whether its result can depend on events, and so on log records.
    pub fn reads_events(&self) -> bool {
        let found = ReferencedFields::from_query(self);
        found.has_phrase || found.fields.iter().any(FieldRef::is_event)
    }
}

impl FieldRef {
    /// Advice for the function `sum` of this field, if several spans may have the same amount in it.
    pub fn double_count_hint(&self, sum: &str) -> Option<String> {
        let FieldRef::Attribute { name, .. } = self else { return None };
        let tables = [
            (genai::INPUT_TOKENS, ModelCallField::InputTokens),
            (genai::OUTPUT_TOKENS, ModelCallField::OutputTokens),
            (genai::TOTAL_TOKENS, ModelCallField::Tokens),
            (genai::COST, ModelCallField::Cost),
        ];
        let once = tables.iter().find(|(names, _)| names.contains(&&**name))?.1.as_str();
        Some(format!(
            "This adds up all spans, so a call that both an agent and a proxy report counts twice. \
             `{sum}({once})` counts each call once."
        ))
    }

    /// Whether a span has one value per event.
    pub fn is_event(&self) -> bool {
        self.fields().iter().any(crate::ScopedField::is_event)
    }
}

impl FieldExpr {
    /// Whether the expression has a field such as `any.name`.
    pub fn reads_any_span(&self) -> bool {
        self.fields().iter().any(FieldRef::is_any_span)
    }

    /// The fields the expression reads, each once, in the order of their first mention. The
    /// attributes that a wildcard or a phrase reads appear as the name `*` in their scope.
    pub fn fields(&self) -> Vec<FieldRef> {
        let mut found = ReferencedFields::default();
        found.visit_expr(self);
        found.with_phrase_fields()
    }
}

#[derive(Default)]
struct ReferencedFields {
    fields: Vec<FieldRef>,
    seen: std::collections::HashSet<FieldRef>,
    has_phrase: bool,
}

impl ReferencedFields {
    fn from_query(query: &Query) -> ReferencedFields {
        let mut found = ReferencedFields::default();
        for part in query.parts() {
            match part {
                QueryPart::Filter(expr) | QueryPart::Value(expr) => found.visit_expr(expr),
                QueryPart::Field(field) => found.visit_field(field),
            }
        }
        found
    }

    fn with_phrase_fields(mut self) -> Vec<FieldRef> {
        if self.has_phrase {
            for intrinsic in [Intrinsic::Name, Intrinsic::StatusMessage, Intrinsic::EventName] {
                self.visit_field(&FieldRef::intrinsic(intrinsic));
            }
            for scope in AttributeScope::ALL {
                self.visit_field(&FieldRef::attribute(Some(scope), WILDCARD));
            }
        }
        self.fields
    }

    fn visit_field(&mut self, field: &FieldRef) {
        let canonical = match field {
            FieldRef::Intrinsic { intrinsic, .. } => FieldRef::intrinsic(*intrinsic),
            other => other.clone(),
        };
        if self.seen.insert(canonical) {
            self.fields.push(field.clone());
        }
    }

    fn visit_expr(&mut self, expr: &FieldExpr) {
        match expr {
            FieldExpr::Literal(_) => {}
            FieldExpr::Field(field) => self.visit_field(field),
            FieldExpr::Phrase(_) => self.has_phrase = true,
            FieldExpr::Wildcard(scope) => self.visit_field(&FieldRef::attribute(*scope, WILDCARD)),
            FieldExpr::Not(inner) | FieldExpr::Negate(inner) => self.visit_expr(inner),
            FieldExpr::Match { value, .. } => self.visit_expr(value),
            FieldExpr::Arithmetic { left, right, .. } | FieldExpr::Compare { left, right, .. } => {
                self.visit_expr(left);
                self.visit_expr(right);
            }
            FieldExpr::And(terms) | FieldExpr::Or(terms) => {
                terms.iter().for_each(|term| self.visit_expr(term));
            }
        }
    }
}

fn add_pipeline<'a>(pipeline: &'a Pipeline, parts: &mut Vec<QueryPart<'a>>) {
    for stage in &pipeline.stages {
        match stage {
            PipelineStage::Spanset(spansets) => add_spansets(spansets, parts),
            PipelineStage::Scalar(filter) => {
                add_scalar(&filter.left, parts);
                add_scalar(&filter.right, parts);
            }
            PipelineStage::By(expr) => parts.push(QueryPart::Value(expr)),
            PipelineStage::Coalesce => {}
            PipelineStage::Select(fields) => parts.extend(fields.iter().map(QueryPart::Field)),
        }
    }
}

fn add_spansets<'a>(spansets: &'a SpansetExpr, parts: &mut Vec<QueryPart<'a>>) {
    match spansets {
        SpansetExpr::Filter(filter) => parts.push(QueryPart::Filter(filter)),
        SpansetExpr::Pipeline(pipeline) => add_pipeline(pipeline, parts),
        SpansetExpr::Binary { left, right, .. } => {
            add_spansets(left, parts);
            add_spansets(right, parts);
        }
    }
}

fn add_scalar<'a>(scalar: &'a ScalarExpr, parts: &mut Vec<QueryPart<'a>>) {
    use Aggregate::{Avg, Max, Min, Sum};
    if let ScalarExpr::Pipeline(pipeline, _) = scalar {
        add_pipeline(pipeline, parts);
    }
    match scalar {
        ScalarExpr::Literal(_) => {}
        ScalarExpr::Aggregate(aggregate) | ScalarExpr::Pipeline(_, aggregate) => match aggregate {
            Aggregate::Count => {}
            Avg(expr) | Min(expr) | Max(expr) | Sum(expr) => parts.push(QueryPart::Value(expr)),
        },
        ScalarExpr::Arithmetic { left, right, .. } => {
            add_scalar(left, parts);
            add_scalar(right, parts);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field_names(text: &str) -> Vec<String> {
        let query = crate::parse(text).unwrap();
        referenced_fields(&query).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn fields_keep_their_spelling_and_order() {
        assert_eq!(
            field_names(
                "{ span.b = 1 && .a > duration && span:duration > 1s && .a } | select(name, .c)"
            ),
            ["span.b", ".a", "duration", "name", ".c"]
        );
        assert_eq!(field_names("{} | avg(span.x) > 1 | by(resource.y)"), ["span.x", "resource.y"]);
        assert_eq!(
            field_names("({ .a } | rate() by(.b)) / ({ .c } | max_over_time(.d))"),
            [".a", ".b", ".c", ".d"]
        );
        assert!(field_names("{}").is_empty());
    }

    #[test]
    fn fields_are_keyed_without_scope() {
        let keys: Vec<String> = referenced_fields(
            &crate::parse("{ resource.service.name != nil && span:id != nil && span:name != `` }")
                .unwrap(),
        )
        .iter()
        .map(|field| field.key().to_owned())
        .collect();
        assert_eq!(keys, ["service.name", "span:id", "name"]);
    }
}
