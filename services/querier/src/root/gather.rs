//! Gathers fragments of traces, or what indexes know of them, from every place that may have any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::ObjectKey;
use clew_model::{ErrorKind, Period, Trace, TraceId, UnixNanos};
use clew_node::Problem;
use clew_node::reads::{self, Hold};
use clew_proto::query::v1::{Inspected, Piece};
use clew_query::{Fetched, QueryError, add_weights, fetched_bytes};
use clew_rollup::Skeletons;

use super::Root;
use super::blocks::problem_of;
use super::heads::sift;
use super::missing::Missing;
use super::question::Fetch;
use super::run::Step;
use super::snapshot::{BlockRef, Snapshot};
use crate::ask::TimeRange;

impl Root {
    /// Gathers the fragments of traces that are near `range`. Fragments of a trace are no further
    /// apart than the horizon, so more and more blocks are asked until no fragment reaches beyond
    /// them.
    pub(super) async fn gather_fragments(
        &self,
        snapshot: &Snapshot,
        wanted: Fetch<'_>,
        range: TimeRange,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Fragments>, Problem> {
        let heads = self.fragments_of_heads(snapshot, wanted, last, missing).await?;
        let Step::Done(mut fragments) = heads else { return Ok(Step::Moved) };
        let mut reach = self.reached(range.widened(self.horizon()), &fragments);
        let mut asked: BTreeSet<ObjectKey> = BTreeSet::new();
        loop {
            let blocks = snapshot.blocks_in(reach, 0, false);
            let fresh: Vec<BlockRef> =
                blocks.into_iter().filter(|block| asked.insert(block.object)).collect();
            if fresh.is_empty() {
                return Ok(Step::Done(fragments));
            }
            let fetched = self.fragments_of_blocks(snapshot, &fresh, wanted, missing).await?;
            reach = self.reached(reach, &fetched);
            fragments.add(fetched);
        }
    }

    /// Extends `reach` to cover the horizon of all fragments.
    fn reached(&self, reach: TimeRange, fragments: &Fragments) -> TimeRange {
        let of_trace = |trace: &Trace| {
            let summary = trace.summary();
            Period { start: summary.start.0, end: summary.end.0 }
        };
        let traces = fragments.traces.iter().map(of_trace);
        let skeletons = fragments.skeletons.iter().filter_map(|of_place| of_place.extent());
        let skeletons = skeletons.map(|(start, end)| Period { start, end });
        let periods = traces.chain(fragments.pieces.iter().map(period_of)).chain(skeletons);
        periods.filter(|period| period.is_known()).fold(reach, |reach, Period { start, end }| {
            let extent = TimeRange { start: UnixNanos(start), end: UnixNanos(end) };
            let near = extent.widened(self.horizon());
            TimeRange { start: reach.start.min(near.start), end: reach.end.max(near.end) }
        })
    }

    /// Fragments from these blocks.
    pub(super) async fn fragments_of_blocks(
        &self,
        snapshot: &Snapshot,
        blocks: &[BlockRef],
        wanted: Fetch<'_>,
        missing: &mut Missing,
    ) -> Result<Fragments, Problem> {
        let possible = self.blocks.possible(blocks, wanted.ids);
        let mut fragments = Fragments::default();
        for fetched in self.ask_blocks(snapshot, &possible, &wanted, missing).await? {
            fragments.take(fetched).await?;
        }
        let limit = self.config.query.fetched_bytes_max.0;
        if fragments.inspected.bytes.saturating_add(fragments.pieces_bytes) > limit {
            return Err(problem_of(QueryError::TooMuch { what: "bytes of traces", limit }));
        }
        Ok(fragments)
    }

    /// Fragments from the heads.
    pub(super) async fn fragments_of_heads(
        &self,
        snapshot: &Snapshot,
        wanted: Fetch<'_>,
        last: bool,
        missing: &mut Missing,
    ) -> Result<Step<Fragments>, Problem> {
        let answers = self.ask_heads(snapshot, &wanted).await;
        let Step::Done(answers) = sift(answers, last, missing)? else { return Ok(Step::Moved) };
        let mut fragments = Fragments::default();
        for (_, fetched) in answers {
            fragments.take(fetched).await?;
        }
        Ok(Step::Done(fragments))
    }
}

/// Whether a fetch failed because the traces are too large for one response. Nothing else in such a
/// request can be invalid.
pub(super) fn is_too_much(problem: &Problem) -> bool {
    problem.kind == ErrorKind::Invalid
}

/// The period of a piece's spans.
fn period_of(piece: &Piece) -> Period {
    let spans = piece.starts.iter().zip(&piece.durations);
    let periods = spans
        .map(|(start, duration)| Period { start: *start, end: start.saturating_add(*duration) });
    periods.fold(Period::default(), Period::covering)
}

/// Fragments from several places, and the cost of finding them.
#[derive(Debug, Default)]
pub(super) struct Fragments {
    pub(super) traces: Vec<Trace>,
    pub(super) pieces: Vec<Piece>,
    pub(super) pieces_bytes: u64,
    pub(super) skeletons: Vec<Arc<Skeletons>>,
    /// Traces for which a place could not create a piece or skeleton.
    pub(super) unjudged: Vec<TraceId>,
    /// How many traces each of those stands for that stand for others, which were removed with age.
    pub(super) weights: BTreeMap<TraceId, u64>,
    pub(super) inspected: Inspected,
    /// Whether a place has more than fits into a response. None of that is included.
    pub(super) too_large: bool,
    /// The memory reserved for all of this.
    pub(super) holds: Vec<Hold>,
}

impl Fragments {
    /// Merges fragments from other places.
    pub(super) fn add(&mut self, other: Fragments) {
        self.traces.extend(other.traces);
        self.pieces.extend(other.pieces);
        self.skeletons.extend(other.skeletons);
        self.pieces_bytes = self.pieces_bytes.saturating_add(other.pieces_bytes);
        self.unjudged.extend(other.unjudged);
        add_weights(&mut self.weights, other.weights);
        self.too_large |= other.too_large;
        self.holds.extend(other.holds);
        self.count(other.inspected);
    }

    async fn take(&mut self, fetched: Fetched) -> Result<(), Problem> {
        let mut hold = reads::hold();
        hold.grow(fetched_bytes(&fetched)).await?;
        self.holds.push(hold);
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
