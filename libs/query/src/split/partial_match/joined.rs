//! Combines the partial matches of a trace into the spans of a pipeline.

use std::cell::OnceCell;

use clew_model::TimeInterval;
use clew_proto::query::v1::Piece;
use clew_proto::query::v1::piece::Passing;
use clew_traceql::EvalError;
use clew_traceql::value::Static;

use crate::eval::pipeline::TraceSpans;
use crate::eval::structure::{SpanParent, TraceStructure};
use crate::plan::SearchPlan;

/// The code of a parent that is not in the partial match. Greater codes are positions in the
/// partial match.
const ABSENT: u32 = 1;

/// The spans of all partial matches, in canonical order.
pub(super) struct JoinedTrace {
    spans: Vec<JoinedSpan>,
    /// For each filter, the spans that pass in ascending order, or `None` if all do.
    passing: Vec<Option<Vec<u32>>>,
    /// The period of the trace.
    period: TimeInterval,
    /// All are [`SpanParent::Missing`] if the search is not structural.
    parents: Vec<SpanParent>,
    structure: OnceCell<TraceStructure>,
}

#[derive(Debug, Clone, Copy)]
struct JoinedSpan {
    start: u64,
    id: [u8; 8],
    piece: usize,
    position: u32,
    duration: u64,
}

impl JoinedSpan {
    /// The period of the span. Unknown if no span of its partial match has a time.
    fn period(&self) -> TimeInterval {
        TimeInterval { start: self.start, end: self.start.saturating_add(self.duration) }
    }
}

impl JoinedTrace {
    /// `None` if the partial matches are not sufficient or malformed.
    pub(super) fn from_pieces(pieces: &[Piece], plan: &SearchPlan) -> Option<JoinedTrace> {
        let mut spans: Vec<JoinedSpan> = Vec::new();
        for (at, piece) in pieces.iter().enumerate() {
            let (ids, rest) = piece.span_ids.as_chunks::<8>();
            let fits = rest.is_empty()
                && piece.starts.len() == ids.len()
                && piece.durations.len() == ids.len()
                && piece.passing.len() == plan.filter_count();
            if !fits || ids.is_empty() {
                return None;
            }
            let values = ids.iter().zip(&piece.starts).zip(&piece.durations);
            spans.extend((0..).zip(values).map(|(position, ((id, start), duration))| JoinedSpan {
                start: *start,
                id: *id,
                piece: at,
                position,
                duration: *duration,
            }));
        }
        let periods = spans.iter().map(JoinedSpan::period);
        let period = periods.fold(TimeInterval::default(), TimeInterval::covering);
        // The sort is stable: it keeps the order of two spans with the same ID, which are from the
        // same partial match.
        spans.sort_by_key(|span| (span.period().within(period).start, span.id));
        let positions = JoinedPositions::from_spans(&spans, pieces);
        let ids = SpanIdIndex::from_spans(&spans)?;
        let parents = if plan.is_structural() {
            resolve_parents(&spans, pieces, &positions, &ids)?
        } else {
            vec![SpanParent::Missing; spans.len()]
        };
        let passing =
            (0..plan.filter_count()).map(|filter| join_filter_matches(pieces, filter, &positions));
        Some(JoinedTrace {
            passing: passing.collect::<Option<_>>()?,
            period,
            spans,
            parents,
            structure: OnceCell::new(),
        })
    }

    pub(super) fn len(&self) -> u32 {
        u32::try_from(self.spans.len()).unwrap_or(u32::MAX)
    }

    pub(super) fn period(&self) -> TimeInterval {
        self.period
    }

    /// The partial match that a span is from, and its position there.
    pub(super) fn origin(&self, span: u32) -> Option<(usize, u32)> {
        self.spans.get(span as usize).map(|span| (span.piece, span.position))
    }

    /// The spans that pass a filter, in ascending order.
    pub(super) fn filter_matches(&self, filter: usize) -> Vec<u32> {
        match self.passing.get(filter) {
            None => Vec::new(),
            Some(None) => (0..self.len()).collect(),
            Some(Some(spans)) => spans.clone(),
        }
    }
}

/// The new position of each span of each partial match.
struct JoinedPositions(Vec<Vec<u32>>);

impl JoinedPositions {
    fn from_spans(spans: &[JoinedSpan], pieces: &[Piece]) -> JoinedPositions {
        let mut positions: Vec<Vec<u32>> =
            pieces.iter().map(|piece| vec![0; piece.starts.len()]).collect();
        for (at, span) in (0..).zip(spans) {
            positions[span.piece][span.position as usize] = at;
        }
        JoinedPositions(positions)
    }

    fn get(&self, piece: usize, position: u32) -> Option<u32> {
        self.0.get(piece)?.get(position as usize).copied()
    }
}

/// Finds spans by ID.
struct SpanIdIndex(Vec<([u8; 8], u32)>);

