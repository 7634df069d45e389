//! Turns a batch of candidates into entries of the response, reading as little as each source needs.

use std::collections::BTreeMap;

use clew_model::{Trace, TraceId};
use clew_proto::query::v1::FoundTrace;
use futures::FutureExt;
use futures::stream::{self, StreamExt};

use super::{LeafSearch, PendingCandidate};
use crate::QueryError;
use crate::error::TraceEvalError;
use crate::memory_size::found_trace_bytes;
use crate::search::trace_match::{
    CandidateSpans, add_attributes, evaluate_candidate_spans, evaluate_trace, multiply_weight,
};
use crate::source::downsampling_weights;

/// The share of the remaining time in which the sources of a batch must answer. The rest is for
/// those that have.
const BATCH_SHARE: f64 = 0.75;

/// What a source returned for a batch of candidates.
enum CandidateBatchResult {
    /// Traces to evaluate.
    Fetched(Vec<Trace>),
    /// The same, with only the spans that may match.
    Spans(Vec<CandidateSpans>),
    /// Entries of traces that definitely match, and the number of traces requested.
    Indexed { found: Vec<FoundTrace>, requested: usize },
}

/// The entry of a trace, if it matches.
type TraceOutcome = (TraceId, Result<Option<FoundTrace>, TraceEvalError>);

