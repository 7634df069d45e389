//! What a trace must have to match, as far as an index can check it: a span for each filter that is
//! not optional. Like all index lookups, this may find too many traces, but never too few.

use clew_traceql::ast::StructuralForm;
use clew_traceql::plan::{
    FieldCondition, Intrinsic, Prefilter, ScopedField, ValuePredicate, prefilter,
};
use clew_traceql::value::Static;
use clew_traceql::{FieldExpr, FieldRef};

use super::CompiledPipeline;
use super::{CompiledScalarFilter, CompiledStage, PipelineFilter, ScalarPlan, SpansetPlan};

#[derive(Debug, Clone)]
pub(crate) enum TraceCondition {
    /// Nothing is known.
    All,
    /// No trace can match.
    None,
    /// Some span must be a candidate for the filter with this number.
    Has(usize),
    And(Vec<TraceCondition>),
    Or(Vec<TraceCondition>),
}

impl TraceCondition {
    fn and(parts: impl IntoIterator<Item = TraceCondition>) -> TraceCondition {
        let mut kept = Vec::new();
        for part in parts {
            match part {
                TraceCondition::All => {}
                TraceCondition::None => return TraceCondition::None,
                TraceCondition::And(inner) => kept.extend(inner),
                part => kept.push(part),
            }
        }
        match kept.len() {
            0 => TraceCondition::All,
            1 => kept.pop().unwrap_or(TraceCondition::All),
            _ => TraceCondition::And(kept),
        }
    }

    fn or(parts: impl IntoIterator<Item = TraceCondition>) -> TraceCondition {
        let mut kept = Vec::new();
        for part in parts {
            match part {
                TraceCondition::None => {}
                TraceCondition::All => return TraceCondition::All,
                TraceCondition::Or(inner) => kept.extend(inner),
                part => kept.push(part),
            }
        }
        match kept.len() {
            0 => TraceCondition::None,
            1 => kept.pop().unwrap_or(TraceCondition::None),
            _ => TraceCondition::Or(kept),
        }
    }

    /// Keeps only the most selective part of each conjunction, so that one span can meet the rest.
    fn for_one_span(&self, filters: &[PipelineFilter]) -> TraceCondition {
        match self {
            TraceCondition::And(parts) => {
                let parts = parts.iter().map(|part| part.for_one_span(filters));
                let breadth = |part: &TraceCondition| estimate_breadth(&part.prefilter(filters));
                parts.min_by_key(breadth).unwrap_or(TraceCondition::All)
            }
            TraceCondition::Or(parts) => {
                TraceCondition::Or(parts.iter().map(|part| part.for_one_span(filters)).collect())
            }
            other => other.clone(),
        }
    }

    /// What a span of a fragment can show of a condition [for one span](Self::for_one_span).
    fn prefilter(&self, filters: &[PipelineFilter]) -> Prefilter {
        match self {
            TraceCondition::All | TraceCondition::And(_) => Prefilter::All,
            TraceCondition::None => Prefilter::None,
            TraceCondition::Has(filter) => filters
                .get(*filter)
                .map_or(Prefilter::All, |leaf| fragment_prefilter(leaf.rows.prefilter())),
            TraceCondition::Or(parts) => {
                Prefilter::or(parts.iter().map(|part| part.prefilter(filters)))
            }
        }
    }
}

/// What some span of every matching split trace passes, in whichever fragment.
#[derive(Debug, Clone)]
pub(crate) struct FragmentCondition {
    pub(crate) spans: Prefilter,
    /// The same in a source that may have only parts of spans.
    pub(crate) span_parts: Prefilter,
}

impl FragmentCondition {
    pub(crate) fn new(spans: Prefilter) -> FragmentCondition {
        FragmentCondition { span_parts: span_part_prefilter(&spans), spans }
    }

    /// Where there is a choice, all sources must make the same one, whichever release they run. So
    /// it depends on the pipeline as it was `written`, which has the same filters as the `normal` one.
    pub(super) fn for_pipeline(
        normal: &CompiledPipeline,
        written: &CompiledPipeline,
    ) -> FragmentCondition {
        let chosen = written.condition.for_one_span(&written.filters);
        let of_spans = if normal.is_single_filter() { &normal.condition } else { &chosen };
        FragmentCondition {
            spans: of_spans.prefilter(&normal.filters),
            span_parts: span_part_prefilter(&chosen.prefilter(&written.filters)),
        }
    }
}

