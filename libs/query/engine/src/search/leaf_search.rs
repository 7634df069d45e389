//! The state of one search in a leaf: the sources that it has probed, and the candidates that wait.

mod evaluate;
mod probes;
mod sweep;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use clew_block::RowSet;
use clew_model::{TraceId, UnixNanos};
use clew_proto::common::v1::KeyValue;
use clew_proto::query::v1::SearchResponse;
use clew_runtime::memory_budget::{self, MemoryReservation};
use hashbrown::HashMap;

use self::probes::{RunningProbes, while_probing};
use super::RankedTraces;
use super::deadline::{SLOW_BLOCKS_MAX, SearchDeadline};
use super::order::{SortField, SortOrder, TraceRank};
use super::waves::SourceWaves;
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, failures};
use crate::memory_size::{decoded_bytes, estimate_result_bytes};
use crate::plan::SearchPlan;
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::{SelectedTraces, TraceSelection};
use crate::source::SpanSource;
use crate::split::ranking::SplitExtents;
use crate::split::split_set::{SplitSet, encode_ids};

/// Minimum number of traces that are evaluated in the first step.
const FIRST_BATCH: usize = 16;

/// Approximate maximum size in memory of the traces in one step, so that many searches can run with
/// little memory.
const BATCH_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of results that are built from indexes in one step.
const INDEXED_RESULTS_MAX: usize = 50_000;

/// Assembling a span on its own costs about as much as this many spans of a whole trace.
const SINGLE_SPAN_COST: u64 = 3;

/// A candidate that has not been evaluated. The smallest is next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PendingCandidate {
    /// The sort key of the best rank that it can have.
    key: u64,
    id: TraceId,
    source: usize,
    ordinal: u32,
    spans: u32,
    /// Whether its result can be built from the matching rows, without decoding it.
    is_decided: bool,
}

impl PendingCandidate {
    fn rank(&self) -> TraceRank {
        (self.key, self.id)
    }
}

/// A running search.
pub(super) struct LeafSearch<'a> {
    engine: &'a QueryEngine,
    sources: &'a [Arc<dyn SpanSource>],
    plan: &'a SearchPlan,
    meter: QueryMeter<'a>,
    /// Sources that have not been queried, the most promising one last.
    unread_sources: Vec<usize>,
    /// Whether the times of sources can show that they need not be queried.
    may_skip_sources: bool,
    waiting: BinaryHeap<Reverse<PendingCandidate>>,
    /// Split traces with fragments here that may match, and the latest possible start of each.
    split: BTreeMap<TraceId, UnixNanos>,
    /// Selects the fragments for `split_extents`, if the root needs them.
    all_fragments: Option<Arc<TraceSelection>>,
    split_extents: SplitExtents,
    /// The matching rows of the decided candidates of each source.
    matches: BTreeMap<usize, Arc<RowSet>>,
    /// The rows that may match, if their traces' other spans need not be decoded.
    candidate_rows: BTreeMap<usize, Arc<RowSet>>,
    /// The aggregates that indexes computed for each trace's spanset.
    attributes: BTreeMap<TraceId, Vec<KeyValue>>,
    /// Sources that returned only their first candidates.
    cut: BTreeSet<usize>,
    /// Whether one of these had fewer matches than candidates, so that the search must be repeated
    /// without a limit.
    pub(super) needs_unlimited_pass: bool,
    ranked: RankedTraces,
    /// The sort key of each of these.
    ranked_keys: HashMap<TraceId, u64>,
    /// Size of these entries in memory.
    ranked_bytes: u64,
    /// Reserves memory for all of this.
    reservation: MemoryReservation,
    failed: BTreeMap<usize, QueryError>,
    batch: usize,
    waves: SourceWaves,
    deadline: Option<&'a SearchDeadline>,
    /// The best sort key that the work of the current and of all later steps can yield.
    pending_key: Option<u64>,
    /// The time that was left at the start, if there is a deadline.
    time_limit: Duration,
    /// Sources that have been queried and have not answered, with the time that was left then.
    probing: BTreeMap<usize, Duration>,
    /// Sources whose candidates took too long to read, and the best sort key among these.
    abandoned: BTreeSet<usize>,
    abandoned_key: Option<u64>,
    /// Whether it has nothing to do but to wait for the sources in `probing`.
    is_idle: bool,
}

