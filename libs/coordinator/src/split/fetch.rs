//! Gathers fragments of traces, or what indexes know of them, from every place that may have any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_model::{ErrorKind, TimeInterval, Trace, TraceId, UnixNanos};
use clew_proto::query::v1::{Inspected, Piece};
use clew_query::{FetchedTraces, QueryError, add_weights, fetched_bytes};
use clew_rollup::SpanTrees;
use clew_runtime::ServiceError;
use clew_runtime::memory_budget::{self, MemoryReservation};

use crate::QueryCoordinator;
use crate::fanout::heads::collect_head_responses;
use crate::fanout::leaf_query::FetchLeafQuery;
use crate::fanout::local_blocks::to_service_error;
use crate::fanout::run::ReadStep;
use crate::partial::missing::MissingSources;
use crate::request::RequestRange;
use crate::snapshot::tenant::{BlockRef, TenantSnapshot};

impl QueryCoordinator {
    /// Gathers the fragments of traces that are near `range`. Fragments of a trace are no further
    /// apart than the horizon, so more and more blocks are asked until no fragment reaches beyond
    /// them.
    pub(crate) async fn gather_fragments(
        &self,
        snapshot: &TenantSnapshot,
        wanted: FetchLeafQuery<'_>,
        range: RequestRange,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<FetchedFragments>, ServiceError> {
        let heads = self.fragments_from_heads(snapshot, wanted, last, missing).await?;
        let ReadStep::Done(mut fragments) = heads else { return Ok(ReadStep::Moved) };
        let mut reach = self.extend_reach(range.widened(self.horizon()), &fragments);
        let mut asked: BTreeSet<ObjectKey> = BTreeSet::new();
        loop {
            let blocks = snapshot.blocks_in(reach, 0, false);
            let fresh: Vec<BlockRef> =
                blocks.into_iter().filter(|block| asked.insert(block.object)).collect();
            if fresh.is_empty() {
                return Ok(ReadStep::Done(fragments));
            }
            let fetched = self.fragments_from_blocks(snapshot, &fresh, wanted, missing).await?;
            reach = self.extend_reach(reach, &fetched);
            fragments.add(fetched);
        }
    }

    /// Extends `reach` to cover the horizon of all fragments.
    fn extend_reach(&self, reach: RequestRange, fragments: &FetchedFragments) -> RequestRange {
        let of_trace = |trace: &Trace| {
            let summary = trace.summary();
            TimeInterval { start: summary.start.0, end: summary.end.0 }
        };
        let traces = fragments.traces.iter().map(of_trace);
        let skeletons = fragments.skeletons.iter().filter_map(|of_place| of_place.extent());
        let skeletons = skeletons.map(|(start, end)| TimeInterval { start, end });
        let periods = traces.chain(fragments.pieces.iter().map(piece_interval)).chain(skeletons);
        periods.filter(|period| period.is_known()).fold(
            reach,
            |reach, TimeInterval { start, end }| {
                let extent = RequestRange { start: UnixNanos(start), end: UnixNanos(end) };
                let near = extent.widened(self.horizon());
                RequestRange { start: reach.start.min(near.start), end: reach.end.max(near.end) }
            },
        )
    }

    /// Fragments from these blocks.
    pub(crate) async fn fragments_from_blocks(
        &self,
        snapshot: &TenantSnapshot,
        blocks: &[BlockRef],
        wanted: FetchLeafQuery<'_>,
        missing: &mut MissingSources,
    ) -> Result<FetchedFragments, ServiceError> {
        let possible = self.blocks.candidate_blocks(blocks, wanted.ids);
        let mut fragments = FetchedFragments::default();
        for fetched in self.query_blocks(snapshot, &possible, &wanted, missing).await? {
            fragments.take(fetched).await?;
        }
        let limit = self.config.query.fetched_bytes_max.0;
        if fragments.inspected.bytes.saturating_add(fragments.pieces_bytes) > limit {
            return Err(to_service_error(QueryError::TooMuch { what: "bytes of traces", limit }));
        }
        Ok(fragments)
    }

    /// Fragments from the heads.
    pub(crate) async fn fragments_from_heads(
        &self,
        snapshot: &TenantSnapshot,
        wanted: FetchLeafQuery<'_>,
        last: bool,
        missing: &mut MissingSources,
    ) -> Result<ReadStep<FetchedFragments>, ServiceError> {
        let answers = self.query_heads(snapshot, &wanted).await;
        let ReadStep::Done(answers) = collect_head_responses(answers, last, missing)? else {
            return Ok(ReadStep::Moved);
        };
        let mut fragments = FetchedFragments::default();
        for (_, fetched) in answers {
            fragments.take(fetched).await?;
        }
        Ok(ReadStep::Done(fragments))
    }
}

/// Whether a fetch failed because the traces are too large for one response. Nothing else in such a
/// request can be invalid.
pub(crate) fn is_too_much(problem: &ServiceError) -> bool {
    problem.kind == ErrorKind::Invalid
}

/// The period of a piece's spans.
fn piece_interval(piece: &Piece) -> TimeInterval {
    let spans = piece.starts.iter().zip(&piece.durations);
    let periods = spans.map(|(start, duration)| TimeInterval {
        start: *start,
        end: start.saturating_add(*duration),
    });
    periods.fold(TimeInterval::default(), TimeInterval::covering)
}

/// Fragments from several places, and the cost of finding them.
#[derive(Debug, Default)]
pub(crate) struct FetchedFragments {
    pub(crate) traces: Vec<Trace>,
    pub(crate) pieces: Vec<Piece>,
    pub(crate) pieces_bytes: u64,
    pub(crate) skeletons: Vec<Arc<SpanTrees>>,
    /// Traces for which a place could not create a piece or skeleton.
    pub(crate) unjudged: Vec<TraceId>,
    /// How many traces each of those stands for that stand for others, which were removed with age.
    pub(crate) weights: BTreeMap<TraceId, u64>,
    pub(crate) inspected: Inspected,
    /// Whether a place has more than fits into a response. None of that is included.
    pub(crate) too_large: bool,
    /// The memory reserved for all of this.
    pub(crate) reservations: Vec<MemoryReservation>,
}

impl FetchedFragments {
    /// Merges fragments from other places.
    pub(crate) fn add(&mut self, other: FetchedFragments) {
        self.traces.extend(other.traces);
        self.pieces.extend(other.pieces);
        self.skeletons.extend(other.skeletons);
        self.pieces_bytes = self.pieces_bytes.saturating_add(other.pieces_bytes);
        self.unjudged.extend(other.unjudged);
        add_weights(&mut self.weights, other.weights);
        self.too_large |= other.too_large;
        self.reservations.extend(other.reservations);
        self.count(other.inspected);
    }

    async fn take(&mut self, fetched: FetchedTraces) -> Result<(), ServiceError> {
        let mut reservation = memory_budget::new_reservation();
        reservation.grow(fetched_bytes(&fetched)).await?;
        self.reservations.push(reservation);
        self.traces.extend(fetched.traces);
        let bytes = fetched.pieces.iter().map(prost::Message::encoded_len).sum::<usize>() as u64;
        self.pieces_bytes = self.pieces_bytes.saturating_add(bytes);
        self.pieces.extend(fetched.pieces);
        self.skeletons.extend(fetched.skeletons);
        self.unjudged.extend(fetched.unjudged);
        add_weights(&mut self.weights, fetched.weights);
        self.count(fetched.inspected);
        Ok(())
    }

    fn count(&mut self, more: Inspected) {
        let sum = &mut self.inspected;
        sum.traces = sum.traces.saturating_add(more.traces);
        sum.spans = sum.spans.saturating_add(more.spans);
        sum.bytes = sum.bytes.saturating_add(more.bytes);
        sum.reads = sum.reads.saturating_add(more.reads);
        sum.read_bytes = sum.read_bytes.saturating_add(more.read_bytes);
    }
}