/// The result of looking up an ID.
enum SpanIdMatch {
    NotFound,
    One(u32),
    /// Two spans of the same partial match: both sides of a call.
    Several,
}

impl SpanIdIndex {
    /// `None` if two partial matches contain the same ID: either two versions of one span, or the
    /// two sides of a call.
    fn from_spans(spans: &[JoinedSpan]) -> Option<SpanIdIndex> {
        let mut ids: Vec<([u8; 8], u32)> =
            (0..).zip(spans).map(|(at, span): (u32, _)| (span.id, at)).collect();
        ids.sort_unstable();
        let piece = |(_, at): &([u8; 8], u32)| spans[*at as usize].piece;
        let apart =
            |pair: &[([u8; 8], u32)]| pair[0].0 == pair[1].0 && piece(&pair[0]) != piece(&pair[1]);
        (!ids.windows(2).any(apart)).then_some(SpanIdIndex(ids))
    }

    fn find(&self, id: &[u8; 8]) -> SpanIdMatch {
        let from = self.0.partition_point(|(other, _)| other < id);
        let mut found = self.0[from..].iter().take_while(|(other, _)| other == id);
        match (found.next(), found.next()) {
            (None, _) => SpanIdMatch::NotFound,
            (Some((_, at)), None) => SpanIdMatch::One(*at),
            (Some(_), Some(_)) => SpanIdMatch::Several,
        }
    }
}

fn resolve_parents(
    spans: &[JoinedSpan],
    pieces: &[Piece],
    positions: &JoinedPositions,
    ids: &SpanIdIndex,
) -> Option<Vec<SpanParent>> {
    let mut parents = vec![SpanParent::Missing; spans.len()];
    for (at, piece) in pieces.iter().enumerate() {
        if piece.parents.len() != piece.starts.len() {
            return None;
        }
        let mut absent = piece.absent_parents.as_chunks::<8>().0.iter();
        for (position, coded) in (0..).zip(&piece.parents) {
            let span = positions.get(at, position)?;
            parents[span as usize] = match coded.checked_sub(ABSENT) {
                None => SpanParent::Root,
                Some(0) => {
                    let id = absent.next()?;
                    match ids.find(id) {
                        SpanIdMatch::NotFound => SpanParent::Missing,
                        // A span cannot be its own parent.
                        _ if *id == spans[span as usize].id => SpanParent::Missing,
                        SpanIdMatch::One(parent) => SpanParent::Span(parent),
                        // Which side of the call is the parent depends on who reported the child.
                        SpanIdMatch::Several => return None,
                    }
                }
                Some(parent) => SpanParent::Span(positions.get(at, parent - 1)?),
            };
        }
    }
    Some(parents)
}

/// The spans that pass a filter, in ascending order. The inner `None` stands for all spans, the
/// outer one for malformed partial matches.
fn join_filter_matches(
    pieces: &[Piece],
    filter: usize,
    positions: &JoinedPositions,
) -> Option<Option<Vec<u32>>> {
    let of_pieces = pieces.iter().map(|piece| piece.passing.get(filter));
    let of_pieces: Vec<&Passing> = of_pieces.collect::<Option<_>>()?;
    if of_pieces.iter().all(|passing| passing.all) {
        return Some(None);
    }
    let mut spans = Vec::new();
    for (at, passing) in of_pieces.iter().enumerate() {
        if passing.all {
            spans.extend(positions.0.get(at)?);
            continue;
        }
        for position in &passing.spans {
            spans.push(positions.get(at, *position)?);
        }
    }
    spans.sort_unstable();
    spans.dedup();
    Some(Some(spans))
}

impl TraceSpans for JoinedTrace {
    fn count(&self) -> u32 {
        self.len()
    }

    fn matching_spans(&self, filter: usize, spans: Option<&[u32]>) -> Result<Vec<u32>, EvalError> {
        let Some(spans) = spans else { return Ok(self.filter_matches(filter)) };
        Ok(match self.passing.get(filter) {
            None => Vec::new(),
            Some(None) => spans.to_vec(),
            Some(Some(passing)) => {
                let passes = |span: &u32| passing.binary_search(span).is_ok();
                spans.iter().copied().filter(passes).collect()
            }
        })
    }

    /// An indexed pipeline only asks for durations.
    fn value(&self, _: usize, span: u32) -> Result<Static, EvalError> {
        let nanos = self.spans.get(span as usize).map_or(0, |span| span.duration);
        Ok(Static::Duration(i64::try_from(nanos).unwrap_or(i64::MAX)))
    }

    fn structure(&self) -> &TraceStructure {
        self.structure.get_or_init(|| TraceStructure::from_parents(&self.parents))
    }

    fn parent(&self, span: u32) -> Option<SpanParent> {
        self.parents.get(span as usize).copied()
    }
}