impl LeafSearch<'_> {
    pub(super) async fn evaluate_candidates(
        &mut self,
        batch: Vec<PendingCandidate>,
    ) -> Result<(), QueryError> {
        let more = batch.iter().map(|waiting| self.candidate_bytes(waiting)).sum();
        self.reserve_memory(more).await?;
        let mut by_source: BTreeMap<(usize, bool), Vec<u32>> = BTreeMap::new();
        let mut best_keys: BTreeMap<usize, u64> = BTreeMap::new();
        for waiting in batch {
            let best = best_keys.entry(waiting.source).or_insert(waiting.key);
            *best = waiting.key.min(*best);
            by_source
                .entry((waiting.source, waiting.is_decided))
                .or_default()
                .push(waiting.ordinal);
        }
        let (search, deadline) = (&*self, self.deadline.map(|it| it.share(BATCH_SHARE)));
        let deadline = deadline.as_ref();
        let read = |((at, are_decided), ordinals)| async move {
            let read = search.read_batch(at, are_decided, ordinals);
            match deadline {
                Some(deadline) => (at, deadline.run(read).await),
                None => (at, Some(read.await)),
            }
        };
        let taken: Vec<_> = stream::iter(by_source)
            .map(read)
            .buffer_unordered(self.engine.limits.sources_at_once.max(1))
            .collect()
            .await;
        for (source, taken) in taken {
            let Some(taken) = taken else {
                self.abandoned.insert(source);
                let keys = best_keys.get(&source).copied().into_iter().chain(self.abandoned_key);
                self.abandoned_key = keys.min();
                continue;
            };
            match taken {
                Ok(CandidateBatchResult::Fetched(traces)) => {
                    self.evaluate_decoded(source, traces).await?
                }
                Ok(CandidateBatchResult::Spans(traces)) => {
                    self.evaluate_spans(source, traces).await?
                }
                Ok(CandidateBatchResult::Indexed { found, requested }) => {
                    self.needs_unlimited_pass |=
                        found.len() < requested && self.cut.contains(&source);
                    self.add_indexed_results(found);
                }
                Err(error) => self.record_failure(source, error.into_source_error()?),
            }
        }
        self.reserve_memory(0).await
    }

    async fn read_batch(
        &self,
        at: usize,
        are_decided: bool,
        ordinals: Vec<u32>,
    ) -> Result<CandidateBatchResult, QueryError> {
        let source = &self.sources[at];
        if let Some(matches) = self.matches.get(&at).filter(|_| are_decided) {
            let found = source.build_results(self.plan, matches, &ordinals).await?;
            return Ok(CandidateBatchResult::Indexed { found, requested: ordinals.len() });
        }
        if let Some(rows) = self.candidate_rows.get(&at)
            && let Some(block) = source.as_block()
        {
            let spans = block.fetch_candidate_spans(self.plan, rows, &ordinals).boxed().await?;
            return Ok(CandidateBatchResult::Spans(spans));
        }
        let traces =
            self.engine.fetch_for_evaluation(source.as_ref(), &ordinals, self.plan.selection());
        traces.await.map(CandidateBatchResult::Fetched)
    }

    /// Adds an entry to the response, unless there are enough better ones.
    fn admit(&mut self, id: TraceId, found: FoundTrace) {
        let page = self.plan.page();
        let (key, _) = page.order.rank(id, &found);
        // Fragments that are further apart than the horizon are found one by one. If they took two
        // places here, the merged page would be short, and look like the last one.
        if page.is_passed((key, id)) || self.ranked_keys.get(&id).is_some_and(|kept| *kept <= key) {
            return;
        }
        self.remove_ranked(id);
        self.ranked_bytes = self.ranked_bytes.saturating_add(found_trace_bytes(&found));
        self.ranked_keys.insert(id, key);
        self.ranked.insert((key, id), found);
        if self.ranked.len() > self.plan.limit()
            && let Some((&(_, last), _)) = self.ranked.last_key_value()
        {
            self.remove_ranked(last);
        }
    }

    fn remove_ranked(&mut self, id: TraceId) {
        if let Some(out) =
            self.ranked_keys.remove(&id).and_then(|key| self.ranked.remove(&(key, id)))
        {
            self.ranked_bytes = self.ranked_bytes.saturating_sub(found_trace_bytes(&out));
        }
    }

    fn add_indexed_results(&mut self, found: Vec<FoundTrace>) {
        self.meter.record_indexed_results(found.len());
        for mut found in found {
            if let Some(id) = TraceId::from_wire(&found.trace_id) {
                add_attributes(&mut found, self.attributes.remove(&id));
                self.admit(id, found);
            }
        }
    }

    async fn evaluate_decoded(
        &mut self,
        source: usize,
        traces: Vec<Trace>,
    ) -> Result<(), QueryError> {
        self.meter.record_decoded(&traces)?;
        let weights = downsampling_weights(self.sources[source].as_ref(), &traces).await;
        let weights = weights.unwrap_or_default().into_iter().chain(std::iter::repeat(1));
        let plan = self.plan.clone();
        let evaluate = move |(trace, weight): (&Trace, u64)| {
            let mut found = evaluate_trace(trace, &plan);
            if let Ok(Some(found)) = &mut found {
                multiply_weight(found, weight);
            }
            (trace.id, found)
        };
        let work = move || traces.iter().zip(weights).map(evaluate).collect();
        let outcomes = self.engine.tasks.compute(work).await?;
        self.add_outcomes(source, outcomes)
    }

    async fn evaluate_spans(
        &mut self,
        source: usize,
        traces: Vec<CandidateSpans>,
    ) -> Result<(), QueryError> {
        self.meter.record_decoded(traces.iter().map(|trace| &trace.spans))?;
        let plan = self.plan.clone();
        let evaluate =
            move |trace: CandidateSpans| (trace.spans.id, evaluate_candidate_spans(trace, &plan));
        let work = move || traces.into_iter().map(evaluate).collect();
        let outcomes = self.engine.tasks.compute(work).await?;
        self.add_outcomes(source, outcomes)
    }

    fn add_outcomes(
        &mut self,
        source: usize,
        outcomes: Vec<TraceOutcome>,
    ) -> Result<(), QueryError> {
        for (id, found) in outcomes {
            match found {
                Ok(None) => self.needs_unlimited_pass |= self.cut.contains(&source),
                Ok(Some(found)) => self.admit(id, found),
                Err(error) => {
                    let error = error.in_source(&self.sources[source].info().name);
                    self.record_failure(source, error.into_source_error()?);
                }
            }
        }
        Ok(())
    }
}
