//! Collects the fields that a query refers to. A search response shows them on every matched span.

use crate::ast::{
    Aggregate, FieldExpr, MetricsExpr, MetricsFunction, MetricsQuery, Pipeline, PipelineStage,
    Query, QueryBody, ScalarExpr, SpansetExpr,
};
use crate::field::{AttributeScope, FieldRef, Intrinsic, WILDCARD};

/// The fields a query mentions or selects, each once, in the order of their first mention. Two
/// spellings of one intrinsic are one field; `.a` and `span.a` are two.
pub fn referenced_fields(query: &Query) -> Vec<FieldRef> {
    ReferencedFields::from_query(query).fields
}

impl Query {
    /// The fields that it reads or shows, as [`FieldExpr::fields`] lists them.
    pub fn fields(&self) -> Vec<FieldRef> {
        ReferencedFields::from_query(self).with_phrase_fields()
    }

    /// Whether its result can depend on events, and so on log records.
    pub fn reads_events(&self) -> bool {
        let found = ReferencedFields::from_query(self);
        found.has_phrase || found.fields.iter().any(FieldRef::is_event)
    }
}

impl FieldRef {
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
        match &query.body {
            QueryBody::Search(pipeline) => found.visit_pipeline(pipeline),
            QueryBody::Metrics(metrics) => found.visit_metrics(metrics),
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

    fn visit_pipeline(&mut self, pipeline: &Pipeline) {
        for stage in &pipeline.stages {
            match stage {
                PipelineStage::Spanset(spanset) => self.visit_spanset(spanset),
                PipelineStage::Scalar(filter) => {
                    self.visit_scalar(&filter.left);
                    self.visit_scalar(&filter.right);
                }
                PipelineStage::By(expr) => self.visit_expr(expr),
                PipelineStage::Coalesce => {}
                PipelineStage::Select(fields) => {
                    fields.iter().for_each(|field| self.visit_field(field))
                }
            }
        }
    }

    fn visit_spanset(&mut self, spanset: &SpansetExpr) {
        match spanset {
            SpansetExpr::Filter(filter) => self.visit_expr(filter),
            SpansetExpr::Pipeline(pipeline) => self.visit_pipeline(pipeline),
            SpansetExpr::Binary { left, right, .. } => {
                self.visit_spanset(left);
                self.visit_spanset(right);
            }
        }
    }

    fn visit_scalar(&mut self, scalar: &ScalarExpr) {
        match scalar {
            ScalarExpr::Literal(_) => {}
            ScalarExpr::Aggregate(aggregate) => self.visit_aggregate(aggregate),
            ScalarExpr::Pipeline(pipeline, aggregate) => {
                self.visit_pipeline(pipeline);
                self.visit_aggregate(aggregate);
            }
            ScalarExpr::Arithmetic { left, right, .. } => {
                self.visit_scalar(left);
                self.visit_scalar(right);
            }
        }
    }

    fn visit_aggregate(&mut self, aggregate: &Aggregate) {
        match aggregate {
            Aggregate::Count => {}
            Aggregate::Avg(expr)
            | Aggregate::Min(expr)
            | Aggregate::Max(expr)
            | Aggregate::Sum(expr) => self.visit_expr(expr),
        }
    }

    fn visit_metrics(&mut self, metrics: &MetricsExpr) {
        match metrics {
            MetricsExpr::Query(query) => self.visit_metrics_query(query),
            MetricsExpr::Number(_) => {}
            MetricsExpr::Arithmetic { left, right, .. } => {
                self.visit_metrics(left);
                self.visit_metrics(right);
            }
            MetricsExpr::Rank { input, .. }
            | MetricsExpr::Threshold { input, .. }
            | MetricsExpr::Count { input } => {
                self.visit_metrics(input);
            }
        }
    }

    fn visit_metrics_query(&mut self, query: &MetricsQuery) {
        self.visit_pipeline(&query.pipeline);
        if let Some(field) = query.function.field() {
            self.visit_field(field);
        }
        if let MetricsFunction::Compare { selection, .. } = &query.function {
            self.visit_expr(selection);
        }
        query.by.iter().for_each(|field| self.visit_field(field));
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
