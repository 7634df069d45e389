//! Evaluates split traces without reading spans: joins the partial matches from all sources, and
//! evaluates the result like the rows of a single source.
//!
//! This gives up unless the result is certain. If an index is not sufficient, or two partial
//! matches conflict (the same span in both, or two roots), the trace is left to the caller, which
//! fetches and merges its spans.

mod joined;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::trace::ServiceStats;
use clew_model::{TimeInterval, TraceId, TraceSummary, UnixNanos};
use clew_proto::query::v1::piece::{Root, Service};
use clew_proto::query::v1::{FoundTrace, Inspected, Piece, SearchResponse};
use clew_proto::tempopb::SpanSet;
use futures::stream::{self, StreamExt};
use prost::Message;

use self::joined::JoinedTrace;
use super::fetch::FetchedTraces;
use super::split_set::SplitSet;
use crate::QueryError;
use crate::engine::{COLUMN_BYTES_PER_SPAN, LeafOutcome, QueryEngine, QueryMeter, failures};
use crate::eval::pipeline::Spanset;
use crate::memory_size::partial_match_bytes;
use crate::plan::{SearchPlan, TraceMatcher};
use crate::search::trace_match::{found_trace, multiply_weight, spanset_attributes};
use crate::search::{RankedTraces, insert_ranked};
use crate::source::{PartialMatches, SpanSource};

impl QueryEngine {
    /// Collects the partial matches of the traces with these IDs, for a search that [supports
    /// them](SearchPlan::supports_partial_matches).
    ///
    /// # Errors
    /// [`QueryError::LimitExceeded`] if the limit on fetched bytes is exceeded. Sources that cannot be
    /// read are reported in the outcome.
    pub async fn partial_matches(
        &self,
        sources: &[Arc<dyn SpanSource>],
        plan: &SearchPlan,
        ids: &[TraceId],
    ) -> Result<LeafOutcome<FetchedTraces>, QueryError> {
        let ids: SplitSet = ids.iter().copied().collect();
        let mut meter = QueryMeter::new(&self.limits, sources);
        let mut failed = BTreeMap::new();
        let mut fetched = FetchedTraces::default();
        let mut bytes = 0usize;
        let limit = self.limits.fetched_bytes_max;
        let mut reservation = clew_runtime::memory_budget::new_reservation();
        self.open_sources(sources).await;
        {
            let wanted = ids.ids();
            let mut result = stream::iter(0..sources.len())
                .map(|at| async move { (at, sources[at].partial_matches(plan, wanted).await) })
                .buffer_unordered(self.limits.concurrency(sources, COLUMN_BYTES_PER_SPAN));
            while let Some((at, result)) = result.next().await {
                match result {
                    Ok(PartialMatches { pieces, unjudged }) => {
                        reservation.grow(pieces.iter().map(partial_match_bytes).sum()).await?;
                        bytes += pieces.iter().map(Message::encoded_len).sum::<usize>();
                        fetched.pieces.extend(pieces);
                        fetched.unjudged.extend(unjudged);
                    }
                    Err(error) => {
                        failed.insert(at, error.into_source_error()?);
                    }
                }
                if bytes as u64 > limit {
                    return Err(QueryError::LimitExceeded { what: "bytes of traces", limit });
                }
            }
        }
        meter.record_indexed_results(fetched.pieces.len());
        fetched.inspected = meter.finish();
        Ok(LeafOutcome { response: fetched, failed: failures(sources, failed) })
    }
}

/// Evaluates traces, given all of their partial matches. Returns the first ones that match, up to
/// the limit of the search, and the traces whose partial matches are not sufficient.
pub fn evaluate_split_traces(
    mut pieces: Vec<Piece>,
    plan: &SearchPlan,
) -> (SearchResponse, Vec<TraceId>) {
    pieces.sort_by(|a, b| a.trace_id.cmp(&b.trace_id));
    let mut ranked = RankedTraces::new();
    let mut unjudged = Vec::new();
    let mut traces = 0;
    for of_trace in pieces.chunk_by(|a, b| a.trace_id == b.trace_id) {
        let Some(id) = of_trace.first().and_then(|piece| TraceId::from_wire(&piece.trace_id))
        else {
            continue;
        };
        traces += 1;
        match evaluate_split_trace(id, of_trace, plan) {
            None => unjudged.push(id),
            Some(None) => {}
            Some(Some(found)) => insert_ranked(&mut ranked, id, found, plan),
        }
    }
    let response = SearchResponse {
        traces: ranked.into_values().collect(),
        inspected: Some(Inspected { traces, ..Inspected::default() }),
        ..SearchResponse::default()
    };
    (response, unjudged)
}

