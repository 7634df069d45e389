//! Probes sources for their candidates, in waves. A search with a deadline does not wait long for the
//! last sources of a wave: they keep running while it goes on, so a slow one does not hide the others.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clew_model::TraceId;
use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use futures::stream::{FuturesUnordered, StreamExt};

use super::LeafSearch;
use crate::QueryError;
use crate::plan::SearchPlan;
use crate::search::deadline::{SLOW_BLOCKS_MAX, SearchDeadline};
use crate::select::candidate_trace::CandidateTrace;
use crate::select::candidates::{SelectedTraces, TraceSelection};
use crate::source::SpanSource;

/// The share of the remaining time for which a search waits for a wave, before it evaluates what it has.
const WAVE_SHARE: f64 = 0.25;

/// The position of a source, and its candidates with the fragments of all split traces.
type ProbeOutcome = (usize, Result<(SelectedTraces, Vec<CandidateTrace>), QueryError>);

pub(super) type RunningProbes<'a> = FuturesUnordered<BoxFuture<'a, ProbeOutcome>>;

/// Runs `work`, and returns the probes that finish meanwhile. They must not stand still, because they
/// may hold memory that `work` waits for.
pub(super) async fn while_probing<T>(
    probes: &mut RunningProbes<'_>,
    work: impl Future<Output = T>,
) -> (T, Vec<ProbeOutcome>) {
    let (mut work, mut finished) = (pin!(work), Vec::new());
    loop {
        match select(work.as_mut(), probes.next()).await {
            Either::Left((output, _)) => return (output, finished),
            Either::Right((Some(outcome), _)) => finished.push(outcome),
            Either::Right((None, work)) => return (work.await, finished),
        }
    }
}

async fn probe(
    source: &dyn SpanSource,
    plan: &SearchPlan,
    all_fragments: Option<Arc<TraceSelection>>,
) -> Result<(SelectedTraces, Vec<CandidateTrace>), QueryError> {
    // Outside of the range, only fragments of split traces matter.
    if !plan.split().is_empty()
        && !source.info().overlaps(plan.range())
        && source.possible_traces(plan.split()).await?.is_empty()
    {
        return Ok(Default::default());
    }
    let selected = source.select(plan.selection()).await?;
    let fragments = match &all_fragments {
        Some(selection) => source.select(selection).await?.split,
        None => Vec::new(),
    };
    Ok((selected, fragments))
}

impl<'a> LeafSearch<'a> {
    /// Probes the next wave of sources.
    pub(super) async fn probe_wave(
        &mut self,
        probes: &mut RunningProbes<'a>,
    ) -> Result<(), QueryError> {
        let (sources, plan, before) = (self.sources, self.plan, self.meter.snapshot());
        let (order, threshold) = (plan.page().order, self.expected_threshold());
        let unread = self.unread_sources.iter().rev().map(|at| sources[*at].info());
        let unread =
            unread.take_while(|info| threshold.is_none_or(|key| order.source_key_min(info) <= key));
        // Any source that extends past the range may hold the first result, so all of them must be read.
        let first = order.bounds(TraceId([0; 16]), plan.range().start.0, plan.range().end.0).best.0;
        let needed = unread.clone().take_while(|info| order.source_key_min(info) <= first).count();
        let remaining = self.deadline.map(SearchDeadline::remaining);
        let size = self.waves.next_size(unread, needed, &self.engine.limits, remaining).max(1);
        let wave = self.unread_sources.split_off(self.unread_sources.len() - size);
        // The newest first, in case their reads have to queue.
        for &at in wave.iter().rev() {
            let probe = probe(sources[at].as_ref(), plan, self.all_fragments.clone());
            probes.push(probe.map(move |result| (at, result)).boxed());
            self.probing.insert(at, remaining.unwrap_or_default());
        }
        self.collect_probes(probes, wave.into_iter().collect()).await?;
        let after = self.meter.snapshot();
        self.waves.record(after.candidates, after.reads > before.reads);
        Ok(())
    }

    /// The sort key of the last trace of the response, if the matches so far are enough to fill it. Most
    /// of them are not ranked yet, because they wait for the sources whose times overlap theirs.
    fn expected_threshold(&self) -> Option<u64> {
        let decided = self.waiting.iter().filter(|Reverse(candidate)| candidate.is_decided);
        let ranked = self.ranked.keys().map(|(key, _)| *key);
        let mut keys = Vec::from_iter(decided.map(|Reverse(of)| of.key).chain(ranked));
        let last = self.plan.limit().checked_sub(1).filter(|_| self.may_skip_sources)?;
        (last < keys.len()).then(|| *keys.select_nth_unstable(last).1)
    }

    /// Waits for the next source of an earlier wave, and takes those that follow soon.
    pub(super) async fn await_probes(
        &mut self,
        probes: &mut RunningProbes<'a>,
    ) -> Result<(), QueryError> {
        self.is_idle = !self.wants_more_sources();
        let next = probes.next().await;
        self.is_idle = false;
        self.add_probes(next)?;
        self.collect_probes(probes, self.probing.keys().copied().collect()).await
    }

    async fn collect_probes(
        &mut self,
        probes: &mut RunningProbes<'a>,
        mut awaited: BTreeSet<usize>,
    ) -> Result<(), QueryError> {
        let mut finished = Vec::new();
        let collect = async {
            while !awaited.is_empty()
                && let Some(outcome) = probes.next().await
            {
                awaited.remove(&outcome.0);
                finished.push(outcome);
            }
        };
        match self.deadline {
            Some(deadline) => _ = deadline.share(WAVE_SHARE).run(collect).await,
            None => collect.await,
        }
        self.add_probes(finished)?;
        self.reserve_memory(0).await
    }

    pub(super) fn add_probes(
        &mut self,
        finished: impl IntoIterator<Item = ProbeOutcome>,
    ) -> Result<(), QueryError> {
        for (source, result) in finished {
            self.probing.remove(&source);
            match result {
                Ok((selected, fragments)) => {
                    for fragment in &fragments {
                        self.split_extents.add_fragment(fragment, selected.span_key_min(fragment));
                    }
                    self.add_candidates(source, selected);
                }
                Err(error) => self.record_failure(source, error.into_source_error()?),
            }
        }
        Ok(())
    }

    /// The smallest sort key in the sources that have not answered.
    pub(super) fn probing_key_min(&self) -> Option<u64> {
        let order = self.plan.page().order;
        self.probing.keys().map(|at| order.source_key_min(self.sources[*at].info())).min()
    }

    /// Whether a source that has not answered can change the response.
    pub(super) fn wants_running_probes(&self) -> bool {
        let threshold = self.threshold_rank();
        self.probing_key_min().is_some_and(|best| threshold.is_none_or(|(key, _)| best <= key))
    }

    /// Whether all work is done, except for a few sources that have had half of the time.
    pub(super) fn lacks_only_slow_sources(&self) -> bool {
        let has_had_time = |remaining: &Duration| *remaining >= self.time_limit / 2;
        let slow = self.probing.len() + self.abandoned.len();
        self.is_idle && slow <= SLOW_BLOCKS_MAX && self.probing.values().all(has_had_time)
    }
}
