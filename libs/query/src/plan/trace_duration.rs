//! Turns `trace:duration > x` into the minimum duration of a search. As a condition on spans, it would
//! have every match decoded, whereas trace tables and partial matches know the duration.

use clew_proto::query::v1::SearchRequest;
use clew_traceql::ast::{PipelineStage, QueryBody, SpansetExpr};
use clew_traceql::plan::Intrinsic;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Static};

use super::as_single_filter;

/// Rewrites a request without changing its result. The root does this, so that all leaves evaluate
/// the same filter, whichever release they run.
pub fn push_down_trace_duration(request: &mut SearchRequest) {
    let Ok(mut query) = clew_traceql::parse(&request.query) else { return };
    let QueryBody::Search(pipeline) = &mut query.body else { return };
    if request.max_duration_nanos != 0 || as_single_filter(pipeline).is_none() {
        return;
    }
    let Some(PipelineStage::Spanset(SpansetExpr::Filter(filter))) = pipeline.stages.first_mut()
    else {
        return;
    };
    let mut parts = match &*filter {
        FieldExpr::And(parts) => parts.clone(),
        other => vec![other.clone()],
    };
    let Some(nanos) = parts.iter().filter_map(minimum_nanos).max() else { return };
    parts.retain(|part| minimum_nanos(part).is_none());
    *filter = match parts.len() {
        0 | 1 => parts.pop().unwrap_or(FieldExpr::Literal(Static::Bool(true))),
        _ => FieldExpr::And(parts),
    };
    request.min_duration_nanos = request.min_duration_nanos.max(nanos);
    request.query = query.to_string();
}

/// The shortest trace that passes a comparison, if it tests nothing else.
fn minimum_nanos(part: &FieldExpr) -> Option<u64> {
    let FieldExpr::Compare { op, left, right } = part else { return None };
    let (
        FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::TraceDuration, .. }),
        FieldExpr::Literal(Static::Duration(nanos)),
    ) = (&**left, &**right)
    else {
        return None;
    };
    let nanos = match op {
        CompareOp::Ge => *nanos,
        CompareOp::Gt => nanos.checked_add(1)?,
        _ => return None,
    };
    u64::try_from(nanos).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pushed_down(query: &str) -> (String, u64) {
        let mut request = SearchRequest { query: query.to_owned(), ..SearchRequest::default() };
        push_down_trace_duration(&mut request);
        (request.query, request.min_duration_nanos)
    }

    #[test]
    fn only_a_bound_that_every_match_has_is_pushed_down() {
        for (query, rest, nanos) in [
            ("{ trace:duration > 2us }", "{ true }", 2_001),
            ("{ traceDuration >= 1us && .a = 1 } | select(.b)", "{ .a = 1 } | select(.b)", 1_000),
            ("{ .a = 1 && traceDuration > 1ns && .b = 2 }", "{ .a = 1 && .b = 2 }", 2),
        ] {
            let rest = clew_traceql::parse(rest).unwrap().to_string();
            assert_eq!(pushed_down(query), (rest, nanos));
        }
        for query in [
            "{ trace:duration < 2s }",
            "{ trace:duration > -2s }",
            "{ trace:duration > 2s || .a = 1 }",
            "{ trace:duration > 2s } || { .a = 1 }",
            "{ trace:duration > }",
        ] {
            assert_eq!(pushed_down(query), (query.to_owned(), 0));
        }
    }
}
