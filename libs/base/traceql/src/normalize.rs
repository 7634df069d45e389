//! Rewrites the filters of a query to a normal form, so that equivalent spellings get the same plan
//! and the same cache key.
//!
//! Every rule keeps the set of matching spans. Most of the obvious ones do not, because a comparison
//! is false if its attribute is absent or has another type, and holds for an array if it holds for
//! any element. So `!(a = 1)` only becomes `a != 1` for a field of which every span has one value.

mod pattern;

use self::pattern::PatternClass;
use crate::ast::{
    FieldExpr, MetricsExpr, MetricsFunction, Pipeline, PipelineStage, Query, QueryBody, SpansetExpr,
};
use crate::eval::{Predicate, ValueExpr, compile_predicate, compile_value};
use crate::field::{FieldRef, Intrinsic, ScopedField};
use crate::pattern::RegexPattern;
use crate::value::{CompareOp, Static, compare_any};

impl Query {
    /// The same query with its filters in [normal form](FieldExpr::normalized). They keep their
    /// positions, but may name fewer fields.
    #[must_use]
    pub fn normalized(&self) -> Query {
        let mut query = self.clone();
        match &mut query.body {
            QueryBody::Search(pipeline) => normalize_pipeline(pipeline),
            QueryBody::Metrics(expr) => normalize_metrics(expr),
        }
        query
    }
}

impl Pipeline {
    /// See [`Query::normalized`].
    #[must_use]
    pub fn normalized(&self) -> Pipeline {
        let mut pipeline = self.clone();
        normalize_pipeline(&mut pipeline);
        pipeline
    }
}

impl FieldExpr {
    /// A filter that matches the same spans. Constants are folded, negations are as far inside as
    /// possible, patterns that match everything or a short list are comparisons, and the terms of
    /// `&&` and `||` are sorted and distinct.
    #[must_use]
    pub fn normalized(&self) -> FieldExpr {
        // The meaning of conditions on `any.name` depends on how they are grouped.
        if self.reads_any_span() { self.clone() } else { normalize(self) }
    }

    /// Whether its value is true or false on every span, unlike that of an attribute. Only then does
    /// `!` match all other spans.
    pub fn is_condition(&self) -> bool {
        match self {
            FieldExpr::Not(inner) => inner.is_condition(),
            FieldExpr::Literal(value) => matches!(value, Static::Bool(_)),
            FieldExpr::Phrase(_)
            | FieldExpr::Compare { .. }
            | FieldExpr::Match { .. }
            | FieldExpr::And(_)
            | FieldExpr::Or(_) => true,
            FieldExpr::Field(_)
            | FieldExpr::Wildcard(_)
            | FieldExpr::Negate(_)
            | FieldExpr::Arithmetic { .. } => false,
        }
    }

    /// Whether it is the normal form of the test for root spans, `nestedSetParent < 0`.
    pub fn is_root_test(&self) -> bool {
        *self == root_test()
    }
}

fn normalize_metrics(expr: &mut MetricsExpr) {
    match expr {
        MetricsExpr::Query(query) => {
            normalize_pipeline(&mut query.pipeline);
            if let MetricsFunction::Compare { selection, .. } = &mut query.function {
                *selection = selection.normalized();
            }
        }
        MetricsExpr::Number(_) => {}
        MetricsExpr::Arithmetic { left, right, .. } => {
            normalize_metrics(left);
            normalize_metrics(right);
        }
        MetricsExpr::Rank { input, .. }
        | MetricsExpr::Threshold { input, .. }
        | MetricsExpr::Count { input } => normalize_metrics(input),
    }
}

fn normalize_pipeline(pipeline: &mut Pipeline) {
    for stage in &mut pipeline.stages {
        // The text of an aggregate is its name in the results, so its filters stay as they were written.
        if let PipelineStage::Spanset(spansets) = stage {
            normalize_spansets(spansets);
        }
    }
}

