//! Finds the values without which a query matches nothing, so that value indexes can rule out blocks.

use std::sync::Arc;

use clew_block::{ValueClause, value_clauses};
use clew_traceql::ast::{
    MetricsExpr, Pipeline, PipelineStage, Query, QueryBody, SpansetExpr, SpansetOp, StructuralForm,
};
use clew_traceql::{AttributeScope, CompareOp, FieldExpr, FieldRef, ParsedQuery, prefilter};

/// A filter that some span or log record of every matching trace passes, and that a value index can
/// look up.
#[derive(Debug, Clone)]
pub struct ValueSelector {
    /// The filter as a search.
    pub query: ParsedQuery,
    /// All of these hold for a block with such a span or record.
    pub clauses: Vec<ValueClause>,
    pub reads_logs: bool,
    /// Whether it may be an ID, rather than the name of a service or an operation.
    pub may_be_rare: bool,
}

/// Comparisons and phrases, of which one holds. Each concerns a single span or record, whereas a
/// conjunction may need a span and its records.
type Alternatives = Vec<FieldExpr>;

impl ValueSelector {
    /// The selectors of a search or of one metrics function, those that may be rare first. Empty for an
    /// invalid query.
    pub fn all_of(query: &ParsedQuery) -> Vec<ValueSelector> {
        let required = match query.tree().map(|query| query.normalized().body) {
            Ok(QueryBody::Search(pipeline)) => of_pipeline(&pipeline),
            Ok(QueryBody::Metrics(MetricsExpr::Query(query))) => of_pipeline(&query.pipeline),
            Ok(QueryBody::Metrics(_)) | Err(_) => Vec::new(),
        };
        let mut selectors = Vec::from_iter(required.into_iter().filter_map(ValueSelector::new));
        selectors.sort_by_key(|selector| !selector.may_be_rare);
        selectors
    }

    fn new(alternatives: Alternatives) -> Option<ValueSelector> {
        let may_be_rare = may_be_rare(&alternatives);
        let filter = FieldExpr::or(alternatives);
        let clauses = Some(value_clauses(&prefilter(&filter))).filter(|all| !all.is_empty())?;
        let query = Query::filter(filter);
        let reads_logs = query.reads_events();
        Some(ValueSelector { query: query.into(), clauses, reads_logs, may_be_rare })
    }
}

/// Whether every span that passes the filter has a value that is indexed, and may be rare.
pub(super) fn needs_rare_value(filter: &FieldExpr) -> bool {
    of_filter(&filter.normalized()).iter().any(may_be_rare)
}

fn may_be_rare(alternatives: &Alternatives) -> bool {
    use AttributeScope::{Instrumentation, Resource};
    alternatives.iter().all(|condition| match condition {
        FieldExpr::Compare { left, .. } => match &**left {
            FieldExpr::Field(FieldRef::Attribute { scope, .. }) => {
                !matches!(scope, Some(Resource | Instrumentation))
            }
            other => matches!(other, FieldExpr::Wildcard(_)),
        },
        _ => true,
    })
}

fn of_pipeline(pipeline: &Pipeline) -> Vec<Alternatives> {
    let of_stage = |stage: &PipelineStage| match stage {
        PipelineStage::Spanset(spansets) => of_spansets(spansets),
        _ => Vec::new(),
    };
    pipeline.stages.iter().flat_map(of_stage).collect()
}

fn of_spansets(spansets: &SpansetExpr) -> Vec<Alternatives> {
    match spansets {
        SpansetExpr::Filter(filter) => of_filter(filter),
        SpansetExpr::Pipeline(pipeline) => of_pipeline(pipeline),
        SpansetExpr::Binary { op, left, right } => match op {
            SpansetOp::Or => of_either([of_spansets(left), of_spansets(right)]),
            SpansetOp::Structural(_, StructuralForm::Negated) => of_spansets(right),
            SpansetOp::And | SpansetOp::Structural(..) => {
                [of_spansets(left), of_spansets(right)].concat()
            }
        },
    }
}

fn of_filter(filter: &FieldExpr) -> Vec<Alternatives> {
    let condition = match filter {
        FieldExpr::And(terms) => return terms.iter().flat_map(of_filter).collect(),
        FieldExpr::Or(terms) => return of_either(terms.iter().map(of_filter)),
        FieldExpr::Phrase(_) => filter.clone(),
        FieldExpr::Compare { op: op @ CompareOp::Eq, left, right } => {
            let is_reversed = matches!(**left, FieldExpr::Literal(_));
            let (field, value) = if is_reversed { (right, left) } else { (left, right) };
            FieldExpr::Compare { op: *op, left: Box::new(on_own_span(field)), right: value.clone() }
        }
        _ => return Vec::new(),
    };
    let is_indexed = !value_clauses(&prefilter(&condition)).is_empty();
    Vec::from_iter(is_indexed.then(|| vec![condition]))
}

/// The value of a parent, or of any other span, is that of some span of the trace.
fn on_own_span(field: &FieldExpr) -> FieldExpr {
    FieldExpr::Field(match field {
        FieldExpr::Field(FieldRef::Attribute { scope, name, .. }) => {
            FieldRef::Attribute { parent: false, scope: *scope, name: Arc::clone(name) }
        }
        FieldExpr::Field(FieldRef::AnySpan(name)) => FieldRef::attribute(None, name),
        other => return other.clone(),
    })
}

/// What is required if one of the branches has to match.
fn of_either(branches: impl IntoIterator<Item = Vec<Alternatives>>) -> Vec<Alternatives> {
    let best = |required: Vec<Alternatives>| required.into_iter().min_by_key(|it| !may_be_rare(it));
    let united: Option<Vec<_>> = branches.into_iter().map(best).collect();
    Vec::from_iter(united.map(|all| all.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_every_match_needs_are_selectors() {
        let cases: [(&str, &[&str]); 13] = [
            (r#"{ name = "get" && 7 = span.a && span.b > 1 }"#, &["span.a = 7", r#"name = "get""#]),
            (r#"{ .a =~ "x|y" } | count_over_time()"#, &[r#".a = "x" || .a = "y""#]),
            (r#"{ name = "get" && .a = 1 } || { "478a08146f" }"#, &[r#".a = 1 || "478a08146f""#]),
            ("{ .a = 1 } >> { .b = 2 } | count() > 1", &[".a = 1", ".b = 2"]),
            ("{ .a = 1 } !>> { .b = 2 }", &[".b = 2"]),
            ("{ parent.span.a = 1 }", &["span.a = 1"]),
            ("{ any.a = 1 }", &[".a = 1"]),
            ("{ .a = 1 } || { status = error }", &[]),
            ("{ !(.a = 1) }", &[]),
            ("{ .a != 1 && .b = 0.5 && .c = true && .d = nil }", &[]),
            (r#"{ statusMessage = "" }"#, &[]),
            (r#"{ "timeout" }"#, &[]),
            ("{ .a = ", &[]),
        ];
        for (query, filters) in cases {
            let print = |filter: &&str| {
                clew_traceql::parse(&format!("{{ {filter} }}")).unwrap().to_string()
            };
            let found = ValueSelector::all_of(&query.into());
            let found = Vec::from_iter(found.iter().map(|it| it.query.text().to_owned()));
            assert_eq!(found, Vec::from_iter(filters.iter().map(print)), "{query}");
        }
    }
}
