//! Filters a single trace that is requested by ID: keeps the matching spans and, for context, their
//! ancestors and descendants.

use std::collections::VecDeque;

use clew_model::Trace;
use clew_traceql::FieldRef;
use clew_traceql::eval::SpanFilter;
use clew_traceql::plan::Intrinsic;

use crate::QueryError;
use crate::error::TraceEvalError;
use crate::eval::structure::TraceStructure;
use crate::eval::trace_view::{TraceView, span_values};

/// Which spans of a trace to keep.
#[derive(Debug)]
pub struct SpanPruner {
    filter: SpanFilter,
    /// Number of generations of ancestors to keep above a match, or `None` for all.
    up: Option<u32>,
    /// Number of generations of descendants to keep below a match, or `None` for all.
    down: Option<u32>,
}

impl SpanPruner {
    /// Keeps the spans that match `query`, which must be a single filter, and their ancestors and
    /// descendants up to the given number of generations (`None` for all).
    ///
    /// # Errors
    /// [`QueryError`] if the query is anything else, or uses a field that is the same for the whole
    /// trace or changes when spans are removed.
    pub fn new(query: &str, up: Option<u32>, down: Option<u32>) -> Result<SpanPruner, QueryError> {
        let query = clew_traceql::parse(query)?;
        let plain = "must be one filter in braces, without pipelines, operators and metrics";
        let filter = query.as_filter().ok_or_else(|| QueryError::bad_request("q", plain))?;
        if let Some(field) = filter.fields().iter().find(|field| is_trace_level(field)) {
            let reason = format!("{field} is about the whole trace and cannot be used here");
            return Err(QueryError::bad_request("q", reason));
        }
        Ok(SpanPruner { filter: SpanFilter::new(filter), up, down })
    }

    /// Removes the other spans of a whole trace, and returns their number.
    ///
    /// # Errors
    /// [`QueryError`] if the filter cannot be evaluated on the data or the trace is damaged.
    pub fn apply(&self, trace: &mut Trace) -> Result<usize, QueryError> {
        let kept = self
            .kept_spans(trace)
            .map_err(|error| error.in_source(&format!("trace {}", trace.id)))?;
        let before = trace.spans.len();
        let mut kept = kept.into_iter();
        trace.spans.retain(|_| kept.next().unwrap_or(false));
        Ok(before - trace.spans.len())
    }

    fn kept_spans(&self, trace: &Trace) -> Result<Vec<bool>, TraceEvalError> {
        let view = TraceView::new(trace)?;
        let mut matches = Vec::with_capacity(trace.spans.len());
        for at in 0..trace.spans.len() {
            matches.push(match span_values(&view, at) {
                Some(values) => self.filter.matches(&values)?,
                None => false,
            });
        }
        let mut kept = matches.clone();
        add_ancestors(&mut kept, &matches, view.structure(), self.up);
        add_descendants(&mut kept, &matches, view.structure(), self.down);
        view.check()?;
        Ok(kept)
    }
}

/// The number of generations to go, as a countdown.
fn hop_limit(bound: Option<u32>) -> u64 {
    bound.map_or(u64::MAX, u64::from)
}

fn add_ancestors(
    kept: &mut [bool],
    matches: &[bool],
    structure: &TraceStructure,
    bound: Option<u32>,
) {
    // The remaining generations when each span was visited. A later visit with fewer can be
    // skipped.
    let mut left: Vec<Option<u64>> = vec![None; kept.len()];
    for at in (0..matches.len()).filter(|at| matches[*at]) {
        let (mut at, mut rest) = (at, hop_limit(bound));
        while let Some(more) = rest.checked_sub(1)
            && let Some(parent) = structure.parent(at)
            && left[parent].is_none_or(|passed| passed < more)
        {
            kept[parent] = true;
            left[parent] = Some(more);
            (at, rest) = (parent, if bound.is_none() { u64::MAX } else { more });
        }
    }
}

fn add_descendants(
    kept: &mut [bool],
    matches: &[bool],
    structure: &TraceStructure,
    bound: Option<u32>,
) {
    if bound == Some(0) {
        return;
    }
    let mut children: Vec<Vec<usize>> = vec![Vec::new(); kept.len()];
    for at in 0..kept.len() {
        if let Some(parent) = structure.parent(at) {
            children[parent].push(at);
        }
    }
    let mut seen = matches.to_vec();
    let mut next: VecDeque<(usize, u64)> =
        (0..matches.len()).filter(|at| matches[*at]).map(|at| (at, hop_limit(bound))).collect();
    // Breadth-first, so every span is reached with the most generations left.
    while let Some((at, rest)) = next.pop_front() {
        let Some(rest) = rest.checked_sub(1) else { continue };
        for child in std::mem::take(&mut children[at]) {
            if !std::mem::replace(&mut seen[child], true) {
                kept[child] = true;
                next.push_back((child, rest));
            }
        }
    }
}

/// Whether a field is the same for the whole trace, or changes when spans are removed.
fn is_trace_level(field: &FieldRef) -> bool {
    match field {
        FieldRef::Intrinsic { intrinsic: Intrinsic::ChildCount, .. } => false,
        FieldRef::AnySpan(_) | FieldRef::Intrinsic { intrinsic: Intrinsic::TraceId, .. } => true,
        FieldRef::Intrinsic { intrinsic, .. } => intrinsic.is_trace_level(),
        FieldRef::Function(_) => is_trace_level(field.innermost()),
        FieldRef::Attribute { .. } | FieldRef::Parent | FieldRef::ModelCall(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use clew_model::SpanId;

    use super::*;
    use crate::eval::structure::{ParentLink, parents};

    fn tree() -> TraceStructure {
        let link =
            |id: u8, parent: u8| ParentLink { id: SpanId([id; 8]).0, parent: [parent; 8], kind: 1 };
        let links = [link(1, 0), link(2, 1), link(3, 2), link(4, 3), link(5, 1)];
        TraceStructure::from_parents(&parents(&links, |_, _| true))
    }

    fn kept_around(at: usize, up: Option<u32>, down: Option<u32>) -> Vec<usize> {
        let matches: Vec<bool> = (1..6).map(|id| id == at).collect();
        let mut kept = matches.clone();
        add_ancestors(&mut kept, &matches, &tree(), up);
        add_descendants(&mut kept, &matches, &tree(), down);
        (1..6).filter(|id| kept[id - 1]).collect()
    }

    #[test]
    fn hops_are_counted_from_the_matches() {
        assert_eq!(kept_around(3, Some(0), Some(0)), [3]);
        assert_eq!(kept_around(3, Some(1), Some(0)), [2, 3]);
        assert_eq!(kept_around(4, None, Some(0)), [1, 2, 3, 4]);
        assert_eq!(kept_around(1, None, Some(1)), [1, 2, 5]);
        assert_eq!(kept_around(1, None, Some(2)), [1, 2, 3, 5]);
        assert_eq!(kept_around(1, Some(0), None), [1, 2, 3, 4, 5]);
    }

    #[test]
    fn only_plain_filters_on_spans_prune() {
        for query in [
            "{} | count() > 1",
            "{} >> {}",
            "{} | rate()",
            "{ rootName = `a` }",
            "{ nestedSetLeft = 1 }",
            "{ trace:id = `1` }",
            "{ .a = }",
            "{} && {}",
        ] {
            assert!(SpanPruner::new(query, None, None).is_err(), "{query}");
        }
        assert!(SpanPruner::new("{ span:childCount > 1 && parent.a = 1 }", None, None).is_ok());
        assert!(SpanPruner::new("{ }", None, None).unwrap().filter.is_always());
    }
}
