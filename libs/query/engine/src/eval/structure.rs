//! The tree of a trace: parents, nested sets and numbers of children.

use clew_model::trace::ParentResolver;
pub(crate) use clew_model::trace::{ParentLink, SpanParent};

/// Nested set number of a span that is unreachable from any root.
const UNREACHABLE: i64 = 0;
/// The parent's left number, for a root.
const NO_PARENT: i64 = -1;

/// The spans of a trace as trees. Roots are spans without a parent, and numbering starts at 1.
/// Spans whose ancestors did not arrive, or whose parents form a cycle, are *unreachable*.
#[derive(Debug)]
pub(crate) struct TraceStructure {
    nodes: Vec<NestedSetNode>,
    /// The trees below missing parents are numbered after this.
    last_reachable: i64,
}

/// The place of a span among all that have arrived. All numbers are 0 in and below a cycle.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NestedSet {
    pub(crate) left: i64,
    pub(crate) right: i64,
    /// The left number of its parent. It is -1 for a root, and unique if the parent is missing.
    pub(crate) parent_left: i64,
}

#[derive(Debug, Clone, Copy)]
struct NestedSetNode {
    parent: SpanParent,
    children: u32,
    set: NestedSet,
}

impl TraceStructure {
    /// Computes the trees from the parents. Children are visited in the order of the spans.
    pub(crate) fn from_parents(parents: &[SpanParent]) -> TraceStructure {
        let children = ChildLists::from_parents(parents);
        let node = |(at, parent): (usize, &SpanParent)| NestedSetNode {
            parent: *parent,
            children: u32::try_from(children.for_span(at).len()).unwrap_or(u32::MAX),
            set: NestedSet { left: UNREACHABLE, right: UNREACHABLE, parent_left: UNREACHABLE },
        };
        let mut nodes: Vec<NestedSetNode> = parents.iter().enumerate().map(node).collect();
        let mut number = 0;
        for root in (0..parents.len()).filter(|at| parents[*at] == SpanParent::Root) {
            nodes[root].set.parent_left = NO_PARENT;
            number_tree(root, &children, &mut nodes, &mut number);
        }
        let last_reachable = number;
        for orphan in (0..parents.len()).filter(|at| parents[*at] == SpanParent::Missing) {
            number += 1;
            nodes[orphan].set.parent_left = number;
            number_tree(orphan, &children, &mut nodes, &mut number);
        }
        TraceStructure { nodes, last_reachable }
    }

    pub(crate) fn nested_set(&self, at: usize) -> NestedSet {
        self.nodes[at].set
    }

    /// Tempo has no numbers for unreachable spans, and Traces Drilldown relies on that.
    const fn shown(&self, number: i64) -> i64 {
        if number > self.last_reachable { UNREACHABLE } else { number }
    }

    pub(crate) fn child_count(&self, at: usize) -> i64 {
        i64::from(self.nodes[at].children)
    }

    /// 0 for an unreachable span.
    pub(crate) fn left(&self, at: usize) -> i64 {
        self.shown(self.nodes[at].set.left)
    }

    /// 0 for an unreachable span.
    pub(crate) fn right(&self, at: usize) -> i64 {
        self.shown(self.nodes[at].set.right)
    }

    /// The parent's left number: -1 for a root, 0 for an unreachable span.
    pub(crate) fn parent_left(&self, at: usize) -> i64 {
        self.shown(self.nodes[at].set.parent_left)
    }

    pub(crate) fn span_parent(&self, at: usize) -> SpanParent {
        self.nodes.get(at).map_or(SpanParent::Missing, |node| node.parent)
    }

    /// The parent if it is among the spans, even if the span is unreachable.
    pub(crate) fn parent(&self, at: usize) -> Option<usize> {
        match self.nodes.get(at)?.parent {
            SpanParent::Span(parent) => Some(parent as usize),
            SpanParent::Root | SpanParent::Missing => None,
        }
    }
}

/// Numbers one tree. This is not recursive, because a malicious trace may be a chain of a million
/// spans.
fn number_tree(root: usize, children: &ChildLists, nodes: &mut [NestedSetNode], number: &mut i64) {
    let mut stack = vec![(root, 0)];
    *number += 1;
    nodes[root].set.left = *number;
    while let Some((at, next)) = stack.pop() {
        if let Some(child) = children.for_span(at).get(next) {
            stack.push((at, next + 1));
            let child = *child as usize;
            *number += 1;
            nodes[child].set.left = *number;
            nodes[child].set.parent_left = nodes[at].set.left;
            stack.push((child, 0));
        } else {
            *number += 1;
            nodes[at].set.right = *number;
        }
    }
}