/// The entry of a trace, if it matches. The outer `None` means that the partial matches are not
/// sufficient.
fn evaluate_split_trace(
    id: TraceId,
    pieces: &[Piece],
    plan: &SearchPlan,
) -> Option<Option<FoundTrace>> {
    let joined = JoinedTrace::from_pieces(pieces, plan)?;
    let summary = merge_summaries(id, pieces, &joined)?;
    if !plan.range().overlaps(summary.start, summary.end)
        || !plan.admits_duration(summary.duration_nanos())
    {
        return Some(None);
    }
    let sets = match plan.matcher() {
        TraceMatcher::Filter(_) => {
            let spans = joined.filter_matches(0);
            if spans.is_empty() {
                return Some(None);
            }
            vec![Spanset { spans, attributes: Vec::new() }]
        }
        // An error occurs again when the spans are evaluated, and is reported then.
        TraceMatcher::Pipeline(pipeline) => pipeline.run(&joined).ok()?,
        TraceMatcher::Tags(_) => return None,
    };
    if sets.is_empty() {
        return Some(None);
    }
    let shown = sets.iter().map(|set| shown_spanset(set, &joined, pieces, plan));
    let shown = shown.collect::<Option<Vec<_>>>()?;
    let mut found = found_trace(summary, shown);
    // Spans that arrived after downsampling have no weight, so the maximum is right.
    multiply_weight(&mut found, pieces.iter().map(|piece| piece.weight).max().unwrap_or(1));
    multiply_weight(&mut found, pieces.iter().map(|piece| piece.sender_weight).min().unwrap_or(1));
    Some(Some(found))
}

/// The message for a spanset, or `None` if a span to show is not among those prepared.
fn shown_spanset(
    set: &Spanset,
    joined: &JoinedTrace,
    pieces: &[Piece],
    plan: &SearchPlan,
) -> Option<SpanSet> {
    let mut spans = Vec::new();
    for span in set.spans.iter().take(plan.spans_per_spanset()) {
        let (piece, place) = joined.origin(*span)?;
        let shown = pieces.get(piece)?.shown.iter().find(|shown| shown.place == place)?;
        // A span may be shown in several spansets.
        spans.push(shown.span.clone()?);
    }
    Some(SpanSet {
        spans,
        matched: u32::try_from(set.spans.len()).unwrap_or(u32::MAX),
        attributes: spanset_attributes(&set.attributes),
    })
}

/// Adds the root and the service stats of one fragment.
pub(crate) fn attach_summary(piece: &mut Piece, summary: &TraceSummary) {
    let text = |text: &str| text.to_owned();
    piece.root = summary
        .root_name
        .as_deref()
        .zip(summary.root_service.as_deref())
        .map(|(name, service)| Root { service: text(service), name: text(name) });
    let service = |stats: &ServiceStats| Service {
        name: text(&stats.name),
        spans: stats.spans,
        errors: stats.errors,
    };
    piece.services = summary.services.iter().map(service).collect();
}

/// The summary of the whole trace. `None` if several partial matches have a root, because then the
/// spans decide which one counts.
fn merge_summaries(id: TraceId, pieces: &[Piece], joined: &JoinedTrace) -> Option<TraceSummary> {
    let mut roots = pieces.iter().filter_map(|piece| piece.root.as_ref());
    let root = roots.next();
    if roots.next().is_some() {
        return None;
    }
    let mut services: BTreeMap<&str, (u32, u32)> = BTreeMap::new();
    for service in pieces.iter().flat_map(|piece| &piece.services) {
        let (spans, errors) = services.entry(&service.name).or_default();
        *spans = spans.saturating_add(service.spans);
        *errors = errors.saturating_add(service.errors);
    }
    let stats = |(name, (spans, errors)): (&str, (u32, u32))| ServiceStats {
        name: name.into(),
        spans,
        errors,
    };
    let services: Vec<ServiceStats> = services.into_iter().map(stats).collect();
    let TimeInterval { start, end } = joined.period();
    Some(TraceSummary {
        id,
        start: UnixNanos(start),
        end: UnixNanos(end),
        root_service: root.map(|root| root.service.as_str().into()),
        root_name: root.map(|root| root.name.as_str().into()),
        span_count: joined.len(),
        error_count: services.iter().map(|service| service.errors).fold(0, u32::saturating_add),
        services,
    })
}