impl<'a> LeafSearch<'a> {
    pub(super) fn new(
        engine: &'a QueryEngine,
        sources: &'a [Arc<dyn SpanSource>],
        plan: &'a SearchPlan,
        deadline: Option<&'a SearchDeadline>,
    ) -> Self {
        let (page, has_split) = (plan.page(), !plan.split().is_empty());
        // A split trace starts no later than its fragments, so one that starts early may have its
        // only matching span in any later source.
        let may_skip_sources =
            page.order.field == SortField::Start && !(page.order.ascending && has_split);
        let is_passed = |at: &usize| {
            let info = sources[*at].info();
            let bounds =
                page.order.bounds(TraceId([u8::MAX; 16]), info.min_time.0, info.max_time.0);
            may_skip_sources && !has_split && page.is_passed(bounds.worst)
        };
        let mut unread_sources: Vec<usize> =
            (0..sources.len()).filter(|at| !is_passed(at)).collect();
        unread_sources
            .sort_by_key(|at| Reverse((page.order.source_key_min(sources[*at].info()), *at)));
        let needs_extents = has_split && page.needs_split_extents();
        LeafSearch {
            engine,
            sources,
            plan,
            meter: QueryMeter::new(&engine.limits, sources),
            unread_sources,
            may_skip_sources,
            waiting: BinaryHeap::new(),
            split: BTreeMap::new(),
            all_fragments: needs_extents.then(|| Arc::new(plan.selection().all_fragments())),
            split_extents: SplitExtents::default(),
            matches: BTreeMap::new(),
            candidate_rows: BTreeMap::new(),
            attributes: BTreeMap::new(),
            cut: BTreeSet::new(),
            needs_unlimited_pass: false,
            ranked: RankedTraces::new(),
            ranked_keys: HashMap::new(),
            ranked_bytes: 0,
            reservation: memory_budget::new_reservation(),
            failed: BTreeMap::new(),
            batch: plan.limit().max(FIRST_BATCH).min(engine.limits.batch_traces_max.max(1)),
            waves: SourceWaves::new(
                if may_skip_sources { plan.limit() } else { usize::MAX },
                engine.limits.probes_at_once(sources),
            ),
            deadline,
            pending_key: None,
            time_limit: deadline.map(SearchDeadline::remaining).unwrap_or_default(),
            probing: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            abandoned_key: None,
            is_idle: false,
        }
    }

    /// Runs the search and some `other` work, until both are done or the deadline has come.
    pub(super) async fn run_beside(&mut self, other: impl Future) -> Result<(), QueryError> {
        let deadline = self.deadline;
        let both = async { futures::join!(other, self.run()).1 };
        match deadline {
            Some(deadline) => deadline.run(both).await.unwrap_or(Ok(())),
            None => both.await,
        }
    }

    async fn run(&mut self) -> Result<(), QueryError> {
        let mut probes = RunningProbes::new();
        loop {
            self.pending_key = self.unfinished_key_min();
            if self.should_sweep() {
                let (swept, finished) = while_probing(&mut probes, self.sweep()).await;
                swept?;
                self.add_probes(finished)?;
            }
            let batch = self.next_batch();
            if !batch.is_empty() {
                let (evaluated, finished) =
                    while_probing(&mut probes, self.evaluate_candidates(batch)).await;
                evaluated?;
                self.add_probes(finished)?;
                // There are few matches so far. Larger steps make better use of pages and threads.
                self.batch = (self.batch * 2).min(self.engine.limits.batch_traces_max.max(1));
            } else if self.wants_more_sources() && self.probing.len() <= SLOW_BLOCKS_MAX {
                self.probe_wave(&mut probes).await?;
            } else if self.wants_running_probes() && !self.needs_unlimited_pass {
                self.await_probes(&mut probes).await?;
            } else {
                (self.pending_key, self.is_idle) = (self.abandoned_key, true);
                return Ok(());
            }
        }
    }

    /// The best sort key that the work which is not done can yield.
    fn unfinished_key_min(&self) -> Option<u64> {
        let waiting = self.waiting.peek().map(|Reverse(next)| next.key);
        let keys = [waiting, self.unread_key_min(), self.probing_key_min(), self.abandoned_key];
        keys.into_iter().flatten().min()
    }

    /// Reserves memory for the current state, and for `more` bytes.
    async fn reserve_memory(&mut self, more: u64) -> Result<(), QueryError> {
        let waiting = self.waiting.len() * size_of::<PendingCandidate>();
        let split = self.split.len() * size_of::<(TraceId, UnixNanos)>()
            + self.split_extents.memory_bytes();
        let kept = self.ranked_bytes.saturating_add((waiting + split) as u64);
        Ok(self.reservation.set(kept.saturating_add(more)).await?)
    }

    /// Memory needed to evaluate a candidate.
    fn candidate_bytes(&self, waiting: &PendingCandidate) -> u64 {
        if waiting.is_decided {
            estimate_result_bytes(self.plan, waiting.spans)
        } else {
            decoded_bytes(u64::from(waiting.spans))
        }
    }

