//! Structural operators on two lists of spans. They use nested sets, so the work depends on the
//! length of the lists, not on the size of the trace.
//!
//! Spans below a missing parent keep their relations to each other. Those in or below a cycle have
//! none. A negated operator keeps the spans on its right that are not related to any on its left.

use std::collections::HashMap;

use clew_traceql::ast::{Relation, StructuralForm};

use super::{StructuralOp, TraceSpans};
use crate::eval::structure::{NestedSet, SpanParent, TraceStructure};

/// If less than one span in this many is on the right, it is cheaper to walk up from each than to
/// compute the whole structure.
const ANCESTOR_WALK_SHARE: usize = 3;

/// The result of `left op right`, in ascending order.
pub(super) fn apply_structural_op(
    operator: StructuralOp,
    left: &[u32],
    mut right: Vec<u32>,
    trace: &dyn TraceSpans,
) -> Vec<u32> {
    let upwards = matches!(operator.relation, Relation::Descendant | Relation::Child);
    let few = right.len() < trace.count() as usize / ANCESTOR_WALK_SHARE;
    if upwards
        && few
        && operator.form != StructuralForm::Union
        && walk_ancestors(operator, left, &mut right, trace)
    {
        return right;
    }
    let structure = trace.structure();
    let in_left = RelativeLookup::new(left, operator.relation, structure);
    if operator.form != StructuralForm::Union {
        let negated = operator.form == StructuralForm::Negated;
        right.retain(|span| in_left.has_relative(*span) != negated);
        return right;
    }
    let in_right = RelativeLookup::new(&right, inverse(operator.relation), structure);
    let mut both: Vec<u32> =
        left.iter().copied().filter(|span| in_right.has_relative(*span)).collect();
    both.extend(right.into_iter().filter(|span| in_left.has_relative(*span)));
    both.sort_unstable();
    both.dedup();
    both
}

/// Evaluates the operator by walking up from each span in `right`. Returns false if parents cannot
/// be looked up one by one.
fn walk_ancestors(
    operator: StructuralOp,
    left: &[u32],
    right: &mut Vec<u32>,
    trace: &dyn TraceSpans,
) -> bool {
    let mut visited: HashMap<u32, AncestorState> = HashMap::new();
    let mut path = Vec::new();
    let is_left = |span: u32| left.binary_search(&span).is_ok();
    if right.first().is_some_and(|span| trace.parent(*span).is_none()) {
        return false;
    }
    let mut is_related = |span: u32| {
        let Some(SpanParent::Span(parent)) = trace.parent(span) else { return false };
        let mut at = parent;
        // Stop at a root, a missing parent, or a span that was visited before. Spans in a cycle
        // have no root.
        let mut above = loop {
            if let Some(above) = visited.get(&at) {
                break *above;
            }
            visited.insert(at, AncestorState::default());
            path.push(at);
            match trace.parent(at) {
                Some(SpanParent::Span(next)) => at = next,
                Some(SpanParent::Root | SpanParent::Missing) => {
                    break AncestorState { connected: true, left: false };
                }
                None => break AncestorState::default(),
            }
        };
        while let Some(span) = path.pop() {
            above.left |= is_left(span);
            visited.insert(span, above);
        }
        above.connected
            && match operator.relation {
                Relation::Child => is_left(parent),
                _ => above.left,
            }
    };
    let negated = operator.form == StructuralForm::Negated;
    right.retain(|span| is_related(*span) != negated);
    true
}

/// The memoized result of walking up from a span.
#[derive(Clone, Copy, Default)]
struct AncestorState {
    /// False in and below a cycle.
    connected: bool,
    /// Whether the span or an ancestor is in the left operand.
    left: bool,
}

/// The relation with both sides swapped.
const fn inverse(relation: Relation) -> Relation {
    match relation {
        Relation::Descendant => Relation::Ancestor,
        Relation::Ancestor => Relation::Descendant,
        Relation::Child => Relation::Parent,
        Relation::Parent => Relation::Child,
        Relation::Sibling => Relation::Sibling,
    }
}

/// An index over one operand, to test whether a span is related to any of its spans.
struct RelativeLookup<'a> {
    structure: &'a TraceStructure,
    relation: Relation,
    /// The sorted keys: the left numbers of the spans, or of their parents.
    keys: Vec<i64>,
    /// For each left number, the largest right number up to it.
    ends: Vec<i64>,
    /// The spans, in ascending order.
    spans: &'a [u32],
}

impl<'a> RelativeLookup<'a> {
    fn new(
        spans: &'a [u32],
        relation: Relation,
        structure: &'a TraceStructure,
    ) -> RelativeLookup<'a> {
        let connected = spans
            .iter()
            .map(|span| structure.nested_set(*span as usize))
            .filter(|set| set.left > 0);
        let mut ends = Vec::new();
        let mut keys: Vec<i64> = match relation {
            Relation::Descendant => {
                let mut sets: Vec<(i64, i64)> =
                    connected.map(|set| (set.left, set.right)).collect();
                sets.sort_unstable();
                let mut largest = 0;
                for (_, right) in &sets {
                    largest = largest.max(*right);
                    ends.push(largest);
                }
                sets.into_iter().map(|(left, _)| left).collect()
            }
            Relation::Ancestor | Relation::Child => connected.map(|set| set.left).collect(),
            Relation::Parent | Relation::Sibling => connected.map(|set| set.parent_left).collect(),
        };
        keys.sort_unstable();
        RelativeLookup { structure, relation, keys, ends, spans }
    }

    /// Whether `span` is related to any of the spans.
    fn has_relative(&self, span: u32) -> bool {
        let NestedSet { left, right, parent_left: parent } =
            self.structure.nested_set(span as usize);
        if left <= 0 {
            return false;
        }
        match self.relation {
            // Sets are either nested or disjoint. A set that begins before this one and ends after
            // it contains it.
            Relation::Descendant => {
                let before = self.keys.partition_point(|key| *key < left);
                before
                    .checked_sub(1)
                    .and_then(|last| self.ends.get(last))
                    .is_some_and(|end| *end > right)
            }
            Relation::Ancestor => {
                let after = self.keys.partition_point(|key| *key <= left);
                self.keys.get(after).is_some_and(|key| *key < right)
            }
            Relation::Child => self.keys.binary_search(&parent).is_ok(),
            Relation::Parent => self.keys.binary_search(&left).is_ok(),
            Relation::Sibling => {
                let from = self.keys.partition_point(|key| *key < parent);
                let itself = usize::from(self.spans.binary_search(&span).is_ok());
                self.keys.get(from + itself).is_some_and(|key| *key == parent)
            }
        }
    }
}
