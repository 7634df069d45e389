//! Matches the spans of two traces that do the same thing: those with the same service, name and
//! kind, preferably in the same position.
//!
//! Spans with matching parents are matched first, in their order. The others are then matched
//! wherever they are. So if a new span was inserted between two others, the spans below it do not
//! all look new.

use std::collections::{HashMap, VecDeque};

use super::outline::TraceOutline;

/// The matches between two traces, by positions in their outlines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpanAlignment {
    /// For each span of the first trace, the matching one in the second.
    pub base_to_compare: Vec<Option<usize>>,
    /// For each span of the second trace, the matching one in the first.
    pub compare_to_base: Vec<Option<usize>>,
}

/// Identifies a combination of service, name and kind, across both traces.
type OperationId = usize;

/// Stands for the missing parent of a root.
const TOP: usize = usize::MAX;

impl SpanAlignment {
    pub fn new(base: &TraceOutline, compare: &TraceOutline) -> SpanAlignment {
        let mut operation_ids = HashMap::new();
        let (base_to_compare, compare_to_base) = (
            operation_ids_by_span(base, &mut operation_ids),
            operation_ids_by_span(compare, &mut operation_ids),
        );
        let mut below: HashMap<(usize, OperationId), VecDeque<usize>> = HashMap::new();
        let mut anywhere: HashMap<OperationId, VecDeque<usize>> = HashMap::new();
        for (at, identity) in base_to_compare.iter().enumerate() {
            below.entry((parent(base, at), *identity)).or_default().push_back(at);
            anywhere.entry(*identity).or_default().push_back(at);
        }
        let mut matches = SpanAlignment {
            base_to_compare: vec![None; base_to_compare.len()],
            compare_to_base: vec![None; compare_to_base.len()],
        };
        for is_anywhere in [false, true] {
            for (at, identity) in compare_to_base.iter().enumerate() {
                if matches.compare_to_base[at].is_some() {
                    continue;
                }
                let base_parent = match parent(compare, at) {
                    TOP => Some(TOP),
                    parent => matches.compare_to_base[parent],
                };
                let near =
                    base_parent.and_then(|base_parent| below.get_mut(&(base_parent, *identity)));
                let mut found = near.and_then(|found| matches.pop_unmatched(found));
                if found.is_none() && is_anywhere {
                    found =
                        anywhere.get_mut(identity).and_then(|found| matches.pop_unmatched(found));
                }
                if let Some(found) = found {
                    matches.compare_to_base[at] = Some(found);
                    matches.base_to_compare[found] = Some(at);
                }
            }
        }
        matches
    }

    /// The next candidate without a match.
    fn pop_unmatched(&self, candidates: &mut VecDeque<usize>) -> Option<usize> {
        while let Some(at) = candidates.pop_front() {
            if self.base_to_compare[at].is_none() {
                return Some(at);
            }
        }
        None
    }
}

fn parent(outline: &TraceOutline, at: usize) -> usize {
    usize::try_from(outline.parent[at]).unwrap_or(TOP)
}

fn operation_ids_by_span<'a>(
    outline: &'a TraceOutline,
    operation_ids: &mut HashMap<(&'a str, &'a str, i32), OperationId>,
) -> Vec<OperationId> {
    let identity = |at| {
        let service = outline.services[outline.service[at] as usize].as_str();
        let name = outline.names[outline.name[at] as usize].as_str();
        let next = operation_ids.len();
        *operation_ids.entry((service, name, outline.kind[at])).or_insert(next)
    };
    (0..outline.id.len()).map(identity).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates an outline from names and parents.
    fn outline(spans: &[(&str, i64)]) -> TraceOutline {
        let count = spans.len();
        TraceOutline {
            services: vec!["shop".to_owned()],
            names: spans.iter().map(|(name, _)| (*name).to_owned()).collect(),
            id: vec![clew_model::SpanId([1; 8]); count],
            parent: spans.iter().map(|(_, parent)| *parent).collect(),
            service: vec![0; count],
            name: (0..).take(count).collect(),
            kind: vec![0; count],
            ..TraceOutline::default()
        }
    }

    fn matched(base: &[(&str, i64)], compare: &[(&str, i64)]) -> Vec<Option<usize>> {
        let matches = SpanAlignment::new(&outline(base), &outline(compare));
        for (at, found) in matches.base_to_compare.iter().enumerate() {
            assert!(found.is_none_or(|found| matches.compare_to_base[found] == Some(at)));
        }
        matches.compare_to_base
    }

    #[test]
    fn spans_are_matched_below_the_same_parent() {
        let base = [("root", -1), ("a", 0), ("db", 1), ("b", 0), ("db", 3)];
        let without_a = [("root", -1), ("b", 0), ("db", 1)];
        assert_eq!(matched(&base, &without_a), [Some(0), Some(3), Some(4)]);
        let twice = [("root", -1), ("b", 0), ("b", 0), ("db", 2)];
        assert_eq!(matched(&base, &twice), [Some(0), Some(3), None, Some(2)]);
    }

    #[test]
    fn an_inserted_span_is_the_only_unmatched_one() {
        let base = [("root", -1), ("a", 0), ("b", 1)];
        let with_proxy = [("root", -1), ("proxy", 0), ("a", 1), ("b", 2)];
        assert_eq!(matched(&base, &with_proxy), [Some(0), None, Some(1), Some(2)]);
        assert_eq!(matched(&[], &base), [None, None, None]);
    }
}