/// The part of a condition that can be checked on a fragment, where properties of the whole trace
/// are unknown.
pub(crate) fn fragment_prefilter(condition: &Prefilter) -> Prefilter {
    match condition {
        Prefilter::All => Prefilter::All,
        Prefilter::None => Prefilter::None,
        Prefilter::Condition(FieldCondition {
            field:
                ScopedField::Intrinsic(
                    Intrinsic::TraceDuration | Intrinsic::RootName | Intrinsic::RootService,
                ),
            ..
        }) => Prefilter::All,
        Prefilter::Condition(_) | Prefilter::AnyField(_) => condition.clone(),
        Prefilter::And(parts) => {
            let mut parts: Vec<_> = parts.iter().map(fragment_prefilter).collect();
            parts.retain(|part| !matches!(part, Prefilter::All));
            if parts.is_empty() { Prefilter::All } else { Prefilter::And(parts) }
        }
        Prefilter::Or(parts) => {
            let parts: Vec<_> = parts.iter().map(fragment_prefilter).collect();
            let all = parts.iter().any(|part| matches!(part, Prefilter::All));
            if all { Prefilter::All } else { Prefilter::Or(parts) }
        }
    }
}

/// A prefilter that some part of a Zipkin span passes if the whole span passes `condition`. Each
/// side of `&&` may hold for another part, so only one is kept: the same one in all sources.
fn span_part_prefilter(condition: &Prefilter) -> Prefilter {
    match condition {
        Prefilter::Condition(condition) if needs_whole_span(condition) => Prefilter::All,
        Prefilter::And(all) => all
            .iter()
            .map(span_part_prefilter)
            .min_by_key(estimate_breadth)
            .unwrap_or(Prefilter::All),
        Prefilter::Or(any) => Prefilter::or(any.iter().map(span_part_prefilter)),
        _ => condition.clone(),
    }
}

/// Whether a span can pass a condition that none of its parts passes: one may have the timestamp,
/// and another the duration.
pub(crate) const fn needs_whole_span(condition: &FieldCondition) -> bool {
    matches!(condition.field, ScopedField::Intrinsic(Intrinsic::Duration))
}

/// A rough estimate of the number of matching spans.
fn estimate_breadth(prefilter: &Prefilter) -> u8 {
    match prefilter {
        Prefilter::None => 0,
        Prefilter::Condition(FieldCondition { field, test }) => match (field, test) {
            (
                _,
                ValuePredicate::Exists
                | ValuePredicate::NotEquals(_)
                | ValuePredicate::NotMatches(_),
            ) => 5,
            (_, ValuePredicate::Equals(Static::Status(_) | Static::Kind(_) | Static::Bool(_))) => 3,
            (ScopedField::Attribute(..) | ScopedField::Intrinsic(_), ValuePredicate::Equals(_)) => {
                1
            }
            (_, ValuePredicate::StringRange(..) | ValuePredicate::NumberRange(..)) => 4,
            (_, ValuePredicate::Matches(_) | ValuePredicate::Contains(_)) => 2,
        },
        Prefilter::AnyField(_) => 2,
        Prefilter::And(parts) => parts.iter().map(estimate_breadth).min().unwrap_or(u8::MAX),
        Prefilter::Or(parts) => parts.iter().map(estimate_breadth).max().unwrap_or(0),
        Prefilter::All => u8::MAX,
    }
}

pub(super) fn stages_condition(
    stages: &[CompiledStage],
    filters: &[PipelineFilter],
) -> TraceCondition {
    TraceCondition::and(stages.iter().map(|stage| match stage {
        CompiledStage::Spansets(spansets) => spansets_condition(spansets, filters),
        CompiledStage::Scalar(filter) => scalar_filter_condition(filter, filters),
        CompiledStage::By { .. } | CompiledStage::Coalesce => TraceCondition::All,
    }))
}

