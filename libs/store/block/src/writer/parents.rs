//! The spans of a trace at their rows, and the rows of their parents.

use clew_model::TimeInterval;
use clew_model::trace::{ParentLink, ParentResolver, SpanParent};

use crate::columns::ParentLocation;
use crate::page::StoredSpan;

/// A span at its final row in the block.
#[derive(Debug, Clone, Copy)]
pub(super) struct PositionedSpan<'a> {
    pub(super) stored: StoredSpan<'a>,
    /// The index of the span table that it comes from.
    pub(super) table: u32,
    pub(super) period: TimeInterval,
    pub(super) span_id: [u8; 8],
    pub(super) parent_id: [u8; 8],
    pub(super) kind: i32,
    pub(super) status: i32,
    /// Its ordinal in the output block.
    pub(super) resource: u32,
    /// Its ordinal in the output block.
    pub(super) scope: u32,
}

impl PositionedSpan<'_> {
    pub(super) const fn link(&self) -> ParentLink {
        ParentLink { id: self.span_id, parent: self.parent_id, kind: self.kind }
    }
}

/// Where the parent of the span at `at` is, if the trace's first span is at `first_row`.
pub(super) fn locate_parent(
    resolver: &ParentResolver,
    spans: &[PositionedSpan<'_>],
    at: usize,
    first_row: u32,
) -> ParentLocation {
    match resolver.resolve(at, spans[at].link(), |a, b| spans[a].resource == spans[b].resource) {
        SpanParent::Root => ParentLocation::Root,
        SpanParent::Missing => ParentLocation::Elsewhere,
        SpanParent::Span(parent) => ParentLocation::Row(first_row.saturating_add(parent)),
    }
}

#[cfg(test)]
mod tests {
    use clew_model::otlp::view::kind;

    use super::ParentLocation::{Elsewhere, Root, Row};
    use super::*;

    fn span(id: u8, parent: u8, kind: i32, resource: u32) -> PositionedSpan<'static> {
        PositionedSpan {
            stored: StoredSpan::Encoded(&[]),
            table: 0,
            period: TimeInterval::default(),
            span_id: [id; 8],
            parent_id: [parent; 8],
            kind,
            status: 0,
            resource,
            scope: 0,
        }
    }

    fn parents(spans: &[PositionedSpan<'_>]) -> Vec<ParentLocation> {
        let mut parents = ParentResolver::default();
        parents.read(spans.iter().map(PositionedSpan::link));
        (0..spans.len()).map(|at| locate_parent(&parents, spans, at, 10)).collect()
    }

    #[test]
    fn parents_are_found_by_id() {
        let spans = [span(1, 0, 1, 0), span(2, 1, 1, 0), span(3, 9, 1, 0), span(4, 4, 1, 0)];
        assert_eq!(parents(&spans), [Root, Row(10), Elsewhere, Elsewhere]);
    }

    #[test]
    fn the_two_sides_of_a_call_under_one_id_are_parent_and_child() {
        let spans = [
            span(1, 0, kind::CLIENT, 0),
            span(1, 0, kind::SERVER, 1),
            span(2, 1, 1, 1),
            span(3, 1, 1, 0),
        ];
        assert_eq!(parents(&spans), [Root, Row(10), Row(11), Row(10)]);
    }
}