fn normalize_spansets(spansets: &mut SpansetExpr) {
    match spansets {
        SpansetExpr::Filter(filter) => *filter = filter.normalized(),
        SpansetExpr::Pipeline(pipeline) => normalize_pipeline(pipeline),
        SpansetExpr::Binary { left, right, .. } => {
            normalize_spansets(left);
            normalize_spansets(right);
        }
    }
}

fn normalize(filter: &FieldExpr) -> FieldExpr {
    let term = match filter {
        FieldExpr::And(terms) => return junction(terms.iter().map(normalize), true),
        FieldExpr::Or(terms) => return junction(terms.iter().map(normalize), false),
        FieldExpr::Not(inner) => match &**inner {
            FieldExpr::Not(twice) => return normalize(twice),
            inner if inner.is_condition() => match normalize(inner) {
                // `!.a` would only hold if the attribute is false, and not if it is absent.
                normal if !normal.is_condition() => filter.clone(),
                normal => return negate(normal),
            },
            _ => filter.clone(),
        },
        FieldExpr::Compare { op, left, right } => comparison(*op, operand(left), operand(right)),
        FieldExpr::Match { negated, value, pattern } => match operand(value) {
            FieldExpr::Field(field) => pattern_test(field, *negated, pattern),
            _ => filter.clone(),
        },
        _ => filter.clone(),
    };
    match compile_predicate(&term) {
        Predicate::Const(value) => constant(value),
        _ => term,
    }
}

const fn constant(value: bool) -> FieldExpr {
    FieldExpr::Literal(Static::Bool(value))
}

/// All or any of some terms in normal form.
fn junction(terms: impl Iterator<Item = FieldExpr>, all: bool) -> FieldExpr {
    let mut flat = Vec::new();
    for term in terms {
        match term {
            FieldExpr::Literal(Static::Bool(value)) if value == all => {}
            FieldExpr::Literal(Static::Bool(value)) => return constant(value),
            FieldExpr::And(inner) if all => flat.extend(inner),
            FieldExpr::Or(inner) if !all => flat.extend(inner),
            term => flat.push(term),
        }
    }
    // A term may guard a later one against a division by zero. So those that can fail come last, in
    // the order in which they were written.
    let (fallible, mut sorted): (Vec<_>, Vec<_>) =
        flat.into_iter().partition(|term| compile_predicate(term).can_fail());
    sorted.sort_by_cached_key(FieldExpr::to_string);
    sorted.extend(fallible);
    sorted.dedup();
    if all { FieldExpr::and(sorted) } else { FieldExpr::or(sorted) }
}

/// The opposite of a [condition](FieldExpr::is_condition) in normal form.
fn negate(condition: FieldExpr) -> FieldExpr {
    match condition {
        FieldExpr::Literal(Static::Bool(value)) => constant(!value),
        FieldExpr::Not(inner) => *inner,
        FieldExpr::And(terms) if terms.iter().all(FieldExpr::is_condition) => {
            junction(terms.into_iter().map(negate), false)
        }
        FieldExpr::Or(terms) if terms.iter().all(FieldExpr::is_condition) => {
            junction(terms.into_iter().map(negate), true)
        }
        FieldExpr::Compare { op, left, right } if has_opposite(&left, &right) => {
            comparison(opposite(op), *left, *right)
        }
        FieldExpr::Match { negated, value, pattern } if is_always_set(&value) => {
            FieldExpr::Match { negated: !negated, value, pattern }
        }
        other => FieldExpr::Not(Box::new(other)),
    }
}

/// Whether a comparison of these operands is false exactly if the [`opposite`] one is true.
fn has_opposite(left: &FieldExpr, right: &FieldExpr) -> bool {
    match (left, right) {
        // `resource.service.name = nil` does not parse.
        (FieldExpr::Field(field @ FieldRef::Attribute { .. }), FieldExpr::Literal(Static::Nil)) => {
            let is_of_span = |field: &ScopedField| !field.is_event() && !field.is_link();
            field.fields().iter().all(is_of_span) && !crate::check::always_present(field)
        }
        (_, FieldExpr::Literal(literal)) => is_always_set(left) && !literal.is_nil(),
        _ => false,
    }
}

