//! What the table of traces in a block tells, and whether it is enough to judge a trace.
//!
//! Decoding the spans of a trace costs much more than looking at these facts, and most traces are
//! judged by rules about errors and durations.

use clew_traceql::ast::{Pipeline, PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::plan::Intrinsic;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Query, SpanStatus, Static};

/// Facts about a whole trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WholeTraceFacts<'a> {
    /// When it began, in nanoseconds since the epoch.
    pub start: u64,
    /// How long it took, in nanoseconds.
    pub duration: u64,
    /// Whether a span has the status `error`.
    pub errors: bool,
    /// Service and name of the root span, if it is there.
    pub root: Option<(&'a str, &'a str)>,
}

/// Whether a trace with these facts matches the query; nothing if only its spans tell.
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
        SpansetExpr::Filter(filter) => Some(some_span(filter, facts)?.matches),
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

/// What is known of the spans of a trace.
#[derive(Debug, Clone, Copy)]
struct KnownSpanFields {
    /// Whether one of them matches.
    matches: bool,
    /// Whether all of them match, or none does.
    alike: bool,
}

fn some_span(filter: &FieldExpr, facts: &WholeTraceFacts<'_>) -> Option<KnownSpanFields> {
    match filter {
        FieldExpr::Literal(Static::Bool(matches)) => {
            Some(KnownSpanFields { matches: *matches, alike: true })
        }
        FieldExpr::And(terms) => {
            let known: Vec<_> = terms.iter().map(|term| some_span(term, facts)).collect();
            let matches = all(known.iter().map(|known| known.map(|known| known.matches)))?;
            // Two spans may each match one of the terms, and none both.
            let single = known.iter().flatten().filter(|known| !known.alike).count();
            (!matches || single <= 1)
                .then_some(KnownSpanFields { matches, alike: !matches || single == 0 })
        }
        FieldExpr::Or(terms) => {
            let known: Vec<_> = terms.iter().map(|term| some_span(term, facts)).collect();
            let matches = any(known.iter().map(|known| known.map(|known| known.matches)))?;
            let alike = known.iter().flatten().any(|known| known.matches && known.alike);
            Some(KnownSpanFields { matches, alike: !matches || alike })
        }
        FieldExpr::Compare { op, left, right } => match (left.as_ref(), right.as_ref()) {
            (
                FieldExpr::Field(FieldRef::Intrinsic { intrinsic, .. }),
                FieldExpr::Literal(value),
            ) => compared(*intrinsic, *op, value, facts),
            _ => None,
        },
        _ => None,
    }
}

fn compared(
    intrinsic: Intrinsic,
    op: CompareOp,
    value: &Static,
    facts: &WholeTraceFacts<'_>,
) -> Option<KnownSpanFields> {
    let of_trace = |matches| Some(KnownSpanFields { matches, alike: true });
    match (intrinsic, op, value) {
        (Intrinsic::Status, CompareOp::Eq, Static::Status(SpanStatus::Error)) => {
            Some(KnownSpanFields { matches: facts.errors, alike: !facts.errors })
        }
        (Intrinsic::TraceDuration, _, Static::Duration(limit)) => {
            let duration = i64::try_from(facts.duration).unwrap_or(i64::MAX);
            of_trace(match op {
                CompareOp::Eq => duration == *limit,
                CompareOp::Ne => duration != *limit,
                CompareOp::Lt => duration < *limit,
                CompareOp::Le => duration <= *limit,
                CompareOp::Gt => duration > *limit,
                CompareOp::Ge => duration >= *limit,
            })
        }
        // No span takes longer than its trace.
        (Intrinsic::Duration, CompareOp::Gt | CompareOp::Ge, Static::Duration(limit)) => {
            let is_short = i64::try_from(facts.duration).is_ok_and(|duration| duration < *limit);
            is_short.then_some(KnownSpanFields { matches: false, alike: true })
        }
        (Intrinsic::RootService, CompareOp::Eq, Static::String(name)) => {
            of_trace(facts.root.is_some_and(|(service, _)| *service == **name))
        }
        (Intrinsic::RootName, CompareOp::Eq, Static::String(name)) => {
            of_trace(facts.root.is_some_and(|(_, root)| *root == **name))
        }
        _ => None,
    }
}

fn all(terms: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let negated = any(terms.into_iter().map(|term| term.map(|term| !term)));
    negated.map(|negated| !negated)
}

/// True if one is; otherwise nothing, if one is not known.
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
    fn facts_tell_what_they_can() {
        const SECOND: u64 = 1_000_000_000;
        let fine = WholeTraceFacts {
            start: 1,
            duration: SECOND,
            errors: false,
            root: Some(("shop", "GET /")),
        };
        let failed = WholeTraceFacts { errors: true, ..fine };
        let (yes, no, unknown) = (Some(true), Some(false), None);
        for (query, of_fine, of_failed) in [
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
            assert_eq!(evaluate(&parsed, &fine), of_fine, "{query}");
            assert_eq!(evaluate(&parsed, &failed), of_failed, "{query}, with errors");
        }
        let headless = WholeTraceFacts { root: None, ..fine };
        let query = clew_traceql::parse("{ trace:rootService = `` }").unwrap();
        assert_eq!(evaluate(&query, &headless), no);
    }
}