fn spansets_condition(spansets: &SpansetPlan, filters: &[PipelineFilter]) -> TraceCondition {
    let of = |side: &SpansetPlan| spansets_condition(side, filters);
    match spansets {
        SpansetPlan::Except(_) => TraceCondition::All,
        SpansetPlan::Filter(filter) | SpansetPlan::AnySpan(filter) => match filters.get(*filter) {
            Some(leaf) if leaf.rows.prefilter().is_none() => TraceCondition::None,
            Some(leaf)
                if leaf.rows.prefilter().is_all() && leaf.other_span_conditions.is_empty() =>
            {
                TraceCondition::All
            }
            _ => TraceCondition::Has(*filter),
        },
        SpansetPlan::Both(left, right) => TraceCondition::and([of(left), of(right)]),
        SpansetPlan::Either(left, right) => TraceCondition::or([of(left), of(right)]),
        SpansetPlan::Related { operator, left, right } => match operator.form {
            StructuralForm::Plain | StructuralForm::Union => {
                TraceCondition::and([of(left), of(right)])
            }
            // The left side may match nothing.
            StructuralForm::Negated => of(right),
        },
        SpansetPlan::Pipeline(stages) => stages_condition(stages, filters),
    }
}

/// Comparisons of pipelines keep the spans that one of them found. If a side has an aggregate of
/// the current spanset, all of its spans are kept.
fn scalar_filter_condition(
    filter: &CompiledScalarFilter,
    filters: &[PipelineFilter],
) -> TraceCondition {
    let mut found = Vec::new();
    for side in [&filter.left, &filter.right] {
        if !collect_scalar_conditions(side, filters, &mut found) {
            return TraceCondition::All;
        }
    }
    TraceCondition::or(found)
}

/// Adds the conditions of the pipelines. Returns false if the current spanset is kept.
fn collect_scalar_conditions(
    scalar: &ScalarPlan,
    filters: &[PipelineFilter],
    found: &mut Vec<TraceCondition>,
) -> bool {
    match scalar {
        ScalarPlan::Literal(_) => true,
        ScalarPlan::Aggregate(_) => false,
        ScalarPlan::Pipeline(stages, _) => {
            found.push(stages_condition(stages, filters));
            true
        }
        ScalarPlan::Arithmetic { left, right, .. } => {
            collect_scalar_conditions(left, filters, found)
                && collect_scalar_conditions(right, filters, found)
        }
    }
}

/// Conditions on the parent of a matching span, which some other span of the trace must therefore
/// meet. They are rewritten as conditions on that span itself.
pub(super) fn parent_conditions(filter: &FieldExpr) -> Vec<Prefilter> {
    let of_parent = |term: &&FieldExpr| {
        let fields = term.fields();
        !fields.is_empty() && fields.iter().all(FieldRef::is_parent)
    };
    let existing = filter
        .conjuncts()
        .iter()
        .filter(of_parent)
        .map(|term| prefilter(&without_parent_scope(term)));
    existing.filter(|existing| !existing.is_all()).collect()
}

/// Replaces all fields of the parent with those of the span itself.
fn without_parent_scope(expr: &FieldExpr) -> FieldExpr {
    let boxed = |expr: &FieldExpr| Box::new(without_parent_scope(expr));
    match expr {
        FieldExpr::Literal(_) | FieldExpr::Phrase(_) | FieldExpr::Wildcard(_) => expr.clone(),
        FieldExpr::Field(FieldRef::Attribute { scope, name, .. }) => {
            FieldExpr::Field(FieldRef::attribute(*scope, name))
        }
        FieldExpr::Field(field) => FieldExpr::Field(field.clone()),
        FieldExpr::Not(inner) => FieldExpr::Not(boxed(inner)),
        FieldExpr::Negate(inner) => FieldExpr::Negate(boxed(inner)),
        FieldExpr::Arithmetic { op, left, right } => {
            FieldExpr::Arithmetic { op: *op, left: boxed(left), right: boxed(right) }
        }
        FieldExpr::Compare { op, left, right } => {
            FieldExpr::Compare { op: *op, left: boxed(left), right: boxed(right) }
        }
        FieldExpr::Match { negated, value, pattern } => {
            FieldExpr::Match { negated: *negated, value: boxed(value), pattern: pattern.clone() }
        }
        FieldExpr::And(terms) => FieldExpr::And(terms.iter().map(without_parent_scope).collect()),
        FieldExpr::Or(terms) => FieldExpr::Or(terms.iter().map(without_parent_scope).collect()),
    }
}