/// The parent of each span.
pub(crate) fn parents(
    links: &[ParentLink],
    same_resource: impl Fn(usize, usize) -> bool,
) -> Vec<SpanParent> {
    let mut resolver = ParentResolver::default();
    resolver.read(links.iter().copied());
    links.iter().enumerate().map(|(at, link)| resolver.resolve(at, *link, &same_resource)).collect()
}

/// The children of all spans, in one list.
struct ChildLists {
    starts: Vec<u32>,
    children: Vec<u32>,
}

impl ChildLists {
    fn from_parents(parents: &[SpanParent]) -> ChildLists {
        let mut starts = vec![0u32; parents.len() + 1];
        for parent in parents {
            if let SpanParent::Span(parent) = parent {
                starts[*parent as usize + 1] += 1;
            }
        }
        for at in 1..starts.len() {
            starts[at] += starts[at - 1];
        }
        let mut next = starts.clone();
        let mut children = vec![0; starts.last().map_or(0, |count| *count as usize)];
        for (at, parent) in (0u32..).zip(parents) {
            if let SpanParent::Span(parent) = parent {
                let position = &mut next[*parent as usize];
                children[*position as usize] = at;
                *position += 1;
            }
        }
        ChildLists { starts, children }
    }

    fn for_span(&self, at: usize) -> &[u32] {
        &self.children[self.starts[at] as usize..self.starts[at + 1] as usize]
    }
}

#[cfg(test)]
mod tests {
    use clew_model::otlp::view::kind;

    use super::*;

    fn span(id: u8, parent: u8, kind: i32) -> ParentLink {
        ParentLink { id: [id; 8], parent: [parent; 8], kind }
    }

    /// (left, right, parent, children) of every span.
    fn numbers(links: &[ParentLink]) -> Vec<(i64, i64, i64, i64)> {
        let s = TraceStructure::from_parents(&parents(links, |_, _| true));
        (0..links.len())
            .map(|at| (s.left(at), s.right(at), s.parent_left(at), s.child_count(at)))
            .collect()
    }

    #[test]
    fn a_tree_is_numbered_depth_first() {
        let tree = [span(1, 0, 1), span(2, 1, 1), span(3, 1, 1), span(4, 2, 1)];
        assert_eq!(numbers(&tree), [(1, 8, -1, 2), (2, 5, 1, 1), (6, 7, 1, 0), (3, 4, 2, 0)]);
    }

    #[test]
    fn spans_without_a_path_to_a_root_are_unreachable() {
        let orphans = [
            span(1, 0, 1),
            span(2, 9, 1),
            span(3, 2, 1),
            span(4, 5, 1),
            span(5, 4, 1),
            span(6, 6, 1),
        ];
        let cut = |children| (0, 0, 0, children);
        assert_eq!(numbers(&orphans), [(1, 2, -1, 0), cut(1), cut(0), cut(1), cut(1), cut(0)]);
        let structure = TraceStructure::from_parents(&parents(&orphans, |_, _| true));
        assert_eq!((structure.parent(2), structure.parent(1)), (Some(1), None));
    }

    #[test]
    fn two_sides_of_a_call_with_one_id_are_parent_and_child() {
        let spans = [span(1, 0, kind::CLIENT), span(1, 0, kind::SERVER), span(2, 1, 1)];
        assert_eq!(numbers(&spans), [(1, 6, -1, 1), (2, 5, 1, 1), (3, 4, 2, 0)]);
        // The child was only reported by the client's resource.
        let by_client = parents(&spans, |a, b| a != 1 && b != 1);
        assert_eq!(by_client[2], SpanParent::Span(0));
    }

    #[test]
    fn a_long_chain_needs_no_deep_stack() {
        let link = |at: u64| ParentLink {
            id: (at + 1).to_be_bytes(),
            parent: at.to_be_bytes(),
            kind: kind::INTERNAL,
        };
        let links: Vec<ParentLink> = (0..100_000).map(link).collect();
        assert_eq!(numbers(&links)[99_999], (100_000, 100_001, 99_999, 0));
    }
}