    /// The rank that a trace must beat to get into the response. `None` until the response is full.
    fn threshold_rank(&self) -> Option<TraceRank> {
        if self.ranked.len() < self.plan.limit() {
            return None;
        }
        self.ranked.last_key_value().map(|(rank, _)| *rank)
    }

    /// The smallest sort key in the sources that have not been queried, if their times show it.
    fn unread_key_min(&self) -> Option<u64> {
        let next = self.unread_sources.last().filter(|_| self.may_skip_sources)?;
        Some(self.plan.page().order.source_key_min(self.sources[*next].info()))
    }

    fn wants_more_sources(&self) -> bool {
        match (self.unread_key_min(), self.threshold_rank()) {
            (Some(unread), Some((key, _))) => unread <= key,
            _ => !self.unread_sources.is_empty(),
        }
    }

    /// The best candidates, except those that should wait for a remaining source.
    fn next_batch(&mut self) -> Vec<PendingCandidate> {
        let (horizon, threshold) = (self.unread_key_min(), self.threshold_rank());
        let mut batch = Vec::new();
        let (mut decoded, mut spans, mut bytes) = (0, 0u64, 0u64);
        while let Some(Reverse(next)) = self.waiting.peek() {
            if threshold.is_some_and(|threshold| next.rank() >= threshold) {
                self.waiting.clear();
                break;
            }
            let full = decoded >= self.batch
                || spans >= self.engine.limits.batch_spans_max
                || bytes >= BATCH_BYTES_MAX
                || batch.len() >= INDEXED_RESULTS_MAX.min(self.plan.limit().max(self.batch));
            if full || horizon.is_some_and(|unread| unread <= next.key) {
                break;
            }
            if let Some(Reverse(next)) = self.waiting.pop() {
                bytes = bytes.saturating_add(self.candidate_bytes(&next));
                if !next.is_decided {
                    decoded += 1;
                    spans += u64::from(next.spans);
                }
                if !self.failed.contains_key(&next.source) {
                    batch.push(next);
                }
            }
        }
        batch
    }

    fn add_candidates(&mut self, source: usize, selected: SelectedTraces) {
        self.meter.record_candidates(selected.whole.len() + selected.split.len());
        let order = self.plan.page().order;
        let waiting = selected.whole.iter().map(|candidate| {
            let CandidateTrace { id, ordinal, spans, .. } = *candidate;
            let key =
                order.candidate_bounds(candidate).best.0.max(selected.span_key_min(candidate));
            let is_decided = selected.matches.is_some() && !selected.undecided.contains(ordinal);
            Reverse(PendingCandidate { key, id, source, ordinal, spans, is_decided })
        });
        self.waiting.extend(waiting);
        if let Some(matches) = selected.matches {
            self.matches.insert(source, matches);
        }
        if let Some(rows) = selected.candidate_rows
            && self.plan.tests_spans_alone()
            && rows.len().saturating_mul(SINGLE_SPAN_COST) <= self.sources[source].info().spans
        {
            self.candidate_rows.insert(source, rows);
        }
        self.attributes.extend(selected.attributes);
        if selected.cut {
            self.cut.insert(source);
        }
        for fragment in selected.split {
            // Copies elsewhere may replace any span. But a trace only matches by one that stays, and
            // starts no later than that.
            let start = self.split.entry(fragment.id).or_insert(fragment.end);
            *start = (*start).max(fragment.end);
        }
    }

    fn record_failure(&mut self, source: usize, error: QueryError) {
        self.failed.entry(source).or_insert(error);
    }

    pub(super) fn finish(mut self) -> LeafOutcome<SearchResponse> {
        if self.all_fragments.is_none() {
            if let Some(threshold) = self.threshold_rank() {
                let rank = |id: &TraceId, start: u64| (SortOrder::NEWEST_FIRST.key(start), *id);
                self.split.retain(|id, start| rank(id, start.0) < threshold);
            }
            // Other leaves may fill the page with newer traces, which the root can tell by these.
            self.split.iter().for_each(|(id, start)| self.split_extents.add_start(*id, *start));
        }
        let split: SplitSet = self.split.keys().copied().collect();
        let lacks_only_slow_blocks = self.pending_key.is_some() && self.lacks_only_slow_sources();
        LeafOutcome {
            response: SearchResponse {
                traces: self.ranked.into_values().collect(),
                split_candidates: encode_ids(split.ids()).into(),
                inspected: Some(self.meter.finish()),
                split_extents: self.split_extents.into_messages(),
                searched_after_unix_nanos: self.pending_key.map_or(0, |key| (!key).max(1)),
                lacks_only_slow_blocks,
            },
            failed: failures(self.sources, self.failed),
        }
    }
}
