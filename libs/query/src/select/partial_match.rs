//! Builds partial matches: what the index of one source knows about its fragment of a split trace.

use clew_block::{BlockError, RowSet};
use clew_model::TraceId;
use clew_proto::query::v1::Piece;
use clew_proto::query::v1::piece::Passing;
use clew_traceql::plan::Prefilter;

use super::index::{FilterRows, RowIndex, TraceRows};
use super::pipeline::exact_filters;
use super::rows::{OrdinalSet, condition_rows, rows_for_all_conditions};
use crate::eval::structure::SpanParent;
use crate::plan::{SearchPlan, TraceMatcher};

/// Minimum number of spans to prepare if it is unknown which matching spans come first. If the
/// response needs others, the trace is fetched.
const SHOWN_MIN: usize = 16;

/// A partial match that still lacks some fields.
pub(crate) struct PartialMatchDraft {
    /// The ordinal of the trace in the source.
    pub(crate) ordinal: u32,
    /// Everything except the root, the services and the spans to show.
    pub(crate) piece: Piece,
    /// Positions and rows of the spans that may be shown, in ascending order.
    pub(crate) shown: Vec<(u32, u32)>,
}

/// The draft partial matches of one source.
#[derive(Default)]
pub(crate) struct PartialMatchDrafts {
    pub(crate) pieces: Vec<PartialMatchDraft>,
    /// Traces that are here, but for which the index is not sufficient.
    pub(crate) unjudged: Vec<TraceId>,
}

/// Builds drafts for those of the traces that the source has.
pub(crate) fn build_drafts(
    index: &impl RowIndex,
    plan: &SearchPlan,
    ids: &[TraceId],
) -> Result<PartialMatchDrafts, BlockError> {
    let mut drafts = PartialMatchDrafts::default();
    let found: Vec<(TraceId, u32)> =
        ids.iter().filter_map(|id| Some((*id, index.find(id)?))).collect();
    let mut within = RowSet::new();
    found.iter().for_each(|(_, ordinal)| index.add_rows(*ordinal, &mut within));
    let rows = within.to_vec();
    let filters = if found.is_empty() { None } else { filter_rows(index, plan, within)? };
    index.require(&rows);
    if index.is_missing_index_parts() {
        return Ok(drafts);
    }
    let Some(filters) = filters else {
        drafts.unjudged.extend(found.into_iter().map(|(id, _)| id));
        return Ok(drafts);
    };
    for (id, ordinal) in found {
        let piece = index
            .trace_rows(ordinal)
            .and_then(|rows| build_draft(index, rows.as_ref(), plan, &filters, id));
        match piece {
            Some((piece, shown)) => drafts.pieces.push(PartialMatchDraft { ordinal, piece, shown }),
            None => drafts.unjudged.push(id),
        }
    }
    Ok(drafts)
}

/// The rows that match each filter of the search (`None` for all), if the index can look up all
/// filters exactly. Only the rows `within` matter.
fn filter_rows(
    index: &impl RowIndex,
    plan: &SearchPlan,
    within: RowSet,
) -> Result<Option<Vec<Option<FilterRows>>>, BlockError> {
    match (plan.matcher(), plan.selection().conditions.as_slice()) {
        (TraceMatcher::Filter(_), _) if plan.selection().matches_all => Ok(Some(vec![None])),
        (TraceMatcher::Filter(_), [condition]) => {
            let found = match condition {
                Prefilter::And(parts) => {
                    rows_for_all_conditions(index, parts, OrdinalSet::Some(within))?
                }
                _ => condition_rows(index, condition)?,
            };
            Ok(found.exact.then(|| vec![found.set.into_filter(index)]))
        }
        (TraceMatcher::Pipeline(pipeline), _) => exact_filters(index, pipeline),
        (TraceMatcher::Filter(_) | TraceMatcher::Tags(_), _) => Ok(None),
    }
}

/// The partial match of one trace, with the positions and rows of the spans that may be shown.
/// `None` if the index is not sufficient.
fn build_draft(
    index: &impl RowIndex,
    rows: &dyn TraceRows,
    plan: &SearchPlan,
    filters: &[Option<FilterRows>],
    id: TraceId,
) -> Option<(Piece, Vec<(u32, u32)>)> {
    let count = rows.count();
    let mut piece = Piece { trace_id: id.0.to_vec().into(), ..Piece::default() };
    let mut span_ids = Vec::with_capacity(count as usize * 8);
    let mut absent = Vec::new();
    for position in 0..count {
        let (start, end) = index.start_end(rows.row(position))?;
        span_ids.extend_from_slice(&rows.span_id(position)?);
        piece.starts.push(start);
        piece.durations.push(end.saturating_sub(start));
        if plan.is_structural() {
            piece.parents.push(match rows.parent(position) {
                SpanParent::Root => 0,
                SpanParent::Missing => {
                    absent.extend_from_slice(&rows.absent_parent(position)?);
                    1
                }
                SpanParent::Span(parent) => parent.checked_add(2)?,
            });
        }
    }
    piece.span_ids = span_ids.into();
    piece.absent_parents = absent.into();
    piece.passing = filters
        .iter()
        .map(|filter| match filter {
            None => Passing { all: true, spans: Vec::new() },
            Some(filter) => Passing { all: false, spans: rows.matching_positions(filter) },
        })
        .collect();
    let shown = shown_positions(&piece, plan, count);
    Some((piece, shown.into_iter().map(|position| (position, rows.row(position))).collect()))
}

/// The positions of the spans that may be shown, in ascending order.
fn shown_positions(piece: &Piece, plan: &SearchPlan, count: u32) -> Vec<u32> {
    let (filters, first) = plan.shown_filters();
    let mut positions: Vec<u32> = Vec::new();
    for passing in filters.iter().filter_map(|filter| piece.passing.get(*filter)) {
        if passing.all {
            positions = (0..count).collect();
            break;
        }
        positions.extend_from_slice(&passing.spans);
    }
    positions.sort_unstable();
    positions.dedup();
    let most = plan.spans_per_spanset();
    let most = if first { most } else { most.max(SHOWN_MIN) };
    if positions.len() > most {
        // The canonical order of a trace's spans.
        let ids = piece.span_ids.as_chunks::<8>().0;
        positions.sort_unstable_by_key(|position| {
            let at = *position as usize;
            (piece.starts.get(at).copied(), ids.get(at).copied(), *position)
        });
        positions.truncate(most);
        positions.sort_unstable();
    }
    positions
}
