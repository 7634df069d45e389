//! The filter of a tag lookup, read leniently: editors send it while the user still types.

use crate::ast::{FieldExpr, Pipeline, PipelineStage, Query, QueryBody, SpansetExpr, SpansetOp};
use crate::field::FieldRef;
use crate::parser::{parse, parse_unfinished};
use crate::plan::ScopedField;

/// The filter for a tag lookup; `None` for no restriction.
///
/// A condition that is unfinished or makes no sense counts as true, and a query that cannot be used
/// at all as no filter. Structural queries restrict nothing. Every span that matches the query
/// passes the filter.
pub fn tag_filter(text: &str) -> Option<FieldExpr> {
    let query = parse(text).or_else(|_| parse_unfinished(text)).ok()?;
    let filter = drop_true_terms(query_filter(&query)?);
    (filter != FieldExpr::TRUE).then_some(filter)
}

fn query_filter(query: &Query) -> Option<FieldExpr> {
    match &query.body {
        QueryBody::Search(pipeline) => pipeline_filter(pipeline),
        QueryBody::Metrics(crate::ast::MetricsExpr::Query(query)) => {
            pipeline_filter(&query.pipeline)
        }
        QueryBody::Metrics(_) => None,
    }
}

fn pipeline_filter(pipeline: &Pipeline) -> Option<FieldExpr> {
    let mut filters = Vec::new();
    for stage in &pipeline.stages {
        if let PipelineStage::Spanset(spanset) = stage {
            filters.push(spanset_filter(spanset)?);
        }
    }
    // Each stage may refer to a different event or link, which a single filter cannot express.
    let is_chosen = |field: ScopedField| field.is_event() || field.is_link();
    let chooses =
        |filter: &FieldExpr| filter.fields().iter().flat_map(FieldRef::fields).any(is_chosen);
    let mut chosen = false;
    filters.retain(|filter| {
        let keep = !(chosen && chooses(filter));
        chosen |= chooses(filter);
        keep
    });
    Some(FieldExpr::and(filters))
}

/// `{a} && {b}` and `{a} || {b}` both return spans of either side.
fn spanset_filter(spanset: &SpansetExpr) -> Option<FieldExpr> {
    match spanset {
        SpansetExpr::Filter(filter) => Some(filter.clone()),
        SpansetExpr::Binary { op: SpansetOp::And | SpansetOp::Or, left, right } => {
            Some(FieldExpr::or([spanset_filter(left)?, spanset_filter(right)?]))
        }
        SpansetExpr::Binary { .. } => None,
        SpansetExpr::Pipeline(pipeline) => pipeline_filter(pipeline),
    }
}

/// Leaves out terms that are literally true.
pub(crate) fn drop_true_terms(filter: FieldExpr) -> FieldExpr {
    match filter {
        FieldExpr::And(terms) => FieldExpr::and(
            terms.into_iter().map(drop_true_terms).filter(|term| *term != FieldExpr::TRUE),
        ),
        FieldExpr::Or(terms) => {
            let terms: Vec<FieldExpr> = terms.into_iter().map(drop_true_terms).collect();
            if terms.contains(&FieldExpr::TRUE) {
                return FieldExpr::TRUE;
            }
            FieldExpr::or(terms)
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter_text(text: &str) -> Option<String> {
        tag_filter(text).map(|filter| filter.to_string())
    }

    fn some(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn complete_filters_restrict() {
        assert_eq!(filter_text("{ .a = 1 }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 } | select(.b)"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 } | { .b = 2 }"), some(".a = 1 && .b = 2"));
        assert_eq!(filter_text("{ event.a = 1 } | { event.b = 2 }"), some("event.a = 1"));
        assert_eq!(filter_text("{ .a = 1 } && { .b = 2 }"), some(".a = 1 || .b = 2"));
        assert_eq!(filter_text("{ .a = 1 } | rate()"), some(".a = 1"));
    }

    #[test]
    fn unfinished_matchers_count_as_true() {
        assert_eq!(filter_text("{ .a = 1 && .b = }"), some(".a = 1"));
        assert_eq!(filter_text("{ .b = && .a = 1 }"), some(".a = 1"));
        assert_eq!(filter_text("{ .b && }"), some(".b"));
        assert_eq!(filter_text("{ .a = 1 && resource.x }"), some(".a = 1 && resource.x"));
        assert_eq!(filter_text("{ .a = 1 && name }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 && .b = \"unclosed }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 && (.b = 2 || .c ="), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 && (.b = 2 && .c = )"), some(".a = 1 && .b = 2"));
        assert_eq!(filter_text("{ .a = 1 && .b =~ \"(\" }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 && duration > }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1 && .b = 1 .c }"), some(".a = 1"));
        assert_eq!(filter_text("{ .a = 1"), some(".a = 1"));
        assert_eq!(filter_text("{ 1 = `a` && .a = 1 }"), some(".a = 1"));
    }

    #[test]
    fn finished_spansets_of_an_unfinished_query_restrict() {
        let read = |text: &str| parse_unfinished(text).map(|query| query.to_string());
        for (text, finished) in [
            ("{ .a = 1 } && { .b = ", "{ .a = 1 } && { true }"),
            ("{ .a = 1 } && { .b = }", "{ .a = 1 } && { true }"),
            ("{ .a = } >> { .b = 1 }", "{ true } >> { .b = 1 }"),
            ("{ .a = 1 } >> { .b = 1 && .c", "{ .a = 1 } >> { .b = 1 && .c }"),
            ("{ .a = 1 } >> {", "{ .a = 1 } >> { true }"),
            ("{ .a = 1 } >>", "{ .a = 1 }"),
            ("{ .a = 1 } &", "{ .a = 1 }"),
            ("{ .a = 1 } && coun", "{ .a = 1 }"),
            ("({ .a = 1 } && { .b = 1 }) || ({ name", "({ .a = 1 } && { .b = 1 }) || { true }"),
            ("{ .a = 1 } | { .b = ", "{ .a = 1 } | { true }"),
            ("{ .a = 1 } | { .b = 1 } | by(", "{ .a = 1 } | { .b = 1 }"),
            ("{ .a = 1 } | count() >", "{ .a = 1 }"),
            ("{ .a = 1 } | rate() by(.", "{ .a = 1 }"),
            ("{ .a = 1 } | rate() | topk(", "{ .a = 1 } | rate()"),
        ] {
            let finished = crate::parse(finished).unwrap().to_string();
            assert_eq!(read(text), Ok(finished), "{text}");
        }
        for text in ["", "nonsense", "{ .a = 1 } {", "{ .a = 1 ) && .b = 2 }", "&& &&", ")"] {
            assert!(read(text).is_err(), "{text}");
        }
        assert_eq!(filter_text("{ .a = 1 } && { .b = 2 && .c = "), some(".a = 1 || .b = 2"));
    }

    #[test]
    fn unusable_queries_do_not_restrict() {
        for text in [
            "",
            " ",
            "{}",
            "{ }",
            "{ true }",
            "{",
            "}",
            "{ .a = 1 || .b = }",
            "{ .a = 1 } >> { .b }",
            "nonsense",
            "{ .a = }",
            "{ name }",
            "{ .a = 1 } {",
            "({} | rate()) / 2",
            "{ .a = 1 ) && .b = 2 }",
        ] {
            assert_eq!(filter_text(text), None, "{text}");
        }
    }
}