const fn opposite(op: CompareOp) -> CompareOp {
    match op {
        CompareOp::Eq => CompareOp::Ne,
        CompareOp::Ne => CompareOp::Eq,
        CompareOp::Lt => CompareOp::Ge,
        CompareOp::Le => CompareOp::Gt,
        CompareOp::Gt => CompareOp::Le,
        CompareOp::Ge => CompareOp::Lt,
    }
}

/// Whether it is a field of which every span has exactly one value. The type checks make sure that
/// it is only compared with literals of its type.
const fn is_always_set(expr: &FieldExpr) -> bool {
    let FieldExpr::Field(FieldRef::Intrinsic { intrinsic, .. }) = expr else { return false };
    matches!(
        intrinsic,
        Intrinsic::Duration
            | Intrinsic::Name
            | Intrinsic::Status
            | Intrinsic::StatusMessage
            | Intrinsic::Kind
            | Intrinsic::SpanId
            | Intrinsic::ParentId
            | Intrinsic::ChildCount
            | Intrinsic::TraceDuration
            | Intrinsic::TraceId
            | Intrinsic::NestedSetLeft
            | Intrinsic::NestedSetRight
            | Intrinsic::NestedSetParent
    )
}

/// An operand of a comparison, with one spelling for each intrinsic and constant.
fn operand(expr: &FieldExpr) -> FieldExpr {
    match (expr, compile_value(expr)) {
        (FieldExpr::Field(FieldRef::Intrinsic { intrinsic, .. }), _) => {
            FieldExpr::Field(FieldRef::intrinsic(*intrinsic))
        }
        // These have no literal of the same meaning.
        (_, ValueExpr::Literal(Static::Nil)) => expr.clone(),
        (_, ValueExpr::Literal(Static::Float(value))) if !value.is_finite() => expr.clone(),
        (_, ValueExpr::Literal(value)) => FieldExpr::Literal(value),
        _ => expr.clone(),
    }
}

fn comparison(op: CompareOp, left: FieldExpr, right: FieldExpr) -> FieldExpr {
    match (&left, &right) {
        (FieldExpr::Literal(_), FieldExpr::Literal(_)) => {}
        (FieldExpr::Literal(_), _) => return comparison(op.flipped(), right, left),
        (_, FieldExpr::Literal(Static::Nil)) if is_always_set(&left) => {
            return constant(op == CompareOp::Ne);
        }
        (
            FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::NestedSetParent, .. }),
            FieldExpr::Literal(literal),
        ) => match root_test_polarity(op, literal) {
            Some(true) => return root_test(),
            Some(false) => return FieldExpr::Not(Box::new(root_test())),
            None => {}
        },
        _ => {}
    }
    FieldExpr::Compare { op, left: Box::new(left), right: Box::new(right) }
}

fn root_test() -> FieldExpr {
    let parent = FieldRef::intrinsic(Intrinsic::NestedSetParent);
    FieldExpr::compare(parent, CompareOp::Lt, Static::Int(0))
}

/// Whether `nestedSetParent op literal` holds for just the roots, or for just the other spans. Roots
/// have -1, and no other span has a negative number.
fn root_test_polarity(op: CompareOp, literal: &Static) -> Option<bool> {
    let [root, lowest, highest] =
        [-1, 0, i64::MAX].map(|parent| compare_any(op, &Static::Int(parent), literal));
    (root != lowest && lowest == highest).then_some(root)
}

