//! A span filter as operations on sets of rows: lookups, their intersections, unions and complements,
//! and tests on columns for the rest.

use clew_traceql::{
    AttributeScope, CompareOp, FieldExpr, FieldRef, Intrinsic, Prefilter, SpanFilter, Static,
    WILDCARD,
};

/// The plan of a filter in [normal form](FieldExpr::normalized), for a [`RowMatcher`](crate::select::RowMatcher).
#[derive(Debug)]
pub(crate) struct RowFilter {
    pub(crate) root: FilterNode,
    pub(crate) node_count: usize,
    /// Whether log records can change the result.
    pub(crate) reads_events: bool,
    /// Whether the result depends only on the span itself, and not on log records or other spans.
    pub(crate) needs_only_span: bool,
}

#[derive(Debug)]
pub(crate) struct FilterNode {
    /// Below [`RowFilter::node_count`].
    pub(crate) ordinal: usize,
    /// True for every span that matches.
    pub(crate) prefilter: Prefilter,
    /// Whether an exact lookup of the prefilter decides the node.
    pub(crate) is_indexed: bool,
    /// Decides it otherwise.
    pub(crate) operator: FilterOperator,
}

#[derive(Debug)]
pub(crate) enum FilterOperator {
    And(Vec<FilterNode>),
    Or(Vec<FilterNode>),
    Not(Box<FilterNode>),
    /// Evaluates a filter on the columns of its fields.
    Columns(Box<SpanFilter>, Vec<FieldRef>),
    /// Only the spans themselves can tell.
    Undecided,
}

impl RowFilter {
    pub(crate) fn new(filter: &FieldExpr) -> RowFilter {
        let mut node_count = 0;
        let root = FilterNode::new(filter, &mut node_count);
        let fields = filter.fields();
        let reads_events = fields.iter().any(FieldRef::is_event);
        let needs_only_span = !reads_events && !fields.iter().any(FieldRef::is_trace_level);
        RowFilter { root, node_count, reads_events, needs_only_span }
    }

    pub(crate) const fn prefilter(&self) -> &Prefilter {
        &self.root.prefilter
    }

    /// The lookups below a `!`, within the candidates of the whole filter. They share one copy of that,
    /// or a list of `!=` would take memory by the square of its length.
    pub(crate) fn negated_lookups(&self) -> Option<Prefilter> {
        let (mut lookups, mut pending) = (Vec::new(), vec![&self.root]);
        while let Some(node) = pending.pop() {
            match &node.operator {
                FilterOperator::And(terms) | FilterOperator::Or(terms) => pending.extend(terms),
                FilterOperator::Not(inner) if inner.is_indexed => {
                    lookups.push(inner.prefilter.clone());
                }
                FilterOperator::Not(_)
                | FilterOperator::Columns(..)
                | FilterOperator::Undecided => {}
            }
        }
        (!lookups.is_empty())
            .then(|| Prefilter::And(vec![self.prefilter().clone(), Prefilter::Or(lookups)]))
    }
}

impl FilterNode {
    fn new(expr: &FieldExpr, node_count: &mut usize) -> FilterNode {
        let filter = SpanFilter::new(expr);
        let prefilter = filter.prefilter();
        let is_indexed =
            filter.is_always() || filter.is_never() || is_exact_prefilter(&prefilter, expr);
        let operator = FilterOperator::new(expr, filter, is_indexed, node_count);
        *node_count += 1;
        FilterNode { ordinal: *node_count - 1, prefilter, is_indexed, operator }
    }
}

impl FilterOperator {
    fn new(
        expr: &FieldExpr,
        filter: SpanFilter,
        is_indexed: bool,
        node_count: &mut usize,
    ) -> FilterOperator {
        let mut nodes = |terms: &[FieldExpr]| {
            Vec::from_iter(terms.iter().map(|term| FilterNode::new(term, node_count)))
        };
        let is_per_event = filter.uses_events_or_links();
        let equivalent = if is_per_event { None } else { as_complement(expr) };
        match equivalent.as_ref().unwrap_or(expr) {
            _ if filter.is_always() => FilterOperator::And(Vec::new()),
            FieldExpr::Or(terms) => FilterOperator::Or(nodes(terms)),
            FieldExpr::And(terms) => match group_terms(terms, is_indexed) {
                Some(operands) => FilterOperator::And(nodes(&operands)),
                None => FilterOperator::on_columns(expr, filter),
            },
            // A span may have one event that passes a condition, and one that passes its opposite.
            FieldExpr::Not(inner) if !is_per_event && inner.is_condition() => {
                FilterOperator::Not(Box::new(FilterNode::new(inner, node_count)))
            }
            _ => FilterOperator::on_columns(expr, filter),
        }
    }

    fn on_columns(expr: &FieldExpr, filter: SpanFilter) -> FilterOperator {
        match expr.fields() {
            fields if fields.iter().any(has_no_column) => FilterOperator::Undecided,
            fields => FilterOperator::Columns(Box::new(filter), fields),
        }
    }
}

