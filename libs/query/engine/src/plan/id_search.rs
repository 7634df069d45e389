//! Searches for an ID, which may cover the whole retention. People know neither its attribute nor its
//! type, so such a search has several alternatives, and value indexes often serve only some of them.

use clew_traceql::ast::{Pipeline, PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::{CompareOp, FieldExpr, FieldRef, ParsedQuery};

use super::value_selectors::needs_rare_value;

/// Whether a search, or one of its alternatives, asks for a value that few traces may have.
pub fn may_look_for_id(query: &ParsedQuery) -> bool {
    matches!(
        query.tree().map(|query| &query.body),
        Ok(QueryBody::Search(pipeline)) if pipeline.filters().into_iter().any(filter_has_id)
    )
}

fn filter_has_id(filter: &FieldExpr) -> bool {
    match filter {
        FieldExpr::And(terms) | FieldExpr::Or(terms) => terms.iter().any(filter_has_id),
        FieldExpr::Phrase(phrase) if resembles_id(phrase.text()) => true,
        FieldExpr::Compare { op: CompareOp::Eq, left, .. } if may_hold_any_id(left) => true,
        other => needs_rare_value(other),
    }
}

/// `INV-20931`, `ann@example.org` and `KXQZPL` do, but `Timeout` and `connection refused` do not.
fn resembles_id(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
        || !text.contains(char::is_whitespace) && text.contains(|c: char| !c.is_alphabetic())
        || text.bytes().all(|byte| byte.is_ascii_uppercase())
}

fn may_hold_any_id(operand: &FieldExpr) -> bool {
    match operand {
        FieldExpr::Field(FieldRef::Intrinsic { intrinsic, .. }) => intrinsic.hex_digits().is_some(),
        other => matches!(other, FieldExpr::Wildcard(_)),
    }
}

/// A search without those of its alternatives that no value index serves. It finds no other traces
/// than the whole search.
#[derive(Debug, Clone, PartialEq)]
pub struct IndexedSearch {
    pub query: ParsedQuery,
    pub left_out: Vec<FieldExpr>,
}

impl IndexedSearch {
    /// `None` if indexes serve all of the search or nothing of it, or if a later stage needs all spans.
    pub fn of(query: &ParsedQuery) -> Option<IndexedSearch> {
        let mut query = query.tree().ok()?.clone();
        let QueryBody::Search(Pipeline { stages }) = &mut query.body else { return None };
        let [PipelineStage::Spanset(spansets), rest @ ..] = &mut stages[..] else { return None };
        if !rest.iter().all(|stage| matches!(stage, PipelineStage::Select(_))) {
            return None;
        }
        let mut left_out = Vec::new();
        *spansets = indexed_spansets(spansets, &mut left_out)?;
        (!left_out.is_empty()).then(|| IndexedSearch { query: query.into(), left_out })
    }

    /// Whether all that is left out are other places for an ID, rather than conditions of their own.
    pub fn leaves_out_only_ids(&self) -> bool {
        self.left_out.iter().all(filter_has_id)
    }
}

fn indexed_spansets(spansets: &SpansetExpr, left_out: &mut Vec<FieldExpr>) -> Option<SpansetExpr> {
    let mut filters = Vec::new();
    collect_alternatives(spansets, &mut filters)?;
    let kept = keep_indexed(filters, left_out).into_iter().map(SpansetExpr::Filter);
    kept.reduce(|left, right| SpansetExpr::Binary {
        op: SpansetOp::Or,
        left: Box::new(left),
        right: Box::new(right),
    })
}

/// Adds the filters of `{ a } || { b }`. `None` if there is another operator.
fn collect_alternatives<'a>(
    spansets: &'a SpansetExpr,
    filters: &mut Vec<&'a FieldExpr>,
) -> Option<()> {
    match spansets {
        SpansetExpr::Filter(filter) => filters.push(filter),
        SpansetExpr::Binary { op: SpansetOp::Or, left, right } => {
            collect_alternatives(left, filters)?;
            collect_alternatives(right, filters)?;
        }
        SpansetExpr::Binary { .. } | SpansetExpr::Pipeline(_) => return None,
    }
    Some(())
}

fn keep_indexed<'a>(
    alternatives: impl IntoIterator<Item = &'a FieldExpr>,
    left_out: &mut Vec<FieldExpr>,
) -> Vec<FieldExpr> {
    let mut kept = Vec::new();
    for alternative in alternatives {
        match indexed_filter(alternative, left_out) {
            Some(part) => kept.push(part),
            None => left_out.push(alternative.clone()),
        }
    }
    kept
}

/// Adds to `left_out` only if something is kept.
fn indexed_filter(filter: &FieldExpr, left_out: &mut Vec<FieldExpr>) -> Option<FieldExpr> {
    match filter {
        _ if needs_rare_value(filter) => Some(filter.clone()),
        FieldExpr::Or(terms) => {
            let mut others = Vec::new();
            let kept = Some(keep_indexed(terms, &mut others)).filter(|kept| !kept.is_empty())?;
            left_out.append(&mut others);
            Some(FieldExpr::or(kept))
        }
        // One term is enough to find the traces, on which the others are then tested.
        FieldExpr::And(terms) => terms.iter().enumerate().find_map(|(at, term)| {
            let part = indexed_filter(term, left_out)?;
            let mut terms = terms.clone();
            terms[at] = part;
            Some(FieldExpr::and(terms))
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_told_from_a_common_condition() {
        for (query, expected) in [
            (r#"{ .order.id = 48213 || "order.id:48213" }"#, true),
            (r#"{ .* = 7 || "7" }"#, true),
            (r#"{ "INV-20931" && status = error }"#, true),
            (r#"{ "ann@example.org" } >> {}"#, true),
            (r#"{ span:id = "807e096af2b66744" }"#, true),
            (r#"{ "Timeout" || "read failed" }"#, false),
            (r#"{ !"INV-20931" }"#, false),
            (r#"{ resource.service.name = "shop" || status = error }"#, false),
            ("{ .a = ", false),
        ] {
            assert_eq!(may_look_for_id(&query.into()), expected, "{query}");
        }
    }

    #[test]
    fn only_alternatives_without_an_index_are_left_out() {
        for (query, expected) in [
            (r#"{ .a = 7 || "a:7" }"#, Some(("{ .a = 7 }", r#""a:7""#))),
            (
                r#"{ .* = 2026118473 || "2026118473" }"#,
                Some((r#"{ "2026118473" }"#, ".* = 2026118473")),
            ),
            (
                r#"{ ("b" || "c") && (.a = 7 || "a:7") } | select(.d)"#,
                Some((r#"{ ("b" || "c") && .a = 7 } | select(.d)"#, r#""a:7""#)),
            ),
            ("{ status = error } || { .a = 7 }", Some(("{ .a = 7 }", "status = error"))),
            (r#"{ .a = 7 && (.b = 1 || "b:1") }"#, None),
            (r#"{ "INV-20931" }"#, None),
            (r#"{ .a = 7 || "a:7" } | count() < 2"#, None),
            (r#"{ .a = 7 || "a:7" } !>> {}"#, None),
        ] {
            let found = IndexedSearch::of(&query.into()).map(|found| {
                (found.query.text().to_owned(), FieldExpr::or(found.left_out).to_string())
            });
            let expected = expected.map(|(kept, left_out)| {
                (clew_traceql::parse(kept).unwrap().to_string(), left_out.to_owned())
            });
            assert_eq!(found, expected, "{query}");
        }
    }
}
