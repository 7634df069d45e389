//! Compiles a filter with conditions such as `any.customer.id = 7` to several plain filters. So
//! indexes decide it, like any other combination of spansets.

use std::collections::BTreeMap;

use clew_traceql::{CompareOp, FieldExpr, FieldRef, Static};

use super::{CompiledStage, PipelineCompiler, SpansetPlan};

impl PipelineCompiler {
    /// The conditions on the trace come first, and then one filter with those on the span.
    pub(super) fn across_spans(&mut self, filter: &FieldExpr) -> SpansetPlan {
        let (mut plans, mut on_span) = (Vec::new(), Vec::new());
        let mut bounds: BTreeMap<&str, Vec<FieldExpr>> = BTreeMap::new();
        for term in filter.conjuncts() {
            match as_comparison(term) {
                // Both ends of a range have to hold for the same value.
                Some((name, op, value)) if op.is_ordering() => {
                    bounds.entry(name).or_default().push(compare(name, op, value));
                }
                Some((name, op, value)) => plans.push(self.equality(name, op, value)),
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
    fn equality(&mut self, name: &str, op: CompareOp, value: &Static) -> SpansetPlan {
        let [equal, unequal] = [CompareOp::Eq, CompareOp::Ne].map(|op| compare(name, op, value));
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
            FieldExpr::Field(_) => Some(self.any_span(&unscoped(any_span_name(term)?))),
            FieldExpr::Not(inner) => Some(match any_span_name(inner) {
                Some(name) => self.any_span(&FieldExpr::Not(unscoped(name))),
                None => SpansetPlan::Except(Box::new(self.across_spans(inner))),
            }),
            FieldExpr::Match { negated, value, pattern } => {
                let name = any_span_name(value)?;
                let test = |negated| FieldExpr::Match {
                    negated,
                    value: unscoped(name),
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

fn any_span_name(expr: &FieldExpr) -> Option<&str> {
    match expr {
        FieldExpr::Field(FieldRef::AnySpan(name)) => Some(name),
        _ => None,
    }
}

/// The parts of `any.name op constant`, whose sides may be swapped.
fn as_comparison(term: &FieldExpr) -> Option<(&str, CompareOp, &Static)> {
    let FieldExpr::Compare { op, left, right } = term else { return None };
    match (&**left, &**right) {
        (field, FieldExpr::Literal(value)) => Some((any_span_name(field)?, *op, value)),
        (FieldExpr::Literal(value), field) => Some((any_span_name(field)?, op.flipped(), value)),
        _ => None,
    }
}

fn unscoped(name: &str) -> Box<FieldExpr> {
    Box::new(FieldExpr::Field(FieldRef::attribute(None, name)))
}

fn compare(name: &str, op: CompareOp, value: &Static) -> FieldExpr {
    FieldExpr::compare(FieldRef::attribute(None, name), op, value.clone())
}
