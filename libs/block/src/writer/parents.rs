//! Finds the parent of each span among the spans of its trace, by the same rule as
//! `Trace::unshare_span_ids`.

use clew_model::TimeInterval;
use clew_model::otlp::view::kind;

use crate::columns::ParentLocation;
use crate::encoding::codec::to_u32;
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

/// The spans of the current trace by ID; reused for all traces.
#[derive(Debug, Default)]
pub(super) struct ParentResolver {
    /// Span ID and position, sorted.
    by_id: Vec<(u64, u32)>,
}

impl ParentResolver {
    /// Reads a trace.
    pub(super) fn read(&mut self, spans: &[PositionedSpan<'_>]) {
        self.by_id.clear();
        self.by_id.extend(
            (0..).zip(spans).map(|(at, span): (u32, _)| (u64::from_be_bytes(span.span_id), at)),
        );
        self.by_id.sort_unstable();
    }

    /// Positions of the spans with an ID.
    fn positions_with_id(&self, id: [u8; 8]) -> impl Iterator<Item = usize> + '_ {
        let id = u64::from_be_bytes(id);
        let from = self.by_id.partition_point(|(other, _)| *other < id);
        let found = self.by_id.get(from..).unwrap_or_default();
        found.iter().take_while(move |(other, _)| *other == id).map(|(_, at)| *at as usize)
    }

    /// Where the parent of the span at `at` is, if the trace's first span is at `first_row`.
    ///
    /// A server span that shares its ID with a client span is the client span's child. Children of
    /// a shared ID belong to the server span, unless only the client's resource reported them.
    pub(super) fn resolve(
        &self,
        at: usize,
        span: &PositionedSpan<'_>,
        spans: &[PositionedSpan<'_>],
        first_row: u32,
    ) -> ParentLocation {
        let to_location = |at: usize| ParentLocation::Row(first_row.saturating_add(to_u32(at)));
        if span.kind == kind::SERVER
            && let Some((client, server)) = self.shared_id_spans(span.span_id, spans)
            && server == at
        {
            return to_location(client);
        }
        if span.parent_id == [0; 8] {
            return ParentLocation::Root;
        }
        if span.parent_id == span.span_id {
            return ParentLocation::Elsewhere;
        }
        if let Some((client, server)) = self.shared_id_spans(span.parent_id, spans) {
            let client_only =
                spans[client].resource == span.resource && spans[server].resource != span.resource;
            return to_location(if client_only { client } else { server });
        }
        self.positions_with_id(span.parent_id).next().map_or(ParentLocation::Elsewhere, to_location)
    }

    /// The client and the server span of an ID that both have.
    fn shared_id_spans(&self, id: [u8; 8], spans: &[PositionedSpan<'_>]) -> Option<(usize, usize)> {
        let first = |kind| self.positions_with_id(id).find(|at| spans[*at].kind == kind);
        Some((first(kind::CLIENT)?, first(kind::SERVER)?))
    }
}

#[cfg(test)]
mod tests {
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
        parents.read(spans);
        spans.iter().enumerate().map(|(at, span)| parents.resolve(at, span, spans, 10)).collect()
    }

    #[test]
    fn parents_are_found_by_id() {
        let spans = [span(1, 0, 1, 0), span(2, 1, 1, 0), span(3, 9, 1, 0), span(4, 4, 1, 0)];
        assert_eq!(
            parents(&spans),
            [
                ParentLocation::Root,
                ParentLocation::Row(10),
                ParentLocation::Elsewhere,
                ParentLocation::Elsewhere
            ]
        );
    }

    #[test]
    fn the_two_sides_of_a_call_under_one_id_are_parent_and_child() {
        let spans = [
            span(1, 0, kind::CLIENT, 0),
            span(1, 0, kind::SERVER, 1),
            span(2, 1, 1, 1),
            span(3, 1, 1, 0),
        ];
        assert_eq!(
            parents(&spans),
            [
                ParentLocation::Root,
                ParentLocation::Row(10),
                ParentLocation::Row(11),
                ParentLocation::Row(10)
            ]
        );
    }
}