/// The operands of a conjunction, cheapest first. `None` if it cannot be divided, because all of its
/// terms are about the same event or link.
fn group_terms(terms: &[FieldExpr], is_indexed: bool) -> Option<Vec<FieldExpr>> {
    let (per_event, others): (Vec<_>, Vec<_>) =
        terms.iter().cloned().partition(|term| SpanFilter::new(term).uses_events_or_links());
    if others.is_empty() {
        return None;
    }
    let (mut operands, rest): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|term| is_exact_prefilter(&clew_traceql::prefilter(term), term));
    // One lookup of several conditions is cheaper, unless that is what has just been tried.
    if !is_indexed && operands.len() > 1 && operands.len() < terms.len() {
        operands = vec![FieldExpr::and(operands)];
    }
    operands.extend(rest);
    operands.extend((!per_event.is_empty()).then(|| FieldExpr::and(per_event)));
    Some(operands)
}

/// The same condition as the complement of one that an index knows more about. It can rule out that a
/// rare text equals a literal, but not that it differs.
fn as_complement(expr: &FieldExpr) -> Option<FieldExpr> {
    let compare = |op, field: &FieldExpr, literal: Static| FieldExpr::Compare {
        op,
        left: Box::new(field.clone()),
        right: Box::new(FieldExpr::Literal(literal)),
    };
    let not = |expr| FieldExpr::Not(Box::new(expr));
    let text_and_not = |field, test| {
        FieldExpr::And(vec![compare(CompareOp::Ge, field, Static::string("")), not(test)])
    };
    let is_attribute = |field: &FieldExpr| {
        matches!(field, FieldExpr::Field(FieldRef::Attribute { parent: false, .. }))
    };
    match expr {
        FieldExpr::Compare { op, left, right } if is_attribute(left) => match (op, &**right) {
            (CompareOp::Eq, FieldExpr::Literal(Static::Nil)) => {
                Some(not(compare(CompareOp::Ne, left, Static::Nil)))
            }
            (CompareOp::Ne, FieldExpr::Literal(text @ Static::String(_))) => {
                Some(text_and_not(left, compare(CompareOp::Eq, left, text.clone())))
            }
            _ => None,
        },
        FieldExpr::Match { negated: true, value, pattern } if is_attribute(value) => {
            let test =
                FieldExpr::Match { negated: false, value: value.clone(), pattern: pattern.clone() };
            Some(text_and_not(value, test))
        }
        _ => None,
    }
}

fn has_no_column(field: &FieldRef) -> bool {
    matches!(field.innermost(), FieldRef::Attribute { name, .. } if **name == *WILDCARD)
        || field.fields().iter().any(clew_traceql::ScopedField::is_link)
}

/// Whether a row passes `condition` if and only if its span matches `filter`, provided that every
/// lookup is exact.
fn is_exact_prefilter(condition: &Prefilter, filter: &FieldExpr) -> bool {
    // The planner may drop conditions if there are too many, in which case the counts differ.
    count_tests(filter).is_some_and(|tests| tests > 0 && tests == condition.conditions())
}

/// Number of tests in the filter, or `None` if an index cannot decide one of them.
fn count_tests(filter: &FieldExpr) -> Option<usize> {
    match filter {
        FieldExpr::And(parts) | FieldExpr::Or(parts) => {
            parts.iter().map(count_tests).sum::<Option<usize>>()
        }
        FieldExpr::Phrase(_) => Some(1),
        FieldExpr::Compare { op, left, right } => match (left.as_ref(), right.as_ref()) {
            (FieldExpr::Wildcard(scope), FieldExpr::Literal(_))
            | (FieldExpr::Literal(_), FieldExpr::Wildcard(scope))
                if *op != CompareOp::Ne =>
            {
                count_wildcard_lookups(*scope)
            }
            (FieldExpr::Field(field), FieldExpr::Literal(literal))
            | (FieldExpr::Literal(literal), FieldExpr::Field(field)) => {
                // An index can look up that an attribute exists, but not that it is absent.
                let looked_up = !literal.is_nil() || *op == CompareOp::Ne;
                if looked_up { count_field_lookups(field) } else { None }
            }
            _ => None,
        },
        FieldExpr::Match { negated, value, .. } => match value.as_ref() {
            FieldExpr::Field(field) => count_field_lookups(field),
            FieldExpr::Wildcard(scope) if !negated => count_wildcard_lookups(*scope),
            _ => None,
        },
        _ => None,
    }
}

/// Number of lookups that decide a test on the field, or `None` if none do.
fn count_field_lookups(field: &FieldRef) -> Option<usize> {
    match field {
        FieldRef::Attribute { parent: false, scope: Some(scope), .. } => {
            (*scope != AttributeScope::Link).then_some(1)
        }
        // The attribute of the span or, if it has none, that of its resource.
        FieldRef::Attribute { parent: false, scope: None, .. } => Some(2),
        FieldRef::Intrinsic { intrinsic, .. } => matches!(
            intrinsic,
            Intrinsic::Name
                | Intrinsic::Status
                | Intrinsic::Kind
                | Intrinsic::EventName
                | Intrinsic::Duration
                // Only whether a span is a root. Other numbers are never looked up exactly.
                | Intrinsic::NestedSetParent
        )
        .then_some(1),
        _ => None,
    }
}

/// The same for a wildcard, which is one lookup even if it has no scope.
fn count_wildcard_lookups(scope: Option<AttributeScope>) -> Option<usize> {
    (!matches!(scope, Some(AttributeScope::Event | AttributeScope::Link))).then_some(1)
}
