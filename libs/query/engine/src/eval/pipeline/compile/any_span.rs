//! Compiles a filter with conditions such as `any.customer.id = 7` to several plain filters. So
//! indexes decide it, like any other combination of spansets.

use std::collections::BTreeMap;

use clew_traceql::{CompareOp, FieldExpr, FieldRef, Static};

use super::{CompiledStage, PipelineCompiler, SpansetPlan};

impl PipelineCompiler {
    /// The conditions on the trace come first, and then one filter with those on the span.
    pub(super) fn across_spans(&mut self, filter: &FieldExpr) -> SpansetPlan {
        let (mut plans, mut on_span) = (Vec::new(), Vec::new());
        let mut bounds: BTreeMap<String, Vec<FieldExpr>> = BTreeMap::new();
        for term in filter.conjuncts() {
            match as_comparison(term) {
                // Both ends of a range have to hold for the same value.
                Some((field, op, value)) if op.is_ordering() => {
                    bounds.entry(field.to_string()).or_default().push(compare(&field, op, value));
                }
                Some((field, op, value)) => plans.push(self.equality(&field, op, value)),
                None => match self.trace_condition(term) {
                    Some(plan) => plans.push(plan),
                    None => on_span.push(term.clone()),
                },
            }
        }
        plans.extend(bounds.into_values().map(|range| self.any_span(&FieldExpr::and(range))));
        plans.push(SpansetPlan::Filter(self.filter(&FieldExpr::and(on_span))));
        all_of(plans)
    }

    /// As with arrays, a trace differs from a value only if none of its spans has that value.
    fn equality(&mut self, field: &FieldRef, op: CompareOp, value: &Static) -> SpansetPlan {
        let [equal, unequal] = [CompareOp::Eq, CompareOp::Ne].map(|op| compare(field, op, value));
        match (op, value.is_nil()) {
            (CompareOp::Eq, false) => self.any_span(&equal),
            (CompareOp::Eq, true) => self.no_span(&unequal),
            (_, false) => all_of([self.any_span(&unequal), self.no_span(&equal)]),
            (_, true) => self.any_span(&unequal),
        }
    }

    /// `None` if the term is evaluated span by span, as arithmetic is.
    fn trace_condition(&mut self, term: &FieldExpr) -> Option<SpansetPlan> {
        match term {
            _ if !term.reads_any_span() => None,
            FieldExpr::Or(terms) => self.any_of(terms),
            FieldExpr::Field(_) => Some(self.any_span(&FieldExpr::Field(on_own_span(term)?))),
            FieldExpr::Not(inner) => Some(match on_own_span(inner) {
                Some(field) => self.any_span(&FieldExpr::Not(Box::new(FieldExpr::Field(field)))),
                None => SpansetPlan::Except(Box::new(self.across_spans(inner))),
            }),
            FieldExpr::Match { negated, value, pattern } => {
                let field = on_own_span(value)?;
                let test = |negated| FieldExpr::Match {
                    negated,
                    value: Box::new(FieldExpr::Field(field.clone())),
                    pattern: pattern.clone(),
                };
                let passes = self.any_span(&test(*negated));
                Some(if *negated { all_of([passes, self.no_span(&test(false))]) } else { passes })
            }
            _ => None,
        }
    }

    /// A balanced tree, because the depth of a query does not limit the length of a chain.
    fn any_of(&mut self, terms: &[FieldExpr]) -> Option<SpansetPlan> {
        if terms.len() < 2 {
            return terms.first().map(|only| self.across_spans(only));
        }
        let (left, right) = terms.split_at(terms.len() / 2);
        Some(SpansetPlan::Either(Box::new(self.any_of(left)?), Box::new(self.any_of(right)?)))
    }

    fn any_span(&mut self, filter: &FieldExpr) -> SpansetPlan {
        SpansetPlan::AnySpan(self.filter(filter))
    }

    fn no_span(&mut self, filter: &FieldExpr) -> SpansetPlan {
        SpansetPlan::Except(Box::new(self.any_span(filter)))
    }
}

fn all_of(plans: impl IntoIterator<Item = SpansetPlan>) -> SpansetPlan {
    SpansetPlan::Pipeline(plans.into_iter().map(CompiledStage::Spansets).collect())
}

/// `.name` for `any.name`, within the same functions.
fn on_own_span(expr: &FieldExpr) -> Option<FieldRef> {
    let FieldExpr::Field(field) = expr else { return None };
    let FieldRef::AnySpan(name) = field.innermost() else { return None };
    Some(field.with_innermost(FieldRef::attribute(None, name)))
}

/// The parts of `any.name op constant`, whose sides may be swapped.
fn as_comparison(term: &FieldExpr) -> Option<(FieldRef, CompareOp, &Static)> {
    let FieldExpr::Compare { op, left, right } = term else { return None };
    match (&**left, &**right) {
        (field, FieldExpr::Literal(value)) => Some((on_own_span(field)?, *op, value)),
        (FieldExpr::Literal(value), field) => Some((on_own_span(field)?, op.flipped(), value)),
        _ => None,
    }
}

fn compare(field: &FieldRef, op: CompareOp, value: &Static) -> FieldExpr {
    FieldExpr::compare(field.clone(), op, value.clone())
}
