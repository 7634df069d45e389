//! Evaluates a query on the summary of a trace in a block's trace table, where that is possible.
//!
//! This is much cheaper than decoding the spans, and enough for most rules, which are about errors
//! and durations.

use clew_model::TraceSummary;
use clew_traceql::ast::{Pipeline, PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::plan::Intrinsic;
use clew_traceql::value::compare;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Query, SpanStatus, Static};

/// The summary of a whole trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WholeTraceFacts<'a> {
    /// Start time in nanoseconds since the epoch.
    pub start: u64,
    /// Duration in nanoseconds.
    pub duration: u64,
    /// Whether a span has the status `error`.
    pub errors: bool,
    /// Service and name of the root span, if it is there.
    pub root: Option<(&'a str, &'a str)>,
}

impl<'a> WholeTraceFacts<'a> {
    pub fn from_summary(summary: &'a TraceSummary) -> WholeTraceFacts<'a> {
        WholeTraceFacts {
            start: summary.start.0,
            duration: summary.duration_nanos(),
            errors: summary.error_count > 0,
            root: summary.root_service.as_deref().zip(summary.root_name.as_deref()),
        }
    }
}

/// Whether a trace with these facts matches the query; `None` if that takes its spans.
pub fn evaluate(query: &Query, facts: &WholeTraceFacts<'_>) -> Option<bool> {
    match &query.body {
        QueryBody::Search(pipeline) => pipeline_matches(pipeline, facts),
        QueryBody::Metrics(_) => None,
    }
}

fn pipeline_matches(pipeline: &Pipeline, facts: &WholeTraceFacts<'_>) -> Option<bool> {
    let mut stages =
        pipeline.stages.iter().filter(|stage| !matches!(stage, PipelineStage::Select(_)));
    let Some(PipelineStage::Spanset(first)) = stages.next() else { return None };
    // Later stages only take spans away.
    spansets_match(first, facts).filter(|matches| !matches || stages.next().is_none())
}

fn spansets_match(spansets: &SpansetExpr, facts: &WholeTraceFacts<'_>) -> Option<bool> {
    match spansets {
        SpansetExpr::Filter(filter) => Some(match_filter(filter, facts)?.matches),
        SpansetExpr::Pipeline(pipeline) => pipeline_matches(pipeline, facts),
        SpansetExpr::Binary { op, left, right } => {
            let (left, right) = (spansets_match(left, facts), spansets_match(right, facts));
            match op {
                SpansetOp::And => all([left, right]),
                SpansetOp::Or => any([left, right]),
                SpansetOp::Structural(..) => None,
            }
        }
    }
}

/// What the facts imply about a span filter.
#[derive(Debug, Clone, Copy)]
struct FilterMatch {
    /// Whether at least one span matches.
    matches: bool,
    /// Whether the result is the same for all spans.
    is_uniform: bool,
}

fn match_filter(filter: &FieldExpr, facts: &WholeTraceFacts<'_>) -> Option<FilterMatch> {
    match filter {
        FieldExpr::Literal(Static::Bool(matches)) => {
            Some(FilterMatch { matches: *matches, is_uniform: true })
        }
        FieldExpr::And(terms) => {
            let results: Vec<_> = terms.iter().map(|term| match_filter(term, facts)).collect();
            let matches =
                all(results.iter().map(|results| results.map(|results| results.matches)))?;
            // Two spans may each match one of the terms, and none both.
            let single = results.iter().flatten().filter(|results| !results.is_uniform).count();
            (!matches || single <= 1)
                .then_some(FilterMatch { matches, is_uniform: !matches || single == 0 })
        }
        FieldExpr::Or(terms) => {
            let results: Vec<_> = terms.iter().map(|term| match_filter(term, facts)).collect();
            let matches =
                any(results.iter().map(|results| results.map(|results| results.matches)))?;
            let is_uniform =
                results.iter().flatten().any(|results| results.matches && results.is_uniform);
            Some(FilterMatch { matches, is_uniform: !matches || is_uniform })
        }
        FieldExpr::Compare { op, left, right } => match (left.as_ref(), right.as_ref()) {
            (
                FieldExpr::Field(FieldRef::Intrinsic { intrinsic, .. }),
                FieldExpr::Literal(value),
            ) => match_comparison(*intrinsic, *op, value, facts),
            _ => None,
        },
        _ => None,
    }
}

fn match_comparison(
    intrinsic: Intrinsic,
    op: CompareOp,
    value: &Static,
    facts: &WholeTraceFacts<'_>,
) -> Option<FilterMatch> {
    let trace_level = |matches| Some(FilterMatch { matches, is_uniform: true });
    match (intrinsic, op, value) {
        (Intrinsic::Status, CompareOp::Eq, Static::Status(SpanStatus::Error)) => {
            Some(FilterMatch { matches: facts.errors, is_uniform: !facts.errors })
        }
        (Intrinsic::TraceDuration, _, Static::Duration(_)) => {
            let duration = Static::Duration(i64::try_from(facts.duration).unwrap_or(i64::MAX));
            trace_level(compare(op, &duration, value)?)
        }
        // No span takes longer than its trace.
        (Intrinsic::Duration, CompareOp::Gt | CompareOp::Ge, Static::Duration(limit)) => {
            let is_short = i64::try_from(facts.duration).is_ok_and(|duration| duration < *limit);
            is_short.then_some(FilterMatch { matches: false, is_uniform: true })
        }
        (Intrinsic::RootService, CompareOp::Eq, Static::String(name)) => {
            trace_level(facts.root.is_some_and(|(service, _)| *service == **name))
        }
        (Intrinsic::RootName, CompareOp::Eq, Static::String(name)) => {
            trace_level(facts.root.is_some_and(|(_, root)| *root == **name))
        }
        _ => None,
    }
}

fn all(terms: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let negated = any(terms.into_iter().map(|term| term.map(|term| !term)));
    negated.map(|negated| !negated)
}

/// Three-valued OR: true if any term is, otherwise `None` if any term is unknown.
fn any(terms: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let mut all_known = true;
    for term in terms {
        match term {
            Some(true) => return Some(true),
            Some(false) => {}
            None => all_known = false,
        }
    }
    all_known.then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_decide_queries_where_possible() {
        const SECOND: u64 = 1_000_000_000;
        let fine = WholeTraceFacts {
            start: 1,
            duration: SECOND,
            errors: false,
            root: Some(("shop", "GET /")),
        };
        let failed = WholeTraceFacts { errors: true, ..fine };
        let (yes, no, unknown) = (Some(true), Some(false), None);
        for (query, without_errors, with_errors) in [
            ("{}", yes, yes),
            ("{ status = error }", no, yes),
            ("{ status = error } | count() > 3", no, unknown),
            ("{ status = error || trace:duration > 2s }", no, yes),
            ("{ status = error && trace:duration < 2s }", no, yes),
            ("{ status = error && trace:duration > 2s }", no, no),
            ("{ status = error && name = `a` }", no, unknown),
            ("{ status = error } && { trace:rootService = `shop` }", no, yes),
            ("{ status = error } >> { name = `a` }", unknown, unknown),
            ("{ duration > 1m }", no, no),
            ("{ duration > 100ms }", unknown, unknown),
            ("{ trace:rootName = `GET /cart` }", no, no),
            ("{ status != error }", unknown, unknown),
            ("{ span.http.status_code = 500 }", unknown, unknown),
            ("{ trace:duration > 500ms } | select(name)", yes, yes),
        ] {
            let parsed = clew_traceql::parse(query).unwrap();
            assert_eq!(evaluate(&parsed, &fine), without_errors, "{query}");
            assert_eq!(evaluate(&parsed, &failed), with_errors, "{query}, with errors");
        }
        let headless = WholeTraceFacts { root: None, ..fine };
        let query = clew_traceql::parse("{ trace:rootService = `` }").unwrap();
        assert_eq!(evaluate(&query, &headless), no);
    }
}