fn pattern_test(field: FieldRef, negated: bool, pattern: &RegexPattern) -> FieldExpr {
    // An ID in a comparison is padded with zeros, but a pattern is not.
    let is_id =
        matches!(field, FieldRef::Intrinsic { intrinsic, .. } if intrinsic.hex_digits().is_some());
    let field = FieldExpr::Field(field);
    let compare =
        |op, text| comparison(op, field.clone(), FieldExpr::Literal(Static::string(text)));
    match (PatternClass::of(pattern), negated) {
        (PatternClass::AnyText, true) => constant(false),
        (PatternClass::AnyText, false) if is_always_set(&field) => constant(true),
        // An absent attribute does not match, and neither does a number.
        (PatternClass::AnyText, false) => compare(CompareOp::Ge, ""),
        (PatternClass::NonEmptyText, false) if is_always_set(&field) => compare(CompareOp::Ne, ""),
        (PatternClass::NonEmptyText, false) => compare(CompareOp::Gt, ""),
        (PatternClass::OneOf(texts), _) if !is_id => {
            let op = if negated { CompareOp::Ne } else { CompareOp::Eq };
            junction(texts.iter().map(|text| compare(op, text)), negated)
        }
        _ => FieldExpr::Match { negated, value: Box::new(field), pattern: pattern.clone() },
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    fn normal(query: &str) -> String {
        parse(query).unwrap().normalized().to_string()
    }

    #[test]
    fn equivalent_spellings_have_one_normal_form() {
        for spellings in [
            &["{}", "{ true && true }", "{ name =~ `.*` }", "{ 1 < 2 || .a }", "{ kind != nil }"][..],
            &["{ false }", "{ .a !~ `.*` }", "{ .a = 1 && !true }"],
            &["{ kind = server }", "{ server = span:kind && true }", "{ !(kind != server) }"],
            &[
                "{ nestedSetParent<0 && true }",
                "{ nestedSetParent = -1 }",
                "{ 0 > nestedSetParent }",
            ],
            &[
                "{ !(nestedSetParent < 0) }",
                "{ nestedSetParent >= 0 }",
                "{ nestedSetParent != -1 }",
            ],
            &["{ duration > 1s }", "{ !(duration <= 2 * 500ms) }", "{ !!(1s < duration) }"],
            &["{ .a = nil }", "{ !(.a != nil) }"],
            &["{ .a =~ `.*` }", "{ .a =~ `(.*)` }", "{ .a =~ `^.*$` }", "{ .a =~ `x|.*` }"],
            &[
                "{ .a = `x.y` || .a = `z` }",
                "{ .a =~ `(z|x\\.y)` }",
                "{ .a =~ `z` || .a =~ `x[.]y` }",
            ],
            &["{ .a != `ab` && .a != `ac` }", "{ .a !~ `a[bc]` }"],
            &["{ .a = 1 && .b = 2 }", "{ .b = 2 && (.a = 1 && .b = 2) }"],
            &["{ !(.a = 1) && status != error }", "{ !(status = error || .a = 1) }"],
            &["{ true } | compare({ .a = 1 })", "{ true && true } | compare({ 1 = .a })"],
            &["{ .a = 1 } > {} | count() > 1", "{ .a = 1 && true } > { !false } | count() > 1"],
        ] {
            for spelling in spellings {
                assert_eq!(normal(spelling), normal(spellings[0]), "{spelling}");
            }
        }
    }

    #[test]
    fn similar_filters_with_other_matches_stay_apart() {
        for [one, other] in [
            ["{ !(.a = 1) }", "{ .a != 1 }"],
            ["{ !(rootName = `x`) }", "{ rootName != `x` }"],
            ["{ !(event.a = nil) }", "{ event.a != nil }"],
            ["{ !(.a && true) }", "{ !.a }"],
            ["{ .a =~ `.*` }", "{ .a != nil }"],
            ["{ .a =~ `(?-s:.*)` }", "{ .a =~ `.*` }"],
            ["{ span:id =~ `ab` }", "{ span:id = `ab` }"],
            ["{ .a = 1.0 / 0 }", "{ .a = nil }"],
            ["{ nestedSetParent <= 0 }", "{ nestedSetParent < 0 }"],
        ] {
            assert_ne!(normal(one), normal(other));
        }
    }

    #[test]
    fn a_term_that_can_fail_stays_behind_its_guard() {
        assert_eq!(normal("{ .b != 0 && .a / .b > 1 }"), "{ .b != 0 && .a / .b > 1 }");
    }
}
